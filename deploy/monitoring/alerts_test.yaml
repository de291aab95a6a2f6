# SPDX-License-Identifier: Apache-2.0
#
# promtool test rules alerts_test.yaml. In each test only the instance `bad` may alert.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a daemon is down, and so is another exporter
    interval: 1m
    input_series:
      - {series: 'up{job="j", instance="bad"}', values: 1 0x10}
      - {series: 'holdfast_build_info{job="j", instance="bad"}', values: 1 stale}
      - {series: 'up{job="j", instance="other"}', values: 1 0x10}
    alert_rule_test:
      - {alertname: HoldfastDown, eval_time: 2m}
      - alertname: HoldfastDown
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, job: j, instance: bad}
            exp_annotations:
              summary: Prometheus cannot scrape the daemon bad.
              runbook: docs/runbook.md#holdfastdown

  - name: the store is down for longer than a failover
    interval: 15s
    input_series:
      - {series: 'holdfast_store_up{instance="bad"}', values: 0x8}
      - {series: 'holdfast_store_up{instance="good"}', values: 1 1 1 1 0 1x4}
    alert_rule_test:
      - alertname: HoldfastStoreDown
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, instance: bad}
            exp_annotations:
              summary: The store of bad is unreachable or refuses writes.
              runbook: docs/runbook.md#holdfaststoredown

  - name: a Redlock server is down for longer than a restart
    interval: 1m
    input_series:
      - {series: 'holdfast_store_member_up{instance="one", member="bad"}', values: 0x4}
      - {series: 'holdfast_store_member_up{instance="two", member="bad"}', values: 0x4}
      - {series: 'holdfast_store_member_up{instance="one", member="good"}', values: 1 1 1 0 1}
    alert_rule_test:
      - alertname: HoldfastStoreMemberDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, member: bad}
            exp_annotations:
              summary: The Redlock server bad is unreachable for 2 of the daemons.
              runbook: docs/runbook.md#holdfaststorememberdown

  - name: etcd is nearly full, which matters once a daemon uses etcd
    interval: 1m
    input_series:
      - {series: 'holdfast_build_info{store="redis"}', values: 1x6}
      - {series: 'holdfast_build_info{store="etcd"}', values: _ _ _ 1x3}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{instance="bad"}', values: 85x6}
      - {series: 'etcd_server_quota_backend_bytes{instance="bad"}', values: 100x6}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{instance="good"}', values: 85x6}
      - {series: 'etcd_server_quota_backend_bytes{instance="good"}', values: 200x6}
    alert_rule_test:
      - {alertname: HoldfastEtcdNearlyFull, eval_time: 2m}
      - alertname: HoldfastEtcdNearlyFull
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, instance: bad}
            exp_annotations:
              summary: The etcd member bad has used 85% of its quota.
              runbook: docs/runbook.md#holdfastetcdnearlyfull

  - name: a grace period fits between two scrapes
    interval: 1m
    input_series:
      - {series: 'holdfast_grace_periods_total{instance="bad"}', values: 0 0 1x10}
      - {series: 'holdfast_grace_period_remaining_seconds{instance="bad"}', values: 0x12}
      - {series: 'holdfast_grace_periods_total{instance="good"}', values: 3x12}
    alert_rule_test:
      - alertname: HoldfastGracePeriod
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, instance: bad}
            exp_annotations:
              summary: The store of bad entered a grace period, in which it grants no locks.
              runbook: docs/runbook.md#holdfastgraceperiod
      - {alertname: HoldfastGracePeriod, eval_time: 10m}

  - name: acquires fail, as opposed to being busy or rare
    interval: 1m
    input_series:
      - {series: 'holdfast_acquires_total{lock_namespace="bad", outcome="acquired"}', values: 0+90x10}
      - {series: 'holdfast_acquires_total{lock_namespace="bad", outcome="timeout"}', values: 0+10x10}
      - {series: 'holdfast_acquires_total{lock_namespace="cron", outcome="acquired"}', values: 0+10x10}
      - {series: 'holdfast_acquires_total{lock_namespace="cron", outcome="busy"}', values: 0+90x10}
      - {series: 'holdfast_acquires_total{lock_namespace="rare", outcome="acquired"}', values: 0+1x10}
      - {series: 'holdfast_acquires_total{lock_namespace="rare", outcome="timeout"}', values: 0+0.5x10}
    alert_rule_test:
      - {alertname: HoldfastAcquireSuccessRateLow, eval_time: 4m}
      - alertname: HoldfastAcquireSuccessRateLow
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: critical, lock_namespace: bad}
            exp_annotations:
              summary: Only 90% of acquires in the lock namespace bad succeed.
              runbook: docs/runbook.md#holdfastacquiresuccessratelow

  - name: a request still waits, or waited long; Prometheus 3 spells the bound 10.0
    interval: 1m
    input_series:
      - {series: 'holdfast_oldest_wait_age_seconds{instance="bad", lock_namespace="now"}', values: 0+60x5}
      - {series: 'holdfast_wait_duration_seconds_count{instance="bad", lock_namespace="past"}', values: 0+10x5}
      - {series: 'holdfast_wait_duration_seconds_bucket{instance="bad", lock_namespace="past", le="10.0"}', values: 0+9x5}
      - {series: 'holdfast_oldest_wait_age_seconds{instance="good"}', values: 9x5}
      - {series: 'holdfast_wait_duration_seconds_count{instance="good"}', values: 0+10x5}
      - {series: 'holdfast_wait_duration_seconds_bucket{instance="good", le="10"}', values: 0+10x5}
    alert_rule_test:
      - alertname: HoldfastLongWaits
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, instance: bad, lock_namespace: now}
            exp_annotations:
              summary: Acquires in the lock namespace now at bad wait longer than 10 s.
              runbook: docs/runbook.md#holdfastlongwaits
          - exp_labels: {severity: warning, instance: bad, lock_namespace: past}
            exp_annotations:
              summary: Acquires in the lock namespace past at bad wait longer than 10 s.
              runbook: docs/runbook.md#holdfastlongwaits

  - name: a renewal is late
    interval: 1m
    input_series:
      - {series: 'holdfast_late_renewals_total{instance="bad"}', values: 0 0 1 1}
      - {series: 'holdfast_late_renewals_total{instance="good"}', values: 7 7 0 0}
    alert_rule_test:
      - alertname: HoldfastLateRenewals
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, instance: bad}
            exp_annotations:
              summary: The daemon bad renewed leases after more than half of their time.
              runbook: docs/runbook.md#holdfastlaterenewals

  - name: a lock is lost, other than by an operator
    interval: 1m
    input_series:
      - {series: 'holdfast_losses_total{instance="bad", lock_namespace="n", reason="max_hold"}', values: 0 0 1 1}
      - {series: 'holdfast_losses_total{instance="good", lock_namespace="n", reason="forced"}', values: 0 0 1 1}
    alert_rule_test:
      - alertname: HoldfastLocksLost
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, instance: bad, lock_namespace: n, reason: max_hold}
            exp_annotations:
              summary: Locks in the lock namespace n at bad were lost (max_hold).
              runbook: docs/runbook.md#holdfastlockslost

  - name: a lock is held for more than an hour
    interval: 1m
    input_series:
      - {series: 'holdfast_oldest_hold_age_seconds{instance="bad", lock_namespace="n"}', values: 0+60x70}
    alert_rule_test:
      - {alertname: HoldfastLongHold, eval_time: 59m}
      - alertname: HoldfastLongHold
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: warning, instance: bad, lock_namespace: n}
            exp_annotations:
              summary: A lock in the lock namespace n at bad has been held for 1h 5m 0s.
              runbook: docs/runbook.md#holdfastlonghold

  - name: the event loop stalls once
    interval: 1m
    input_series:
      - {series: 'holdfast_event_loop_lag_seconds_count{instance="bad"}', values: 0+240x3}
      - {series: 'holdfast_event_loop_lag_seconds_bucket{instance="bad", le="1"}', values: 0 240 479 719}
      - {series: 'holdfast_event_loop_lag_seconds_count{instance="good"}', values: 0+240x3}
      - {series: 'holdfast_event_loop_lag_seconds_bucket{instance="good", le="1"}', values: 0+240x3}
    alert_rule_test:
      - alertname: HoldfastEventLoopLag
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, instance: bad}
            exp_annotations:
              summary: The daemon bad stalled for more than a second.
              runbook: docs/runbook.md#holdfasteventlooplag

  - name: a certificate expires in six days
    interval: 1m
    input_series:
      - {series: 'holdfast_tls_certificate_expiry_timestamp_seconds{instance="bad"}', values: 518400x15}
      - {series: 'holdfast_tls_certificate_expiry_timestamp_seconds{instance="good"}', values: 691200x15}
    alert_rule_test:
      - alertname: HoldfastCertificateExpiring
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, instance: bad}
            exp_annotations:
              summary: The TLS certificate of bad expires in less than a week.
              runbook: docs/runbook.md#holdfastcertificateexpiring

  - name: a daemon is down for hours, or has never started
    interval: 1m
    input_series:
      - {series: 'up{job="j", instance="bad"}', values: 1 0x200}
      - {series: 'holdfast_build_info{job="j", instance="bad"}', values: 1 stale}
      - {series: 'up{job="holdfast", instance="bad"}', values: 0x200}
      - {series: 'up{job="pods", container="holdfastd", instance="bad"}', values: 0x200}
      - {series: 'up{job="holdfast/redis", instance="other"}', values: 0x200}
    alert_rule_test:
      - alertname: HoldfastDown
        eval_time: 3h
        exp_alerts:
          - exp_labels: {severity: critical, job: j, instance: bad}
            exp_annotations:
              summary: Prometheus cannot scrape the daemon bad.
              runbook: docs/runbook.md#holdfastdown
          - exp_labels: {severity: critical, job: holdfast, instance: bad}
            exp_annotations:
              summary: Prometheus cannot scrape the daemon bad.
              runbook: docs/runbook.md#holdfastdown
          - exp_labels: {severity: critical, job: pods, container: holdfastd, instance: bad}
            exp_annotations:
              summary: Prometheus cannot scrape the daemon bad.
              runbook: docs/runbook.md#holdfastdown

  - name: the first loss in a namespace, as opposed to an old one at a new target
    interval: 1m
    input_series:
      - {series: 'holdfast_build_info{instance="bad", version="1"}', values: 1x20}
      - {series: 'holdfast_losses_total{instance="bad", lock_namespace="new", reason="max_hold"}', values: _x8 1x12}
      - {series: 'holdfast_losses_total{instance="bad", lock_namespace="old", reason="max_hold"}', values: 3x20}
      - {series: 'holdfast_build_info{instance="good", version="1"}', values: _x8 1x12}
      - {series: 'holdfast_losses_total{instance="good", lock_namespace="old", reason="max_hold"}', values: _x8 3x12}
    alert_rule_test:
      - alertname: HoldfastLocksLost
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, instance: bad, lock_namespace: new, reason: max_hold}
            exp_annotations:
              summary: Locks in the lock namespace new at bad were lost (max_hold).
              runbook: docs/runbook.md#holdfastlockslost
      - {alertname: HoldfastLocksLost, eval_time: 15m}

  - name: a loss before the first scrape after a restart
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{instance="bad"}', values: 0x8 500x12}
      - {series: 'holdfast_losses_total{instance="bad", lock_namespace="n", reason="max_hold"}', values: 1x20}
      - {series: 'process_start_time_seconds{instance="good"}', values: 0x8 500x12}
      - {series: 'holdfast_losses_total{instance="good", lock_namespace="n", reason="max_hold"}', values: 1x8 0x12}
    alert_rule_test:
      - alertname: HoldfastLocksLost
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, instance: bad, lock_namespace: n, reason: max_hold}
            exp_annotations:
              summary: Locks in the lock namespace n at bad were lost (max_hold).
              runbook: docs/runbook.md#holdfastlockslost
      - {alertname: HoldfastLocksLost, eval_time: 15m}

  - name: two daemons report one crash
    interval: 1m
    input_series:
      - {series: 'holdfast_exited_daemon_losses{job="j", instance="a", reason="crashed"}', values: 0 2 2}
      - {series: 'holdfast_exited_daemon_losses{job="j", instance="b", reason="crashed"}', values: 0 0 2}
      - {series: 'holdfast_exited_daemon_losses{job="j", instance="a", reason="forced"}', values: 0 1 1}
    alert_rule_test:
      - alertname: HoldfastLocksLostAtExit
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, job: j, reason: crashed}
            exp_annotations:
              summary: Locks were lost at a daemon that no longer runs (crashed).
              runbook: docs/runbook.md#holdfastlockslostatexit

  - name: a daemon counts as dead until its clients have resumed
    interval: 20s
    input_series:
      - {series: 'holdfast_exited_daemon_losses{job="j", instance="a", reason="crashed"}', values: 0 0 0 1 1 0 0 0 0 0}
    alert_rule_test:
      - {alertname: HoldfastLocksLostAtExit, eval_time: 1m}
      - {alertname: HoldfastLocksLostAtExit, eval_time: 2m}

  - name: one job misses its deadline, and one daemon has not seen the other job's success
    interval: 1m
    input_series:
      - {series: 'holdfast_job_deadline_timestamp_seconds{job="j", instance="a", lock_namespace="n", key="late"}', values: 90x5}
      - {series: 'holdfast_job_deadline_timestamp_seconds{job="j", instance="b", lock_namespace="n", key="late"}', values: 90x5}
      - {series: 'holdfast_job_deadline_timestamp_seconds{job="j", instance="a", lock_namespace="n", key="done"}', values: 90x5}
      - {series: 'holdfast_job_deadline_timestamp_seconds{job="j", instance="b", lock_namespace="n", key="done"}', values: 90 90 900x3}
    alert_rule_test:
      - {alertname: HoldfastJobOverdue, eval_time: 1m}
      - alertname: HoldfastJobOverdue
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, job: j, lock_namespace: "n", key: late}
            exp_annotations:
              summary: The job with the key late in the lock namespace n has not succeeded in time.
              runbook: docs/runbook.md#holdfastjoboverdue

  - name: a policy change ends a lock
    interval: 1m
    input_series:
      - {series: 'holdfast_revoked_locks_total{instance="bad"}', values: 0 0 1 1}
      - {series: 'holdfast_revoked_locks_total{instance="good"}', values: 4 4 4 4}
    alert_rule_test:
      - alertname: HoldfastLocksRevoked
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, instance: bad}
            exp_annotations:
              summary: A policy change ended locks at bad.
              runbook: docs/runbook.md#holdfastlocksrevoked

  - name: a client is denied, also before the first scrape
    interval: 1m
    input_series:
      - {series: 'holdfast_denials_total{instance="bad", action="acquire"}', values: 0 0 1 1}
      - {series: 'holdfast_denials_total{instance="bad", action="authenticate"}', values: 1 1 1 1}
      - {series: 'process_start_time_seconds{instance="bad"}', values: 0x3}
      - {series: 'holdfast_denials_total{instance="good", action="other"}', values: 0 0 1 1}
    alert_rule_test:
      - alertname: HoldfastAccessDenied
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, instance: bad, action: acquire}
            exp_annotations:
              summary: The policy of bad refuses clients (acquire).
              runbook: docs/runbook.md#holdfastaccessdenied
          - exp_labels: {severity: warning, instance: bad, action: authenticate}
            exp_annotations:
              summary: The policy of bad refuses clients (authenticate).
              runbook: docs/runbook.md#holdfastaccessdenied

  - name: a file stays invalid, as opposed to being in the middle of a change
    interval: 1m
    input_series:
      - {series: 'holdfast_config_file_valid{instance="bad", file="policy"}', values: 1 0x200}
      - {series: 'holdfast_config_file_valid{instance="good", file="policy"}', values: 1x179 0 1x20}
    alert_rule_test:
      - alertname: HoldfastInvalidFile
        eval_time: 3h
        exp_alerts:
          - exp_labels: {severity: critical, instance: bad, file: policy}
            exp_annotations:
              summary: The daemon bad cannot load its current policy files, and may not start again.
              runbook: docs/runbook.md#holdfastinvalidfile

  - name: a CA has expired, and a serving certificate alerts once
    interval: 1m
    input_series:
      - {series: 'holdfast_certificate_file_expiry_timestamp_seconds{instance="bad", file="store-cacert"}', values: 60x15}
      - {series: 'holdfast_certificate_file_expiry_timestamp_seconds{instance="bad", file="tls-cert"}', values: 518400x15}
      - {series: 'holdfast_certificate_file_expiry_timestamp_seconds{instance="bad", file="tls-client-ca"}', values: 691200x15}
      - {series: 'holdfast_tls_certificate_expiry_timestamp_seconds{instance="bad"}', values: 518400x15}
    alert_rule_test:
      - alertname: HoldfastCertificateExpiring
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, instance: bad, file: store-cacert}
            exp_annotations:
              summary: The TLS certificate of bad in store-cacert expires in less than a week.
              runbook: docs/runbook.md#holdfastcertificateexpiring
          - exp_labels: {severity: warning, instance: bad, file: tls-cert}
            exp_annotations:
              summary: The TLS certificate of bad in tls-cert expires in less than a week.
              runbook: docs/runbook.md#holdfastcertificateexpiring
