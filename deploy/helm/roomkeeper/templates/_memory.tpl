{{/* The bytes of `size`, which is a quantity of Kubernetes or a size of the settings. `name` is for the error. */}}
{{- define "roomkeeper.bytes" -}}
{{- $text := toString .size | lower | nospace }}
{{- if not (regexMatch "^[0-9]+([.][0-9]+)?(e[+]?[0-9]+|[kmgt]i?b?|b)?$" $text) }}
{{- fail (printf "%s: %q is not a size, such as 4Gi" .name (toString .size)) }}
{{- end }}
{{- $unit := regexFind "[kmgt]i?" $text }}
{{- $factors := dict "" 1 "k" 1e3 "m" 1e6 "g" 1e9 "t" 1e12 "ki" 1024 "mi" 1048576 "gi" 1073741824 "ti" 1099511627776 }}
{{- mulf (regexFind "^[0-9.]+(e.*)?" $text | float64) (get $factors $unit) | int64 }}
{{- end }}

{{/*
The default of storage.memory: a quarter of the pod's request. A node sees only its limit, or else the whole machine, and Kubernetes first
evicts the pods that exceed their request, whatever their disruption budget. Empty without a request, which then equals the limit.
*/}}
{{- define "roomkeeper.storageMemory" -}}
{{- with ((.Values.resources).requests).memory }}
{{- $request := include "roomkeeper.bytes" (dict "name" "resources.requests.memory" "size" .) | int64 }}
{{- with ($.Values.settings).ROOMKEEPER_STORAGE_MEMORY }}
{{- if ge (include "roomkeeper.bytes" (dict "name" "ROOMKEEPER_STORAGE_MEMORY" "size" .) | int64) $request }}
{{- fail (printf "resources.requests.memory: request more than ROOMKEEPER_STORAGE_MEMORY, which is %s" .) }}
{{- end }}
{{- end }}
{{- printf "%dMiB" (div (div $request 4) 1048576 | max 64) }}
{{- end }}
{{- end }}
