/* Serves the steps of `tuttictl login`, which end with a short-lived client certificate for a key
 * that only the caller has (docs/adr/0399).
 *
 * The routes keep no state between requests, so each step may go to another server.
 *
 * Failure: the certificate is returned only after the sign-in is committed to the audit log. */
#include "api/routes/auth/oidc.h"
#include "api/routes/auth/oidc_provider.h"
#include "api/routes/auth/signer.h"
#include "api/routes/features.h"
#include "api/serve/audit/audit.h"
#include "api/serve/worker.h"
#include "base/json.h"

struct login {
    struct tt_str csr; /* PEM */
    struct tt_str certificate;
    const struct api_oidc_result *result;
};

/* Copies the members of the provider's response that the device flow defines. */
static void write_device(struct tt_json_writer *w, yyjson_mut_val *device)
{
    /* Google calls the URI verification_url. */
    static const char *const members[] = {"verification_uri_complete", "verification_uri",
                                          "verification_url"};
    struct tt_str url = TT_STR("");
    for (size_t i = 0; i < sizeof members / sizeof members[0] && url.len == 0; i++) {
        url = tt_json_mut_get_text(device, members[i]);
    }
    tt_json_str(w, "url", url);
    tt_json_str(w, "deviceCode", tt_json_mut_get_text(device, "device_code"));
    tt_json_str(w, "userCode", tt_json_mut_get_text(device, "user_code"));
    tt_json_i64(w, "intervalSeconds", tt_json_mut_get_i64(device, "interval", 5));
}

static int respond(struct api_request *rq, struct tt_err *err)
{
    const struct login *login = rq->op;
    const struct api_oidc_result *result = login->result;
    TT_AUTO_BUF struct tt_buf bundle = {0};
    int r = login->certificate.len > 0 ? api_ca_bundle(rq, &bundle, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    struct tt_buf *buf = &rq->worker->text;
    struct tt_json_writer w;
    tt_buf_reset(buf);
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "issuer", result->issuer);
    if (login->certificate.len > 0) {
        tt_json_str(&w, "user", result->identity.user);
        tt_json_strs(&w, "groups", result->identity.groups, result->identity.group_count);
        tt_json_str(&w, "certificate", login->certificate);
        tt_json_str(&w, "ca", tt_buf_view(&bundle));
    } else if (result->pending.len > 0) {
        tt_json_str(&w, "pending", result->pending);
    } else if (result->device != NULL) {
        write_device(&w, result->device);
    } else {
        tt_json_str(&w, "url", result->url);
    }
    tt_json_object_end(&w);
    api_respond_json(rq, login->certificate.len > 0 ? 201 : 200, tt_buf_view(buf));
    return TT_OK;
}

/* Joins the groups with commas. Rejects names that the list or a certificate would alter. */
static int list_groups(const struct tt_oidc_identity *identity, struct tt_buf *list,
                       struct tt_err *err)
{
    if (identity->group_count > TT_GROUPS_MAX) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "the user has %zu groups, and a certificate holds %d: select them with "
                       "filter() in the OIDCIssuer's spec.groups",
                       identity->group_count, TT_GROUPS_MAX);
    }
    for (size_t i = 0; i < identity->group_count; i++) {
        struct tt_str group = identity->groups[i];
        if (!tt_identity_is_group(group)) {
            return TT_FAIL(
                err, TT_EUNAUTHORIZED,
                "the group \"%.*s\" must be at most 63 characters of [A-Za-z0-9._:@+/-]: "
                "change the OIDCIssuer's spec.groups",
                TT_STR_ARG(tt_utf8_head(group, TT_GROUP_SIZE)));
        }
        tt_buf_printf(list, "%s%.*s", i > 0 ? "," : "", TT_STR_ARG(group));
    }
    tt_buf_char(list, '\0');
    return TT_OK;
}

static int step_done(struct api_request *rq, struct tt_version *version,
                     const struct api_oidc_result *result, struct tt_err *err)
{
    struct login *login = rq->op;
    login->result = result;
    if (result->identity.user.len == 0) {
        return respond(rq, err);
    }
    char uri[sizeof((struct tt_peer_identity *)NULL)->uri];
    if (tt_identity_format(rq->worker->api->config.cluster_name, TT_IDENTITY_USER,
                           result->identity.user, uri, sizeof uri, NULL) != TT_OK) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "the user \"%.*s\" must be at most 127 characters of [A-Za-z0-9._:@+-]: "
                       "change the OIDCIssuer's spec.username",
                       TT_STR_ARG(tt_utf8_head(result->identity.user, 64)));
    }
    TT_AUTO_BUF struct tt_buf groups;
    tt_buf_init(&groups, TT_GROUPS_MAX * TT_GROUP_SIZE + 1);
    int r = list_groups(&result->identity, &groups, err);
    const struct tt_pki_subject subject = {.role = TT_IDENTITY_USER,
                                           .name = result->identity.user.ptr,
                                           .groups = groups.ptr,
                                           .validity_s = result->ttl_s};
    if (r == TT_OK) {
        r = api_sign(rq, version, login->csr, &subject, &login->certificate, err);
    }
    if (r == TT_OK) {
        const struct tt_audit_event event = {
            .verb = TT_STR("login"), .user = result->identity.user, .code = 201};
        api_audit_before_response(rq, &event);
    }
    return r != TT_OK ? r : respond(rq, err);
}

/* Reports whether a browser would deliver the code to the caller's own machine (RFC 8252, 7.3). */
static bool is_loopback(struct tt_str uri)
{
    struct tt_str prefix = TT_STR("http://127.0.0.1:"), port;
    struct tt_str rest = tt_str_skip(uri, prefix.len);
    uint64_t number;
    return tt_str_starts(uri, prefix) && tt_str_cut(&rest, '/', &port) &&
           tt_str_to_u64(port, &number) && tt_str_eq_c(rest, "callback");
}

static int handle_login(struct api_request *rq, struct tt_err *err)
{
    static const struct {
        const char *name, *value, *verifier; /* the step, and the members of its body */
        bool needs_csr;
    } steps[] = {[API_OIDC_AUTHORIZE] = {"Authorize", "state", "codeChallenge", false},
                 [API_OIDC_CODE] = {"Code", "code", "codeVerifier", true},
                 [API_OIDC_DEVICE] = {"Device", "", "", false},
                 [API_OIDC_DEVICE_CODE] = {"DeviceCode", "deviceCode", "", true},
                 [API_OIDC_TOKEN] = {"Token", "token", "", true}};
    if (api_signer(rq) == NULL) {
        return api_no_signer(err);
    }
    struct tt_str json;
    int r = api_body_json(rq, &json, err);
    struct login *login = tt_arena_alloc(rq->arena, sizeof *login);
    if (r != TT_OK || login == NULL) {
        return r != TT_OK ? r : api_no_memory(err);
    }
    yyjson_mut_val *root = oidc_parse(rq->arena, json);
    *login = (struct login){.csr = tt_json_mut_get_text(root, "csr")};
    rq->op = login;
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        const struct api_oidc_grant grant = {
            .step = (enum api_oidc_step)i,
            .issuer = tt_json_mut_get_text(root, "issuer"),
            .value = tt_json_mut_str_of(yyjson_mut_obj_get(root, steps[i].value)),
            .verifier = tt_json_mut_str_of(yyjson_mut_obj_get(root, steps[i].verifier)),
            .redirect_uri = tt_json_mut_get_text(root, "redirectURI"),
            .nonce = tt_json_mut_get_text(root, "nonce")};
        if (tt_str_eq_c(tt_json_mut_get_text(root, "step"), steps[i].name) &&
            (login->csr.len > 0 || !steps[i].needs_csr) &&
            (grant.redirect_uri.len == 0 || is_loopback(grant.redirect_uri))) {
            return api_oidc_start(rq, &grant, step_done, err);
        }
    }
    return TT_FAIL(err, TT_EBADREQUEST,
                   "a sign-in requires a known step, a csr in its last step, and a redirectURI of "
                   "the form http://127.0.0.1:PORT/callback");
}

static const struct api_route routes[] = {
    {"/tutti/v1/login", TT_HTTP_POST, TT_ACCESS_PUBLIC, handle_login},
};
const struct api_feature api_login_feature = {.name = "login", API_ROUTES(routes)};
