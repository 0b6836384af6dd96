{{- $cluster := .Values.cluster }}
{{- if and (eq $cluster.type "cloudnativepg") $cluster.discovery -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "pgtorii.name" . }}-servers
  labels:
    {{ include "pgtorii.label" . }}
spec:
  clusterIP: None
  # The primary is included: an empty answer would not remove the last standby.
  selector:
    {{- $cluster.podLabels | default (dict "cnpg.io/cluster" $cluster.name "cnpg.io/podRole" "instance") | toYaml | nindent 4 }}
  ports:
    - {name: postgresql, port: 5432}
{{- else if and (eq $cluster.type "patroni") (not $cluster.patroniUrls) -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "pgtorii.name" . }}-patroni
  labels:
    {{ include "pgtorii.label" . }}
spec:
  # Any member reports the whole cluster.
  selector:
    {{- $cluster.podLabels | default (dict "application" "spilo" "cluster-name" $cluster.name) | toYaml | nindent 4 }}
  ports:
    - {name: patroni, port: 8008}
{{- end }}
