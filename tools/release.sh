# ./dev release: packages, a static tuttictl and a container image for each architecture, in
# dist/VERSION/. The machine's own architecture uses the optimised build; the other is cross-built.
#
# One tree (usr/, etc/) is packaged as a .deb and a .tar.zst. Libraries that some distributions lack
# are bundled in usr/lib/tutti; libc, OpenSSL and libcurl come from the system, so they get its
# security updates. The build is reproducible: it contains no host data, and timestamps are those of
# the last commit. --verify checks this by rebuilding from a copy.

source tools/sysroot.sh
source tools/oci.sh

# Libraries that are not bundled. The server also loads the system's libcurl on demand; its thirty
# dependencies need security updates.
RELEASE_SYSTEM='^(libc|libm|libssl|libcrypto|libgcc_s|ld-linux.*)[.]so'

release_version() {
    sed -n 's/^#define TT_VERSION_TEXT "v\(.*\)"$/\1/p' base/version.h
}

# Prints the timestamp for all packaged files: that of the last commit.
release_epoch() {
    git log -1 --format=%ct 2>/dev/null || stat -c %Y base/version.h
}

release_is_native() {
    [ "$1" = "$(dpkg --print-architecture)" ]
}

# Prints the preset that builds for an architecture.
release_preset() {
    if release_is_native "$1"; then echo release; else echo cross; fi
}

# Prints the root directory of the libraries that an architecture's executables are linked with.
release_root() {
    if release_is_native "$1"; then echo /; else sysroot_build "$1"; fi
}

# Prints the names of the libraries that the given files depend on directly.
release_needed() {
    readelf -d "$@" | sed -n 's/.*(NEEDED).*\[\(.*\)\]$/\1/p' | sort -u
}

# Prints the newest glibc version that any file in the tree requires.
release_libc() {
    find "$1/usr/bin" "$1/usr/lib/tutti" -type f -exec readelf -V {} + |
        sed -n 's/.*GLIBC_\([0-9.]*\).*/\1/p' | sort -uV | tail -n 1
}

# release_package_of ROOT FILE: prints the package that owns a file. dpkg may record the path from
# before the /usr merge, so only the last two components are compared.
release_package_of() {
    local file
    file=$(readlink -f "$2")
    grep -lF "/$(basename "$(dirname "$file")")/$(basename "$file")" \
        "$1"/var/lib/dpkg/info/{lib,zlib}*.list | sed -n '1{s#.*/##; s/\(:.*\)\?\.list$//; p}'
}

# release_bundle TREE ROOT TRIPLET FILE...: bundles the transitive dependencies of the files.
release_bundle() {
    local tree=$1 root=$2 triplet=$3 name library package
    for name in $(release_needed "${@:4}" | grep -Ev "$RELEASE_SYSTEM"); do
        [ ! -e "$tree/usr/lib/tutti/$name" ] || continue
        library=$root/usr/lib/$triplet/$name
        install -D -m 0644 "$library" "$tree/usr/lib/tutti/$name" || die "$name is not installed"
        package=$(release_package_of "$root" "$library")
        install -D -m 0644 "$root/usr/share/doc/$package/copyright" \
            "$tree/usr/share/doc/tutti/libraries/$package" || die "no licence of $library"
        release_bundle "$tree" "$root" "$triplet" "$library"
    done
}

# release_programs BUILD TREE ARCH
release_programs() {
    local build=$1 tree=$2 program root triplet
    root=$(release_root "$3") || return 1
    triplet=$(sysroot_triplet "$3")
    for program in tuttid tutti-node tuttictl tutti-cni; do
        install -D -m 0755 -s --strip-program="$triplet-strip" "$build/$program" \
            "$tree/usr/bin/$program" || return 1
    done
    ln -s tuttictl "$tree/usr/bin/kubectl-tutti"
    ln -s tuttictl "$tree/usr/bin/kubectl_complete-tutti"
    release_bundle "$tree" "$root" "$triplet" "$tree"/usr/bin/*
}

release_files() {
    local tree=$1 unit
    for unit in tuttid-server tuttid-agent tuttid-site; do
        install -D -m 0644 "packaging/$unit.service" "$tree/usr/lib/systemd/system/$unit.service"
    done
    install -m 0644 packaging/tuttipods.slice "$tree/usr/lib/systemd/system"
    install -D -m 0755 -t "$tree/usr/share/tutti/providers" packaging/providers/*
    install -D -m 0644 packaging/sysusers.conf "$tree/usr/lib/sysusers.d/tutti.conf"
    install -D -m 0644 packaging/tmpfiles.conf "$tree/usr/lib/tmpfiles.d/tutti.conf"
    install -D -m 0644 packaging/needrestart.conf "$tree/etc/needrestart/conf.d/tutti.conf"
    install -D -m 0644 LICENSE "$tree/usr/share/doc/tutti/copyright"
}

release_deb() {
    local tree=$1 out=$2 version=$3 arch=$4 control=$1.control script
    rm -rf "$control"
    cp -a "$tree" "$control"
    mkdir "$control/DEBIAN"
    cat >"$control/DEBIAN/control" <<TEXT
Package: tutti
Version: $version
Architecture: $arch
Maintainer: the tutti developers <tutti@localhost>
Section: admin
Priority: optional
Depends: libc6 (>= $(release_libc "$tree")), libssl3 (>= 3.0.0), libcurl4 (>= 7.88), systemd
Recommends: ca-certificates, containerd, e2fsprogs, git (>= 1:2.37), gpgv, haproxy, libpq5,
 libzip4 | libzip5, openssh-client, runc, tzdata
Installed-Size: $(du -sk "$tree" | cut -f1)
Description: replicated control plane
 Server, node agent and command line of tutti. Installing or upgrading starts and
 restarts nothing.
TEXT
    (cd "$tree" && find usr -type f -printf '%P\0' | sort -z | sed -z 's#^#usr/#' |
        xargs -0 md5sum) >"$control/DEBIAN/md5sums"
    echo /etc/needrestart/conf.d/tutti.conf >"$control/DEBIAN/conffiles"
    for script in postinst prerm; do
        install -m 0755 "packaging/$script" "$control/DEBIAN/$script"
    done
    chmod 0644 "$control/DEBIAN/"{control,md5sums,conffiles}
    dpkg-deb --root-owner-group --build "$control" "$out" >/dev/null
    rm -rf "$control"
}

# release_tar DIR PATH...: prints an archive that depends only on the names, modes and contents.
release_tar() {
    tar -C "$1" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" \
        -cf - "${@:2}"
}

# release_tree SOURCE TREE ARCH: fills TREE with the contents of a package, from the builds below
# SOURCE.
release_tree() {
    local tree=$2
    mkdir "$tree"
    release_programs "$1/$(build_dir "$(release_preset "$3")")" "$tree" "$3" || return 1
    release_files "$tree"
    install -m 0644 "$1/build/console/licences.txt" "$tree/usr/share/doc/tutti/libraries/console" ||
        return 1
    install -m 0644 /usr/share/doc/python3-botocore/copyright \
        "$tree/usr/share/doc/tutti/libraries/botocore" || return 1 # for the AWS service models
    python3 tools/reference.py "$1/build" "$tree/usr/share" "$(release_version)" \
        "$(date -u -d "@$SOURCE_DATE_EPOCH" +%F)" || return 1
    gzip -9 -n -r "$tree/usr/share/man"
}

# release_pack SOURCE OUT ARCH [all]: writes the .deb, or all artifacts, of one architecture.
release_pack() {
    local out=$2 arch=$3 version work name
    version=$(release_version)
    work=$(mktemp -d)
    name=$out/tutti_${version}_$arch
    mkdir -p "$out"
    (
        umask 022
        SOURCE_DATE_EPOCH=$(release_epoch)
        export SOURCE_DATE_EPOCH LC_ALL=C
        release_tree "$1" "$work/tree" "$arch" || exit 1
        release_deb "$work/tree" "$name.deb" "$version" "$arch" || exit 1
        [ $# -eq 4 ] || exit 0
        release_tar "$work/tree" etc usr | zstd -q -19 -T1 -f -o "$name.tar.zst" || exit 1
        (cd "$work/tree" && find etc usr ! -type d -printf '%s %p\n' | sort -k 2) >"$name.contents"
        oci_image "$work/tree" "$arch" "$version" "$name.oci.tar" || exit 1
        install -m 0755 -s --strip-program="$(sysroot_triplet "$arch")-strip" \
            "$1/$(build_dir "$(release_preset "$arch")")/tuttictl-static" \
            "$out/tuttictl_${version}_linux_$arch"
    ) || die "packing for $arch failed"
    rm -rf "$work"
}

# release_build ARCH...: builds the executables in the current directory. The machine's own tuttid
# and tuttictl are always built, because the man pages are generated from them.
release_build() {
    local arch yyjson root
    yyjson=$(sysroot_yyjson) || exit 1
    configure release "-DTT_YYJSON_SOURCE=$yyjson"
    build_targets release tuttid tuttictl || die "the build failed"
    for arch in "$@"; do
        if ! release_is_native "$arch"; then
            need cross
            root=$(sysroot_build "$arch") || exit 1
            configure cross "-DTT_TRIPLET=$(sysroot_triplet "$arch")" "-DCMAKE_SYSROOT=$root" \
                "-DTT_YYJSON_SOURCE=$yyjson"
        fi
        build_targets "$(release_preset "$arch")" tuttid tuttictl tuttictl-static ||
            die "the build for $arch failed"
    done
}

# release_make SOURCE OUT ARCH...: builds the sources in SOURCE and writes all artifacts to OUT.
release_make() {
    local source=$1 out=$2 arch
    shift 2
    (cd "$source" && release_build "$@") || exit 1
    rm -rf "$out"
    for arch in "$@"; do
        release_pack "$source" "$out" "$arch" all
    done
    # The licences of the libraries in the static tuttictl (cmake/TuttiStatic.cmake).
    tail -n +1 LICENSE \
        /usr/share/doc/lib{c6,ssl,nghttp2,llhttp,protobuf-c,uv1,yaml,yyjson}-dev/copyright \
        /usr/share/doc/zlib1g-dev/copyright \
        /usr/share/common-licenses/LGPL-2.1 >"$out/tuttictl_$(release_version)_licenses.txt"
    (cd "$out" && LC_ALL=C && sha256sum tutti* >SHA256SUMS)
}

# release_verify OUT ARCH...: builds the same sources in another folder and compares the artifacts.
release_verify() {
    local copy status=0
    copy=$(mktemp -d)
    git ls-files -z --cached --others --exclude-standard -- . ':!.cache' |
        xargs -0 cp --parents -t "$copy"
    release_make "$copy" "$copy/dist" "${@:2}"
    diff "$1/SHA256SUMS" "$copy/dist/SHA256SUMS" || status=1
    rm -rf "$copy"
    [ "$status" -eq 0 ] || die "the build is not reproducible: the artifacts differ"
    log "the build is reproducible: all artifacts are identical"
}

dev_release() {
    local out word verify='' architectures=()
    for word in "$@"; do
        case $word in
        --verify) verify=1 ;;
        amd64 | arm64) architectures+=("$word") ;;
        *) usage_error "release takes only --verify, amd64 and arm64: '$word'" ;;
        esac
    done
    [ ${#architectures[@]} -gt 0 ] || architectures=(amd64 arm64)
    need build release
    out=dist/$(release_version)
    release_make . "$out" "${architectures[@]}"
    [ -z "$verify" ] || release_verify "$out" "${architectures[@]}"
    log "artifacts in $out/:"
    ls "$out"
}
