# ./dev test: builds and runs tests, and prints the totals on its last line.
#
# Every stage rebuilds what it runs. Each group of tests appends "passed failed skipped" and the
# names of its failed tests to the tally file. Only individual tests have time limits, which detect
# hangs and not slow machines.
#
# TT_FULL=1 (./dev test --full) selects the long variant of each stage and of each test.
# TT_STALL=1 (./dev test --stall) injects stalls into the integration tests.
# TT_STALL=controllers (./dev test --lag) delays only the controllers.
# TT_SANITIZED=1 (./dev test --sanitize) runs the integration tests against the asan preset.

TEST_STAGES=(lint unit simulator fuzz apiserver integration delivery)

tally() {
    echo "$@" >>"$TT_TALLY"
}

# tally_run NAME COMMAND...: counts a command as one test. Exit code 77 means skipped.
tally_run() {
    local name=$1 status=0
    shift
    "$@" || status=$?
    case $status in
    0) tally 1 0 0 ;;
    "$SKIP") tally 0 0 1 ;;
    *)
        log "$name: FAILED"
        tally 0 1 0 "${name// /\/}"
        return 1
        ;;
    esac
}

is_full() {
    [ -n "${TT_FULL:-}" ]
}

# build_preset PRESET TARGET...: builds the targets. Configures the preset first, unless
# TT_CONFIGURED lists it as already configured in this run.
build_preset() {
    local preset=$1 start=$SECONDS arguments=()
    shift
    if [ "$preset" = fuzz ]; then
        need fuzz
        arguments=("-DCMAKE_C_COMPILER=$(clang_tool clang)")
    fi
    if [[ " ${TT_CONFIGURED:-} " != *" $preset "* ]]; then
        configure "$preset" "${arguments[@]}" || return 1
    fi
    build_targets "$preset" "$@" || return 1
    log "build $preset: $((SECONDS - start)) s"
}

# run_ctest PRESET JOBS SELECTION...: runs the selected tests and counts their cases.
run_ctest() {
    local preset=$1 jobs=$2 report status=0 prefix=()
    shift 2
    # ThreadSanitizer cannot start when the kernel uses many bits for address randomisation.
    if [ "$preset" = tsan ] && setarch -R true 2>/dev/null; then
        prefix=(setarch -R)
    fi
    report=$(mktemp)
    "${prefix[@]}" ctest --test-dir "$(build_dir "$preset")" -j "$jobs" "$@" --no-tests=error \
        --output-on-failure --output-junit "$report" --test-output-truncation head \
        --test-output-size-passed 100000 || status=1
    python3 tests/support/tally.py "$report" >>"$TT_TALLY" || status=1
    rm -f "$report"
    return "$status"
}

# Unit tests wait for timers and peers about half of the time, integration tests most of the time.
unit_jobs() {
    echo $((2 * $(nproc)))
}

integration_jobs() {
    echo $((3 * $(nproc)))
}

# set_excluded [LABEL]: sets EXCLUDED to the ctest options that exclude the tests with LABEL, and
# the long tests unless --full was given.
set_excluded() {
    local labels=("$@")
    is_full || labels+=(full)
    EXCLUDED=(-LE "$(any_of "${labels[@]}")")
}

# install_peer NAME: installs a program that integration tests declare with NEEDS. Tests skip
# themselves when a program that is not in Debian cannot be installed.
install_peer() {
    local providers=$TT_ROOT/.cache/terraform/tests
    case $1 in
    bind) source tools/bind.sh && bind_install ;;
    cloudevents) source tools/cloudevents.sh && cloudevents_install ;;
    haproxy) source tools/haproxy.sh && haproxy_install ;;
    sshd) need_idle servers sshd ssh.service && need ansible ;;
    redis) need_idle database redis-server redis-server.service ;;
    postgres) need_idle postgres pg_ctlcluster postgresql.service ;;
    example) need example ;;
    ansible) need ansible ;;
    etcd) need_idle etcd etcd etcd.service ;;
    libvirt) (source tools/guest.sh && guest_install) || log "tests of libvirt will be skipped" ;;
    moto) (source tools/moto.sh && moto_install) || log "tests of AWS will be skipped" ;;
    browser)
        need browser
        python3 tests/console/axe.py || log "tests of the console will be skipped"
        ;;
    oidc)
        [ -d "$TT_ROOT/.cache/oidc-provider/node_modules" ] ||
            npm install --silent --ignore-scripts --prefix "$TT_ROOT/.cache/oidc-provider" \
                oidc-provider@8.8.1 || log "tests of interactive sign-in will be skipped"
        ;;
    terraform)
        source tools/terraform.sh
        (terraform_programs "$providers") || log "tests of Terraform providers will be skipped"
        (terraform_cli) || log "comparisons with the terraform CLI will be skipped"
        ;;
    aws | azurerm | random)
        python3 tests/integration/real_providers.py "$1" ||
            log "tests of the provider $1 will be skipped"
        ;;
    openstack)
        source tools/terraform.sh
        (terraform_openstack "$providers") || log "the test of OpenStack will be skipped"
        ;;
    *) die "a test needs '$1', which tools/test.sh cannot install" ;;
    esac
}

# install_peers PRESET SELECTION...: installs what the selected integration tests need.
install_peers() {
    local dir peer
    dir=$(build_dir "$1")
    shift
    need run
    for peer in $(ctest --test-dir "$dir" --show-only=json-v1 "$@" |
        grep -o '"needs:[a-z]*"' | tr -d '"' | sort -u); do
        install_peer "${peer#needs:}"
    done
}

# Prints the preset for tests that normally use PRESET.
preset_or_asan() {
    [ -z "${TT_SANITIZED:-}" ] && echo "$1" || echo asan
}

# check_sanitizer_reports DIR: prints the reports in DIR, and fails if there are any.
check_sanitizer_reports() {
    [ -z "$(ls -A "$1")" ] || ! cat "$1"/* >&2
}

# run_sanitized COMMAND...: runs a command and counts the sanitizers' reports as one more test. A
# test can miss a report, because its cluster survives the crash of one server.
run_sanitized() {
    local reports status=0
    reports=$(mktemp -d)
    chmod 1777 "$reports" # some tests run programs as other users
    # Some tests preload a library, which the sanitizer's check of the link order would reject.
    # With gcc, UBSan writes only its summary to log_path, and the rest of a report to stderr.
    ASAN_OPTIONS=log_path=$reports/asan:quarantine_size_mb=64:verify_asan_link_order=0 \
        UBSAN_OPTIONS=log_path=$reports/ubsan:print_stacktrace=1:print_summary=1 "$@" || status=1
    tally_run "sanitizer reports" check_sanitizer_reports "$reports" || status=1
    rm -rf "$reports"
    return "$status"
}

# run_integration PRESET SELECTION...
run_integration() {
    local preset=$1 wrapper=()
    shift
    install_peers "$preset" "$@"
    [ "$preset" != asan ] || wrapper=(run_sanitized)
    if [ -n "${TT_STALL:-}" ]; then
        local -x LD_PRELOAD
        LD_PRELOAD=$(realpath "$(build_dir "$preset")/tests/libstall.so")
    fi
    PATH=$PATH:$TT_ROOT/.cache/terraform/cli/bin \
        "${wrapper[@]}" run_ctest "$preset" "$(integration_jobs)" "$@"
}

stage_lint() {
    source tools/lint.sh
    need lint
    local check status=0 checks=("${LINT_CHECKS[@]}")
    ! is_full || checks+=("${LINT_SLOW_CHECKS[@]}")
    for check in "${checks[@]}"; do
        tally_run "lint $check" lint_one "$check" || status=1
    done
    return "$status"
}

# Builds the programs of the stages unit, fuzz and apiserver ahead of them.
stage_prebuild() {
    build_preset asan unit_tests sim fuzzers integration_programs
}

stage_unit() {
    local preset status=0 presets=(asan)
    ! is_full || presets+=(dev tsan)
    set_excluded
    for preset in "${presets[@]}"; do
        build_preset "$preset" unit_tests sim || return 1
        run_ctest "$preset" "$(unit_jobs)" -L '^(unit|sanitizer)$' "${EXCLUDED[@]}" || status=1
    done
    return "$status"
}

stage_simulator() {
    set_excluded
    build_preset release sim &&
        run_ctest release "$(nproc)" -L '^sim$' "${EXCLUDED[@]}"
}

# Replays and mutates each corpus under AddressSanitizer; --full runs libFuzzer instead.
stage_fuzz() {
    local preset=asan
    ! is_full || preset=fuzz
    build_preset "$preset" fuzzers && run_ctest "$preset" "$(nproc)" -L '^fuzz$'
}

# Runs the integration tests of the API server without Raft, under AddressSanitizer.
stage_apiserver() {
    set_excluded
    build_preset asan integration_programs && run_integration asan -L '^apiserver$' "${EXCLUDED[@]}"
}

stage_integration() {
    local preset
    preset=$(preset_or_asan release)
    set_excluded apiserver
    build_preset "$preset" integration_programs &&
        run_integration "$preset" -L '^integration$' "${EXCLUDED[@]}"
}

# Installs a cluster on three test machines; --full also upgrades, restores and monitors it.
stage_delivery() {
    build_preset release tuttid tuttictl || return 1
    source tools/delivery.sh
    if is_full; then
        delivery_all
    else
        delivery_run install again
    fi
}

# run_stage NAME: runs a stage as a process of its own, in which `set -e` applies.
run_stage() {
    local start=$SECONDS result=passed
    log "stage $1"
    "$TT_ROOT/tools/stage.sh" "$1" || result=FAILED
    log "stage $1: $result in $((SECONDS - start)) s"
    [ "$result" = passed ]
}

run_stages() {
    local stage status=0
    for stage in "$@"; do
        run_stage "$stage" || status=1
    done
    return "$status"
}

# run_concurrently NICENESS "STAGE..." STAGE...: runs the first list of stages in the background
# while the others run, and then prints its output.
run_concurrently() {
    local log background status=0
    log=$(mktemp)
    # shellcheck disable=SC2086 # one word per stage
    setsid "$TT_ROOT/tools/stage.sh" --background "$1" $2 >"$log" 2>&1 </dev/null &
    background=$!
    # shellcheck disable=SC2064 # the process group is known now
    trap "kill -TERM -- -$background; exit 130" INT TERM
    run_stages "${@:3}" || status=1
    wait "$background" || status=1
    trap - INT TERM
    cat "$log" && rm -f "$log"
    return "$status"
}

# Runs all stages. The integration tests mostly wait, so the stages that only compute and do not
# depend on wall-clock time run beside them, at the lowest priority.
run_all_stages() {
    local status=0
    need lint
    build_preset release integration_programs sim || return 1
    local -x TT_CONFIGURED=release
    run_concurrently 19 "lint prebuild" integration delivery && TT_CONFIGURED+=" asan" || status=1
    if is_full; then
        run_stages unit fuzz apiserver simulator || status=1
    else
        # The simulator and fuzz stages each have one long test, which would leave a core idle.
        run_concurrently 0 simulator fuzz apiserver unit || status=1
    fi
    return "$status"
}

# Prints the names of the tests in the dev preset that match NAME: the tests whose name ends in
# NAME or that are below the folder NAME, or, if there are none, those whose name contains NAME.
tests_matching() {
    local name=${1#./} all
    name=${name#tests/} name=${name%/} name=${name%.c} name=${name%.py} name=${name%_test}
    all=$(ctest --test-dir build/dev -N -L '^(unit|integration)$' |
        sed -n 's/^ *Test *#[0-9]*: //p')
    [[ $name =~ ^[a-z0-9_/]+$ ]] || return 1
    grep -E "(^|/)$name(_test)?(/|\$)" <<<"$all" || grep -F "$name" <<<"$all"
}

# run_tests TEST...: builds the tests with these exact names and runs them.
run_tests() {
    local name preset unit=() integration=() targets=() status=0
    preset=$(preset_or_asan dev)
    for name in "$@"; do
        case $name in
        unit/*) unit+=("$name") && targets+=("$(tr / _ <<<"${name#unit/}")") ;;
        *) integration+=("$name") ;;
        esac
    done
    [ ${#integration[@]} -eq 0 ] || targets+=(integration_programs)
    [ "$preset" = dev ] || configure "$preset"
    build_targets "$preset" "${targets[@]}" || return 1
    local verbose=()
    [ $# -gt 1 ] || verbose=(--verbose)
    if [ ${#unit[@]} -gt 0 ]; then
        run_ctest "$preset" "$(unit_jobs)" -R "$(any_of "${unit[@]}")" "${verbose[@]}" || status=1
    fi
    if [ ${#integration[@]} -gt 0 ]; then
        run_integration "$preset" -R "$(any_of "${integration[@]}")" "${verbose[@]}" || status=1
    fi
    return "$status"
}

# Prints a regular expression that matches exactly the given names.
any_of() {
    local IFS='|'
    echo "^($*)\$"
}

# Configures the dev preset if needed, so that it lists the tests that exist now.
refresh_dev() {
    [ -f build/dev/build.ninja ] || configure dev
    ninja -C build/dev --quiet build.ninja >/dev/null || configure dev
}

# run_selection WORD...: runs the named stages and the tests that match the other words.
run_selection() {
    local word found stages=() names=() status=0
    for word in "$@"; do
        if [[ " ${TEST_STAGES[*]} " == *" $word "* ]]; then
            stages+=("$word")
            continue
        fi
        refresh_dev
        found=$(tests_matching "$word") ||
            usage_error "no test or stage matches '$word'; the stages are: ${TEST_STAGES[*]}"
        mapfile -t -O ${#names[@]} names <<<"$found"
    done
    [ ${#names[@]} -eq 0 ] || run_tests "${names[@]}" || status=1
    run_stages "${stages[@]}" || status=1
    return "$status"
}

# with_tally COMMAND...: runs a command that counts tests, and prints the totals. A command that
# fails without counting a failure, such as a broken build, is one failure.
with_tally() {
    local status=0 start=$SECONDS
    TT_TALLY=$(mktemp)
    export TT_TALLY
    trap 'rm -f "$TT_TALLY"' EXIT
    "$@" || status=1
    log "total: $((SECONDS - start)) s"
    awk -v status="$status" '
        { passed += $1; failed += $2; skipped += $3 }
        { for (i = 4; i <= NF; i++) print "FAILED: " $i }
        END {
            if (status && !failed) failed = 1
            printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped
            exit failed > 0
        }' "$TT_TALLY"
}

dev_test() {
    local word words=()
    for word in "$@"; do
        case $word in
        --full) export TT_FULL=1 ;;
        --stall) export TT_STALL=1 ;;
        --lag) export TT_STALL=controllers ;;
        --sanitize) export TT_SANITIZED=1 ;;
        -*) usage_error "test has no option '$word'" ;;
        *) words+=("$word") ;;
        esac
    done
    [ -z "${TT_SANITIZED:-}" ] || [ ${#words[@]} -gt 0 ] || words=(apiserver integration)
    need build test
    if [ ${#words[@]} -eq 0 ]; then
        with_tally run_all_stages
    else
        with_tally run_selection "${words[@]}"
    fi
}
