apiVersion: v1
kind: Service
metadata:
  name: {{ include "pgtorii.name" . }}-peers
  labels:
    {{ include "pgtorii.label" . }}
spec:
  clusterIP: None
  # Cancel requests must also reach a pod that is draining.
  publishNotReadyAddresses: true
  selector:
    {{ include "pgtorii.label" . }}
  ports:
    - {name: postgresql, port: 9999, targetPort: postgresql}
    {{- if ne .Values.service.type "ClusterIP" }}
    - {name: http, port: 9990, targetPort: http}
    {{- end }}
