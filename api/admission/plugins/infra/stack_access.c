/* A Stack manages objects on behalf of its ServiceAccount or writer, who must be allowed to get,
 * create, update and delete each object, to read the external objects it references, and to grant
 * the permissions of its roles and bindings. To make this checkable, an object's location, kind and
 * granted permissions cannot be references.
 *
 * Happy path: each resource is authorized, including those of nested stacks. A resource removed
 * from the stack or a nested one will be deleted, which also requires permission; a protected
 * resource cannot be removed. Failure: 403 with the resource and the missing permission. */
#include "api/admission/plugins/infra/stack_access.h"

#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/auth/roles.h"
#include "api/admission/plugins/infra/stack_resource.h"
#include "api/admission/plugins/site/placement_access.h"
#include "api/admission/policies.h"
#include "model/crd/conversion.h"
#include "model/patch/three_way.h"
#include "model/stack/expand.h"
#include "model/stack/interpolate.h"
#include "model/stack/inventory.h"

/* State for checking one stack, which may be nested. */
struct checker {
    struct tt_admission *admission; /* borrowed */
    struct tt_arena *scratch;       /* borrowed */
    struct tt_graph graph;
    struct admission_stack_walk *walk;    /* borrowed; NULL at first in the outermost stack */
    const struct tt_stack_resource *part; /* current resource; NULL for spec.outputs */
    const struct tt_graph *before;        /* of the stored spec, for an update; may be NULL */
    const bool *is_edited;                /* see tt_edit_find; may be NULL */
    bool is_admitted;                     /* an earlier request has authorized the whole spec */
    bool is_foreign;                      /* it or an outer stack is outside walk->ns */
    bool ignores_protection;              /* authorizes a deletion that may happen later */
    bool ignores_permissions;             /* checks only the protection of removed resources */
    struct tt_err *err;                   /* may be NULL */
};

static int authorize_stack(const struct checker *outer, const struct tt_stack_resource *part,
                           struct tt_err *err);

struct tt_arena *admission_stack_scratch_new(void)
{
    struct tt_arena *scratch = tt_arena_new(8 << 10, 64 << 20);
    tt_arena_hold_secret(scratch);
    return scratch;
}

static bool is_foreign(const struct checker *checker, const struct tt_stack_resource *part)
{
    return checker->is_foreign || !tt_str_eq(part->ref.ns, checker->graph.ns);
}

/* Reports whether an earlier request has authorized the resource as it is now. */
static bool is_admitted(const struct checker *checker, const struct tt_stack_resource *part)
{
    if (checker->is_admitted || checker->before == NULL) {
        return checker->is_admitted;
    }
    /* A plan omits unchanged resources from `before`, except those with forEach or when. */
    bool is_unedited = checker->is_edited != NULL && !part->is_computed &&
                       !checker->is_edited[part - checker->graph.resources];
    const struct tt_stack_resource *old = tt_graph_find_object(checker->before, &part->ref);
    return (is_unedited || (old != NULL && tt_json_iequal(old->object, part->object))) &&
           !tt_has_references(part->object);
}

static int forbid(const struct checker *checker, const char *verb, const struct tt_object_ref *ref,
                  struct tt_err *err)
{
    struct tt_str name = ref->name.len > 0 ? ref->name : TT_STR("*");
    bool is_part = checker->part != NULL;
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "stacks." TT_STACK_GROUP
                   ": its %s%.*s requires permission to %s %.*s%s%.*s \"%.*s\"%s%.*s%s",
                   is_part ? "resource " : "spec.outputs",
                   TT_STR_ARG(is_part ? checker->part->name : TT_STR("")), verb,
                   TT_STR_ARG(ref->resource), ref->group.len > 0 ? "." : "", TT_STR_ARG(ref->group),
                   TT_STR_ARG(name), ref->ns.len > 0 ? " in " : "", TT_STR_ARG(ref->ns),
                   admission_scope_note(checker->admission, verb, ref));
}

static int authorize_verb(const struct checker *checker, const char *verb,
                          const struct tt_object_ref *ref, struct tt_err *err)
{
    return admission_allows_verb(checker->admission, verb, ref) ? TT_OK
                                                                : forbid(checker, verb, ref, err);
}

/* A reference to an object outside the stack requires permission to read that object. */
static int authorize_reference(void *ctx, struct tt_str text, const struct tt_field_path *path)
{
    const struct checker *checker = ctx;
    struct tt_reference reference;
    (void)path;
    if (!tt_reference_parse(text, &reference) || reference.kind != TT_REFERENCE_OBJECT) {
        return TT_OK;
    }
    const struct tt_kind *kind = tt_graph_kind(&checker->graph, reference.type);
    if (kind == NULL) {
        return TT_FAIL(checker->err, TT_EINVALID, "${%.*s} cannot be resolved", TT_STR_ARG(text));
    }
    const struct tt_object_ref ref = {kind->group, kind->plural,
                                      kind->namespaced ? checker->graph.ns : TT_STR(""),
                                      reference.name};
    return authorize_verb(checker, "get", &ref, checker->err);
}

/* Rejects references in a field, because their resolved values would bypass authorization. */
static int check_literal(const struct checker *checker, const char *field, struct tt_err *err)
{
    yyjson_val *spec = yyjson_obj_get(checker->part->object, "spec");
    return !yyjson_is_str(spec) && !tt_has_references(yyjson_obj_get(spec, field))
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "stacks." TT_STACK_GROUP
                         ": spec.%s of resource %.*s must be literal, without references, so that "
                         "it can be authorized",
                         field, TT_STR_ARG(checker->part->name));
}

static bool is_placement(const struct tt_kind *kind)
{
    return tt_str_eq_c(kind->group, "site.tutti.dev") && tt_str_eq_c(kind->plural, "placements");
}

/* Merges `object` with the stored object, as model/stack/change.c will, so that unspecified fields
 * keep their values. A change to an existing Placement is authorized as an update by the stack's
 * writer. */
static int merge_stored(const struct checker *checker, struct tt_object *object, struct tt_err *err)
{
    const struct tt_kind *kind = object->kind;
    struct tt_object merged;
    yyjson_mut_val *last = NULL;
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_object(&key, &checker->part->ref, err);
    const struct tt_item *item =
        r == TT_OK ? tt_version_get(checker->admission->version, tt_buf_view(&key)) : NULL;
    /* No plugin inspects the content of a kind that has a conversion webhook. */
    if (item == NULL || !tt_versions_available(kind, item->value.bytes)) {
        return r;
    }
    r = tt_object_stored(kind, checker->scratch, item->value.bytes, 0, &merged, err);
    if (r == TT_OK && is_placement(kind)) {
        r = admission_placement_write(checker->admission, object, &merged, tt_authorize_stack_spec,
                                      err);
    }
    if (r != TT_OK) {
        return r;
    }
    tt_applied_get(checker->scratch, merged.root, &last);
    r = tt_applied_merge(kind->has_strategic ? kind->type : NULL, merged.doc, merged.root, last,
                         object->root, err);
    *object = merged;
    return r;
}

/* Returns the field through which objects of this kind grant access, or NULL if there is none. */
static const char *grant_field(const struct tt_kind *kind)
{
    bool is_binding = tt_str_ends(kind->plural, TT_STR("bindings"));
    return tt_kind_is_stack(kind) ? "spec.resources"
           : tt_str_eq_c(kind->kind, "CredentialSource") &&
                   admission_plugin_applies(&admission_provider_plugin, kind)
               ? "spec.secretRef"
           : admission_plugin_applies(&admission_provider_plugin, kind) ? "spec.secrets"
           : !admission_plugin_applies(&admission_roles_plugin, kind)   ? NULL
           : is_binding                                                 ? "roleRef.name"
                                                                        : "rules";
}

/* Requires the granting field to be specified, unless the user is a superuser: otherwise other
 * users could set it at any time while the stack keeps writing the rest. Adopting a stack also
 * requires a superuser, because its previous resources are deleted without an authorization
 * check. */
static int check_specified(const struct checker *checker, struct tt_err *err)
{
    const struct tt_stack_resource *part = checker->part;
    const char *field = grant_field(part->kind);
    yyjson_val *granted = field != NULL ? tt_json_get(part->object, field) : NULL;
    bool is_specified = granted != NULL && !yyjson_is_null(granted);
    bool is_adopted = part->may_adopt && tt_kind_is_stack(part->kind);
    if (field == NULL || (is_specified && !is_adopted) ||
        admission_is_superuser(checker->admission)) {
        return TT_OK;
    }
    return is_adopted
               ? TT_FAIL(err, TT_EFORBIDDEN,
                         "stacks." TT_STACK_GROUP
                         ": resource %.*s adopts a stack, which requires all permissions",
                         TT_STR_ARG(part->name))
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "stacks." TT_STACK_GROUP ": resource %.*s must specify %s, even if it is "
                         "empty, so that it can be authorized",
                         TT_STR_ARG(part->name), field);
}

/* Rejects a role or binding whose permissions interpolation may change. Validation is not
 * sufficient: it accepts the escape "$${", and does not run for a Placement's overrides. */
static int check_literal_rbac(const struct tt_stack_resource *part, struct tt_err *err)
{
    static const char *const fields[] = {"rules", "aggregationRule", "roleRef"};
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        if (tt_may_interpolate(yyjson_obj_get(part->object, fields[i]))) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           "stacks." TT_STACK_GROUP ": %s of resource %.*s must be literal, "
                           "without \"${\", so that it can be authorized",
                           fields[i], TT_STR_ARG(part->name));
        }
    }
    return TT_OK;
}

/* Checks that the fields through which the resource grants access are literal. */
static int check_literal_grants(const struct checker *checker, struct tt_err *err)
{
    static const char *const of_policies[] = {"paramKind", "paramRef", "policyName", NULL};
    static const char *const of_providers[] = {"secrets", "workloadIdentity", "hostIdentity",
                                               "secretRef", NULL};
    const struct tt_kind *kind = checker->part->kind;
    if (tt_str_eq_c(kind->group, TT_RBAC_GROUP)) {
        return check_literal_rbac(checker->part, err);
    }
    if (is_placement(kind)) {
        int r = check_literal(checker, "kinds", err);
        if (r != TT_OK) {
            return r;
        }
        return check_literal(checker, "siteNames", err);
    }
    const char *const *fields =
        admission_plugin_applies(&admission_provider_plugin, kind)                ? of_providers
        : admission_plugin_applies(&admission_webhook_configuration_plugin, kind) ? of_policies
                                                                                  : NULL;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && fields != NULL && fields[i] != NULL; i++) {
        r = check_literal(checker, fields[i], err);
    }
    return r;
}

static int authorize_content(const struct checker *checker, struct tt_object *object,
                             struct tt_err *err)
{
    const struct tt_kind *kind = checker->part->kind;
    if (is_placement(kind)) {
        return admission_placement_write(checker->admission, object, NULL, tt_authorize_stack_spec,
                                         err);
    }
    if (admission_plugin_applies(&admission_provider_plugin, kind)) {
        return admission_provider_plugin.on_create(checker->admission, object, err);
    }
    if (admission_plugin_applies(&admission_webhook_configuration_plugin, kind)) {
        return admission_policy_authorize(checker->admission, object, err);
    }
    /* The users of another namespace can change its Roles and use up its limits, which must fail
     * only this resource. */
    if (checker->part->ref.ns.len > 0 && is_foreign(checker, checker->part) &&
        is_admitted(checker, checker->part)) {
        return admission_reauthorize_grant(checker->admission, object, &checker->walk->grant_work,
                                           err);
    }
    return tt_str_eq(checker->part->ref.ns, checker->graph.ns)
               ? admission_roles_plugin.on_create(checker->admission, object, err)
               : admission_authorize_grant(checker->admission, object, err);
}

/* Reports whether objects of this kind grant access or are passed it. */
static bool is_granting(const struct tt_kind *kind)
{
    return is_placement(kind) || admission_plugin_applies(&admission_provider_plugin, kind) ||
           admission_plugin_applies(&admission_webhook_configuration_plugin, kind) ||
           tt_str_eq_c(kind->group, TT_RBAC_GROUP);
}

/* Rejects ignoreChanges outside the metadata of a granting object or a stack: the stack would keep
 * writing values that other users have chosen. */
static int check_ignored(const struct checker *checker, struct tt_err *err)
{
    const struct tt_stack_resource *part = checker->part;
    yyjson_val *path;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(part->entry, "ignoreChanges"), i, n, path)
    {
        if ((is_granting(part->kind) || tt_kind_is_stack(part->kind)) &&
            !tt_str_starts(tt_json_str_of(path), TT_STR("metadata."))) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           "stacks." TT_STACK_GROUP
                           ": ignoreChanges of resource %.*s can list only "
                           "metadata, because the other fields of a %.*s must be authorized",
                           TT_STR_ARG(part->name), TT_STR_ARG(part->kind->kind));
        }
    }
    return TT_OK;
}

/* Authorizes what the resource grants: roles and bindings grant permissions, Placements send
 * objects to other clusters, Providers pass Secrets to executables, and policies reveal parameters
 * in their messages. */
static int authorize_grants(const struct checker *checker, struct tt_err *err)
{
    const struct tt_kind *kind = checker->part->kind;
    struct tt_object object = {.kind = kind, .arena = checker->scratch};
    int r = check_ignored(checker, err);
    if (r != TT_OK || !is_granting(kind)) {
        return r;
    }
    r = check_literal_grants(checker, err);
    r = r == TT_OK ? admission_copy_resource(checker->part, &object, err) : r;
    if (r != TT_OK) {
        return r;
    }
    if (is_placement(kind)) {
        /* Check before merging too: other users may later remove the sites that they added. */
        r = authorize_content(checker, &object, err);
        if (is_foreign(checker, checker->part)) {
            return r; /* admission checks the controller's write, which fails only this resource */
        }
    }
    r = r == TT_OK ? merge_stored(checker, &object, err) : r;
    return r == TT_OK ? authorize_content(checker, &object, err) : r;
}

/* Authorizes the providers, playbooks and Secrets that the resource names. Admission checks them
 * again when the controller writes the object, but a replacement may have deleted its predecessor
 * by then. */
static int authorize_infrastructure(const struct checker *checker, struct tt_err *err)
{
    struct tt_object object = {.kind = checker->part->kind, .arena = checker->scratch};
    if (!admission_plugin_applies(&admission_infrastructure_plugin, object.kind)) {
        return TT_OK;
    }
    int r = admission_copy_resource(checker->part, &object, err);
    return r == TT_OK ? admission_infrastructure_plugin.on_create(checker->admission, &object, err)
                      : r;
}

/* A resource that is created before its predecessor is deleted has many names, so it requires
 * permissions on the whole kind. */
static struct tt_object_ref scope_of(const struct tt_stack_resource *part)
{
    struct tt_object_ref ref = part->ref;
    ref.name = part->creates_first ? TT_STR("") : ref.name;
    return ref;
}

/* Appends the nested stack `part` to the message of the error `r`, if there is one, and returns
 * `r`. tuttictl uses these suffixes to find the file and line in a module. */
static int name_nested(int r, const struct tt_stack_resource *part, struct tt_err *err)
{
    if (r != TT_EFORBIDDEN || err == NULL) {
        return r;
    }
    TT_AUTO_FREE char *cause = tt_xasprintf("%s", tt_err_cause(err));
    return TT_FAIL(err, r, "%s (within %.*s)", cause, TT_STR_ARG(part->name));
}

static int authorize_at_sites(const struct checker *checker, const struct tt_stack_resource *part,
                              struct tt_err *err)
{
    return admission_authorize_site_deletion(checker->admission, checker->walk, &checker->graph,
                                             part, is_foreign(checker, part), err);
}

static int authorize_resource(struct checker *checker, const struct tt_stack_resource *part,
                              struct tt_err *err)
{
    static const char *const verbs[] = {"get", "create", "update", "delete"};
    const struct tt_reference_visit visit = {authorize_reference, checker};
    const struct tt_object_ref ref = scope_of(part);
    int r = TT_OK;
    checker->part = part;
    for (size_t i = 0; r == TT_OK && i < sizeof verbs / sizeof verbs[0]; i++) {
        r = authorize_verb(checker, verbs[i], &ref, err);
    }
    if (r == TT_OK && part->has_external_refs) {
        r = tt_references_each(part->kind, part->object, NULL, &visit);
    }
    r = r == TT_OK ? check_specified(checker, err) : r;
    r = r == TT_OK ? authorize_grants(checker, err) : r;
    r = r == TT_OK ? authorize_infrastructure(checker, err) : r;
    r = r == TT_OK ? authorize_at_sites(checker, part, err) : r;
    return r == TT_OK && tt_kind_is_stack(part->kind)
               ? name_nested(authorize_stack(checker, part, err), part, err)
               : r;
}

int admission_read_stack_graph(struct tt_admission *admission, struct tt_graph_source source,
                               struct tt_graph *ret_graph, struct tt_err *err)
{
    struct tt_issues issues;
    size_t own = 0;
    source.work = source.work != NULL ? source.work : &own;
    size_t before = *source.work;
    source.kinds = admission->kinds;
    tt_issues_init(&issues, source.arena);
    int r = tt_graph_read(&source, &issues, ret_graph, err);
    admission_count_work(admission, *source.work - before);
    return r;
}

/* Reads the graph of the nested stack `part` of `outer`, with the parameters that it receives. */
static int read_nested(struct checker *checker, const struct tt_graph *outer,
                       const struct tt_stack_resource *part, struct tt_err *err)
{
    struct tt_graph_source source = {.arena = checker->scratch, .work = &checker->walk->work};
    int r = tt_nested_source(outer, part, &source, err);
    return r == TT_OK ? admission_read_stack_graph(checker->admission, source, &checker->graph, err)
                      : r;
}

/* Authorizes every resource in the checker's graph, and the `outputs` of the same spec. */
static int authorize_graph(struct checker *checker, yyjson_val *outputs, struct tt_err *err)
{
    struct admission_stack_walk walk = {.ns = checker->graph.ns}, *shared = checker->walk;
    int r = TT_OK;
    checker->walk = shared != NULL ? shared : &walk;
    for (uint32_t i = 0; r == TT_OK && i < checker->graph.resource_count; i++) {
        r = authorize_resource(checker, &checker->graph.resources[i], err);
    }
    checker->walk = shared;
    const struct tt_reference_visit visit = {authorize_reference, checker};
    checker->part = NULL;
    return r == TT_OK ? tt_references_each(NULL, outputs, NULL, &visit) : r;
}

/* Nested stacks are embedded in the outer stack's JSON, so the document depth limit bounds the
 * recursion. */
static int authorize_stack(const struct checker *outer, const struct tt_stack_resource *part,
                           struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = admission_stack_scratch_new();
    struct checker checker = {.admission = outer->admission,
                              .scratch = scratch,
                              .walk = outer->walk,
                              .is_admitted = is_admitted(outer, part),
                              .is_foreign = is_foreign(outer, part),
                              .err = err};
    int r = read_nested(&checker, &outer->graph, part, err);
    return r == TT_OK ? authorize_graph(&checker, tt_json_get(part->object, "spec.outputs"), err)
                      : r;
}

int tt_authorize_stack(struct tt_admission *admission, const struct tt_graph *graph, bool is_stored,
                       yyjson_val *outputs, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = admission_stack_scratch_new();
    struct checker checker = {.admission = admission,
                              .scratch = scratch,
                              .graph = *graph,
                              .is_admitted = is_stored,
                              .err = err};
    return authorize_graph(&checker, outputs, err);
}

int admission_authorize_stack_edit(struct tt_admission *admission, const struct tt_graph *graph,
                                   const struct tt_graph *before, const bool *is_edited,
                                   yyjson_val *outputs, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = admission_stack_scratch_new();
    struct checker checker = {.admission = admission,
                              .scratch = scratch,
                              .graph = *graph,
                              .before = before,
                              .is_edited = is_edited,
                              .err = err};
    return authorize_graph(&checker, outputs, err);
}

int tt_authorize_stack_spec(struct tt_admission *admission, struct tt_str ns, yyjson_val *spec,
                            struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = admission_stack_scratch_new();
    struct checker checker = {.admission = admission, .scratch = scratch, .err = err};
    const struct tt_graph_source source = {.arena = scratch, .ns = ns, .spec = spec};
    int r = admission_read_stack_graph(admission, source, &checker.graph, err);
    return r == TT_OK ? authorize_graph(&checker, yyjson_obj_get(spec, "outputs"), err) : r;
}

/* Authorizes the deletion of `part`. A foreign namespace must not block the request, so its stored
 * objects are left to the controller for an edit, and to tt_authorize_inventory for a deletion. */
static int authorize_delete(struct checker *before, const struct tt_stack_resource *part,
                            struct tt_err *err)
{
    const struct tt_object_ref ref = scope_of(part);
    before->part = part;
    int r = before->ignores_permissions ? TT_OK : authorize_verb(before, "delete", &ref, err);
    if (r == TT_OK && !before->ignores_permissions && !is_foreign(before, part)) {
        r = admission_authorize_stored_deletion(before->admission, part->name, &part->ref, err);
    }
    return r != TT_OK || !part->is_protected || before->ignores_protection
               ? r
               : TT_FAIL(
                     err, TT_EFORBIDDEN,
                     "stacks." TT_STACK_GROUP
                     ": resource %.*s is protected and would be deleted: set protect: false first",
                     TT_STR_ARG(part->name));
}

static int authorize_removals(struct checker *before, const struct tt_graph *after,
                              struct tt_err *err);

/* Authorizes removals from the inventory of a stack whose spec is unreadable, as it is once one of
 * its kinds has been deleted. `after` is the new graph, or NULL if the stack is deleted. The
 * objects of a nested stack are unknown here, so removing one requires a superuser. */
static int authorize_inventory(struct checker *checker, const struct tt_stack_id *stack,
                               const struct tt_graph *after, struct tt_err *err)
{
    struct tt_admission *admission = checker->admission;
    struct tt_inventory rows = {0};
    int r = tt_inventory_read(admission->version, checker->scratch, stack, &rows, err);
    for (size_t i = 0; r == TT_OK && i < rows.count; i++) {
        const struct tt_inventory_entry *entry = &rows.items[i];
        const struct tt_stack_resource part = {
            .name = entry->name, .ref = entry->ref, .is_protected = entry->is_protected};
        struct tt_object_ref listed = entry->ref;
        listed.name = entry->base_name;
        struct tt_str key = admission_key(admission, &entry->ref);
        if ((after != NULL && tt_graph_find_object(after, &listed) != NULL) ||
            (key.len > 0 && tt_version_get(admission->version, key) == NULL)) {
            continue;
        }
        r = authorize_delete(checker, &part, err);
        if (r == TT_OK && tt_str_eq_c(entry->kind, "Stack") && !checker->ignores_permissions &&
            !admission_is_superuser(admission)) {
            r = forbid(checker, "delete the objects of", &entry->ref, err);
        }
        checker->part = NULL;
    }
    return r;
}

/* Authorizes the deletion of resources from a nested stack. `kept` is the new state of that stack,
 * a resource of `outer_after`, or NULL if it is removed. */
static int authorize_nested(const struct checker *outer, const struct tt_stack_resource *part,
                            const struct tt_graph *outer_after,
                            const struct tt_stack_resource *kept, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = admission_stack_scratch_new();
    struct checker before = {.admission = outer->admission,
                             .scratch = scratch,
                             .walk = outer->walk,
                             .is_foreign = is_foreign(outer, part),
                             .ignores_protection = outer->ignores_protection,
                             .ignores_permissions = outer->ignores_permissions};
    struct checker now = before;
    yyjson_val *spec = yyjson_obj_get(part->object, "spec");
    if (kept == NULL &&
        (part->is_retained || tt_str_eq_c(tt_json_get_str(spec, "deletionPolicy"), "Retain"))) {
        return TT_OK;
    }
    int r = kept != NULL ? read_nested(&now, outer_after, kept, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    const struct tt_stack_id id = {part->ref.ns, part->ref.name};
    const struct tt_graph *after = kept != NULL ? &now.graph : NULL;
    return read_nested(&before, &outer->graph, part, NULL) == TT_OK
               ? authorize_removals(&before, after, err)
               : authorize_inventory(&before, &id, after, err);
}

/* Authorizes the deletion of each resource that is missing from `after`, or of all resources if
 * `after` is NULL. Checks the manifests of the others too: a site keeps their objects until it
 * receives the edit. Recursion is bounded as in authorize_stack. */
static int authorize_removals(struct checker *before, const struct tt_graph *after,
                              struct tt_err *err)
{
    struct admission_stack_walk walk = {.ns = before->graph.ns}, *shared = before->walk;
    int r = TT_OK;
    before->walk = shared != NULL ? shared : &walk;
    for (uint32_t i = 0; r == TT_OK && i < before->graph.resource_count; i++) {
        const struct tt_stack_resource *part = &before->graph.resources[i];
        const struct tt_stack_resource *kept =
            after != NULL ? tt_graph_find_object(after, &part->ref) : NULL;
        r = kept == NULL ? authorize_delete(before, part, err) : TT_OK;
        r = r == TT_OK && !before->ignores_permissions ? authorize_at_sites(before, part, err) : r;
        if (r == TT_OK && tt_kind_is_stack(part->kind)) {
            r = name_nested(authorize_nested(before, part, after, kept, err), part, err);
        }
    }
    before->walk = shared;
    return r;
}

int admission_authorize_stack_removals(struct tt_admission *admission,
                                       const struct admission_stack_removals *removals,
                                       struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = admission_stack_scratch_new();
    struct checker before = {.admission = admission,
                             .scratch = scratch,
                             .graph = {.ns = removals->stack.ns},
                             .ignores_protection = removals->ignores_protection,
                             .ignores_permissions = removals->ignores_permissions};
    if (removals->before == NULL) {
        return authorize_inventory(&before, &removals->stack, removals->after, err);
    }
    before.graph = *removals->before;
    return authorize_removals(&before, removals->after, err);
}
