# ./dev screenshots [DIR]: runs docs/examples/console on a temporary cluster, and saves the README's
# screenshots in docs/images/, or those of every page in DIR.

source tools/test.sh

dev_screenshots() {
    [ $# -le 1 ] || usage_error "screenshots takes at most one directory"
    need build run
    install_peer browser
    if [ -z "${TUTTI_BUILD:-}" ]; then
        build_preset release tuttid || die "the build failed"
    fi
    tests/support/isolate.sh python3 tests/console/screenshots.py "$@"
}
