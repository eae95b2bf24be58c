# Proposes updates of dependencies once a month, in few pull requests. CONTRIBUTING.md says how to finish one.
version: 2
updates:
  - package-ecosystem: cargo
    directory: /
    schedule: { interval: monthly }
    cooldown: { default-days: 7 }
    groups:
      # These are pinned to one version, and link/native works around its faults.
      webrtc: { patterns: [webrtc, rtc, "rtc-*"] }
      compatible: { update-types: [minor, patch] }

  - package-ecosystem: npm
    directories: [/deploy/js, /tests/browser, /tests/js, /tests/net, /tests/packages]
    schedule: { interval: monthly }
    cooldown: { default-days: 7 }
    groups:
      compatible: { update-types: [minor, patch] }

  - package-ecosystem: github-actions
    directory: /
    schedule: { interval: monthly }
    cooldown: { default-days: 7 }
    groups:
      actions: { patterns: ["*"] }

  # deploy/Dockerfile is left out, because its version of Rust must change together with the workflows.
  - package-ecosystem: docker
    directories: [/deploy/caddy, /deploy/coturn, /deploy/grafana, /deploy/prometheus]
    schedule: { interval: monthly }
    cooldown: { default-days: 7 }

  - package-ecosystem: docker-compose
    directory: /deploy
    schedule: { interval: monthly }
    cooldown: { default-days: 7 }
