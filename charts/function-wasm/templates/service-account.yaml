{{- if include "function-wasm.hasServiceAccount" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "function-wasm.metadata" . | nindent 2 }}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
automountServiceAccountToken: false
{{- end }}
