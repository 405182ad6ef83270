apiVersion: pkg.crossplane.io/v1
kind: Function
metadata:
  name: {{ .Values.name | quote }}
spec:
  package: {{ required "package is required: expected the reference of the function-wasm package" .Values.package | quote }}
  {{- with .Values.packagePullSecrets }}
  packagePullSecrets:
    {{- range . }}
    - name: {{ . | quote }}
    {{- end }}
  {{- end }}
  runtimeConfigRef:
    apiVersion: pkg.crossplane.io/v1beta1
    kind: DeploymentRuntimeConfig
    name: {{ .Values.name | quote }}
