# Builds the container image of a release. Sourced, never run.
#
# The image has one layer: the executables, the system libraries that they load, the CA bundle and
# the time zones. It has no shell. The archive is an OCI image layout with Docker's manifest.json
# added, so that containerd, Podman and Docker can all import it.

OCI_USER=65532 # the user "nonroot" of distroless images

# oci_copy_libraries ROOT SYSROOT TRIPLET NAME...: copies libraries and their dependencies.
oci_copy_libraries() {
    local root=$1 sysroot=$2 triplet=$3 name file
    for name in "${@:4}"; do
        file=usr/lib/$triplet/$name
        [ ! -e "$root/$file" ] || continue
        install -D -m 0755 "$sysroot/$file" "$root/$file" || die "the sysroot lacks $name"
        oci_record "$root" "$sysroot" "$(release_package_of "$sysroot" "$sysroot/$file")"
        # shellcheck disable=SC2046 # one word per library
        oci_copy_libraries "$root" "$sysroot" "$triplet" $(release_needed "$sysroot/$file")
    done
}

# oci_record ROOT SYSROOT PACKAGE: adds a package's licence, and its version for scanners.
oci_record() {
    install -D -m 0644 "$2/usr/share/doc/$3/copyright" "$1/usr/share/doc/$3/copyright" ||
        die "no licence of $3"
    dpkg-query --admindir="$2/var/lib/dpkg" -s "$3" >"$1/var/lib/dpkg/status.d/$3"
}

# oci_root ROOT TREE ARCH: makes the image's file system from the package's tree.
oci_root() {
    local root=$1 tree=$2 sysroot triplet
    sysroot=$(sysroot_build "$3") || exit 1
    triplet=$(sysroot_triplet "$3")
    mkdir -p "$root"/{etc/ssl/certs,usr/{lib/ssl,lib64,share/doc},var/lib/dpkg/status.d}
    mkdir -m 1777 "$root/tmp" "$root/var/lib/tutti" # any user ID can run the image
    ln -s usr/bin usr/lib usr/lib64 "$root"
    cp -a "$tree/usr/bin" "$root/usr"
    cp -a "$tree/usr/lib/tutti" "$root/usr/lib"
    cp -a "$tree/usr/share/doc/tutti" "$root/usr/share/doc"
    # shellcheck disable=SC2046 # one word per library
    oci_copy_libraries "$root" "$sysroot" "$triplet" libcurl.so.4 libpq.so.5 libgcc_s.so.1 \
        $(release_needed "$tree"/usr/bin/* "$tree"/usr/lib/tutti/* | grep -E "$RELEASE_SYSTEM")
    case $3 in
    amd64) ln -s "../lib/$triplet/ld-linux-x86-64.so.2" "$root/usr/lib64" ;;
    arm64) ln -s "$triplet/ld-linux-aarch64.so.1" "$root/usr/lib" ;;
    esac
    cp -a "$sysroot/usr/share/zoneinfo" "$root/usr/share"
    rm -rf "$root"/usr/share/zoneinfo/{right,posix,localtime}
    awk 1 "$sysroot"/usr/share/ca-certificates/mozilla/*.crt \
        >"$root/etc/ssl/certs/ca-certificates.crt"
    ln -s /etc/ssl/certs/ca-certificates.crt "$root/usr/lib/ssl/cert.pem"
    oci_record "$root" "$sysroot" tzdata
    oci_record "$root" "$sysroot" ca-certificates
    printf '%s\n' root:x:0:0::/root: "tutti:x:$OCI_USER:$OCI_USER::/var/lib/tutti:" \
        >"$root/etc/passwd"
    printf '%s\n' root:x:0: "tutti:x:$OCI_USER:" >"$root/etc/group"
}

# oci_blob LAYOUT TYPE <CONTENT: stores a blob and prints the members of its descriptor.
oci_blob() {
    local sum
    cat >"$1/blob"
    sum=$(sha256sum <"$1/blob" | cut -d' ' -f1)
    printf '"mediaType":"application/vnd.oci.image.%s","digest":"sha256:%s","size":%s' \
        "$2" "$sum" "$(stat -c %s "$1/blob")"
    mv "$1/blob" "$1/blobs/sha256/$sum"
}

# oci_image TREE ARCH VERSION OUT: writes the image tutti.local/tutti:VERSION to the archive OUT.
oci_image() {
    local work=$1.oci arch=$2 version=$3 out=$4 name=tutti.local/tutti:$3 layer config manifest
    local layout=$work/layout platform="\"architecture\":\"$2\",\"os\":\"linux\""
    local path='s#.*"sha256:\([0-9a-f]*\)".*#blobs/sha256/\1#'
    mkdir -p "$layout/blobs/sha256"
    oci_root "$work/root" "$1" "$arch"
    release_tar "$work/root" . >"$work/layer.tar"
    layer=$(gzip -n <"$work/layer.tar" | oci_blob "$layout" layer.v1.tar+gzip)
    config=$(oci_blob "$layout" config.v1+json <<JSON
{$platform,"created":"$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)",
"config":{"User":"$OCI_USER:$OCI_USER","Env":["PATH=/usr/bin","HOME=/var/lib/tutti"],
"Entrypoint":["tuttid"],"WorkingDir":"/var/lib/tutti",
"Labels":{"org.opencontainers.image.title":"tutti","org.opencontainers.image.version":"$version"}},
"rootfs":{"type":"layers","diff_ids":["sha256:$(sha256sum <"$work/layer.tar" | cut -d' ' -f1)"]}}
JSON
    )
    manifest=$(oci_blob "$layout" manifest.v1+json <<JSON
{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json",
"config":{$config},"layers":[{$layer}]}
JSON
    )
    cat >"$layout/index.json" <<JSON
{"schemaVersion":2,"manifests":[{$manifest,"platform":{$platform},"annotations":
{"io.containerd.image.name":"$name","org.opencontainers.image.ref.name":"$version"}}]}
JSON
    echo '{"imageLayoutVersion":"1.0.0"}' >"$layout/oci-layout"
    printf '[{"Config":"%s","RepoTags":["%s"],"Layers":["%s"]}]\n' "$(sed "$path" <<<"$config")" \
        "$name" "$(sed "$path" <<<"$layer")" >"$layout/manifest.json"
    release_tar "$layout" blobs index.json manifest.json oci-layout >"$out"
}
