# The network of a local cluster's nodes. Sourced, never run. ADR 0305 gives the reasons.
#
#   network_start DIR NODES PORTS   creates it and sets NETWORK to its prefix, such as 10.213.0
#   network_stop DIR                removes it, even if it is incomplete
#
#   host  NETWORK.1 ---+                             router namespace
#   n1    NETWORK.11 --+-- bridge, NETWORK.254 -- NAT -- slirp4netns -- sockets of the host
#   n2    NETWORK.12 --+
#
# Each node has a network namespace; DIR/NAME/enter runs a command in it. The host gets one veth
# interface, through which it connects to the nodes. The nodes' outbound connections become
# ordinary sockets of slirp4netns, so the host needs no forwarding, NAT or firewall rule. The
# router forwards its TCP ports PORTS (such as 16441-16443) to the host's 127.0.0.1.

NETWORK_RANGE=10.213      # one /24 for each cluster
NETWORK_UPLINK=10.213.255 # slirp4netns: .2 is the host's loopback address, .3 its resolver
NETWORK_PROXY_VARIABLES='HTTP_PROXY HTTPS_PROXY NO_PROXY http_proxy https_proxy no_proxy'

# network_node_address NUMBER
network_node_address() {
    echo "$NETWORK.$((10 + $1))"
}

# network_in NAMESPACE_FILE < SCRIPT: runs a shell script as root in a network namespace.
network_in() {
    as_root nsenter --net="$1" sh -e
}

network_namespace() {
    touch "$1"
    as_root unshare --net="$1" ip link set lo up
}

# Creates the host's interface for the first unused subnet. The kernel rejects a duplicate
# interface name, so concurrent clusters get different subnets.
network_connect_host() {
    local dir=$1 i
    for ((i = 0; i < 255; i++)); do
        NETWORK=$NETWORK_RANGE.$i
        [ -z "$(ip -4 route show root "$NETWORK.0/24")" ] || continue
        if as_root ip link add "tutti-dev$i" type veth peer name host netns "$dir/router/netns" \
            2>"$dir/router/log"; then
            as_root ip -batch - <<TEXT
address add $NETWORK.1/24 dev tutti-dev$i
link set tutti-dev$i addrgenmode none
link set tutti-dev$i up
TEXT
            return
        fi
        grep -q 'File exists' "$dir/router/log" ||
            die "cannot create a veth interface: $(cat "$dir/router/log")"
    done
    die "no subnet of $NETWORK_RANGE.0.0/16 is free: stop other clusters, or remove routes to it"
}

# Writes the host's proxy settings for containerd. A proxy on a loopback address is reached through
# the router; prints the ports of such proxies, each preceded by a comma.
network_proxies() {
    local file=$1 name value
    local loopback='^([a-z0-9]+://)?([^/]*@)?(localhost|127\.0\.0\.1):([0-9]+)/?$'
    (umask 077 && : >"$file") # a proxy URL can contain a password
    for name in $NETWORK_PROXY_VARIABLES; do
        value=${!name:-}
        if [[ ${name,,} != no_proxy && $value =~ $loopback ]]; then
            value=${BASH_REMATCH[1]}${BASH_REMATCH[2]}$NETWORK.254:${BASH_REMATCH[4]}
            printf ', %s' "${BASH_REMATCH[4]}"
        fi
        [ -z "$value" ] || printf 'export %s=%q\n' "$name" "$value" >>"$file"
    done
}

network_router() {
    local dir=$1 ports=$2
    ports+=$(network_proxies "$dir/router/proxy.env")
    network_in "$dir/router/netns" <<TEXT
echo 1 >/proc/sys/net/ipv4/ip_forward
ip -batch - <<END
link add nodes up type bridge
address add $NETWORK.254/24 dev nodes
link set host master nodes up
tuntap add uplink mode tap
address add $NETWORK_UPLINK.100/24 dev uplink
link set uplink up
route add default via $NETWORK_UPLINK.2
END
nft -f - <<END
table ip router {
    chain to_host {
        type nat hook prerouting priority -100
        ip daddr $NETWORK.254 meta l4proto { tcp, udp } th dport 53 dnat to $NETWORK_UPLINK.3
        ip daddr $NETWORK.254 tcp dport { $ports } dnat to $NETWORK_UPLINK.2
    }
    # Keeps pods away from the host's other loopback services.
    chain protect_host {
        type filter hook forward priority 0
        ct status dnat accept
        ip daddr { $NETWORK_UPLINK.0/24, 0.0.0.0/8 } reject
    }
    chain outbound {
        type nat hook postrouting priority 100
        oifname "uplink" masquerade
    }
}
END
TEXT
    root_spawn "$dir/router/pid" "$dir/router/log" slirp4netns --enable-sandbox --enable-seccomp \
        --cidr "$NETWORK_UPLINK.0/24" --netns-type path "$dir/router/netns" uplink
    local deadline=$((SECONDS + 30))
    until as_root nsenter --net="$dir/router/netns" ip link show uplink | grep -q LOWER_UP; do
        [ -n "$(network_uplink_pid "$dir")" ] && [ "$SECONDS" -lt "$deadline" ] ||
            die "slirp4netns did not start: see $dir/router/log: $(tail -n 3 "$dir/router/log")"
        sleep 0.02
    done
}

# A node shares /etc/resolv.conf with the host, so queries for a loopback resolver, such as
# systemd-resolved, are redirected to the host's.
network_node() {
    local dir=$1 name=n$2
    mkdir -p "$dir/$name"
    network_namespace "$dir/$name/netns"
    as_root nsenter --net="$dir/router/netns" ip link add "$name" master nodes up \
        type veth peer name eth0 netns "$dir/$name/netns"
    network_in "$dir/$name/netns" <<TEXT
ip -batch - <<END
address add $(network_node_address "$2")/24 dev eth0
link set eth0 up
route add default via $NETWORK.254
END
echo 1 >/proc/sys/net/ipv4/conf/eth0/route_localnet
nft -f - <<END
table ip resolver {
    chain to_router {
        type nat hook output priority -110
        ip daddr 127.0.0.0/8 meta l4proto { tcp, udp } th dport 53 dnat to $NETWORK.254
    }
    chain from_loopback {
        type nat hook postrouting priority 90
        oifname "eth0" ip saddr 127.0.0.0/8 masquerade
    }
}
END
TEXT
    {
        echo '#!/bin/bash'
        printf '. %q\n' "$dir/router/proxy.env"
        printf 'exec nsenter --net=%q "$@"\n' "$dir/$name/netns"
    } >"$dir/$name/enter"
    chmod 755 "$dir/$name/enter"
}

network_start() {
    local dir=$1 count=$2 ports=$3 i
    [ -c /dev/net/tun ] || die "nodes need /dev/net/tun: run modprobe tun, or use --agents 0"
    mkdir -p "$dir/router"
    network_namespace "$dir/router/netns"
    network_connect_host "$dir"
    network_router "$dir" "$ports"
    for ((i = 1; i <= count; i++)); do network_node "$dir" "$i"; done
}

# Prints the PID of this cluster's slirp4netns, if it is running.
network_uplink_pid() {
    local pid
    pid=$(cat "$1/router/pid" 2>/dev/null) || return 0
    [ -n "$pid" ] || return 0
    ! grep -qxF -- "$1/router/netns" <<<"$(process_arguments "$pid")" || echo "$pid"
}

network_stop() {
    local dir=$1 pid file
    [ -d "$dir/router" ] || return 0
    pid=$(network_uplink_pid "$dir")
    [ -z "$pid" ] || signal KILL "$pid" || true
    # The kernel destroys a namespace asynchronously, so remove the host's interface explicitly.
    as_root nsenter --net="$dir/router/netns" ip link delete host 2>/dev/null || true
    for file in "$dir"/*/netns; do
        as_root umount -l "$file" 2>/dev/null || true
        rm -f "$file"
    done
    rm -f "$dir/router/pid" "$dir/router/proxy.env"
}
