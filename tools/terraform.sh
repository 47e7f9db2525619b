# Terraform providers, built from their Go modules. Sourced, never run.
#
#   terraform_provider DIR MODULE VERSION   a public one: terraform-provider-NAME in DIR
#   terraform_fixture DIR                   that of the tests: terraform-provider-fixture
#   terraform_programs DIR                  what most tests need
#   terraform_openstack DIR                 a large one: the first build takes minutes
#   terraform_mirror DIR PROGRAM            lets terraform itself find the fixture, by
#                                           TF_CLI_CONFIG_FILE=DIR/rc
#   terraform_cli                           terraform itself, where the machine has none: into
#                                           .cache/terraform/cli/bin
#
# Providers need Go, and terraform_cli needs micromamba. Results are cached in .cache.

TERRAFORM_BUILD_S=1800 # limit for one build and its downloads; detects hangs only

terraform_need_go() {
    command -v go >/dev/null || die "$1 is built with Go, which is not installed"
    log "building $1"
}

# terraform_go COMMAND ARGUMENT...: builds without inlining and debug information, which is faster.
terraform_go() {
    timeout "$TERRAFORM_BUILD_S" go "$1" -gcflags='all=-l -dwarf=false' -ldflags=-w "${@:2}" >&2
}

terraform_provider() {
    local program built
    program=$(basename "${2%/v[0-9]}")
    built=$TT_ROOT/.cache/terraform/${program#terraform-provider-}-$3
    if [ ! -x "$built/$program" ]; then
        terraform_need_go "$program $3"
        GOBIN=$built terraform_go install "$2@$3" || die "$program $3 cannot be built"
    fi
    install -D -m 755 "$built/$program" "$1/$program"
}

terraform_fixture() {
    local program=terraform-provider-fixture source built
    source=$TT_ROOT/tests/integration/fixtures/$program
    built=$TT_ROOT/.cache/terraform/fixture-$(cat "$source"/* | sha256sum | cut -c1-16)
    if [ ! -x "$built/$program" ]; then
        terraform_need_go "$program"
        (cd "$source" && terraform_go build -o "$built/$program" .) ||
            die "$program cannot be built"
    fi
    install -D -m 755 "$built/$program" "$1/$program"
}

terraform_programs() {
    terraform_provider "$1" github.com/hashicorp/terraform-provider-time v0.14.2
    terraform_fixture "$1"
}

terraform_openstack() {
    terraform_provider "$1" \
        github.com/terraform-provider-openstack/terraform-provider-openstack/v3 v3.4.0
}

terraform_cli() {
    local place=$TT_ROOT/.cache/terraform/cli
    if command -v terraform >/dev/null || [ -x "$place/bin/terraform" ]; then
        return 0
    fi
    command -v micromamba >/dev/null || die "neither terraform nor micromamba is installed"
    log "installing terraform"
    rm -rf "$place"
    retry micromamba create -y -q -p "$place" -c conda-forge terraform >&2 ||
        die "terraform cannot be installed"
}

terraform_mirror() {
    local place
    place=$1/tutti.dev/test/fixture/1.0.0/linux_$(dpkg --print-architecture)
    install -D -m 755 -t "$place" "$2"
    echo "provider_installation { filesystem_mirror { path = \"$1\" } }" >"$1/rc"
}
