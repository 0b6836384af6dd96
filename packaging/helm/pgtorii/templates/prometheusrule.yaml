{{- if .Values.prometheusRule.enabled }}
{{- $targets := printf "up{namespace=%q, job=%q}" .Release.Namespace (include "pgtorii.httpService" .) }}
{{- $groups := (.Files.Get "files/prometheus-alerts.yml" | fromYaml).groups | required "files/prometheus-alerts.yml has no rules" }}
{{- /* Each release alerts only for its own pods, and only while they exist. */}}
{{- range $groups }}
  {{- range .rules }}
    {{- $_ := set . "expr" (printf "(%s) and on (namespace, job, instance) %s" .expr $targets) }}
    {{- /* Short problems are routine while pods are replaced and DNS catches up. */}}
    {{- $_ := set . "for" (.for | default "1m") }}
  {{- end }}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "pgtorii.name" . }}
  labels:
    {{ include "pgtorii.label" . }}
    {{- with .Values.prometheusRule.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  groups:
    {{- toYaml $groups | nindent 4 }}
    {{- if .Values.replicaCount }}
    # A pod that cannot be scheduled or started is no target, so PgtoriiDown does not report it.
    - name: pgtorii-pods
      rules:
        - alert: PgtoriiNoPods
          expr: {{ printf "absent(%s)" $targets | quote }}
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: No pod of {{ .Release.Namespace }}/{{ include "pgtorii.name" . }} is scraped.
    {{- end }}
{{- end }}
