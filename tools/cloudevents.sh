# shellcheck shell=bash
# Installs the CloudEvents SDK for Python, which the choreography example uses, into .cache/.

CLOUDEVENTS_VERSION=2.2.0
CLOUDEVENTS_SDK=$TT_ROOT/.cache/cloudevents-$CLOUDEVENTS_VERSION

cloudevents_install() {
    [ ! -e "$CLOUDEVENTS_SDK/installed" ] || return 0
    python3 -m venv "$CLOUDEVENTS_SDK" &&
        "$CLOUDEVENTS_SDK/bin/pip" install --quiet "cloudevents==$CLOUDEVENTS_VERSION" &&
        touch "$CLOUDEVENTS_SDK/installed"
}
