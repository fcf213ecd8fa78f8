# The image of ironlb: one static binary. For Docker and Podman.
#
#   docker build --tag localhost/ironlb/ironlb:0.1.0 .
#
# `--platform linux/amd64` or `linux/arm64` chooses the architecture of the nodes. The compiler always runs on the architecture of
# this machine, so the build needs no emulator. This file uses nothing that needs BuildKit.

ARG RUST_IMAGE=docker.io/library/rust:1.95-slim-bookworm
# Docker without BuildKit and Podman 4.3 do not set BUILDPLATFORM. With them, on arm64, add `--build-arg MACHINE=linux/arm64`.
ARG MACHINE=linux/amd64

FROM --platform=${BUILDPLATFORM:-$MACHINE} $RUST_IMAGE AS build
WORKDIR /src
RUN apt-get update && apt-get install --yes --no-install-recommends git python3

# The tools first, so that a change of the sources does not install them again.
COPY Cargo.toml ./
COPY scripts scripts
RUN scripts/auditable.sh --version
ARG TARGETARCH
RUN scripts/prerequisites.sh image $TARGETARCH

COPY . .
# Needed only if .git is not a directory, as in a worktree or a source archive.
ARG IRONLB_COMMIT
# .dockerignore lets only HEAD and the refs of .git through. git also wants a directory for objects.
RUN mkdir -p .git/objects \
    && ARCHITECTURES=$TARGETARCH scripts/images.sh release /tmp/image ironlb \
    && cp target/*/release/ironlb /ironlb \
    && rm -r target /tmp/image

FROM scratch
LABEL org.opencontainers.image.title=ironlb org.opencontainers.image.licenses=Apache-2.0
COPY --from=build /ironlb /usr/local/bin/ironlb
ENV PATH=/usr/local/bin
USER 65532:65532
ENTRYPOINT ["/usr/local/bin/ironlb"]
