/* A StateMachine creates and deletes objects (`object:apply`, `object:delete`) on behalf of the
 * user who writes it, so that user needs the permissions. To make this checkable, the kind must be
 * literal, and the namespace is always the state machine's own.
 *
 * Workflows cannot create kinds whose admission depends on the writer (roles, bindings, access
 * keys, placements, other state machines). The exception is a Stack, which requires a superuser
 * because its content is not known yet. Workflows also cannot touch kinds that clients cannot
 * create, which are written by the system or have their own API. */
#include "api/admission/plugin.h"
#include "model/schema/registry.h"

enum { SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 64 << 20 };

struct machine_checker {
    struct tt_admission *admission; /* borrowed */
    struct tt_str ns;               /* the state machine's namespace */
    struct tt_err *err;             /* may be NULL */
};

static int forbid(const struct machine_checker *checker, struct tt_str kind, const char *why)
{
    return TT_FAIL(checker->err, TT_EFORBIDDEN,
                   "statemachines.workflow.tutti.dev: its task on a %.*s %s", TT_STR_ARG(kind),
                   why);
}

static int authorize_verb(const struct machine_checker *checker, const struct tt_kind *kind,
                          const char *verb)
{
    const struct tt_rbac_request request = {.verb = tt_str_c(verb),
                                            .group = kind->group,
                                            .resource = kind->plural,
                                            .subresource = TT_STR(""),
                                            .ns = checker->ns,
                                            .name = TT_STR(""),
                                            .every_name = true};
    return checker->admission->subject && tt_admission_allows(checker->admission, &request)
               ? TT_OK
               : forbid(checker, kind->kind, "requires permissions that the user does not have");
}

/* Executions must be started with startExecution, which limits nesting. Otherwise a workflow that
 * applies two executions of itself would never terminate. */
static bool is_forbidden_kind(const struct tt_kind *kind, bool is_delete)
{
    bool is_execution =
        tt_str_eq_c(kind->group, "workflow.tutti.dev") && tt_str_eq_c(kind->plural, "executions");
    bool is_creatable = tt_kind_has_verb(kind, TT_STR("create"));
    return !is_creatable || admission_plugin_applies(&admission_roles_plugin, kind) ||
           admission_plugin_applies(&admission_access_key_plugin, kind) ||
           admission_plugin_applies(&admission_state_machine_plugin, kind) ||
           admission_plugin_applies(&admission_approval_plugin, kind) ||
           admission_plugin_applies(&admission_placement_plugin, kind) ||
           (is_execution && !is_delete);
}

static int authorize_task(const struct machine_checker *checker, yyjson_val *task,
                          struct tt_str resource)
{
    static const char *const verbs[] = {"get", "create", "patch", "delete"};
    yyjson_val *params = yyjson_obj_get(task, "Parameters");
    struct tt_str version = tt_json_get_str(params, "apiVersion"),
                  name = tt_json_get_str(params, "kind");
    const struct tt_kind *kind = tt_kinds_kind(checker->admission->kinds, version, name);
    bool is_delete = tt_str_starts(resource, TT_STR("object:delete"));
    if (kind == NULL || !kind->namespaced || yyjson_obj_get(params, "kind.$") != NULL ||
        yyjson_obj_get(params, "apiVersion.$") != NULL) {
        return forbid(checker, name,
                      "must specify a namespaced kind in its Parameters, as a literal");
    }
    if (is_forbidden_kind(kind, is_delete)) {
        return forbid(checker, name, "is not allowed: workflows cannot manage this kind");
    }
    if (admission_plugin_applies(&admission_stack_plugin, kind) &&
        !admission_is_superuser(checker->admission)) {
        return forbid(checker, name, "requires all permissions");
    }
    int r = TT_OK;
    for (size_t i = is_delete ? 3 : 0; r == TT_OK && i < (is_delete ? 4 : 3); i++) {
        r = authorize_verb(checker, kind, verbs[i]);
    }
    return r;
}

/* The document depth limit bounds the recursion. */
static int authorize_all(const struct machine_checker *checker, yyjson_val *value)
{
    size_t i, count;
    yyjson_val *key, *item;
    struct tt_str resource = tt_json_str_of(yyjson_obj_get(value, "Resource"));
    int r = tt_str_starts(resource, TT_STR("object:")) ? authorize_task(checker, value, resource)
                                                       : TT_OK;
    if (yyjson_is_arr(value)) {
        yyjson_arr_foreach(value, i, count, item)
        {
            r = r == TT_OK ? authorize_all(checker, item) : r;
        }
    }
    yyjson_obj_foreach(value, i, count, key, item)
    {
        r = r == TT_OK ? authorize_all(checker, item) : r;
    }
    return r;
}

static int machine_create(struct tt_admission *admission, struct tt_object *machine,
                          struct tt_err *err)
{
    const struct machine_checker checker = {admission, tt_object_namespace(machine), err};
    struct tt_str text = tt_json_mut_get_str(machine->root, "spec.definition");
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    yyjson_doc *doc = NULL;
    if (tt_str_find_str(text, TT_STR("object:")) < 0 && tt_str_find(text, '\\') < 0) {
        return TT_OK; /* the common case */
    }
    /* Schema validation reports the error. */
    return tt_json_read(scratch, text, &doc, NULL) == TT_OK
               ? authorize_all(&checker, yyjson_doc_get_root(doc))
               : TT_OK;
}

static int machine_update(struct tt_admission *admission, struct tt_object *machine,
                          const struct tt_object *old, struct tt_err *err)
{
    return tt_str_eq(tt_json_mut_get_str(machine->root, "spec.definition"),
                     tt_json_mut_get_str(old->root, "spec.definition"))
               ? TT_OK
               : machine_create(admission, machine, err);
}

const struct tt_admission_plugin admission_state_machine_plugin = {
    .name = "StateMachine",
    .resources = {ADMISSION_RESOURCE("workflow.tutti.dev", "statemachines")},
    .on_create = machine_create,
    .on_update = machine_update,
};
