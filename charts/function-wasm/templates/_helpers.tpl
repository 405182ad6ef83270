{{/* The recommended labels and commonLabels, as JSON. It takes the root context. */}}
{{- define "function-wasm.labels" -}}
{{- $v := include "function-wasm.values" . | fromJson }}
{{- $labels := dict "app.kubernetes.io/name" "function-wasm" "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/managed-by" .Release.Service }}
{{- /* Flux appends "+<digest>" to the version, which is not valid in a label. */}}
{{- $_ := set $labels "helm.sh/chart" (print "function-wasm-" .Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_.") }}
{{- toJson (mergeOverwrite $labels $v.commonLabels) }}
{{- end }}

{{/*
The metadata of an object. It takes a dict with `root`, and optionally `name`, `labels`, `annotations`
and `clusterScoped`.
*/}}
{{- define "function-wasm.metadata" -}}
{{- $v := include "function-wasm.values" .root | fromJson -}}
name: {{ .name | default $v.name | quote }}
{{- if not .clusterScoped }}
namespace: {{ $v.namespace | quote }}
{{- end }}
labels:
  {{- mergeOverwrite (include "function-wasm.labels" .root | fromJson) (default dict .labels) | toYaml | nindent 2 }}
{{- with mergeOverwrite (default dict $v.commonAnnotations) (default dict .annotations) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The remaining helpers take the result of "function-wasm.values". */}}

{{/* Crossplane sets this label on the pods of the Function. */}}
{{- define "function-wasm.selector" -}}
matchLabels:
  pkg.crossplane.io/function: {{ .name | quote }}
{{- end }}

{{/* The job label that the Prometheus operator gives to the PodMonitor's targets. */}}
{{- define "function-wasm.job" -}}
{{ .namespace }}/{{ .name }}
{{- end }}

{{/*
The security contexts of the pod and of each container, as JSON. Neither is ever empty, because Crossplane
replaces a missing one with its own, which has user 2000.
*/}}
{{- define "function-wasm.securityContexts" -}}
{{- $pod := deepCopy .podSecurityContext }}
{{- $inherited := pick $pod "runAsNonRoot" "runAsUser" "runAsGroup" }}
{{- /*
Crossplane never removes a field of the pod, and a leftover localhostProfile is invalid with any other
type. It replaces containers as a whole, so Localhost profiles go there.
*/}}
{{- range $field := list "seccompProfile" "appArmorProfile" }}
{{- if dig $field "localhostProfile" "" $pod }}
{{- $_ := set $inherited $field (get $pod $field) }}
{{- $_ := set $pod $field (dict "type" "RuntimeDefault") }}
{{- end }}
{{- end }}
{{- $container := deepCopy .securityContext }}
{{- range $field, $value := $inherited }}
{{- if not (hasKey $container $field) }}{{ $_ := set $container $field $value }}{{ end }}
{{- end }}
{{- if .openshift.enabled }}
{{- $pod = omit $pod "runAsUser" "runAsGroup" "fsGroup" }}
{{- $container = omit $container "runAsUser" "runAsGroup" }}
{{- end }}
{{- toJson (dict "pod" $pod "container" $container) }}
{{- end }}

{{/* "true" if the chart installs the admission policy, or nothing. */}}
{{- define "function-wasm.hasAdmissionPolicy" -}}
{{- if and .enabled (dig "enabled" (not (empty .moduleFromProfile)) .admissionPolicy) }}true{{ end }}
{{- end }}

{{/*
The runtime's environment variables, as JSON. The last entry with a name replaces earlier ones, because
server-side apply rejects a repeated name.
*/}}
{{- define "function-wasm.env" -}}
{{- $entries := list }}
{{- if .runtimeClassName }}
{{- /* A sandboxed container runtime may hide the cgroup's limit. */}}
{{- $limit := dict "resourceFieldRef" (dict "resource" "limits.memory" "divisor" "1Mi") }}
{{- $entries = append $entries (dict "name" "MEMORY_BUDGET" "valueFrom" $limit) }}
{{- end }}
{{- if .credentialHelper }}
{{- $entries = append $entries (dict "name" "DOCKER_CONFIG" "value" "/helper-config") }}
{{- $entries = append $entries (dict "name" "PATH" "value" "/helpers") }}
{{- /* Helpers cache their tokens in the home directory. */}}
{{- $entries = append $entries (dict "name" "HOME" "value" "/tmp") }}
{{- end }}
{{- $env := list }}
{{- range $entry := concat $entries (default list .extraEnv) }}
{{- range $env }}
{{- if eq .name $entry.name }}{{ $env = without $env . }}{{ end }}
{{- end }}
{{- $env = append $env $entry }}
{{- end }}
{{- toJson $env }}
{{- end }}

{{/* The ServiceAccount of the pods, or nothing if Crossplane creates it. */}}
{{- define "function-wasm.serviceAccountName" -}}
{{- if not .serviceAccount.create }}
{{- required "serviceAccount.name is required if serviceAccount.create is false" .serviceAccount.name }}
{{- else if or .serviceAccount.name .serviceAccount.annotations .credentialHelper }}
{{- .serviceAccount.name | default .name }}
{{- end }}
{{- end }}

{{/* The port on which replicas copy compiled code, or nothing. A persistent cache is shared already. */}}
{{- define "function-wasm.peerPort" -}}
{{- if and .peers.enabled (not .cache.persistence) }}9444{{ end }}
{{- end }}

{{/* The name of the replicas' headless Service, which must be a DNS label. */}}
{{- define "function-wasm.peerService" -}}
{{- $name := replace "." "-" .name }}
{{- if gt (len $name) 57 }}{{ $name = print (trunc 48 $name) "-" (sha256sum .name | trunc 8) }}{{ end }}
{{- $name }}-peers
{{- end }}

{{/*
Identifies the Deployment's spec, and takes the root context. Crossplane copies it to the Deployment
some time after Helm has finished, so the notes wait for it before they check the rollout.
*/}}
{{- define "function-wasm.specChecksum" -}}
{{- include "function-wasm.deploymentSpec" . | fromYaml | toJson | sha256sum | trunc 12 }}
{{- end }}
