# Images of the tracker and the peer, with nothing but the binary.
#
#   docker build -f deploy/Dockerfile --target tracker -t easypeers-tracker .
#   docker build -f deploy/Dockerfile --target peer -t easypeers-peer .
#   docker buildx build --platform linux/amd64,linux/arm64 ...       both architectures, cross-compiled
#
# This file must work with BuildKit and with Docker's older builder. The older one sets neither BUILDPLATFORM nor
# TARGETARCH, has no cache mounts, and builds every stage above the target. That is why the tracker comes first.

# hadolint ignore=DL3029
FROM --platform=${BUILDPLATFORM:-linux} rust:1.100.1-slim-bookworm AS toolchain
ARG TARGETARCH
# gcc for build scripts, and a cross compiler if the target is another architecture.
# hadolint ignore=DL3008
RUN apt-get update \
 && apt-get install -y --no-install-recommends gcc libc6-dev \
 && if [ "$TARGETARCH" = arm64 ] && [ "$(dpkg --print-architecture)" != arm64 ]; then \
      apt-get install -y --no-install-recommends gcc-aarch64-linux-gnu libc6-dev-arm64-cross \
      && rustup target add aarch64-unknown-linux-gnu; fi \
 && if [ "$TARGETARCH" = amd64 ] && [ "$(dpkg --print-architecture)" != amd64 ]; then \
      apt-get install -y --no-install-recommends gcc-x86-64-linux-gnu libc6-dev-amd64-cross \
      && rustup target add x86_64-unknown-linux-gnu; fi \
 && rm -rf /var/lib/apt/lists/* \
 && mkdir /state
WORKDIR /source

# The workspace without its code. The dependencies are compiled from this, so they stay cached when only code changes.
FROM toolchain AS skeleton
COPY . .
RUN deploy/skeleton.sh /skeleton

FROM toolchain AS build-tracker
ARG TARGETARCH
COPY --from=skeleton /skeleton .
RUN ONLY=tracker deploy/build-static.sh /placeholder "$TARGETARCH"
COPY shared shared
COPY tracker tracker
COPY peer/js peer/js
# The commit, for --version and easypeers_build_info: --build-arg EASYPEERS_REVISION=$(git rev-parse --short=12 HEAD)
ARG EASYPEERS_REVISION=unknown
# Cargo compares the times of files, and the copied ones are older than the placeholders that they replace.
RUN find shared tracker -type f -exec touch {} + \
 && ONLY=tracker deploy/build-static.sh /output "$TARGETARCH"

FROM scratch AS tracker
LABEL org.opencontainers.image.title="Easypeers tracker" \
      org.opencontainers.image.description="WebTorrent-compatible WebSocket tracker with page and metrics" \
      org.opencontainers.image.licenses="MIT"
COPY --from=build-tracker /output/tracker /tracker
# For the certificate of --domain, and for --store /state/documents.db. A new volume that is mounted there gets this owner.
COPY --from=toolchain --chown=65532:65532 /state /state
# With EASYPEERS_CONTAINER, the tracker serves on PORT if that is set, and the health check follows the flags of the running tracker.
ENV EASYPEERS_CONTAINER=true EASYPEERS_STATE_DIR=/state
USER 65532:65532
EXPOSE 3000
# The first check comes after one interval, and Docker 24 and older have no --start-interval.
HEALTHCHECK --interval=3s --timeout=5s --start-period=10s --retries=10 CMD ["/tracker", "healthcheck"]
ENTRYPOINT ["/tracker"]

FROM toolchain AS build-peer
ARG TARGETARCH
COPY --from=skeleton /skeleton .
RUN ONLY=peer deploy/build-static.sh /placeholder "$TARGETARCH"
COPY shared shared
COPY peer peer
ARG EASYPEERS_REVISION=unknown
RUN find shared peer -type f -exec touch {} + \
 && ONLY=peer deploy/build-static.sh /output "$TARGETARCH"

FROM scratch AS peer
LABEL org.opencontainers.image.title="Easypeers peer" \
      org.opencontainers.image.description="Native mesh peer over WebRTC" \
      org.opencontainers.image.licenses="MIT"
COPY --from=build-peer /output/peer /peer
# For --identity /state/identity. A new volume that is mounted there gets this owner.
COPY --from=toolchain --chown=65532:65532 /state /state
USER 65532:65532
# With EASYPEERS_CONTAINER, a peer without standard input stays, and the health check follows the flags of the running peer.
ENV EASYPEERS_CONTAINER=true EASYPEERS_METRICS_LISTEN=0.0.0.0:9100
EXPOSE 9100
HEALTHCHECK --interval=3s --timeout=5s --start-period=10s --retries=10 CMD ["/peer", "--healthcheck"]
ENTRYPOINT ["/peer"]
CMD ["--stay", "--json"]

# A build without --target makes the last stage, and hosting platforms expect the tracker.
FROM tracker
