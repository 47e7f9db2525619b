# A private HAProxy for examples and tests: one frontend, one backend "web" and a runtime API. Does
# not need root. Sourced, never run.
#
#   haproxy_install              the program; the service that Debian starts with it is stopped
#   haproxy_start DIR PORT API   serves 127.0.0.1:PORT, with its runtime API at 127.0.0.1:API
#   haproxy_stop DIR             its connections end with it

haproxy_install() {
    need_idle balancer haproxy haproxy.service
}

haproxy_config() {
    cat <<TEXT
global
    stats socket ipv4@127.0.0.1:$2 level admin
defaults
    mode http
    timeout connect 1s
    timeout client 30s
    timeout server 30s
    retries 3
    option redispatch
    retry-on conn-failure empty-response
frontend all
    bind 127.0.0.1:$1
    default_backend web
backend web
    balance roundrobin
    option httpchk GET /
TEXT
}

haproxy_start() {
    local dir=$1 port=$2 api=$3
    mkdir -p "$dir"
    haproxy_config "$port" "$api" >"$dir/haproxy.cfg"
    haproxy -D -p "$dir/haproxy.pid" -f "$dir/haproxy.cfg" >>"$dir/log" 2>&1 ||
        die "HAProxy failed to start: see $dir/log"
}

haproxy_stop() {
    local pid
    pid=$(cat "$1/haproxy.pid" 2>/dev/null) || return 0
    { tr '\0' ' ' <"/proc/$pid/cmdline"; } 2>/dev/null | grep -qF -- "$1/haproxy.cfg" || return 0
    kill "$pid"
    while [ -e "/proc/$pid/exe" ]; do sleep 0.02; done
    rm "$1/haproxy.pid"
}
