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

{{/* The account of the pods; empty: the default one of the namespace. */}}
{{- define "pointsman.serviceAccount" -}}
{{- with .Values.serviceAccount }}{{ .name | default (ternary (include "pointsman.name" $) "" (eq .create true)) }}{{ end -}}
{{- end -}}

{{/* The configuration file: that of the values, with the places that the other templates rely on. */}}
{{- define "pointsman.config" -}}
{{- $own := dict "metrics" (dict "listen" "[::]:9902") "state" (dict "file" "/var/lib/pointsman/state.json") -}}
{{- if .Values.fleet.enabled -}}
{{- $_ := set $own "state" (include "pointsman.fleetState" . | fromJson) -}}
{{- else if (include "pointsman.givenState" . | fromJson).etcd -}}
{{- fail "config.state.etcd: without a fleet the chart runs one pod with its state on a volume; set fleet.enabled: true and replicas: 3, or remove config.state" -}}
{{- end -}}
{{- toYaml (merge $own (omit .Values.config "metrics" "state")) -}}
{{- end -}}

{{/* `config.state` as a JSON object. In the file it may also be the word `none`. */}}
{{- define "pointsman.givenState" -}}
{{- ternary .Values.config.state dict (kindIs "map" .Values.config.state) | toJson -}}
{{- end -}}

{{/* `state` of a fleet, as JSON. Without `fleet.etcd` that of `config` counts, apart from the addresses of peers. */}}
{{- define "pointsman.fleetState" -}}
{{- $values := .Values.fleet -}}
{{- $given := ternary (dict "etcd" $values.etcd) (include "pointsman.givenState" . | fromJson) (not (empty $values.etcd)) -}}
{{- if not ($given.etcd).endpoints -}}
{{- fail "fleet.enabled: a fleet keeps its state in etcd; set fleet.etcd.endpoints, or config.state.etcd.endpoints" -}}
{{- end -}}
{{- $oneLog := include "pointsman.oneLog" . -}}
{{- $onStateLoss := $values.onStateLoss | default (ternary "serve" "fence" (empty $oneLog)) -}}
{{- $fleet := dict "decide" $values.decide "on_state_loss" $onStateLoss "failsafe_timeout" ($values.failsafeTimeout | default "1h") -}}
{{- $fleet = mergeOverwrite $fleet (omit ($given.fleet | default dict) "peer_listen" "peer_advertise") -}}
{{- if and $oneLog (eq (toString $fleet.on_state_loss) "serve") -}}
{{- fail (printf "fleet.onStateLoss: virtual cluster %s has replication or one log, and cannot serve without etcd; write fence" $oneLog) -}}
{{- end -}}
{{- with include "pointsman.peerPort" . -}}
{{- $_ := set $fleet "peer_listen" (printf "[::]:%s" .) -}}
{{- $_ := set $fleet "peer_advertise" (dict "env" "POINTSMAN_POD_IP") -}}
{{- else -}}
{{- $_ := unset $fleet "failsafe_timeout" -}}
{{- end -}}
{{- toJson (dict "etcd" $given.etcd "fleet" $fleet) -}}
{{- end -}}

{{/* The name of a virtual cluster with one log, which most kinds of replication imply; empty: there is none. */}}
{{- define "pointsman.oneLog" -}}
{{- $found := "" -}}
{{- range $name, $virtual := .Values.config.virtual_clusters -}}
{{- $words := list $virtual.positions $virtual.replication -}}
{{- range $virtual.routes }}{{ if kindIs "map" . }}{{ $words = append $words .replication }}{{ end }}{{ end -}}
{{- range list "one_log" "asynchronous" "synchronous" "mirrormaker2" -}}
{{- if has . $words }}{{ $found = $name }}{{ end -}}
{{- end -}}
{{- end -}}
{{- $found -}}
{{- end -}}

{{/* Seconds for the end of a pod: the wait before it, 10 s for requests in flight, and some to store the state. */}}
{{- define "pointsman.grace" -}}
{{- add .Values.preStopSeconds 20 -}}
{{- end -}}

{{/* The port of the console and the admin API; empty: it has no Service. */}}
{{- define "pointsman.consolePort" -}}
{{- if (.Values.console).enabled -}}
{{- $admin := ternary .Values.config.admin dict (kindIs "map" .Values.config.admin) -}}
{{- if not (and $admin.users_file (regexMatch "^(0\\.0\\.0\\.0|\\[::\\]):[0-9]+$" (toString $admin.listen))) -}}
{{- fail "console.enabled: the console needs users, and an address that others reach; set config.admin.users_file, and config.admin.listen: 0.0.0.0:9901" -}}
{{- end -}}
{{- regexFind "[0-9]+$" $admin.listen -}}
{{- end -}}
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
