{{/* The resources of every container, as YAML. It takes the result of "function-wasm.values". */}}
{{- define "function-wasm.resources" -}}
{{- $requests := deepCopy (default dict .resources.requests) }}
{{- $limits := deepCopy (default dict .resources.limits) }}
{{- if not (hasKey $requests "ephemeral-storage") }}
{{- $storage := include "function-wasm.ephemeralStorage" . }}
{{- $_ := set $requests "ephemeral-storage" $storage }}
{{- /* Without a limit, the lower default of a LimitRange would make the pod invalid. */}}
{{- $limits = merge $limits (dict "ephemeral-storage" $storage) }}
{{- end }}
{{- /* The API server rejects a request above its limit, and Helm merges the default requests in. */}}
{{- range $name, $limit := $limits }}
{{- $request := get $requests $name | default 0 }}
{{- if gt (include "function-wasm.number" $request | float64) (include "function-wasm.number" $limit | float64) }}
{{- $_ := set $requests $name $limit }}
{{- end }}
{{- end }}
{{- $resources := dict "requests" $requests }}
{{- with $limits }}{{ $_ := set $resources "limits" . }}{{ end }}
{{- toYaml $resources }}
{{- end }}

{{/* The size limits of the pod's emptyDir volumes on disk, plus room for its logs. */}}
{{- define "function-wasm.ephemeralStorage" -}}
{{- $tmp := "512Mi" }}
{{- $logs := "512Mi" }}
{{- $sizes := list $tmp $logs }}
{{- if not .cache.persistence }}{{ $sizes = append $sizes .cache.sizeLimit }}{{ end }}
{{- if .recording.enabled }}{{ $sizes = append $sizes (print (mul 2 (int .recording.maxSize)) "Mi") }}{{ end }}
{{- if .credentialHelper }}{{ $sizes = append $sizes "256Mi" }}{{ end }}
{{- range $volume := .extraVolumes }}
{{- with $volume.emptyDir }}
{{- if not .medium }}{{ $sizes = append $sizes (default 0 .sizeLimit) }}{{ end }}
{{- end }}
{{- end }}
{{- $bytes := 0 }}
{{- range $sizes }}{{ $bytes = addf $bytes (include "function-wasm.number" .) }}{{ end }}
{{- divf $bytes 1048576 | ceil | int64 }}Mi
{{- end }}

{{/*
--max-cache-size in MiB: cache.maxSize, lowered to fit the limits at which the kubelet evicts the pod. A
quarter of each limit, up to 2560 MiB, stays free for files that the runtime cannot reserve space for.
*/}}
{{- define "function-wasm.maxCacheSize" -}}
{{- $maxSize := int .cache.maxSize }}
{{- $cacheDir := regexFindAll "--cache-dir[= ][^ ]+" (join " " .args) -1 | last | default "--cache-dir=/cache" }}
{{- if and (not .cache.persistence) (regexMatch "[= ]/cache(/|$)" $cacheDir) }}
{{- $podLimit := dig "limits" "ephemeral-storage" 0 .resources }}
{{- range $name, $limit := dict "cache.sizeLimit" .cache.sizeLimit "resources.limits.ephemeral-storage" $podLimit }}
{{- $bytes := include "function-wasm.number" $limit | float64 }}
{{- /* An emptyDir with a limit of 0 is unlimited. */}}
{{- if $bytes }}
{{- $size := divf $bytes 1048576 | floor | int64 }}
{{- $usable := max (div (mul $size 3) 4) (sub $size 2560) }}
{{- /* --max-cache-size=0 would be unlimited. */}}
{{- if not $usable }}
{{- fail (printf "%s is too small for the cache: expected at least 2Mi, got %s (a number without a unit is in bytes)" $name (toJson $limit)) }}
{{- end }}
{{- $maxSize = min $maxSize $usable }}
{{- end }}
{{- end }}
{{- end }}
{{- $maxSize }}
{{- end }}

{{/* A Kubernetes quantity, such as 500m or 4Gi, as a number. */}}
{{- define "function-wasm.number" -}}
{{- $factors := dict "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $suffix := regexFind "[A-Za-z]+$" (toString .) }}
{{- mulf (toString . | trimSuffix $suffix) (get $factors $suffix | default 1) }}
{{- end }}
