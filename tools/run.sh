# ./dev run: three servers and two agents with the example Stack applied.
# Uses the executables in $TUTTI_BUILD, or builds them first if it is unset.

RUN_DIR=${TUTTI_RUN_DIR:-${HOME:-~}/.local/state/tutti/run}
RUN_EXAMPLE=docs/examples/guestbook/guestbook.yaml
RUN_ROLLOUT_S=120

run_next_steps() {
    cat <<TEXT

The example is running at http://$NODE_IP:30080/ ($RUN_EXAMPLE).

Set up this shell, then try:
  source $RUN_DIR/env
  curl -d 'Ada was here' http://\$NODE_IP:30080/
  tuttictl console
  tuttictl get pods -o wide
  tuttictl graph guestbook
  tuttictl workflow start erase-guestbook --name erase
  tuttictl workflow approve erase

Next: docs/tutorials/first-cluster.md. Stop everything and delete its data: ./dev down
TEXT
}

# Removes the state left by a run before a reboot. Fails if the cluster is still running.
run_clear() {
    [ -e "$RUN_DIR" ] || return 0
    local pid_file
    for pid_file in "$RUN_DIR"/s[0-9]/pid; do
        [ -e "$RUN_DIR/cluster.json" ] && cluster_runs "$(cat "$pid_file")" &&
            die "the cluster is already running; stop it with ./dev down"
    done
    dev_cluster stop --dir "$RUN_DIR" 2>/dev/null
    as_root rm -rf "$RUN_DIR"
}

# Checks for the two cgroup controllers that every container needs, to fail early.
run_controllers() {
    local name
    for name in cpu memory; do
        grep -qsw "$name" /sys/fs/cgroup/cgroup.controllers || [ -e "/sys/fs/cgroup/$name" ] ||
            die "there is no control group controller \"$name\" below /sys/fs/cgroup, so no" \
                "container can start: boot with cgroup_enable=$name, or run this where the host's" \
                "control groups are mounted"
    done
}

dev_run() {
    run_controllers
    need build run example
    source tools/cluster.sh
    run_clear
    dev_cluster start --dir "$RUN_DIR" --servers 3 --agents 2
    # shellcheck source=/dev/null
    source "$RUN_DIR/env"
    trap cluster_abort EXIT
    image_import_redis "$RUN_DIR"/n[0-9]/containerd/*/c.sock
    tuttictl apply -f "$RUN_EXAMPLE" --wait --timeout "${RUN_ROLLOUT_S}s" ||
        die "the example did not become ready: see the logs below $RUN_DIR"
    # The nodes learn of the ready pods a moment after the Stack does.
    curl -fs --noproxy '*' --retry 10 --retry-delay 1 --retry-all-errors -o /dev/null \
        "http://$NODE_IP:30080/" || die "the example does not respond at http://$NODE_IP:30080/"
    trap - EXIT
    run_next_steps
}
