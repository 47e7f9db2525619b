# Builds stand-ins for the images of Kubernetes' end-to-end tests, from Debian's programs and the
# suite's source. Sourced, never run.
#
#   conformance_images   sets E2E_IMAGES to an OCI layout, and builds it if necessary
#
# A tag in the layout is the last component of a repository name, such as "agnhost". The registry
# (conformance_registry.py) serves it for every version.

# stand_in_programs TREE DIRECTORY PROGRAM...: copies programs of the host with their libraries.
stand_in_programs() {
    local tree=$1 directory=$2 name path library
    for name in "${@:3}"; do
        path=$(PATH=$PATH:/usr/sbin command -v "$name") || die "$name is not installed"
        rm -f "$tree/$directory/$name"
        install -D "$path" "$tree/$directory/$name"
        for library in $(ldd "$path" | grep -oP '/\S+(?= \()'); do
            install -D "$library" "$tree$library"
        done
    done
}

# stand_in_compile OUT <SOURCE
stand_in_compile() {
    mkdir -p "$(dirname "$1")"
    gcc -Os -static -s -x c -o "$1" -
}

stand_in_base() {
    image_busybox_tree base
    # Debian's BusyBox lacks printenv, and its wget crashes on the option -T.
    stand_in_programs base bin bash curl dig nc ip ss getent conntrack printenv wget
    mkdir -p base/{usr/bin,uploads,home,mnt,run,var/log}
    ln -s /run base/var/run
    ln -s /bin/env base/usr/bin/env
    echo 'hosts: files dns' >base/etc/nsswitch.conf
    echo 'user-defined-in-image:x:1000:1000::/home:/bin/sh' >>base/etc/passwd
    printf '%s\n' user-defined-in-image:x:1000: \
        group-defined-in-image:x:50000:user-defined-in-image >>base/etc/group
    # Debian's BusyBox shell prefers its own applets, and its nc lacks options that the tests use.
    ln -sf bash base/bin/sh
}

# Tests compare the messages of BusyBox's shell, but Debian's drops variables such as "data-1".
stand_in_shell_source() {
    cat <<'C'
#include <string.h>
#include <unistd.h>
int main(int argc, char **argv, char **variables)
{
    const char *shell = "/bin/busybox";
    for (char **at = variables; *at != NULL; at++) {
        if (strcspn(*at, "-.") < strcspn(*at, "=")) {
            shell = "/bin/bash";
        }
    }
    execv(shell, argv);
    return 127;
}
C
}

stand_in_trees() {
    local images=$E2E_CACHE/src/test/images name
    stand_in_base
    stand_in_shell_source | stand_in_compile busybox/bin/sh
    image_pause_source | stand_in_compile pause/pause
    stand_in_compile nonewprivs/bin/nnp <<'C'
#include <stdio.h>
#include <unistd.h>
int main(void)
{
    return printf("Effective uid: %d\n", (int)geteuid()) < 0;
}
C
    chmod u+s nonewprivs/bin/nnp
    for name in agnhost sample-apiserver regression-issue-74839; do
        install -D "$E2E_CACHE/$name" "$name/$name"
    done
    ln -s agnhost agnhost/agnhost-2
    cp "$images"/agnhost/porter/localhost.{crt,key} agnhost/
    cp -r "$images/nautilus/html" nautilus
    cp -r "$images/kitten/html" kitten
    stand_in_programs etcd usr/local/bin etcd
    mkdir -p httpd/{bin,usr/local/apache2/htdocs}
    echo '<h1>It works!</h1>' >httpd/usr/local/apache2/htdocs/index.html
    # As process 1, BusyBox's httpd would ignore SIGTERM.
    printf '%s\n' '#!/bin/busybox sh' 'trap "exit 0" TERM' \
        'httpd -f -h /usr/local/apache2/htdocs &' 'wait $!' >httpd/bin/serve
    chmod 755 httpd/bin/serve
}

# stand_in NAME PARENT OPTION...: derives an image, adds the directory NAME if it exists, and
# applies the options of umoci config.
stand_in() {
    local name=$1 parent=$2
    umoci config --image "oci:$parent" --tag "$name" --config.label "stand-in=$name" "${@:3}"
    [ ! -d "$name" ] || umoci insert --rootless --image "oci:$name" "$name" /
}

stand_in_layout() {
    umoci init --layout oci
    umoci new --image oci:empty
    stand_in pause empty --config.entrypoint /pause --config.user 65535:65535
    stand_in base empty --config.env PATH=/usr/local/bin:/usr/bin:/bin --config.cmd sh
    stand_in busybox base
    stand_in nonroot busybox --config.user 1234
    stand_in nonewprivs base --config.cmd nnp
    stand_in jessie-dnsutils base
    stand_in distroless-iptables base
    stand_in httpd base --config.cmd serve
    stand_in nginx httpd
    stand_in agnhost base --config.entrypoint /agnhost --config.cmd pause
    stand_in nautilus agnhost --config.cmd test-webserver
    stand_in kitten agnhost --config.cmd test-webserver
    stand_in etcd base
    stand_in sample-apiserver base --clear config.cmd --config.entrypoint /sample-apiserver
    stand_in regression-issue-74839 base --clear config.cmd \
        --config.entrypoint /regression-issue-74839
}

conformance_images() {
    local work
    E2E_IMAGES=$E2E_CACHE/images-$(cat tools/{conformance_images,image}.sh | cksum | cut -d' ' -f1)
    [ ! -d "$E2E_IMAGES" ] || return 0
    log "building the stand-in images"
    work=$(mktemp -d)
    (
        cd "$work"
        stand_in_trees
        stand_in_layout
    )
    mv "$work/oci" "$E2E_IMAGES"
    rm -rf "$work"
}
