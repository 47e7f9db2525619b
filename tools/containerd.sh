# One containerd per agent, with all its state below one directory. Sourced, never run.
#
#   containerd_start DIR NAME [WRAPPER]   starts it (or finds it running) and prints the path of its
#                                         socket; WRAPPER is a program that executes its arguments
#   containerd_stop DIR NAME              stops it with everything it runs; leaves no shim or mount
#
# Files: DIR/NAME/{config.toml,root,state,c.sock,containerd.log,containerd.pid}. DIR must be short:
# it contains the shim sockets, and a socket path is limited to 107 bytes. containerd runs as root,
# through sudo if necessary.

# Prints the runtime for pods without a RuntimeClass. crun is faster, but does not support hybrid
# cgroup hierarchies.
containerd_handler() {
    if command -v crun >/dev/null &&
        [ "$(stat -f -c %T /sys/fs/cgroup/unified 2>/dev/null)" != cgroup2fs ]; then
        echo crun
    else
        echo runc
    fi
}

containerd_config() {
    local dir=$1
    cat <<TOML
version = 2
root = "$dir/root"
state = "$dir/state"
oom_score = 0
disabled_plugins = [
  "io.containerd.snapshotter.v1.aufs",
  "io.containerd.snapshotter.v1.btrfs",
  "io.containerd.snapshotter.v1.devmapper",
  "io.containerd.snapshotter.v1.zfs",
  "io.containerd.tracing.processor.v1.otlp",
  "io.containerd.internal.v1.tracing",
]
[grpc]
  address = "$dir/c.sock"
[ttrpc]
  address = "$dir/t.sock"
[plugins."io.containerd.internal.v1.opt"]
  path = "$dir/opt"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "tutti.local/sys:pause"
  disable_apparmor = true
  restrict_oom_score_adj = true
  stream_server_address = "127.0.0.1"
  stream_server_port = "0"
  netns_mounts_under_state_dir = true
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "$dir/cni"
    conf_dir = "$dir/cni.d"
  [plugins."io.containerd.grpc.v1.cri".registry]
    config_path = "$dir/certs.d"
  [plugins."io.containerd.grpc.v1.cri".containerd]
    default_runtime_name = "$(containerd_handler)"
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.crun]
    runtime_type = "io.containerd.runc.v2"
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.crun.options]
    BinaryName = "/usr/bin/crun"
TOML
}

# Prints the PID of this directory's containerd, if it is running.
containerd_pid() {
    local dir=$1 pid
    pid=$(cat "$dir/containerd.pid" 2>/dev/null) || return 1
    [ -n "$pid" ] || return 1
    [[ $(process_arguments "$pid") == *"$dir/config.toml"* ]] || return 1
    printf '%s\n' "$pid"
}

# ctr DIR SECONDS ARGUMENTS...
containerd_ctr() {
    local dir=$1 limit_s=$2
    shift 2
    as_root timeout "$limit_s" ctr -a "$dir/c.sock" "$@"
}

containerd_answers() {
    containerd_ctr "$1" 5 version >/dev/null 2>&1
}

containerd_start() {
    local dir=$1/$2 i
    mkdir -p "$dir/cni.d" "$dir/certs.d"
    chmod 0711 "$dir"
    if ! containerd_pid "$dir" >/dev/null; then
        rm -f "$dir/c.sock" "$dir/t.sock"
        containerd_config "$dir" >"$dir/config.toml"
        root_spawn "$dir/containerd.pid" "$dir/containerd.log" \
            "${@:3}" containerd --config "$dir/config.toml" --log-level warn
    fi
    for ((i = 0; i < 150; i++)); do
        if containerd_answers "$dir"; then
            printf '%s\n' "$dir/c.sock"
            return 0
        fi
        containerd_pid "$dir" >/dev/null || break
        sleep 0.2
    done
    log "containerd is not responding, see $dir/containerd.log:"
    tail -5 "$dir/containerd.log" >&2
    return 1
}

# Removes all tasks and containers, so that no shim outlives containerd.
containerd_clear() {
    local dir=$1 ids
    ids=$(containerd_ctr "$dir" 10 -n k8s.io tasks ls -q 2>/dev/null) || ids=
    # shellcheck disable=SC2086 # one word per id
    [ -z "$ids" ] || containerd_ctr "$dir" 60 -n k8s.io tasks rm -f $ids >/dev/null 2>&1 || true
    ids=$(containerd_ctr "$dir" 10 -n k8s.io containers ls -q 2>/dev/null) || ids=
    # shellcheck disable=SC2086 # one word per id
    [ -z "$ids" ] || containerd_ctr "$dir" 60 -n k8s.io containers rm $ids >/dev/null 2>&1 || true
    # The CNI library caches the result of each sandbox in a fixed directory.
    # shellcheck disable=SC2016,SC2086 # expanded by the inner shell; one word per id
    as_root sh -c 'for id; do rm -f /var/lib/cni/results/*-"$id"-*; done' sh $ids
}

# Removes the empty directories and control groups that all containerd instances share, unless
# another instance is running.
containerd_clear_host() {
    ! pgrep --runstates D,R,S,T -x containerd >/dev/null || return 0
    as_root rmdir /sys/fs/cgroup/{,*/}k8s.io{/ns-*/pod-*,/ns-*,} /var/lib/cni{/results,} \
        /run/containerd{/runc/k8s.io,/runc,/s,/fifo,} 2>/dev/null || true
}

# Prints the PIDs of the shims whose command line contains this containerd's socket.
containerd_shims() {
    pgrep -a containerd-shim |
        awk -v socket=" $1/c.sock " 'index($0 " ", socket) {print $1}' || true
}

# ingress_stop DIR: stops the HAProxy processes of the agents below DIR, which outlive their agents.
ingress_stop() {
    local pid
    for pid in $(pgrep -a haproxy | awk -v start=" -f $1/" 'index($0, start) {print $1}'); do
        signal KILL "$pid" || true
    done
}

# Treats a zombie as exited, because init may be slow to reap it.
containerd_wait_gone() {
    local pid=$1 i state
    for ((i = 0; i < 200; i++)); do
        state=$(sed -n 's/^State:\t\(.\).*/\1/p' "/proc/$pid/status" 2>/dev/null) || return 0
        [ -n "$state" ] && [ "$state" != Z ] || return 0
        sleep 0.05
    done
    return 1
}

containerd_unmount() {
    local dir=$1 mounted
    while read -r mounted; do
        as_root umount -l "$mounted" 2>/dev/null </dev/null || true
    done < <(awk -v dir="$dir/" 'index($2, dir) == 1 {print $2}' /proc/mounts | sort -r)
}

containerd_stop() {
    local dir=$1/$2 pid
    if pid=$(containerd_pid "$dir"); then
        ! containerd_answers "$dir" || containerd_clear "$dir"
        signal TERM "$pid" || true
        containerd_wait_gone "$pid" || signal KILL "$pid" || true
    fi
    for pid in $(containerd_shims "$dir"); do
        # A remaining shim has containers that containerd could not stop; kill those first.
        as_root pkill -9 -P "$pid" 2>/dev/null || true
        signal KILL "$pid" || true
    done
    containerd_unmount "$dir"
    rm -f "$dir/containerd.pid" "$dir/c.sock" "$dir/t.sock"
}
