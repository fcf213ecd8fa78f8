# The image of ironlb: one static binary. For Docker and Podman.
#
#   docker build --tag localhost/ironlb/ironlb:0.1.0 .
#
# `--platform linux/amd64` or `linux/arm64` chooses the architecture of the nodes. The compiler always runs on the architecture of
# this machine, so the build needs no emulator. This file uses nothing that needs BuildKit.

ARG RUST_IMAGE=docker.io/library/rust:1.100-slim-bookworm
# Docker without BuildKit and Podman 4.3 do not set BUILDPLATFORM. With them, on arm64, add `--build-arg MACHINE=linux/arm64`.
ARG MACHINE=linux/amd64

FROM --platform=${BUILDPLATFORM:-$MACHINE} $RUST_IMAGE AS build
WORKDIR /src
RUN apt-get update && apt-get install --yes --no-install-recommends git

# The tools first, so that a change of the sources does not install them again.
# cargo-auditable writes the list of all crates into the binary, for scanners.
RUN cargo install --locked --debug cargo-auditable@0.7.8
COPY Cargo.toml ./
COPY scripts/prerequisites.sh scripts/
ARG TARGETARCH
# Rust's musl target, with which the binary is static, and a C compiler for the crate ring.
RUN scripts/prerequisites.sh image $TARGETARCH

COPY . .
# Needed only if .git is not a directory, as in a worktree or a source archive.
ARG IRONLB_COMMIT
# .dockerignore lets only HEAD and the refs of .git through. git also wants a directory for objects.
# The compilers and the linker are the same as in scripts/images.sh.
RUN mkdir -p .git/objects \
    && cpu=$(echo "${TARGETARCH:-$(uname -m)}" | sed 's/amd64/x86_64/; s/arm64/aarch64/') \
    && if [ "$cpu" = "$(uname -m)" ]; then export TARGET_CC=musl-gcc; \
       else export TARGET_CC="$cpu-linux-gnu-gcc" TARGET_AR="$cpu-linux-gnu-ar" RUSTFLAGS='-C linker=rust-lld'; fi \
    && cargo auditable build --locked --release --target "$cpu-unknown-linux-musl" --package ironlb --bin ironlb \
    && cp target/*/release/ironlb /ironlb \
    && rm -r target

FROM scratch
LABEL org.opencontainers.image.title=ironlb org.opencontainers.image.licenses=Apache-2.0
COPY --from=build /ironlb /usr/local/bin/ironlb
ENV PATH=/usr/local/bin
USER 65532:65532
ENTRYPOINT ["/usr/local/bin/ironlb"]
