{{- if .Values.helmTest }}
{{- $name := include "roomkeeper.name" . }}
# For `helm test`. It writes nothing to the cluster, and does not get the authority's key.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "roomkeeper.checkLabels" . | nindent 4 }}
  annotations:
    helm.sh/hook: test
spec:
  {{- include "roomkeeper.checkPod" . | nindent 2 }}
  containers:
    - name: test
      {{- include "roomkeeper.checkContainer" . | nindent 6 }}
      command:
        - bash
        - -ec
        - bash -c "$0" rollout.sh all-ready && bash -c "$1" service.sh
        - {{ .Files.Get "files/rollout.sh" | quote }}
        - {{ .Files.Get "files/service.sh" | quote }}
      env:
        - { name: PROBE_PORT, value: "7703" }
        - { name: PEERS, value: {{ include "roomkeeper.peers" (dict "root" . "count" .Values.replicas) | quote }} }
        - { name: SERVICE, value: "{{ $name }}.{{ .Release.Namespace }}.svc" }
        - { name: PORT, value: {{ quote .Values.service.port }} }
        - { name: CA_FILE, value: /run/authority/ca.crt }
      volumeMounts:
        - { name: authority, mountPath: /run/authority, readOnly: true }
  volumes:
    - name: authority
      secret:
        secretName: {{ include "roomkeeper.authority" . }}
        items: [{ key: tls.crt, path: ca.crt }]
{{- end }}
