{{- if and .Values.monitoring.enabled .Values.monitoring.alerts }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "function-wasm.metadata" . | nindent 2 }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  {{- .Files.Get "files/prometheus-alerts.yaml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
