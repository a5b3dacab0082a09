{{- $external := ne .Values.service.type "ClusterIP" }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "pointsman.name" . }}
  labels: {{- include "pointsman.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "pointsman.selector" . | nindent 4 }}
  {{- if $external }}
  {{- with .Values.service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- end }}
  {{- if eq .Values.service.type "LoadBalancer" }}
  {{- with .Values.service.loadBalancerClass }}
  loadBalancerClass: {{ . }}
  {{- end }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  ports:
    {{- range include "pointsman.ports" . | fromJsonArray }}
    - name: kafka-{{ . }}
      port: {{ . }}
      targetPort: {{ . }}
      {{- if eq $.Values.service.type "NodePort" }}
      # Clients are told the port that Pointsman listens on.
      nodePort: {{ . }}
      {{- end }}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "pointsman.name" . }}-metrics
  labels:
    {{- include "pointsman.labels" . | nindent 4 }}
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  selector: {{- include "pointsman.selector" . | nindent 4 }}
  # Also of a pod that cannot serve clients.
  publishNotReadyAddresses: true
  ports:
    - name: metrics
      port: 9902
      targetPort: metrics
{{- if and .Values.fleet.enabled .Values.fleet.waitForProtection }}
---
# Its name has an address for each pod that serves clients. A new pod counts them.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "pointsman.name" . }}-serving
  labels: {{- include "pointsman.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector: {{- include "pointsman.selector" . | nindent 4 }}
  ports:
    - name: metrics
      port: 9902
      targetPort: metrics
{{- end }}
{{- with include "pointsman.consolePort" . }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "pointsman.name" $ }}-console
  labels:
    {{- include "pointsman.labels" $ | nindent 4 }}
    app.kubernetes.io/component: console
  {{- with $.Values.console.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $.Values.console.type | default "ClusterIP" }}
  selector: {{- include "pointsman.selector" $ | nindent 4 }}
  # Operators need it most when no cluster serves.
  publishNotReadyAddresses: true
  # Plots and time lines are those of one pod.
  sessionAffinity: ClientIP
  ports:
    - name: console
      port: {{ . }}
      targetPort: console
{{- end }}
