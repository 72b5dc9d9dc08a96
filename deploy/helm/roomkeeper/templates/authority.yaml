{{- if not .Values.authority.existingSecret }}
{{- $name := include "roomkeeper.authority" . }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "roomkeeper.labels" . | nindent 4 }}
  annotations:
    # The volumes outlive `helm uninstall`, so the authority that their clients trust does too.
    helm.sh/resource-policy: keep
type: kubernetes.io/tls
{{- with lookup "v1" "Secret" .Release.Namespace $name }}
data: {{- toYaml .data | nindent 2 }}
{{- else }}
{{- $authority := genCAWithKey "Roomkeeper authority" 3650 (genPrivateKey "ed25519") }}
data:
  tls.crt: {{ b64enc $authority.Cert }}
  tls.key: {{ b64enc $authority.Key }}
  # Only a new installation gets this key, so an upgrade changes no setting: docs/install.md.
  safe-defaults: {{ b64enc "\n" }}
{{- end }}
{{- end }}
