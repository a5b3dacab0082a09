{{- if and .Values.fleet.enabled (.Values.fleet.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "pointsman.name" . }}
  labels: {{- include "pointsman.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "pointsman.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    {{- with include "pointsman.peerPort" . }}
    - ports:
        - port: {{ . }}
      from:
        - podSelector:
            matchLabels: {{- include "pointsman.selector" $ | nindent 14 }}
    {{- end }}
    {{- if .Values.fleet.waitForProtection }}
    # A new pod asks the others whether a failover would work.
    - ports:
        - port: 9902
      from:
        - podSelector:
            matchLabels: {{- include "pointsman.selector" . | nindent 14 }}
    {{- end }}
    - ports:
        {{- range include "pointsman.ports" . | fromJsonArray }}
        - port: {{ . }}
        {{- end }}
        - port: 9902
        {{- with include "pointsman.consolePort" . }}
        - port: {{ . }}
        {{- end }}
      {{- with .Values.fleet.networkPolicy.from }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
