# ./dev build: builds the optimised programs and the generated reference in build/.

dev_build() {
    need build
    configure release
    [ -x build/tuttid ] || log "compiling tutti; the first build takes a few minutes"
    build_targets release tuttid tuttictl generated_reference
    log "built build/tuttid and build/tuttictl; the reference is in build/reference/"
}
