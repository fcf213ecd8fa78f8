#!/usr/bin/env bash
# programs.sh NAME...: downloads ready-made programs from conda-forge into the user's cache, once. Prints the directory that has
# them. Needs no root. Progress goes to standard error.
#
# The conda client is micromamba if it is installed. Otherwise pip puts py-rattler into the cache. CONDA_FORGE=URL names a mirror.
#
# KUBERNETES chooses the version of `kubernetes`, and the directory. The newest version is built from source, and so is `monitoring`.
#
# The exit status is 69 if a download fails, so that `make test` can go on without it. Other errors, such as a wrong checksum, give 1.
set -euo pipefail
cd "$(dirname "$0")/.."

default_kubernetes=1.34
source_kubernetes=$(sed -n 's|^\tk8s.io/kubernetes v\(1\.[0-9]*\)\..*|\1|p' tests/controlplane/go.mod)

# NAME  PACKAGE  SHA256  PROGRAM...
packages='
kubernetes-1.34 kubernetes-server-1.34.3-h6950dcc_0.conda 631a0431adb3dde7c9599b4dc0f8b8b2c53d2c7bb3b1dc558f66adef0024c907 kube-apiserver kube-controller-manager kube-scheduler
kubernetes-1.34 kubernetes-node-1.34.3-h6950dcc_0.conda   d1f62e267993e810823d9feecd9937b0295115d285a703e345630a9df4131c16 kubelet kube-proxy
kubernetes-1.34 kubernetes-client-1.34.3-h6950dcc_0.conda 1d64241b9bc5bd6513094543b98e19ce80918b9df392cee6e001aebaafadcc8e kubectl
kubernetes-1.31 kubernetes-server-1.31.4-h6d84b8b_0.conda ff4ff75dcfa1b8642d89129c31eca5b10898364553d1e4a8815766a5e8a636f8 kube-apiserver kube-controller-manager kube-scheduler
kubernetes-1.31 kubernetes-node-1.31.4-h6d84b8b_0.conda   9e274292d2ea18eafc4901e1343a4efd36bb8ed441d2cdd24498a3ec4d421006 kubelet kube-proxy
kubernetes-1.31 kubernetes-client-1.31.4-h6d84b8b_0.conda 88cc0f8eec6115f9139d5d30ebad3f3e1c67480bb327ace3e45e1853258b5a56 kubectl
kubernetes-1.23 kubernetes-server-1.23.6-h77c71de_0.tar.bz2 deaecd2b04e94991ce6a327d77f3de584e75df4266534a2714321ca26c3575aa kube-apiserver kube-controller-manager kube-scheduler
kubernetes-1.23 kubernetes-node-1.23.6-h77c71de_0.tar.bz2   1ff0f058dc3cb67b0db55fdd16e6ce885d744507fbb88f73f5fb67dcff734a39 kubelet kube-proxy
kubernetes-1.23 kubernetes-client-1.24.3-h889fc20_0.tar.bz2 6614135bec4d21c1c8749774345b15cda1c3ec8bb0e54eed15880d674e21d067 kubectl
etcd            etcd-3.4.16-ha8f183a_0.tar.bz2            0ecaf7feef2caa0eb0d9f7fb5054c40a54d269167020ec870f8697617361e8a4 etcd
helm            kubernetes-helm-4.2.0-h519d9b9_0.conda    3ffe57d53a8e727ac8c896efad0c2cd334bda2aa9d79332a0b63beccbbff693b helm
actionlint      actionlint-1.7.12-h8bc977c_0.conda        1fff5ee0d83045ef90104ca83f52b4c44feb4ab2036fc7903fe9733f50721209 actionlint
shellcheck      shellcheck-0.11.0-ha770c72_1.conda        09335c4ce927c3c47ffbe4f13c18b21cc0bf7b661dba8f7caba699f9e9f26bf3 shellcheck
ruff            ruff-0.16.9-hbcb56a7_0.conda              edf8861e530fae1a98c988fbf5eceed582e10732c1270bd602366e8b94886d54 ruff
typos           typos-1.47.0-hb17b654_0.conda             d0435df6b59138a536a0dd75e1f241a5e8a61dec926548b233edf39bcee89cc9 typos
lychee          lychee-0.23.0-he64ecbb_0.conda            0b1bc4b4a8fde5bf474f5b63c64fe356b3f47034f1d485fedd630b2d17de8fb5 lychee
mdbook          mdbook-0.5.2-hb17b654_0.conda             2657d098213214b835a905e8fadb4e07420e74743462e3fa8951c5b7cc6e1947 mdbook
cosign          cosign-3.0.4-ha1ccbab_0.conda             047e710de2ebe65c847d811f9f9d8cc39fec1ecca160ef2d38522bd5e825793b cosign
syft            syft-1.44.0-hfc2019e_0.conda              52dd0df33a38f6c4d226431bba6da36e6af9a7ed85d1f30c6909bb307bca5f90 syft
'
channel=${CONDA_FORGE:-conda-forge}
rattler_version=0.30.2
rattler_sha256=6dfcae2273c57529c87c8a54c3a6cf3c4c0dcb152ce5ad1d912837acbaab40ba

cache=${XDG_CACHE_HOME:-$HOME/.cache}/ironlb
# The lab and tests/apiserver use `default` if IRONLB_LAB_BIN is not set.
directory=$cache/bin/${KUBERNETES:-default}
kubernetes=${KUBERNETES:-$default_kubernetes}

say() { printf 'programs: %s\n' "$*" >&2; }
fail() { say "$*" && exit 1; }
unavailable() { say "$*" && exit 69; }

# answers URL: false if the server stays silent, as behind a firewall that drops packets. The conda clients would wait for minutes.
# They report all other errors themselves.
answers() {
    local status=0 timed_out=28
    curl --head --silent --location --max-time 25 --output /dev/null "$1" || status=$?
    ((status != timed_out)) || { say 'the server has not answered for 25 s' && return 1; }
}

# One download or build at a time. A run that finds all its programs waits for none.
lock() {
    flock --nonblock 9 || { say 'waiting for another download or build' && flock 9; }
}

# fetch_with_micromamba PACKAGE FILE
fetch_with_micromamba() {
    local root=$cache/micromamba spec archive url errors
    url=$(CONDA_CHANNELS=$channel micromamba info --json | python3 -c 'import json, sys; print(json.load(sys.stdin)["channels"][0])')
    answers "$url/$1" || return
    # NAME-VERSION-BUILD.conda becomes NAME==VERSION=BUILD.
    spec=$(sed -E 's/-([^-]+)-([^-]+)\.(conda|tar\.bz2)$/==\1=\2/' <<<"$1")
    # Not --quiet, because that hides errors too.
    if ! errors=$(CONDA_PKGS_DIRS=$root/pkgs micromamba create --yes --root-prefix "$root" --name download --download-only --no-deps \
        --log-level error --override-channels --channel "$channel" "$spec" </dev/null 2>&1 >/dev/null); then
        printf '%s\n' "$errors" >&2
        # micromamba compares the package with the channel's index before this script can check it.
        ! grep -qiE 'File not valid|incorrect download' <<<"$errors" || fail "$1 does not have the checksum that its channel lists"
        return 1
    fi
    archive=$(find "$root/pkgs" -name "$1" -print -quit)
    mv "$archive" "$2" || return
    # The channel's index stays for the next package.
    find "$root/pkgs" -mindepth 1 -maxdepth 1 ! -name cache -exec rm -rf {} +
}

# fetch_with_rattler PACKAGE FILE
fetch_with_rattler() {
    local library=$cache/packages/py-rattler-$rattler_version url errors
    if [[ ! -d $library ]]; then
        scripts/prerequisites.sh pip >&2 || exit
        rm -rf "$library.new"
        # The timeout ends only a silence, and no slow download.
        if ! errors=$(PIP_ROOT_USER_ACTION=ignore pip3 install --quiet --no-cache-dir --only-binary :all: --target "$library.new" \
            --timeout 15 --retries 1 --disable-pip-version-check \
            --requirement <(echo "py-rattler==$rattler_version --hash=sha256:$rattler_sha256") </dev/null 2>&1); then
            printf '%s\n' "$errors" >&2
            [[ $errors != *'DO NOT MATCH THE HASHES'* ]] || fail "py-rattler does not have the SHA-256 $rattler_sha256"
            unavailable 'pip could not install py-rattler (see above). PIP_INDEX_URL=URL names a mirror. Or install micromamba.'
        fi
        mv -T "$library.new" "$library"
    fi
    url=$(PYTHONPATH=$library python3 -c 'import rattler, sys; print(rattler.Channel(sys.argv[1]).base_url)' "$channel")linux-64/$1
    answers "$url" && PYTHONPATH=$library scripts/conda-download.py "$url" "$2"
}

# download PACKAGE SHA256 PROGRAM...: unpacks these programs into $cache/packages/PACKAGE.
download() {
    local package=$1 sha256=$2 work=$cache/packages/.new fetch=fetch_with_rattler from=bin
    local programs=("${@:3}")
    [[ $(uname -m) == x86_64 ]] || fail "$package is for amd64. On this machine use KUBERNETES=$source_kubernetes, and install the other programs yourself."
    ! command -v micromamba >/dev/null || fetch=fetch_with_micromamba
    scripts/prerequisites.sh unpack >&2
    say "downloading $package from conda-forge"
    rm -rf "$work" && mkdir -p "$work"
    "$fetch" "$package" "$work/archive" || unavailable "$package could not be downloaded or stored (see above). CONDA_FORGE=URL names a mirror."
    sha256sum --check --status <<<"$sha256  $work/archive" || fail "$package does not have the SHA-256 $sha256"
    if [[ $package == *.conda ]]; then
        python3 -m zipfile --extract "$work/archive" "$work"
        mv "$work"/pkg-*.tar.zst "$work/archive"
    fi
    # Python packages have their programs in another directory.
    [[ $package != ruff-* ]] || from=python-scripts
    tar --extract --no-same-owner --file "$work/archive" --directory "$work" "${programs[@]/#/$from/}"
    mv -T "$work/$from" "$cache/packages/$package"
    rm -rf "$work"
}

# link PATH...: a running site may use the links, so correct ones are not written again.
link() {
    local path
    for path; do
        [[ $(readlink "$directory/${path##*/}") == "$path" ]] || ln -sfn "$path" "$directory/"
    done
}

[[ $kubernetes == "$source_kubernetes" || $packages == *$'\n'"kubernetes-$kubernetes "* ]] \
    || fail "KUBERNETES=$kubernetes is not known. Choose $(sed -n 's/^kubernetes-\([^ ]*\).*/\1/p' <<<"$packages" | sort -uV | xargs) or $source_kubernetes."
mkdir -p "$directory" "$cache/packages"
exec 9>"$cache/packages/.lock"

for name; do
    if [[ $kubernetes == "$source_kubernetes" && ($name == kubernetes || $name == etcd) ]]; then
        lock
        built=$(tests/controlplane/build.sh "$cache/packages")
        link "$built"/*
    elif [[ $name == monitoring ]]; then
        lock
        built=$(tests/monitoring/build.sh "$cache/packages")
        link "$built"/*
    elif [[ $(uname -m) != x86_64 ]] && own=$(command -v "$name"); then
        link "$own"
    else
        [[ $name != kubernetes ]] || name=kubernetes-$kubernetes
        rows=$(grep "^$name " <<<"$packages") || fail "there is no program $name"
        while read -ra row; do
            [[ -d $cache/packages/${row[1]} ]] || lock
            [[ -d $cache/packages/${row[1]} ]] || download "${row[@]:1}"
            link "$cache/packages/${row[1]}"/*
        done <<<"$rows"
    fi
done
printf '%s\n' "$directory"
