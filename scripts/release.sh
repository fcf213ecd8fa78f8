#!/usr/bin/env bash
# release.sh check|pack|publish: the steps of a release. MAINTAINING.md says how to make one.
#
#   check    fails unless the checkout is exactly the tag of its version, and CHANGELOG.md has this version
#   pack     writes the files of the release to DIST, from the binaries of `make image` and of macos-plugin.sh. For a trial,
#            ARCHITECTURES=amd64 packs only one architecture, which `publish` refuses.
#   publish  pushes and signs image and chart, and creates the release on GitHub with the files in DIST. Compiles nothing.
#
# GitHub sets GITHUB_REPOSITORY (owner/name) and GITHUB_ACTOR. `publish` also needs GH_TOKEN. REGISTRY is ghcr.io by default.
set -euo pipefail
cd "$(dirname "$0")/.."
fail() { echo "release: $*" >&2 && exit 1; }

dist=${DIST:-dist}
version=$(sed -n '/^\[workspace.package\]/,/^\[/s/^version = "\(.*\)"/\1/p' Cargo.toml)
repository=${GITHUB_REPOSITORY:-}
[[ $repository =~ ^[A-Za-z0-9_-]+/[A-Za-z0-9._-]+$ ]] || fail 'set GITHUB_REPOSITORY to owner/name of the repository'
registry=${REGISTRY:-ghcr.io}
# Registries accept only lower case.
image=$registry/${repository,,}
docs=https://github.com/$repository/blob/v$version/docs
files=(LICENSE ironlb.tar ironlb.yaml ironlb.spdx.json "ironlb-$version.tgz")
linux_files=(kubectl-ironlb-linux-{amd64,arm64}.tar.gz)
macos_files=(kubectl-ironlb-darwin-{amd64,arm64}.tar.gz)

changes() { awk -v version="$version" '/^## / { inside = ($2 == version); next } inside' CHANGELOG.md; }

notes() {
    cat <<END
## Install

Replace the address range with free addresses of your nodes' network. Each Service of type \`LoadBalancer\` then gets one of them.

\`\`\`sh
helm install ironlb oci://$image/charts/ironlb --version $version \\
    --namespace ironlb-system --create-namespace --wait \\
    --set eips.pool.spec.protocol=layer2 --set eips.pool.spec.address=192.168.0.91-192.168.0.100
\`\`\`

To change the range later, use \`helm upgrade\`. An upgrade reverts changes that you make to this pool with kubectl.

Read [Install ironlb]($docs/install.md) first if your cluster enforces Pod Security Standards, as Talos does, or has another load balancer.
If you use OpenELB, follow [its guide]($docs/migration-from-openelb.md): this command and \`ironlb.yaml\` would expose Services that never opted in.
The chart needs Kubernetes 1.23 or later, and [one more value]($docs/install.md#kubernetes-123-to-130) before 1.30. The file \`ironlb.yaml\` needs 1.31.

## Changes
END
    changes
}

check() {
    [[ $(git rev-parse --quiet --verify "refs/tags/v$version^{commit}") == "$(git rev-parse HEAD)" ]] \
        || fail "Cargo.toml has version $version, but this commit does not have the tag v$version"
    [[ -z $(git status --porcelain) ]] || fail 'the checkout has changes that are not committed'
    [[ -n $(changes) ]] || fail "CHANGELOG.md has no section \"## $version\""
}

# Writes the plugins, the image and the SBOM.
pack_binaries() {
    local architecture directory licenses labels binaries=()
    for architecture in ${ARCHITECTURES:-amd64 arm64}; do
        # images.sh falls back to glibc, which has another license.
        ! grep -qF GLIBC_TUNABLES "image/$architecture/kubectl-ironlb" || fail "the binary for $architecture contains glibc: add Rust's musl target"
        install -D "image/$architecture/kubectl-ironlb" "$work/bin/linux-$architecture/kubectl-ironlb"
        binaries+=("image/$architecture/kubectl-ironlb=/usr/local/bin/ironlb")
        files+=("kubectl-ironlb-linux-$architecture.tar.gz")
    done
    if [[ -e image/${macos_files[0]} ]]; then
        for directory in darwin-{amd64,arm64}; do
            tar --extract --file "image/kubectl-ironlb-$directory.tar.gz" --directory "$work/bin" --one-top-level="$directory"
        done
        files+=("${macos_files[@]}")
    else
        echo 'release: image/ has no plugin for macOS (scripts/macos-plugin.sh), so the release has none' >&2
    fi

    mkdir "$work/licenses"
    cp LICENSE "$work/licenses/"
    scripts/notices.sh "$work/licenses"
    licenses=("$work"/licenses/*)

    SYFT_CHECK_FOR_APP_UPDATE=false syft scan "dir:$work/bin" --override-default-catalogers cargo-auditable-binary-cataloger,file \
        --source-name ironlb --source-version "$version" --output "spdx-json=$dist/ironlb.spdx.json"
    for directory in "$work"/bin/*; do
        # Syft writes this text for each crate that it finds.
        if ! grep -qF "cargo manifest: /${directory##*/}/" "$dist/ironlb.spdx.json"; then
            # A release may lack the plugin for macOS altogether, so a gap in its SBOM must not stop the release.
            [[ ${directory##*/} == darwin-* ]] || fail "Syft found no list of dependencies in the binary for ${directory##*/}"
            echo "release: Syft found no list of dependencies in the binary for ${directory##*/}, so the SBOM has none for it" >&2
        fi
        tar --create --gzip --owner=0 --group=0 --numeric-owner --file "$dist/kubectl-ironlb-${directory##*/}.tar.gz" \
            --directory "$directory" kubectl-ironlb --directory "$work/licenses" "${licenses[@]##*/}"
    done

    # The image of images.sh, with the licenses and two more labels.
    labels=(title=ironlb licenses=Apache-2.0 "version=$version" "source=https://github.com/$repository" "revision=$(git rev-parse HEAD)")
    scripts/oci-image.py "$dist/ironlb.tar" "localhost/ironlb/ironlb:$version" "${binaries[@]}" \
        --user 65532:65532 "${labels[@]/#/--label=org.opencontainers.image.}" "${licenses[@]/#/--license=}"
}

pack() {
    PATH=$(scripts/programs.sh helm syft):$PATH
    mkdir -p "$dist"
    cp LICENSE "$dist/"
    pack_binaries
    KUBERNETES=1.31 scripts/manifests.sh "$dist" "$image:$version"

    # The published chart knows its image.
    cp -r charts/ironlb "$work/chart"
    rm -r "$work/chart/ci"
    cp LICENSE "$work/chart/"
    # These patterns depend on the wording of values.yaml and README.md, and sed ignores a pattern that does not match.
    # Only the image is checked below.
    sed -i -e '/^# You must set image.repository/s/You must set image.repository. The other/The/' \
        -e "/^  # Required: ironlb has no public image/,/^  repository:/c\\  repository: $image" \
        -e "s|^    docsUrl: docs$|    docsUrl: $docs|" "$work/chart/values.yaml"
    sed -i -e "s|(\.\./\.\./docs/|($docs/|g" \
        -e "s|charts/ironlb --set image.repository=[^ ]*|oci://$image/charts/ironlb --version $version|" "$work/chart/README.md"
    printf 'home: %s\nsources:\n  - %s\n' "https://github.com/$repository"{,} >>"$work/chart/Chart.yaml"
    helm package --destination "$dist" "$work/chart"
    [[ $(helm template "$dist/ironlb-$version.tgz") == *"image: $image:$version"$'\n'* ]] || fail "the chart does not use $image:$version"

    notes >"$dist/NOTES.md"
    (cd "$dist" && sha256sum "${files[@]}" | tee SHA256SUMS)
}

# Prints the digest of an image or chart.
digest() { skopeo inspect --raw "$1" | sha256sum | sed 's/^\([0-9a-f]*\).*/sha256:\1/'; }

publish() {
    local file ours published pushed
    # The image has the architectures of these files.
    for file in "${linux_files[@]}"; do
        grep -qF "$file" "$dist/SHA256SUMS" || fail "$dist/SHA256SUMS does not list $file: run \`make release\` without ARCH"
    done
    files+=("${linux_files[@]}")
    PATH=$(scripts/programs.sh helm cosign):$PATH
    (cd "$dist" && sha256sum --check --quiet SHA256SUMS)
    if grep -qF "${macos_files[0]}" "$dist/SHA256SUMS"; then
        files+=("${macos_files[@]}")
    fi

    # One login for skopeo, Helm and cosign. It ends with this script.
    export DOCKER_CONFIG=$work REGISTRY_AUTH_FILE=$work/config.json HELM_REGISTRY_CONFIG=$work/config.json
    skopeo login --username "$GITHUB_ACTOR" --password-stdin "$registry" <<<"$GH_TOKEN"

    # Nodes do not pull a tag again, so a version must keep its image. A run that failed halfway can be repeated.
    ours=$(digest "oci-archive:$dist/ironlb.tar")
    if published=$(digest "docker://$image:$version" 2>"$work/error"); then
        [[ $published == "$ours" ]] || fail "$image:$version exists with other content: release a new version"
    else
        # A registry may answer "denied" for a package that does not exist yet.
        grep -qiE 'manifest unknown|name unknown|denied|forbidden' "$work/error" \
            || fail "cannot tell if $image:$version exists: $(<"$work/error")"
    fi
    skopeo copy --all --preserve-digests "oci-archive:$dist/ironlb.tar" "docker://$image:$version"
    pushed=$(helm push "$dist/ironlb-$version.tgz" "oci://$image/charts" 2>&1) || fail "$pushed"
    pushed=$(sed -n 's/^Digest: //p' <<<"$pushed")

    # By digest, so that the signatures are for the files that this run pushed.
    cosign sign --yes --recursive "$image@$ours"
    cosign sign --yes "$image/charts/ironlb@$pushed"
    cosign sign-blob --yes --bundle "$dist/SHA256SUMS.sigstore.json" "$dist/SHA256SUMS"

    local options=(--repo "$repository" --verify-tag --title "ironlb $version" --notes-file -)
    [[ $version != *-* ]] || options+=(--prerelease)
    { cat "$dist/NOTES.md" && printf '\nImage: `%s`\n\nChart: `%s`\n' "$image:$version@$ours" "oci://$image/charts/ironlb"; } \
        | gh release create "v$version" "${options[@]}" "${files[@]/#/$dist/}" "$dist"/SHA256SUMS{,.sigstore.json}
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
case ${1:-} in
check) check ;;
pack) pack ;;
publish)
    check
    publish
    ;;
*) fail 'usage: release.sh check|pack|publish' ;;
esac
