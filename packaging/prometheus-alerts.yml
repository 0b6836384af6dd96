# Alert rules for pgtorii. Add this file to rule_files in prometheus.yml. The thresholds are starting points.
groups:
  - name: pgtorii
    rules:
      - alert: PgtoriiDown
        expr: up == 0 and on (job, instance) (up{job=~".*pgtorii.*"} or last_over_time(pgtorii_build_info[1h]))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "pgtorii at {{ $labels.instance }} cannot be scraped."

      # These two fire at the first scrape. Lag has a rule of its own, which ignores short peaks.
      - alert: PgtoriiError
        expr: pgtorii_problem{severity="error"}
        labels: {severity: critical}
        annotations:
          summary: >-
            pgtorii at {{ $labels.instance }} reports {{ $labels.code }}{{ with $labels.node }} on node {{ . }}{{ end }}.
            Run pgtorii status.

      - alert: PgtoriiWarning
        expr: pgtorii_problem{severity="warning", code!="replication_lag"}
        labels: {severity: warning}
        annotations:
          summary: >-
            pgtorii at {{ $labels.instance }} reports {{ $labels.code }}{{ with $labels.node }} on node {{ . }}{{ end }}.
            Run pgtorii status.

      - alert: PgtoriiNoPrimary
        expr: sum without (server) (pgtorii_server_primary * pgtorii_server_up) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "pgtorii at {{ $labels.instance }} has no primary, so writes wait or fail. See SHOW POOL_NODES."

      - alert: PgtoriiNoQuorum
        expr: pgtorii_watchdog_quorum == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The watchdog at {{ $labels.instance }} has no quorum and cannot fail over. See SHOW POOL_WATCHDOG."

      - alert: PgtoriiFailoverRefused
        expr: pgtorii_failover_blocked > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "A failover at {{ $labels.instance }} is refused or blocked. SHOW POOL_FAILOVERS has the cause."

      - alert: PgtoriiServerDown
        expr: pgtorii_server_up == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.server }} is down or detached at {{ $labels.instance }}."

      # pgtorii reports seconds if delay_threshold_by_time is set, and otherwise bytes.
      - alert: PgtoriiReplicationLag
        expr: >-
          (pgtorii_server_replication_delay_seconds > 30 or pgtorii_server_replication_delay_bytes > 256 * 1024 * 1024)
          and pgtorii_server_up == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.server }} lags behind the primary, as seen from {{ $labels.instance }}."

      # The alert names the pool if the scrape has credentials.
      - alert: PgtoriiPoolFull
        expr: pgtorii_pool_max_wait_seconds > 1 or on (job, instance) pgtorii_max_wait_seconds > 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.instance }} wait for server connections. The status page shows the holders."

      # With short timeouts, no client waits long enough for PgtoriiPoolFull.
      - alert: PgtoriiCheckoutsFail
        expr: increase(pgtorii_failed_checkouts_total[5m]) > 10
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.instance }} get no connection from a full pool. The log names the holders."

      - alert: PgtoriiPaused
        expr: pgtorii_paused == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "PAUSE or KILL holds back the clients of {{ $labels.instance }} until RESUME."
