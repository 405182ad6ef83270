{{- $v := include "function-wasm.values" . | fromJson }}
{{- with $v.networkPolicy }}
{{- if and $v.enabled .enabled }}
{{- $peerPort := include "function-wasm.peerPort" $v }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "function-wasm.metadata" (dict "root" $) | nindent 2 }}
spec:
  podSelector:
    {{- include "function-wasm.selector" $v | nindent 4 }}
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
            {{- include "function-wasm.selector" $v | nindent 12 }}
      ports:
        - port: {{ $peerPort }}
    {{- end }}
  egress:
    - to:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: kube-system
        # NodeLocal DNSCache runs in the host's network, on a link-local address.
        - ipBlock: { cidr: 169.254.0.0/16 }
      ports:
        - { port: 53, protocol: UDP }
        - { port: 53, protocol: TCP }
    {{- if $v.openshift.enabled }}
    - to:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: openshift-dns
      ports:
        - { port: 5353, protocol: UDP }
        - { port: 5353, protocol: TCP }
    {{- end }}
    {{- if $peerPort }}
    - to:
        - podSelector:
            {{- include "function-wasm.selector" $v | nindent 12 }}
      ports:
        - port: {{ $peerPort }}
    {{- end }}
    {{- range .egress }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
{{- end }}
