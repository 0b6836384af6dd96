{{- if .Values.dashboard.enabled -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "pgtorii.name" . }}-dashboard
  labels:
    {{ include "pgtorii.label" . }}
    {{- with .Values.dashboard.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
data:
  pgtorii.json: |
    {{- .Files.Get "files/grafana-dashboard.json" | required "files/grafana-dashboard.json is missing" | trim | nindent 4 }}
{{- end }}
