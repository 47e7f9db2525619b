/* Resolves the target of a Subscription in each pass, with the permissions of its identity. A
 * Subscription whose target is missing or forbidden waits and loses no event. */
#include "model/lookup/item.h"
#include "reconciler/events/delivery.h"

#include <inttypes.h>

#include "api/admission/plugins/events/subscription.h"
#include "base/duration.h"
#include "base/egress.h"
#include "base/siphash.h"
#include "lib/json/build.h"
#include "model/kinds/workflow/lookup.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/engine/pass_derive.h"

enum { BLOCKED_RETRY_MS = 1000, CA_SIZE_MAX = 64 << 10, NAME_PREFIX_SIZE = 32 };

uint64_t delivery_duration_ms(const struct delivery *delivery, const char *field)
{
    int64_t ns = 0;
    return tt_duration_parse(tt_view_str(delivery->view, field), &ns) ? (uint64_t)ns / 1000000
                                                                      : 1000;
}

static int block(struct delivery *delivery, const char *reason, const char *message)
{
    delivery->blocked = reason;
    delivery->blocked_message = tt_str_c(message);
    tt_pass_requeue_after(delivery->pass, BLOCKED_RETRY_MS);
    return TT_OK;
}

static int block_missing(struct delivery *delivery, const char *reason, const char *kind,
                         struct tt_str name)
{
    return block(delivery, reason,
                 tt_arena_printf(delivery->pass->arena, "%s \"%.*s\" does not exist", kind,
                                 TT_STR_ARG(name)));
}

static struct tt_str secret_value(struct tt_arena *arena, const struct tt_view *secret,
                                  const char *key)
{
    struct tt_str text = tt_json_str_of(yyjson_obj_get(tt_json_get(secret->root, "data"), key));
    char *bytes = text.len > 0 ? tt_arena_alloc(arena, text.len) : NULL;
    ptrdiff_t size = bytes != NULL ? tt_base64_decode(text, bytes, text.len) : -1;
    return size > 0 ? tt_str(bytes, (size_t)size) : TT_STR("");
}

static int load_credentials(struct delivery *delivery, struct tt_str name, struct tt_err *err)
{
    struct tt_web_request *web = &delivery->endpoint.web;
    struct tt_arena *arena = delivery->pass->arena;
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"), delivery->view->ref.ns, name};
    struct tt_view secret = {.item = NULL};
    bool is_signed = web->scope.len > 0;
    int r = name.len > 0 ? tt_pass_get(delivery->pass, &ref, &secret, err) : TT_OK;
    if (r != TT_OK || (name.len == 0 && !is_signed)) {
        return r;
    }
    web->ca_pem = secret_value(arena, &secret, "ca.crt");
    web->user = secret_value(arena, &secret, is_signed ? "accessKeyId" : "username");
    enum tt_web_auth auth = is_signed           ? TT_WEB_AUTH_SIGV4
                            : web->user.len > 0 ? TT_WEB_AUTH_BASIC
                                                : TT_WEB_AUTH_BEARER;
    static const char *const keys[] = {[TT_WEB_AUTH_BEARER] = "token",
                                       [TT_WEB_AUTH_BASIC] = "password",
                                       [TT_WEB_AUTH_SIGV4] = "secretAccessKey"};
    web->secret = secret_value(arena, &secret, keys[auth]);
    web->auth = web->secret.len > 0 ? auth : TT_WEB_AUTH_NONE;
    bool is_usable = web->secret.len > 0 || (web->ca_pem.len > 0 && auth == TT_WEB_AUTH_BEARER);
    return is_usable && web->ca_pem.len <= CA_SIZE_MAX
               ? TT_OK
               : block(
                     delivery, "SecretNotFound",
                     tt_arena_printf(arena,
                                     "cannot find a Secret \"%.*s\" with the key %s and a ca.crt, "
                                     "if any, of at most %d KiB",
                                     TT_STR_ARG(name), keys[auth], CA_SIZE_MAX >> 10));
}

static int resolve_url(struct delivery *delivery, struct tt_str url, struct tt_str secret,
                       const char *egress_hosts, struct tt_err *err)
{
    delivery->endpoint.web.url = url;
    delivery->endpoint.web.allows_plain = tt_egress_is_plain(url);
    if (tt_egress_allows(url, egress_hosts)) {
        return load_credentials(delivery, secret, err);
    }
    return block(delivery, "EgressDenied",
                 tt_arena_printf(delivery->pass->arena,
                                 "calls to %s%.*s are not allowed: add the host to the servers' "
                                 "--egress option",
                                 tt_egress_is_plain(url) ? "http://" : "https://",
                                 TT_STR_ARG(tt_egress_host(url))));
}

static int resolve_function(struct delivery *delivery, struct tt_str name, const char *egress_hosts,
                            struct tt_err *err)
{
    struct tt_arena *arena = delivery->pass->arena;
    const struct tt_object_ref ref = {TT_STR(TT_WORKFLOW_GROUP), TT_STR("functions"),
                                      delivery->view->ref.ns, name};
    struct tt_view function;
    int r = tt_pass_get(delivery->pass, &ref, &function, err);
    if (r != TT_OK || function.item == NULL) {
        return r != TT_OK ? r : block_missing(delivery, "TargetNotFound", "Function", name);
    }
    struct tt_str url = tt_view_str(&function, "spec.endpoint");
    struct tt_str region = tt_view_str(&function, "spec.region");
    if (tt_str_find(tt_str_skip(url, sizeof "https://" - 1), '/') < 0) {
        url = tt_str_c(tt_arena_printf(arena, "%.*s/2015-03-31/functions/%.*s/invocations",
                                       TT_STR_ARG(url), TT_STR_ARG(name)));
    }
    if (region.len > 0) {
        delivery->endpoint.web.scope =
            tt_str_c(tt_arena_printf(arena, "aws:amz:%.*s:lambda", TT_STR_ARG(region)));
    }
    delivery->endpoint.is_function = true;
    return resolve_url(delivery, url, tt_view_str(&function, "spec.secret"), egress_hosts, err);
}

static bool exists(const struct delivery *delivery, const struct tt_object_ref *ref)
{
    return tt_object_item(delivery->pass->version, ref) != NULL;
}

/* Blocks the delivery unless the object `ref` exists. */
static int require(struct delivery *delivery, const char *kind, const struct tt_object_ref *ref)
{
    return exists(delivery, ref) ? TT_OK
                                 : block_missing(delivery, "TargetNotFound", kind, ref->name);
}

static int resolve_target(struct delivery *delivery, const char *egress_hosts, struct tt_err *err)
{
    yyjson_val *target = tt_json_get(delivery->view->root, "spec.target");
    struct tt_str ns = delivery->view->ref.ns, name;
    if (yyjson_is_true(yyjson_obj_get(target, "pull"))) {
        delivery->kind = TARGET_PULL;
        return TT_OK;
    }
    if ((name = tt_json_get_str(target, "workflow.stateMachine")).len > 0) {
        const struct tt_object_ref ref = tt_workflow_machine(delivery->pass->arena, ns, name, 0);
        delivery->kind = TARGET_WORKFLOW;
        return require(delivery, "StateMachine", &ref);
    }
    if ((name = tt_json_get_str(target, "topic.name")).len > 0) {
        delivery->kind = TARGET_TOPIC;
        int r = tt_topic_find(delivery->pass->version, ns, name, &delivery->next_topic, NULL);
        delivery->next_topic.is_forwarded_to = true;
        return r == TT_OK ? TT_OK : block_missing(delivery, "TargetNotFound", "Topic", name);
    }
    delivery->kind = TARGET_HTTP;
    delivery->endpoint = (struct sender_endpoint){
        .ns = ns,
        .service = tt_json_get_str(target, "service.name"),
        .path = tt_json_get_str(target, "service.path"),
        .port = (uint16_t)tt_json_get_i64(target, "service.port", 80),
        .web.timeout_ms = (uint32_t)delivery_duration_ms(delivery, "spec.delivery.timeout")};
    if (delivery->endpoint.service.len > 0) {
        const struct tt_object_ref ref = {TT_STR(""), TT_STR("services"), ns,
                                          delivery->endpoint.service};
        return require(delivery, "Service", &ref);
    }
    name = tt_json_get_str(target, "function.name");
    return name.len > 0 ? resolve_function(delivery, name, egress_hosts, err)
                        : resolve_url(delivery, tt_json_get_str(target, "http.url"),
                                      tt_json_get_str(target, "http.secret"), egress_hosts, err);
}

int delivery_resolve(struct delivery *delivery, struct tt_rbac **rbac, const char *egress_hosts,
                     struct tt_err *err)
{
    const struct tt_view *view = delivery->view;
    struct tt_identity *identity = &delivery->identity;
    struct tt_err cause;
    tt_err_init(&cause);
    int r = tt_pass_identity(delivery->pass, rbac, view->ref.ns, view->root, identity, &cause);
    if (r == TT_OK && identity->is_restricted) {
        r = tt_authorize_subscription(&identity->admission, view->ref.ns,
                                      yyjson_obj_get(view->root, "spec"), &cause);
    }
    if (r != TT_OK) {
        return block(delivery, TT_REASON_PAUSED,
                     tt_pass_pause(delivery->pass, identity, &cause).ptr);
    }
    delivery->pass->deputy = identity->deputy;
    /* A request whose progress is rejected at the ceiling would be repeated. */
    if (tt_pass_exceeds_hard_limit(delivery->pass)) {
        return block(delivery, "StoreLimitExceeded",
                     "the namespace is far above its share of the store: delete objects");
    }
    if (delivery->subscription.lanes[TT_LANE_TOPIC].item == NULL) {
        return block_missing(delivery, "TopicNotFound", "Topic", tt_view_str(view, "spec.topic"));
    }
    r = tt_event_filter_compile(delivery->pass->arena, view->root, &delivery->filter, err);
    return r == TT_OK ? resolve_target(delivery, egress_hosts, err) : r;
}

static bool annotate(yyjson_mut_doc *doc, yyjson_mut_val *annotations, const char *name,
                     struct tt_str value)
{
    return tt_json_put_str(doc, annotations, tt_str_c(name), value);
}

/* A record with a derived ID may be published again at another offset after a restore. Any other
 * record is identified by its position, and by its time and ID because a restore reuses offsets.
 * Backups outlive releases, so this function must not change. */
uint64_t delivery_id(const struct delivery *delivery, const struct tt_candidate *candidate)
{
    const struct tt_stream_record *record = &candidate->record;
    uint64_t key[2] = {record->id,
                       candidate->is_replay ? delivery->subscriber->progress.replay_count : 0};
    key[0] = tt_siphash(key, tt_view_uid(delivery->view));
    if (record->id != tt_event_derived_id(record->id)) {
        key[1] = record->offset;
        key[0] = tt_siphash(key, tt_str_c(delivery->subscription.lanes[candidate->lane].stream));
        key[1] = record->time_ms;
    }
    return tt_event_derived_id(tt_siphash(key, tt_json_mut_get_text(candidate->event, "id")));
}

static struct tt_str execution_name(const struct delivery *delivery, uint64_t id)
{
    return tt_str_c(
        tt_arena_printf(delivery->pass->arena, "%.*s-%016" PRIx64,
                        TT_STR_ARG(tt_str_head(delivery->view->ref.name, NAME_PREFIX_SIZE)), id));
}

/* The uid is derived from the name, so two Executions never share one. A name that is taken is
 * replaced by a random one: the transaction ensures that an event starts only one Execution. */
int delivery_start_execution(struct delivery *delivery, const struct tt_candidate *candidate,
                             struct tt_err *err)
{
    struct tt_pass *pass = delivery->pass;
    const struct tt_view *view = delivery->view;
    struct tt_object_ref ref = {TT_STR(TT_WORKFLOW_GROUP), TT_STR("executions"), view->ref.ns,
                                execution_name(delivery, delivery_id(delivery, candidate))};
    if (exists(delivery, &ref)) {
        ref.name = execution_name(delivery, tt_rng_u64(&pass->rng));
    }
    char hops[TT_U64_DIGITS_MAX];
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    const char *seed = tt_arena_printf(pass->arena, "%.*s\n%.*s", TT_STR_ARG(tt_view_uid(view)),
                                       TT_STR_ARG(ref.name));
    yyjson_mut_val *labels = yyjson_mut_obj(doc), *annotations = yyjson_mut_obj(doc);
    bool ok =
        ref.name.len > 0 && seed != NULL &&
        annotate(doc, labels, TT_EVENTS_GROUP "/subscription", view->ref.name) &&
        annotate(doc, annotations, TT_EVENTS_GROUP "/id",
                 tt_json_mut_get_text(candidate->event, "id")) &&
        annotate(doc, annotations, TT_EVENT_HOPS_ANNOTATION,
                 tt_str(hops, tt_u64_digits((uint64_t)tt_event_hops(candidate->event), hops)));
    yyjson_mut_val *root =
        ok ? TT_JSON_BUILD(doc,
                           "{metadata: {name: %, labels: %, annotations: %}, "
                           "spec: {stateMachine: %, input: %}}",
                           TT_IN(ref.name), TT_IN(labels), TT_IN(annotations),
                           TT_IN(tt_view_str(view, "spec.target.workflow.stateMachine")),
                           TT_IN(tt_json_copy(doc, candidate->envelope)))
           : NULL;
    if (root == NULL) {
        return TT_FAIL(err, TT_EBUSY, "the pass is full");
    }
    yyjson_mut_doc_set_root(doc, root);
    return tt_pass_create_derived(pass, tt_pass_kind(pass, &ref), ref.ns, doc, tt_str_c(seed), err);
}
