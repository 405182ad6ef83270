{{- $v := include "function-wasm.values" . | fromJson }}
{{- if and $v.enabled $v.monitoring.enabled $v.monitoring.dashboard.enabled }}
{{- $job := include "function-wasm.job" $v }}
{{- /* Each installation needs its own UID, title and file name, because they share Grafana's directory. */}}
{{- $uid := print "function-wasm-" (sha256sum $job | trunc 12) }}
{{- $dashboard := .Files.Get "files/grafana-dashboard.json" | fromJson }}
{{- $_ := set $dashboard "uid" $uid }}
{{- $_ := set $dashboard "title" (printf "function-wasm (%s)" $job) }}
{{- $jobVariable := dict "name" "job" "type" "constant" "hide" 2 "query" $job }}
{{- $_ := set $dashboard.templating "list" (list (first $dashboard.templating.list) $jobVariable) }}
{{- $labels := merge (default dict $v.monitoring.dashboard.labels) (dict "grafana_dashboard" "1") }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "function-wasm.metadata" (dict "root" . "name" (print $v.name "-dashboard") "labels" $labels) | nindent 2 }}
data:
  {{ $uid }}.json: {{ toJson $dashboard | quote }}
{{- end }}
