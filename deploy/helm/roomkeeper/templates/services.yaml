apiVersion: v1
kind: Service
metadata:
  name: {{ include "roomkeeper.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "roomkeeper.labels" . | nindent 4 }}
  annotations: {{- toYaml .Values.service.annotations | nindent 4 }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "roomkeeper.selector" . | nindent 4 }}
  ports:
    - { name: client, port: {{ .Values.service.port }}, targetPort: client, appProtocol: https }
---
# Gives each node its DNS name.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "roomkeeper.name" . }}-nodes
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "roomkeeper.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must find each other before they can be ready.
  publishNotReadyAddresses: true
  selector: {{- include "roomkeeper.selector" . | nindent 4 }}
  ports:
    - { name: client, port: 7700 }
    - { name: peer, port: 7701 }
    - { name: admin, port: 7702 }
    - { name: metrics, port: 7703 }
