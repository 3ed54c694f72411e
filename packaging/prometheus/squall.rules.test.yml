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
              description: "See the log of the server, and `squall-server status`."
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
              description: "Replace its files, and CONFIG SET any tls- parameter."
      - eval_time: 10m
        alertname: SquallCertificateExpired
        exp_alerts:
          - exp_labels: { severity: critical, instance: b, certificate: client }
            exp_annotations:
              summary: The client certificate of b has expired
              description: "Peers refuse new connections. Replace its files, and CONFIG SET any tls- parameter."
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
