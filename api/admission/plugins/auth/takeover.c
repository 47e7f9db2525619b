/* Compares the permissions of the writer with those of the object's previous identity. Authorizing
 * the new spec for both is not enough: a spec can contain resources that only a later edit enables,
 * and a state machine chooses Secrets at run time.
 *
 * Only the namespaces that the spec can reach are compared. Otherwise, any tenant could block a
 * user's edits by binding a role to that user. */
#include "api/admission/plugins/auth/takeover.h"

#include "api/admission/chain.h"
#include "api/admission/context.h"
#include "api/admission/deputy.h"
#include "api/admission/plugins/auth/roles.h"
#include "base/map.h"
#include "model/patch/three_way.h"

enum { KEYS_MAX = 1 << 20 };
#define ADVICE                                                                                     \
    "review the whole spec, then take the object over by setting the "                             \
    "annotation " TT_REAUTHORIZE_ANNOTATION " to a new value"

struct comparison {
    const struct tt_subject *writer;
    struct tt_admission *previous; /* authorizes as the previous identity */
    struct tt_map *namespaces;     /* those that were compared */
    struct tt_map *roles;          /* keys of the roles that `previous` is known to have in `ns` */
    struct tt_str ns;              /* being compared; "" for the cluster scope */
    bool is_raised;                /* the writer has an additional permission in `ns` */
};

static const struct tt_item *role_of(const struct tt_rbac_grant *grant)
{
    return grant->part != NULL ? grant->part : grant->role;
}

static bool add_role(void *ctx, const struct tt_rbac_grant *grant)
{
    struct comparison *comparison = ctx;
    return tt_map_set(comparison->roles, role_of(grant)->key, comparison, NULL) == TT_OK;
}

static bool compare_role(void *ctx, const struct tt_rbac_grant *grant)
{
    struct comparison *comparison = ctx;
    bool is_compared = comparison->ns.len > 0 &&
                       tt_str_starts(grant->binding->key, TT_STR(TT_RBAC_PREFIX "cluster"));
    if (!is_compared && tt_map_get(comparison->roles, role_of(grant)->key) == NULL) {
        comparison->previous->compare_count = 0; /* the write does not depend on these grants */
        comparison->is_raised =
            !admission_holds_role(comparison->previous, role_of(grant), comparison->ns) ||
            !add_role(comparison, grant);
    }
    return !comparison->is_raised;
}

/* Compares the RoleBindings of `ns`, or the ClusterRoleBindings if `ns` is empty. */
static void compare_scope(struct comparison *comparison, struct tt_str ns)
{
    const struct tt_admission *previous = comparison->previous;
    if (comparison->is_raised || tt_map_get(comparison->namespaces, ns) != NULL) {
        return;
    }
    TT_IGNORE(tt_map_set(comparison->namespaces, ns, comparison, NULL)); /* only saves work */
    comparison->ns = ns;
    comparison->roles = tt_map_new(KEYS_MAX, NULL);
    tt_rbac_each(previous->rbac, previous->subject, ns, add_role, comparison);
    tt_rbac_each(previous->rbac, comparison->writer, ns, compare_role, comparison);
    tt_map_free(TT_TAKE(comparison->roles));
}

static int compare_namespace(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct tt_object_ref ref;
    (void)err; /* it cannot fail */
    if (tt_key_parse(item->key, &ref)) {
        compare_scope(ctx, ref.name);
    }
    return TT_OK;
}

static bool overrides_stacks(yyjson_mut_val *placement)
{
    yyjson_mut_arr_iter kinds = yyjson_mut_arr_iter_with(tt_json_mut_get(placement, "spec.kinds"));
    for (yyjson_mut_val *kind; (kind = yyjson_mut_arr_iter_next(&kinds)) != NULL;) {
        if (tt_str_starts(tt_json_mut_str_of(kind), TT_STR("Stack"))) {
            return tt_json_mut_get(placement, "spec.overrides") != NULL;
        }
    }
    return false;
}

/* Compares the namespaces of a manifest and of its resources, including disabled ones. Returns
 * false if the manifest can reach any namespace. The document depth limit bounds the recursion. */
static bool compare_manifest(struct comparison *comparison, yyjson_mut_val *manifest)
{
    struct tt_str ns = tt_json_mut_get_text(manifest, "metadata.namespace");
    if (tt_str_find(ns, '$') >= 0 || overrides_stacks(manifest)) {
        return false;
    }
    compare_scope(comparison, ns);
    yyjson_mut_arr_iter resources =
        yyjson_mut_arr_iter_with(tt_json_mut_get(manifest, "spec.resources"));
    for (yyjson_mut_val *resource; (resource = yyjson_mut_arr_iter_next(&resources)) != NULL;) {
        if (!compare_manifest(comparison, yyjson_mut_obj_get(resource, "object"))) {
            return false;
        }
    }
    return true;
}

/* Rejects a writer who has a permission that `object` can use and its previous identity lacks. */
static int compare(const struct tt_subject *writer, struct tt_admission *previous,
                   const struct tt_object *object, struct tt_err *err)
{
    const struct tt_object_ref all = {TT_STR(""), TT_STR("namespaces"), TT_STR(""), TT_STR("")};
    struct comparison comparison = {.writer = writer,
                                    .previous = previous,
                                    .namespaces = tt_map_new(KEYS_MAX, NULL),
                                    .ns = TT_STR(""),
                                    .is_raised = !tt_auth_uses_rbac(writer)};
    compare_scope(&comparison, TT_STR(""));
    int r = object->kind->namespaced && compare_manifest(&comparison, object->root)
                ? TT_OK
                : admission_each(previous, &all, compare_namespace, &comparison, err);
    tt_map_free(comparison.namespaces);
    if (r != TT_OK || !comparison.is_raised) {
        return r;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s runs as \"%.*s\", and this change would give it your additional permissions "
                   "%s%.*s: " ADVICE,
                   admission_title(object, previous->arena), TT_STR_ARG(previous->subject->user),
                   comparison.ns.len > 0 ? "in the namespace " : "in the cluster",
                   TT_STR_ARG(comparison.ns));
}

/* Authorizes an administrator's update for the previous author, and restores that author. */
static int keep_author(struct tt_admission *writer, struct tt_admission *previous,
                       struct tt_object *object, const struct tt_object *old, struct tt_err *err)
{
    if (admission_only_operates(writer, object, old)) {
        return admission_keep_field(object, old, "status.author", err);
    }
    struct tt_err why;
    tt_err_init(&why);
    int r = admission_chain_update(previous, object, old, &why);
    if (r != TT_OK) {
        return TT_FAIL(err, r,
                       "%s runs as \"%.*s\", who may not make this change (%s); to run it with "
                       "your permissions, " ADVICE,
                       admission_title(object, writer->arena), TT_STR_ARG(previous->subject->user),
                       tt_err_cause(&why));
    }
    r = admission_keep_field(object, old, "status.author", err);
    (void)tt_json_remove_path(object->root, "status.author.stack"); /* no Stack wrote this spec */
    return r;
}

/* Admits the update of a writer who is not a cluster administrator. An operational change keeps the
 * author if the writer has strictly more permissions, so that a suspension needs no takeover. */
static int check_writer(struct tt_admission *writer, struct tt_admission *previous,
                        struct tt_object *object, const struct tt_object *old, struct tt_err *err)
{
    struct tt_err why;
    tt_err_init(&why);
    int r = compare(writer->subject, previous, object, &why);
    if (r == TT_OK) {
        return r;
    }
    return admission_only_operates(writer, object, old) &&
                   compare(previous->subject, writer, object, NULL) == TT_OK
               ? admission_keep_field(object, old, "status.author", err)
               : TT_FAIL(err, r, "%s", tt_err_cause(&why));
}

static struct tt_str account_of(const struct tt_object *object)
{
    return tt_json_mut_get_str(object->root, "spec.serviceAccountName");
}

/* Returns the ServiceAccount or else the author of `object`, or NULL if the arena is full. */
static const struct tt_subject *identity_of(const struct tt_admission *admission,
                                            const struct tt_object *object)
{
    if (account_of(object).len > 0) {
        return tt_deputy_account(admission->arena, tt_object_namespace(object), account_of(object));
    }
    yyjson_val *author =
        admission_freeze(admission, tt_json_mut_get(object->root, "status.author"));
    return author != NULL ? tt_deputy_subject(admission->arena, author) : NULL;
}

/* Returns the writer, or NULL for the controllers that do not preserve other users' fields: those
 * of Stacks (model/stack/ignore.h) and those that generate ScalingBounds. */
static const struct tt_subject *writer_of(const struct tt_admission *admission,
                                          const struct tt_kind *kind)
{
    const struct tt_deputy *deputy = admission->deputy;
    if (admission->subject != NULL || deputy == NULL) {
        return admission->subject;
    }
    return deputy->stack_name.len > 0 || tt_str_eq_c(kind->kind, "ScalingBound") ? NULL
                                                                                 : &deputy->subject;
}

/* Reports whether the update makes the writer the identity without a request to do so. Ignores
 * Kubernetes kinds, such as autoscalers, whose clients know nothing of takeovers. */
static bool is_implicit(const struct tt_object *object, const struct tt_object *old)
{
    if (!tt_str_ends(object->kind->group, TT_STR(".tutti.dev"))) {
        return false;
    }
    yyjson_mut_val *before = tt_json_mut_get(old->root, "status.author");
    return before != NULL && account_of(object).len == 0 &&
           !tt_json_equal(before, tt_json_mut_get(object->root, "status.author")) &&
           !admission_requests_takeover(object, old);
}

/* Returns an admission for `subject` whose conditions and writes are discarded. */
static struct tt_admission probe_as(const struct tt_admission *admission,
                                    const struct tt_subject *subject, const struct tt_rbac *rbac)
{
    return (struct tt_admission){.version = admission->version,
                                 .arena = admission->arena,
                                 .subject = subject,
                                 .rbac = rbac,
                                 .kinds = admission->kinds,
                                 .sealer = admission->sealer,
                                 .now_ms = admission->now_ms,
                                 .causes = admission->causes,
                                 .scanned_size = admission->scanned_size};
}

int admission_check_takeover(struct tt_admission *admission, struct tt_object *object,
                             const struct tt_object *old, struct tt_err *err)
{
    const struct tt_subject *subject = writer_of(admission, object->kind);
    if (subject == NULL || !is_implicit(object, old)) {
        return TT_OK;
    }
    const struct tt_subject *identity = identity_of(admission, old);
    if (identity == NULL) {
        return TT_TOO_LARGE(err, "the request");
    }
    if (tt_str_eq(identity->user, subject->user) || !tt_auth_uses_rbac(identity)) {
        return TT_OK;
    }
    const struct tt_rbac *rbac =
        admission->subject != NULL ? admission->rbac : admission->deputy->rbac;
    /* The request of an administrator has no index. */
    struct tt_rbac *built = rbac == NULL ? tt_rbac_new(admission->version) : NULL;
    struct tt_admission writer = probe_as(admission, subject, rbac != NULL ? rbac : built);
    struct tt_admission previous = probe_as(admission, identity, writer.rbac);
    int r = TT_OK;
    if (!admission_is_superuser(&previous)) {
        r = account_of(old).len == 0 && admission_is_superuser(&writer)
                ? keep_author(&writer, &previous, object, old, err)
                : check_writer(&writer, &previous, object, old, err);
    }
    tt_rbac_unref(built);
    return r;
}
