# For `promtool test rules`: each alert fires in its situation, and not in the healthy or brief one beside it.
rule_files: [../../packaging/prometheus-alerts.yml]
evaluation_interval: 15s
tests:
  - name: an instance that cannot be scraped
    interval: 15s
    input_series:
      - {series: 'up{job="db", instance="a"}', values: 1x4 0x20}
      - {series: 'pgtorii_build_info{job="db", instance="a", version="1"}', values: 1x4 stale}
      - {series: 'up{job="pgtorii", instance="b"}', values: 1x25}
      - {series: 'up{job="web", instance="c"}', values: 0x25}
    alert_rule_test:
      - {eval_time: 1m, alertname: PgtoriiDown}
      - eval_time: 4m
        alertname: PgtoriiDown
        exp_alerts:
          - exp_labels: {severity: critical, job: db, instance: a}
            exp_annotations: {summary: pgtorii at a cannot be scraped.}

  - name: a quick failover at a, and a lost primary at b
    interval: 15s
    input_series:
      - {series: 'pgtorii_server_primary{instance="a", server="0"}', values: 1x3 0x20}
      - {series: 'pgtorii_server_primary{instance="a", server="1"}', values: 0x4 1x19}
      - {series: 'pgtorii_server_up{instance="a", server="0"}', values: 1x3 0x3 1x16}
      - {series: 'pgtorii_server_up{instance="a", server="1"}', values: 1x24}
      - {series: 'pgtorii_server_primary{instance="b", server="0"}', values: 1x24}
      - {series: 'pgtorii_server_primary{instance="b", server="1"}', values: 0x24}
      - {series: 'pgtorii_server_up{instance="b", server="0"}', values: 1x7 0x16}
      - {series: 'pgtorii_server_up{instance="b", server="1"}', values: 1x24}
    alert_rule_test:
      - {eval_time: 1m, alertname: PgtoriiNoPrimary}
      - {eval_time: 1m45s, alertname: PgtoriiNoPrimary}
      - eval_time: 3m
        alertname: PgtoriiNoPrimary
        exp_alerts:
          - exp_labels: {severity: critical, instance: b}
            exp_annotations: {summary: "pgtorii at b has no primary, so writes wait or fail. See SHOW POOL_NODES."}
      - {eval_time: 3m, alertname: PgtoriiServerDown}
      - eval_time: 5m
        alertname: PgtoriiServerDown
        exp_alerts:
          - exp_labels: {severity: warning, instance: b, server: "0"}
            exp_annotations: {summary: Node 0 is down or detached at b.}

  - name: an election at a, and a lost quorum and a refused failover at b
    interval: 15s
    input_series:
      - {series: 'pgtorii_watchdog_quorum{instance="a"}', values: 1x7 0 1x7}
      - {series: 'pgtorii_watchdog_quorum{instance="b"}', values: 1x3 0x12}
      - {series: 'pgtorii_failover_blocked{instance="a"}', values: 0x7 1 0x7}
      - {series: 'pgtorii_failover_blocked{instance="b"}', values: 0x3 1x12}
    alert_rule_test:
      - {eval_time: 45s, alertname: PgtoriiNoQuorum}
      - eval_time: 2m
        alertname: PgtoriiNoQuorum
        exp_alerts:
          - exp_labels: {severity: critical, instance: b}
            exp_annotations: {summary: The watchdog at b has no quorum and cannot fail over. See SHOW POOL_WATCHDOG.}
      - {eval_time: 45s, alertname: PgtoriiFailoverRefused}
      - eval_time: 2m
        alertname: PgtoriiFailoverRefused
        exp_alerts:
          - exp_labels: {severity: critical, instance: b}
            exp_annotations: {summary: A failover at b is refused or blocked. SHOW POOL_FAILOVERS has the cause.}

  - name: lag in bytes and in seconds, but not that of a node that is down
    interval: 1m
    input_series:
      - {series: 'pgtorii_server_replication_delay_bytes{instance="a", server="1"}', values: 300000000x10}
      - {series: 'pgtorii_server_replication_delay_bytes{instance="a", server="2"}', values: 1000000x10}
      - {series: 'pgtorii_server_replication_delay_seconds{instance="b", server="1"}', values: 45x10}
      - {series: 'pgtorii_server_replication_delay_seconds{instance="b", server="2"}', values: 45x10}
      - {series: 'pgtorii_server_up{instance="a", server="1"}', values: 1x10}
      - {series: 'pgtorii_server_up{instance="a", server="2"}', values: 1x10}
      - {series: 'pgtorii_server_up{instance="b", server="1"}', values: 1x10}
      - {series: 'pgtorii_server_up{instance="b", server="2"}', values: 0x10}
    alert_rule_test:
      - {eval_time: 4m, alertname: PgtoriiReplicationLag}
      - eval_time: 6m
        alertname: PgtoriiReplicationLag
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, server: "1"}
            exp_annotations: {summary: "Node 1 lags behind the primary, as seen from a."}
          - exp_labels: {severity: warning, instance: b, server: "1"}
            exp_annotations: {summary: "Node 1 lags behind the primary, as seen from b."}

  - name: a full pool, scraped with credentials at a and without at b; a busy pool at c
    interval: 15s
    input_series:
      - {series: 'pgtorii_pool_max_wait_seconds{instance="a", database="shop", user="app"}', values: 0+15x12}
      - {series: 'pgtorii_pool_max_wait_seconds{instance="a", database="shop", user="report"}', values: 0x12}
      - {series: 'pgtorii_max_wait_seconds{instance="a"}', values: 0+15x12}
      - {series: 'pgtorii_max_wait_seconds{instance="b"}', values: 0+15x12}
      - {series: 'pgtorii_max_wait_seconds{instance="c"}', values: 0.02x12}
    alert_rule_test:
      - {eval_time: 45s, alertname: PgtoriiPoolFull}
      - eval_time: 2m
        alertname: PgtoriiPoolFull
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, database: shop, user: app}
            exp_annotations: {summary: Clients of a wait for server connections. The status page shows the holders.}
          - exp_labels: {severity: warning, instance: b}
            exp_annotations: {summary: Clients of b wait for server connections. The status page shows the holders.}

  - name: clients keep timing out at a, and two gave up at b
    interval: 1m
    input_series:
      - {series: 'pgtorii_failed_checkouts_total{instance="a"}', values: 0+100x5}
      - {series: 'pgtorii_failed_checkouts_total{instance="b"}', values: 500x2 502x2}
    alert_rule_test:
      - eval_time: 5m
        alertname: PgtoriiCheckoutsFail
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: Clients of a get no connection from a full pool. The log names the holders.}

  - name: a brief pause at a, and a forgotten one at b
    interval: 1m
    input_series:
      - {series: 'pgtorii_paused{instance="a"}', values: 0x4 1x2}
      - {series: 'pgtorii_paused{instance="b"}', values: 1x7}
    alert_rule_test:
      - eval_time: 7m
        alertname: PgtoriiPaused
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations: {summary: PAUSE or KILL holds back the clients of b until RESUME.}

  - name: problems that appear and are resolved
    interval: 15s
    input_series:
      - {series: 'pgtorii_problem{instance="a", code="split_brain", severity="error", node="1"}', values: _ 1 stale}
      - {series: 'pgtorii_problem{instance="a", code="failover_paused", severity="warning"}', values: _ 1 stale}
      - {series: 'pgtorii_problem{instance="a", code="replication_lag", severity="warning"}', values: _ 1 stale}
    alert_rule_test:
      - eval_time: 15s
        alertname: PgtoriiError
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, code: split_brain, node: "1"}
            exp_annotations: {summary: pgtorii at a reports split_brain on node 1. Run pgtorii status.}
      - eval_time: 15s
        alertname: PgtoriiWarning
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, code: failover_paused}
            exp_annotations: {summary: pgtorii at a reports failover_paused. Run pgtorii status.}
      - {eval_time: 30s, alertname: PgtoriiError}
      - {eval_time: 30s, alertname: PgtoriiWarning}
