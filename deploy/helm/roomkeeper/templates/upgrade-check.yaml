{{- if not .Values.unguardedRollout }}
{{- $name := include "roomkeeper.name" . }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 }}
# Refuses an upgrade while a node is down.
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
  # Without the nodes' labels, which the Services and the disruption budget select.
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      imagePullSecrets: {{- toYaml .Values.imagePullSecrets | nindent 8 }}
      nodeSelector: {{- toYaml .Values.nodeSelector | nindent 8 }}
      tolerations: {{- toYaml .Values.tolerations | nindent 8 }}
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: check
          image: {{ include "roomkeeper.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [bash, -c, {{ .Files.Get "files/rollout.sh" | quote }}, rollout.sh, all-ready]
          env:
            - { name: PROBE_PORT, value: "7703" }
            # The nodes before this upgrade. Argo CD also runs the hook before the installation, when there are none.
            - name: PEERS
              valueFrom: { configMapKeyRef: { name: {{ $name }}-peers, key: peers, optional: true } }
            # The chart of release 62b355e has no such ConfigMap.
            - { name: LOOKED_UP_PEERS, value: {{ include "roomkeeper.peers" (dict "root" . "count" $installed) | quote }} }
          resources:
            requests: { cpu: 10m, memory: 16Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
{{- end }}
