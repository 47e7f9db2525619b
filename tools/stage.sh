#!/usr/bin/env bash
# Runs one stage of ./dev test. With --background NICENESS, runs several stages at that priority.
set -euo pipefail
TT_ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
export TT_ROOT
cd "$TT_ROOT"
source tools/lib.sh
source tools/packages.sh
source tools/test.sh
if [ "$1" = --background ]; then
    [ "$2" -eq 0 ] || renice -n "$2" $$ >/dev/null
    # Where the kernel groups processes by session, only the group's priority counts between groups.
    { echo "$2" >/proc/self/autogroup; } 2>/dev/null || true
    run_stages "${@:3}"
else
    "stage_$1"
fi
