# Alerts for one Bailiwick cluster. docs/runbook.md has an entry for each.
groups:
  - name: bailiwick-causes
    rules:
      # The groups that span domains get no label.
      - record: bailiwick:leaderless_groups
        expr: |
          count by (domain) (label_replace(
            max by (group) (bailiwick_raft_has_leader) == 0, "domain", "$1", "group", "users-(.*)-[0-9]+"
          ))
      - alert: BailiwickGroupWithoutLeader
        expr: |
          bailiwick:leaderless_groups{domain!=""}
          or (bailiwick:leaderless_groups unless on () bailiwick:leaderless_groups{domain!=""})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} groups of {{ or $labels.domain `all domains` }} have no leader"
          runbook: docs/runbook.md#bailiwickgroupwithoutleader
      # The window bridges the restarts of such a node.
      - alert: BailiwickNodeCannotStart
        expr: max_over_time(bailiwick_problems{topic="start"}[2m]) > 0 unless bailiwick_problems == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} can't start"
          runbook: docs/runbook.md#bailiwicknodecannotstart
      # The processes whose symptoms raise no alert while one of these two fires.
      - record: bailiwick:has_known_cause
        expr: |
          group by (instance) (
            (bailiwick_build_info or bailiwick_router_build_info)
            and on (domain) ALERTS{alertname="BailiwickGroupWithoutLeader", alertstate="firing"}
            or ALERTS{alertname="BailiwickNodeCannotStart", alertstate="firing"}
          )
  - name: bailiwick-processes
    rules:
      - alert: BailiwickProcessDown
        expr: up{job=~"bailiwick-(node|router)"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          runbook: docs/runbook.md#bailiwickprocessdown
      # A pending pod has no address. It leaves the targets, and so has no `up`.
      - alert: BailiwickProcessMissing
        expr: |
          group by (job, instance) (max_over_time(up{job=~"bailiwick-(node|router)"}[1d]))
          unless on (job, instance) up
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is no longer among the targets of Prometheus"
          runbook: docs/runbook.md#bailiwickprocessmissing
      - alert: BailiwickJobMissing
        expr: absent(up{job="bailiwick-node"}) or absent(up{job="bailiwick-router"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no target in the job {{ $labels.job }}"
          runbook: docs/runbook.md#bailiwickjobmissing
      - alert: BailiwickNodeNotReady
        expr: |
          bailiwick_ready == 0
          unless on (instance) bailiwick:has_known_cause
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          runbook: docs/runbook.md#bailiwicknodenotready
      - alert: BailiwickClockSkewed
        expr: abs(bailiwick_clock_skew_seconds) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is more than a second off"
          runbook: docs/runbook.md#bailiwickclockskewed
      - alert: BailiwickPolicyLeaseEnding
        expr: |
          (
            bailiwick_policy_lease_seconds < 10
            or bailiwick_router_lease_seconds < 10
          )
          unless on (instance) bailiwick:has_known_cause
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} fails to renew its policy lease"
          runbook: docs/runbook.md#bailiwickpolicyleaseending
  - name: bailiwick-replication
    rules:
      - alert: BailiwickFrequentElections
        expr: |
          count by (domain) (label_replace(
            max by (group) (delta(bailiwick_raft_term[15m]) unless on (instance) bailiwick:has_known_cause) > 10,
            "domain", "$1", "group", "users-(.*)-[0-9]+"
          ))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} groups of {{ or $labels.domain `all domains` }} keep electing leaders"
          runbook: docs/runbook.md#bailiwickfrequentelections
      - alert: BailiwickReplicaLagging
        expr: |
          count by (job, instance) (bailiwick_raft_lag_entries > 1000)
          unless on (instance) bailiwick:has_known_cause
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Replicas of {{ $value }} groups are over 1000 entries behind, says {{ $labels.instance }}"
          runbook: docs/runbook.md#bailiwickreplicalagging
      - alert: BailiwickReplicaStale
        expr: |
          count by (job, instance) (
            bailiwick_raft_staleness_seconds > 30
            unless on (group) max by (group) (bailiwick_raft_has_leader) == 0
          )
          unless on (instance) bailiwick:has_known_cause
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not heard from the leaders of {{ $value }} groups"
          runbook: docs/runbook.md#bailiwickreplicastale
      - alert: BailiwickEventsBuffered
        expr: |
          bailiwick_buffered_batches > 0
          unless on (instance) bailiwick:has_known_cause
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} holds events that wait for a quorum"
          runbook: docs/runbook.md#bailiwickeventsbuffered
  - name: bailiwick-storage
    rules:
      - alert: BailiwickDiskLow
        expr: bailiwick_disk_free_bytes / bailiwick_disk_size_bytes < 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has less than 15 % free"
          runbook: docs/runbook.md#bailiwickdisklow
      - alert: BailiwickDiskFilling
        expr: |
          bailiwick_disk_free_bytes / bailiwick_disk_size_bytes < 0.03
          or (
            bailiwick_disk_free_bytes / bailiwick_disk_size_bytes < 0.4
            and predict_linear(bailiwick_disk_free_bytes[1h], 4 * 3600) < 0
          )
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full, or will be within 4 hours"
          runbook: docs/runbook.md#bailiwickdiskfilling
      - alert: BailiwickSnapshotDeclined
        expr: count by (job, instance) (increase(bailiwick_raft_snapshots_declined_total[1h]) > 0)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not write the snapshots of {{ $value }} groups"
          runbook: docs/runbook.md#bailiwicksnapshotdeclined
      - alert: BailiwickBackupMissing
        expr: |
          count by (domain) (
            bailiwick_build_info and on (instance) bailiwick_backup_interval_seconds == 0
            unless on (instance) bailiwick:has_known_cause
          )
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Domain {{ $labels.domain }} has nodes without a backup"
          runbook: docs/runbook.md#bailiwickbackupmissing
      - alert: BailiwickBackupFailing
        expr: |
          count by (domain) (
            bailiwick_build_info and on (instance) bailiwick_problems{topic="backup"} > 0
            unless on (instance) bailiwick:has_known_cause
          )
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The backup of domain {{ $labels.domain }} fails"
          runbook: docs/runbook.md#bailiwickbackupfailing
      - alert: BailiwickBackupLate
        expr: |
          bailiwick_backup_age_seconds > 600 unless bailiwick_backup_age_seconds <= 2 * bailiwick_backup_interval_seconds
          unless on (instance) bailiwick_problems{topic="backup"} > 0
          unless on (instance) bailiwick:has_known_cause
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The backup that {{ $labels.instance }} sees is over 10 minutes old"
          runbook: docs/runbook.md#bailiwickbackuplate
      - alert: BailiwickExpiryHeld
        expr: |
          count by (domain) (
            bailiwick_build_info and on (instance) bailiwick_problems{topic="expiry"} > 0
            unless on (instance) bailiwick:has_known_cause
          )
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Old data of domain {{ $labels.domain }} don't expire"
          runbook: docs/runbook.md#bailiwickexpiryheld
      - alert: BailiwickReviewOverdue
        expr: bailiwick_overdue_reviews > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A policy change has had no second approval for 72 hours, says {{ $labels.instance }}"
          runbook: docs/runbook.md#bailiwickreviewoverdue
      - alert: BailiwickRewriteLate
        expr: |
          bailiwick_rewrite_age_seconds > 2 * 86400
          unless on (instance) bailiwick:has_known_cause
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not rewritten its files for 2 days"
          runbook: docs/runbook.md#bailiwickrewritelate
      - alert: BailiwickErasureLate
        expr: bailiwick_late_erasures > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} erasures near or pass their legal deadline"
          runbook: docs/runbook.md#bailiwickerasurelate
      - alert: BailiwickOutboxLate
        expr: |
          bailiwick_outbox_age_seconds > 3600
          unless on (instance) bailiwick:has_known_cause
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "An erasure or a choice has waited for over an hour in the outbox of {{ $labels.instance }}"
          runbook: docs/runbook.md#bailiwickoutboxlate
      - alert: BailiwickRequestLate
        expr: bailiwick_late_requests > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} privacy requests near or pass their legal deadline"
          runbook: docs/runbook.md#bailiwickrequestlate
      - alert: BailiwickPublicValueLow
        expr: bailiwick_value_alerts > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} figures of public value have left their bounds"
          runbook: docs/runbook.md#bailiwickpublicvaluelow
      - alert: BailiwickUnreadableUsers
        expr: bailiwick_unreadable_users > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} can't read the records of {{ $value }} users"
          runbook: docs/runbook.md#bailiwickunreadableusers
      - alert: BailiwickSlowLogSync
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(bailiwick_log_sync_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} syncs slowly"
          runbook: docs/runbook.md#bailiwickslowlogsync
  - name: bailiwick-keys
    rules:
      - alert: BailiwickCertificateNotRenewed
        expr: |
          bailiwick_certificate_expiry_seconds{certificate="own"} < 30 * 86400
          or bailiwick_router_certificate_expiry_seconds{certificate="own"} < 30 * 86400
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not renew its certificate"
          runbook: docs/runbook.md#bailiwickcertificatenotrenewed
      - alert: BailiwickIssuerExpiring
        expr: |
          bailiwick_certificate_expiry_seconds{certificate="issuer"} < 120 * 86400
          or bailiwick_router_certificate_expiry_seconds{certificate="issuer"} < 120 * 86400
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The issuing key of {{ $labels.instance }} ends within 120 days"
          runbook: docs/runbook.md#bailiwickissuerexpiring
      - alert: BailiwickRootExpiring
        expr: |
          bailiwick_certificate_expiry_seconds{certificate="root"} < 180 * 86400
          or bailiwick_router_certificate_expiry_seconds{certificate="root"} < 180 * 86400
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The root certificate of {{ $labels.instance }} ends within 180 days"
          runbook: docs/runbook.md#bailiwickrootexpiring
      - alert: BailiwickCertificateEnding
        expr: |
          bailiwick_certificate_expiry_seconds < 86400
          or bailiwick_router_certificate_expiry_seconds < 86400
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} ends within a day"
          runbook: docs/runbook.md#bailiwickcertificateending
      - alert: BailiwickKeyEpochPending
        expr: bailiwick_key_epoch_newest > bailiwick_key_epoch
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a newer key epoch than it may use"
          runbook: docs/runbook.md#bailiwickkeyepochpending
  - name: bailiwick-promises
    rules:
      - alert: BailiwickConsentStale
        expr: max_over_time(bailiwick_consent_age_seconds[5m]) > 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} read a consent that was over a second old"
          runbook: docs/runbook.md#bailiwickconsentstale
      - alert: BailiwickPlacementRefused
        expr: |
          increase(bailiwick_net_placements_refused_total[15m]) > 0
          or increase(bailiwick_net_pins_refused_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refused to exchange data with another domain"
          runbook: docs/runbook.md#bailiwickplacementrefused
      - alert: BailiwickPeerRefused
        expr: |
          increase(bailiwick_authority_refusals_total{check!~"sender|command"}[15m]) > 0
          or increase(bailiwick_authority_refusals_total{check=~"sender|command"}[15m]) > 20
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refused messages of a peer ({{ $labels.check }})"
          runbook: docs/runbook.md#bailiwickpeerrefused
  - name: bailiwick-routers
    rules:
      - alert: BailiwickRouterWithoutNodes
        expr: bailiwick_router_nodes_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches no node"
          runbook: docs/runbook.md#bailiwickrouterwithoutnodes
      - alert: BailiwickRequestsFailing
        expr: |
          sum by (instance) (rate(bailiwick_router_requests_total{outcome=~"unavailable|uncertain|broken"}[5m]))
          / sum by (instance) (rate(bailiwick_router_requests_total[5m])) > 0.01
          unless on (instance) bailiwick:has_known_cause
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Over 1 % of the requests to {{ $labels.instance }} fail"
          runbook: docs/runbook.md#bailiwickrequestsfailing
      - record: bailiwick:event_requests:increase30m
        expr: |
          sum by (domain) (
            increase(
              bailiwick_router_requests_total{operation=~"record_events|record_events_entry|import_events", outcome="ok"}[30m]
            )
            * on (job, instance) group_left (domain) bailiwick_router_build_info
          )
          # A router that has restarted has no counter before its first event.
          or 0 * group by (domain) (bailiwick_router_build_info)
      # The same hour of last week allows for nights and weekends. In the first week, yesterday stands in.
      - alert: BailiwickEventsStopped
        expr: |
          bailiwick:event_requests:increase30m
          < (
            (bailiwick:event_requests:increase30m offset 1w or bailiwick:event_requests:increase30m offset 1d) >= 100
          ) / 20
          unless on (domain) ALERTS{alertname="BailiwickGroupWithoutLeader", alertstate="firing"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Domain {{ $labels.domain }} gets under 5 % of its usual events"
          runbook: docs/runbook.md#bailiwickeventsstopped
      - record: bailiwick:consent_answers:increase1h
        expr: |
          sum by (domain) (
            increase(bailiwick_consent_answers_total[1h]) * on (job, instance) group_left (domain) bailiwick_build_info
          )
      - record: bailiwick:consent_refusals:increase1h
        expr: |
          sum by (domain) (
            increase(bailiwick_consent_answers_total{answer=~"refused|withdrawn|switched_off"}[1h])
            * on (job, instance) group_left (domain) bailiwick_build_info
          )
      # Compares the last hour's share of refusals with that of the week before it.
      - alert: BailiwickRefusalsRising
        expr: |
          bailiwick:consent_refusals:increase1h >= 20
          and bailiwick:consent_refusals:increase1h / bailiwick:consent_answers:increase1h
          > 0.15 + sum_over_time(bailiwick:consent_refusals:increase1h[1w] offset 1h)
            / sum_over_time(bailiwick:consent_answers:increase1h[1w] offset 1h)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "In domain {{ $labels.domain }}, far more users refuse or withdraw consent than usual"
          runbook: docs/runbook.md#bailiwickrefusalsrising
      - alert: BailiwickAnswersDegraded
        expr: |
          sum by (instance, kind) (rate(bailiwick_degraded_answers_total[5m])) > 0.1
          unless on (instance) bailiwick:has_known_cause
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gives degraded answers: {{ $labels.kind }}"
          runbook: docs/runbook.md#bailiwickanswersdegraded
      - alert: BailiwickRouterShedding
        expr: |
          (
            rate(bailiwick_router_shed_total[5m]) > 1
            or rate(bailiwick_router_refused_connections_total[5m]) > 1
          )
          unless on (instance) bailiwick:has_known_cause
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses requests or connections"
          runbook: docs/runbook.md#bailiwickroutershedding
      - alert: BailiwickSlowRecommendations
        expr: |
          histogram_quantile(
            0.99, sum by (instance, le) (rate(bailiwick_router_request_seconds_bucket{operation="recommend"}[5m]))
          ) > 0.5
          unless on (instance) bailiwick:has_known_cause
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Recommendations of {{ $labels.instance }} are slow"
          runbook: docs/runbook.md#bailiwickslowrecommendations
