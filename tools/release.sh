# ./dev release: packages in dist/VERSION/, made from the optimised build.
#
# One tree (usr/, etc/) is packaged as a .deb and a .tar.zst. Libraries that some distributions lack
# are bundled in usr/lib/tutti; libc, OpenSSL and libcurl come from the system, so they get its
# security updates. The build is reproducible: it contains no host data, and timestamps are those of
# the last commit. --verify checks this by rebuilding from a copy.

release_version() {
    sed -n 's/^#define TT_VERSION_TEXT "v\(.*\)"$/\1/p' base/version.h
}

# Prints the timestamp for all packaged files: that of the last commit.
release_epoch() {
    git log -1 --format=%ct 2>/dev/null || stat -c %Y base/version.h
}

# Prints a file's direct library dependencies, except system libraries. The server loads the
# system's libcurl on demand; its thirty dependencies need security updates.
release_needed() {
    {
        objdump -p "$1"
        ldd "$1"
    } | awk -v given='^(libc|libm|libssl|libcrypto|libgcc_s|ld-linux.*)[.]so' '
        $1 == "NEEDED" && $2 !~ given { needed[$2] = 1 }
        $2 == "=>" && $1 in needed { print $3 }'
}

# Prints the transitive dependencies to bundle.
release_libraries() {
    local library found
    found=$(for library in "$@"; do release_needed "$library"; done | sort -u)
    [ -z "$found" ] || {
        echo "$found"
        # shellcheck disable=SC2086 # one word per library
        release_libraries $found
    } | sort -u
}

# Prints the newest glibc version that any file in the tree requires.
release_libc() {
    find "$1/usr/bin" "$1/usr/lib/tutti" -type f -exec objdump -T {} + |
        sed -n 's/.*GLIBC_\([0-9.]*\).*/\1/p' | sort -uV | tail -n 1
}

# Prints the package that owns a file. dpkg may record the path from before the /usr merge.
release_package_of() {
    { dpkg -S "$1" 2>/dev/null || dpkg -S "${1#/usr}"; } | head -n 1 | cut -d: -f1
}

release_programs() {
    local build=$1 tree=$2 program library package
    for program in tuttid tutti-node tuttictl tutti-cni; do
        install -D -m 0755 "$build/$program" "$tree/usr/bin/$program"
        strip "$tree/usr/bin/$program"
    done
    release_libraries "$build"/{tuttid,tutti-node,tuttictl,tutti-cni} | while read -r library; do
        install -D -m 0644 "$(readlink -f "$library")" "$tree/usr/lib/tutti/$(basename "$library")"
        package=$(release_package_of "$(readlink -f "$library")")
        install -D -m 0644 "/usr/share/doc/$package/copyright" \
            "$tree/usr/share/doc/tutti/libraries/$package" || die "no licence of $library"
    done
}

release_files() {
    local tree=$1 unit
    for unit in tuttid-server tuttid-agent tuttid-site; do
        install -D -m 0644 "packaging/$unit.service" "$tree/usr/lib/systemd/system/$unit.service"
    done
    install -D -m 0755 -t "$tree/usr/share/tutti/providers" packaging/providers/*
    install -D -m 0644 packaging/sysusers.conf "$tree/usr/lib/sysusers.d/tutti.conf"
    install -D -m 0644 packaging/tmpfiles.conf "$tree/usr/lib/tmpfiles.d/tutti.conf"
    install -D -m 0644 packaging/needrestart.conf "$tree/etc/needrestart/conf.d/tutti.conf"
    install -D -m 0644 LICENSE "$tree/usr/share/doc/tutti/copyright"
}

release_deb() {
    local tree=$1 out=$2 version=$3 control=$1.control script
    rm -rf "$control"
    cp -a "$tree" "$control"
    mkdir "$control/DEBIAN"
    cat >"$control/DEBIAN/control" <<TEXT
Package: tutti
Version: $version
Architecture: $(dpkg --print-architecture)
Maintainer: the tutti developers <tutti@localhost>
Section: admin
Priority: optional
Depends: libc6 (>= $(release_libc "$tree")), libssl3 (>= 3.0.0), libcurl4 (>= 7.88), systemd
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

# release_pack BUILD OUT: both packages and their sums from the programs in BUILD.
release_pack() {
    local build=$1 out=$2 version tree name epoch
    version=$(release_version)
    tree=$(mktemp -d)/tree
    epoch=$(release_epoch)
    name=tutti_${version}_$(dpkg --print-architecture)
    mkdir -p "$out"
    (
        umask 022
        mkdir "$tree"
        release_programs "$build" "$tree" || exit 1
        release_files "$tree"
        python3 tools/reference.py "$build" "$tree/usr/share" "$version" \
            "$(date -u -d "@$epoch" +%F)"
        gzip -9 -n -r "$tree/usr/share/man"
        export SOURCE_DATE_EPOCH=$epoch
        release_deb "$tree" "$out/$name.deb" "$version"
        tar -C "$tree" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$epoch" \
            -cf - etc usr |
            zstd -q -19 -T1 -f -o "$out/$name.tar.zst"
        (cd "$tree" && find etc usr -type f -printf '%s %p\n' | sort -k 2) >"$out/CONTENTS"
        cd "$out" && sha256sum "$name.deb" "$name.tar.zst" CONTENTS >SHA256SUMS
    ) || die "packing failed"
    rm -rf "$(dirname "$tree")"
}

# Builds the same sources in another folder and compares the packages.
release_verify() {
    local first=$1 copy status=0
    copy=$(mktemp -d)
    git ls-files -z --cached --others --exclude-standard | xargs -0 cp --parents -t "$copy"
    (
        cd "$copy"
        configure release
        build_targets release tuttid tuttictl
    ) || die "the copy was not built"
    release_pack "$copy/build" "$copy/dist"
    diff "$first/SHA256SUMS" "$copy/dist/SHA256SUMS" || status=1
    rm -rf "$copy"
    [ "$status" -eq 0 ] || die "the build is not reproducible: the packages differ"
    log "the build is reproducible: both packages are identical"
}

dev_release() {
    local out
    [ $# -eq 0 ] || [ "$*" = --verify ] || usage_error "release takes no arguments but --verify"
    need release
    source tools/build.sh
    dev_build
    out=dist/$(release_version)
    rm -rf "$out"
    release_pack build "$out"
    [ $# -eq 0 ] || release_verify "$out"
    log "packages in $out/:"
    ls "$out"
}
