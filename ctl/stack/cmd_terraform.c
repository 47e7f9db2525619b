/* tuttictl terraform: configures Terraform's `http` backend for this cluster, releases stale locks,
 * and prints current or earlier states.
 *
 * The backend is configured entirely through TF_HTTP_* variables, so no key is stored in a project.
 * It accepts only one address, so the first server that responds is used. */
#include <unistd.h>

#include "api/client/credentials.h"
#include "base/json.h"
#include "ctl/common/output.h"
#include "ctl/common/session.h"
#include "lib/json/json.h"

enum { PATH_SIZE_MAX = 1024, TEXT_SIZE_MAX = 256 << 10, PROBE_TIMEOUT_S = 2 };
#define OBJECTS "/apis/infra.tutti.dev/v1/namespaces/"
#define BACKEND "/tutti/v1/terraform/state/"

struct terraform {
    struct ctl_common common;
    const char *name;            /* state name */
    const char *lock_id;         /* for unlock; NULL: any lock */
    const char *revision;        /* for pull; NULL: the current state */
    struct ctl_session *session; /* borrowed */
};

/* ---- env ---- */

/* Writes an export statement. The value is single-quoted, which every shell interprets alike. */
static void write_setting(struct tt_buf *out, const char *name, struct tt_str value)
{
    tt_buf_printf(out, "export TF_HTTP_%s='", name);
    for (size_t i = 0; i < value.len; i++) {
        if (value.ptr[i] == '\'') {
            tt_buf_c(out, "'\\''");
        } else {
            tt_buf_char(out, value.ptr[i]);
        }
    }
    tt_buf_c(out, "'\n");
}

static int probe_server(const struct ctl_common *common, struct tt_str address, struct tt_err *err)
{
    TT_AUTO(ctl_session) session = NULL;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = ctl_session_open_at(common, address, &session, err);
    return r ? r : ctl_get(session, TT_STR("/version"), &response, err);
}

/* Finds the first server that responds, trying each with a short timeout and then with the full
 * one. */
static int find_server(const struct terraform *terraform, const struct tt_kubeconfig *config,
                       struct tt_buf *address, struct tt_err *err)
{
    struct ctl_common common = terraform->common;
    uint32_t count = config->endpoint_count;
    int r = TT_OK;
    common.timeout_s = PROBE_TIMEOUT_S;
    for (uint32_t i = 0; i < 2 * count; i++) {
        const struct tt_endpoint *endpoint = &config->endpoint[i % count];
        bool is_v6 = strchr(endpoint->host, ':') != NULL;
        if (i == count) {
            common.timeout_s = terraform->common.timeout_s;
        }
        tt_buf_reset(address);
        tt_buf_printf(address, "%s%s%s:%u", is_v6 ? "[" : "", endpoint->host, is_v6 ? "]" : "",
                      endpoint->port);
        tt_err_init(err);
        r = probe_server(&common, tt_buf_view(address), err);
        if (r == TT_OK) {
            return TT_OK;
        }
    }
    return r;
}

/* Writes the current credential. The backend sends a token as the password of basic
 * authentication. */
static int write_credentials(struct tt_buf *out, const struct tt_kubeconfig *config,
                             struct tt_err *err)
{
    struct tt_credential credential = {.tls = NULL};
    if (config->credentials->impersonation_count > 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "Terraform's http backend cannot impersonate a user");
    }
    int r = tt_credentials_get(config->credentials, &credential, err);
    const char *header = credential.authorization;
    const char *token =
        tt_str_starts(tt_str_c(header), TT_STR("Bearer ")) ? strchr(header, ' ') + 1 : NULL;
    const struct {
        const char *name, *value; /* the value may be NULL */
    } settings[] = {{"CLIENT_CA_CERTIFICATE_PEM", config->ca_pem},
                    {"CLIENT_CERTIFICATE_PEM", credential.cert_pem},
                    {"CLIENT_PRIVATE_KEY_PEM", credential.key_pem},
                    {"USERNAME", token ? "token" : NULL},
                    {"PASSWORD", token}};
    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++) {
        if (settings[i].value) {
            write_setting(out, settings[i].name, tt_str_c(settings[i].value));
        }
    }
    tt_credential_fini(&credential);
    return r;
}

static int print_env(struct terraform *terraform, struct tt_err *err)
{
    static const char *const addresses[] = {"ADDRESS", "LOCK_ADDRESS", "UNLOCK_ADDRESS"};
    const struct tt_kubeconfig *config = ctl_session_kubeconfig(terraform->session);
    TT_AUTO_BUF struct tt_buf server = {0};
    TT_AUTO_BUF struct tt_buf url = {0};
    TT_AUTO_BUF struct tt_buf out = {0};
    tt_buf_init(&server, PATH_SIZE_MAX);
    tt_buf_init(&url, PATH_SIZE_MAX);
    tt_buf_init(&out, TEXT_SIZE_MAX);
    int r = find_server(terraform, config, &server, err);
    if (r) {
        return r;
    }
    tt_buf_printf(&url, "https://%.*s%s" BACKEND "%.*s/%s", TT_STR_ARG(tt_buf_view(&server)),
                  config->path ? config->path : "",
                  TT_STR_ARG(ctl_session_namespace(terraform->session)), terraform->name);
    for (size_t i = 0; i < sizeof addresses / sizeof addresses[0]; i++) {
        write_setting(&out, addresses[i], tt_buf_view(&url));
    }
    r = write_credentials(&out, config, err);
    if (r) {
        return r;
    }
    if (!tt_buf_ok(&out)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the certificates are too large");
    }
    ctl_print("%.*s", TT_STR_ARG(tt_buf_view(&out)));
    if (isatty(STDOUT_FILENO)) {
        (void)fprintf(stderr,
                      "# to configure your shell, run: eval \"$(tuttictl terraform env %s)\"\n",
                      terraform->name);
    }
    return TT_OK;
}

/* ---- unlock ---- */

static int object_path(const struct terraform *terraform, const char *kind, const char *name,
                       const char *subresource, struct tt_buf *path)
{
    tt_buf_init(path, PATH_SIZE_MAX);
    tt_buf_printf(path, OBJECTS "%.*s/%s/%s%s",
                  TT_STR_ARG(ctl_session_namespace(terraform->session)), kind, name, subresource);
    return tt_buf_ok(path) ? TT_OK : TT_ETOOLARGE;
}

/* Releases the lock that was read, and never one that was acquired since. */
static int unlock(struct terraform *terraform, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response state = {0};
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path = {0};
    TT_AUTO_BUF struct tt_buf lock_path = {0};
    TT_AUTO_BUF struct tt_buf body = {0};
    struct tt_json_writer w;
    if (object_path(terraform, "terraformstates", terraform->name, "", &path) ||
        object_path(terraform, "terraformstates", terraform->name, "/lock", &lock_path)) {
        return TT_FAIL(err, TT_EBADREQUEST, "the name is too long");
    }
    int r = ctl_get(terraform->session, tt_buf_view(&path), &state, err);
    if (r) {
        return r;
    }
    yyjson_val *lock = tt_json_get(yyjson_doc_get_root(state.doc), "status.lock");
    struct tt_str held = tt_json_get_str(lock, "id");
    if (held.len == 0) {
        ctl_print("%s is not locked\n", terraform->name);
        return TT_OK;
    }
    struct tt_str who = tt_json_get_str(lock, "who");
    if (terraform->lock_id && !tt_str_eq_c(held, terraform->lock_id)) {
        return TT_FAIL(err, TT_ECONFLICT, "%s has a different lock: %.*s, held by %.*s",
                       terraform->name, TT_STR_ARG(held), TT_STR_ARG(who));
    }
    tt_buf_init(&body, PATH_SIZE_MAX);
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "ID", held);
    tt_json_object_end(&w);
    const struct ctl_request request = {
        .method = "DELETE", .path = tt_buf_view(&lock_path), .body = tt_buf_view(&body)};
    r = ctl_send_json(terraform->session, &request, &response, err);
    if (r == TT_OK) {
        ctl_print("%s: released the lock held by %.*s\n", terraform->name, TT_STR_ARG(who));
    }
    return r;
}

/* ---- pull ---- */

static int pull(struct terraform *terraform, struct tt_err *err)
{
    const char *kind = terraform->revision ? "terraformstaterevisions" : "terraformstates";
    const char *name = terraform->revision ? terraform->revision : terraform->name;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path = {0};
    if (object_path(terraform, kind, name, "/content", &path)) {
        return TT_FAIL(err, TT_EBADREQUEST, "the name is too long");
    }
    const struct ctl_request request = {.method = "GET", .path = tt_buf_view(&path)};
    int r = ctl_send(terraform->session, &request, &response, err);
    if (r == TT_OK) {
        ctl_print_buf(&response.body);
    }
    return r;
}

/* ---- commands ---- */

static int run(const struct ctl_args *args,
               int (*act)(struct terraform *terraform, struct tt_err *err), struct tt_err *err)
{
    struct terraform *terraform = args->state;
    terraform->common = args->common;
    terraform->session = args->session;
    terraform->name = args->words[0];
    terraform->lock_id = args->words[1];
    return act(terraform, err);
}

static int run_env(const struct ctl_args *args, struct tt_err *err)
{
    return run(args, print_env, err);
}

static int run_unlock(const struct ctl_args *args, struct tt_err *err)
{
    return run(args, unlock, err);
}

static int run_pull(const struct ctl_args *args, struct tt_err *err)
{
    return run(args, pull, err);
}

static const struct ctl_option pull_options[] = {
    CTL_OPTION(struct terraform, revision, "revision", 0, "NAME",
               "Name of a TerraformStateRevision (default: the current state)"),
    {.name = NULL},
};

const struct ctl_command ctl_terraform_commands[] = {
    {
        .name = "terraform env",
        .usage = "STATE [OPTIONS]",
        .summary = "Print the environment for Terraform's http state backend.",
        .help =
            "Configures a project that declares terraform { backend \"http\" {} } to store its\n"
            "state in this cluster. The output contains your certificate and private key:\n"
            "evaluate it in a shell, and do not save it to a file.\n\n"
            "Examples:\n"
            "  eval \"$(tuttictl terraform env shop)\"\n"
            "  terraform init",
        .state = CTL_ZERO_STATE(struct terraform),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_env,
    },
    {
        .name = "terraform unlock",
        .usage = "STATE [LOCK-ID] [OPTIONS]",
        .summary = "Release a stale lock on a Terraform state.",
        .help = "Check the lock holder first with \"tuttictl get terraformstates -o wide\". With\n"
                "LOCK-ID, only that lock is released.\n\n"
                "Examples:\n"
                "  tuttictl terraform unlock shop",
        .state = CTL_ZERO_STATE(struct terraform),
        .args_min = 1,
        .args_max = 2,
        .needs_session = true,
        .run = run_unlock,
    },
    {
        .name = "terraform pull",
        .usage = "STATE [--revision NAME] [OPTIONS]",
        .summary = "Print the current or an earlier Terraform state.",
        .help = "Examples:\n"
                "  tuttictl get terraformstaterevisions\n"
                "  tuttictl terraform pull shop --revision shop-1207 > earlier.tfstate\n"
                "  terraform state push -force earlier.tfstate",
        .options = pull_options,
        .state = CTL_ZERO_STATE(struct terraform),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_pull,
    },
    {.name = NULL},
};
