{{- $v := include "function-wasm.values" . | fromJson }}
{{- if $v.enabled }}
{{- /*
Before Crossplane 2.5, two packages from one repository break dependency resolution for all packages.
`lookup` finds nothing under `helm template`, which Argo CD uses.
*/}}
{{- if and (not $v.skipDependencyResolution) (.Capabilities.APIVersions.Has "pkg.crossplane.io/v1/Function") }}
{{- $tagAndDigest := "(:[^:/@]+)?(@.*)?$" }}
{{- $repository := regexReplaceAll $tagAndDigest (default "" $v.package) "" }}
{{- range (lookup "pkg.crossplane.io/v1" "Function" "" "").items }}
{{- $annotations := default dict .metadata.annotations }}
{{- $release := list (get $annotations "meta.helm.sh/release-namespace") (get $annotations "meta.helm.sh/release-name") }}
{{- $isOwn := or (eq .metadata.name $v.name) (deepEqual $release (list $.Release.Namespace $.Release.Name)) }}
{{- /* Crossplane 2.5 creates a Function without a package for a step that has `function`. */}}
{{- $spec := default dict .spec }}
{{- if and (not $isOwn) (not $spec.skipDependencyResolution) (eq $repository (regexReplaceAll $tagAndDigest (default "" $spec.package) "")) }}
{{- fail (printf "skipDependencyResolution: found false, expected true, because the Function %s is already installed from %s. Before Crossplane 2.5, two packages from one repository make dependency resolution fail for all packages" .metadata.name $repository) }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: pkg.crossplane.io/v1
kind: Function
metadata:
  {{- include "function-wasm.metadata" (dict "root" . "clusterScoped" true) | nindent 2 }}
spec:
  package: {{ required "package is required: expected the reference of the function-wasm package" $v.package | quote }}
  {{- with $v.packagePullPolicy }}
  packagePullPolicy: {{ . }}
  {{- end }}
  {{- with $v.packagePullSecrets }}
  packagePullSecrets:
    {{- range . }}
    - name: {{ . | quote }}
    {{- end }}
  {{- end }}
  {{- if $v.skipDependencyResolution }}
  skipDependencyResolution: true
  {{- end }}
  runtimeConfigRef:
    apiVersion: pkg.crossplane.io/v1beta1
    kind: DeploymentRuntimeConfig
    name: {{ $v.name | quote }}
{{- end }}
