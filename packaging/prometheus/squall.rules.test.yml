# promtool test rules packaging/prometheus/squall.rules.test.yml
rule_files: [squall.rules.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="squall", instance="a"}', values: "1 1 0x20" }
      - { series: 'redis_rdb_last_bgsave_status{instance="a"}', values: "1x5 0x20" }
      - { series: 'redis_memory_used_bytes{instance="a"}', values: "95x20" }
      - { series: 'redis_memory_max_bytes{instance="a"}', values: "100x20" }
      - { series: 'redis_instance_info{instance="a", maxmemory_policy="noeviction"}', values: "1x20" }
      # Without a limit, or with eviction, a full memory is no fault.
      - { series: 'redis_memory_used_bytes{instance="b"}', values: "95x20" }
      - { series: 'redis_memory_max_bytes{instance="b"}', values: "0x20" }
      - { series: 'redis_instance_info{instance="b", maxmemory_policy="noeviction"}', values: "1x20" }
      - { series: 'redis_memory_used_bytes{instance="c"}', values: "95x20" }
      - { series: 'redis_memory_max_bytes{instance="c"}', values: "100x20" }
      - { series: 'redis_instance_info{instance="c", maxmemory_policy="allkeys-lru"}', values: "1x20" }
      - { series: 'squall_last_backup_timestamp_seconds{instance="a"}', values: "0x20" }
      # A server that is not followed has the lag -1.
      - { series: 'squall_backup_lag_seconds{instance="a"}', values: "-1x20" }
      - { series: 'squall_backup_lag_seconds{instance="b"}', values: "0+60x20" }
      # The first server has refused writes long ago, and has missed scrapes since. The second one has just begun to.
      - { series: 'redis_errors_total{instance="a", err="OOM"}', values: "7x3 stale _ 7x14" }
      - { series: 'redis_errors_total{instance="c", err="OOM"}', values: "0x8 3x10" }
      # Only the primary of a group knows for sure who is missing.
      - { series: 'squall_group_members{instance="p"}', values: "3x20" }
      - { series: 'squall_group_members_online{instance="p"}', values: "2x20" }
      - { series: 'redis_instance_info{instance="p", role="master"}', values: "1x20" }
      - { series: 'squall_group_members{instance="r"}', values: "3x20" }
      - { series: 'squall_group_members_online{instance="r"}', values: "0x20" }
      - { series: 'redis_instance_info{instance="r", role="slave"}', values: "1x20" }
      - { series: 'squall_site_reconciled_keys_total{instance="s"}', values: "0x5 3x15" }
      # The cause changes during the outage. A server that is only unsettled raises no alert.
      - { series: 'squall_health_level{instance="o"}', values: "0x5 3x15" }
      - { series: 'squall_health_info{instance="o", cause="the group has no primary"}', values: "_x6 1x3 stale" }
      - { series: 'squall_health_info{instance="o", cause="the disk hangs"}', values: "_x10 1x10" }
      - { series: 'squall_health_level{instance="u"}', values: "1x20" }
    alert_rule_test:
      - eval_time: 10m
        alertname: SquallOutage
        exp_alerts:
          - exp_labels: { severity: critical, instance: o }
            exp_annotations:
              summary: o can't serve its clients
              description: the disk hangs
      - eval_time: 10m
        alertname: SquallLimited
        exp_alerts:
          - exp_labels: { severity: warning, instance: o }
            exp_annotations:
              summary: o refuses some requests, or keeps them waiting
              description: the disk hangs
      - eval_time: 1m
        alertname: SquallDown
        exp_alerts: []
      - eval_time: 10m
        alertname: SquallDown
        exp_alerts:
          - exp_labels: { severity: critical, job: squall, instance: a }
            exp_annotations:
              summary: a does not answer
              description: "See its log, and `squall-server status`."
      - eval_time: 10m
        alertname: SquallSnapshotFails
        exp_alerts:
          - exp_labels: { severity: critical, instance: a }
            exp_annotations:
              summary: a can't save its dataset
              description: "Writes are refused until a snapshot succeeds. The log has the reason, often a full disk."
      - eval_time: 10m
        alertname: SquallMemoryFull
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: a uses 95% of maxmemory
              description: "At 100 % writes are refused, because maxmemory-policy is noeviction."
      - eval_time: 10m
        alertname: SquallGroupMemberMissing
        exp_alerts:
          - exp_labels: { severity: warning, instance: p }
            exp_annotations:
              summary: The group of p has 2 members that answer and vote, and more that do not
      - eval_time: 10m
        alertname: SquallBackupMissing
        exp_alerts: []
      - eval_time: 10m
        alertname: SquallBackupBehind
        exp_alerts:
          - exp_labels: { severity: warning, instance: b }
            exp_annotations:
              summary: The continuous backup of b is 10m 0s behind
              description: "See whether `--backup --follow` is running, and what it prints."
      - eval_time: 10m
        alertname: SquallWritesRefusedForMemory
        exp_alerts:
          - exp_labels: { severity: critical, instance: c, err: OOM }
            exp_annotations:
              summary: c refuses writes for lack of memory
              description: "It is at maxmemory, and maxmemory-policy finds no key to evict."
      - eval_time: 4m
        alertname: SquallSiteLostWrites
        exp_alerts: []
      - eval_time: 10m
        alertname: SquallSiteLostWrites
        exp_alerts:
          - exp_labels: { severity: critical, instance: s }
            exp_annotations:
              summary: s may have lost writes between sites; its log says which site has the losing values
  - interval: 1m
    input_series:
      - { series: 'squall_tls_certificate_expires_in_seconds{instance="a", certificate="server"}', values: "86400x20" }
      - { series: 'squall_tls_certificate_expires_in_seconds{instance="a", certificate="ca"}', values: "8640000x20" }
      - { series: 'squall_tls_certificate_expires_in_seconds{instance="b", certificate="client"}', values: "120-60x20" }
    alert_rule_test:
      - eval_time: 1m
        alertname: SquallCertificateExpired
        exp_alerts: []
      - eval_time: 10m
        alertname: SquallCertificateExpires
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, certificate: server }
            exp_annotations:
              summary: The server certificate of a expires in 1d 0h 0m 0s
              description: "Replace its files, and CONFIG SET any tls- parameter, or restart a sentinel."
      - eval_time: 10m
        alertname: SquallCertificateExpired
        exp_alerts:
          - exp_labels: { severity: critical, instance: b, certificate: client }
            exp_annotations:
              summary: The client certificate of b has expired
              description: "Peers refuse new connections. Replace its files, and CONFIG SET any tls- parameter, or restart a sentinel."
  - interval: 1m
    input_series:
      - { series: 'squall_discarded_copies{instance="a"}', values: "0 1 1 0 0" }
    alert_rule_test:
      - eval_time: 2m
        alertname: SquallDiscardedWrites
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations:
              summary: a has discarded writes to follow another server
              description: "They are in the files discarded-* in its directory. Apply what you need, and delete the files."
      - eval_time: 4m
        alertname: SquallDiscardedWrites
        exp_alerts: []
  # The sentinel `well` sees one ordinary failover and a short pause. Everything goes wrong at `ill`.
  - interval: 1m
    input_series:
      - { series: 'squall_sentinel_primary_down{instance="well", master_name="m"}', values: "0x9 1 0x5" }
      - { series: 'squall_sentinel_primary_down{instance="ill", master_name="m"}', values: "1x15" }
      - { series: 'squall_sentinel_has_quorum{instance="well", master_name="m"}', values: "1x9 0 1x5" }
      - { series: 'squall_sentinel_has_quorum{instance="ill", master_name="m"}', values: "1x15" }
      - { series: 'squall_sentinel_has_majority{instance="well", master_name="m"}', values: "1x9 0 1x5" }
      - { series: 'squall_sentinel_has_majority{instance="ill", master_name="m"}', values: "0x15" }
      - { series: 'redis_sentinel_master_sentinels{instance="well", master_name="m"}', values: "3x15" }
      - { series: 'redis_sentinel_master_sentinels{instance="ill", master_name="m"}', values: "3x15" }
      - { series: 'redis_sentinel_master_ok_sentinels{instance="well", master_name="m"}', values: "3x7 2x2 3x4" }
      - { series: 'redis_sentinel_master_ok_sentinels{instance="ill", master_name="m"}', values: "1x15" }
      - { series: 'squall_sentinel_promotable_replicas{instance="well", master_name="m"}', values: "1x7 0x2 1x4" }
      - { series: 'squall_sentinel_promotable_replicas{instance="ill", master_name="m"}', values: "0x15" }
      - { series: 'squall_sentinel_failover_in_progress{instance="well", master_name="m"}', values: "0x9 1 0x5" }
      - { series: 'squall_sentinel_failover_in_progress{instance="ill", master_name="m"}', values: "1x15" }
      - { series: 'squall_sentinel_failovers_total{instance="well", master_name="m"}', values: "0x9 1x5" }
      - { series: 'squall_sentinel_failovers_total{instance="ill", master_name="m"}', values: "0 1 2 3x12" }
      - { series: 'squall_sentinel_conflicts{instance="ill", master_name="m", kind="stale-replica"}', values: "1x15" }
      - { series: 'redis_sentinel_tilt{instance="well"}', values: "0x9 1 0x5" }
      - { series: 'redis_sentinel_tilt{instance="ill"}', values: "1x15" }
      - { series: 'squall_sentinel_config_saved{instance="well"}', values: "1x9 0 1x5" }
      - { series: 'squall_sentinel_config_saved{instance="ill"}', values: "0x15" }
      # These are the metrics of a sentinel that the rules for servers read too.
      - { series: 'redis_start_time_seconds{instance="well"}', values: "5x15" }
      - { series: 'redis_connected_clients{instance="well"}', values: "3x15" }
      - { series: 'redis_max_clients{instance="well"}', values: "10000x15" }
      - { series: 'redis_instance_info{instance="well", redis_mode="sentinel"}', values: "1x15" }
    promql_expr_test:
      - { expr: 'ALERTS{instance="well", alertstate="firing"}', eval_time: 10m, exp_samples: [] }
    alert_rule_test:
      - eval_time: 10m
        alertname: SquallSentinelPrimaryDown
        exp_alerts:
          - exp_labels: { severity: critical, instance: ill, master_name: m }
            exp_annotations:
              summary: "ill finds the primary of m down, and no failover has replaced it"
              description: "If the other sentinels do not report this, only this one is cut off from the primary."
      - eval_time: 10m
        alertname: SquallSentinelNoQuorum
        exp_alerts:
          - exp_labels: { severity: critical, instance: ill, master_name: m }
            exp_annotations:
              summary: "ill reaches too few sentinels for a failover of m"
              description: "SENTINEL SENTINELS shows which are down."
      - eval_time: 10m
        alertname: SquallSentinelMissing
        exp_alerts:
          - exp_labels: { severity: warning, instance: ill, master_name: m }
            exp_annotations:
              summary: "ill reaches only 1 of the sentinels of m"
              description: "If one is gone for good, send SENTINEL RESET to the others, one after another."
      - eval_time: 10m
        alertname: SquallSentinelNoReplica
        exp_alerts:
          - exp_labels: { severity: warning, instance: ill, master_name: m }
            exp_annotations:
              summary: "ill knows no replica of m that it could promote"
              description: "Each replica is down, empty or stale, or has replica-priority 0."
      - eval_time: 10m
        alertname: SquallSentinelFailoverHangs
        exp_alerts:
          - exp_labels: { severity: warning, instance: ill, master_name: m }
            exp_annotations:
              summary: "ill can't finish a failover of m"
              description: "SENTINEL MASTER shows its step as failover-state."
      - eval_time: 10m
        alertname: SquallSentinelFailsOverAgainAndAgain
        exp_alerts:
          - exp_labels: { severity: warning, instance: ill, master_name: m }
            exp_annotations:
              summary: "ill has seen 3 failovers of m in 15 minutes"
              description: "down-after-milliseconds may be shorter than the pauses of the servers or the network."
      - eval_time: 10m
        alertname: SquallSentinelConflict
        exp_alerts:
          - exp_labels: { severity: critical, instance: ill, master_name: m, kind: stale-replica }
            exp_annotations:
              summary: "ill reports the conflict stale-replica in m"
              description: "`squall-server status` names the command that ends it."
      - eval_time: 10m
        alertname: SquallSentinelTilted
        exp_alerts:
          - exp_labels: { severity: warning, instance: ill }
            exp_annotations:
              summary: "ill stays in TILT mode, and takes no action"
              description: "Its process is paused again and again, as on an overloaded machine."
      - eval_time: 10m
        alertname: SquallSentinelCannotVote
        exp_alerts:
          - exp_labels: { severity: critical, instance: ill }
            exp_annotations:
              summary: "ill can't write its file, and holds its votes back"
              description: "Its disk is full, read-only or hangs."
