apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "pgtorii.name" . }}
  labels:
    {{ include "pgtorii.label" . }}
data:
  pgpool.conf: |
    {{- include "pgtorii.conf" . | trim | nindent 4 }}
  {{- if .Values.auth.hba.enabled }}
  pool_hba.conf: |
    {{- include "pgtorii.hba" . | trim | nindent 4 }}
  {{- end }}
