# A shard has three replicas and needs two of them, whatever the number of nodes.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "roomkeeper.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "roomkeeper.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "roomkeeper.selector" . | nindent 6 }}
