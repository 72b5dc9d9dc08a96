{{- $route := .Values.httpRoute | default dict }}
{{- if $route.enabled }}
{{- $name := include "roomkeeper.name" . }}
{{- if not $route.parentRefs }}
{{- fail "httpRoute.parentRefs: name the Gateway and its HTTPS listener, such as [{name: public, sectionName: https}]" }}
{{- end }}
{{- if and .Values.authority.existingSecret (not $route.caConfigMap) }}
{{- fail "httpRoute.caConfigMap: name a ConfigMap whose ca.crt is the certificate of authority.existingSecret" }}
{{- end }}
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "roomkeeper.labels" . | nindent 4 }}
spec:
  parentRefs: {{- toYaml $route.parentRefs | nindent 4 }}
  hostnames: [{{ required "httpRoute.host: name the host that clients use, such as chat.example.com" $route.host | quote }}]
  rules:
    - backendRefs:
        - { name: {{ $name }}, port: {{ .Values.service.port }} }
      # Streams of events and transfers of files have no time limit.
      timeouts: { request: 0s }
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "roomkeeper.labels" . | nindent 4 }}
spec:
  targetRefs:
    - { group: "", kind: Service, name: {{ $name }}, sectionName: client }
  validation:
    # Every node's certificate has this name.
    hostname: {{ $name }}.{{ .Release.Namespace }}.svc
    caCertificateRefs:
      - { group: "", kind: ConfigMap, name: {{ $route.caConfigMap | default (include "roomkeeper.authority" .) | quote }} }
{{- end }}
