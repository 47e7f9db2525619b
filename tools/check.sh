# ./dev check [REVISION]: formats and lints the changed files and runs the unit tests of the changed
# folders. Without a revision it covers the uncommitted changes or, if there are none, the last
# commit.

source tools/lint.sh
source tools/test.sh

# changed_files REVISION: prints the files that differ from the revision, and the untracked files.
changed_files() {
    git diff --name-only "$1" -- && git ls-files --others --exclude-standard
}

# Prints the unit tests of the folders of the given files. A folder without tests of its own uses
# those of the nearest parent folder that has some.
unit_tests_of() {
    local file dir
    for file in "$@"; do
        [[ $file =~ \.(c|h|json)$ ]] || continue
        dir=tests/unit/$(dirname "${file#tests/unit/}")
        while [ "$dir" != tests/unit ] && ! compgen -G "$dir/*_test.c" >/dev/null; do
            dir=$(dirname "$dir")
        done
        compgen -G "$dir/*_test.c" || true
    done | sed 's#^tests/##; s#\.c$##' | sort -u
}

check_files() {
    local file check status=0 sources=() names=() checks=(structure effects)
    for file in "$@"; do
        [[ ! $file =~ \.[ch]$ ]] || [ ! -f "$file" ] || sources+=("$file")
    done
    if [ ${#sources[@]} -gt 0 ]; then
        tally_run format format_files -i "${sources[@]}" || status=1
        LINT_FILES=$(printf '%s\n' "${sources[@]}")
        checks+=(cppcheck tidy)
    fi
    [[ " $*" != *" console/"* ]] || checks+=(types)
    [[ " $*" != *" ansible/"* ]] || checks+=(ansible)
    [[ " $*" != *" tests/lint/"* ]] || checks+=(selftest)
    for check in "${checks[@]}"; do
        tally_run "lint $check" lint_one "$check" || status=1
    done
    mapfile -t names < <(unit_tests_of "$@")
    if [ ${#names[@]} -gt 0 ]; then
        refresh_dev
        run_tests "${names[@]}" || status=1
    fi
    return "$status"
}

dev_check() {
    local base=${1:-HEAD} files=()
    [ $# -le 1 ] || usage_error "check takes at most one revision"
    git rev-parse --verify --quiet "$base^{commit}" >/dev/null ||
        usage_error "'$base' is not a git revision"
    if [ $# -eq 0 ] && [ -z "$(changed_files HEAD)" ]; then
        log "no uncommitted changes: checking the last commit"
        base=HEAD~
    fi
    mapfile -t files < <(changed_files "$base")
    need build lint test
    with_tally check_files "${files[@]}"
}
