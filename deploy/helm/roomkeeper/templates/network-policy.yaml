{{- $policy := .Values.networkPolicy | default dict }}
{{- if $policy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "roomkeeper.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "roomkeeper.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "roomkeeper.selector" . | nindent 6 }}
  # Not Egress: webhooks, identity providers and object stores can be anywhere.
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "roomkeeper.selector" . | nindent 14 }}
    - from:
        - podSelector:
            matchLabels: {{- include "roomkeeper.checkLabels" . | nindent 14 }}
      ports: [{ port: 7700 }, { port: 7703 }]
    - ports: [{ port: 7700 }]
      {{- with $policy.clients }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- with $policy.monitoring }}
    - ports: [{ port: 7703 }]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
