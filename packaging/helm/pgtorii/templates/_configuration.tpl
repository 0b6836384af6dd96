{{/* The parameters that follow from the values, as YAML. */}}
{{- define "pgtorii.derivedParameters" -}}
{{- $name := include "pgtorii.name" . }}
{{- $cluster := .Values.cluster }}
{{- if eq $cluster.type "patroni" }}
cluster_manager: patroni
patroni_urls: {{ join ", " $cluster.patroniUrls | default (printf "http://%s-patroni:8008" $name) | quote }}
backend_discovery: patroni
{{- else }}
cluster_manager: none
backend_hostname0: {{ $cluster.name }}-rw
backend_port0: 5432
backend_weight0: 0
backend_flag0: ALWAYS_PRIMARY|DISALLOW_TO_FAILOVER
{{- if $cluster.discovery }}
backend_discovery: dns
backend_discovery_hostname: {{ $name }}-servers
{{- end }}
{{- end }}

{{- if $cluster.discovery }}
sr_check_period: 2
delay_threshold: {{ int64 .Values.maxLagBytes }}
prefer_lower_delay_standby: true
causal_reads: {{ toJson .Values.causalReads }}
{{- if eq $cluster.tls.mode "verify-full" }}
{{- $service := print $cluster.name (ternary "" "-rw" (eq $cluster.type "patroni")) }}
backend_discovery_ssl_name: {{ $cluster.tls.serverName | default $service | quote }}
{{- end }}
{{- else }}
sr_check_period: 0
backend_hostname1: {{ $cluster.name }}-ro
backend_port1: 5432
backend_weight1: 1
backend_flag1: DISALLOW_TO_FAILOVER
{{- end }}

health_check_period: 5
health_check_timeout: 5
peer_hosts: {{ $name }}-peers
secret_check_period: 5
shutdown_timeout: {{ .Values.termination.shutdownSeconds }}
enable_pool_hba: {{ .Values.auth.hba.enabled }}
backend_ssl_mode: {{ $cluster.tls.mode }}
{{- if include "pgtorii.caSecret" . }}
backend_ssl_ca_cert: /etc/pgtorii-secrets/server-ca/ca.crt
{{- end }}
ssl: {{ .Values.tls.enabled }}
{{- if include "pgtorii.tlsSecret" . }}
ssl_cert: /etc/pgtorii-secrets/tls/tls.crt
ssl_key: /etc/pgtorii-secrets/tls/tls.key
{{- end }}
{{- if .Values.queryCache.enabled }}
memory_cache_enabled: true
memqcache_total_size: {{ .Values.queryCache.size }}
memqcache_expire: {{ int64 .Values.queryCache.expireSeconds }}
{{- end }}
{{- with .Values.proxyProtocolNetworks }}
proxy_protocol_networks: {{ join ", " . | quote }}
{{- end }}
{{- with .Values.serverPassword.command }}
server_password_command: {{ quote . }}
server_password_user_list: {{ join ", " $.Values.serverPassword.users | quote }}
{{- end }}
{{- end }}

{{/* Null removes a parameter. In a string, a quote is doubled unless it follows a backslash. */}}
{{- define "pgtorii.conf" -}}
{{- $parameters := include "pgtorii.derivedParameters" . | fromYaml }}
{{- range $name, $value := .Values.parameters }}
  {{- $_ := set $parameters $name $value }}
{{- end }}
{{- range $name, $value := $parameters }}
  {{- if kindIs "string" $value }}
    {{- $text := trimSuffix "\n" $value }}
    {{- if regexMatch "[\r\n]" $text }}
      {{- fail (printf "the value of %s contains a line break, which is not allowed in pgpool.conf" $name) }}
    {{- end }}
{{ $name }} = '{{ $text | replace "'" "''" | replace `\''` `\'` }}'
  {{- else if kindIs "bool" $value }}
{{ $name }} = {{ ternary "on" "off" $value }}
  {{- else if not (kindIs "invalid" $value) }}
{{ $name }} = {{ toJson $value }}
  {{- end }}
{{- end }}
{{- end }}

{{/* SCRAM needs a stored credential. The method "password" does not, but is safe only with TLS. */}}
{{- define "pgtorii.hba" -}}
{{- if .Values.auth.hba.rules }}
{{ join "\n" .Values.auth.hba.rules }}
{{- else if not .Values.tls.enabled }}
host all all all scram-sha-256
{{- else if .Values.parameters.auth_query }}
hostssl all all all scram-sha-256
{{- else }}
hostssl all @/etc/pgtorii-secrets/check/username all scram-sha-256
hostssl all all all password
{{- end }}
{{- end }}

{{/* Converts a size of Kubernetes or pgpool.conf to bytes. The result is 0 for an unknown unit. */}}
{{- define "pgtorii.bytes" -}}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "kB" 1024 "MB" 1048576 "GB" 1073741824 }}
{{- $unit := regexFind "[A-Za-z]*$" (toString .) }}
{{- mulf (toString . | trimSuffix $unit | trim) (get $units $unit) | int64 }}
{{- end }}
