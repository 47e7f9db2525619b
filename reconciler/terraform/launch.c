/* The variables are those that Go's HTTP client and the clouds' providers read.
 *
 * A token file is never rewritten, because the provider controls its directory. Instead, one
 * variable changes every hour, which makes the host start a new process with a new token. */
#include "reconciler/terraform/launch.h"

#include <openssl/crypto.h>

#include "api/admission/capacity.h"
#include "api/admission/token.h"
#include "api/auth/jwt.h"
#include "api/auth/recreation.h"
#include "base/json.h"
#include "base/rng.h"
#include "model/kinds/core/pod_account.h"
#include "reconciler/engine/effects/effects.h"

enum {
    ENV_SIZE_MAX = 64 << 10,
    KEYS_SIZE_MAX = 64 << 10,
    ROTATION_S = 3600,
    TOKEN_TTL_S =
        4 * 3600, /* an operation may start just before the rotation, and take two hours */
};

/* Appends a variable, unless its value is empty. A NUL ends the value, so that it cannot add
 * another variable. */
static void add(struct tt_buf *env, const char *name, struct tt_str value)
{
    if (value.len > 0) {
        tt_buf_printf(env, "%s=%.*s", name, TT_STR_ARG(value));
        tt_buf_char(env, '\0');
    }
}

static int keep(struct tt_arena *arena, const struct tt_buf *text, struct tt_str *ret,
                struct tt_err *err)
{
    char *copy = tt_buf_ok(text) ? tt_arena_alloc(arena, text->len + 1) : NULL;
    if (copy == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the provider's environment is too large");
    }
    memcpy(copy, text->len > 0 ? text->ptr : "", text->len);
    *ret = tt_str(copy, text->len);
    return TT_OK;
}

/* Appends Google's credential configuration for an external account. */
static void add_google(struct tt_buf *env, yyjson_val *google, struct tt_str audience,
                       const char *file)
{
    struct tt_str account = tt_json_get_str(google, "serviceAccountEmail");
    TT_AUTO_FREE char *url =
        tt_xasprintf("https://iamcredentials.googleapis.com/v1/projects/-/serviceAccounts/%.*s:"
                     "generateAccessToken",
                     TT_STR_ARG(account));
    struct tt_json_writer w;
    tt_buf_c(env, "GOOGLE_CREDENTIALS=");
    tt_json_begin(&w, env);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "type", "external_account");
    tt_json_str(&w, "audience", audience);
    tt_json_c(&w, "subject_token_type", "urn:ietf:params:oauth:token-type:jwt");
    tt_json_c(&w, "token_url", "https://sts.googleapis.com/v1/token");
    if (account.len > 0) {
        tt_json_c(&w, "service_account_impersonation_url", url);
    }
    tt_json_object(&w, "credential_source");
    tt_json_c(&w, "file", file);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    tt_buf_char(env, '\0');
}

/* Appends the variables of the identity's cloud, and returns the token's audience. No audience is
 * the API server's, so the token grants nothing in the cluster. */
static const char *add_cloud(const struct tf_launch_source *source, yyjson_val *identity,
                             struct tt_buf *env)
{
    yyjson_val *azure = yyjson_obj_get(identity, "azure");
    yyjson_val *google = yyjson_obj_get(identity, "google");
    if (yyjson_is_obj(azure)) {
        add(env, "ARM_USE_OIDC", TT_STR("true"));
        add(env, "ARM_USE_CLI", TT_STR("false"));
        add(env, "ARM_OIDC_TOKEN_FILE_PATH", tt_str_c(source->token_file));
        add(env, "ARM_CLIENT_ID", tt_json_get_str(azure, "clientId"));
        add(env, "ARM_TENANT_ID", tt_json_get_str(azure, "tenantId"));
        return "api://AzureADTokenExchange";
    }
    if (yyjson_is_obj(google)) {
        const char *audience = tt_arena_printf(source->arena, "//iam.googleapis.com/%.*s",
                                               TT_STR_ARG(tt_json_get_str(google, "provider")));
        add_google(env, google, tt_str_c(audience), source->token_file);
        return audience;
    }
    add(env, "AWS_WEB_IDENTITY_TOKEN_FILE", tt_str_c(source->token_file));
    add(env, "AWS_ROLE_ARN", tt_json_get_str(identity, "aws.roleArn"));
    return "sts.amazonaws.com";
}

static int load_keys(const struct tt_token_source *from, struct tt_token_keys **ret,
                     struct tt_err *err)
{
    const struct tt_item *item = tt_version_get(from->version, TT_STR(TT_TOKEN_KEYS_ROW));
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, KEYS_SIZE_MAX);
    if (item == NULL || from->sealer == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE,
                       "spec.workloadIdentity requires token signing keys: start the servers with "
                       "--encryption-key");
    }
    int r = from->sealer->unseal(from->sealer, item->key, &item->value, &text, err);
    if (r == TT_OK) {
        r = tt_token_keys_parse(tt_buf_view(&text), ret, err);
    }
    if (text.ptr != NULL) {
        OPENSSL_cleanse(text.ptr, text.len);
    }
    return r;
}

static int add_identity(const struct tf_launch_source *source, yyjson_val *identity,
                        struct tt_buf *env, struct tt_str *ret_token, struct tt_err *err)
{
    const struct tt_effects_config *config = source->call->config;
    TT_AUTO(tt_version) version = tt_store_version(config->store);
    TT_AUTO(tt_token_keys) keys = NULL;
    TT_AUTO_BUF struct tt_buf text;
    const struct tt_token_source from = {version, config->sealer, source->arena,
                                         tt_clock_wall_ms(config->clock)};
    char id[TT_UUID_TEXT_SIZE];
    tt_uuid_v4(id);
    tt_buf_init(&text, TT_JWT_SIZE_MAX);
    struct tt_account_token token = {.audiences = {tt_str_c(add_cloud(source, identity, env))},
                                     .audience_count = 1,
                                     .id = tt_str_c(id),
                                     .ns = tt_json_get_str(identity, "namespace"),
                                     .account.name = tt_json_get_str(identity, "serviceAccount"),
                                     .issued_s = from.wall_ms / 1000,
                                     .expires_s = from.wall_ms / 1000 + TOKEN_TTL_S};
    yyjson_val *account = NULL;
    int r = tt_token_find(&from, "serviceaccounts", token.ns, token.account.name, &account, err);
    token.account.uid = tt_json_get_str(account, "metadata.uid");
    if (r == TT_OK && token.account.uid.len == 0) {
        return TT_FAIL(err, TT_EUNAVAILABLE,
                       "spec.workloadIdentity: ServiceAccount %.*s not found in namespace %.*s",
                       TT_STR_ARG(token.account.name), TT_STR_ARG(token.ns));
    }
    if (r == TT_OK) {
        r = load_keys(&from, &keys, err);
    }
    if (r != TT_OK) {
        return r;
    }
    const struct tt_token_key *key = tt_token_keys_at(keys, 0);
    /* Keeps different accounts, signing keys and hours from sharing a process. */
    tt_buf_printf(env, "TUTTI_TOKEN_EPOCH=%.*s/%" PRIu64 "/%" PRIu64, TT_STR_ARG(token.account.uid),
                  key->created_ms, token.issued_s / ROTATION_S);
    tt_buf_char(env, '\0');
    r = tt_account_token_sign(key, &token, &text, err);
    return r != TT_OK ? r : keep(source->arena, &text, ret_token, err);
}

int tf_launch_prepare(const struct tf_launch_source *source, struct tf_launch *launch,
                      struct tt_err *err)
{
    yyjson_val *provider = yyjson_obj_get(source->call->request, "provider");
    yyjson_val *identity = yyjson_obj_get(provider, "workloadIdentity");
    TT_AUTO_BUF struct tt_buf env;
    tt_buf_init(&env, ENV_SIZE_MAX);
    add(&env, "HTTPS_PROXY", tt_str_c(source->options->proxy));
    add(&env, "HTTP_PROXY", tt_str_c(source->options->proxy));
    add(&env, "NO_PROXY", tt_str_c(source->options->no_proxy));
    if (!yyjson_is_true(yyjson_obj_get(provider, "hostIdentity"))) {
        add(&env, "AWS_EC2_METADATA_DISABLED", TT_STR("true"));
        add(&env, "GCE_METADATA_HOST", TT_STR("127.0.0.1:0")); /* nothing can listen there */
    }
    int r = TT_OK;
    if (yyjson_is_obj(identity)) {
        launch->token.name = source->token_file;
        r = add_identity(source, identity, &env, &launch->token.content, err);
    }
    return r != TT_OK ? r : keep(source->arena, &env, &launch->env, err);
}

/* Returns the Provider's namespace if it lists exactly one, otherwise "". */
static struct tt_str only_namespace(const struct tt_version *version, struct tt_arena *arena,
                                    struct tt_str provider)
{
    TT_AUTO_FREE char *key =
        tt_xasprintf("o/infra.tutti.dev/providers//%.*s", TT_STR_ARG(provider));
    const struct tt_item *item = tt_version_get(version, tt_str_c(key));
    yyjson_doc *doc;
    if (item == NULL || tt_json_read(arena, item->value.bytes, &doc, NULL) != TT_OK) {
        return TT_STR("");
    }
    yyjson_val *all = tt_json_get(yyjson_doc_get_root(doc), "spec.namespaces");
    return yyjson_arr_size(all) == 1 ? tt_json_str_of(yyjson_arr_get_first(all)) : TT_STR("");
}

void tf_launch_isolate(const struct tf_launch_source *source, struct tf_session_config *config)
{
    TT_AUTO(tt_version) version = tt_store_version(source->call->config->store);
    if (config->ns.len > 0 && !tt_capacity_has_tenants(version, config->ns)) {
        return;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 64 << 20);
    struct tt_str only = only_namespace(version, arena, config->provider);
    /* A Provider's own calls use the process of its only namespace. */
    struct tt_str ns = config->ns.len > 0 ? config->ns : only;
    config->needs_isolation = !tt_str_eq(ns, only);
    if (ns.len > 0 && tt_capacity_has_tenants(version, ns)) {
        config->ns_revision = tt_namespace_revision(version, ns);
    }
}
