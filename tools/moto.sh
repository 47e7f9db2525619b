# moto, an emulator of AWS, for examples and tests. Debian does not have it: pip installs it into a
# folder of its own, below .cache. Sourced, never run.
#
#   moto_install             the program
#   moto_start DIR PORT      serves https://127.0.0.1:PORT; DIR/ca.crt vouches for it
#   moto_start DIR PORT http serves http://127.0.0.1:PORT
#   moto_stop DIR

MOTO_VERSION=5.2.1
MOTO_DIR=$TT_ROOT/.cache/moto-$MOTO_VERSION

# Installs into a temporary directory and renames it, so an existing directory is complete.
moto_install() {
    local new=$MOTO_DIR.$$
    [ ! -d "$MOTO_DIR" ] || return 0
    need clouds
    log "installing moto $MOTO_VERSION"
    rm -rf "$new"
    /usr/bin/python3 -m venv "$new" &&
        retry "$new/bin/python" -m pip install -q --disable-pip-version-check \
            "moto[server,ec2,s3,elbv2,route53]==$MOTO_VERSION" || die "moto cannot be installed"
    mv -T "$new" "$MOTO_DIR" 2>/dev/null || rm -rf "$new" # a concurrent run finished first
}

moto_start() {
    local dir=$1 port=$2 scheme=${3:-https} tls=()
    [ "$scheme" = http ] || tls=(-c "$dir/ca.crt" -k "$dir/key")
    mkdir -p "$dir"
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 \
        -subj /CN=moto -addext subjectAltName=IP:127.0.0.1 -keyout "$dir/key" -out "$dir/ca.crt" \
        2>/dev/null
    setsid "$MOTO_DIR/bin/python" -m moto.server -H 127.0.0.1 -p "$port" "${tls[@]}" \
        </dev/null >"$dir/log" 2>&1 &
    echo $! >"$dir/moto.pid"
    until curl -fsS --cacert "$dir/ca.crt" "$scheme://127.0.0.1:$port/moto-api/data.json" \
        >/dev/null 2>&1; do
        kill -0 "$(cat "$dir/moto.pid")" 2>/dev/null || die "moto failed to start: see $dir/log"
        sleep 0.1
    done
    # Warm up: the first EC2 request takes seconds.
    curl -fsS --cacert "$dir/ca.crt" -d 'Action=DescribeVpcs&Version=2016-11-15' \
        -H "Authorization: AWS4-HMAC-SHA256 Credential=a/20260101/eu-central-1/ec2/aws4_request" \
        "$scheme://127.0.0.1:$port/" >/dev/null
}

moto_stop() {
    local pid
    pid=$(cat "$1/moto.pid" 2>/dev/null) || return 0
    { tr '\0' ' ' <"/proc/$pid/cmdline"; } 2>/dev/null | grep -qF moto || return 0
    kill "$pid"
    while [ -e "/proc/$pid/exe" ]; do sleep 0.02; done
    rm "$1/moto.pid"
}
