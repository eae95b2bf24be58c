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
            exp_annotations:
              summary: "Job easypeers-cluster has fewer than its usual 2 targets"
              description: "A node or a peer has disappeared from service discovery, as a stopped container does. Look at `docker compose -f deploy/compose.yaml ps -a` or `kubectl get pods`. If you removed it on purpose, silence this alert, which ends after a day."
          - exp_labels: { severity: critical, job: easypeers-peer }
            exp_annotations:
              summary: "Job easypeers-peer has fewer than its usual 1 targets"
              description: "A node or a peer has disappeared from service discovery, as a stopped container does. Look at `docker compose -f deploy/compose.yaml ps -a` or `kubectl get pods`. If you removed it on purpose, silence this alert, which ends after a day."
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
            exp_annotations:
              summary: "Tracker t:1 does not answer"
              description: "Prometheus has had no answer for a minute. Check `systemctl status easypeers-tracker` and the log. If the tracker runs, look for a firewall, or for a proxy that hides /metrics."
      - alertname: EasypeersPeerDown
        eval_time: 9m
        exp_alerts: []
      - alertname: EasypeersPeerDown
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, job: easypeers-peer, instance: "p:1" }
            exp_annotations:
              summary: "Peer p:1 does not answer"
              description: "Check `systemctl status easypeers-peer@TOPIC`."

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
            exp_annotations:
              summary: "Tracker t:1 is 95% full"
              description: "Raise --max-connections, or the limit of file descriptors that bounds it, or add a node."
      - alertname: EasypeersFileDescriptorsLow
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: easypeers-tracker, instance: "t:1" }
            exp_annotations:
              summary: "t:1 has used 95% of its file descriptors"
              description: "Raise the limit, which is LimitNOFILE= in systemd. If there are many more descriptors than connections, most of them are sockets that send nothing, so lower --header-timeout."
      - alertname: EasypeersPeerAlone
        eval_time: 14m
        exp_alerts: []
      - alertname: EasypeersPeerAlone
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "p:1" }
            exp_annotations:
              summary: "Peer p:1 has no link"
              description: "Either nobody else is in the room, or nobody gets through. Check --public-address, --udp-port and the firewall, or add a TURN server."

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
            exp_annotations:
              summary: "Tracker t:1 cannot accept connections"
              description: "The system has no file descriptors or no memory for another socket. Look at `dmesg`, and raise LimitNOFILE=. If there are many more descriptors than connections, lower --header-timeout."
      - alertname: EasypeersUpgradesRefused
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations:
              summary: "Tracker t:1 refuses many clients"
              description: "A limit refuses over 5 % of new clients, and the dashboard's panel Refused shows which. Behind a proxy, the reasons address_limit and rate mean that --trusted-proxy does not name that proxy."
      - alertname: EasypeersHalfOpenSockets
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations:
              summary: "10 sockets a second send no request to tracker t:1"
              description: "This is an attack or a broken health check. The tracker closes these sockets after --header-timeout, and they do no harm while there are enough file descriptors."
      - alertname: EasypeersProxyHeadersBad
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations:
              summary: "A proxy in front of t:1 sends no PROXY header"
              description: "Switch the PROXY protocol on at the trusted proxy, or remove --proxy-protocol from the tracker."
      - alertname: EasypeersReloadFailed
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1", result: error }
            exp_annotations:
              summary: "Tracker t:1 kept its old lists or certificate"
              description: "A reload found a bad file, so the old settings stay in force. The log names the line, and so does `tracker check-config`."
      - alertname: EasypeersCertificateExpires
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations:
              summary: "The TLS certificate of t:1 expires in 10d 0h 0m 0s"
              description: "Renew the certificate, and send SIGHUP. With --domain, do what the log says about the failed renewals. With --tls-self-signed, the authority expires, so delete its file, restart, and install the new authority on every device."
      - alertname: EasypeersCertificateNotIssued
        eval_time: 12m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations:
              summary: "Tracker t:1 gets no new certificate; its log says what to check"
              description: "The tracker cannot get or store the certificate of --domain. Do what the log says, and then send SIGHUP to try again at once."
      - alertname: EasypeersLogLinesLost
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations:
              summary: "Tracker t:1 cannot write its log; is the disk full?"
              description: "Standard error accepts no more lines, usually because the disk of the log is full. The tracker goes on serving."
      - alertname: EasypeersClockJumped
        eval_time: 7m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations:
              summary: "The clock of t:1 was set, or the host was suspended"
              description: "The clock has jumped by more than a second, so check the host's time synchronisation. Signalling does not depend on the clock, but access tokens, TURN credentials and certificates do."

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
            exp_annotations:
              summary: "Announces take 19.8ms on tracker t:1"
              description: "The slowest 1 % of announces take over 10 ms, because the CPU is busy. Add cores, or a node."
      - alertname: EasypeersSweepsSlow
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations:
              summary: "A check of all connections takes 2s on t:1"
              description: "The CPU is busy. Add cores, or a node."
      - alertname: EasypeersSlowReceivers
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations:
              summary: "Tracker t:1 drops offers because receivers are slow"
              description: "Over 5 % of offers find a full outbox, because their receivers have bad connections. If this affects all clients, the host's uplink is full."
      - alertname: EasypeersFewAnswers
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations:
              summary: "Clients answer hardly any of the offers that t:1 relays"
              description: "Under 1 % of offers are answered, so clients cannot answer or do not understand each other. Look for a firewall or a new version of a client."
      - alertname: EasypeersClusterAway
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: critical, instance: "t:1" }
            exp_annotations:
              summary: "Tracker t:1 serves alone: it cannot reach its Redis"
              description: "The node still serves its own clients. Check its log, its metric cluster_errors_total, and the Redis."
      - alertname: EasypeersClusterRefuses
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations:
              summary: "The Redis of t:1 refuses to store counts; is its memory full?"
              description: "Check the Redis's memory limit, which is maxmemory, and its ACL. docs/operations.md lists the commands that the tracker needs."
      - alertname: EasypeersClusterEvicts
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, instance: "t:1" }
            exp_annotations:
              summary: "The Redis of t:1 evicts keys, so the nodes miss each other's peers"
              description: "Raise the Redis's maxmemory, and set `maxmemory-policy noeviction`."
      - alertname: EasypeersRestarts
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: warning, job: easypeers-tracker, instance: "t:1" }
            exp_annotations:
              summary: "t:1 restarted 4 times in an hour"
              description: "Read the log before each start. If memory ran out, `dmesg` says so, and docs/operations.md says how much the tracker needs."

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
            exp_annotations:
              summary: "The relay of tracker t:1 is at its limit of allocations or bytes"
              description: "The relay of --turn refuses allocations or drops datagrams. Raise the limit that the dashboard's row Built-in relay shows as reached. If the traffic is not yours, require access tokens."
          - exp_labels: { severity: warning, instance: "t:2" }
            exp_annotations:
              summary: "The relay of tracker t:2 is at its limit of allocations or bytes"
              description: "The relay of --turn refuses allocations or drops datagrams. Raise the limit that the dashboard's row Built-in relay shows as reached. If the traffic is not yours, require access tokens."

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
            exp_annotations:
              summary: "The WebSocket fallback of tracker t:1 has run out of budget or sockets"
              description: "The fallback slows links down or refuses sockets. Raise --fallback-budget, or the limit of open files if sockets are refused with the reason `limit`. If the traffic is not yours, require access tokens."
          - exp_labels: { severity: warning, instance: "t:2" }
            exp_annotations:
              summary: "The WebSocket fallback of tracker t:2 has run out of budget or sockets"
              description: "The fallback slows links down or refuses sockets. Raise --fallback-budget, or the limit of open files if sockets are refused with the reason `limit`. If the traffic is not yours, require access tokens."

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
            exp_annotations:
              summary: "The store of tracker full:1 has over 90 % of --store-max-size"
              description: "Raise --store-max-size, or delete documents as docs/store.md shows."
      - alertname: EasypeersStoreFails
        eval_time: 19m
        exp_alerts:
          - exp_labels: { severity: critical, instance: "full:1" }
            exp_annotations:
              summary: "Tracker full:1 cannot save documents; its log says why"
              description: "The disk or the Redis of --store has failed or is full. Do what the log says. Members that stay online save their changes later."
