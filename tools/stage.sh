#!/usr/bin/env bash
# Runs one stage of ./dev test. With --background, runs several stages at the lowest priority.
set -euo pipefail
TT_ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
export TT_ROOT
cd "$TT_ROOT"
source tools/lib.sh
source tools/packages.sh
source tools/test.sh
if [ "$1" = --background ]; then
    shift
    renice -n 19 $$ >/dev/null
    # Where the kernel groups processes by session, only the group's priority counts between groups.
    { echo 19 >/proc/self/autogroup; } 2>/dev/null || true
    run_stages "$@"
else
    "stage_$1"
fi
