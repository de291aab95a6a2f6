# SPDX-License-Identifier: Apache-2.0
#
# Prometheus alerting rules for holdfastd. docs/runbook.md has a section for each alert.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastDown
        # A target is a daemon by its past metrics or, if it never started, by its name. ALERTS keeps the alert on after an hour.
        expr: |
          up == 0 and on (job, instance) (
            last_over_time(holdfast_build_info[1h])
            or last_over_time(ALERTS{alertname="HoldfastDown"}[1h])
            or up{container="holdfastd"}
            or up{job=~"(.*[/-])?holdfastd?"}
          )
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Prometheus cannot scrape the daemon {{ $labels.instance }}.
          runbook: docs/runbook.md#holdfastdown

      - alert: HoldfastStoreDown
        expr: holdfast_store_up == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: The store of {{ $labels.instance }} is unreachable or refuses writes.
          runbook: docs/runbook.md#holdfaststoredown

      - alert: HoldfastStoreMemberDown
        # One alert for each server, however many daemons miss it.
        expr: count by (namespace, job, member) (holdfast_store_member_up == 0)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The Redlock server {{ $labels.member }} is unreachable for {{ $value }} of the daemons.
          runbook: docs/runbook.md#holdfaststorememberdown

      - alert: HoldfastEtcdNearlyFull
        # These are etcd's own metrics, so Prometheus must scrape it too.
        expr: |
          etcd_mvcc_db_total_size_in_bytes / etcd_server_quota_backend_bytes > 0.8
          and on () holdfast_build_info{store=~"etcds?"}
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The etcd member {{ $labels.instance }} has used {{ $value | humanizePercentage }} of its quota.
          runbook: docs/runbook.md#holdfastetcdnearlyfull

      - alert: HoldfastGracePeriod
        # The counter catches a period that fits between two scrapes.
        expr: holdfast_grace_period_remaining_seconds > 0 or increase(holdfast_grace_periods_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: The store of {{ $labels.instance }} entered a grace period, in which it grants no locks.
          runbook: docs/runbook.md#holdfastgraceperiod

      - alert: HoldfastAcquireSuccessRateLow
        # A busy lock is a normal response to a try-lock. The second condition ignores a few failures at low traffic.
        expr: |
          (
            sum by (namespace, job, lock_namespace) (increase(holdfast_acquires_total{outcome="acquired"}[5m]))
            /
            sum by (namespace, job, lock_namespace) (increase(holdfast_acquires_total{outcome=~"acquired|timeout|deadlock|unavailable|limited"}[5m]))
          ) < 0.95
          and
          sum by (namespace, job, lock_namespace) (increase(holdfast_acquires_total{outcome=~"timeout|deadlock|unavailable|limited"}[5m])) >= 5
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Only {{ $value | humanizePercentage }} of acquires in the lock namespace {{ $labels.lock_namespace }} succeed.
          runbook: docs/runbook.md#holdfastacquiresuccessratelow

      - alert: HoldfastLongWaits
        # Requests that still wait, or that waited that long recently.
        expr: |
          holdfast_oldest_wait_age_seconds > 10
          or
          increase(holdfast_wait_duration_seconds_count[5m])
            > ignoring (le) increase(holdfast_wait_duration_seconds_bucket{le=~"10(\\.0)?"}[5m])
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Acquires in the lock namespace {{ $labels.lock_namespace }} at {{ $labels.instance }} wait longer than 10 s.
          runbook: docs/runbook.md#holdfastlongwaits

      - alert: HoldfastLateRenewals
        expr: increase(holdfast_late_renewals_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: The daemon {{ $labels.instance }} renewed leases after more than half of their time.
          runbook: docs/runbook.md#holdfastlaterenewals

      - alert: HoldfastLocksLost
        # An operator intends `forced`, and `taken_over` means that the client resumed at another daemon.
        # increase() misses a counter's first value, so the other two terms count that of a new daemon and of a new namespace.
        expr: |
          (
            increase(holdfast_losses_total{reason!~"forced|taken_over"}[5m]) != 0
            or
            holdfast_losses_total{reason!~"forced|taken_over"}
              and ignoring (lock_namespace, reason) process_start_time_seconds + 300 > time()
            or
            holdfast_losses_total{reason!~"forced|taken_over"}
              and count_over_time(holdfast_losses_total[5m])
                < ignoring (lock_namespace, reason) group_left max without (store, version, commit) (count_over_time(holdfast_build_info[5m]))
          ) > 0
        labels:
          severity: warning
        annotations:
          summary: Locks in the lock namespace {{ $labels.lock_namespace }} at {{ $labels.instance }} were lost ({{ $labels.reason }}).
          runbook: docs/runbook.md#holdfastlockslost

      - alert: HoldfastLocksLostAtExit
        # Every daemon on the store reports these, so take the maximum.
        expr: max by (namespace, job, reason) (holdfast_exited_daemon_losses{reason!~"forced|taken_over"}) > 0
        # A daemon can count as dead before its clients have resumed elsewhere.
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Locks were lost at a daemon that no longer runs ({{ $labels.reason }}).
          runbook: docs/runbook.md#holdfastlockslostatexit

      - alert: HoldfastJobOverdue
        # Every daemon with --monitor-job reports the job, and the latest deadline knows the latest success.
        expr: time() - max by (namespace, job, lock_namespace, key) (holdfast_job_deadline_timestamp_seconds) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The job with the key {{ $labels.key }} in the lock namespace {{ $labels.lock_namespace }} has not succeeded in time.
          runbook: docs/runbook.md#holdfastjoboverdue

      - alert: HoldfastLocksRevoked
        expr: |
          (
            increase(holdfast_revoked_locks_total[5m]) != 0
            or
            holdfast_revoked_locks_total and process_start_time_seconds + 300 > time()
          ) > 0
        labels:
          severity: warning
        annotations:
          summary: A policy change ended locks at {{ $labels.instance }}.
          runbook: docs/runbook.md#holdfastlocksrevoked

      - alert: HoldfastAccessDenied
        # A denial of `other`, such as inspect or admin, keeps nobody from locking.
        expr: |
          (
            increase(holdfast_denials_total{action!="other"}[5m]) != 0
            or
            holdfast_denials_total{action!="other"} and ignoring (action) process_start_time_seconds + 300 > time()
          ) > 0
        labels:
          severity: warning
        annotations:
          summary: The policy of {{ $labels.instance }} refuses clients ({{ $labels.action }}).
          runbook: docs/runbook.md#holdfastaccessdenied

      - alert: HoldfastInvalidFile
        expr: holdfast_config_file_valid == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: The daemon {{ $labels.instance }} cannot load its current {{ $labels.file }} files, and may not start again.
          runbook: docs/runbook.md#holdfastinvalidfile

      - alert: HoldfastLongHold
        expr: holdfast_oldest_hold_age_seconds > 3600
        labels:
          severity: warning
        annotations:
          summary: A lock in the lock namespace {{ $labels.lock_namespace }} at {{ $labels.instance }} has been held for {{ $value | humanizeDuration }}.
          runbook: docs/runbook.md#holdfastlonghold

      - alert: HoldfastEventLoopLag
        expr: |
          increase(holdfast_event_loop_lag_seconds_count[5m])
            > ignoring (le) increase(holdfast_event_loop_lag_seconds_bucket{le=~"1(\\.0)?"}[5m])
        labels:
          severity: warning
        annotations:
          summary: The daemon {{ $labels.instance }} stalled for more than a second.
          runbook: docs/runbook.md#holdfasteventlooplag

      - alert: HoldfastCertificateExpiring
        # Daemons before 0.2.0 have only the second metric.
        expr: |
          (holdfast_certificate_file_expiry_timestamp_seconds or ignoring (file) holdfast_tls_certificate_expiry_timestamp_seconds)
            - time() < 7 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The TLS certificate of {{ $labels.instance }}{{ with $labels.file }} in {{ . }}{{ end }} expires in less than a week.
          runbook: docs/runbook.md#holdfastcertificateexpiring
