{{- with .Values.networkPolicy }}
{{- if .enabled }}
{{- $peerPort := include "function-wasm.peerPort" $ }}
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
    {{- if $peerPort }}
    - from:
        - podSelector:
            {{- include "function-wasm.selector" $ | nindent 12 }}
      ports:
        - port: {{ $peerPort }}
    {{- end }}
  egress:
    - to:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: kube-system
      ports:
        - { port: 53, protocol: UDP }
        - { port: 53, protocol: TCP }
    {{- if $peerPort }}
    - to:
        - podSelector:
            {{- include "function-wasm.selector" $ | nindent 12 }}
      ports:
        - port: {{ $peerPort }}
    {{- end }}
    {{- range .egress }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
{{- end }}
