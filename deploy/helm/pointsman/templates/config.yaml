apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "pointsman.name" . }}
  labels: {{- include "pointsman.labels" . | nindent 4 }}
data:
  pointsman.yaml: |
    {{- include "pointsman.config" . | nindent 4 }}
  {{- if .Values.fleet.enabled }}
  # Also without `fleet.waitForProtection`: pods of the previous revision may still use it.
  wait-for-protection.sh: |
    SERVING={{ include "pointsman.name" . }}-serving.{{ .Release.Namespace }}.svc
    REPLICAS={{ .Values.replicas }}
    GRACE={{ include "pointsman.grace" . }}
    {{- .Files.Get "wait-for-protection.sh" | trim | nindent 4 }}
  {{- end }}
