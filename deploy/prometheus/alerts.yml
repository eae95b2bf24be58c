# The description of each alert says what to do about it. Thresholds that are not limits of the program itself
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
          description: "Prometheus has had no answer for a minute. Check `systemctl status easypeers-tracker` and the log. If the tracker runs, look for a firewall, or for a proxy that hides /metrics."

      # A container that stops takes its DNS name with it. Its target then disappears, and `up` never becomes 0.
      - alert: EasypeersTargetMissing
        expr: |
          max_over_time(easypeers:targets:steady[1d])
          unless max_over_time(easypeers:targets:steady[1d]) <= easypeers:targets
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Job {{ $labels.job }} has fewer than its usual {{ $value }} targets"
          description: "A node or a peer has disappeared from service discovery, as a stopped container does. Look at `docker compose -f deploy/compose.yaml ps -a` or `kubectl get pods`. If you removed it on purpose, silence this alert, which ends after a day."

      - alert: EasypeersConnectionsNearLimit
        expr: easypeers_tracker_connections / easypeers_tracker_connections_limit > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Tracker {{ $labels.instance }} is {{ $value | humanizePercentage }} full"
          description: "Raise --max-connections, or the limit of file descriptors that bounds it, or add a node."

      - alert: EasypeersFileDescriptorsLow
        expr: process_open_fds{job=~"easypeers-.*"} / process_max_fds > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has used {{ $value | humanizePercentage }} of its file descriptors"
          description: "Raise the limit, which is LimitNOFILE= in systemd. If there are many more descriptors than connections, most of them are sockets that send nothing, so lower --header-timeout."

      - alert: EasypeersAcceptErrors
        expr: increase(easypeers_tracker_accept_errors_total[5m]) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Tracker {{ $labels.instance }} cannot accept connections"
          description: "The system has no file descriptors or no memory for another socket. Look at `dmesg`, and raise LimitNOFILE=. If there are many more descriptors than connections, lower --header-timeout."

      - alert: EasypeersUpgradesRefused
        expr: |
          sum by (instance) (increase(
            easypeers_tracker_upgrades_rejected_total{reason=~"connection_limit|address_limit|rate|origin"}[5m]))
          > 0.05 * sum by (instance) (increase(easypeers_tracker_connections_opened_total[5m])) + 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Tracker {{ $labels.instance }} refuses many clients"
          description: "A limit refuses over 5 % of new clients, and the dashboard's panel Refused shows which. Behind a proxy, the reasons address_limit and rate mean that --trusted-proxy does not name that proxy."

      - alert: EasypeersRelayFull
        expr: |
          sum by (instance) (rate(easypeers_tracker_turn_refused_total{reason=~"limit|no_port"}[5m])) > 0
          or sum by (instance) (rate(easypeers_tracker_turn_dropped_total{reason="rate"}[5m])) > 10
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The relay of tracker {{ $labels.instance }} is at its limit of allocations or bytes"
          description: "The relay of --turn refuses allocations or drops datagrams. Raise the limit that the dashboard's row Built-in relay shows as reached. If the traffic is not yours, require access tokens."

      - alert: EasypeersFallbackFull
        expr: |
          sum by (instance) (rate(easypeers_tracker_fallback_throttled_seconds_total{limit="total"}[5m])) > 0
          or sum by (instance) (rate(easypeers_tracker_fallback_refused_total{reason=~"limit|budget"}[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The WebSocket fallback of tracker {{ $labels.instance }} has run out of budget or sockets"
          description: "The fallback slows links down or refuses sockets. Raise --fallback-budget, or the limit of open files if sockets are refused with the reason `limit`. If the traffic is not yours, require access tokens."

      - alert: EasypeersStoreNearlyFull
        expr: easypeers_tracker_store_bytes > 0.9 * easypeers_tracker_store_limit_bytes
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The store of tracker {{ $labels.instance }} has over 90 % of --store-max-size"
          description: "Raise --store-max-size, or delete documents as docs/store.md shows."

      - alert: EasypeersStoreFails
        expr: increase(easypeers_tracker_store_faults_total[3m]) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Tracker {{ $labels.instance }} cannot save documents; its log says why"
          description: "The disk or the Redis of --store has failed or is full. Do what the log says. Members that stay online save their changes later."

      - alert: EasypeersHalfOpenSockets
        expr: rate(easypeers_tracker_http_timeouts_total[5m]) > 5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} sockets a second send no request to tracker {{ $labels.instance }}"
          description: "This is an attack or a broken health check. The tracker closes these sockets after --header-timeout, and they do no harm while there are enough file descriptors."

      - alert: EasypeersAnnouncesSlow
        expr: easypeers:announce_duration_seconds:p99_5m > 0.01
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Announces take {{ $value | humanizeDuration }} on tracker {{ $labels.instance }}"
          description: "The slowest 1 % of announces take over 10 ms, because the CPU is busy. Add cores, or a node."

      - alert: EasypeersSweepsSlow
        expr: |
          increase(easypeers_tracker_sweep_duration_seconds_sum[5m])
          / increase(easypeers_tracker_sweep_duration_seconds_count[5m]) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A check of all connections takes {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "The CPU is busy. Add cores, or a node."

      - alert: EasypeersSlowReceivers
        expr: |
          sum by (instance) (rate(easypeers_tracker_offers_dropped_total{reason="outbox_full"}[5m]))
          > 0.05 * easypeers:offers_relayed:rate5m + 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Tracker {{ $labels.instance }} drops offers because receivers are slow"
          description: "Over 5 % of offers find a full outbox, because their receivers have bad connections. If this affects all clients, the host's uplink is full."

      - alert: EasypeersFewAnswers
        expr: |
          easypeers:answers_relayed:rate5m < 0.01 * easypeers:offers_relayed:rate5m
          and easypeers:offers_relayed:rate5m > 10
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Clients answer hardly any of the offers that {{ $labels.instance }} relays"
          description: "Under 1 % of offers are answered, so clients cannot answer or do not understand each other. Look for a firewall or a new version of a client."

      - alert: EasypeersReloadFailed
        expr: increase(easypeers_tracker_reloads_total{result="error"}[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Tracker {{ $labels.instance }} kept its old lists or certificate"
          description: "A reload found a bad file, so the old settings stay in force. The log names the line, and so does `tracker check-config`."

      - alert: EasypeersCertificateExpires
        expr: (easypeers_tracker_tls_certificate_expiry_seconds > 0) - time() < 14 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The TLS certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Renew the certificate, and send SIGHUP. With --domain, do what the log says about the failed renewals. With --tls-self-signed, the authority expires, so delete its file, restart, and install the new authority on every device."

      - alert: EasypeersCertificateNotIssued
        expr: easypeers_tracker_acme_failures > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Tracker {{ $labels.instance }} gets no new certificate; its log says what to check"
          description: "The tracker cannot get or store the certificate of --domain. Do what the log says, and then send SIGHUP to try again at once."

      - alert: EasypeersProxyHeadersBad
        expr: increase(easypeers_tracker_proxy_header_errors_total[5m]) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A proxy in front of {{ $labels.instance }} sends no PROXY header"
          description: "Switch the PROXY protocol on at the trusted proxy, or remove --proxy-protocol from the tracker."

      - alert: EasypeersLogLinesLost
        expr: increase(easypeers_tracker_log_lines_lost_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Tracker {{ $labels.instance }} cannot write its log; is the disk full?"
          description: "Standard error accepts no more lines, usually because the disk of the log is full. The tracker goes on serving."

      - alert: EasypeersClockJumped
        expr: increase(easypeers_tracker_clock_jumps_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} was set, or the host was suspended"
          description: "The clock has jumped by more than a second, so check the host's time synchronisation. Signalling does not depend on the clock, but access tokens, TURN credentials and certificates do."

      - alert: EasypeersClusterAway
        expr: easypeers_tracker_cluster_configured == 1 and easypeers_tracker_cluster_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Tracker {{ $labels.instance }} serves alone: it cannot reach its Redis"
          description: "The node still serves its own clients. Check its log, its metric cluster_errors_total, and the Redis."

      - alert: EasypeersClusterRefuses
        expr: sum by (instance) (increase(easypeers_tracker_cluster_errors_total{operation="write"}[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The Redis of {{ $labels.instance }} refuses to store counts; is its memory full?"
          description: "Check the Redis's memory limit, which is maxmemory, and its ACL. docs/operations.md lists the commands that the tracker needs."

      - alert: EasypeersClusterEvicts
        expr: increase(easypeers_tracker_cluster_evictions_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The Redis of {{ $labels.instance }} evicts keys, so the nodes miss each other's peers"
          description: "Raise the Redis's maxmemory, and set `maxmemory-policy noeviction`."

      - alert: EasypeersRestarts
        expr: changes(process_start_time_seconds{job=~"easypeers-.*"}[1h]) > 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} restarted {{ $value }} times in an hour"
          description: "Read the log before each start. If memory ran out, `dmesg` says so, and docs/operations.md says how much the tracker needs."

  - name: easypeers-peer
    rules:
      - alert: EasypeersPeerDown
        expr: up{job="easypeers-peer"} == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Peer {{ $labels.instance }} does not answer"
          description: "Check `systemctl status easypeers-peer@TOPIC`."

      - alert: EasypeersPeerAlone
        expr: easypeers_peer_links == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Peer {{ $labels.instance }} has no link"
          description: "Either nobody else is in the room, or nobody gets through. Check --public-address, --udp-port and the firewall, or add a TURN server."
