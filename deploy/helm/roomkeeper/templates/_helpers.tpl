{{/* The name of the release's objects, short enough for the suffixes that a StatefulSet adds. */}}
{{- define "roomkeeper.name" -}}
{{- ternary .Release.Name (printf "%s-roomkeeper" .Release.Name) (contains "roomkeeper" .Release.Name) | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{- define "roomkeeper.selector" -}}
app.kubernetes.io/name: roomkeeper
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "roomkeeper.labels" -}}
{{ include "roomkeeper.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "roomkeeper.authority" -}}
{{- .Values.authority.existingSecret | default (printf "%s-authority" (include "roomkeeper.name" .)) -}}
{{- end }}

{{- define "roomkeeper.image" -}}
{{ required "image.repository: name the registry path to which you pushed the image" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "roomkeeper.domain" -}}
{{ include "roomkeeper.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The DNS names of the first `count` pods, separated by commas. `root` is the chart's context. */}}
{{- define "roomkeeper.peers" -}}
{{- range until (int .count) }}{{ if . }},{{ end }}{{ include "roomkeeper.name" $.root }}-{{ . }}.{{ include "roomkeeper.domain" $.root }}{{ end }}
{{- end }}
