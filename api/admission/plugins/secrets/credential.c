/* Rejects a CredentialClaim or CredentialLease whose source is not granted to its namespace, and a
 * lease beyond the namespace's limit. The lease controller enforces both too, because a source can
 * be created or changed later. Also protects the finalizer that revokes a lease's credential. */
#include "model/kinds/secrets/credential.h"
#include "api/admission/plugin.h"
#include "model/object/deletion.h"

struct lease_count {
    struct tt_str needle; /* the stored form of spec.sourceName */
    int64_t room;
};

static int count_lease(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct lease_count *count = ctx;
    (void)err; /* cannot fail */
    count->room -= tt_str_find_str(item->value.bytes, count->needle) >= 0;
    return TT_OK;
}

static int check_limit(struct tt_admission *admission, const struct tt_object *lease,
                       yyjson_val *source, struct tt_err *err)
{
    const struct tt_object_ref prefix = {lease->kind->group, lease->kind->plural,
                                         tt_object_namespace(lease), TT_STR("")};
    struct tt_str name = tt_json_get_str(source, "metadata.name");
    struct lease_count count = {
        tt_str_c(tt_arena_printf(admission->arena, "\"sourceName\":\"%.*s\"", TT_STR_ARG(name))),
        tt_json_get_i64(source, "spec.maxLeasesPerNamespace", 1)};
    int r = admission_each(admission, &prefix, count_lease, &count, err);
    if (r != TT_OK || count.room > 0) {
        return r;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s is forbidden: the namespace has reached maxLeasesPerNamespace of "
                   "CredentialSource %.*s; delete unused leases or raise the limit",
                   admission_title(lease, admission->arena), TT_STR_ARG(name));
}

/* Rejects the removal of a lease's finalizer unless the user may update the source. The credential
 * would stay valid without a lease, beyond the source's grant and limit. */
static int check_finalizer(struct tt_admission *admission, const struct tt_object *lease,
                           const struct tt_object *old, struct tt_err *err)
{
    const struct tt_rbac_request update = {.verb = TT_STR("update"),
                                           .group = TT_STR(TT_SECRETS_GROUP),
                                           .resource = TT_STR("credentialsources"),
                                           .subresource = TT_STR(""),
                                           .ns = TT_STR(""),
                                           .name =
                                               tt_json_mut_get_text(old->root, "spec.sourceName")};
    if (!tt_object_has_finalizer(old, TT_STR(TT_LEASE_FINALIZER)) ||
        tt_object_has_finalizer(lease, TT_STR(TT_LEASE_FINALIZER)) ||
        (admission->subject != NULL && tt_admission_allows(admission, &update))) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s is forbidden: the finalizer " TT_LEASE_FINALIZER " revokes the credential; "
                   "removing it requires permission to update CredentialSource %.*s",
                   admission_title(lease, admission->arena), TT_STR_ARG(update.name));
}

static int request_update(struct tt_admission *admission, struct tt_object *object,
                          const struct tt_object *old, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(TT_SECRETS_GROUP), TT_STR("credentialsources"),
                                      TT_STR(""),
                                      tt_json_mut_get_text(object->root, "spec.sourceName")};
    struct tt_str ns = tt_object_namespace(object);
    yyjson_val *source = NULL;
    int r = old != NULL ? check_finalizer(admission, object, old, err) : TT_OK;
    if (r != TT_OK || admission_key(admission, &ref).len == 0 ||
        (old != NULL && tt_str_eq(ref.name, tt_json_mut_get_text(old->root, "spec.sourceName")))) {
        return r;
    }
    r = admission_find(admission, &ref, &source, err);
    if (r != TT_OK || source == NULL) {
        return r;
    }
    if (tt_credential_source_grants(source, ns)) {
        bool is_lease = tt_str_eq_c(object->kind->plural, "credentialleases");
        return is_lease ? check_limit(admission, object, source, err) : TT_OK;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s is forbidden: CredentialSource %.*s is not granted to namespace %.*s; add "
                   "the namespace to its spec.namespaces",
                   admission_title(object, admission->arena), TT_STR_ARG(ref.name), TT_STR_ARG(ns));
}

static int request_create(struct tt_admission *admission, struct tt_object *object,
                          struct tt_err *err)
{
    return request_update(admission, object, NULL, err);
}

const struct tt_admission_plugin admission_credential_plugin = {
    .name = "Credential",
    .resources = {ADMISSION_RESOURCE(TT_SECRETS_GROUP, "credentialclaims"),
                  ADMISSION_RESOURCE(TT_SECRETS_GROUP, "credentialleases")},
    .on_create = request_create,
    .on_update = request_update,
};
