# A small virtual machine for tests: Debian's cloud kernel, busybox, an empty disk. Sourced,
# never run.
#
#   guest_install    libvirt and QEMU; the service that Debian starts with them is stopped
#   guest_make DIR   kernel, initrd and disk.qcow2 in DIR
#
# The guest serves a page on port 22 with the disk's boot count and the cloud-init seed. The kernel
# is unpacked into .cache, not installed.

GUEST_MODULES=(failover net_failover virtio_ring virtio virtio_pci_legacy_dev virtio_pci_modern_dev
    virtio_pci virtio_net virtio_blk cdrom isofs button evdev) # in dependency order

guest_install() {
    need_idle machines libvirtd libvirtd.service
}

# Unpacks the kernel package and prints its directory.
guest_kernel() {
    local package dir
    package=$(apt-cache depends linux-image-cloud-amd64 | awk '$1 == "Depends:" { print $2; exit }')
    [ -n "$package" ] || die "no cloud kernel package is available"
    dir=$TT_ROOT/.cache/guest/$package
    if [ ! -d "$dir" ]; then
        rm -rf "$dir.new"
        mkdir -p "$dir.new"
        (cd "$dir.new" && apt-get -q -o APT::Sandbox::User=root download "$package" >&2 &&
            dpkg-deb -x ./*.deb .) || die "$package could not be downloaded"
        rm "$dir.new"/*.deb
        mv "$dir.new" "$dir"
    fi
    printf '%s\n' "$dir"
}

guest_init() {
    cat <<'TEXT'
#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t proc proc /proc
mount -t devtmpfs dev /dev
for module in /modules/*; do insmod "$module"; done
starts=$(head -c 64 /dev/vda | tr -dc x)x
printf x | dd of=/dev/vda bs=1 seek=$((${#starts} - 1)) conv=notrunc,fsync 2>/dev/null
mount -t iso9660 -o ro /dev/vdb /seed
{ echo "${#starts}" && cat /seed/meta-data /seed/user-data; } >/www/index.html
for input in /dev/input/event*; do # one of them is the power button
    (dd if="$input" of=/dev/null bs=24 count=1 && poweroff -f) &
done
ip link set lo up
ip link set eth0 up
udhcpc -i eth0 -s /lease
exec httpd -f -p 22 -h /www
TEXT
}

guest_lease() {
    cat <<'TEXT'
#!/bin/busybox sh
[ "$1" != bound ] || ip address add "$ip/$mask" dev "$interface"
TEXT
}

# guest_initrd KERNEL-DIR ROOT: creates the initrd tree. Number prefixes set the module order.
guest_initrd() {
    local number=10 module file
    mkdir -p "$2"/{bin,dev,proc,seed,www,modules}
    cp "$(command -v busybox)" "$2/bin/busybox"
    guest_init >"$2/init"
    guest_lease >"$2/lease"
    chmod 755 "$2/init" "$2/lease"
    for module in "${GUEST_MODULES[@]}"; do
        file=$(find "$1" -name "$module.ko*" | head -n 1)
        case $file in
        *.xz) xz -dc "$file" >"$2/modules/$number-$module" ;;
        *.ko) cp "$file" "$2/modules/$number-$module" ;;
        esac # the others are part of the kernel
        number=$((number + 1))
    done
}

guest_make() {
    local dir=$1 kernel
    kernel=$(guest_kernel)
    cp "$kernel"/boot/vmlinuz-* "$dir/kernel"
    guest_initrd "$kernel" "$dir/root"
    (cd "$dir/root" && find . | busybox cpio -o -H newc 2>/dev/null) | gzip -1 >"$dir/initrd"
    rm -r "$dir/root"
    qemu-img create -q -f qcow2 "$dir/disk.qcow2" 1M
}
