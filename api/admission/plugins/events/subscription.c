/* Authorizes writes of Subscriptions, records their authors, and fixes the offset at which a new
 * one starts, so that it receives every event published after its creation. Failure: 403 names the
 * missing permission. */
#include "api/admission/plugins/events/subscription.h"

#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "lib/json/find.h"
#include "model/events/topic.h"
#include "model/kinds/workflow/lookup.h"

/* A permission that a field of the spec requires if it is set. */
struct need {
    const char *field, *verb, *group, *resource, *subresource;
    bool is_named; /* only for the object that the field names */
};
static const struct need publish_need = {"target.topic.name", "create", TT_EVENTS_GROUP, "topics",
                                         "publish",           true};
static const struct need *const needs[] = {
    &(const struct need){"topic", "get", TT_EVENTS_GROUP, "topics", "events", true},
    &publish_need,
    &(const struct need){"target.workflow.stateMachine", "create", TT_WORKFLOW_GROUP, "executions",
                         "", false},
    &(const struct need){"target.service.name", "create", "", "services", "proxy", true},
    &(const struct need){"target.http.secret", "get", "", "secrets", "", true},
    /* Users otherwise invoke a Function, with its Secret, only through a StateMachine. */
    &(const struct need){"target.function.name", "create", TT_WORKFLOW_GROUP, "statemachines", "",
                         false},
};

static int require(struct tt_admission *admission, const struct need *need, struct tt_str ns,
                   struct tt_str name, struct tt_err *err)
{
    name = need->is_named ? name : TT_STR("");
    const struct tt_rbac_request request = {.verb = tt_str_c(need->verb),
                                            .group = tt_str_c(need->group),
                                            .resource = tt_str_c(need->resource),
                                            .subresource = tt_str_c(need->subresource),
                                            .ns = ns,
                                            .name = name,
                                            .every_name = name.len == 0};
    if (admission->subject == NULL || tt_admission_allows(admission, &request)) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EFORBIDDEN, "permission to %s %s%s%s%s%.*s is required", need->verb,
                   need->resource, need->subresource[0] ? "/" : "", need->subresource,
                   name.len > 0 ? " of " : "", TT_STR_ARG(name));
}

int tt_authorize_publish(struct tt_admission *admission, struct tt_str ns, struct tt_str topic,
                         struct tt_err *err)
{
    return require(admission, &publish_need, ns, topic, err);
}

int tt_authorize_subscription(struct tt_admission *admission, struct tt_str ns, yyjson_val *spec,
                              struct tt_err *err)
{
    for (size_t i = 0; i < sizeof needs / sizeof needs[0]; i++) {
        struct tt_str name = tt_json_get_str(spec, needs[i]->field);
        int r = name.len > 0 ? require(admission, needs[i], ns, name, err) : TT_OK;
        if (r != TT_OK) {
            return TT_WRAP(err, r, "spec.%s", needs[i]->field);
        }
    }
    return TT_OK;
}

static int authorize(struct tt_admission *admission, const struct tt_object *subscription,
                     struct tt_err *err)
{
    yyjson_val *root = admission_freeze(admission, subscription->root);
    return root != NULL ? tt_authorize_subscription(admission, tt_object_namespace(subscription),
                                                    yyjson_obj_get(root, "spec"), err)
                        : TT_TOO_LARGE(err, "the request");
}

static int subscription_create(struct tt_admission *admission, struct tt_object *subscription,
                               struct tt_err *err)
{
    yyjson_mut_doc *doc = subscription->doc;
    yyjson_mut_val *root = subscription->root;
    struct tt_topic topic;
    if (tt_str_eq_c(tt_json_mut_get_str(root, "spec.startFrom"), "Earliest") ||
        tt_topic_find(admission->version, tt_object_namespace(subscription),
                      tt_json_mut_get_text(root, "spec.topic"), &topic, NULL) != TT_OK) {
        return admission_authorize_author(admission, subscription, authorize, err);
    }
    uint64_t offset = tt_stream_info(admission->version, tt_str_c(topic.stream)).next;
    struct tt_str uid =
        tt_json_find_str(topic.item->value.bytes, TT_STR("metadata"), TT_STR("uid"));
    return tt_json_set_str(doc, root, "status.topicUID", uid) &&
                   tt_json_set(doc, root, "status.startOffset", yyjson_mut_uint(doc, offset))
               ? admission_authorize_author(admission, subscription, authorize, err)
               : TT_TOO_LARGE(err, "the request");
}

static int subscription_update(struct tt_admission *admission, struct tt_object *subscription,
                               const struct tt_object *old, struct tt_err *err)
{
    return admission_keeps_author(admission, subscription, old)
               ? TT_OK
               : admission_authorize_author(admission, subscription, authorize, err);
}

const struct tt_admission_plugin admission_subscription_plugin = {
    .name = "Subscription",
    .resources = {ADMISSION_RESOURCE(TT_EVENTS_GROUP, "subscriptions")},
    .on_create = subscription_create,
    .on_update = subscription_update,
};
