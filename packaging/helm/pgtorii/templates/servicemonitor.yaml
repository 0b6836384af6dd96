{{- if .Values.serviceMonitor.enabled -}}
# For the Prometheus operator. Its `serviceMonitorSelector` may require an additional label.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "pgtorii.name" . }}
  labels:
    {{ include "pgtorii.label" . }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{ include "pgtorii.label" . }}
  endpoints:
    - {port: http, path: /metrics, interval: {{ .Values.serviceMonitor.interval }}}
{{- end }}
