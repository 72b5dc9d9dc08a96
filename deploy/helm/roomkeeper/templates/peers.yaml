# Outside the pod template, so that a change of `replicas` restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "roomkeeper.name" . }}-peers
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "roomkeeper.labels" . | nindent 4 }}
data:
  peers: {{ include "roomkeeper.peers" (dict "root" . "count" .Values.replicas) | quote }}
