/* Fills each Secret of the type kubernetes.io/service-account-token with a token, the CA bundle and
 * its namespace, and deletes it when its ServiceAccount is deleted.
 *
 * The token is bound to the Secret and does not expire. A new signing key replaces it.
 * A Secret that has no token yet waits for its ServiceAccount. Secrets are encrypted, so the
 * controller indexes those that it has reconciled by their ServiceAccount. */
#include "api/auth/account_token.h"
#include "api/auth/jwt.h"
#include "base/map.h"
#include "model/kinds/core/pod_account.h"
#include "model/object/secret.h"
#include "reconciler/core/core.h"
#include "reconciler/engine/fanout/fanout.h"
#include "reconciler/engine/index.h"

enum { SECRETS_MAX = 1 << 20, POLL_MS = 60000, WAIT_MS = 2000 };
#define LIFETIME_S (UINT64_C(100) * 365 * 24 * 3600)

struct tokens {
    struct tt_controller base; /* first member */
    struct tt_map *accounts;   /* owned; a token Secret's key to its term in `secrets` */
    struct tt_index *secrets;  /* owned; "NAMESPACE/ACCOUNT" to the keys of token Secrets */
};

static struct tokens *tokens_of(struct tt_controller *controller)
{
    return TT_CONTAINER_OF(controller, struct tokens, base);
}

static struct tt_str annotation_of(const struct tt_view *view, const char *name)
{
    return tt_json_str_of(yyjson_obj_get(tt_json_get(view->root, "metadata.annotations"), name));
}

static struct tt_str decode(struct tt_arena *arena, struct tt_str text)
{
    char *out = tt_arena_alloc(arena, text.len + 1);
    ptrdiff_t size = out != NULL ? tt_base64_decode(text, out, text.len) : -1;
    return size > 0 ? tt_str(out, (size_t)size) : TT_STR("");
}

static bool put_data(struct tt_object *secret, const char *key, struct tt_str value)
{
    char *text = tt_arena_alloc(secret->arena, tt_base64_encoded_size(value.len) + 1);
    if (text == NULL ||
        (yyjson_mut_obj_get(secret->root, "data") == NULL &&
         !tt_json_put(secret->doc, secret->root, TT_STR("data"), yyjson_mut_obj(secret->doc)))) {
        return false;
    }
    size_t size = tt_base64_encode(value.ptr, value.len, text);
    return tt_json_put_str(secret->doc, yyjson_mut_obj_get(secret->root, "data"), tt_str_c(key),
                           tt_str(text, size));
}

static int read_keys(struct tt_pass *pass, struct tt_token_keys **ret_keys, struct tt_err *err)
{
    struct tt_str text;
    const struct tt_item *item = tt_version_get(pass->version, TT_STR(TT_TOKEN_KEYS_ROW));
    if (item == NULL || pass->seal == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "the cluster has no token signing keys yet");
    }
    int r = pass->seal->open(pass->seal, item, pass->arena, &text, err);
    return r != TT_OK ? r : tt_token_keys_parse(text, ret_keys, err);
}

/* Reports whether `text` is a token of the active key for this Secret and this ServiceAccount. */
static bool is_current(struct tt_pass *pass, const struct tt_token_keys *keys, struct tt_str text,
                       const struct tt_account_token *desired)
{
    struct tt_account_token token;
    return tt_account_token_read(pass->arena, keys, text, pass->now_ms, &token, NULL) == TT_OK &&
           tt_token_keys_find(keys, token.key_id) == tt_token_keys_at(keys, 0) &&
           tt_str_eq(token.secret.uid, desired->secret.uid) &&
           tt_str_eq(token.account.uid, desired->account.uid);
}

static int put_token(struct tt_pass *pass, const struct tt_view *view,
                     const struct tt_view *account, struct tt_object *secret, struct tt_err *err)
{
    TT_AUTO(tt_token_keys) keys = NULL;
    int r = read_keys(pass, &keys, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_token_key *key = tt_token_keys_at(keys, 0);
    const struct tt_account_token token = {
        .audiences = {tt_str_c(key->issuer)},
        .audience_count = 1,
        .id = tt_view_str(view, "metadata.uid"),
        .ns = view->ref.ns,
        .account = {account->ref.name, tt_view_str(account, "metadata.uid")},
        .secret = {view->ref.name, tt_view_str(view, "metadata.uid")},
        .issued_s = pass->now_ms / 1000,
        .expires_s = pass->now_ms / 1000 + LIFETIME_S};
    if (is_current(pass, keys, decode(pass->arena, tt_view_str(view, "data.token")), &token)) {
        return TT_OK;
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_JWT_SIZE_MAX);
    r = tt_account_token_sign(key, &token, &text, err);
    if (r == TT_OK && !put_data(secret, "token", tt_buf_view(&text))) {
        return TT_FAIL(err, TT_ETOOLARGE, "write the token: memory limit exceeded");
    }
    return r;
}

static int fill(struct tt_pass *pass, const struct tt_view *view, const struct tt_view *account,
                struct tt_err *err)
{
    /* Tenants can change the ConfigMap of their own namespace, but not this one. */
    const struct tt_object_ref ca_ref = {.resource = TT_STR("configmaps"),
                                         .ns = TT_STR("kube-system"),
                                         .name = TT_STR(TT_ROOT_CA_CONFIG)};
    struct tt_view config;
    struct tt_object secret;
    int r = tt_pass_get(pass, &ca_ref, &config, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_str ca = tt_json_str_of(yyjson_obj_get(tt_json_get(config.root, "data"), "ca.crt"));
    pass->requeue_after_ms = ca.len > 0 ? POLL_MS : WAIT_MS; /* for a new CA or signing key */
    r = tt_pass_edit(pass, view, &secret, err);
    if (r != TT_OK) {
        return r;
    }
    if (!put_data(&secret, "namespace", view->ref.ns) ||
        (ca.len > 0 && !put_data(&secret, "ca.crt", ca)) ||
        !tt_json_put_str(secret.doc, tt_json_mut_get(secret.root, "metadata.annotations"),
                         TT_STR(TT_TOKEN_SECRET_UID_ANNOTATION),
                         tt_view_str(account, "metadata.uid"))) {
        return TT_FAIL(err, TT_ETOOLARGE, "write the token: memory limit exceeded");
    }
    r = put_token(pass, view, account, &secret, err);
    return r != TT_OK ? r : tt_pass_update(pass, view, &secret, TT_PART_MAIN, err);
}

static char *term_of(const struct tt_object_ref *account)
{
    return tt_xasprintf("%.*s/%.*s", TT_STR_ARG(account->ns), TT_STR_ARG(account->name));
}

static void unindex_secret(struct tokens *self, struct tt_str key)
{
    const char *term = tt_map_get(self->accounts, key);
    if (term != NULL) {
        tt_index_remove(self->secrets, tt_str_c(term), key);
        (void)tt_map_remove(self->accounts, key); /* it exists */
    }
}

static int index_secret(struct tokens *self, struct tt_str key, const struct tt_object_ref *account,
                        struct tt_err *err)
{
    char *term = term_of(account);
    int r = tt_map_set(self->accounts, key, term, err);
    if (r != TT_OK) {
        tt_free(term);
        return r;
    }
    tt_index_add(self->secrets, tt_str_c(term), key);
    return TT_OK;
}

static int reconcile_secret(struct tt_controller *self, struct tt_pass *pass,
                            const struct tt_view *view, struct tt_err *err)
{
    const struct tt_object_ref ref = {.resource = TT_STR("serviceaccounts"),
                                      .ns = view->ref.ns,
                                      .name = annotation_of(view, TT_TOKEN_SECRET_NAME_ANNOTATION)};
    unindex_secret(tokens_of(self), pass->key);
    if (!tt_str_eq_c(tt_view_str(view, "type"), TT_TOKEN_SECRET_TYPE) ||
        !tt_object_name_is_possible(ref.name)) {
        return TT_OK;
    }
    struct tt_view account;
    int r = index_secret(tokens_of(self), pass->key, &ref, err);
    if (r == TT_OK) {
        r = tt_pass_get(pass, &ref, &account, err);
    }
    if (r != TT_OK) {
        return r;
    }
    struct tt_str uid = annotation_of(view, TT_TOKEN_SECRET_UID_ANNOTATION);
    if (uid.len > 0 && !tt_str_eq(uid, tt_view_str(&account, "metadata.uid"))) {
        r = tt_pass_rely(pass, &account, err);
        return r != TT_OK ? r : tt_pass_delete(pass, view, -1, err);
    }
    return account.item != NULL ? fill(pass, view, &account, err) : TT_OK;
}

static void enqueue_secret(void *observer, struct tt_str key)
{
    tt_observe_add(observer, key, 0);
}

static void observe_tokens(struct tt_controller *self, const struct tt_change *change,
                           const struct tt_object_ref *ref, struct tt_observer *observer)
{
    bool is_update = change->item != NULL && change->prev != NULL;
    if (is_update || ref->group.len > 0 || !tt_str_eq(ref->resource, TT_STR("serviceaccounts"))) {
        return;
    }
    TT_AUTO_FREE char *term = term_of(ref);
    tt_observe_each(observer, tokens_of(self)->secrets, tt_str_c(term), enqueue_secret, 0);
}

static void reset_tokens(struct tt_controller *controller)
{
    struct tokens *self = tokens_of(controller);
    tt_map_free(self->accounts);
    tt_index_free(self->secrets);
    self->accounts = tt_map_new(SECRETS_MAX, tt_free);
    self->secrets = tt_index_new("token Secrets", SECRETS_MAX);
}

static void free_tokens(struct tt_controller *self)
{
    tt_map_free(tokens_of(self)->accounts);
    tt_index_free(tokens_of(self)->secrets);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "token",
    .resource = {.plural = "secrets"},
    .observe = observe_tokens,
    .reconcile_object = reconcile_secret,
    .reconciles_missing = true,
    .reset = reset_tokens,
    .free = free_tokens,
};

struct tt_controller *tt_token_controller_new(void)
{
    struct tokens *self = TT_NEW(struct tokens);
    tt_controller_init(&self->base, &declaration);
    reset_tokens(&self->base);
    return &self->base;
}
