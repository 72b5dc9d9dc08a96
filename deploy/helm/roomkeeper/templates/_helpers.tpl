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
