# docs/operations.md says what to do about each alert. Thresholds that are not limits of the program itself
# are guesses. Adjust them to your traffic.
groups:
  - name: easypeers-tracker
    rules:
      - alert: EasypeersTrackerDown
        expr: up{job=~"easypeers-(tracker|cluster)"} == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Tracker {{ $labels.instance }} does not answer"

      # A container that stops takes its DNS name with it. Its target then disappears, and `up` never becomes 0.
      - alert: EasypeersTargetMissing
        expr: |
          max_over_time(easypeers:targets:steady[1d])
          unless max_over_time(easypeers:targets:steady[1d]) <= easypeers:targets
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Job {{ $labels.job }} has fewer than its usual {{ $value }} targets"

      - alert: EasypeersConnectionsNearLimit
        expr: easypeers_tracker_connections / easypeers_tracker_connections_limit > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Tracker {{ $labels.instance }} is {{ $value | humanizePercentage }} full"

      - alert: EasypeersFileDescriptorsLow
        expr: process_open_fds{job=~"easypeers-.*"} / process_max_fds > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has used {{ $value | humanizePercentage }} of its file descriptors"

      - alert: EasypeersAcceptErrors
        expr: increase(easypeers_tracker_accept_errors_total[5m]) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Tracker {{ $labels.instance }} cannot accept connections"

      - alert: EasypeersUpgradesRefused
        expr: |
          sum by (instance) (increase(
            easypeers_tracker_upgrades_rejected_total{reason=~"connection_limit|address_limit|rate|origin"}[5m]))
          > 0.05 * sum by (instance) (increase(easypeers_tracker_connections_opened_total[5m])) + 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Tracker {{ $labels.instance }} refuses many clients"

      - alert: EasypeersRelayFull
        expr: |
          sum by (instance) (rate(easypeers_tracker_turn_refused_total{reason=~"limit|no_port"}[5m])) > 0
          or sum by (instance) (rate(easypeers_tracker_turn_dropped_total{reason="rate"}[5m])) > 10
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The relay of tracker {{ $labels.instance }} is at its limit of allocations or bytes"

      - alert: EasypeersFallbackFull
        expr: |
          sum by (instance) (rate(easypeers_tracker_fallback_throttled_seconds_total{limit="total"}[5m])) > 0
          or sum by (instance) (rate(easypeers_tracker_fallback_refused_total{reason=~"limit|budget"}[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The WebSocket fallback of tracker {{ $labels.instance }} has run out of budget or sockets"

      - alert: EasypeersStoreNearlyFull
        expr: easypeers_tracker_store_bytes > 0.9 * easypeers_tracker_store_limit_bytes
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The store of tracker {{ $labels.instance }} has over 90 % of --store-max-size"

      - alert: EasypeersStoreFails
        expr: increase(easypeers_tracker_store_faults_total[3m]) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Tracker {{ $labels.instance }} cannot save documents; its log says why"

      - alert: EasypeersHalfOpenSockets
        expr: rate(easypeers_tracker_http_timeouts_total[5m]) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} sockets a second send no request to tracker {{ $labels.instance }}"

      - alert: EasypeersAnnouncesSlow
        expr: easypeers:announce_duration_seconds:p99_5m > 0.01
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Announces take {{ $value | humanizeDuration }} on tracker {{ $labels.instance }}"

      - alert: EasypeersSweepsSlow
        expr: |
          increase(easypeers_tracker_sweep_duration_seconds_sum[5m])
          / increase(easypeers_tracker_sweep_duration_seconds_count[5m]) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A check of all connections takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"

      - alert: EasypeersSlowReceivers
        expr: |
          sum by (instance) (rate(easypeers_tracker_offers_dropped_total{reason="outbox_full"}[5m]))
          > 0.05 * easypeers:offers_relayed:rate5m + 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Tracker {{ $labels.instance }} drops offers because receivers are slow"

      - alert: EasypeersFewAnswers
        expr: |
          easypeers:answers_relayed:rate5m < 0.01 * easypeers:offers_relayed:rate5m
          and easypeers:offers_relayed:rate5m > 10
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Clients answer hardly any of the offers that {{ $labels.instance }} relays"

      - alert: EasypeersReloadFailed
        expr: increase(easypeers_tracker_reloads_total{result="error"}[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Tracker {{ $labels.instance }} kept its old lists or certificate"

      - alert: EasypeersCertificateExpires
        expr: (easypeers_tracker_tls_certificate_expiry_seconds > 0) - time() < 14 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The TLS certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"

      - alert: EasypeersCertificateNotIssued
        expr: easypeers_tracker_acme_failures > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Tracker {{ $labels.instance }} gets no new certificate; its log says what to check"

      - alert: EasypeersProxyHeadersBad
        expr: increase(easypeers_tracker_proxy_header_errors_total[5m]) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A proxy in front of {{ $labels.instance }} sends no PROXY header"

      - alert: EasypeersLogLinesLost
        expr: increase(easypeers_tracker_log_lines_lost_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Tracker {{ $labels.instance }} cannot write its log; is the disk full?"

      - alert: EasypeersClockJumped
        expr: increase(easypeers_tracker_clock_jumps_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} was set, or the host was suspended"

      - alert: EasypeersClusterAway
        expr: easypeers_tracker_cluster_configured == 1 and easypeers_tracker_cluster_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Tracker {{ $labels.instance }} serves alone: it cannot reach its Redis"

      - alert: EasypeersClusterRefuses
        expr: sum by (instance) (increase(easypeers_tracker_cluster_errors_total{operation="write"}[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The Redis of {{ $labels.instance }} refuses to store counts; is its memory full?"

      - alert: EasypeersClusterEvicts
        expr: increase(easypeers_tracker_cluster_evictions_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The Redis of {{ $labels.instance }} evicts keys, so the nodes miss each other's peers"

      - alert: EasypeersRestarts
        expr: changes(process_start_time_seconds{job=~"easypeers-.*"}[1h]) > 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} restarted {{ $value }} times in an hour"

  - name: easypeers-peer
    rules:
      - alert: EasypeersPeerDown
        expr: up{job="easypeers-peer"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Peer {{ $labels.instance }} does not answer"

      - alert: EasypeersPeerAlone
        expr: easypeers_peer_links == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Peer {{ $labels.instance }} has no link"
