# A private BIND for examples and tests: one zone and an update key. Does not need root.
# Sourced, never run.
#
#   bind_install              named and its tools; the service that Debian starts with it is stopped
#   bind_start DIR PORT ZONE  starts it on 127.0.0.1:PORT, or finds it running
#   bind_secret DIR           prints the secret of its key "tutti"
#   bind_update DIR PORT ZONE LINES   changes the zone out of band (nsupdate)
#   bind_stop DIR

bind_install() {
    need_idle dns named named.service
}

bind_config() {
    local dir=$1 port=$2 zone=$3
    cat <<TEXT
include "$dir/key.conf";
options {
    directory "$dir";
    pid-file "$dir/named.pid";
    session-keyfile "$dir/session.key";
    listen-on port $port { 127.0.0.1; };
    listen-on-v6 { none; };
    recursion no;
    dnssec-validation no;
};
controls { };
zone "$zone" { type primary; file "$dir/zone.db"; allow-update { key tutti; }; };
TEXT
}

bind_zone() {
    cat <<'TEXT'
$TTL 300
@     IN SOA ns admin 1 3600 600 86400 60
@     IN NS  ns
ns    IN A   127.0.0.1
taken IN A   10.9.9.9
TEXT
}

# Prints the PID of the named that serves this directory, if it is running.
bind_pid() {
    local pid
    pid=$(cat "$1/named.pid" 2>/dev/null) || return 1
    { tr '\0' ' ' <"/proc/$pid/cmdline"; } 2>/dev/null | grep -qF -- "$1/named.conf" || return 1
    printf '%s\n' "$pid"
}

bind_start() {
    local dir=$1 port=$2 zone=$3 tries=0
    mkdir -p "$dir"
    [ -e "$dir/key.conf" ] || (umask 077 && tsig-keygen -a hmac-sha256 tutti >"$dir/key.conf")
    [ -e "$dir/zone.db" ] || bind_zone >"$dir/zone.db"
    bind_config "$dir" "$port" "$zone" >"$dir/named.conf"
    bind_pid "$dir" >/dev/null ||
        setsid --fork named -g -n 1 -c "$dir/named.conf" >>"$dir/log" 2>&1 </dev/null
    until dig @127.0.0.1 -p "$port" +short +tries=1 +time=1 "$zone" SOA 2>/dev/null |
        grep -q "^[^;]"; do # dig prints its errors as comments
        tries=$((tries + 1))
        [ "$tries" -lt 100 ] || die "named is not responding: see $dir/log"
        sleep 0.1
    done
}

bind_secret() {
    sed -n 's/^[[:space:]]*secret "\(.*\)";$/\1/p' "$1/key.conf"
}

bind_update() {
    printf 'server 127.0.0.1 %s\nzone %s\n%s\nsend\n' "$2" "$3" "$4" | nsupdate -k "$1/key.conf"
}

bind_stop() {
    local pid tries
    pid=$(bind_pid "$1") || return 0
    kill "$pid"
    # named writes its zones while it shuts down, and callers delete the directory next.
    for ((tries = 0; tries < 1500; tries++)); do
        [ -e "/proc/$pid/exe" ] || return 0
        sleep 0.02
    done
    kill -KILL "$pid" 2>/dev/null || true
}
