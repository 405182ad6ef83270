{{- with .Values.networkPolicy }}
{{- if .enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "function-wasm.metadata" $ | nindent 2 }}
spec:
  podSelector:
    {{- include "function-wasm.selector" $ | nindent 4 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - from: {{ required "networkPolicy.crossplaneFrom is required" .crossplaneFrom | toJson }}
      ports:
        - port: 9443
    {{- /* An empty `from` would admit everyone. */}}
    {{- with .metricsFrom }}
    - from: {{ toJson . }}
      ports:
        - port: 8080
    {{- end }}
  egress:
    - to:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: kube-system
      ports:
        - { port: 53, protocol: UDP }
        - { port: 53, protocol: TCP }
    {{- range .egress }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
{{- end }}
