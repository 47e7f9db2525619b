# ./dev cluster: a local cluster below one directory, without examples.
#
#   DIR/cluster.json       names, ids, pids, addresses, logs
#   DIR/admin.kubeconfig   for kubectl and tuttictl; also ca.crt, admin.crt, admin.key
#   DIR/aws.env            for `aws stepfunctions`, after sourcing it
#   DIR/env                sets KUBECONFIG, PATH, CLUSTER_DIR and NODE_IP (of n1), after sourcing it
#   DIR/<name>/run         starts that process again in the foreground, with its data
#   DIR/<name>/pid, log    written by run
#   DIR/<node>/enter       runs a command in that node's network namespace, as root
# Servers listen on the host's 127.0.0.1; tools/network.sh connects the nodes.
# Uses the executables in $TUTTI_BUILD, or builds them first if it is unset.
# Ports: API base+1…, peers base+101…, agents base+201…, Step Functions API base+51….

source tools/containerd.sh
source tools/image.sh
source tools/network.sh

CLUSTER_READY_S=60
PROGRAMS=$(realpath -m "${TUTTI_BUILD:-build}")

cluster_usage() {
    cat >&2 <<'TEXT'
usage: ./dev cluster start --dir DIR --servers N --agents M [--base-port P]
                   [--providers DIR] [--egress HOSTS] [--store-limit SIZE]
                   [--provider-allow SOURCES] [--provider-mirror DIR] [--clock FILE]
                   [--advertise loopback|router]
       ./dev cluster stop --dir DIR
TEXT
    exit 2
}

# cluster_clock FILE: sets CLOCK to a command prefix that adds the offset in FILE, such as +3600, to
# a program's wall clock. The program follows changes of the file.
cluster_clock() {
    local library=(/usr/lib/*/faketime/libfaketimeMT.so.1)
    [ -e "${library[0]}" ] || die "--clock needs the package faketime"
    CLOCK=(env "LD_PRELOAD=${library[0]}" "FAKETIME_TIMESTAMP_FILE=$(realpath "$1")"
        FAKETIME_NO_CACHE=1 FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1)
}

# Sets DIR, SERVERS, AGENTS, BASE_PORT, PROVIDERS, EGRESS, STORE_LIMIT, PROVIDER_OPTIONS, CLOCK and
# ADVERTISE.
cluster_options() {
    DIR='' SERVERS=3 AGENTS=0 BASE_PORT=16440 PROVIDERS='' EGRESS='' STORE_LIMIT=''
    PROVIDER_OPTIONS=() CLOCK=() ADVERTISE=loopback
    while [ $# -gt 0 ]; do
        [ $# -ge 2 ] || cluster_usage
        case $1 in
        --dir) DIR=$2 ;;
        --servers) SERVERS=$2 ;;
        --agents) AGENTS=$2 ;;
        --base-port) BASE_PORT=$2 ;;
        --providers) PROVIDERS=$(realpath "$2") ;;
        --provider-allow) PROVIDER_OPTIONS+=("$1" "$2") ;;
        --provider-mirror) PROVIDER_OPTIONS+=("$1" "$(realpath "$2")") ;;
        --advertise) ADVERTISE=$2 ;;
        --egress) EGRESS=$2 ;;
        --clock) cluster_clock "$2" ;;
        --store-limit) STORE_LIMIT=$2 ;;
        *) cluster_usage ;;
        esac
        shift 2
    done
    [ -n "$DIR" ] || cluster_usage
    [ -z "$PROVIDERS" ] || PROVIDER_OPTIONS+=(--providers "$PROVIDERS")
    [ ${#PROVIDER_OPTIONS[@]} = 0 ] || PROVIDER_OPTIONS+=(--provider-sandbox best-effort)
    local number
    for number in "$SERVERS" "$AGENTS" "$BASE_PORT"; do
        [[ $number =~ ^(0|[1-9][0-9]{0,4})$ ]] || usage_error "'$number' is not a whole number"
    done
    [ "$SERVERS" -ge 1 ] && [ "$SERVERS" -le 9 ] || usage_error "--servers: 1 to 9"
    [ "$AGENTS" -le 9 ] || usage_error "--agents: at most 9"
    [[ $ADVERTISE == loopback || ($ADVERTISE == router && $AGENTS -gt 0) ]] ||
        usage_error "--advertise: loopback, or router if the cluster has agents"
    [ "$BASE_PORT" -ge 1024 ] && [ "$BASE_PORT" -le 65000 ] ||
        usage_error "--base-port: 1024 to 65000"
}

cluster_pki() {
    local pki=$DIR/pki i
    "$PROGRAMS/tuttictl" pki init --dir "$pki" --cluster tutti-local >/dev/null
    for ((i = 1; i <= SERVERS; i++)); do
        "$PROGRAMS/tuttictl" pki issue --dir "$pki" server "s$i" --hours 8760 \
            ${NETWORK:+--hosts "localhost,127.0.0.1,$NETWORK.254"} >/dev/null
    done
    for ((i = 1; i <= AGENTS; i++)); do
        "$PROGRAMS/tuttictl" pki issue --dir "$pki" agent "n$i" --hours 8760 >/dev/null
    done
    "$PROGRAMS/tuttictl" pki issue --dir "$pki" --out "$DIR" user admin --groups tutti:admins \
        >/dev/null
    cp "$pki/ca.crt" "$DIR/ca.crt"
}

cluster_kubeconfig() {
    local path=$DIR/admin.kubeconfig i
    (
        umask 077
        cat >"$path" <<TEXT
apiVersion: v1
kind: Config
clusters:
- name: tutti-local
  cluster:
    server: https://127.0.0.1:$((BASE_PORT + 1))
    certificate-authority: $DIR/ca.crt
    extensions:
    - name: tutti
      extension:
        servers:
$(for ((i = 1; i <= SERVERS; i++)); do echo "        - https://127.0.0.1:$((BASE_PORT + i))"; done)
users:
- name: admin
  user:
    client-certificate: $DIR/admin.crt
    client-key: $DIR/admin.key
contexts:
- name: admin@tutti-local
  context:
    cluster: tutti-local
    user: admin
current-context: admin@tutti-local
TEXT
    )
}

# cluster_program NAME COMMAND...: writes DIR/NAME/run, which records its PID and executes COMMAND,
# as root for an agent.
cluster_program() {
    local name=$1 word
    shift
    mkdir -p "$DIR/$name"
    {
        echo '#!/bin/sh'
        # shellcheck disable=SC2016 # expanded by the script
        [[ $name != n* ]] || echo '[ "$(id -u)" -eq 0 ] || exec sudo "$0"'
        printf 'echo $$ >%q\n' "$DIR/$name/pid"
        printf 'exec'
        for word in "$@"; do printf ' %q' "$word"; done
        printf ' "$@"\n'
    } >"$DIR/$name/run"
    chmod 755 "$DIR/$name/run"
}

cluster_write_servers() {
    local i list='' pki=$DIR/pki router=''
    [ "$ADVERTISE" = loopback ] || router=$NETWORK.254
    for ((i = 1; i <= SERVERS; i++)); do
        list+="${list:+,}s$i=127.0.0.1:$((BASE_PORT + 100 + i))"
    done
    for ((i = 1; i <= SERVERS; i++)); do
        cluster_program "s$i" "${CLOCK[@]}" "$PROGRAMS/tuttid" server --name "s$i" \
            --data-dir "$DIR/s$i/data" --api-listen "127.0.0.1:$((BASE_PORT + i))" \
            ${router:+--api-advertise "$router:$((BASE_PORT + i))"} \
            --workflow-listen "127.0.0.1:$((BASE_PORT + 50 + i))" \
            --peer-listen "127.0.0.1:$((BASE_PORT + 100 + i))" --cert "$pki/s$i.crt" \
            --key "$pki/s$i.key" --ca "$pki/ca.crt" --ca-key "$pki/ca.key" \
            --encryption-key "$pki/seal.key" "${PROVIDER_OPTIONS[@]}" \
            ${STORE_LIMIT:+--store-limit "$STORE_LIMIT" --namespace-store-limit "$STORE_LIMIT"} \
            ${EGRESS:+--egress "$EGRESS"} --bootstrap "$list"
    done
}

# Prints the URLs at which the nodes reach the servers.
cluster_server_urls() {
    local i urls=''
    for ((i = 1; i <= SERVERS; i++)); do
        urls+="${urls:+,}https://$NETWORK.254:$((BASE_PORT + i))"
    done
    echo "$urls"
}

# cluster_start_runtime NAME: starts the node's containerd and imports the images.
cluster_start_runtime() {
    local socket
    socket=$(containerd_start "$DIR/$1/containerd" "$1" "$DIR/$1/enter")
    image_import "$socket"
}

cluster_write_agents() {
    local i
    for ((i = 1; i <= AGENTS; i++)); do
        cluster_program "n$i" "$DIR/n$i/enter" "${CLOCK[@]}" "$PROGRAMS/tuttid" agent --name "n$i" \
            --server "$(cluster_server_urls)" --cert "$DIR/pki/n$i.crt" \
            --key "$DIR/pki/n$i.key" --ca "$DIR/pki/ca.crt" --data-dir "$DIR/n$i/data" \
            --runtime-endpoint "$DIR/n$i/containerd/n$i/c.sock" \
            --listen "$(network_node_address "$i"):$((BASE_PORT + 200 + i))"
    done
}

# cluster_spawn NAME: starts the process in a new session, so that it outlives this command.
cluster_spawn() {
    local tries=0 starter=()
    rm -f "$DIR/$1/pid"
    [[ $1 != n* ]] || starter=(as_root)
    "${starter[@]}" setsid --fork "$DIR/$1/run" >>"$DIR/$1/log" 2>&1 </dev/null
    until [ -s "$DIR/$1/pid" ]; do
        tries=$((tries + 1))
        [ "$tries" -lt 200 ] || die "$1 did not start: see $DIR/$1/log"
        sleep 0.01
    done
}

cluster_curl() {
    curl -fsS --max-time 2 --cacert "$DIR/ca.crt" --cert "$DIR/admin.crt" --key "$DIR/admin.key" \
        "$@"
}

cluster_wait_ready() {
    local i deadline=$((SECONDS + CLUSTER_READY_S))
    for ((i = 1; i <= SERVERS; i++)); do
        until cluster_curl "https://127.0.0.1:$((BASE_PORT + i))/api/v1/namespaces/default" \
            >/dev/null 2>&1; do
            cluster_runs "$(cat "$DIR/s$i/pid")" || die "s$i exited: see $DIR/s$i/log"
            [ "$SECONDS" -lt "$deadline" ] || die "s$i is not ready: see $DIR/s$i/log"
            sleep 0.02
        done
    done
}

# Waits for all nodes; otherwise the first Deployment would be scheduled on the fastest one only.
cluster_wait_nodes() {
    local i
    for ((i = 1; i <= AGENTS; i++)); do
        "$PROGRAMS/tuttictl" wait "node/n$i" --for=create --kubeconfig "$DIR/admin.kubeconfig" \
            --timeout "${CLUSTER_READY_S}s" >/dev/null &&
            "$PROGRAMS/tuttictl" wait "node/n$i" --for=condition=Ready \
                --kubeconfig "$DIR/admin.kubeconfig" --timeout "${CLUSTER_READY_S}s" >/dev/null ||
            die "node n$i is not ready: see $DIR/n$i/log"
    done
}

# Signed requests authenticate as the ServiceAccount aws, which can edit the default namespace.
# That gives the namespace a tenant, so local name servers and machines must be allowed.
cluster_aws() {
    local as_admin=(--kubeconfig "$DIR/admin.kubeconfig")
    "$PROGRAMS/tuttictl" apply "${as_admin[@]}" -f - >/dev/null <<'TEXT'
apiVersion: v1
kind: Namespace
metadata:
  name: default
  annotations: {tutti.dev/allowed-networks: 'public,private,127.0.0.0/8,::1/128'}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: aws, namespace: default}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: aws, namespace: default}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{kind: ServiceAccount, name: aws, namespace: default}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: aws-worker, namespace: default}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "tutti:worker"}
subjects: [{kind: ServiceAccount, name: aws, namespace: default}]
TEXT
    (
        umask 077
        {
            "$PROGRAMS/tuttictl" access-key create aws "${as_admin[@]}" --namespace default
            echo "export AWS_REGION=us-east-1"
            echo "export AWS_DEFAULT_REGION=us-east-1"
            printf 'export AWS_CA_BUNDLE=%q\n' "$DIR/ca.crt"
            echo "export AWS_ENDPOINT_URL_SFN=https://127.0.0.1:$((BASE_PORT + 51))"
            echo "export AWS_ENDPOINT_URL_EVENTBRIDGE=https://127.0.0.1:$((BASE_PORT + 51))"
            echo "export AWS_DISABLE_HOST_PREFIX_INJECTION=true" # no sync-127.0.0.1
        } >"$DIR/aws.env"
    )
}

cluster_env() {
    {
        printf 'export CLUSTER_DIR=%q\n' "$DIR"
        printf 'export KUBECONFIG=%q\n' "$DIR/admin.kubeconfig"
        # shellcheck disable=SC2016 # expanded by the user's shell
        printf 'export PATH=%q:"$PATH"\n' "$PROGRAMS"
        if [ "$AGENTS" -gt 0 ]; then
            echo "export NODE_IP=$(network_node_address 1)"
            # shellcheck disable=SC2016 # for the user's shell; a proxy cannot reach the cluster
            echo 'export no_proxy=${no_proxy:-${NO_PROXY:-localhost}},127.0.0.1,$NODE_IP'
            # shellcheck disable=SC2016
            echo 'export NO_PROXY=$no_proxy'
        fi
    } >"$DIR/env"
}

cluster_json() {
    local i
    {
        printf '{"servers": ['
        for ((i = 1; i <= SERVERS; i++)); do
            [ "$i" -eq 1 ] || printf ', '
            printf '{"name": "s%d", "id": %d, "pid": %d, "api": "127.0.0.1:%d", ' "$i" "$i" \
                "$(cat "$DIR/s$i/pid")" $((BASE_PORT + i))
            printf '"peer": "127.0.0.1:%d", "data_dir": "%s", "log": "%s"}' \
                $((BASE_PORT + 100 + i)) "$DIR/s$i/data" "$DIR/s$i/log"
        done
        printf '], "agents": ['
        for ((i = 1; i <= AGENTS; i++)); do
            [ "$i" -eq 1 ] || printf ', '
            printf '{"name": "n%d", "pid": %d, "address": "%s", "log": "%s"}' "$i" \
                "$(cat "$DIR/n$i/pid")" "$(network_node_address "$i")" "$DIR/n$i/log"
        done
        printf ']}\n'
    } >"$DIR/cluster.json.tmp"
    mv "$DIR/cluster.json.tmp" "$DIR/cluster.json"
}

cluster_start() {
    cluster_options "$@"
    mkdir -p "$DIR"
    DIR=$(cd "$DIR" && pwd -P)
    [ ! -e "$DIR/cluster.json" ] ||
        die "$DIR already contains a cluster; stop it with ./dev cluster stop --dir $DIR"
    [ ! -e "$DIR/pki" ] ||
        die "$DIR contains a stopped cluster: remove it, or restart its servers with $DIR/s*/run"
    need build run
    if [ -z "${TUTTI_BUILD:-}" ]; then
        source tools/build.sh
        dev_build
    fi
    trap cluster_abort EXIT
    cluster_launch
    trap - EXIT
    log "started $SERVERS servers and $AGENTS agents; KUBECONFIG=$DIR/admin.kubeconfig"
}

cluster_launch() {
    local i job runtimes=()
    NETWORK=''
    [ "$AGENTS" -eq 0 ] ||
        network_start "$DIR" "$AGENTS" "$((BASE_PORT + 1))-$((BASE_PORT + SERVERS))"
    for ((i = 1; i <= AGENTS; i++)); do
        cluster_start_runtime "n$i" &
        runtimes+=($!)
    done
    cluster_pki
    cluster_kubeconfig
    cluster_write_servers
    cluster_write_agents
    for ((i = 1; i <= SERVERS; i++)); do cluster_spawn "s$i"; done
    cluster_wait_ready
    cluster_aws
    for job in "${runtimes[@]}"; do wait "$job" || die "a container runtime did not start"; done
    for ((i = 1; i <= AGENTS; i++)); do cluster_spawn "n$i"; done
    cluster_wait_nodes
    cluster_env
    cluster_json
}

# Stops what a failed or interrupted start has created. Keeps the logs.
cluster_abort() {
    trap '' INT TERM HUP
    wait # for runtimes that are still starting
    cluster_stop --dir "$DIR"
    exit 1
}

# Treats a zombie as exited, because init may be slow to reap it.
cluster_runs() {
    local state
    state=$(sed -n 's/^State:\t\(.\).*/\1/p' "/proc/$1/status" 2>/dev/null) || return 1
    [ -n "$state" ] && [ "$state" != Z ]
}

# Stops the process in DIR/NAME/pid unless the PID has been reused.
cluster_end() {
    local name=$1 pid tries=0
    pid=$(cat "$DIR/$name/pid" 2>/dev/null) || return 0
    { tr '\0' '\n' <"/proc/$pid/cmdline"; } 2>/dev/null | grep -qx -- "$name" || return 0
    signal TERM "$pid" || return 0
    while cluster_runs "$pid"; do
        tries=$((tries + 1))
        [ "$tries" -ne 500 ] || signal KILL "$pid" || true
        [ "$tries" -lt 700 ] || die "$name ($pid) cannot be stopped"
        sleep 0.02
    done
}

# cluster_stop_runtime NAME: stops the node's containers and containerd. A containerd that was
# killed is restarted first, because only it can remove the containers' control groups.
cluster_stop_runtime() {
    local dir=$DIR/$1/containerd
    [ -z "$(containerd_shims "$dir/$1")" ] ||
        containerd_start "$dir" "$1" "$DIR/$1/enter" >/dev/null || true
    containerd_stop "$dir" "$1"
}

cluster_stop() {
    cluster_options "$@"
    [ -d "$DIR" ] || die "$DIR does not exist"
    DIR=$(cd "$DIR" && pwd -P)
    local path name stopping=()
    # Agents first: what they run is stopped with their containerd.
    for path in "$DIR"/n[0-9]/pid; do
        [ -e "$path" ] || continue
        name=$(basename "$(dirname "$path")")
        cluster_end "$name"
    done
    for path in "$DIR"/n[0-9]/containerd; do
        [ -e "$path" ] || continue
        cluster_stop_runtime "$(basename "$(dirname "$path")")" &
        stopping+=($!)
    done
    [ ${#stopping[@]} -eq 0 ] || { wait "${stopping[@]}" && containerd_clear_host; } || true
    ingress_stop "$DIR"
    network_stop "$DIR"
    # Pod Secrets are separate mounts, which outlive the agent.
    containerd_unmount "$DIR"
    for path in "$DIR"/s[0-9]/pid; do
        [ -e "$path" ] || continue
        cluster_end "$(basename "$(dirname "$path")")"
    done
    rm -f "$DIR/cluster.json"
    log "stopped the cluster in $DIR"
}

dev_cluster() {
    local command=${1:-}
    [ $# -eq 0 ] || shift
    case $command in
    start) cluster_start "$@" ;;
    stop) cluster_stop "$@" ;;
    *) cluster_usage ;;
    esac
}
