{{/*
The files that the runtime reloads. Each helper takes the result of "function-wasm.values".

An upgrade changes a ConfigMap for the old pods too, but they keep their flags. So content that is
valid only with certain flags has those settings in its name. Old pods then find no new version, and
keep the last one.
*/}}

{{/* A policy's own signature rules need the kinds of keys that they were written for. */}}
{{- define "function-wasm.policyFile" -}}
{{- $flags := toJson (list .args .extraEnv) | lower | replace "_" "-" }}
{{- /* Removes the comments. Strings are matched and kept, because "//" in a URL does not start one. */}}
{{- $rules := regexReplaceAll `(?s)("(?:[^"\\]|\\.)*")|//[^\r\n]*` .policy "${1}" -}}
policy
{{- if regexMatch `::\s*"(requireSignature|trustSigner)"` $rules }}
{{- if or .signatures.publicKeys (contains "cosign-key" $flags) }}-keys{{ end }}
{{- if or .signatures.trustedRoot (contains "cosign-trusted-root" $flags) }}-keyless{{ end }}
{{- end -}}
.cedar
{{- end }}

{{/* The keys belong to one set of manifests. */}}
{{- define "function-wasm.manifestKeysFile" -}}
keys-{{ omit .signedManifests "keys" "reservedAliases" | toJson | sha256sum | trunc 8 }}.yaml
{{- end }}

{{/*
The ConfigMaps of the enabled features, as a JSON list. Each feature has its own, because a pod keeps
the files of a ConfigMap that Helm deletes, but loses a file that is removed from a shared one.
*/}}
{{- define "function-wasm.featureVolumes" -}}
{{- $volumes := list }}
{{- with .signatures }}
{{- $files := dict }}
{{- with .publicKeys }}{{ $_ := set $files "cosign.pub" . }}{{ end }}
{{- with .trustedRoot }}{{ $_ := set $files "trusted_root.json" . }}{{ end }}
{{- $volumes = append $volumes (dict "name" "keys" "configMap" (print $.name "-keys") "files" $files) }}
{{- end }}
{{- with .signedManifests }}
{{- $files := dict (include "function-wasm.manifestKeysFile" $) .keys }}
{{- $volumes = append $volumes (dict "name" "signed-manifest-keys" "configMap" (print $.name "-signed-manifest-keys") "files" $files) }}
{{- end }}
{{- with .credentialHelper }}
{{- $helpers := dict }}
{{- range .registries }}{{ $_ := set $helpers . $.credentialHelper.name }}{{ end }}
{{- $files := dict "config.json" (toJson (dict "credHelpers" $helpers)) }}
{{- /* A pod has only the helper that it started with. */}}
{{- $volumes = append $volumes (dict "name" "helper-config" "configMap" (print $.name "-helper-" .name) "files" $files) }}
{{- end }}
{{- toJson $volumes }}
{{- end }}

{{/*
Fails if a string cannot be stored in a ConfigMap's data. It takes a list of the value's name and the
value. toYaml parses JSON as YAML, and returns nothing if that fails.
*/}}
{{- define "function-wasm.requireText" -}}
{{- $value := last . }}
{{- if kindIs "string" $value }}
{{- $stored := get (dict "text" $value | toJson | fromYaml) "text" }}
{{- if or (ne $stored $value) (contains "\x00" $value) }}
{{- fail (printf "%s: found binary data or a control character, expected UTF-8 text, because it is stored in a ConfigMap: convert a key or certificate to PEM and other text to UTF-8, or publish a module to a registry" (first .)) }}
{{- end }}
{{- end }}
{{- end }}
