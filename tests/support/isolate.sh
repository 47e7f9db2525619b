#!/bin/sh
# Runs a test that uses fixed ports, bridges or named network namespaces in a network namespace of
# its own, so that such tests can run in parallel. Where that is not permitted, they run one at a
# time.
if unshare --net --mount true 2>/dev/null; then
    mkdir -p /run/netns
    exec unshare --net --mount sh -ec 'ip link set lo up; mount -t tmpfs netns /run/netns
        exec "$@"' sh "$@"
fi
exec flock --close "$0" "$@"
