{{- $name := include "pointsman.name" . }}
{{- $fleet := .Values.fleet.enabled }}
{{- $volume := and .Values.persistence.enabled (not $fleet) }}
{{- if and (gt (int .Values.replicas) 1) (not $fleet) }}
{{- fail "replicas: several pods would decide separately; set fleet.enabled and fleet.etcd" }}
{{- end }}
apiVersion: apps/v1
kind: {{ ternary "Deployment" "StatefulSet" $fleet }}
metadata:
  name: {{ $name }}
  labels: {{- include "pointsman.labels" . | nindent 4 }}
spec:
  {{- if $fleet }}
  replicas: {{ .Values.replicas }}
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  # Time for a new pod to get the groups that the leader stores every 10 s.
  minReadySeconds: 15
  {{- else }}
  # A StatefulSet never runs the old and the new pod at once: two instances would decide separately.
  replicas: {{ .Values.replicas }}
  # With the default policy Kubernetes keeps a pod that never became ready, also when its configuration is corrected.
  podManagementPolicy: Parallel
  serviceName: {{ $name }}-metrics
  {{- end }}
  selector:
    matchLabels: {{- include "pointsman.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- include "pointsman.selector" . | nindent 8 }}
      annotations:
        {{- if .Values.restartOnChange }}
        checksum/config: {{ include "pointsman.config" . | sha256sum }}
        {{- end }}
        kubectl.kubernetes.io/default-container: pointsman
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- with include "pointsman.serviceAccount" . }}
      serviceAccountName: {{ . }}
      {{- end }}
      automountServiceAccountToken: false
      # The wait before the end, 10 s for requests in flight, and some to store the state.
      terminationGracePeriodSeconds: {{ include "pointsman.grace" . }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      containers:
        - name: pointsman
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [run]
          env:
            - name: POINTSMAN_CONFIG
              value: /etc/pointsman/config/pointsman.yaml
            {{- if include "pointsman.peerPort" . }}
            - name: POINTSMAN_POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            {{- end }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            {{- range include "pointsman.ports" . | fromJsonArray }}
            - name: kafka-{{ . }}
              containerPort: {{ . }}
            {{- end }}
            - name: metrics
              containerPort: 9902
            {{- with include "pointsman.peerPort" . }}
            - name: peers
              containerPort: {{ . }}
            {{- end }}
            {{- with include "pointsman.consolePort" . }}
            - name: console
              containerPort: {{ . }}
            {{- end }}
          startupProbe:
            {{- if and $fleet .Values.fleet.waitForProtection }}
            exec: { command: [bash, /etc/pointsman/config/wait-for-protection.sh] }
            periodSeconds: 2
            timeoutSeconds: 30
            # After an hour or more the container restarts, and waits again. It has no clients.
            failureThreshold: 1800
            {{- else }}
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 1
            failureThreshold: 60
            {{- end }}
          livenessProbe:
            httpGet: { path: /healthz, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            # One virtual cluster without a cluster must not cut off the clients of the others.
            httpGet: { path: {{ ternary "/readyz" "/healthz" (eq (len .Values.config.virtual_clusters) 1) }}, port: metrics }
            periodSeconds: 2
          {{- if .Values.preStopSeconds }}
          lifecycle:
            preStop:
              exec: { command: [sleep, {{ .Values.preStopSeconds | quote }}] }
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: config, mountPath: /etc/pointsman/config, readOnly: true }
            - { name: state, mountPath: /var/lib/pointsman }
            {{- range .Values.secrets }}
            - { name: secret-{{ . }}, mountPath: /etc/pointsman/secrets/{{ . }}, readOnly: true }
            {{- end }}
      volumes:
        - name: config
          configMap: { name: {{ $name }} }
        {{- range .Values.secrets }}
        - name: secret-{{ . }}
          secret: { secretName: {{ . }}, defaultMode: 0440 }
        {{- end }}
        {{- if not $volume }}
        - name: state
          emptyDir: {}
        {{- end }}
      {{- if and $fleet .Values.fleet.spreadOver }}
      topologySpreadConstraints:
        {{- range .Values.fleet.spreadOver }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "pointsman.selector" $ | nindent 14 }}
        {{- end }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
  {{- if $volume }}
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.persistence.size }} }
  {{- end }}
