# Downloads and unpacks Debian packages below .cache/, for the packages of ./dev release. Sourced,
# never run.
#
# A private apt state reuses the machine's own apt entry, so neither root nor a foreign architecture
# in dpkg is needed. Nothing is updated after the first download; delete .cache/release to get the
# current versions.

SYSROOT_CACHE=$TT_ROOT/.cache/release

# Prints the GNU triplet of a Debian architecture.
sysroot_triplet() {
    case $1 in
    amd64) echo x86_64-linux-gnu ;;
    arm64) echo aarch64-linux-gnu ;;
    *) die "unsupported architecture $1: use amd64 or arm64" ;;
    esac
}

# Prints the apt sources: those of the machine's release, and the suites of tools/packages.sh.
sysroot_sources() {
    local codename entry uri key security
    codename=$(debian_codename)
    entry=$(debian_apt_entry "$codename")
    [ -n "$entry" ] || die "no apt entry for Debian's main packages found; run apt-get update"
    uri=${entry%%|*}
    key=$(signed_by_of "${entry#*|}" "$uri")
    security=$(debian_apt_entry "$codename-security")
    sysroot_source "deb deb-src" "$uri" "$codename" "$key"
    [ -z "$security" ] || sysroot_source deb "${security%%|*}" "$codename-security" \
        "$(signed_by_of "${security#*|}" "${security%%|*}")"
    [ "$codename" != bookworm ] || {
        sysroot_source deb "$uri" bookworm-backports "$key"
        sysroot_source "deb deb-src" "$uri" trixie "$key"
    }
}

# sysroot_source TYPES URI SUITE KEY
sysroot_source() {
    printf 'Types: %s\nURIs: %s\nSuites: %s\nComponents: main\n' "$1" "${2%/}" "$3"
    [ -z "$4" ] || printf 'Signed-By: %s\n' "$4"
    echo
}

# sysroot_apt ARCH ARGUMENTS...: runs apt-get as if on a machine of ARCH with nothing installed.
sysroot_apt() {
    local dir=$SYSROOT_CACHE/apt arch=$1
    shift
    apt-get -qq -o "Dir::State=$dir" -o "Dir::State::status=$dir/status" -o "Dir::Cache=$dir" \
        -o "Dir::Etc::SourceList=$dir/none" -o "Dir::Etc::SourceParts=$dir/sources" \
        -o "Dir::Etc::Preferences=$dir/preferences" -o "Dir::Etc::PreferencesParts=$dir/sources" \
        -o "APT::Architecture=$arch" -o "APT::Architectures=$arch" -o APT::Get::List-Cleanup=0 \
        -o "APT::Sandbox::User=$(id -un)" -o Debug::NoLocking=1 -o Acquire::Languages=none \
        -o Acquire::IndexTargets::deb::DEP-11::DefaultEnabled=false "$@" </dev/null >&2
}

sysroot_update() {
    local dir=$SYSROOT_CACHE/apt
    mkdir -p "$dir/lists/partial" "$dir/sources"
    touch "$dir/status" "$dir/preferences"
    sysroot_sources >"$dir/sources/debian.sources"
    [ "$(debian_codename)" != bookworm ] || extra_preferences >"$dir/preferences"
    retry sysroot_apt "$1" update
}

# sysroot_unpack NAME ARCH PACKAGE...: unpacks the packages and their dependencies, and prints the
# directory. var/lib/dpkg lists them, so that dpkg-query and vulnerability scanners can read it.
sysroot_unpack() {
    local root=$SYSROOT_CACHE/$1-$2 arch=$2 deb link name
    shift 2
    if [ "$(cat "$root.done" 2>/dev/null)" != "$*" ]; then
        log "downloading packages for $arch"
        rm -rf "$root" "$root.debs"
        mkdir -p "$root.debs/partial" "$root/var/lib/dpkg/info" "$root"/usr/{bin,sbin,lib,lib64}
        ln -s usr/bin usr/sbin usr/lib usr/lib64 "$root"
        sysroot_update "$arch" || die "the package lists for $arch could not be downloaded"
        sysroot_apt "$arch" -o "Dir::Cache::Archives=$root.debs" install -y --download-only \
            --no-install-recommends "$@" || die "the packages for $arch could not be downloaded"
        for deb in "$root.debs"/*.deb; do
            name=$(dpkg-deb -f "$deb" Package)
            dpkg-deb --fsys-tarfile "$deb" | tar -xvp --keep-directory-symlink -C "$root" |
                sed 's#^\.##' >"$root/var/lib/dpkg/info/$name.list" || die "cannot unpack $deb"
            { dpkg-deb -f "$deb" && printf 'Status: install ok installed\n\n'; } \
                >>"$root/var/lib/dpkg/status"
        done
        # An absolute link would lead out of the directory.
        find "$root/usr" -type l -lname '/*' | while read -r link; do
            ln -sfnr "$root$(readlink "$link")" "$link"
        done
        rm -rf "$root.debs"
        echo "$*" >"$root.done"
    fi
    echo "$root"
}

# sysroot_build ARCH: prints the directory with the files that building and running tutti need.
sysroot_build() {
    # shellcheck disable=SC2046 # one word per package
    sysroot_unpack sysroot "$1" libc6-dev ca-certificates tzdata \
        $(packages_of build | grep -o '[a-z0-9.+-]*lib[a-z0-9.+-]*-dev')
}

# Prints the directory of the source of the installed yyjson. Debian has no static library of it.
sysroot_yyjson() {
    local version dir arch uri sum
    arch=$(dpkg --print-architecture)
    version=$(dpkg-query -W -f '${source:Version}' libyyjson-dev)
    dir=$SYSROOT_CACHE/yyjson-$version
    if [ ! -s "$dir/source/src/yyjson.c" ]; then
        rm -rf "$dir"
        mkdir -p "$dir/source"
        sysroot_update "$arch" || die "the package lists for $arch could not be downloaded"
        read -r uri _ _ sum < <(sysroot_apt "$arch" source --print-uris "yyjson=$version" 2>&1 |
            grep '\.orig\.tar\.' | tr -d "'") || die "Debian has no source of yyjson $version"
        /usr/lib/apt/apt-helper -qq -o "APT::Sandbox::User=$(id -un)" download-file "$uri" \
            "$dir/source.tar" "$sum" >&2 || die "the source of yyjson could not be downloaded"
        tar -xf "$dir/source.tar" -C "$dir/source" --strip-components=1
    fi
    echo "$dir/source/src"
}
