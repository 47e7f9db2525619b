# Prints status changes as a timeline, for examples. Sourced, never run.
#
#   follow LINES DONE...: prints each line of the command LINES that is new, with the time since the
#   beginning, until DONE succeeds.

follow() {
    local lines=$1 start=${EPOCHREALTIME/./} before='' now line at is_done=''
    shift
    while [ -z "$is_done" ]; do
        ! "$@" >/dev/null 2>&1 || is_done=1 # checked first, so the final lines are printed
        now=$("$lines")
        at=$(((${EPOCHREALTIME/./} - start) / 1000))
        while IFS= read -r line; do
            [ -z "$line" ] || grep -qxF -- "$line" <<<"$before" ||
                printf '%4d.%03d s  %s\n' $((at / 1000)) $((at % 1000)) "$line"
        done <<<"$now"
        before=$now
        [ "$at" -lt 180000 ] || die "timed out after 180 s"
        sleep 0.05
    done
}
