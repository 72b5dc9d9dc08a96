{{- $monitoring := .Values.monitoring | default dict }}
{{- $name := include "roomkeeper.name" . }}
{{- $labels := merge (dict) ($monitoring.labels | default dict) (include "roomkeeper.labels" . | fromYaml) }}
{{- if $monitoring.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "roomkeeper.selector" . | nindent 6 }}
  endpoints:
    # Only the nodes' Service has this port. It also lists the nodes that are down.
    - port: metrics
      interval: 15s
      # The labels that the alerts and the dashboard expect. A pod's name outlasts its address.
      relabelings:
        - { action: replace, targetLabel: job, replacement: roomkeeper }
        - { action: replace, targetLabel: cluster, replacement: "{{ .Release.Namespace }}/{{ $name }}" }
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
{{- if $monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- toYaml $labels | nindent 4 }}
spec: {{- .Files.Get "files/roomkeeper.rules.yml" | nindent 2 }}
{{- end }}
