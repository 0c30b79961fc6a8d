# Run with "promtool test rules alerts.test.yml". Each alert must fire for its faulty series, and for no other.
rule_files: [alerts.yml]
tests:
  - name: BailiwickProcessDown
    interval: 1m
    input_series:
      - {series: 'up{instance="bad", job="bailiwick-node"}', values: 0x90}
      - {series: 'up{instance="good", job="bailiwick-node"}', values: 1 0 1x90}
      - {series: 'up{instance="other", job="other"}', values: 0x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickProcessDown", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickProcessDown, eval_time: 1m, exp_alerts: []}
  - name: BailiwickProcessMissing
    interval: 1m
    input_series:
      - {series: 'up{instance="bad", job="bailiwick-node"}', values: 1 1 stale}
      - {series: 'up{instance="router", job="bailiwick-router"}', values: 0 0 stale}
      - {series: 'up{instance="down", job="bailiwick-node"}', values: 0x130}
      - {series: 'up{instance="moved", job="bailiwick-node", machine="a"}', values: 1 1 stale}
      - {series: 'up{instance="moved", job="bailiwick-node", machine="b"}', values: _x4 1x130}
      - {series: 'up{instance="other", job="other"}', values: 1 1 stale}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickProcessMissing", alertstate="firing"})
        eval_time: 2h
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
          - {labels: '{instance="router"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickProcessMissing, eval_time: 6m, exp_alerts: []}
  - name: BailiwickJobMissing
    interval: 1m
    input_series:
      - {series: 'up{instance="leaves", job="bailiwick-node"}', values: 0x9 stale}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="BailiwickJobMissing", alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{job="bailiwick-router"}', value: 1}
      - expr: count by (job) (ALERTS{alertname="BailiwickJobMissing", alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - {labels: '{job="bailiwick-node"}', value: 1}
          - {labels: '{job="bailiwick-router"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickJobMissing, eval_time: 4m, exp_alerts: []}
  - name: BailiwickNodeNotReady
    interval: 1m
    input_series:
      - {series: 'bailiwick_ready{instance="bad"}', values: 0x90}
      - {series: 'bailiwick_ready{instance="good"}', values: 0x2 1x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickNodeNotReady", alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickNodeNotReady, eval_time: 4m, exp_alerts: []}
  - name: BailiwickClockSkewed
    interval: 1m
    input_series:
      - {series: 'bailiwick_clock_skew_seconds{instance="bad"}', values: -1.5x90}
      - {series: 'bailiwick_clock_skew_seconds{instance="good"}', values: 0.5x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickClockSkewed", alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickClockSkewed, eval_time: 4m, exp_alerts: []}
  - name: BailiwickPolicyLeaseEnding
    interval: 1m
    input_series:
      - {series: 'bailiwick_policy_lease_seconds{instance="bad"}', values: 0x90}
      - {series: 'bailiwick_policy_lease_seconds{instance="good"}', values: 58x90}
      - {series: 'bailiwick_router_lease_seconds{instance="router"}', values: 0x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickPolicyLeaseEnding", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
          - {labels: '{instance="router"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickPolicyLeaseEnding, eval_time: 0m, exp_alerts: []}
  - name: BailiwickGroupWithoutLeader
    interval: 1m
    input_series:
      - {series: 'bailiwick_raft_has_leader{instance="bad", group="control"}', values: 0x90}
      - {series: 'bailiwick_raft_has_leader{instance="good", group="control"}', values: 0x90}
      - {series: 'bailiwick_raft_has_leader{instance="bad", group="catalog-0"}', values: 0x90}
      - {series: 'bailiwick_raft_has_leader{instance="good", group="catalog-0"}', values: 1x90}
    promql_expr_test:
      - expr: count by (domain) (ALERTS{alertname="BailiwickGroupWithoutLeader", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{}', value: 1}
      - expr: sum(bailiwick:leaderless_groups)
        eval_time: 5m
        exp_samples:
          - {labels: '{}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickGroupWithoutLeader, eval_time: 0m, exp_alerts: []}
  - name: BailiwickFrequentElections
    interval: 1m
    input_series:
      - {series: 'bailiwick_raft_term{instance="bad", group="users-eu-3"}', values: 0+3x90}
      - {series: 'bailiwick_raft_term{instance="good", group="catalog-0"}', values: 1 2 3 4 4x90}
    promql_expr_test:
      - expr: count by (domain) (ALERTS{alertname="BailiwickFrequentElections", alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{domain="eu"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickFrequentElections, eval_time: 4m, exp_alerts: []}
  - name: BailiwickReplicaLagging
    interval: 1m
    input_series:
      - {series: 'bailiwick_raft_lag_entries{instance="bad", group="control"}', values: 5000x90}
      - {series: 'bailiwick_raft_lag_entries{instance="good", group="control"}', values: 5000x4 0x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickReplicaLagging", alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickReplicaLagging, eval_time: 9m, exp_alerts: []}
  - name: BailiwickReplicaStale
    interval: 1m
    input_series:
      - {series: 'bailiwick_raft_staleness_seconds{instance="bad", group="control"}', values: 60x90}
      - {series: 'bailiwick_raft_staleness_seconds{instance="good", group="control"}', values: 4x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickReplicaStale", alertstate="firing"})
        eval_time: 6m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickReplicaStale, eval_time: 1m, exp_alerts: []}
  - name: BailiwickEventsBuffered
    interval: 1m
    input_series:
      - {series: 'bailiwick_buffered_batches{instance="bad"}', values: 7x90}
      - {series: 'bailiwick_buffered_batches{instance="good"}', values: 7 7 0x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickEventsBuffered", alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickEventsBuffered, eval_time: 4m, exp_alerts: []}
  - name: BailiwickEventsStopped
    interval: 1m
    input_series:
      - {series: 'bailiwick_router_build_info{instance="stopped", domain="stopped"}', values: 1x1600}
      - series: 'bailiwick_router_requests_total{instance="stopped", operation="record_events", outcome="ok"}'
        values: 0+10x1500 15000x100
      - {series: 'bailiwick_router_build_info{instance="restarted", domain="restarted"}', values: 1x1600}
      - series: 'bailiwick_router_requests_total{instance="restarted", operation="record_events", outcome="ok"}'
        values: 0+10x1500 stale
      - {series: 'bailiwick_router_build_info{instance="steady", domain="steady"}', values: 1x1600}
      - series: 'bailiwick_router_requests_total{instance="steady", operation="record_events", outcome="ok"}'
        values: 0+10x1600
      - {series: 'bailiwick_router_build_info{instance="small", domain="small"}', values: 1x1600}
      - series: 'bailiwick_router_requests_total{instance="small", operation="record_events", outcome="ok"}'
        values: 0+1x1500 1500x100
      - {series: 'bailiwick_router_build_info{instance="asleep", domain="asleep"}', values: 1x1600}
      - series: 'bailiwick_router_requests_total{instance="asleep", operation="record_events", outcome="ok"}'
        values: 0+10x60 600x540 600+10x900 9600x100
      - {series: 'bailiwick_router_build_info{instance="batches-stopped", domain="batches-stopped"}', values: 1x1600}
      - series: 'bailiwick_router_requests_total{instance="batches-stopped", operation="record_events_entry", outcome="ok"}'
        values: 0+10x1500 15000x100
      - {series: 'bailiwick_router_build_info{instance="now-batches", domain="now-batches"}', values: 1x1600}
      - series: 'bailiwick_router_requests_total{instance="now-batches", operation="record_events", outcome="ok"}'
        values: 0+10x1500 15000x100
      - series: 'bailiwick_router_requests_total{instance="now-batches", operation="record_events_entry", outcome="ok"}'
        values: 0x1500 10+10x99
    promql_expr_test:
      - expr: count by (domain) (ALERTS{alertname="BailiwickEventsStopped", alertstate="firing"})
        eval_time: 1560m
        exp_samples:
          - {labels: '{domain="stopped"}', value: 1}
          - {labels: '{domain="restarted"}', value: 1}
          - {labels: '{domain="batches-stopped"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickEventsStopped, eval_time: 1535m, exp_alerts: []}
  - name: BailiwickRefusalsRising
    interval: 1m
    input_series:
      - {series: 'bailiwick_build_info{instance="rising", domain="rising"}', values: 1x400}
      - {series: 'bailiwick_consent_answers_total{instance="rising", answer="granted"}', values: 0+8x400}
      - {series: 'bailiwick_consent_answers_total{instance="rising", answer="refused"}', values: 0+2x300 608+8x99}
      - {series: 'bailiwick_build_info{instance="busy", domain="busy"}', values: 1x400}
      - {series: 'bailiwick_consent_answers_total{instance="busy", answer="granted"}', values: 0+8x300 2432+32x99}
      - {series: 'bailiwick_consent_answers_total{instance="busy", answer="refused"}', values: 0+2x300 608+8x99}
      - {series: 'bailiwick_build_info{instance="small", domain="small"}', values: 1x400}
      - {series: 'bailiwick_consent_answers_total{instance="small", answer="granted"}', values: 0+0.1x400}
      - {series: 'bailiwick_consent_answers_total{instance="small", answer="withdrawn"}', values: 0x300 0.2+0.2x99}
    promql_expr_test:
      - expr: count by (domain) (ALERTS{alertname="BailiwickRefusalsRising", alertstate="firing"})
        eval_time: 370m
        exp_samples:
          - {labels: '{domain="rising"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickRefusalsRising, eval_time: 310m, exp_alerts: []}
  - name: BailiwickDiskLow
    interval: 1m
    input_series:
      - {series: 'bailiwick_disk_free_bytes{instance="bad"}', values: 100x90}
      - {series: 'bailiwick_disk_free_bytes{instance="good"}', values: 200x90}
      - {series: 'bailiwick_disk_size_bytes{instance="bad"}', values: 1000x90}
      - {series: 'bailiwick_disk_size_bytes{instance="good"}', values: 1000x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickDiskLow", alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickDiskLow, eval_time: 9m, exp_alerts: []}
  - name: BailiwickDiskFilling
    interval: 1m
    input_series:
      - {series: 'bailiwick_disk_free_bytes{instance="bad"}', values: 350-2x90}
      - {series: 'bailiwick_disk_free_bytes{instance="good"}', values: 350x90}
      - {series: 'bailiwick_disk_size_bytes{instance="bad"}', values: 1000x90}
      - {series: 'bailiwick_disk_size_bytes{instance="good"}', values: 1000x90}
      - {series: 'bailiwick_disk_free_bytes{instance="full"}', values: 20x90}
      - {series: 'bailiwick_disk_size_bytes{instance="full"}', values: 1000x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickDiskFilling", alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
          - {labels: '{instance="full"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickDiskFilling, eval_time: 4m, exp_alerts: []}
  - name: BailiwickSnapshotDeclined
    interval: 1m
    input_series:
      - {series: 'bailiwick_raft_snapshots_declined_total{instance="bad", group="control"}', values: 0 0 1x90}
      - {series: 'bailiwick_raft_snapshots_declined_total{instance="good", group="control"}', values: 1x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickSnapshotDeclined", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
  - name: BailiwickBackupLate
    interval: 1m
    input_series:
      - {series: 'bailiwick_backup_age_seconds{instance="bad"}', values: 700x90}
      - {series: 'bailiwick_backup_age_seconds{instance="good"}', values: 40x90}
      - {series: 'bailiwick_backup_age_seconds{instance="hourly"}', values: 3500x90}
      - {series: 'bailiwick_backup_interval_seconds{instance="hourly"}', values: 3600x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickBackupLate", alertstate="firing"})
        eval_time: 19m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickBackupLate, eval_time: 4m, exp_alerts: []}
  - name: BailiwickReviewOverdue
    interval: 1m
    input_series:
      - {series: 'bailiwick_overdue_reviews{instance="bad"}', values: 1x90}
      - {series: 'bailiwick_overdue_reviews{instance="good"}', values: 0x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickReviewOverdue", alertstate="firing"})
        eval_time: 19m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickReviewOverdue, eval_time: 4m, exp_alerts: []}
  - name: BailiwickRewriteLate
    interval: 1m
    input_series:
      - {series: 'bailiwick_rewrite_age_seconds{instance="bad"}', values: 200000x90}
      - {series: 'bailiwick_rewrite_age_seconds{instance="good"}', values: 90000x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickRewriteLate", alertstate="firing"})
        eval_time: 19m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickRewriteLate, eval_time: 4m, exp_alerts: []}
  - name: BailiwickErasureLate
    interval: 1m
    input_series:
      - {series: 'bailiwick_late_erasures{instance="bad"}', values: 2x90}
      - {series: 'bailiwick_late_erasures{instance="good"}', values: 0x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickErasureLate", alertstate="firing"})
        eval_time: 19m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickErasureLate, eval_time: 4m, exp_alerts: []}
  - name: BailiwickOutboxLate
    interval: 1m
    input_series:
      - {series: 'bailiwick_outbox_age_seconds{instance="bad"}', values: 4000x90}
      - {series: 'bailiwick_outbox_age_seconds{instance="good"}', values: 600x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickOutboxLate", alertstate="firing"})
        eval_time: 19m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickOutboxLate, eval_time: 4m, exp_alerts: []}
  - name: BailiwickRequestLate
    interval: 1m
    input_series:
      - {series: 'bailiwick_late_requests{instance="bad"}', values: 2x90}
      - {series: 'bailiwick_late_requests{instance="good"}', values: 0x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickRequestLate", alertstate="firing"})
        eval_time: 19m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickRequestLate, eval_time: 4m, exp_alerts: []}
  - name: BailiwickPublicValueLow
    interval: 1m
    input_series:
      - {series: 'bailiwick_value_alerts{instance="bad"}', values: 2x90}
      - {series: 'bailiwick_value_alerts{instance="good"}', values: 0x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickPublicValueLow", alertstate="firing"})
        eval_time: 19m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickPublicValueLow, eval_time: 4m, exp_alerts: []}
  - name: BailiwickUnreadableUsers
    interval: 1m
    input_series:
      - {series: 'bailiwick_unreadable_users{instance="bad"}', values: 1x90}
      - {series: 'bailiwick_unreadable_users{instance="good"}', values: 0x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickUnreadableUsers", alertstate="firing"})
        eval_time: 19m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickUnreadableUsers, eval_time: 4m, exp_alerts: []}
  - name: BailiwickSlowLogSync
    interval: 1m
    input_series:
      - {series: 'bailiwick_log_sync_seconds_bucket{instance="bad", le="0.01"}', values: 0+0x90}
      - {series: 'bailiwick_log_sync_seconds_bucket{instance="bad", le="0.1"}', values: 0+50x90}
      - {series: 'bailiwick_log_sync_seconds_bucket{instance="bad", le="1"}', values: 0+100x90}
      - {series: 'bailiwick_log_sync_seconds_bucket{instance="bad", le="+Inf"}', values: 0+100x90}
      - {series: 'bailiwick_log_sync_seconds_bucket{instance="good", le="0.01"}', values: 0+99.5x90}
      - {series: 'bailiwick_log_sync_seconds_bucket{instance="good", le="0.1"}', values: 0+100x90}
      - {series: 'bailiwick_log_sync_seconds_bucket{instance="good", le="1"}', values: 0+100x90}
      - {series: 'bailiwick_log_sync_seconds_bucket{instance="good", le="+Inf"}', values: 0+100x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickSlowLogSync", alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickSlowLogSync, eval_time: 9m, exp_alerts: []}
  - name: BailiwickCertificateNotRenewed
    interval: 1m
    input_series:
      - {series: 'bailiwick_certificate_expiry_seconds{instance="bad", certificate="own"}', values: 2505600x90}
      - {series: 'bailiwick_certificate_expiry_seconds{instance="good", certificate="own"}', values: 10368000x90}
      - {series: 'bailiwick_router_certificate_expiry_seconds{instance="router", certificate="own"}', values: 2505600x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickCertificateNotRenewed", alertstate="firing"})
        eval_time: 34m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
          - {labels: '{instance="router"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickCertificateNotRenewed, eval_time: 29m, exp_alerts: []}
  - name: BailiwickIssuerExpiring
    interval: 1m
    input_series:
      - {series: 'bailiwick_certificate_expiry_seconds{instance="bad", certificate="issuer"}', values: 10281600x90}
      - {series: 'bailiwick_certificate_expiry_seconds{instance="good", certificate="issuer"}', values: 10454400x90}
      - {series: 'bailiwick_router_certificate_expiry_seconds{instance="router", certificate="issuer"}', values: 10281600x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickIssuerExpiring", alertstate="firing"})
        eval_time: 34m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
          - {labels: '{instance="router"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickIssuerExpiring, eval_time: 29m, exp_alerts: []}
  - name: BailiwickRootExpiring
    interval: 1m
    input_series:
      - {series: 'bailiwick_certificate_expiry_seconds{instance="bad", certificate="root"}', values: 15465600x90}
      - {series: 'bailiwick_certificate_expiry_seconds{instance="good", certificate="root"}', values: 15638400x90}
      - {series: 'bailiwick_router_certificate_expiry_seconds{instance="router", certificate="root"}', values: 15465600x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickRootExpiring", alertstate="firing"})
        eval_time: 34m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
          - {labels: '{instance="router"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickRootExpiring, eval_time: 29m, exp_alerts: []}
  - name: BailiwickCertificateEnding
    interval: 1m
    input_series:
      - {series: 'bailiwick_certificate_expiry_seconds{instance="bad", certificate="own"}', values: 43200x90}
      - {series: 'bailiwick_certificate_expiry_seconds{instance="good", certificate="own"}', values: 129600x90}
      - {series: 'bailiwick_router_certificate_expiry_seconds{instance="router", certificate="own"}', values: 43200x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickCertificateEnding", alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
          - {labels: '{instance="router"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickCertificateEnding, eval_time: 4m, exp_alerts: []}
  - name: BailiwickKeyEpochPending
    interval: 1m
    input_series:
      - {series: 'bailiwick_key_epoch_newest{instance="bad"}', values: 2x90}
      - {series: 'bailiwick_key_epoch_newest{instance="good"}', values: 2x90}
      - {series: 'bailiwick_key_epoch{instance="bad"}', values: 1x90}
      - {series: 'bailiwick_key_epoch{instance="good"}', values: 1x5 2x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickKeyEpochPending", alertstate="firing"})
        eval_time: 34m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickKeyEpochPending, eval_time: 29m, exp_alerts: []}
  - name: BailiwickConsentStale
    interval: 1m
    input_series:
      - {series: 'bailiwick_consent_age_seconds{instance="bad"}', values: 0.4 0.4 1.5 0.4x90}
      - {series: 'bailiwick_consent_age_seconds{instance="good"}', values: 1x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickConsentStale", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
  - name: BailiwickPlacementRefused
    interval: 1m
    input_series:
      - {series: 'bailiwick_net_placements_refused_total{instance="bad"}', values: 0 0 1x90}
      - {series: 'bailiwick_net_placements_refused_total{instance="good"}', values: 3x90}
      - {series: 'bailiwick_net_pins_refused_total{instance="sender"}', values: 0 0 1x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickPlacementRefused", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
          - {labels: '{instance="sender"}', value: 1}
  - name: BailiwickPeerRefused
    interval: 1m
    input_series:
      - {series: 'bailiwick_authority_refusals_total{instance="bad", check="snapshot"}', values: 0 0 1x90}
      - {series: 'bailiwick_authority_refusals_total{instance="good", check="sender"}', values: 0 0 3x90}
      - {series: 'bailiwick_authority_refusals_total{instance="flooded", check="sender"}', values: 0+50x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickPeerRefused", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
          - {labels: '{instance="flooded"}', value: 1}
  - name: BailiwickRouterWithoutNodes
    interval: 1m
    input_series:
      - {series: 'bailiwick_router_nodes_up{instance="bad"}', values: 0x90}
      - {series: 'bailiwick_router_nodes_up{instance="good"}', values: 1x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickRouterWithoutNodes", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickRouterWithoutNodes, eval_time: 0m, exp_alerts: []}
  - name: BailiwickRequestsFailing
    interval: 1m
    input_series:
      - {series: 'bailiwick_router_requests_total{instance="bad", outcome="ok"}', values: 0+100x90}
      - {series: 'bailiwick_router_requests_total{instance="good", outcome="ok"}', values: 0+100x90}
      - {series: 'bailiwick_router_requests_total{instance="bad", outcome="unavailable"}', values: 0+2x90}
      - {series: 'bailiwick_router_requests_total{instance="good", outcome="invalid"}', values: 0+50x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickRequestsFailing", alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickRequestsFailing, eval_time: 4m, exp_alerts: []}
  - name: BailiwickAnswersDegraded
    interval: 1m
    input_series:
      - {series: 'bailiwick_degraded_answers_total{instance="bad", kind="list_without_home"}', values: 0+60x90}
      - {series: 'bailiwick_degraded_answers_total{instance="good", kind="list_without_home"}', values: 0+1x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickAnswersDegraded", alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickAnswersDegraded, eval_time: 9m, exp_alerts: []}
  - name: BailiwickRouterShedding
    interval: 1m
    input_series:
      - {series: 'bailiwick_router_shed_total{instance="bad"}', values: 0+600x90}
      - {series: 'bailiwick_router_shed_total{instance="good"}', values: 0+6x90}
      - {series: 'bailiwick_router_refused_connections_total{instance="full"}', values: 0+600x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickRouterShedding", alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
          - {labels: '{instance="full"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickRouterShedding, eval_time: 9m, exp_alerts: []}
  - name: BailiwickSlowRecommendations
    interval: 1m
    input_series:
      - {series: 'bailiwick_router_request_seconds_bucket{instance="bad", operation="recommend", le="0.016"}', values: 0+0x90}
      - {series: 'bailiwick_router_request_seconds_bucket{instance="bad", operation="recommend", le="0.256"}', values: 0+50x90}
      - {series: 'bailiwick_router_request_seconds_bucket{instance="bad", operation="recommend", le="1.024"}', values: 0+100x90}
      - {series: 'bailiwick_router_request_seconds_bucket{instance="bad", operation="recommend", le="+Inf"}', values: 0+100x90}
      - {series: 'bailiwick_router_request_seconds_bucket{instance="good", operation="recommend", le="0.016"}', values: 0+99.5x90}
      - {series: 'bailiwick_router_request_seconds_bucket{instance="good", operation="recommend", le="0.256"}', values: 0+100x90}
      - {series: 'bailiwick_router_request_seconds_bucket{instance="good", operation="recommend", le="1.024"}', values: 0+100x90}
      - {series: 'bailiwick_router_request_seconds_bucket{instance="good", operation="recommend", le="+Inf"}', values: 0+100x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickSlowRecommendations", alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickSlowRecommendations, eval_time: 9m, exp_alerts: []}
  - name: BailiwickNodeCannotStart
    interval: 1m
    input_series:
      - {series: 'bailiwick_problems{instance="bad", topic="start"}', values: 1 1 stale 1 stale 1}
      - {series: 'bailiwick_problems{instance="good", topic="start"}', values: 1 0x90}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="BailiwickNodeCannotStart", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{instance="bad"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickNodeCannotStart, eval_time: 0m, exp_alerts: []}
  - name: BailiwickBackupMissing
    interval: 1m
    input_series:
      - {series: 'bailiwick_build_info{instance="bad", domain="eu"}', values: 1x90}
      - {series: 'bailiwick_build_info{instance="good", domain="us"}', values: 1x90}
      - {series: 'bailiwick_backup_interval_seconds{instance="bad"}', values: 0x90}
      - {series: 'bailiwick_backup_interval_seconds{instance="good"}', values: 30x90}
    promql_expr_test:
      - expr: count by (domain) (ALERTS{alertname="BailiwickBackupMissing", alertstate="firing"})
        eval_time: 61m
        exp_samples:
          - {labels: '{domain="eu"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickBackupMissing, eval_time: 59m, exp_alerts: []}
  - name: BailiwickBackupFailing
    interval: 1m
    input_series:
      - {series: 'bailiwick_build_info{instance="bad", domain="eu"}', values: 1x90}
      - {series: 'bailiwick_build_info{instance="good", domain="us"}', values: 1x90}
      - {series: 'bailiwick_problems{instance="bad", topic="backup"}', values: 1x90}
      - {series: 'bailiwick_problems{instance="good", topic="backup"}', values: 1 0x90}
    promql_expr_test:
      - expr: count by (domain) (ALERTS{alertname="BailiwickBackupFailing", alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{domain="eu"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickBackupFailing, eval_time: 1m, exp_alerts: []}
  - name: BailiwickExpiryHeld
    interval: 1m
    input_series:
      - {series: 'bailiwick_build_info{instance="bad", domain="eu"}', values: 1x90}
      - {series: 'bailiwick_build_info{instance="good", domain="us"}', values: 1x90}
      - {series: 'bailiwick_problems{instance="bad", topic="expiry"}', values: 1x90}
      - {series: 'bailiwick_problems{instance="good", topic="expiry"}', values: 1 0x90}
    promql_expr_test:
      - expr: count by (domain) (ALERTS{alertname="BailiwickExpiryHeld", alertstate="firing"})
        eval_time: 16m
        exp_samples:
          - {labels: '{domain="eu"}', value: 1}
    alert_rule_test:
      - {alertname: BailiwickExpiryHeld, eval_time: 14m, exp_alerts: []}
  - name: A lost quorum hides its symptoms, but no other cause and no other domain
    interval: 1m
    input_series:
      - {series: 'bailiwick_build_info{instance="bad", domain="eu"}', values: 1x90}
      - {series: 'bailiwick_build_info{instance="good", domain="us"}', values: 1x90}
      - {series: 'bailiwick_router_build_info{instance="router", domain="eu"}', values: 1x90}
      - {series: 'bailiwick_raft_has_leader{instance="bad", group="control"}', values: 0x90}
      - {series: 'bailiwick_raft_has_leader{instance="bad", group="users-eu-0"}', values: 0x90}
      - {series: 'bailiwick_raft_has_leader{instance="bad", group="users-eu-1"}', values: 0x90}
      - {series: 'bailiwick_ready{instance="bad"}', values: 0x90}
      - {series: 'bailiwick_policy_lease_seconds{instance="bad"}', values: 0x90}
      - {series: 'bailiwick_router_lease_seconds{instance="router"}', values: 0x90}
      - {series: 'bailiwick_buffered_batches{instance="bad"}', values: 7x90}
      - {series: 'bailiwick_raft_staleness_seconds{instance="good", group="control"}', values: 60x90}
      - {series: 'bailiwick_clock_skew_seconds{instance="bad"}', values: 5x90}
      - {series: 'bailiwick_ready{instance="good"}', values: 0x90}
    promql_expr_test:
      - expr: count by (alertname, instance, domain) (ALERTS{alertname!="BailiwickJobMissing", alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="BailiwickGroupWithoutLeader", domain="eu"}', value: 1}
          - {labels: '{alertname="BailiwickClockSkewed", instance="bad"}', value: 1}
          - {labels: '{alertname="BailiwickNodeNotReady", instance="good"}', value: 1}
