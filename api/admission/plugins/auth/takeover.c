/* Compares the permissions of the writer with those of the object's previous identity. Authorizing
 * the new spec for both is not enough: a spec can contain resources that only a later edit enables,
 * and a state machine chooses Secrets at run time.
 *
 * Only the namespaces that the spec can reach are compared. Otherwise, any
 * tenant could block a user's edits by binding a role to that user. */
#include "api/admission/plugins/auth/takeover.h"

#include <ctype.h>

#include "api/admission/chain.h"
#include "api/admission/context.h"
#include "api/admission/deputy.h"
#include "api/admission/plugins/auth/roles.h"
#include "api/admission/seal.h"
#include "base/map.h"
#include "model/kinds/infra/takeover.h"
#include "model/stack/graph.h"

enum { KEYS_MAX = 1 << 20, CAUSE_SIZE_MAX = 300, SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 32 << 20 };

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

/* Reports whether the manifest may expand to a Placement that patches Stacks. */
static bool overrides_stacks(yyjson_mut_val *manifest)
{
    yyjson_mut_val *spec = yyjson_mut_obj_get(manifest, "spec");
    if (yyjson_mut_is_str(spec)) {
        return tt_str_eq_c(tt_json_mut_get_text(manifest, "kind"), "Placement");
    }
    yyjson_mut_val *list = yyjson_mut_obj_get(spec, "kinds");
    bool has_stacks = yyjson_mut_is_str(list);
    yyjson_mut_arr_iter kinds = yyjson_mut_arr_iter_with(list);
    for (yyjson_mut_val *kind; (kind = yyjson_mut_arr_iter_next(&kinds)) != NULL;) {
        struct tt_str name = tt_json_mut_str_of(kind);
        has_stacks |= tt_str_starts(name, TT_STR("Stack")) || tt_str_find(name, '$') >= 0;
    }
    return has_stacks && yyjson_mut_obj_get(spec, "overrides") != NULL;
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
                                    .is_raised =
                                        !tt_auth_uses_rbac(writer) ||
                                        tt_subject_in_group(writer, TT_STR(TT_GROUP_ADMINS))};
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
                   "%s%.*s",
                   admission_title(object, previous->arena), TT_STR_ARG(previous->subject->user),
                   comparison.ns.len > 0 ? "in the namespace " : "in the cluster",
                   TT_STR_ARG(comparison.ns));
}

/* Copies a plugin's message, which can quote the author's spec, so that it cannot imitate the
 * advice that follows. Omits quoted text other than a single word, and masks parentheses, control
 * characters and shell syntax. */
static void sanitize_cause(const char *cause, char ret_text[CAUSE_SIZE_MAX])
{
    const char *first = strchr(cause, '"'), *last = strrchr(cause, '"');
    TT_AUTO_FREE char *text = first != NULL && memchr(first, ' ', (size_t)(last - first)) != NULL
                                  ? tt_xasprintf("%.*s\"...%s", (int)(first - cause), cause, last)
                                  : tt_xasprintf("%s", cause);
    size_t size = 0;
    for (; size < CAUSE_SIZE_MAX - 1 && text[size] != '\0'; size++) {
        bool is_safe =
            isalnum((unsigned char)text[size]) || strchr(" \"'*,-./:[]_", text[size]) != NULL;
        ret_text[size] = (char)(is_safe ? text[size] : '?');
    }
    ret_text[size] = '\0';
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
        char cause[CAUSE_SIZE_MAX];
        sanitize_cause(tt_err_cause(&why), cause);
        return TT_FAIL(err, r, "%s runs as \"%.*s\", who may not make this change (%s)",
                       admission_title(object, writer->arena), TT_STR_ARG(previous->subject->user),
                       cause);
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

/* Returns the writer, or NULL for the control plane and for a Stack, which does not preserve other
 * users' fields (model/stack/ignore.h). */
static const struct tt_subject *writer_of(const struct tt_admission *admission)
{
    const struct tt_deputy *deputy = admission->deputy;
    if (admission->subject != NULL || deputy == NULL) {
        return admission->subject;
    }
    return deputy->stack_name.len > 0 ? NULL : &deputy->subject;
}

/* Reports whether the update makes the writer the identity. Ignores Kubernetes kinds, whose clients
 * know nothing of takeovers, and ScalingBounds, which act only on an immutable target. */
static bool replaces_identity(const struct tt_object *object, const struct tt_object *old)
{
    if (!tt_str_ends(object->kind->group, TT_STR(".tutti.dev")) ||
        tt_str_eq_c(object->kind->kind, "ScalingBound")) {
        return false;
    }
    yyjson_mut_val *before = tt_json_mut_get(old->root, "status.author");
    return before != NULL && account_of(object).len == 0 &&
           !tt_json_equal(before, tt_json_mut_get(object->root, "status.author"));
}

/* Reports whether the update requests a takeover and does not change the spec. */
static bool only_takes_over(const struct tt_object *object, const struct tt_object *old)
{
    return admission_requests_takeover(object, old) &&
           tt_json_equal(yyjson_mut_obj_get(object->root, "spec"),
                         yyjson_mut_obj_get(old->root, "spec"));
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

/* Gives the new author the scope of the previous one, because the spec has not been reviewed. */
static int keep_scope(const struct tt_subject *writer, const struct tt_subject *previous,
                      struct tt_object *object, const struct tt_object *old, struct tt_err *err)
{
    if (previous->scope.len == 0) {
        return TT_OK;
    }
    return writer->scope.len == 0 || tt_str_eq(writer->scope, previous->scope)
               ? admission_keep_field(object, old, "status.author.scope", err)
               : TT_FAIL(err, TT_EFORBIDDEN, "this change would replace the scope of \"%.*s\"",
                         TT_STR_ARG(previous->user));
}

/* Compares the permissions of the writer with those that `identity` has without its scope. */
static int check_permissions(struct tt_admission *admission, struct tt_subject identity,
                             struct tt_object *object, const struct tt_object *old,
                             struct tt_err *err)
{
    identity.scope = TT_STR("");
    if (!tt_auth_uses_rbac(&identity)) {
        return TT_OK;
    }
    const struct tt_rbac *rbac =
        admission->subject != NULL ? admission->rbac : admission->deputy->rbac;
    /* The request of an administrator has no index. */
    struct tt_rbac *built = rbac == NULL ? tt_rbac_new(admission->version) : NULL;
    struct tt_admission writer =
        probe_as(admission, writer_of(admission), rbac != NULL ? rbac : built);
    struct tt_admission previous = probe_as(admission, &identity, writer.rbac);
    int r = TT_OK;
    if (!admission_is_superuser(&previous)) {
        r = account_of(old).len == 0 && !only_takes_over(object, old) &&
                    admission_is_superuser(&writer)
                ? keep_author(&writer, &previous, object, old, err)
                : check_writer(&writer, &previous, object, old, err);
    }
    tt_rbac_unref(built);
    return r;
}

/* Checks that the writer's permissions allow it to replace the identity of `old`. */
static int check_new_identity(struct tt_admission *admission, struct tt_object *object,
                              const struct tt_object *old, struct tt_err *err)
{
    const struct tt_subject *subject = writer_of(admission);
    const struct tt_subject *identity = identity_of(admission, old);
    if (identity == NULL) {
        return TT_TOO_LARGE(err, "the request");
    }
    if (tt_str_eq(identity->user, subject->user)) {
        return TT_OK;
    }
    int r = check_permissions(admission, *identity, object, old, err);
    return r == TT_OK ? keep_scope(subject, identity, object, old, err) : r;
}

/* Reports whether the update would resume the spec of a former tenant's ServiceAccount, which may
 * have the writer's name. */
static bool resumes_former(const struct tt_admission *admission, const struct tt_object *object,
                           const struct tt_object *old)
{
    return account_of(old).len == 0 &&
           (account_of(object).len > 0 || replaces_identity(object, old)) &&
           admission_author_is_former(admission, old, tt_json_mut_get(old->root, "status.author"));
}

/* Checks an update that lacks the token of the stored spec. */
static int check_unreviewed(struct tt_admission *admission, struct tt_object *object,
                            const struct tt_object *old, struct tt_err *err)
{
    if (writer_of(admission) == NULL) {
        return TT_OK;
    }
    struct tt_err why;
    tt_err_init(&why);
    int r =
        replaces_identity(object, old) ? check_new_identity(admission, object, old, &why) : TT_OK;
    if (r == TT_OK && resumes_former(admission, object, old)) {
        r = TT_FAIL(&why, TT_EFORBIDDEN,
                    "a ServiceAccount wrote this object before its current namespace was created");
    }
    return r == TT_OK ? r
                      : admission_advise_takeover(admission->arena, old, account_of(old).len > 0, r,
                                                  tt_err_cause(&why), err);
}

int admission_check_takeover(struct tt_admission *admission, struct tt_object *object,
                             const struct tt_object *old, struct tt_err *err)
{
    if (!admission_requests_takeover(object, old)) {
        return check_unreviewed(admission, object, old, err);
    }
    yyjson_mut_val *annotations = tt_json_mut_get(object->root, "metadata.annotations");
    struct tt_str value =
        tt_json_mut_str_of(yyjson_mut_obj_get(annotations, TT_REAUTHORIZE_ANNOTATION));
    int r = admission_has_takeover_token(admission, object, old)
                ? TT_OK
                : check_unreviewed(admission, object, old, err);
    if (r != TT_OK || !tt_str_starts(value, tt_json_mut_get_text(old->root, "metadata.uid"))) {
        return r;
    }
    /* The object's author could supply the token, for example in the input of a workflow. */
    if (admission->subject == NULL &&
        (admission->deputy == NULL || !admission->deputy->may_take_over)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "a workflow or controller may not take an object over: omit the "
                       "annotation " TT_REAUTHORIZE_ANNOTATION);
    }
    /* A stored token would turn the next takeover into a no-op, and one for a future generation
     * could reach an exported manifest. */
    uint64_t count = 0;
    yyjson_mut_val *stored = yyjson_mut_obj_get(tt_json_mut_get(old->root, "metadata.annotations"),
                                                TT_REAUTHORIZE_ANNOTATION);
    (void)tt_str_to_u64(tt_json_mut_str_of(stored), &count); /* users may set any text */
    char digits[TT_U64_DIGITS_MAX];
    size_t size = tt_u64_digits(count + 1, digits);
    return tt_json_put_str(object->doc, annotations, TT_STR(TT_REAUTHORIZE_ANNOTATION),
                           tt_str(digits, size))
               ? TT_OK
               : TT_TOO_LARGE(err, "the request");
}

/* ---- manual rollbacks ---- */

/* Reads the StackRevision of `stack` that `id`, a value of TT_RESTORE_ANNOTATION, identifies.
 * Returns NULL if it does not exist or cannot be read. */
static yyjson_val *read_revision(struct tt_admission *admission, const struct tt_object *stack,
                                 struct tt_str id, struct tt_arena *scratch)
{
    struct tt_object_ref ref = admission_ref(stack);
    struct tt_str uid, text;
    uint64_t generation;
    yyjson_doc *doc = NULL;
    if (!tt_str_cut(&id, '/', &uid) || !tt_str_to_u64(id, &generation)) {
        return NULL;
    }
    TT_AUTO_FREE char *name =
        tt_xasprintf("%.*s-%llu", TT_STR_ARG(ref.name), (unsigned long long)generation);
    ref.resource = TT_STR("stackrevisions");
    ref.name = tt_str_c(name);
    const struct tt_item *item = tt_version_get(admission->version, admission_key(admission, &ref));
    if (item == NULL || tt_item_text(item, admission->sealer, scratch, &text, NULL) != TT_OK ||
        tt_json_read(scratch, text, &doc, NULL) != TT_OK) {
        return NULL;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    return tt_str_eq(tt_json_get_str(root, "metadata.uid"), uid) ? root : NULL;
}

/* Reports whether `identity` has a permission that `object` can use and `author` lacks. */
static bool raises_permissions(const struct tt_admission *admission, const struct tt_object *object,
                               const struct tt_subject *identity, yyjson_val *author)
{
    const struct tt_subject *subject = tt_deputy_subject(admission->arena, author);
    if (subject == NULL ||
        tt_author_is_former(admission->version, tt_object_namespace(object), author)) {
        return true;
    }
    if (tt_str_eq(subject->user, identity->user) || !tt_auth_uses_rbac(subject)) {
        return false;
    }
    struct tt_rbac *built = admission->rbac == NULL ? tt_rbac_new(admission->version) : NULL;
    struct tt_admission previous =
        probe_as(admission, subject, built != NULL ? built : admission->rbac);
    bool is_raised =
        !admission_is_superuser(&previous) && compare(identity, &previous, object, NULL) != TT_OK;
    tt_rbac_unref(built);
    return is_raised;
}

static int check_revision(struct tt_admission *admission, const struct tt_object *object,
                          const struct tt_object *old, struct tt_str id, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    tt_arena_hold_secret(scratch);
    yyjson_val *revision = read_revision(admission, old, id, scratch);
    if (revision == NULL) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "the revision in the annotation " TT_RESTORE_ANNOTATION
                       " no longer exists or cannot be read");
    }
    const struct tt_subject *identity = identity_of(admission, object);
    if (identity == NULL) {
        return TT_TOO_LARGE(err, "the request");
    }
    /* The status also reflects a takeover that followed the creation of the revision. */
    int64_t generation = tt_json_get_i64(revision, "generation", 0);
    yyjson_mut_val *latest = tt_json_mut_get(old->root, "status.lastReadyIdentity");
    bool is_latest = generation == tt_json_mut_get_i64(old->root, "status.lastReadyGeneration", 0);
    yyjson_val *author = is_latest && latest != NULL ? admission_freeze(admission, latest)
                                                     : yyjson_obj_get(revision, "identity");
    if (author != NULL && !raises_permissions(admission, object, identity, author)) {
        return TT_OK;
    }
    struct tt_str user = author != NULL ? tt_json_get_str(author, "username") : TT_STR("unknown");
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "revision %lld ran as \"%.*s\" and may gain permissions as \"%.*s\"; to run it "
                   "with your permissions, review its whole spec, then run: "
                   "tuttictl rollback %.*s -n %.*s --to-revision %lld --take-over %.*s",
                   (long long)generation, TT_STR_ARG(user), TT_STR_ARG(identity->user),
                   TT_STR_ARG(tt_object_name(old)), TT_STR_ARG(tt_object_namespace(old)),
                   (long long)generation, TT_STR_ARG(tt_json_get_str(revision, "metadata.uid")));
}

int admission_check_restore(struct tt_admission *admission, struct tt_object *object,
                            const struct tt_object *old, struct tt_err *err)
{
    if (!tt_kind_is_stack(object->kind)) {
        return TT_OK;
    }
    yyjson_mut_val *annotations = tt_json_mut_get(object->root, "metadata.annotations");
    yyjson_mut_val *id = yyjson_mut_obj_remove_key(annotations, TT_RESTORE_ANNOTATION);
    if (id != NULL && yyjson_mut_obj_size(annotations) == 0) {
        (void)tt_json_remove_path(object->root, "metadata.annotations"); /* it is present */
    }
    return id == NULL || old == NULL || admission->subject == NULL ||
                   admission_only_operates(admission, object, old)
               ? TT_OK
               : check_revision(admission, object, old, tt_json_mut_str_of(id), err);
}
