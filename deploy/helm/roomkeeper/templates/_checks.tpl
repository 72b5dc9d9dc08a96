{{/* What the Job before an upgrade and the pod of `helm test` share. */}}

{{/* The NetworkPolicy admits these labels. They differ from the nodes' labels, which the Services and the disruption budget select. */}}
{{- define "roomkeeper.checkLabels" -}}
app.kubernetes.io/name: roomkeeper-check
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "roomkeeper.checkPod" -}}
restartPolicy: Never
automountServiceAccountToken: false
imagePullSecrets: {{- toYaml .Values.imagePullSecrets | nindent 2 }}
nodeSelector: {{- toYaml .Values.nodeSelector | nindent 2 }}
tolerations: {{- toYaml .Values.tolerations | nindent 2 }}
securityContext:
  runAsNonRoot: true
  seccompProfile: { type: RuntimeDefault }
{{- end }}

{{- define "roomkeeper.checkContainer" -}}
image: {{ include "roomkeeper.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
resources:
  requests: { cpu: 10m, memory: 16Mi }
  # A namespace with a quota on limits refuses pods without them.
  limits: { cpu: 500m, memory: 64Mi }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}
