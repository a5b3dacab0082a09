{{/* Short enough for the names that Kubernetes makes of it. */}}
{{- define "pointsman.name" -}}
{{- $name := ternary .Release.Name (printf "%s-pointsman" .Release.Name) (contains "pointsman" .Release.Name) -}}
{{- $name | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "pointsman.selector" -}}
app.kubernetes.io/name: pointsman
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "pointsman.labels" -}}
{{ include "pointsman.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{/* The configuration file: that of the values, with the places that the other templates rely on. */}}
{{- define "pointsman.config" -}}
{{- $own := dict "metrics" (dict "listen" "[::]:9902") "state" (dict "file" "/var/lib/pointsman/state.json") -}}
{{- with .Values.fleet }}{{ if .enabled -}}
{{- $_ := set $own "state" (dict "etcd" .etcd "fleet" (dict "decide" .decide "on_state_loss" .onStateLoss)) -}}
{{- end }}{{ end -}}
{{- with include "pointsman.peerPort" . -}}
{{- $_ := set $own.state.fleet "peer_listen" (printf "[::]:%s" .) -}}
{{- $_ := set $own.state.fleet "peer_advertise" (dict "env" "POINTSMAN_POD_IP") -}}
{{- $_ := set $own.state.fleet "failsafe_timeout" ($.Values.fleet.failsafeTimeout | default "1h") -}}
{{- end -}}
{{- toYaml (merge $own (omit .Values.config "metrics" "state")) -}}
{{- end -}}

{{/* The port on which pods talk to each other; empty: they do not. */}}
{{- define "pointsman.peerPort" -}}
{{- if and .Values.fleet.enabled .Values.fleet.peerPort }}{{ .Values.fleet.peerPort }}{{ end -}}
{{- end -}}

{{/* Every port for clients, as a JSON list. */}}
{{- define "pointsman.ports" -}}
{{- $ports := list -}}
{{- range $name, $virtual := .Values.config.virtual_clusters -}}
{{- $listen := $virtual.listen -}}
{{- if kindIs "map" $listen }}{{ $listen = $listen.sni }}{{ end -}}
{{- if or (hasPrefix "127." $listen) (hasPrefix "localhost:" $listen) (hasPrefix "[::1]" $listen) -}}
{{- fail (printf "config.virtual_clusters.%s.listen: %s cannot be reached from outside the pod; write 0.0.0.0 and the ports" $name $listen) -}}
{{- end -}}
{{- $range := splitList "-" (regexFind "[0-9]+(-[0-9]+)?$" $listen) -}}
{{- range untilStep (first $range | int) (last $range | int | add1 | int) 1 -}}
{{- $ports = append $ports . -}}
{{- end -}}
{{- end -}}
{{- toJson $ports -}}
{{- end -}}
