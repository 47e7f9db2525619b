/* tuttictl pki token, renew, revoke and user invite: manage the identities of a running cluster
 * through its API.
 *
 * A token lets one new server or agent obtain its first certificate. It is printed once and never
 * stored. Renewal generates a new key locally and sends only a CSR; the old files are replaced once
 * the new pair is complete. Revocation names either an identity, which invalidates all certificates
 * issued to it so far, or one certificate by its serial number. Handshakes with a revoked
 * certificate fail, and its open connections are closed within seconds. */
#include <errno.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/intmath.h"
#include "base/json.h"
#include "ctl/common/output.h"
#include "ctl/common/program.h"
#include "ctl/common/session.h"
#include "ctl/pki/issue_revision.h"
#include "lib/json/json.h"
#include "lib/tls/pki.h"

enum { BODY_SIZE_MAX = 128 << 10, KEY_MODE = 0600, CERT_MODE = 0644, TTL_S_DEFAULT = 3600 };

static int post(struct ctl_session *session, const char *path, struct tt_str body,
                struct ctl_response *ret, struct tt_err *err)
{
    const struct ctl_request request = {.method = "POST", .path = tt_str_c(path), .body = body};
    return ctl_send_json(session, &request, ret, err);
}

/* ---- token ---- */

struct token_options {
    const char *name;
    const char *owner;
    const char *output;
    uint64_t ttl_s;
    bool with_keys;
};

static int run_token(const struct ctl_args *args, struct tt_err *err)
{
    const struct token_options *options = args->state;
    enum ctl_format format = CTL_FORMAT_TABLE;
    bool is_role = strcmp(args->words[0], "server") == 0 || strcmp(args->words[0], "agent") == 0;
    if (!is_role) {
        return TT_FAIL(err, TT_EBADREQUEST, "the role must be server or agent");
    }
    int r = ctl_format_parse(options->output, &format, err);
    TT_AUTO_BUF struct tt_buf body;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    struct tt_json_writer w;
    tt_buf_init(&body, BODY_SIZE_MAX);
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "role", args->words[0]);
    tt_json_u64(&w, "ttlSeconds", options->ttl_s);
    if (options->name != NULL) {
        tt_json_c(&w, "name", options->name);
    }
    if (options->owner != NULL) {
        tt_json_c(&w, "owner", options->owner);
    }
    if (options->with_keys) {
        tt_json_bool(&w, "withKeys", true);
    }
    tt_json_object_end(&w);
    if (r == TT_OK) {
        const char *path = options->owner != NULL ? "/tutti/v1/agent-tokens" : "/tutti/v1/tokens";
        r = post(args->session, path, tt_buf_view(&body), &response, err);
    }
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc);
    if (format != CTL_FORMAT_TABLE) {
        ctl_print_value(format, root);
        return TT_OK;
    }
    ctl_print("%.*s\n", TT_STR_ARG(tt_json_get_str(root, "token")));
    (void)fprintf(stderr, "single-use token with the ID %.*s, expires at %.*s\n",
                  TT_STR_ARG(tt_json_get_str(root, "id")),
                  TT_STR_ARG(tt_json_get_str(root, "expires")));
    return TT_OK;
}

static int run_tokens(const struct ctl_args *args, struct tt_err *err)
{
    const struct token_options *options = args->state;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    enum ctl_format format = CTL_FORMAT_TABLE;
    int r = ctl_format_parse(options->output, &format, err);
    if (r == TT_OK) {
        r = ctl_get(args->session, TT_STR("/tutti/v1/tokens"), &response, err);
    }
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc), *token;
    size_t i, n;
    if (format != CTL_FORMAT_TABLE) {
        ctl_print_value(format, root);
        return TT_OK;
    }
    ctl_print("%-16s   %-6s   %-20s   NAME\n", "ID", "ROLE", "EXPIRES");
    yyjson_arr_foreach(yyjson_obj_get(root, "tokens"), i, n, token)
    {
        struct tt_str name = tt_json_get_str(token, "name");
        name = name.len > 0 ? name : TT_STR("<any>");
        ctl_print("%-16.*s   %-6.*s   %-20.*s   %.*s\n", TT_STR_ARG(tt_json_get_str(token, "id")),
                  TT_STR_ARG(tt_json_get_str(token, "role")),
                  TT_STR_ARG(tt_json_get_str(token, "expires")), TT_STR_ARG(name));
    }
    return TT_OK;
}

/* ---- user invite ---- */

struct invite_options {
    const char *groups;
    uint64_t ttl_s, hours;
};

static int run_invite(const struct ctl_args *args, struct tt_err *err)
{
    const struct invite_options *options = args->state;
    const struct tt_endpoint *server = &ctl_session_kubeconfig(args->session)->endpoint[0];
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf body;
    struct tt_json_writer w;
    tt_buf_init(&body, BODY_SIZE_MAX);
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "name", args->words[0]);
    tt_json_c(&w, "groups", options->groups);
    tt_json_u64(&w, "ttlSeconds", tt_u64_min(options->ttl_s, UINT32_MAX));
    tt_json_u64(&w, "validitySeconds", tt_u64_min(options->hours, UINT32_MAX) * 3600);
    tt_json_object_end(&w);
    int r = post(args->session, "/tutti/v1/invitations", tt_buf_view(&body), &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc);
    bool is_v6 = strchr(server->host, ':') != NULL;
    ctl_print("%.*s\n", TT_STR_ARG(tt_json_get_str(root, "token")));
    ctl_program_print(stderr,
                      "single-use invitation, expires at %.*s\nnext: send it to %s, who runs "
                      "\"tuttictl user join --server https://%s%s%s:%u\" and pastes it\n",
                      TT_STR_ARG(tt_json_get_str(root, "expires")), args->words[0],
                      is_v6 ? "[" : "", server->host, is_v6 ? "]" : "", server->port);
    return TT_OK;
}

static const struct ctl_option invite_options[] = {
    CTL_OPTION(struct invite_options, groups, "groups", 0, "LIST",
               "Comma-separated groups of the user"),
    CTL_OPTION(struct invite_options, ttl_s, "ttl", 0, "SECONDS",
               "Lifetime of the invitation (default: 86400)"),
    CTL_OPTION(struct invite_options, hours, "hours", 0, "HOURS",
               "Validity period of the user's certificate (default and maximum: 8760)"),
    {.name = NULL},
};

const struct ctl_command ctl_invite_commands[] = {
    {
        .name = "user invite",
        .usage = "NAME [--groups LIST] [OPTIONS]",
        .summary = "Create a single-use invitation for a user.",
        .help =
            "The user redeems the invitation with \"tuttictl user join\", which generates the\n"
            "private key on their machine. You need the permission to impersonate the user and\n"
            "each group.\n\n"
            "Examples:\n"
            "  tuttictl user invite ann --groups developers",
        .options = invite_options,
        .state = CTL_STATE(struct invite_options, .groups = "", .ttl_s = 86400, .hours = 8760),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_invite,
    },
    {.name = NULL},
};

/* ---- renew ---- */

struct renewal {
    struct ctl_session *session;    /* borrowed */
    const char *cert, *key;         /* paths of the files to replace */
    struct tt_buf csr_pem, key_pem; /* the new pair; key_pem is wiped after use */
};

static int request_certificate(struct renewal *renewal, const struct tt_pki_info *info,
                               struct ctl_response *ret, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf body;
    struct tt_json_writer w;
    tt_buf_init(&body, BODY_SIZE_MAX);
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "csr", tt_buf_view(&renewal->csr_pem));
    if (info->hosts[0] != '\0') {
        tt_json_c(&w, "hosts", info->hosts);
    }
    tt_json_object_end(&w);
    return post(renewal->session, "/tutti/v1/certificates/renew", tt_buf_view(&body), ret, err);
}

/* Replaces the certificate and key files. The certificate is written to CERT.new before the key is
 * replaced, so a crash always leaves a matching pair: if CERT does not match KEY, CERT.new does. */
static int replace_files(const struct renewal *renewal, struct tt_str certificate,
                         struct tt_err *err)
{
    TT_AUTO_FREE char *new_path = tt_xasprintf("%s.new", renewal->cert);
    int r = tt_file_write_atomic(new_path, certificate, CERT_MODE, err);
    if (r == TT_OK) {
        r = tt_file_write_atomic(renewal->key, tt_buf_view(&renewal->key_pem), KEY_MODE, err);
    }
    if (r == TT_OK && rename(new_path, renewal->cert) != 0) {
        r = TT_FAIL_ERRNO(err, errno, "rename %s", new_path);
    }
    return r;
}

static int renew(struct renewal *renewal, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf old;
    struct tt_pki_info info;
    tt_buf_init(&old, TT_PKI_PEM_SIZE_MAX);
    int r = tt_file_read(renewal->cert, TT_PKI_PEM_SIZE_MAX, &old, err);
    if (r == TT_OK) {
        r = tt_pki_cert_info(tt_buf_view(&old), &info, err);
    }
    if (r == TT_OK) {
        r = tt_pki_csr_new(&renewal->csr_pem, &renewal->key_pem, err);
    }
    if (r == TT_OK) {
        r = request_certificate(renewal, &info, &response, err);
    }
    if (r != TT_OK) {
        return r;
    }
    struct tt_str certificate = tt_json_get_str(yyjson_doc_get_root(response.doc), "certificate");
    r = tt_pki_cert_info(certificate, &info, err);
    if (r == TT_OK) {
        r = replace_files(renewal, certificate, err);
    }
    if (r == TT_OK) {
        char until[TT_TIME_TEXT_SIZE];
        (void)tt_time_format(info.not_after_ms, until);
        ctl_print("%s: renewed for %s, expires at %s\n", renewal->cert, info.identity.uri, until);
    }
    return r;
}

static int run_renew(const struct ctl_args *args, struct tt_err *err)
{
    struct renewal *renewal = args->state;
    renewal->session = args->session;
    if (renewal->cert == NULL || renewal->key == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--cert and --key are required: specify the files that the kubeconfig uses");
    }
    int r = renew(renewal, err);
    tt_buf_fini(&renewal->csr_pem);
    tt_pki_buf_wipe(&renewal->key_pem);
    return r;
}

/* ---- revoke ---- */

/* The parsed argument of `pki revoke`. */
struct target {
    const char *field; /* request field: "serial", "identity", or "id" for a token */
    const char *value;
    char serial[64]; /* read from a certificate file */
    char uri[256];   /* read from a certificate file; "" if unknown */
};

static bool is_identity(const char *word)
{
    return strchr(word, '/') != NULL;
}

static int find_target(const char *word, struct target *target, struct tt_err *err)
{
    struct tt_pki_info info;
    TT_AUTO_BUF struct tt_buf pem;
    tt_buf_init(&pem, TT_PKI_PEM_SIZE_MAX);
    *target = (struct target){.field = is_identity(word) ? "identity" : "serial", .value = word};
    if (tt_str_starts(tt_str_c(word), TT_STR("token/"))) {
        *target = (struct target){.field = "id", .value = word + strlen("token/")};
        return TT_OK;
    }
    if (!tt_path_exists(word)) {
        return TT_OK; /* the server validates serials and identities */
    }
    int r = tt_file_read(word, TT_PKI_PEM_SIZE_MAX, &pem, err);
    if (r == TT_OK) {
        r = tt_pki_cert_info(tt_buf_view(&pem), &info, err);
    }
    if (r == TT_OK) {
        target->field = "serial";
        target->value = target->serial;
        memcpy(target->serial, info.identity.serial, sizeof target->serial);
        memcpy(target->uri, info.identity.uri, sizeof target->uri);
    }
    return r;
}

/* Prints how to readmit the identity. `pki issue` needs --as-of only if it cannot reach the
 * cluster. */
static void print_readmit_hint(struct ctl_session *session)
{

    struct ctl_issue_revision as_of;
    ctl_print("next: to restore access, run \"tuttictl pki token\" (servers, agents) or \"pki "
              "issue\" (users)");
    if (ctl_issue_revision_get(session, &as_of, NULL) == TT_OK) {
        ctl_print("; on a host that cannot reach the cluster, use pki issue --as-of %s/%llu",
                  as_of.store_id, (unsigned long long)as_of.revision);
    }
    ctl_print("\na tenant's node must join under another name, with --owner\n");
}

static void print_revoked(struct ctl_session *session, const struct target *target)
{
    if (strcmp(target->field, "id") == 0) {
        ctl_print("revoked token %s\n", target->value);
        return;
    }
    if (strcmp(target->field, "identity") == 0) {
        ctl_print(
            "revoked all certificates issued to %s so far; their connections are being closed\n",
            target->value);
        print_readmit_hint(session);
        return;
    }
    ctl_print("revoked certificate %s; its connections are being closed\n", target->value);
    if (target->uri[0] != '\0') {
        ctl_print("other certificates of %s are still valid; to revoke them all, run \"tuttictl "
                  "pki revoke %s\"\n",
                  target->uri, target->uri);
    }
}

static int run_revoke(const struct ctl_args *args, struct tt_err *err)
{
    struct target target;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf body = {0};
    struct tt_json_writer w;
    int r = find_target(args->words[0], &target, err);
    if (r != TT_OK) {
        return r;
    }
    tt_buf_init(&body, BODY_SIZE_MAX);
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    tt_json_c(&w, target.field, target.value);
    tt_json_object_end(&w);
    const char *path = strcmp(target.field, "id") == 0 ? "/tutti/v1/tokens/revoke"
                                                       : "/tutti/v1/certificates/revoked";
    r = post(args->session, path, tt_buf_view(&body), &response, err);
    if (r == TT_OK) {
        print_revoked(args->session, &target);
    }
    return r;
}

static const struct ctl_option token_options[] = {
    CTL_OPTION(
        struct token_options, with_keys, "with-keys", 0, NULL,
        "Also give the joining server permanent copies of ca.key and seal.key; requires --name"),
    CTL_OPTION(struct token_options, name, "name", 0, "NAME",
               "Restrict the token to this name (default: any name)"),
    CTL_OPTION(struct token_options, owner, "owner", 0, "OWNER",
               "Fail unless the agent's name is unused or was first requested for this owner"),
    CTL_OPTION(struct token_options, ttl_s, "ttl", 0, "SECONDS",
               "Lifetime of the token (default: 3600)"),
    CTL_OPTION(struct token_options, output, "output", 'o', "FORMAT",
               "Output format: json or yaml"),
    {.name = NULL},
};

static const struct ctl_option tokens_options[] = {
    CTL_OPTION(struct token_options, output, "output", 'o', "FORMAT",
               "Output format: json or yaml"),
    {.name = NULL},
};

static const struct ctl_option renew_options[] = {
    CTL_OPTION(struct renewal, cert, "cert", 0, "FILE", "Certificate file to replace (required)"),
    CTL_OPTION(struct renewal, key, "key", 0, "FILE", "Private key file to replace (required)"),
    {.name = NULL},
};

const struct ctl_command ctl_identity_commands[] = {
    {
        .name = "pki token",
        .usage = "server|agent [--name NAME] [--ttl SECONDS]",
        .summary = "Create a single-use join token for a server or agent.",
        .help = "Examples:\n"
                "  tuttictl pki token agent --name node-7\n"
                "  tuttictl pki token server --ttl 600",
        .options = token_options,
        .state = CTL_STATE(struct token_options, .ttl_s = TTL_S_DEFAULT),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_token,
    },
    {
        .name = "pki tokens",
        .usage = "[-o FORMAT]",
        .summary = "List the join tokens and invitations that can still be used.",
        .help = "To revoke one, run \"tuttictl pki revoke token/ID\".\n\n"
                "Examples:\n"
                "  tuttictl pki tokens",
        .options = tokens_options,
        .state = CTL_ZERO_STATE(struct token_options),
        .needs_session = true,
        .run = run_tokens,
    },
    {
        .name = "pki renew",
        .usage = "--cert FILE --key FILE",
        .summary = "Renew your client certificate.",
        .help = "Examples:\n"
                "  tuttictl pki renew --cert alice.crt --key alice.key",
        .options = renew_options,
        .state = CTL_ZERO_STATE(struct renewal),
        .needs_session = true,
        .run = run_renew,
    },
    {
        .name = "pki revoke",
        .usage = "IDENTITY|FILE|SERIAL|token/ID",
        .summary = "Revoke a certificate, all certificates of an identity, or a join token.",
        .help = "Revocation takes effect immediately. Revoking an identity revokes every\n"
                "certificate issued to it so far. Revoking one certificate does not revoke those\n"
                "renewed from it.\n\n"
                "Examples:\n"
                "  tuttictl pki revoke user/mallory\n"
                "  tuttictl pki revoke pki/mallory.crt\n"
                "  tuttictl pki revoke token/5f0c1e7a9b3d2c48",
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_revoke,
    },
    {.name = NULL},
};
