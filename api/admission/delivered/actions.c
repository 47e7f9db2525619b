/* The checks correspond to those in reconciler/workflow/pause.c and reconciler/autoscaling/. */
#include "api/admission/delivered/actions.h"

#include "api/admission/context.h"
#include "api/admission/deputy.h"
#include "api/admission/plugins/auth/access_key.h"
#include "lib/aws/task.h"
#include "model/events/put_events.h"
#include "model/kinds/site/placed.h"
#include "model/kinds/workflow/lookup.h"
#include "model/kinds/workflow/resource.h"
#include "model/object/secret.h"
#include "model/schema/registry.h"

#define STATES    "arn:aws:states:::"
#define ALL_NAMES TT_STR("")

struct checker {
    struct tt_admission *admission; /* borrowed */
    struct tt_str ns;
    struct tt_err *err;              /* may be NULL */
    delivered_has_rule_fn *has_rule; /* set only for workflows */
};

static struct checker checker_of(struct tt_admission *admission, yyjson_val *manifest,
                                 struct tt_err *err)
{
    return (struct checker){admission, tt_json_get_str(manifest, "metadata.namespace"), err, NULL};
}

/* Requires a permission on `resource`, which has the form PLURAL or PLURAL/SUBRESOURCE. */
static int require(const struct checker *checker, const char *verb, const char *group,
                   const char *resource, struct tt_str name)
{
    struct tt_rbac_request request = {.verb = tt_str_c(verb),
                                      .group = tt_str_c(group),
                                      .resource = tt_str_c(resource),
                                      .subresource = TT_STR(""),
                                      .ns = checker->ns,
                                      .name = name,
                                      .every_name = name.len == 0};
    ptrdiff_t slash = tt_str_find(request.resource, '/');
    if (slash >= 0) {
        request.subresource = tt_str_skip(request.resource, (size_t)slash + 1);
        request.resource.len = (size_t)slash;
    }
    return tt_admission_allows(checker->admission, &request)
               ? TT_OK
               : TT_FAIL(checker->err, TT_EFORBIDDEN, "it requires permission to %s %s in %.*s",
                         verb, resource, TT_STR_ARG(checker->ns));
}

/* ---- workflows ---- */

static bool is_expression(yyjson_val *value)
{
    return tt_str_find_str(tt_json_str_of(value), TT_STR("{%")) >= 0;
}

/* Reads a member of a payload template. Returns false if it may be computed at run time. */
static bool read_literal(yyjson_val *template, const char *name, yyjson_val **ret_value)
{
    yyjson_val *key, *value;
    size_t i, count;
    bool is_literal = yyjson_is_obj(template);
    yyjson_obj_foreach(template, i, count, key, value)
    {
        struct tt_str text = tt_json_str_of(key);
        is_literal &= !(tt_str_starts(text, tt_str_c(name)) && tt_str_ends(text, TT_STR(".$")));
    }
    *ret_value = yyjson_obj_get(template, name);
    return is_literal && !is_expression(*ret_value);
}

/* Authorizes the Secret that the member `field` of an HTTP task's input selects. */
static int authorize_connection(const struct checker *checker, yyjson_val *input, const char *field)
{
    yyjson_val *connection, *arn = NULL;
    if (!read_literal(input, field, &connection) ||
        (connection != NULL && !read_literal(connection, "ConnectionArn", &arn))) {
        return require(checker, "get", "", "secrets", ALL_NAMES);
    }
    struct tt_str name = tt_connection_secret(tt_json_str_of(arn));
    return name.len > 0 ? require(checker, "get", "", "secrets", name) : TT_OK;
}

static int authorize_events(const struct checker *checker, yyjson_val *input)
{
    yyjson_val *entries, *entry, *bus;
    size_t i, count;
    int r = read_literal(input, "Entries", &entries)
                ? TT_OK
                : require(checker, "create", TT_EVENTS_GROUP, "topics/publish", ALL_NAMES);
    yyjson_arr_foreach(entries, i, count, entry)
    {
        char name[TT_PUT_TOPIC_SIZE];
        struct tt_str topic =
            read_literal(entry, "EventBusName", &bus) ? tt_put_entry_topic(entry, name) : ALL_NAMES;
        if (r == TT_OK) {
            r = require(checker, "create", TT_EVENTS_GROUP, "topics/publish", topic);
        }
    }
    return r;
}

/* Rejects a task that writes an object whose content must be authorized. */
static int check_written_kind(const struct checker *checker, yyjson_val *input)
{
    const struct tt_kind *kind =
        tt_kinds_kind(checker->admission->kinds, tt_json_get_str(input, "apiVersion"),
                      tt_json_get_str(input, "kind"));
    return kind == NULL || !checker->has_rule(kind->group, kind->plural)
               ? TT_OK /* tt_authorize_definition rejects an unknown kind */
               : TT_FAIL(checker->err, TT_EFORBIDDEN,
                         "the hub cannot authorize the %.*s that its task writes at run time: run "
                         "it as a ServiceAccount",
                         TT_STR_ARG(kind->kind));
}

static int authorize_task(const struct checker *checker, yyjson_val *task, struct tt_str resource)
{
    yyjson_val *arguments = yyjson_obj_get(task, "Arguments");
    yyjson_val *input = arguments != NULL ? arguments : yyjson_obj_get(task, "Parameters");
    struct tt_str action = tt_object_task_action(resource);
    struct tt_aws_task aws;
    if (action.len > 0) {
        return tt_str_eq_c(action, "delete") ? TT_OK : check_written_kind(checker, input);
    }
    if (tt_str_starts(resource, TT_STR(STATES "states:startExecution"))) {
        return require(checker, "create", TT_WORKFLOW_GROUP, "executions", ALL_NAMES);
    }
    if (tt_str_starts(resource, TT_STR(STATES "events:putEvents"))) {
        return authorize_events(checker, input);
    }
    if (tt_str_starts(resource, TT_STR(STATES "http:invoke"))) {
        int r = authorize_connection(checker, input, "Authentication");
        return r == TT_OK ? authorize_connection(checker, input, "InvocationConfig") : r;
    }
    if (!tt_aws_task_parse(resource, &aws)) {
        return TT_OK;
    }
    /* The hub does not know which of the two AWSAccounts the site has. */
    int r = require(checker, "use", TT_WORKFLOW_GROUP, "awsaccounts", aws.service);
    return r == TT_OK ? require(checker, "use", TT_WORKFLOW_GROUP, "awsaccounts",
                                TT_STR(TT_DEFAULT_AWS_ACCOUNT))
                      : r;
}

/* Authorizes every task in `value`. The document depth limit bounds the recursion. */
static int authorize_tasks(const struct checker *checker, yyjson_val *value)
{
    yyjson_val *key, *item;
    size_t i, count;
    struct tt_str resource = tt_json_get_str(value, "Resource");
    int r = resource.len > 0 ? authorize_task(checker, value, resource) : TT_OK;
    yyjson_arr_foreach(value, i, count, item)
    {
        if (r == TT_OK) {
            r = authorize_tasks(checker, item);
        }
    }
    yyjson_obj_foreach(value, i, count, key, item)
    {
        if (r == TT_OK) {
            r = authorize_tasks(checker, item);
        }
    }
    return r;
}

int delivered_authorize_workflow(struct tt_admission *admission, yyjson_val *manifest,
                                 delivered_has_rule_fn *has_rule, struct tt_err *err)
{
    struct checker checker = checker_of(admission, manifest, err);
    checker.has_rule = has_rule;
    struct tt_str definition = tt_json_get_str(manifest, "spec.definition");
    yyjson_doc *doc = NULL;
    if (definition.len == 0) {
        return TT_OK; /* an Execution that runs as its StateMachine */
    }
    int r = tt_str_eq_c(tt_json_get_str(manifest, "kind"), "Execution")
                ? require(&checker, "create", TT_WORKFLOW_GROUP, "statemachines", ALL_NAMES)
                : TT_OK;
    if (r == TT_OK) {
        r = tt_authorize_definition(admission, checker.ns, definition, err);
    }
    if (r == TT_OK) {
        r = tt_json_read(admission->arena, definition, &doc, err);
    }
    return r == TT_OK ? authorize_tasks(&checker, yyjson_doc_get_root(doc)) : r;
}

/* ---- autoscaling ---- */

static bool may_scale(const struct checker *checker, const struct tt_kind *kind, struct tt_str name)
{
    bool is_allowed = false;
    for (unsigned i = 0; !is_allowed && i < 4; i++) {
        const struct tt_rbac_request request = {.verb = tt_str_c(i % 2 ? "patch" : "update"),
                                                .group = kind->group,
                                                .resource = kind->plural,
                                                .subresource = tt_str_c(i < 2 ? "scale" : ""),
                                                .ns = checker->ns,
                                                .name = name};
        is_allowed = tt_admission_allows(checker->admission, &request);
    }
    return is_allowed;
}

static int authorize_scale_target(const struct checker *checker, yyjson_val *target)
{
    const struct tt_kinds *kinds = checker->admission->kinds;
    struct tt_str group = tt_placed_group(tt_json_get_str(target, "apiVersion"));
    for (size_t i = 0; i < tt_kinds_count(kinds); i++) {
        const struct tt_kind *kind = tt_kinds_at(kinds, i);
        if (tt_str_eq(kind->group, group) &&
            tt_str_eq(kind->kind, tt_json_get_str(target, "kind")) &&
            may_scale(checker, kind, tt_json_get_str(target, "name"))) {
            return TT_OK;
        }
    }
    return TT_FAIL(checker->err, TT_EFORBIDDEN, "it requires permission to scale its target");
}

static int authorize_metric_source(const struct checker *checker, yyjson_val *spec)
{
    static const struct {
        const char *field, *verb, *group, *resource;
        bool is_named; /* only for the object that the field names */
    } needs[] = {
        {"workflow.activity", "list", TT_WORKFLOW_GROUP, "tasks", false},
        {"workflow.stateMachine", "list", TT_WORKFLOW_GROUP, "executions", false},
        {"pods", "get", "", "pods/proxy", false},
        {"http.service.name", "get", "", "services/proxy", true},
        {"http.secretRef.name", "get", "", "secrets", true},
        {"prometheus.service.name", "get", "", "services/proxy", true},
        {"prometheus.secretRef.name", "get", "", "secrets", true},
    };
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < sizeof needs / sizeof needs[0]; i++) {
        yyjson_val *value = tt_json_get(spec, needs[i].field);
        r = value != NULL ? require(checker, needs[i].verb, needs[i].group, needs[i].resource,
                                    needs[i].is_named ? tt_json_str_of(value) : ALL_NAMES)
                          : TT_OK;
    }
    return r;
}

int delivered_authorize_autoscaling(struct tt_admission *admission, yyjson_val *manifest,
                                    struct tt_err *err)
{
    const struct checker checker = checker_of(admission, manifest, err);
    return tt_str_eq_c(tt_json_get_str(manifest, "kind"), "MetricSource")
               ? authorize_metric_source(&checker, yyjson_obj_get(manifest, "spec"))
               : authorize_scale_target(&checker, tt_json_get(manifest, "spec.scaleTargetRef"));
}

/* ---- credentials ---- */

int delivered_authorize_secret(struct tt_admission *admission, yyjson_val *manifest,
                               struct tt_err *err)
{
    const struct checker checker = checker_of(admission, manifest, err);
    struct tt_str type = tt_json_get_str(manifest, "type");
    return tt_str_eq_c(type, TT_TOKEN_SECRET_TYPE) || tt_str_eq_c(type, TT_ACCESS_KEY_TYPE)
               ? require(&checker, "create", "", "serviceaccounts/token", ALL_NAMES)
               : TT_OK;
}
