# Every alert on made-up series: promtool test rules. Series are sampled every minute.
rule_files:
  - ../../deploy/prometheus/rules.yml
  - ../../deploy/prometheus/alerts.yml

evaluation_interval: 1m

tests:
  # One of two nodes and the only peer disappear. The tracker is replaced in a rolling update.
  - interval: 1m
    input_series:
      - series: up{job="easypeers-cluster", instance="n:1"}
        values: 1x90
      - series: up{job="easypeers-cluster", instance="n:2"}
        values: 1x20 stale
      - series: up{job="easypeers-peer", instance="p:1"}
        values: 1x20 stale
      - series: up{job="easypeers-tracker", instance="t:old"}
        values: 1x20 stale
      - series: up{job="easypeers-tracker", instance="t:new"}
        values: _x18 1x72
    alert_rule_test:
      - alertname: EasypeersTargetMissing
        eval_time: 20m
        exp_alerts: []
      - alertname: EasypeersTargetMissing
        eval_time: 25m
        exp_alerts: &missing
          - exp_labels: { severity: critical, job: easypeers-cluster }
            exp_annotations: { summary: "Job easypeers-cluster has fewer than its usual 2 targets" }
          - exp_labels: { severity: critical, job: easypeers-peer }
            exp_annotations: { summary: "Job easypeers-peer has fewer than its usual 1 targets" }
      - alertname: EasypeersTargetMissing
        eval_time: 90m
        exp_alerts: *missing

  - interval: 1m
    input_series:
      - series: up{job="easypeers-tracker", instance="t:1"}
        values: 1x5 0x10
      - series: up{job="easypeers-peer", instance="p:1"}
        values: 1x5 0x10
      - series: up{job="other", instance="o:1"}
        values: 0x15
    alert_rule_test:
      - alertname: EasypeersTrackerDown
        eval_time: 5m
        exp_alerts: []
      - alertname: EasypeersTrackerDown
        eval_time: 8m
        exp_alerts:
          - exp_labels: { severity: critical, job: easypeers-tracker, instance: "t:1" }
            exp_annotations: { summary: "Tracker t:1 does not answer" }
      - alertname: EasypeersPeerDown
        eval_time: 9m
        exp_alerts: []
      - alertname: EasypeersPeerDown
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, job: easypeers-peer, instance: "p:1" }
            exp_annotations: { summary: "Peer p:1 does not answer" }

  - interval: 1m
    input_series:
      - series: easypeers_tracker_connections{instance="t:1"}
        values: 95x20
      - series: easypeers_tracker_connections_limit{instance="t:1"}
        values: 100x20
      - series: process_open_fds{job="easypeers-tracker", instance="t:1"}
        values: 950x20
      - series: process_max_fds{job="easypeers-tracker", instance="t:1"}
        values: 1000x20
      - series: easypeers_peer_links{instance="p:1"}
        values: 0x20
      - series: easypeers_peer_links{instance="p:2"}
        values: 1x20
    alert_rule_test:
      - alertname: EasypeersConnectionsNearLimit
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations: { summary: "Tracker t:1 is 95% full" }
      - alertname: EasypeersFileDescriptorsLow
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: easypeers-tracker, instance: "t:1" }
            exp_annotations: { summary: "t:1 has used 95% of its file descriptors" }
      - alertname: EasypeersPeerAlone
        eval_time: 14m
        exp_alerts: []
      - alertname: EasypeersPeerAlone
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "p:1" }
            exp_annotations: { summary: "Peer p:1 has no link" }

  - interval: 1m
    input_series:
      - series: easypeers_tracker_accept_errors_total{instance="t:1"}
        values: 0x5 1+1x10
      - series: easypeers_tracker_upgrades_rejected_total{instance="t:1", reason="rate"}
        values: 0+60x15
      - series: easypeers_tracker_upgrades_rejected_total{instance="t:2", reason="draining"}
        values: 0+60x15
      - series: easypeers_tracker_connections_opened_total{instance="t:1"}
        values: 0+60x15
      - series: easypeers_tracker_connections_opened_total{instance="t:2"}
        values: 0+60x15
      - series: easypeers_tracker_http_timeouts_total{instance="t:1"}
        values: 0+600x15
      - series: easypeers_tracker_proxy_header_errors_total{instance="t:1"}
        values: 0+10x15
      - series: easypeers_tracker_reloads_total{instance="t:1", result="error"}
        values: 0x5 1x10
      - series: easypeers_tracker_reloads_total{instance="t:1", result="ok"}
        values: 0+1x15
      - series: easypeers_tracker_log_lines_lost_total{instance="t:1"}
        values: 0x5 3x10
      - series: easypeers_tracker_clock_jumps_total{instance="t:1"}
        values: 0x5 1x10
      # Ten days and 7 minutes; the clock starts at 0.
      - series: easypeers_tracker_tls_certificate_expiry_seconds{instance="t:1"}
        values: 864420x15
      - series: easypeers_tracker_tls_certificate_expiry_seconds{instance="t:2"}
        values: 1728000x15
      - series: easypeers_tracker_tls_certificate_expiry_seconds{instance="without-tls:1"}
        values: 0x15
      - series: easypeers_tracker_acme_failures{instance="t:1"}
        values: 1+1x15
      - series: easypeers_tracker_acme_failures{instance="recovered:1"}
        values: 1x5 0x10
    alert_rule_test:
      - alertname: EasypeersAcceptErrors
        eval_time: 4m
        exp_alerts: []
      - alertname: EasypeersAcceptErrors
        eval_time: 9m
        exp_alerts:
          - exp_labels: { severity: critical, instance: "t:1" }
            exp_annotations: { summary: "Tracker t:1 cannot accept connections" }
      - alertname: EasypeersUpgradesRefused
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations: { summary: "Tracker t:1 refuses many clients" }
      - alertname: EasypeersHalfOpenSockets
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations: { summary: "10 sockets a second send no request to tracker t:1" }
      - alertname: EasypeersProxyHeadersBad
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations: { summary: "A proxy in front of t:1 sends no PROXY header" }
      - alertname: EasypeersReloadFailed
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1", result: error }
            exp_annotations: { summary: "Tracker t:1 kept its old lists or certificate" }
      - alertname: EasypeersCertificateExpires
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations: { summary: "The TLS certificate of t:1 expires in 10d 0h 0m 0s" }
      - alertname: EasypeersCertificateNotIssued
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations: { summary: "Tracker t:1 gets no new certificate; its log says what to check" }
      - alertname: EasypeersLogLinesLost
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations: { summary: "Tracker t:1 cannot write its log; is the disk full?" }
      - alertname: EasypeersClockJumped
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations: { summary: "The clock of t:1 was set, or the host was suspended" }

  - interval: 1m
    input_series:
      - series: easypeers_tracker_announce_duration_seconds_bucket{instance="t:1", le="0.01"}
        values: 0+50x30
      - series: easypeers_tracker_announce_duration_seconds_bucket{instance="t:1", le="0.02"}
        values: 0+100x30
      - series: easypeers_tracker_announce_duration_seconds_bucket{instance="t:1", le="+Inf"}
        values: 0+100x30
      - series: easypeers_tracker_sweep_duration_seconds_sum{instance="t:1"}
        values: 0+24x30
      - series: easypeers_tracker_sweep_duration_seconds_count{instance="t:1"}
        values: 0+12x30
      - series: easypeers_tracker_offers_relayed_total{instance="t:1", scope="local"}
        values: 0+6000x30
      - series: easypeers_tracker_offers_dropped_total{instance="t:1", reason="outbox_full"}
        values: 0+600x30
      - series: easypeers_tracker_offers_dropped_total{instance="t:1", reason="no_receiver"}
        values: 0+6000x30
      - series: easypeers_tracker_answers_relayed_total{instance="t:1", scope="local"}
        values: 0+6x30
      - series: easypeers_tracker_cluster_configured{instance="t:1"}
        values: 1x30
      - series: easypeers_tracker_cluster_up{instance="t:1"}
        values: 0x30
      - series: easypeers_tracker_cluster_errors_total{instance="t:1", operation="write"}
        values: 0+60x30
      - series: easypeers_tracker_cluster_evictions_total{instance="t:1"}
        values: 0x9 3x20
      # Alone, which is no fault.
      - series: easypeers_tracker_cluster_configured{instance="t:2"}
        values: 0x30
      - series: easypeers_tracker_cluster_up{instance="t:2"}
        values: 0x30
      - series: process_start_time_seconds{job="easypeers-tracker", instance="t:1"}
        values: 1 2 3 4 5 5x25
    alert_rule_test:
      - alertname: EasypeersAnnouncesSlow
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations: { summary: "Announces take 19.8ms on tracker t:1" }
      - alertname: EasypeersSweepsSlow
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations: { summary: "A check of all connections takes 2s on t:1" }
      - alertname: EasypeersSlowReceivers
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations: { summary: "Tracker t:1 drops offers because receivers are slow" }
      - alertname: EasypeersFewAnswers
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations: { summary: "Clients answer hardly any of the offers that t:1 relays" }
      - alertname: EasypeersClusterAway
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, instance: "t:1" }
            exp_annotations: { summary: "Tracker t:1 serves alone: it cannot reach its Redis" }
      - alertname: EasypeersClusterRefuses
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations: { summary: "The Redis of t:1 refuses to store counts; is its memory full?" }
      - alertname: EasypeersClusterEvicts
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations: { summary: "The Redis of t:1 evicts keys, so the nodes miss each other's peers" }
      - alertname: EasypeersRestarts
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: easypeers-tracker, instance: "t:1" }
            exp_annotations: { summary: "t:1 restarted 4 times in an hour" }

  - interval: 1m
    input_series:
      - series: easypeers_tracker_turn_refused_total{instance="t:1", reason="limit"}
        values: 0+5x20
      - series: easypeers_tracker_turn_dropped_total{instance="t:2", reason="rate"}
        values: 0+6000x20
      - series: easypeers_tracker_turn_refused_total{instance="t:3", reason="destination"}
        values: 0+6000x20
      - series: easypeers_tracker_turn_dropped_total{instance="t:3", reason="address_rate"}
        values: 0+6000x20
    alert_rule_test:
      - alertname: EasypeersRelayFull
        eval_time: 5m
        exp_alerts: []
      - alertname: EasypeersRelayFull
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations: { summary: "The relay of tracker t:1 is at its limit of allocations or bytes" }
          - exp_labels: { severity: warning, instance: "t:2" }
            exp_annotations: { summary: "The relay of tracker t:2 is at its limit of allocations or bytes" }

  - interval: 1m
    input_series:
      - series: easypeers_tracker_fallback_throttled_seconds_total{instance="t:1", limit="total"}
        values: 0+60x20
      - series: easypeers_tracker_fallback_refused_total{instance="t:2", reason="limit"}
        values: 0+5x20
      - series: easypeers_tracker_fallback_throttled_seconds_total{instance="t:3", limit="address"}
        values: 0+60x20
      - series: easypeers_tracker_fallback_refused_total{instance="t:3", reason="token"}
        values: 0+5x20
    alert_rule_test:
      - alertname: EasypeersFallbackFull
        eval_time: 5m
        exp_alerts: []
      - alertname: EasypeersFallbackFull
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations: { summary: "The WebSocket fallback of tracker t:1 has run out of budget or sockets" }
          - exp_labels: { severity: warning, instance: "t:2" }
            exp_annotations: { summary: "The WebSocket fallback of tracker t:2 has run out of budget or sockets" }

  - interval: 1m
    input_series:
      - series: easypeers_tracker_store_bytes{instance="full:1"}
        values: 95x20
      - series: easypeers_tracker_store_limit_bytes{instance="full:1"}
        values: 100x20
      - series: easypeers_tracker_store_faults_total{instance="full:1"}
        values: 0+12x20
      - series: easypeers_tracker_store_bytes{instance="none:1"}
        values: 0x20
      - series: easypeers_tracker_store_limit_bytes{instance="none:1"}
        values: 0x20
      - series: easypeers_tracker_store_faults_total{instance="once:1"}
        values: 0x12 1x8
    alert_rule_test:
      - alertname: EasypeersStoreNearlyFull
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "full:1" }
            exp_annotations: { summary: "The store of tracker full:1 has over 90 % of --store-max-size" }
      - alertname: EasypeersStoreFails
        eval_time: 19m
        exp_alerts:
          - exp_labels: { severity: critical, instance: "full:1" }
            exp_annotations: { summary: "Tracker full:1 cannot save documents; its log says why" }
