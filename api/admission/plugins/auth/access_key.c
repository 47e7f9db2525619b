/* The creator of a key can act as its ServiceAccount, so they need the same permission as for
 * creating a token. The Secret is immutable from creation, so later writers cannot invalidate that
 * check. A token Secret needs that permission as well, and again if it names another account. */
#include "api/admission/plugins/auth/access_key.h"

#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "model/lookup/item.h"
#include "model/object/secret.h"

enum { TEXT_SIZE_MAX = 512, SECRET_SIZE_MAX = 64 << 10 };

/* Decodes a value of a Secret's data into the arena. Returns TT_STR_NONE if it is absent or
 * invalid. */
static struct tt_str decode(struct tt_arena *arena, struct tt_str encoded)
{
    char *out =
        encoded.len > 0 && encoded.len <= TEXT_SIZE_MAX ? tt_arena_alloc(arena, encoded.len) : NULL;
    ptrdiff_t size = out ? tt_base64_decode(encoded, out, encoded.len) : -1;
    return size > 0 ? tt_str(out, (size_t)size) : TT_STR_NONE;
}

/* ---- creation ---- */

static bool may_act_as(struct tt_admission *admission, struct tt_str ns, struct tt_str account)
{
    const struct tt_rbac_request request = {.verb = TT_STR("create"),
                                            .group = TT_STR(""),
                                            .resource = TT_STR("serviceaccounts"),
                                            .subresource = TT_STR("token"),
                                            .ns = ns,
                                            .name = account};
    return admission->subject && tt_admission_allows(admission, &request);
}

static bool put_uid(struct tt_object *secret, struct tt_str uid)
{
    char encoded[TEXT_SIZE_MAX];
    if (tt_base64_encoded_size(uid.len) >= sizeof encoded) {
        return false;
    }
    size_t size = tt_base64_encode(uid.ptr, uid.len, encoded);
    return tt_json_set_str(secret->doc, secret->root, "data.serviceAccountUid",
                           tt_str(encoded, size)) &&
           tt_json_set(secret->doc, secret->root, "immutable", yyjson_mut_true(secret->doc));
}

static struct tt_str token_account(const struct tt_object *secret)
{
    if (secret == NULL ||
        !tt_str_eq_c(tt_json_mut_get_str(secret->root, "type"), TT_TOKEN_SECRET_TYPE)) {
        return TT_STR("");
    }
    return tt_json_mut_str_of(yyjson_mut_obj_get(
        tt_json_mut_get(secret->root, "metadata.annotations"), TT_TOKEN_SECRET_NAME_ANNOTATION));
}

static int check_token_secret(struct tt_admission *admission, struct tt_object *secret,
                              const struct tt_object *old, struct tt_err *err)
{
    struct tt_str account = token_account(secret);
    if (account.len == 0 || tt_str_eq(account, token_account(old))) {
        return TT_OK;
    }
    const struct tt_subject *subject = admission->subject;
    const struct tt_rbac *rbac = admission->rbac;
    if (subject == NULL && admission->deputy != NULL) {
        admission->subject = &admission->deputy->subject;
        admission->rbac = admission->deputy->rbac;
    }
    bool is_allowed = may_act_as(admission, tt_object_namespace(secret), account);
    admission->subject = subject;
    admission->rbac = rbac;
    return is_allowed
               ? TT_OK
               : TT_FAIL(
                     err, TT_EFORBIDDEN,
                     "secrets \"%.*s\" is forbidden: a token Secret requires permission to create "
                     "serviceaccounts/token for its ServiceAccount",
                     TT_STR_ARG(tt_object_name(secret)));
}

static int secret_create(struct tt_admission *admission, struct tt_object *secret,
                         struct tt_err *err)
{
    const struct tt_token_source source = {admission->version, NULL, admission->arena,
                                           admission->now_ms};
    yyjson_val *object = NULL;
    if (!tt_str_eq_c(tt_json_mut_get_str(secret->root, "type"), TT_ACCESS_KEY_TYPE)) {
        return check_token_secret(admission, secret, NULL, err);
    }
    struct tt_str ns = tt_object_namespace(secret);
    struct tt_str account =
        decode(admission->arena, tt_json_mut_get_str(secret->root, "data.serviceAccount"));
    if (account.len == 0 || !may_act_as(admission, ns, account)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "secrets \"%.*s\" is forbidden: an access key requires a serviceAccount and "
                       "permission to create serviceaccounts/token for it",
                       TT_STR_ARG(tt_object_name(secret)));
    }
    int r = tt_token_find(&source, "serviceaccounts", ns, account, &object, err);
    if (r == TT_OK && !object) {
        r = TT_FAIL(err, TT_ENOTFOUND, "serviceaccounts \"%.*s\" not found", TT_STR_ARG(account));
    }
    if (r == TT_OK && !put_uid(secret, tt_json_get_str(object, "metadata.uid"))) {
        r = TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
    }
    return r;
}

/* ---- lookup ---- */

static const struct tt_item *find_secret(const struct tt_version *version, struct tt_str ns,
                                         struct tt_str name)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"), ns, name};
    return tt_object_item(version, &ref);
}

static bool is_too_large(const struct tt_version *version, struct tt_str ns, struct tt_str name)
{
    const struct tt_item *item = find_secret(version, ns, name);
    return item != NULL && item->value.bytes.len > SECRET_SIZE_MAX;
}

uint64_t tt_access_key_created_at(const struct tt_version *version, struct tt_str id)
{
    struct tt_str ns;
    const struct tt_item *item = tt_str_cut(&id, '.', &ns) ? find_secret(version, ns, id) : NULL;
    return item != NULL ? item->create_revision : 0;
}

int tt_access_key_read(const struct tt_token_source *source, struct tt_map *cache, struct tt_str id,
                       struct tt_access_key *ret_key, struct tt_err *err)
{
    yyjson_val *secret = NULL;
    struct tt_str name = id, ns;
    struct tt_access_key key = {.secret = TT_STR("")};
    if (!tt_str_cut(&name, '.', &ns) || ns.len == 0) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "an access key ID must have the form NAMESPACE.NAME");
    }
    int r = is_too_large(source->version, ns, name)
                ? TT_OK
                : tt_token_find(source, "secrets", ns, name, &secret, err);
    if (r) {
        return r;
    }
    if (!tt_str_eq_c(tt_json_get_str(secret, "type"), TT_ACCESS_KEY_TYPE)) {
        return TT_FAIL(err, TT_ENOTFOUND, "access key not found");
    }
    key.token.ns = ns;
    key.token.account.name = decode(source->arena, tt_json_get_str(secret, "data.serviceAccount"));
    key.token.account.uid =
        decode(source->arena, tt_json_get_str(secret, "data.serviceAccountUid"));
    key.secret = decode(source->arena, tt_json_get_str(secret, "data.secretAccessKey"));
    if (key.token.account.name.len == 0 || key.secret.len == 0) {
        return TT_FAIL(err, TT_ENOTFOUND, "the access key is incomplete");
    }
    *ret_key = key;
    return tt_token_check_cached(source, cache, &key.token, err);
}

const struct tt_admission_plugin admission_access_key_plugin = {
    .name = "AccessKey",
    .resources = {ADMISSION_RESOURCE("", "secrets")},
    .on_create = secret_create,
    .on_update = check_token_secret,
};
