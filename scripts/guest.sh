#!/usr/bin/env bash
# guest.sh COMMAND [QEMU_OPTION...]: boots Debian's kernel in QEMU, runs the shell command there, and returns its exit code.
#
# The guest needs no disk. It reads the files of this machine, and its changes stay in its memory. Its first process is
# systemd, which sets up cgroup v2 and starts nothing but the command. The command runs in the current directory, with the
# standard input and output of this script. `scripts/prerequisites.sh kernel` downloads the kernel.
#
# With GUEST=arm64, the guest has that architecture. It then runs the programs of `scripts/prerequisites.sh arm64`, and has the files
# of this machine only below /host.
set -euo pipefail
# The guest cannot follow an absolute link below /host.
cache=$(realpath "${XDG_CACHE_HOME:-$HOME/.cache}/ironlb")
kernel=$cache/kernel-${GUEST:-amd64}
# The kernel writes to `console`, and the command uses `terminal`.
if [[ ${GUEST:-} == arm64 ]]; then
    root=$cache/root-arm64 console=ttyAMA0 terminal=ttyS0
    # The CPU of a Raspberry Pi 4. This machine type has only one serial port of its own.
    qemu=(qemu-system-aarch64 -machine virt -cpu cortex-a72 -serial file:../console
        -chardev 'stdio,id=terminal' -device 'pci-serial,chardev=terminal')
else
    root=/ console=ttyS0 terminal=ttyS1
    qemu=(qemu-system-x86_64 -cpu max -serial file:../console -serial stdio)
fi
version=$(ls "$kernel/lib/modules")
# A site has its own /run, which ends with the site.
work=$(mktemp --directory --tmpdir=/run ironlb-guest.XXXXXX)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work"/initramfs/{modules,host,memory,newroot}
cd "$work/initramfs"

cp "$kernel/bin/busybox" .
modprobe --dirname "$kernel" --set-version "$version" --show-depends --all virtio_pci virtio_net 9pnet_virtio 9p overlay \
    | awk '$1 == "insmod" && !seen[$2]++ { printf "%02d %s\n", ++count, $2 }' \
    | while read -r number file; do xz --decompress --force --stdout "$file" >"modules/$number.ko"; done

cat >init <<END
#!/busybox sh
set -e
for module in /modules/*; do /busybox insmod \$module; done
/busybox mount -t 9p -o ro,trans=virtio,version=9p2000.L,cache=loose,msize=512000 host /host
/busybox mount -t tmpfs -o mode=755 memory /memory
/busybox mkdir /memory/upper /memory/work
/busybox mount -t overlay -o 'lowerdir=/host$root',upperdir=/memory/upper,workdir=/memory/work root /newroot
# systemd hides /run. The files of a site are there.
/busybox mkdir -p /newroot/host /newroot/lib/modules /newroot/etc/systemd/system
/busybox mount --move /host /newroot/host
/busybox rm -rf /newroot/lib/modules/$version /newroot/.dockerenv
/busybox ln -s '/host$kernel/lib/modules/$version' /newroot/lib/modules/
/busybox cp /guest.service /newroot/etc/systemd/system/
/busybox cp /command /newroot/guest-command
exec /busybox switch_root /newroot /lib/systemd/systemd --unit=guest.service
END

# A login shell is in user.slice too. No control group is delegated to it.
cat >guest.service <<END
[Unit]
DefaultDependencies=no
SuccessAction=poweroff-immediate
FailureAction=poweroff-immediate
[Service]
Slice=user.slice
ExecStart=/bin/bash /guest-command
StandardOutput=tty
END

{
    echo "exec <>/dev/$terminal >&0 2>&0; stty raw -echo; unset TERM; ip link set lo up"
    export -p | grep -E '^declare -x (PATH|HOME|XDG_CACHE_HOME|IRONLB_LAB_BIN|IRONLB_IMAGES)='
    printf 'mkdir -p %q && cd %q && bash -c %q\n' "$OLDPWD" "$OLDPWD" "$1"
    # stty waits until the output is sent.
    echo 'code=$?; stty raw; echo "guest: exit code $code" >/dev/console'
} >./command
chmod +x init
find . | cpio --create --format=newc --quiet >../initramfs.cpio

"${qemu[@]}" -nodefaults -display none -no-reboot -accel tcg,thread=multi -smp 2 -m 4096 \
    -kernel "$kernel/boot/vmlinuz-$version" -initrd ../initramfs.cpio \
    -append "console=$console quiet panic=-1 mitigations=off fstab=no" \
    -virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap "${@:2}"

code=$(sed -n 's/.*guest: exit code \([0-9]*\).*/\1/p' ../console)
[[ $code == 0 ]] || { echo "--- the console of the guest" && tail -n 30 ../console; } >&2
exit "${code:-1}"
