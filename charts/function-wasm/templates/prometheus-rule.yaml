{{- $v := include "function-wasm.values" . | fromJson }}
{{- if and $v.enabled $v.monitoring.enabled $v.monitoring.alerts }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "function-wasm.metadata" (dict "root" . "labels" $v.monitoring.labels) | nindent 2 }}
spec:
  {{- $matcher := printf "job=%q" (include "function-wasm.job" $v) }}
  {{- $spec := .Files.Get "files/prometheus-alerts.yaml" | replace `job=~".+"` $matcher | fromYaml }}
  {{- with $base := $v.monitoring.runbookBaseUrl }}
  {{- range (first $spec.groups).rules }}
  {{- $_ := set .annotations "runbook_url" (print (trimSuffix "/" $base) "/" .annotations.runbook) }}
  {{- end }}
  {{- end }}
  {{- toYaml $spec | nindent 2 }}
{{- end }}
