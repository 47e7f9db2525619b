/* Each admission plugin whose decision depends on the writer has a rule. The resources of a Stack
 * are interpolated without reading any object, because the site's objects are unknown here.
 *
 * Failure: an object is rejected if its permissions depend on a value that is known only at the
 * site. The exception is a name, which then requires the permission for all names. */
#include "api/admission/delivered/delivered.h"

#include "api/admission/delivered/actions.h"
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "model/kinds/network/service_address.h"
#include "model/kinds/site/placed.h"
#include "model/object/decode.h"
#include "model/object/renames.h"
#include "model/stack/expand.h"
#include "model/stack/interpolate.h"

#define ACCOUNT    "spec.serviceAccountName"
#define PATHS(...) ((const char *const[]){__VA_ARGS__, NULL})
#define TARGET_NAMES                                                                               \
    "spec.target.topic.name", "spec.target.workflow.stateMachine", "spec.target.service.name",     \
        "spec.target.http.secret", "spec.target.function.name"
#define CREDENTIAL_NAMES(spec)                                                                     \
    spec ".credentialsSecretRef.name", spec ".aws.credentialsSecretRef.name",                      \
        spec ".tsigSecretRef.name", spec ".sshKeySecretRef.name"
#define EXECUTABLES(spec) spec ".provider", spec ".playbook"

struct rule {
    const struct tt_admission_plugin *plugin; /* selects the resources */
    bool has_account; /* the site authorizes the actions of an object that sets ACCOUNT */
    /* NULL: the plugin's on_create, which must do no more than authorize and modify the object. */
    int (*authorize)(struct tt_admission *admission, yyjson_val *manifest, struct tt_err *err);
    /* The fields that the decision depends on; either list may be NULL. */
    const char *const *values;
    const char *const *names; /* strings that are only used as the name in an RBAC request */
};

static int authorize_stack(struct tt_admission *admission, yyjson_val *stack, struct tt_err *err);

/* Rejects an object whose actions depend on the other objects at the site. */
static int require_account(struct tt_admission *admission, yyjson_val *manifest, struct tt_err *err)
{
    (void)admission;
    (void)manifest;
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "the hub cannot authorize its actions at the site: set " ACCOUNT);
}

static int authorize_workflow(struct tt_admission *admission, yyjson_val *manifest,
                              struct tt_err *err)
{
    return delivered_authorize_workflow(admission, manifest, tt_delivered_needs_authorization, err);
}

static const struct rule rules[] = {
    {&admission_stack_plugin, true, authorize_stack, NULL, NULL},
    {&admission_state_machine_plugin, true, authorize_workflow, PATHS("spec.definition"), NULL},
    {&admission_execution_plugin, false, authorize_workflow, PATHS("spec.definition"), NULL},
    {&admission_placement_plugin, true, require_account, NULL, NULL},
    {&admission_idle_policy_plugin, true, require_account, NULL, NULL},
    {&admission_subscription_plugin, true, NULL, NULL, PATHS("spec.topic", TARGET_NAMES)},
    {&admission_workflow_schedule_plugin, true, NULL, PATHS("spec.overlap"), PATHS(TARGET_NAMES)},
    {&admission_object_source_plugin, true, NULL, PATHS("spec.apiVersion", "spec.kind"),
     PATHS("spec.topic")},
    {&admission_schedule_plugin, true, NULL, PATHS("spec.targets"),
     PATHS("spec.holidaysFrom.configMapName")},
    {&admission_git_repository_plugin, false, NULL, NULL,
     PATHS(ACCOUNT, "spec.secretRef.name", "spec.webhook.secretRef.name")},
    {&admission_scaling_bound_plugin, false, NULL, PATHS("spec.source", "spec.targetRef.kind"),
     PATHS("spec.targetRef.name", "spec.targetRef.secretName")},
    {&admission_vpa_plugin, false, NULL,
     PATHS("spec.updatePolicy", "spec.targetRef.apiVersion", "spec.targetRef.kind"),
     PATHS("spec.targetRef.name")},
    {&admission_autoscaler_plugin, false, delivered_authorize_autoscaling,
     PATHS("spec.scaleTargetRef.apiVersion", "spec.scaleTargetRef.kind"),
     PATHS("spec.scaleTargetRef.name", "spec.workflow.activity", "spec.http.service.name",
           "spec.http.secretRef.name", "spec.prometheus.service.name",
           "spec.prometheus.secretRef.name")},
    {&admission_put_events_plugin, false, NULL, PATHS("spec.publisher", "spec.input"), NULL},
    {&admission_secret_reference_plugin, false, NULL,
     PATHS("spec.awsAccounts", "spec.input", "spec.aws.credentialsSecretRef.namespace"),
     PATHS("spec.secret", CREDENTIAL_NAMES("spec"))},
    {&admission_infrastructure_plugin, false, NULL,
     PATHS("spec.argumentSecrets", "spec.additionalLocations", EXECUTABLES("spec"),
           EXECUTABLES("spec.server"), EXECUTABLES("spec.software"), EXECUTABLES("spec.records")),
     PATHS("spec.importSecret", "spec.writeConnectionSecretToRef.name", CREDENTIAL_NAMES("spec"),
           CREDENTIAL_NAMES("spec.server"), CREDENTIAL_NAMES("spec.software"),
           CREDENTIAL_NAMES("spec.records"))},
    {&admission_server_plugin, false, NULL, PATHS("metadata.name"), NULL},
    {&admission_access_key_plugin, false, delivered_authorize_secret, PATHS("type"), NULL},
};
enum { RULE_COUNT = sizeof rules / sizeof rules[0] };

/* An object that a site will write. */
struct delivered {
    const struct tt_kind *kind;
    yyjson_val *manifest; /* may contain unknown values */
    yyjson_val *local;    /* paths of the fields that keep their value at the site; may be NULL */
    bool may_adopt;       /* keeps the unspecified fields of an existing object */
    bool is_written_by_agent; /* the site agent ignores some of `local`; a Stack does not */
};

/* ---- values that only the site knows ---- */

/* Reports whether the field at `path` is known. For a name, only its parents must be. */
static bool is_known(const struct delivered *object, const char *path, bool is_name)
{
    struct tt_str rest = tt_str_c(path), member;
    yyjson_val *value = object->manifest;
    while (tt_path_next(&rest, &member)) {
        if (yyjson_is_str(value)) {
            return !tt_value_has_unknown(value) ||
                   tt_path_type(object->kind->type, tt_str_c(path)) == NULL;
        }
        value = yyjson_obj_getn(value, member.ptr, member.len);
    }
    return is_name || !tt_value_has_unknown(value);
}

static int check_known(const struct delivered *object, const char *const *paths, bool are_names,
                       struct tt_err *err)
{
    for (; paths != NULL && *paths != NULL; paths++) {
        if (!is_known(object, *paths, are_names)) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           "the hub cannot authorize %s, which is known only at the site: use a "
                           "parameter, or set " ACCOUNT " in the Stack",
                           *paths);
        }
    }
    return TT_OK;
}

/* Reports whether the paths are equal, or one contains the other. */
static bool is_overlapping(struct tt_str a, struct tt_str b)
{
    struct tt_str of_a, of_b;
    while (tt_path_next(&a, &of_a) && tt_path_next(&b, &of_b)) {
        if (!tt_str_eq(of_a, of_b)) {
            return false;
        }
    }
    return true;
}

static int check_not_local(const struct delivered *object, const char *const *paths,
                           struct tt_err *err)
{
    yyjson_val *field;
    size_t i, count;
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TT_JSON_SIZE_MAX);
    yyjson_arr_foreach(object->local, i, count, field)
    {
        struct tt_str path =
            tt_path_rename(object->kind, tt_json_str_of(field), TT_SPELLING_CURRENT, &buf);
        for (const char *const *used = paths; used != NULL && *used != NULL; used++) {
            if (is_overlapping(path, tt_str_c(*used)) &&
                (!object->is_written_by_agent ||
                 tt_placed_may_be_local(object->kind->kind, path))) {
                return TT_FAIL(err, TT_EFORBIDDEN,
                               "the hub cannot authorize %s, which keeps its value at the site: "
                               "remove it from ignoreChanges or spec.local",
                               *used);
            }
        }
    }
    return TT_OK;
}

/* Checks that the site cannot combine the identity or the credentials of one version of the object
 * with the actions of another. */
static int check_identity(const struct rule *rule, const struct delivered *object,
                          struct tt_err *err)
{
    const char *const *const lists[] = {PATHS(ACCOUNT), rule->values, rule->names};
    if (object->may_adopt && !rule->has_account) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "the hub cannot authorize the fields of the object that it adopts: remove "
                       "adopt, or set " ACCOUNT " in the Stack");
    }
    if (object->may_adopt && tt_json_get_str(object->manifest, ACCOUNT).len == 0) {
        return TT_FAIL(
            err, TT_EFORBIDDEN,
            "it would keep the ServiceAccount of the object that it adopts: set " ACCOUNT);
    }
    int r = rule->has_account ? check_known(object, lists[0], false, err) : TT_OK;
    for (size_t i = rule->has_account ? 0 : 1; r == TT_OK && i < sizeof lists / sizeof lists[0];
         i++) {
        r = check_not_local(object, lists[i], err);
    }
    return r;
}

/* ---- objects ---- */

/* Decodes `manifest` in place as the site will: converts former field names, and removes null and
 * unknown fields, which could relax a check. A custom resource keeps them, because the site's
 * schema can differ. A value of the wrong type stays too: it may be known only at the site, which
 * otherwise rejects it. Returns an immutable copy, or NULL if `manifest` is NULL or the arena is
 * full. */
static yyjson_val *decode_manifest(struct tt_admission *admission, const struct tt_kind *kind,
                                   yyjson_mut_doc *doc, yyjson_mut_val *manifest)
{
    struct decode ctx = {.doc = doc, .arena = admission->arena, .ignores_type_errors = true};
    tt_renames_convert_as(kind, manifest);
    bool ok = manifest != NULL &&
              (kind->schema != NULL || kinds_decode(&ctx, kind->type, manifest) == TT_OK);
    return ok ? admission_freeze(admission, manifest) : NULL;
}

static int copy_object(const struct tt_admission *admission, const struct tt_kind *kind,
                       yyjson_val *root, struct tt_object *ret_object, struct tt_err *err)
{
    *ret_object = (struct tt_object){.kind = kind, .arena = admission->arena};
    int r = tt_json_mutable(admission->arena, root, &ret_object->doc, err);
    ret_object->root = yyjson_mut_doc_get_root(ret_object->doc);
    return r;
}

/* Runs the plugin on a copy of the manifest, for an update of `stored`, or for a creation if that
 * is NULL. */
static int admit_copy(struct tt_admission *admission, const struct tt_admission_plugin *plugin,
                      const struct delivered *delivered, yyjson_val *stored,
                      struct tt_object *ret_copy, struct tt_err *err)
{
    struct tt_object old;
    int r = copy_object(admission, delivered->kind, delivered->manifest, ret_copy, err);
    if (r != TT_OK || stored == NULL) {
        return r == TT_OK ? plugin->on_create(admission, ret_copy, err) : r;
    }
    r = copy_object(admission, delivered->kind, stored, &old, err);
    return r == TT_OK ? plugin->on_update(admission, ret_copy, &old, err) : r;
}

/* Runs admit_copy and discards the copy. What a plugin records or omits instead of failing is
 * decided again at the site, for the site agent, so only a scope can restrict it (ADR 0897). */
static int run_plugin(struct tt_admission *admission, const struct tt_admission_plugin *plugin,
                      const struct delivered *delivered, yyjson_val *stored, struct tt_err *err)
{
    struct tt_object copy;
    return admit_copy(admission, plugin, delivered, stored, &copy, err);
}

/* Authorizes the restricted fields of a Service, an Ingress, a Pod or a workload. Unlike a rule, it
 * skips what a whole Stack or a workflow writes, which only a tutti site runs and admits. */
static int authorize_restricted_fields(struct tt_admission *admission,
                                       const struct delivered *object, yyjson_val *stored,
                                       struct tt_err *err)
{
    if (admission_plugin_applies(&admission_service_address_plugin, object->kind)) {
        return run_plugin(admission, &admission_service_address_plugin, object, stored, err);
    }
    if (admission_plugin_applies(&admission_ingress_plugin, object->kind)) {
        return run_plugin(admission, &admission_ingress_plugin, object, stored, err);
    }
    int r = run_plugin(admission, &admission_template_priority_plugin, object, stored, err);
    return r == TT_OK ? run_plugin(admission, &admission_pod_affinity_plugin, object, stored, err)
                      : r;
}

static int apply_rule(struct tt_admission *admission, const struct rule *rule,
                      const struct delivered *object, struct tt_err *err)
{
    struct tt_str account = tt_json_get_str(object->manifest, ACCOUNT);
    int r = check_identity(rule, object, err);
    if (r == TT_OK && rule->has_account && account.len > 0) {
        return tt_authorize_account(
            admission, tt_json_get_str(object->manifest, "metadata.namespace"), account, err);
    }
    if (r == TT_OK) {
        r = check_known(object, rule->values, false, err);
    }
    if (r == TT_OK) {
        r = check_known(object, rule->names, true, err);
    }
    return r != TT_OK                ? r
           : rule->authorize != NULL ? rule->authorize(admission, object->manifest, err)
                                     : run_plugin(admission, rule->plugin, object, NULL, err);
}

static int authorize_object(struct tt_admission *admission, const struct delivered *object,
                            struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < RULE_COUNT; i++) {
        if (admission_plugin_applies(rules[i].plugin, object->kind)) {
            r = apply_rule(admission, &rules[i], object, err);
        }
    }
    return r;
}

/* ---- Stacks ---- */

static int authorize_resources(struct tt_admission *admission, const struct tt_graph_source *source,
                               struct tt_err *err);

static int authorize_resource(struct tt_admission *admission, const struct tt_graph *graph,
                              const struct tt_stack_resource *resource, size_t *work,
                              struct tt_err *err)
{
    struct tt_str account = tt_json_get_str(resource->object, ACCOUNT);
    if (tt_kind_is_stack(resource->kind)) { /* only its parameters are interpolated */
        struct tt_graph_source nested = {.arena = admission->arena, .work = work};
        if (account.len > 0) {
            return tt_authorize_account(admission, resource->ref.ns, account, err);
        }
        int r = tt_nested_source(graph, resource, &nested, err);
        return r == TT_OK ? authorize_resources(admission, &nested, err) : r;
    }
    struct tt_interpolate interp = {
        .graph = graph, .doc = tt_json_new(admission->arena), .is_static = true, .work = work};
    const struct tt_field_path path = {.name = TT_STR("object")};
    yyjson_mut_val *manifest = NULL;
    int r = interp.doc != NULL ? tt_interpolate_resource(&interp, resource, &path, &manifest, err)
                               : TT_TOO_LARGE(err, "the Stack");
    if (r != TT_OK) {
        return r;
    }
    const struct delivered object = {
        resource->kind, decode_manifest(admission, resource->kind, interp.doc, manifest),
        yyjson_obj_get(resource->entry, "ignoreChanges"), resource->may_adopt, false};
    return object.manifest != NULL ? authorize_object(admission, &object, err)
                                   : TT_TOO_LARGE(err, "the Stack");
}

/* Authorizes the content of a Stack's resources. The document depth limit bounds the recursion. */
static int authorize_resources(struct tt_admission *admission, const struct tt_graph_source *source,
                               struct tt_err *err)
{
    struct tt_graph graph;
    struct tt_issues issues;
    tt_issues_init(&issues, admission->arena);
    int r = tt_graph_read(source, &issues, &graph, err);
    for (uint32_t i = 0; r == TT_OK && i < graph.resource_count; i++) {
        const struct tt_stack_resource *resource = &graph.resources[i];
        struct tt_err cause;
        tt_err_init(&cause);
        if (tt_delivered_needs_authorization(resource->kind->group, resource->kind->plural)) {
            r = authorize_resource(admission, &graph, resource, source->work, &cause);
        }
        if (r != TT_OK) {
            return TT_FAIL(err, r, "resource %.*s: %s", TT_STR_ARG(resource->name),
                           tt_err_cause(&cause));
        }
    }
    return r;
}

static int authorize_stack(struct tt_admission *admission, yyjson_val *stack, struct tt_err *err)
{
    size_t work = 0;
    const struct tt_graph_source source = {.arena = admission->arena,
                                           .kinds = admission->kinds,
                                           .ns = tt_json_get_str(stack, "metadata.namespace"),
                                           .spec = yyjson_obj_get(stack, "spec"),
                                           .work = &work};
    int r = tt_authorize_stack_spec(admission, source.ns, source.spec, err);
    return r == TT_OK ? authorize_resources(admission, &source, err) : r;
}

bool tt_delivered_needs_authorization(struct tt_str group, struct tt_str plural)
{
    bool is_needed = false;
    for (size_t i = 0; !is_needed && i < RULE_COUNT; i++) {
        is_needed = admission_plugin_matches(rules[i].plugin, group, plural);
    }
    return is_needed;
}

bool tt_delivered_has_restricted_fields(struct tt_str group, struct tt_str plural)
{
    return admission_plugin_matches(&admission_service_address_plugin, group, plural) ||
           admission_plugin_matches(&admission_ingress_plugin, group, plural) ||
           admission_plugin_matches(&admission_pod_affinity_plugin, group, plural);
}

int tt_delivered_check_local(const struct tt_kind *kind, yyjson_val *local, struct tt_err *err)
{
    const struct delivered object = {.kind = kind, .local = local, .is_written_by_agent = true};
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && local != NULL && i < RULE_COUNT; i++) {
        if (admission_plugin_applies(rules[i].plugin, kind)) {
            r = check_identity(&rules[i], &object, err);
        }
    }
    return r;
}

/* Adds the permissions on addresses that the subject has for all names to admission->used_scope.
 * Only the site checks them, when it admits a Service or an Ingress. */
static void collect_address_permissions(struct tt_admission *admission)
{
    static const char *const resources[] = {"externalips", "hostports", "wildcardhosts"};
    for (size_t i = 0; i < sizeof resources / sizeof resources[0]; i++) {
        const struct tt_object_ref all = {.group = TT_STR("network.tutti.dev"),
                                          .resource = tt_str_c(resources[i])};
        (void)admission_allows_verb(admission, "use", &all); /* it is collected if allowed */
    }
}

/* Reports whether the object writes other objects at the site, as the site agent. */
static bool needs_scope(const struct delivered *object)
{
    bool is_workflow = tt_json_get_str(object->manifest, "spec.definition").len > 0 &&
                       (admission_plugin_applies(&admission_state_machine_plugin, object->kind) ||
                        admission_plugin_applies(&admission_execution_plugin, object->kind));
    return (is_workflow || tt_kind_is_stack(object->kind)) &&
           tt_json_get_str(object->manifest, ACCOUNT).len == 0;
}

/* Authorizes a Stack or a workflow, and collects the permissions that this takes. */
static int authorize_with_scope(struct tt_admission *admission, const struct delivered *object,
                                struct tt_buf *scope, struct tt_err *err)
{
    tt_buf_str(scope, tt_json_get_str(object->manifest, "metadata.namespace"));
    admission->used_scope = scope;
    collect_address_permissions(admission);
    int r = authorize_object(admission, object, err);
    admission->used_scope = NULL;
    return r != TT_OK || !admission->exceeds_scope
               ? r
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "it uses too many namespaces for a site to restrict it to them: divide "
                         "it, or set " ACCOUNT);
}

int tt_authorize_delivered(struct tt_admission *admission, yyjson_mut_val *manifest,
                           yyjson_val *stored, yyjson_val *local, struct tt_buf *scope,
                           struct tt_err *err)
{
    if (admission_is_superuser(admission)) {
        return TT_OK;
    }
    const struct tt_kind *kind =
        tt_kinds_kind(admission->kinds, tt_json_mut_get_str(manifest, "apiVersion"),
                      tt_json_mut_get_str(manifest, "kind"));
    if (kind == NULL) {
        return TT_FAIL(err, TT_EINVALID, "its kind is not served");
    }
    yyjson_mut_doc *doc = tt_json_new(admission->arena);
    yyjson_mut_val *copy = doc != NULL ? tt_json_copy_values(doc, manifest) : NULL;
    const struct delivered object = {.kind = kind,
                                     .manifest = decode_manifest(admission, kind, doc, copy),
                                     .local = local,
                                     .is_written_by_agent = true};
    if (object.manifest == NULL) {
        return TT_TOO_LARGE(err, "the manifest");
    }
    if (tt_delivered_has_restricted_fields(object.kind->group, object.kind->plural)) {
        int r = authorize_restricted_fields(admission, &object, stored, err);
        if (r != TT_OK) {
            return r;
        }
    }
    return scope != NULL && needs_scope(&object)
               ? authorize_with_scope(admission, &object, scope, err)
               : authorize_object(admission, &object, err);
}

bool tt_delivered_authorizes_ports(struct tt_admission *admission, yyjson_mut_val *service,
                                   yyjson_val *stored)
{
    const struct tt_kind *kind = tt_kinds_kind(admission->kinds, TT_STR("v1"), TT_STR("Service"));
    yyjson_mut_doc *doc = tt_json_new(admission->arena);
    yyjson_mut_val *copy = doc != NULL ? tt_json_copy_values(doc, service) : NULL;
    const struct delivered object = {.kind = kind,
                                     .manifest = decode_manifest(admission, kind, doc, copy)};
    struct tt_object admitted;
    return object.manifest != NULL &&
           admit_copy(admission, &admission_service_address_plugin, &object, stored, &admitted,
                      NULL) == TT_OK &&
           tt_service_has_authorized_ports(admitted.root);
}
