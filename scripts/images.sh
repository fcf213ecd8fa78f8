#!/usr/bin/env bash
# images.sh PROFILE DIRECTORY IMAGE...: builds static binaries with cargo's PROFILE and writes each IMAGE (ironlb,
# backend, pause) to DIRECTORY/IMAGE.tar, an OCI archive. Needs no container daemon. The IMAGE `plugin` is the binary of `ironlb` as
# the file DIRECTORY/ARCHITECTURE/kubectl-ironlb.
#
# The PROFILE `dev` is for the lab and the demo. It uses the build of `cargo test`, so that nothing is compiled twice. Its binaries
# are not static, and the images get the shared libraries of this machine. It also has the IMAGE `demo`, the program DIRECTORY/demo.
#
# ARCHITECTURES lists the architectures of the images: amd64, arm64. By default it is that of this machine.
# IRONLB_TAG is the tag of the image `ironlb`. By default it is the version.
set -euo pipefail
cd "$(dirname "$0")/.."
profile=$1 directory=$2
shift 2
images=("$@")

declare -A machines=([amd64]=x86_64 [arm64]=aarch64)
own=$(uname -m)
wanted=()
for architecture in ${ARCHITECTURES:-}; do
    wanted+=("${machines[$architecture]:?unknown architecture; known are ${!machines[*]}}")
done
((${#wanted[@]})) || wanted=("$own")
target_directory=$(cargo metadata --no-deps --format-version 1 --locked \
    | python3 -c 'import json, sys; print(json.load(sys.stdin)["target_directory"])')
version=$(sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p' Cargo.toml)
mkdir -p "$directory" "$target_directory"

# Two clones may share one target directory. The lock prevents an image with binaries of the other clone.
exec 9>"$target_directory/.ironlb-images.lock"
flock 9

packages=()
[[ " ${images[*]} " != *' ironlb '* ]] || packages+=(--package ironlb --bin ironlb)
[[ " ${images[*]} " != *' backend '* && " ${images[*]} " != *' pause '* ]] || packages+=(--package ironlb-backend --bin ironlb-backend)

# Sets `targets` for cargo, and `built` to the directories of the binaries. ring contains C and assembly, so each target
# needs a C compiler.
targets=() built=()
if [[ $profile == dev ]]; then
    # With any example, cargo enables the features of the dev-dependencies, as `cargo test` does.
    packages=(--workspace --example crds --bins)
    wanted=() built=("$target_directory/debug")
fi
for machine in "${wanted[@]}"; do
    target=$machine-unknown-linux-musl
    has_target=$([[ ! -d $(rustc --print sysroot)/lib/rustlib/$target/lib ]] || echo yes)
    if [[ $has_target && $machine != "$own" ]]; then
        # ring's C files need only declarations from the C library, so glibc's headers work. Rust has its own musl and
        # linker.
        linker=CARGO_TARGET_${target//-/_}_LINKER
        export "CC_${target//-/_}=$machine-linux-gnu-gcc" "AR_${target//-/_}=$machine-linux-gnu-ar" "${linker^^}=rust-lld"
    elif [[ $has_target ]] && command -v musl-gcc >/dev/null; then
        export "CC_${target//-/_}=musl-gcc"
    elif [[ $machine == "$own" ]]; then
        # Without musl: link glibc statically.
        target=$machine-unknown-linux-gnu
        flags=CARGO_TARGET_${target//-/_}_RUSTFLAGS
        export "${flags^^}=-C target-feature=+crt-static"
    else
        echo "no Rust target $target: install Rust by rustup, or build on a machine of that architecture" >&2
        exit 1
    fi
    targets+=(--target "$target")
    built+=("$target_directory/$target/$profile")
done
cargo=cargo
[[ $profile != release ]] || cargo=scripts/auditable.sh
$cargo build --locked --profile "$profile" "${targets[@]}" "${packages[@]}"

# A release must be small. The lab's images must be quick to build.
level=1
[[ $profile != release ]] || level=9

# libraries BINARY: prints FILE=PATH_IN_IMAGE for the loader and each shared library. An image has no ld.so.cache, so the loader
# searches only its default directories. Each library therefore goes into the directory of libc, also one from a GCC in /opt.
libraries() {
    local libc
    libc=$(ldd "$1" | awk '$1 ~ /^libc\.so/ { print $3 }')
    ldd "$1" | awk -v directory="${libc%/*}" '$1 ~ /^\// { print $1 "=" $1; next } $2 == "=>" { print $3 "=" directory "/" $1 }'
}

pack() {
    local name=$1 reference=$2 binary=$3
    shift 3
    local binaries=("${built[@]/%//$binary}")
    if [[ $profile == dev ]]; then
        # Each node of the lab unpacks the image, and its symbols are a large part of the binary.
        strip -o "$directory/.stripped" "${binaries[0]}"
        mapfile -t binaries < <(echo "$directory/.stripped=/usr/local/bin/$binary" && libraries "$directory/.stripped")
    fi
    # Write a temporary file first, so that no other program reads an incomplete archive.
    scripts/oci-image.py --level "$level" "$directory/.$name.tar.new" "$reference" "${binaries[@]}" "$@"
    mv "$directory/.$name.tar.new" "$directory/$name.tar"
    printf '  %-22s %-34s %5.1f MiB\n' "$directory/$name.tar" "$reference" \
        "$(stat -c %s "$directory/$name.tar" | awk '{ print $1 / 1048576 }')"
}

for image in "${images[@]}"; do
    case $image in
    ironlb)
        # No registry has this name. So a node without the image reports an error and does not ask a public registry.
        # release.sh repeats these settings.
        pack ironlb "localhost/ironlb/ironlb:${IRONLB_TAG:-$version}" ironlb \
            --user 65532:65532 --label "org.opencontainers.image.version=$version" \
            --label org.opencontainers.image.licenses=Apache-2.0 --label org.opencontainers.image.title=ironlb
        ;;
    backend) pack backend localhost/ironlb/backend:1 ironlb-backend --cmd serve ;;
    pause) pack pause localhost/lab/pause:1 ironlb-backend --cmd pause ;;
    demo) install "${built[0]}/demo" "$directory/demo" ;;
    plugin)
        for architecture in "${!machines[@]}"; do
            rm -f "$directory/$architecture/kubectl-ironlb"
            for output in "${built[@]}"; do
                [[ $output != */${machines[$architecture]}-unknown-* ]] || install -D "$output/ironlb" "$directory/$architecture/kubectl-ironlb"
            done
        done
        ;;
    *) echo "no such image: $image" >&2 && exit 1 ;;
    esac
done

# The limit for a release: 20 MiB for each architecture.
if [[ $profile == release && $(stat -c %s "$directory/ironlb.tar") -gt $((20 * 1024 * 1024 * ${#built[@]})) ]]; then
    echo "$directory/ironlb.tar is larger than 20 MiB for each architecture" >&2
    exit 1
fi
