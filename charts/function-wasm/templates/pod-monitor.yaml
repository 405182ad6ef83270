{{- if .Values.monitoring.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  {{- include "function-wasm.metadata" . | nindent 2 }}
  {{- with .Values.monitoring.labels }}
  labels: {{ toJson . }}
  {{- end }}
spec:
  selector:
    {{- include "function-wasm.selector" . | nindent 4 }}
  podMetricsEndpoints:
    # Crossplane names the port.
    - port: metrics
{{- end }}
