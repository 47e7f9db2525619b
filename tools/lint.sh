# ./dev lint: the checks that analyse the sources without running the programs.

LINT_CHECKS=(format structure types effects calls ansible selftest)
# These take minutes on the whole tree. ./dev check runs them on the changed files, and
# ./dev test --full and ./dev lint run them on all files.
LINT_SLOW_CHECKS=(cppcheck tidy)

# Prints the C files that the analysers check: those in LINT_FILES if it is set, otherwise all.
analysed_files() {
    { [ -z "${LINT_FILES:-}" ] && c_files || echo "$LINT_FILES"; } |
        awk '/\.c$/ && !/^tests\/unit\//'
}

lint_format() {
    local files
    mapfile -t files < <(c_files)
    format_files --dry-run "${files[@]}"
}

lint_structure() {
    python3 tests/lint/structure.py
}

# Checks the types of the console, which esbuild only removes.
lint_types() {
    need build
    tsc --project console
}

# Finds fields that are accepted and ignored without a warning.
lint_effects() {
    python3 tests/lint/effects.py
}

# Finds call cycles between the files of a folder. The check reads object files.
lint_calls() {
    need build
    configure asan && build_targets asan tt_api_serve tt_api_admission &&
        python3 tests/lint/call_cycles.py build/asan
}

lint_ansible() {
    (cd ansible && ansible-lint -q --nocolor -f pep8)
}

# Shows that each check can fail.
lint_selftest() {
    python3 tests/lint/structure_test.py --quiet &&
        python3 tests/lint/effects_test.py --quiet &&
        python3 tests/support/tally_test.py --quiet &&
        TIDY=$(clang_tool clang-tidy) python3 tests/lint/tools_test.py --quiet
}

# The "warning" checks find bugs; the "portability" checks cover sizes and shifts.
lint_cppcheck() {
    local files
    files=$(analysed_files)
    [ -n "$files" ] || return 0
    mkdir -p .cache/cppcheck
    cppcheck --quiet --error-exitcode=1 --std=c11 --platform=unix64 -j "$(nproc)" \
        --enable=warning,portability --inline-suppr --cppcheck-build-dir=.cache/cppcheck \
        --suppressions-list=tests/lint/cppcheck.txt -D_GNU_SOURCE -D__cppcheck__ -D__x86_64__ \
        -I. --file-list=- <<<"$files"
}

# clang-tidy needs the compile commands and the generated headers, but no build.
lint_tidy() {
    need build
    configure dev && build_targets dev tt_proto || return 1
    analysed_files |
        xargs -r python3 tests/lint/tidy.py "$(clang_tool clang-tidy)" build/dev .cache/tidy
}

# lint_one CHECK: runs a check and reports its result and duration. Returns 77 if it was skipped.
lint_one() {
    local start=$SECONDS status=0 result=FAILED
    "lint_$1" || status=$?
    case $status in
    0) result=passed ;;
    "$SKIP") result=skipped ;;
    esac
    log "lint $1: $result ($((SECONDS - start)) s)"
    return "$status"
}

dev_lint() {
    local check failed=0 all=("${LINT_CHECKS[@]}" "${LINT_SLOW_CHECKS[@]}")
    [ $# -gt 0 ] || set -- "${all[@]}"
    for check in "$@"; do
        [[ " ${all[*]} " == *" $check "* ]] || usage_error "no such check: $check"
    done
    need lint
    for check in "$@"; do
        lint_one "$check" || [ $? -eq "$SKIP" ] || failed=1
    done
    return "$failed"
}
