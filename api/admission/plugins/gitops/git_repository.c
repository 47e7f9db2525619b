/* A GitRepository applies commits as a ServiceAccount and sends a Secret's credentials to the URL
 * in its spec. A user who writes the spec therefore needs permission to impersonate the
 * ServiceAccount and to read the Secrets. Failure: 403 with the missing permission. */
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/owners.h"
#include "api/admission/plugins/site/withdrawal.h"
#include "model/kinds/gitops/repository.h"
#include "model/patch/three_way.h"

static int authorize_spec(struct tt_admission *admission, const struct tt_object *object,
                          struct tt_err *err)
{
    static const char *const fields[] = {"spec.secretRef.name", "spec.webhook.secretRef.name"};
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"),
                                          tt_object_namespace(object),
                                          tt_json_mut_get_str(object->root, fields[i])};
        if (ref.name.len > 0 && !admission_writer_may(admission, "get", &ref)) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           "%s requires permission to get secrets \"%.*s\" in %.*s", fields[i],
                           TT_STR_ARG(ref.name), TT_STR_ARG(ref.ns));
        }
    }
    return admission_run_as(admission, object, NULL, NULL, err);
}

static bool is_unchanged(const struct tt_object *object, const struct tt_object *old,
                         const char *path)
{
    return tt_json_equal(tt_json_mut_get(object->root, path), tt_json_mut_get(old->root, path));
}

/* Records the writer as the author of each field that differs from `old`, or of both if that is
 * NULL. A writer who changes one field need not have reviewed the other (ADR 0895). */
static int record_authors(struct tt_admission *admission, struct tt_object *object,
                          const struct tt_object *old, struct tt_err *err)
{
    static const struct {
        const char *field, *author;
    } paths[] = {{"spec.url", TT_GITOPS_URL_AUTHOR}, {"spec.secretRef", TT_GITOPS_SECRET_AUTHOR}};
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < sizeof paths / sizeof paths[0]; i++) {
        if (tt_json_mut_get(object->root, paths[i].field) == NULL) {
            (void)tt_json_remove_path(object->root, paths[i].author); /* may be absent */
        } else if (old == NULL || !is_unchanged(object, old, paths[i].field)) {
            r = admission_record_writer(admission, object, paths[i].author, err);
        }
    }
    return r;
}

static int repository_create(struct tt_admission *admission, struct tt_object *object,
                             struct tt_err *err)
{
    int r = authorize_spec(admission, object, err);
    return r == TT_OK ? record_authors(admission, object, NULL, err) : r;
}

/* Reports whether the write is that of a client, or of a controller on behalf of one. */
static bool has_writer(const struct tt_admission *admission)
{
    return admission->subject != NULL || admission->deputy != NULL;
}

static struct tt_str managing_stack(const struct tt_object *object)
{
    return tt_json_mut_str_of(yyjson_mut_obj_get(
        tt_json_mut_get(object->root, "metadata.annotations"), TT_STACK_ANNOTATION));
}

static struct tt_str account_of(const struct tt_object *object)
{
    return tt_json_mut_get_str(object->root, "spec.serviceAccountName");
}

static int authorize_account(struct tt_admission *admission, const struct tt_object *object,
                             struct tt_err *err)
{
    return has_writer(admission) ? admission_run_as(admission, object, NULL, NULL, err) : TT_OK;
}

/* Implements authorize_deletion. A Stack's manifest may leave the ServiceAccount unspecified, which
 * requires the permission for all names. */
static int authorize_withdrawal(struct tt_admission *admission, const struct tt_object *object,
                                struct tt_err *err)
{
    return tt_authorize_account(admission, tt_object_namespace(object), account_of(object), err);
}

/* Authorizes a deletion of the GitRepository if that can also delete the applied objects. A site's
 * version can have another policy, through an override or an undelivered change. */
static int authorize_deletion(struct tt_admission *admission, const struct tt_object *object,
                              struct tt_err *err)
{
    bool cascades = tt_str_eq_c(tt_json_mut_get_str(object->root, "spec.deletionPolicy"), "Delete");
    return cascades || admission_is_delivered(admission, object)
               ? authorize_account(admission, object, err)
               : TT_OK;
}

/* Authorizes the updates of a placed GitRepository that admission_chain_update omits: a change
 * of the ServiceAccount, which a site uses until it receives that change, and a deputy's write. */
static int authorize_placed_update(struct tt_admission *admission, const struct tt_object *object,
                                   const struct tt_object *old, struct tt_err *err)
{
    bool affects_sites =
        (!tt_str_eq(account_of(object), account_of(old)) &&
         admission_is_delivered(admission, old)) ||
        (admission->deputy != NULL && admission_affects_sites(admission, object, old));
    int r = affects_sites ? authorize_account(admission, old, err) : TT_OK;
    return r == TT_OK
               ? r
               : TT_WRAP(err, r, "this request affects the gitrepository's objects at its sites");
}

/* Reports whether the annotation has the counter that a takeover stores, as in an exported
 * manifest. */
static bool has_takeover_counter(const struct tt_object *object)
{
    yyjson_mut_val *annotations = tt_json_mut_get(object->root, "metadata.annotations");
    uint64_t count;
    return tt_str_to_u64(
        tt_json_mut_str_of(yyjson_mut_obj_get(annotations, TT_REAUTHORIZE_ANNOTATION)), &count);
}

static int repository_update(struct tt_admission *admission, struct tt_object *object,
                             const struct tt_object *old, struct tt_err *err)
{
    int r = authorize_placed_update(admission, object, old, err);
    if (r != TT_OK) {
        return r;
    }
    if (admission_has_takeover_token(admission, object, old)) {
        return repository_create(admission, object, err);
    }
    if (!is_unchanged(object, old, "spec")) {
        r = authorize_spec(admission, object, err);
        return r == TT_OK ? record_authors(admission, object, old, err) : r;
    }
    /* A Stack repairs the annotations of its manifest, and cannot take an object over. */
    if (admission->subject != NULL && admission_requests_takeover(object, old) &&
        !has_takeover_counter(object)) {
        return admission_advise_takeover(
            admission->arena, old, false, TT_EFORBIDDEN,
            "the annotation " TT_REAUTHORIZE_ANNOTATION " does not identify the current spec", err);
    }
    /* A Stack deletes its objects without this plugin, whatever the deletion policy is by then. */
    struct tt_str stack = managing_stack(object);
    if (stack.len > 0 && !tt_str_eq(stack, managing_stack(old))) {
        return authorize_account(admission, object, err);
    }
    return admission_has_new_owners(object, old) ? authorize_deletion(admission, object, err)
                                                 : TT_OK;
}

/* Turns an orphan deletion into deletionPolicy: Retain, as for a Stack. */
static int repository_delete(struct tt_admission *admission, struct tt_object *object,
                             const struct tt_delete_options *options, struct tt_err *err)
{
    if (options->propagation != TT_PROPAGATE_ORPHAN || tt_object_is_deleting(object)) {
        return authorize_deletion(admission, object, err);
    }
    int r = admission_is_delivered(admission, object)
                ? admission_authorize_withdrawal(admission, object, authorize_withdrawal, err)
                : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    return tt_json_set_str(object->doc, object->root, "spec.deletionPolicy", TT_STR("Retain"))
               ? TT_OK
               : TT_TOO_LARGE(err, "the request");
}

const struct tt_admission_plugin admission_git_repository_plugin = {
    .name = "GitRepository",
    .resources = {ADMISSION_RESOURCE(TT_GITOPS_GROUP, TT_GITOPS_PLURAL)},
    .on_create = repository_create,
    .on_update = repository_update,
    .on_delete = repository_delete,
    .authorize_deletion = authorize_withdrawal,
};
