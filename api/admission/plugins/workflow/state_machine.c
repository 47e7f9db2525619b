/* A StateMachine creates and deletes objects (`object:apply`, `object:delete`) on behalf of its
 * ServiceAccount or its writer, who needs the permissions. To make this checkable, the kind must be
 * literal, and the namespace is always the state machine's own.
 *
 * Workflows cannot create kinds whose admission depends on the writer (roles, bindings, access
 * keys, placements, other state machines). The exception is a Stack, which requires a superuser
 * because its content is not known yet. Workflows also cannot touch kinds that clients cannot
 * create, which are written by the system or have their own API. */
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "model/kinds/workflow/resource.h"
#include "model/schema/registry.h"
#include "model/stack/graph.h"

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
               : TT_FAIL(checker->err, TT_EFORBIDDEN,
                         "statemachines.workflow.tutti.dev: its task on a %.*s requires "
                         "permissions that the user does not have: %s %.*s in %.*s",
                         TT_STR_ARG(kind->kind), verb, TT_STR_ARG(kind->plural),
                         TT_STR_ARG(checker->ns));
}

/* Executions must be started with startExecution, which limits nesting. Otherwise a workflow that
 * applies two executions of itself would never terminate. */
static bool is_forbidden_kind(const struct tt_kind *kind, bool is_delete)
{
    bool is_execution =
        tt_str_eq_c(kind->group, "workflow.tutti.dev") && tt_str_eq_c(kind->plural, "executions");
    bool is_placement =
        tt_str_eq_c(kind->group, "site.tutti.dev") && tt_str_eq_c(kind->plural, "placements");
    bool is_stored =
        tt_kind_has_verb(kind, TT_STR("create")) && tt_kind_has_verb(kind, TT_STR("delete"));
    return !is_stored || admission_plugin_applies(&admission_roles_plugin, kind) ||
           admission_plugin_applies(&admission_access_key_plugin, kind) ||
           admission_plugin_applies(&admission_state_machine_plugin, kind) ||
           admission_plugin_applies(&admission_approval_plugin, kind) || is_placement ||
           (is_execution && !is_delete);
}

int tt_authorize_object_task(struct tt_admission *admission, struct tt_str ns,
                             const struct tt_kind *kind, bool is_delete, struct tt_err *err)
{
    static const char *const verbs[] = {"get", "create", "patch", "delete"};
    const struct machine_checker checker = {admission, ns, err};
    if (is_forbidden_kind(kind, is_delete)) {
        return forbid(&checker, kind->kind, "is not allowed: workflows cannot manage this kind");
    }
    /* Like a Stack, a deleted GitRepository can delete objects as another identity. */
    bool cascades = is_delete && admission_plugin_applies(&admission_git_repository_plugin, kind);
    if ((tt_kind_is_stack(kind) || cascades) && !admission_is_superuser(admission)) {
        return forbid(&checker, kind->kind, "requires all permissions");
    }
    int r = TT_OK;
    for (size_t i = is_delete ? 3 : 0; r == TT_OK && i < (is_delete ? 4 : 3); i++) {
        r = authorize_verb(&checker, kind, verbs[i]);
    }
    return r;
}

static int authorize_task(const struct machine_checker *checker, yyjson_val *task,
                          struct tt_str resource)
{
    /* Validation allows only one of the two. A JSONata expression is not the name of a kind. */
    yyjson_val *arguments = yyjson_obj_get(task, "Arguments");
    yyjson_val *params = arguments != NULL ? arguments : yyjson_obj_get(task, "Parameters");
    struct tt_str version = tt_json_get_str(params, "apiVersion"),
                  name = tt_json_get_str(params, "kind"), action = tt_object_task_action(resource);
    const struct tt_kind *kind = tt_kinds_kind(checker->admission->kinds, version, name);
    if (action.len == 0) {
        return forbid(
            checker, name,
            "must have the Resource object:create, object:apply, object:delete or object:run, "
            "optionally with .sync");
    }
    if (kind == NULL || !kind->namespaced || yyjson_obj_get(params, "kind.$") != NULL ||
        yyjson_obj_get(params, "apiVersion.$") != NULL) {
        return forbid(
            checker, name,
            "must specify a namespaced kind in its Parameters or Arguments, as a literal");
    }
    int r = tt_authorize_object_task(checker->admission, checker->ns, kind,
                                     tt_str_eq_c(action, "delete"), checker->err);
    return r == TT_OK && tt_str_eq_c(action, "run") /* it also deletes its object */
               ? authorize_verb(checker, kind, "delete")
               : r;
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
            if (r == TT_OK) {
                r = authorize_all(checker, item);
            }
        }
    }
    yyjson_obj_foreach(value, i, count, key, item)
    {
        if (r == TT_OK) {
            r = authorize_all(checker, item);
        }
    }
    return r;
}

int tt_authorize_definition(struct tt_admission *admission, struct tt_str ns, struct tt_str text,
                            struct tt_err *err)
{
    const struct machine_checker checker = {admission, ns, err};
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

/* A write of a state machine, for authorize_write. */
struct write {
    struct tt_admission *admission;
    const struct tt_object *machine;
};

static int authorize_write(void *ctx, struct tt_err *err)
{
    const struct write *write = ctx;
    return tt_authorize_definition(write->admission, tt_object_namespace(write->machine),
                                   tt_json_mut_get_str(write->machine->root, "spec.definition"),
                                   err);
}

static int machine_create(struct tt_admission *admission, struct tt_object *machine,
                          struct tt_err *err)
{
    struct write write = {admission, machine};
    int r = admission_run_as(admission, machine, authorize_write, &write, err);
    return r != TT_OK ? r : admission_record_author(admission, machine, err);
}

static bool has_same(const struct tt_object *machine, const struct tt_object *old,
                     const char *field)
{
    return tt_str_eq(tt_json_mut_get_str(machine->root, field),
                     tt_json_mut_get_str(old->root, field));
}

static int machine_update(struct tt_admission *admission, struct tt_object *machine,
                          const struct tt_object *old, struct tt_err *err)
{
    return has_same(machine, old, "spec.definition") &&
                   has_same(machine, old, "spec.serviceAccountName") &&
                   !admission_is_reauthorized(admission, machine, old)
               ? TT_OK
               : machine_create(admission, machine, err);
}

const struct tt_admission_plugin admission_state_machine_plugin = {
    .name = "StateMachine",
    .resources = {ADMISSION_RESOURCE("workflow.tutti.dev", "statemachines")},
    .on_create = machine_create,
    .on_update = machine_update,
};
