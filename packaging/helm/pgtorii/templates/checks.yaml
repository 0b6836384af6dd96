{{- /* Rejects values that contradict each other. values.schema.json checks single values. */}}
{{- with .Values }}
{{- if eq .cluster.type "patroni" }}
  {{- if and (hasPrefix "verify" .cluster.tls.mode) (not .cluster.tls.caSecret) }}
    {{- fail "set cluster.tls.caSecret to verify the servers' certificates, or cluster.tls.mode=require if they are self-signed" }}
  {{- end }}
  {{- if not .cluster.discovery }}
    {{- fail "cluster.discovery cannot be false with cluster.type=patroni" }}
  {{- end }}
{{- else if .cluster.patroniUrls }}
  {{- fail "cluster.patroniUrls requires cluster.type=patroni" }}
{{- end }}
{{- if and .cluster.tls.caSecret (not (hasPrefix "verify" .cluster.tls.mode)) }}
  {{- fail "cluster.tls.caSecret requires cluster.tls.mode=verify-full or verify-ca" }}
{{- end }}
{{- if and .tls.existingSecret .tls.certManager.issuerRef }}
  {{- fail "tls.existingSecret and tls.certManager.issuerRef cannot both be set" }}
{{- end }}
{{- if and (include "pgtorii.tlsSecret" $) (not .tls.enabled) }}
  {{- fail "a certificate for clients requires tls.enabled" }}
{{- end }}
{{- if and (or .auth.hba.rules .serverPassword.command) (not .auth.hba.enabled) }}
  {{- fail "auth.hba.rules and serverPassword.command require auth.hba.enabled" }}
{{- end }}
{{- if not (or .auth.passwordKey .serverPassword.command .parameters.server_password_command .auth.filesSecret .parameters.backend_ssl_cert) }}
  {{- fail "an empty auth.passwordKey requires serverPassword.command, pool_passwd in auth.filesSecret, or parameters.backend_ssl_cert" }}
{{- end }}
{{- $parameters := mergeOverwrite (include "pgtorii.derivedParameters" $ | fromYaml) .parameters }}
{{- if and (has (toString $parameters.memory_cache_enabled) (list "true" "on")) (ne (toString $parameters.memqcache_method) "memcached") }}
  {{- $size := $parameters.memqcache_total_size | default "64MB" }}
  {{- $limit := ((.resources).limits).memory }}
  {{- $limitBytes := include "pgtorii.bytes" $limit | int64 }}
  {{- if and $limitBytes (ge (include "pgtorii.bytes" $size | int64) $limitBytes) }}
    {{- fail (printf "the size of the query cache (%v) must be less than resources.limits.memory (%v)" $size $limit) }}
  {{- end }}
{{- end }}
{{- if and .serviceAccount.annotations (not .serviceAccount.create) }}
  {{- fail "serviceAccount.annotations requires serviceAccount.create" }}
{{- end }}
{{- if and .prometheusRule.enabled (not .serviceMonitor.enabled) }}
  {{- fail "prometheusRule.enabled requires serviceMonitor.enabled" }}
{{- end }}
{{- if hasKey .podLabels "app.kubernetes.io/name" }}
  {{- fail "podLabels cannot set app.kubernetes.io/name; use fullnameOverride" }}
{{- end }}
{{- $probes := "the probes depend on it" }}
{{- range $name, $hint := dict "port" "use service.port" "ssl" "use tls.enabled" "enable_pool_hba" "use auth.hba.enabled"
    "shutdown_timeout" "use termination.shutdownSeconds" "sr_check_user" "use auth.checkSecret"
    "health_check_user" "use auth.checkSecret" "rest_port" $probes "rest_ssl" $probes "rest_listen_addresses" $probes }}
  {{- if hasKey $.Values.parameters $name }}
    {{- fail (printf "parameters.%s cannot be set: %s" $name $hint) }}
  {{- end }}
{{- end }}
{{- end }}
