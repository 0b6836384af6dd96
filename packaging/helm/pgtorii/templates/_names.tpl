{{/* 53 characters leave room for the suffixes. */}}
{{- define "pgtorii.name" -}}
{{- $name := ternary .Release.Name (print .Release.Name "-pgtorii") (contains "pgtorii" .Release.Name) -}}
{{ .Values.fullnameOverride | default $name | replace "." "-" | trunc 53 | trimSuffix "-" }}
{{- end }}

{{/* The selector of the pods. It is immutable, and must equal that of the plain manifests of every release. */}}
{{- define "pgtorii.label" -}}
app.kubernetes.io/name: {{ include "pgtorii.name" . }}
{{- end }}

{{/* The Service with the port of the metrics, and so their label "job". */}}
{{- define "pgtorii.httpService" -}}
{{ include "pgtorii.name" . }}{{ if ne .Values.service.type "ClusterIP" }}-peers{{ end }}
{{- end }}

{{- define "pgtorii.checkSecret" -}}
{{- $pattern := ternary "pgtorii.%s.credentials.postgresql.acid.zalan.do" "%s-app" (eq .Values.cluster.type "patroni") -}}
{{ .Values.auth.checkSecret | default (printf $pattern .Values.cluster.name) }}
{{- end }}

{{/* Empty if the servers' certificates are not verified. */}}
{{- define "pgtorii.caSecret" -}}
{{- if hasPrefix "verify" .Values.cluster.tls.mode -}}
{{ .Values.cluster.tls.caSecret | default (print .Values.cluster.name "-ca") }}
{{- end }}
{{- end }}

{{/* Empty if no certificate is mounted. */}}
{{- define "pgtorii.tlsSecret" -}}
{{ if .Values.tls.certManager.issuerRef }}{{ include "pgtorii.name" . }}-tls{{ else }}{{ .Values.tls.existingSecret }}{{ end }}
{{- end }}
