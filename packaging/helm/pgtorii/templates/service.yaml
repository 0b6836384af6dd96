apiVersion: v1
kind: Service
metadata:
  name: {{ include "pgtorii.name" . }}
  labels:
    {{ include "pgtorii.label" . }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{ include "pgtorii.label" . }}
  ports:
    - {name: postgresql, port: {{ .Values.service.port }}, targetPort: postgresql}
    {{- if eq .Values.service.type "ClusterIP" }}
    - {name: http, port: 9990, targetPort: http}
    {{- end }}
