/* Mirrors how the workflow controllers select the executor of a task. */
#include "model/integration/unserved.h"

#include "lib/aws/task.h"
#include "model/kinds/workflow/resource.h"
#include "model/kinds/workflow/workflow.h"

enum {
    NAME_SIZE_MAX = 200, /* of a resource or a state in a message */
    DISTINCT_MAX = 256,  /* tasks of a definition that are examined */
    SCRATCH_CHUNK = 64 << 10,
    SCRATCH_MAX = 64 << 20,
};
#define STATES   "arn:aws:states:::"
#define ACTIVITY TT_ARN_PREFIX "activity:"

/* The resources with an ARN that the servers run without any further object. */
static const char *const built_in[] = {
    STATES "events:putEvents",
    STATES "events:putEvents.waitForTaskToken",
    STATES "http:invoke",
    STATES "states:startExecution",
    STATES "states:startExecution.sync",
    STATES "states:startExecution.sync:2",
    STATES "states:startExecution.waitForTaskToken",
};

/* Reports whether the object exists or, if `name` is empty, whether any of its kind does. */
static bool exists(const struct tt_task_scope *scope, const char *plural, struct tt_str name)
{
    const struct tt_object_ref ref = {TT_STR("workflow.tutti.dev"), tt_str_c(plural), scope->ns,
                                      name};
    TT_AUTO_BUF struct tt_buf key;
    TT_AUTO_BUF struct tt_buf end;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&end, TT_OBJECT_KEY_SIZE_MAX);
    if (name.len > 0) {
        return tt_key_object(&key, &ref, NULL) == TT_OK &&
               tt_version_get(scope->version, tt_buf_view(&key)) != NULL;
    }
    if (tt_key_list_prefix(&key, &ref, NULL) != TT_OK) {
        return false;
    }
    tt_key_prefix_end(tt_buf_view(&key), &end);
    return tt_version_count_range(scope->version, tt_buf_view(&key), tt_buf_view(&end)) > 0;
}

static struct tt_unserved because(const char *reason, const char *message)
{
    return (struct tt_unserved){reason, tt_str_c(message != NULL ? message : "")};
}

/* Returns the name in "NAME", "NAME:QUALIFIER" or a function's ARN. */
static struct tt_str function_name(struct tt_str text)
{
    ptrdiff_t at = text.len > 0 ? tt_str_find_str(text, TT_STR(":function:")) : -1;
    struct tt_str rest = tt_str_skip(text, at >= 0 ? (size_t)at + sizeof ":function:" - 1 : 0);
    struct tt_str name = TT_STR("");
    (void)tt_str_cut(&rest, ':', &name); /* the qualifier is optional */
    return name;
}

static struct tt_unserved explain_function(const struct tt_task_scope *scope, struct tt_str text)
{
    char object[TT_FUNCTION_NAME_SIZE];
    /* If an expression selects the function, any Function may be the one. */
    bool is_known = tt_workflow_function(function_name(text), object);
    if (exists(scope, "functions", tt_str_c(is_known ? object : "")) ||
        exists(scope, "functions", TT_STR("default"))) {
        return (struct tt_unserved){0};
    }
    return because(
        "NoFunction",
        tt_arena_printf(scope->arena,
                        "create a Function%s%s, or an AWSAccount named lambda or default",
                        is_known ? " named " : "", is_known ? object : ""));
}

static struct tt_unserved explain_aws(const struct tt_task_scope *scope,
                                      const struct tt_aws_task *task, yyjson_val *parameters)
{
    struct tt_str service = tt_utf8_head(task->service, NAME_SIZE_MAX);
    if (!tt_aws_task_is_known(task)) {
        return because("UnknownResource",
                       tt_aws_has_service(service)
                           ? "the AWS service has no operation of that name that tutti can call"
                           : "tutti knows no AWS service of that name");
    }
    if (exists(scope, "awsaccounts", service) ||
        exists(scope, "awsaccounts", TT_STR(TT_DEFAULT_AWS_ACCOUNT))) {
        return (struct tt_unserved){0};
    }
    if (task->is_function) {
        return explain_function(scope, task->is_function_arn
                                           ? task->resource
                                           : tt_json_get_str(parameters, "FunctionName"));
    }
    return because("NoAWSAccount",
                   tt_arena_printf(scope->arena, "create an AWSAccount named %.*s or default",
                                   TT_STR_ARG(service)));
}

struct tt_unserved tt_task_unserved(const struct tt_task_scope *scope, struct tt_str resource,
                                    yyjson_val *parameters)
{
    struct tt_aws_task task;
    for (size_t i = 0; i < sizeof built_in / sizeof built_in[0]; i++) {
        if (tt_str_eq_c(resource, built_in[i])) {
            return (struct tt_unserved){0};
        }
    }
    if (tt_str_find_str(resource, TT_STR("${")) >= 0) {
        return because("UnknownResource", "replace the placeholder in the resource");
    }
    if (tt_aws_task_parse(resource, &task)) {
        return explain_aws(scope, &task, parameters);
    }
    return tt_str_starts(resource, TT_STR("arn:")) && !tt_str_starts(resource, TT_STR(ACTIVITY))
               ? because("UnknownResource", "tutti has no integration of that name")
               : (struct tt_unserved){0};
}

/* ---- definitions ---- */

struct search {
    const struct tt_task_scope *scope;
    struct tt_issues *warnings;
    struct {
        struct tt_str resource, function;
    } seen[DISTINCT_MAX];
    size_t seen_count;
};

static void examine(struct search *search, struct tt_str name, yyjson_val *state)
{
    struct tt_str resource = tt_json_get_str(state, "Resource");
    yyjson_val *parameters = yyjson_obj_get(state, "Parameters");
    parameters = parameters != NULL ? parameters : yyjson_obj_get(state, "Arguments");
    struct tt_str function = tt_json_get_str(parameters, "FunctionName");
    size_t at = 0;
    while (at < search->seen_count && !(tt_str_eq(search->seen[at].resource, resource) &&
                                        tt_str_eq(search->seen[at].function, function))) {
        at++;
    }
    if (resource.len == 0 || at < search->seen_count || at == DISTINCT_MAX) {
        return;
    }
    search->seen[at].resource = resource;
    search->seen[search->seen_count++].function = function;
    struct tt_unserved found = tt_task_unserved(search->scope, resource, parameters);
    if (found.reason != NULL) {
        tt_issues_add(search->warnings, TT_ISSUE_NOT_SUPPORTED, TT_STR("spec.definition"),
                      "state \"%.*s\" will wait for a worker, because nothing serves %.*s: %.*s",
                      TT_STR_ARG(tt_utf8_head(name, NAME_SIZE_MAX)),
                      TT_STR_ARG(tt_utf8_head(resource, NAME_SIZE_MAX)), TT_STR_ARG(found.message));
    }
}

/* The document depth limit bounds the recursion. */
static void search_states(struct search *search, yyjson_val *machine)
{
    yyjson_val *name, *state, *branch;
    size_t i, count, n, branch_count;
    yyjson_obj_foreach(yyjson_obj_get(machine, "States"), i, count, name, state)
    {
        examine(search, tt_json_str_of(name), state);
        search_states(search, yyjson_obj_get(state, "ItemProcessor"));
        search_states(search, yyjson_obj_get(state, "Iterator"));
        yyjson_arr_foreach(yyjson_obj_get(state, "Branches"), n, branch_count, branch)
        {
            search_states(search, branch);
        }
    }
}

void tt_definition_warn_unserved(const struct tt_task_scope *scope, struct tt_str definition,
                                 struct tt_issues *warnings)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct search search = {.scope = scope, .warnings = warnings};
    yyjson_doc *doc = NULL;
    if (tt_json_read(scratch, definition, &doc, NULL) == TT_OK) {
        search_states(&search, yyjson_doc_get_root(doc));
    }
}
