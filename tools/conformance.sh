# ./dev conformance: runs Kubernetes' end-to-end tests against a cluster of ./dev cluster.
#
# Ginkgo distributes the tests over parallel processes and runs those marked Serial afterwards. The
# nodes pull stand-ins for the tests' images from a registry on the host. ADR 0451 gives the
# reasons.

source tools/cluster.sh
source tools/conformance_images.sh

E2E_RELEASE=32.13 # Kubernetes 1.x; its libraries are versioned 0.x
E2E_CACHE=${TUTTI_E2E_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/tutti-conformance}
E2E_NOT_OTHER='\[(Conformance|Slow|Serial|Disruptive)\]|\[(Feature|Driver):'
E2E_NOT_OTHER+='|CSI Mock|NFS|PersistentVolumes-(local|expansion)'

conformance_usage() {
    cat >&2 <<'TEXT'
usage: ./dev conformance [OPTIONS]

  --suite NAME     conformance (default): the tests marked [Conformance]
                   other: those that are not marked Conformance, Feature, Slow, Serial, Disruptive
                   or Driver, and need no CSI driver, NFS or local volumes
  --focus REGEX    run only the suite's tests whose name matches
  --skip REGEX     omit the tests whose name matches
  --failed         run only the tests that have failed or not finished according to results.tsv
  --list           print the names of the selected tests instead of running them
  --jobs N         parallel test processes (default: 16)
  --timeout TIME   stop the run after this time (default: 3h)
  --results DIR    directory of results.tsv and the logs (default: build/conformance/SUITE)
  --base-port P    first port of the cluster (default: 17440)

The first run builds the suite with Go, which takes 10 to 30 minutes on two cores.
TUTTI_BUILD names a directory with tutti's executables, and TUTTI_E2E_CACHE one for the suite.
TEXT
    exit 2
}

conformance_options() {
    SUITE=conformance SELECTION=() IS_LIST='' JOBS=16 TIMEOUT=3h RESULTS='' E2E_PORT=17440
    while [ $# -gt 0 ]; do
        case $1:$# in
        --failed:*) SELECTION+=("$1") && shift && continue ;;
        --list:*) IS_LIST=1 && shift && continue ;;
        *:1) conformance_usage ;;
        --suite:*) SUITE=$2 ;;
        --focus:* | --skip:*) SELECTION+=("$1=$2") ;;
        --jobs:*) JOBS=$2 ;;
        --timeout:*) TIMEOUT=$2 ;;
        --results:*) RESULTS=$2 ;;
        --base-port:*) E2E_PORT=$2 ;;
        *) conformance_usage ;;
        esac
        shift 2
    done
    case $SUITE in
    conformance) SUITE_FILTER='--ginkgo.focus=\[Conformance\]' ;;
    other) SUITE_FILTER=--ginkgo.skip=$E2E_NOT_OTHER ;;
    *) conformance_usage ;;
    esac
    RESULTS=$(realpath -m "${RESULTS:-build/conformance/$SUITE}")
}

# Copies the module k8s.io/kubernetes to $E2E_CACHE/src. Its go.mod refers to staging directories
# that the module lacks, so each is replaced with the closest published version.
conformance_fetch() (
    local work=$E2E_CACHE/src.partial module version
    rm -rf "$work"
    cd "$E2E_CACHE"
    go mod download "k8s.io/kubernetes@v1.$E2E_RELEASE"
    cp -r --no-preserve=mode "$(go env GOMODCACHE)/k8s.io/kubernetes@v1.$E2E_RELEASE" "$work"
    rm -rf "$work"/{vendor,go.work,go.work.sum}
    for module in $(grep -oP '=> \./staging/src/\K\S+' "$work/go.mod"); do
        case $module in
        */sample-cli-plugin | */sample-controller)
            go mod edit -dropreplace "$module" -droprequire "$module" "$work/go.mod"
            ;;
        *)
            version=$(go list -m -f '{{.Version}}' "$module@<=v0.$E2E_RELEASE")
            go mod edit -replace "$module=$module@$version" "$work/go.mod"
            ;;
        esac
    done
    mv "$work" "$E2E_CACHE/src"
)

# conformance_compile PROGRAM PACKAGE GO-COMMAND...: builds a program unless the cache has it.
# Optimisation would double the build time, and the tests mostly wait.
conformance_compile() {
    [ ! -x "$E2E_CACHE/$1" ] || return 0
    log "compiling $1"
    GOFLAGS=-mod=mod GOWORK=off CGO_ENABLED=0 go -C "$E2E_CACHE/src" "${@:3}" \
        -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' -o "$E2E_CACHE/$1" "$2"
}

conformance_build() {
    mkdir -p "$E2E_CACHE"
    command -v go >/dev/null || die "the suite needs Go 1.23 or later on the PATH"
    [ -d "$E2E_CACHE/src" ] || conformance_fetch
    conformance_compile e2e.test ./test/e2e test -c -vet=off
    conformance_compile ginkgo github.com/onsi/ginkgo/v2/ginkgo build
    conformance_compile agnhost ./test/images/agnhost build
    conformance_compile regression-issue-74839 ./test/images/regression-issue-74839 build
    conformance_compile sample-apiserver k8s.io/sample-apiserver build
}

# Writes the names of the selected tests to $RESULTS/selected.
conformance_select() {
    local names
    names=$E2E_CACHE/names-$(cksum <<<"$E2E_RELEASE $SUITE_FILTER" | cut -d' ' -f1).json
    if [ ! -s "$names" ]; then
        "$E2E_CACHE/e2e.test" --ginkgo.dry-run "$SUITE_FILTER" --ginkgo.json-report="$names.$$" \
            >/dev/null
        mv "$names.$$" "$names"
    fi
    python3 tools/conformance_results.py select "$RESULTS" "$names" "${SELECTION[@]}"
}

conformance_stop() {
    trap '' INT TERM HUP
    [ -z "$REGISTRY_PID" ] || kill "$REGISTRY_PID" || true
    local log
    [ ! -e "$E2E_DIR/cluster.json" ] || ./dev cluster stop --dir "$E2E_DIR"
    for log in "$E2E_DIR"/*/log; do
        [ ! -e "$log" ] || cp "$log" "$RESULTS/$(basename "$(dirname "$log")").log"
    done
    as_root rm -rf --one-file-system "$E2E_DIR"
}

# Starts the cluster and the registry, and makes every node pull from that registry.
conformance_start() {
    local node host url
    E2E_DIR=$(mktemp -d /tmp/tutti-e2e.XXXX) REGISTRY_PID='' # socket paths must be short
    chmod 755 "$E2E_DIR"
    trap conformance_stop EXIT
    # The Endpoints of the Service "kubernetes" cannot list a loopback address.
    ./dev cluster start --dir "$E2E_DIR" --servers 1 --agents 2 --base-port "$E2E_PORT" \
        --advertise router
    source "$E2E_DIR/env"
    export KUBECACHEDIR=$E2E_DIR/kubectl
    # One test sends kubectl through a proxy, which Go never uses for a loopback address.
    sed -i -e '/ server: /i\    tls-server-name: localhost' -e '/ server: /s/127.0.0.1/0.0.0.0/' \
        "$KUBECONFIG"
    url=http://${NODE_IP%.*}.1:$((E2E_PORT + 300))
    python3 tools/conformance_registry.py "$E2E_IMAGES" "$url" 2>"$RESULTS/registry.log" &
    REGISTRY_PID=$!
    for node in n1 n2; do
        for host in registry.k8s.io gcr.io docker.io; do
            host=$E2E_DIR/$node/containerd/$node/certs.d/$host
            mkdir -p "$host"
            printf 'server = "%s"\n[host."%s"]\n' "$url" "$url" >"$host/hosts.toml"
        done
    done
    curl -fsS --retry 30 --retry-delay 1 --retry-connrefused -o /dev/null "$url/v2/" 2>/dev/null ||
        die "the registry did not start: see $RESULTS/registry.log"
}

conformance_run() {
    local focus count
    focus=$(python3 tools/conformance_results.py focus "$RESULTS")
    count=$(wc -l <"$RESULTS/selected")
    log "running $count tests; the output is in $RESULTS/ginkgo.log"
    rm -f "$RESULTS/report.json"
    [ "$JOBS" -le "$count" ] || JOBS=$count
    # The report determines the result. An interrupted Ginkgo still writes it.
    trap : INT
    "$E2E_CACHE/ginkgo" --procs="$JOBS" --timeout="$TIMEOUT" --grace-period=5s --no-color -v \
        --silence-skips --output-dir="$RESULTS" --json-report=report.json --focus="$focus" \
        "$E2E_CACHE/e2e.test" -- --provider=skeleton --kubeconfig="$KUBECONFIG" \
        --kubectl-path="$(realpath "$(command -v kubectl)")" --disable-log-dump \
        >"$RESULTS/ginkgo.log" 2>&1 || true
    [ -s "$RESULTS/report.json" ] || die "the suite wrote no report: see $RESULTS/ginkgo.log"
    python3 tools/conformance_results.py record "$RESULTS"
}

dev_conformance() {
    conformance_options "$@"
    need build run conformance
    need_idle bench etcd etcd
    conformance_build
    mkdir -p "$RESULTS"
    conformance_select
    if [ -n "$IS_LIST" ]; then
        cat "$RESULTS/selected"
        return
    fi
    # shellcheck disable=SC2086 # one word per variable; everything that follows is local
    unset $NETWORK_PROXY_VARIABLES
    conformance_images
    conformance_start
    conformance_run
}
