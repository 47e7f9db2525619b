# Helpers of every ./dev command. Sourced, never run.

SKIP=77 # the exit code of a skipped test

log() {
    printf '%s\n' "dev: $*" >&2
}

die() {
    log "$*"
    exit 1
}

# Reports a usage error and exits with code 2.
usage_error() {
    log "$*"
    exit 2
}

# Runs a command as root, through sudo if necessary.
as_root() {
    if [ "$(id -u)" -eq 0 ]; then
        "$@"
    elif command -v sudo >/dev/null; then
        sudo "$@"
    else
        die "need root to run: $*"
    fi
}

# root_spawn PIDFILE LOG COMMAND...: starts COMMAND as root in a new session. Returns after PIDFILE
# is written.
root_spawn() {
    local pid_file=$1 tries=0
    rm -f "$pid_file"
    # shellcheck disable=SC2016 # expanded by the inner shell
    as_root setsid --fork sh -c 'echo $$ >"$1"; log=$2; shift 2; exec "$@" >>"$log" 2>&1' \
        sh "$@" </dev/null >/dev/null 2>&1
    until [ -s "$pid_file" ]; do
        tries=$((tries + 1))
        [ "$tries" -lt 500 ] || die "$3 did not start"
        sleep 0.01
    done
}

# Prints the arguments of a process, one per line, or nothing if it has exited. The kernel reports
# no arguments during execve, so this waits for them, up to 5 s, unless the process is a zombie.
process_arguments() {
    local pid=$1 arguments tries
    for ((tries = 0; tries < 500; tries++)); do
        arguments=$({ tr '\0' '\n' <"/proc/$pid/cmdline"; } 2>/dev/null) || return 0
        if [ -n "$arguments" ]; then
            printf '%s\n' "$arguments"
            return 0
        fi
        grep -qs '^State:.[RSD]' "/proc/$pid/status" || return 0
        sleep 0.01
    done
}

# Sends a signal to a process that may belong to root.
signal() {
    kill "-$1" "$2" 2>/dev/null || as_root kill "-$1" "$2" 2>/dev/null
}

# Prints the project's C sources and headers, one per line, excluding generated files.
c_files() {
    find . \( -path ./build -o -path './.*' \) -prune -o \
        -type f \( -name '*.c' -o -name '*.h' \) -print | sed 's#^\./##' | sort
}

# Prints the name of an installed clang tool. Version 14 is the reference (formatting differs
# between versions); later versions are fallbacks.
clang_tool() {
    local name=$1 version
    for version in 14 19 16; do
        if command -v "$name-$version" >/dev/null; then
            printf '%s\n' "$name-$version"
            return
        fi
    done
    die "$name is not installed"
}

# configure PRESET [CMAKE-ARGUMENTS]: quiet unless it fails.
configure() {
    local preset=$1 log
    shift
    log=$(mktemp)
    if ! cmake --preset "$preset" "$@" >"$log" 2>&1; then
        cat "$log" >&2
        rm -f "$log"
        die "cmake failed for preset $preset"
    fi
    rm -f "$log"
}

# Prints the build directory of a preset.
build_dir() {
    case $1 in
    release) echo build ;;
    *) echo "build/$1" ;;
    esac
}

# build_targets PRESET TARGET...
build_targets() {
    ninja -C "$(build_dir "$1")" --quiet "${@:2}"
}

# format_files -i|--dry-run FILE...: formats the files or checks their format. Returns 77 without
# clang-format 14, because other versions format differently.
format_files() {
    local mode=$1
    shift
    if ! command -v clang-format-14 >/dev/null; then
        log "format: skipped, needs clang-format-14"
        return "$SKIP"
    fi
    printf '%s\n' "$@" | xargs -r -P "$(nproc)" -n 100 clang-format-14 -Werror "$mode"
}
