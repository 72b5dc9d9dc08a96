{{- if not .Values.unguardedRollout }}
{{- $name := include "roomkeeper.name" . }}
# Refuses an upgrade while a node is down, or if it would remove a node that is not drained.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-check
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "roomkeeper.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  template:
    metadata:
      labels: {{- include "roomkeeper.checkLabels" . | nindent 8 }}
    spec:
      {{- include "roomkeeper.checkPod" . | nindent 6 }}
      containers:
        - name: check
          {{- include "roomkeeper.checkContainer" . | nindent 10 }}
          command: [bash, -c, {{ .Files.Get "files/rollout.sh" | quote }}, rollout.sh, upgrade]
          env:
            - { name: PROBE_PORT, value: "7703" }
            - { name: REPLICAS, value: {{ quote .Values.replicas }} }
            # The nodes before this upgrade. Argo CD also runs the hook before the installation, when there are none.
            - name: PEERS
              valueFrom: { configMapKeyRef: { name: {{ $name }}-peers, key: peers, optional: true } }
{{- end }}
