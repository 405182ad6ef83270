{{- $v := include "function-wasm.values" . | fromJson }}
{{- $peerPort := include "function-wasm.peerPort" $v }}
{{- if and $v.enabled $peerPort }}
# A new pod finds the ready replicas through this Service. The name of Crossplane's Service is not a stable interface.
apiVersion: v1
kind: Service
metadata:
  {{- include "function-wasm.metadata" (dict "root" . "name" (include "function-wasm.peerService" $v)) | nindent 2 }}
spec:
  clusterIP: None
  selector:
    {{- (include "function-wasm.selector" $v | fromYaml).matchLabels | toYaml | nindent 4 }}
  ports:
    - { name: peers, port: {{ $peerPort }}, protocol: TCP, appProtocol: tcp }
{{- end }}
