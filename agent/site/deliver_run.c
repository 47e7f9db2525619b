/* A run reads the local object, decides, writes or deletes the object, and reports the status to
 * the hub if it changed. With a cached object it tries a replace first, and falls back to reading.
 *
 * A write carries the resourceVersion that it was based on, and a deletion also the UID, so a
 * concurrent change causes a retry. A rejection (missing permission, invalid object) is reported to
 * the hub with its reason. A missing namespace is created if the site allows it, and never
 * deleted. A Job whose immutable template has changed is deleted once a dry run has accepted its
 * replacement, which the next run creates.
 *
 * A step of a run lasts from its start or a response until the next request or its end, and is
 * charged to the object's namespace. A run beyond the namespace's share ends before it merges. */
#include "agent/site/deliver_run.h"

#include "agent/request.h"
#include "agent/site/deliver_decide.h"
#include "agent/site/exposure.h"
#include "agent/site/response.h"
#include "agent/site/run.h"
#include "base/elide.h"
#include "base/json.h"
#include "base/log.h"
#include "model/kinds/site/generation.h"
#include "model/kinds/site/placed.h"
#include "model/kinds/site/tenants.h"
#include "model/object/autoscaled.h"
#include "model/object/condition.h"
#include "model/object/placeholder.h"
#include "model/object/renames.h"
#include "model/patch/three_way.h"
#include "model/schema/format.h"

#define AGENT_NAMESPACE "tutti-site" /* as tuttictl site join creates it */
enum { ARENA_CHUNK = 32 << 10, ARENA_MAX = 32 << 20 };

static yyjson_val *parse(const struct run *run, struct tt_str text)
{
    return response_parse(run->arena, text);
}

/* ---- writing ---- */

static void discover(struct run *run);
static void read_object(struct run *run);
static void read_status(struct run *run, struct tt_str live);
static void delete_object(struct run *run, struct tt_str live);

/* Caches the object if its kind has no status. Secrets are never cached, to limit their copies. */
static void cache_object(struct run *run, struct tt_str object)
{
    tt_buf_reset(run->order.live);
    if (run->readiness == TT_PLACED_APPLIED && !run_is_kind(run, "", "secrets")) {
        tt_buf_str(run->order.live, object);
    }
    if (!tt_buf_ok(run->order.live)) {
        tt_buf_reset(run->order.live); /* too large to cache */
    }
}

static void namespace_created(void *ctx, int status, struct tt_str response,
                              const struct tt_err *err)
{
    struct run *run = ctx;
    (void)response; /* unused */
    if (err != NULL && run_is_rejection(status, err)) {
        run_reject_with_hint(run,
                             "the namespace does not exist at the site, and the site agent cannot "
                             "create it; create it there",
                             err);
    } else if (status == 409 || run_check_response(run, status, err)) {
        read_object(run);
    }
}

/* Creates the namespace, given the discovery response for a group that only tutti serves. A tutti
 * site has a default Pod Security level, whereas Kubernetes would allow privileged pods. */
static void site_identified(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    static const struct tt_api_resource namespaces = {"", "v1", "namespaces"};
    struct run *run = ctx;
    if (err != NULL ? status != 403 && status != 404 : !response_is_tutti(run->arena, response)) {
        run_end(run, DELIVER_RETRY);
        return;
    }
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&body, RUN_BODY_MAX);
    tt_buf_printf(&body, /* `check` has validated the name */
                  "{\"apiVersion\":\"v1\",\"kind\":\"Namespace\","
                  "\"metadata\":{\"name\":\"%.*s\",\"labels\":{%s}}}",
                  TT_STR_ARG(run->ns),
                  err != NULL ? "\"pod-security.kubernetes.io/enforce\":\"baseline\"" : "");
    const struct request request = {.method = "POST",
                                    .resource = &namespaces,
                                    .body = tt_buf_view(&body),
                                    .done = namespace_created,
                                    .ctx = run};
    run->has_new_namespace = true;
    run_send(run, run->order.config->local, &request);
}

static void create_namespace(struct run *run)
{
    const struct request request = {
        .method = "GET", .path = TT_STR(RESPONSE_TUTTI_PATH), .done = site_identified, .ctx = run};
    run_send(run, run->order.config->local, &request);
}

static void reject_as_not_served(struct run *run)
{
    yyjson_val *object = tt_json_get(run->delivery, "spec.object");
    const char *why = tt_arena_printf(run->arena, "the site does not serve %.*s in %.*s: %s",
                                      TT_STR_ARG(tt_json_get_str(object, "kind")),
                                      TT_STR_ARG(tt_json_get_str(object, "apiVersion")),
                                      run_is_kind(run, "infra.tutti.dev", "stacks")
                                          ? "set spec.expandStacks in the Placement"
                                          : "install its CustomResourceDefinition there");
    run_reject(run, why != NULL ? why : "the site does not serve this kind");
}

/* Handles a 404 for a creation, which means that the namespace or the kind is missing. */
static void handle_not_found(struct run *run, struct tt_str response, const struct tt_err *err)
{
    if (!response_is_not_found(run->arena, 404, response)) {
        discover(run);
    } else if (strstr(tt_err_cause(err), "namespaces \"") == NULL) {
        reject_as_not_served(run);
    } else if (run->has_new_namespace) {
        run_end(run, DELIVER_RETRY);
    } else {
        create_namespace(run);
    }
}

/* Handles a successful write. The site may have restored its own defaults, which makes the write a
 * no-op rather than a repair. */
static void handle_written(struct run *run, struct tt_str response)
{
    static const char version[] = "metadata.resourceVersion";
    cache_object(run, response);
    run_set_annotation_rejection(run, NULL);
    if (run->is_new || !tt_str_eq(tt_json_get_str(parse(run, response), version),
                                  tt_json_get_str(parse(run, run->live), version))) {
        tt_contention_repeat(run->order.contention, tt_clock_ms(run->order.config->clock));
    }
    if (yyjson_is_true(tt_json_get(run->delivery, "spec.remove"))) {
        run_end(run, DELIVER_RETRY); /* the next run deletes the object */
        return;
    }
    read_status(run, response);
    run_report(run, "Applied");
}

/* Reports whether the pod template differs from the one that was last applied. */
static bool has_new_template(const struct run *run)
{
    yyjson_val *annotations = tt_json_get(parse(run, run->live), "metadata.annotations");
    yyjson_val *last = parse(run, tt_json_str_of(yyjson_obj_get(annotations, TT_LAST_APPLIED)));
    yyjson_mut_doc *doc = tt_json_new(run->arena);
    /* yyjson_equals would take quadratic time for members in a different order. */
    yyjson_mut_val *before = yyjson_val_mut_copy(doc, tt_json_get(last, "spec.template"));
    yyjson_mut_val *desired =
        yyjson_val_mut_copy(doc, tt_json_get(run->delivery, "spec.object.spec.template"));
    return before != NULL && desired != NULL && !tt_json_equal(before, desired);
}

/* Deletes the Job unless the site rejects its replacement. A server reports the name conflict only
 * after validation and admission, and the deletion frees the Job's quota. */
static void replacement_checked(void *ctx, int status, struct tt_str response,
                                const struct tt_err *err)
{
    struct run *run = ctx;
    (void)response; /* unused */
    if (status == 409 || (status == 403 && strstr(tt_err_cause(err), "exceeded quota") != NULL) ||
        run_check_response(run, status, err)) {
        delete_object(run, run->live);
    }
}

/* Creates the desired Job in a dry run. */
static void check_replacement(struct run *run)
{
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&path, RUN_MESSAGE_MAX);
    tt_buf_init(&body, RUN_BODY_MAX);
    tt_json_write(&body, tt_json_get(run->delivery, "spec.object"));
    tt_api_path(&path, &run->resource, run->ns, TT_STR_NONE, TT_STR_NONE, TT_STR("dryRun=All"));
    const struct request request = {.method = "POST",
                                    .path = tt_buf_view(&path),
                                    .body = tt_buf_view(&body),
                                    .done = replacement_checked,
                                    .ctx = run};
    run_send(run, run->order.config->local, &request);
}

static void written(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct run *run = ctx;
    if (err == NULL && !response_is_object(run->arena, response)) {
        run_retry_unexpected(run, status);
    } else if (err == NULL) {
        handle_written(run, response);
    } else if (run->is_cached && (status == 404 || status == 409)) {
        read_object(run);
    } else if (status == 404 && run->is_new) {
        handle_not_found(run, response, err);
    } else if (status == 422 && !run->is_new && !run->is_annotating &&
               run_is_kind(run, "batch", "jobs") && has_new_template(run)) {
        check_replacement(run);
    } else {
        (void)run_check_response(run, status, err); /* ends the run */
    }
}

static void deleted(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct run *run = ctx;
    (void)response; /* unused */
    if (run_check_response(run, status, err)) {
        run_end(run, DELIVER_RETRY); /* deletion may take time; the next run confirms it */
    }
}

static struct request request_of(struct run *run, const char *method)
{
    return (struct request){.method = method,
                            .resource = &run->resource,
                            .namespace = run->ns,
                            .name = run->name,
                            .ctx = run};
}

static void write_object(struct run *run)
{
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&body, RUN_BODY_MAX);
    tt_renames_convert(run->body, TT_SPELLING_STORED); /* the previous release accepts it too */
    tt_json_mut_write(&body, run->body);
    struct request request = request_of(run, run->is_new ? "POST" : "PUT");
    request.name = run->is_new ? TT_STR_NONE : run->name;
    request.body = tt_buf_view(&body);
    request.scope = tt_delivery_scope(run->delivery);
    request.done = written;
    if (tt_buf_ok(&body)) {
        run_send(run, run->order.config->local, &request);
    } else {
        run_reject(run, "the object is too large");
    }
}

static void delete_object(struct run *run, struct tt_str live)
{
    struct tt_json_writer json;
    yyjson_doc *doc = NULL;
    TT_AUTO_BUF struct tt_buf body = {0};
    if (tt_json_read(run->arena, live, &doc, NULL) != TT_OK) {
        run_reject(run, "failed to parse the object at the site");
        return;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    tt_buf_init(&body, RUN_BODY_MAX);
    tt_json_begin(&json, &body);
    tt_json_object(&json, NULL);
    tt_json_c(&json, "propagationPolicy", "Background"); /* a Job orphans its pods by default */
    tt_json_object(&json, "preconditions");
    tt_json_str(&json, "uid", tt_json_get_str(root, "metadata.uid"));
    tt_json_str(&json, "resourceVersion", tt_json_get_str(root, "metadata.resourceVersion"));
    tt_json_object_end(&json);
    tt_json_object_end(&json);
    struct request request = request_of(run, "DELETE");
    request.body = tt_buf_view(&body);
    request.scope = tt_delivery_scope(run->delivery);
    request.done = deleted;
    run_send(run, run->order.config->local, &request);
}

/* ---- reading and deciding ---- */

#define BOUND_ROLE_ADVICE                                                                          \
    "in a namespace with tenants, a RoleBinding requires a Role that the hub owns: deliver the "   \
    "Role under a name that the site does not use, or create the RoleBinding at the site"

static void role_read(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct run *run = ctx;
    bool is_missing = response_is_not_found(run->arena, status, response);
    if (is_missing && run->order.is_recent) {
        run_end(run, DELIVER_RETRY);
    } else if (is_missing) {
        run_reject(run, "its Role does not exist at the site; " BOUND_ROLE_ADVICE);
    } else if (err != NULL) {
        (void)run_check_response(run, status, err); /* ends the run */
    } else if (!response_is_object(run->arena, response)) {
        run_retry_unexpected(run, status);
    } else if (!tt_str_eq_c(tt_placed_by(parse(run, response)), run->order.config->owner)) {
        run_reject(run, "its Role at the site is not owned by the hub; " BOUND_ROLE_ADVICE);
    } else {
        write_object(run);
    }
}

/* Reports whether the RoleBinding's subjects are among those at the site, in the same order. */
static bool adds_no_subject(const struct run *run)
{
    yyjson_arr_iter bound = yyjson_arr_iter_with(yyjson_obj_get(parse(run, run->live), "subjects"));
    yyjson_mut_arr_iter next = yyjson_mut_arr_iter_with(yyjson_mut_obj_get(run->body, "subjects"));
    yyjson_mut_val *subject = yyjson_mut_arr_iter_next(&next);
    for (yyjson_val *found; subject != NULL && (found = yyjson_arr_iter_next(&bound)) != NULL;) {
        subject = tt_json_same(subject, found) ? yyjson_mut_arr_iter_next(&next) : subject;
    }
    return !run->is_new && subject == NULL;
}

/* Writes run->body if the restrictions on tenants allow it. The hub has authorized a RoleBinding
 * against its own Role, so the site's Role of that name must come from the hub (ADR 0892). */
static void check_and_write(struct run *run)
{
    static const struct tt_api_resource roles = {"rbac.authorization.k8s.io", "v1", "roles"};
    if (!tt_delivery_has_tenants(run->delivery) || run->is_annotating ||
        !run_is_kind(run, roles.group, "rolebindings") ||
        !tt_str_eq_c(tt_json_mut_get_str(run->body, "roleRef.kind"), "Role") ||
        adds_no_subject(run)) {
        exposure_check(run, write_object);
        return;
    }
    const struct request request = {.method = "GET",
                                    .resource = &roles,
                                    .namespace = run->ns,
                                    .name = tt_json_mut_get_str(run->body, "roleRef.name"),
                                    .accept = REQUEST_ACCEPT_METADATA ",application/json",
                                    .done = role_read,
                                    .ctx = run};
    if (request.name.len == 0 || format_path_segment(request.name) != NULL) {
        run_reject(run, "roleRef.name is not a valid name");
    } else {
        run_send(run, run->order.config->local, &request);
    }
}

/* Writes the object, unless a writer at the site keeps reverting it and a backoff is running. */
static void restore_object(struct run *run, bool is_new, yyjson_mut_val *object)
{
    if (tt_contention_wait_ms(run->order.contention, tt_clock_ms(run->order.config->clock)) == 0) {
        run->is_new = is_new;
        run->body = object;
        check_and_write(run);
        return;
    }
    if (run->is_annotating) {
        run_reject(run, "another writer at the site keeps changing the object");
        return;
    }
    (void)snprintf(run->message, sizeof run->message,
                   "repairs are backing off: another writer at the site keeps %s the object",
                   is_new ? "deleting" : "changing");
    run->is_settled = false;
    run_report(run, "Applied");
}

/* Reports a state other than Refused, which would fail over a healthy workload. */
static void hold(struct run *run)
{
    const char *to_keep = yyjson_is_true(tt_json_get(run->delivery, "spec.remove"))
                              ? "remove its annotation " TT_PLACED_BY " at the site"
                              : "apply the site's version to the hub";
    (void)snprintf(run->message, sizeof run->message, /* fits */
                   "the hub has no record of the version that the site runs, and the hub's "
                   "change may delete data. To keep the object as it is, %s. To accept the change, "
                   "remove its annotation " TT_APPLIED_GENERATION_ANNOTATION " at the site",
                   to_keep);
    run->is_settled = false;
    run_mark_tenants(run);
    run_report(run, "Held");
}

static void act(struct run *run, enum deliver_action action, struct tt_str live,
                yyjson_mut_val *body)
{
    if (run->is_cached && action != DELIVER_REPLACE) {
        read_object(run);
        return;
    }
    switch (action) {
    case DELIVER_NOTHING:
        run_set_annotation_rejection(run, NULL);
        run_mark_tenants(run);
        run_report(run, "Applied");
        break;
    case DELIVER_CREATE:
    case DELIVER_REPLACE:
    case DELIVER_ANNOTATE:
        run->is_annotating = action == DELIVER_ANNOTATE;
        run->live = tt_str_c(live.len > 0 ? tt_arena_strndup(run->arena, live.ptr, live.len) : "");
        restore_object(run, action == DELIVER_CREATE, body);
        break;
    case DELIVER_DELETE:
        delete_object(run, live);
        break;
    case DELIVER_REMOVED:
        run_report(run, "Removed");
        break;
    case DELIVER_HOLD:
        hold(run);
        break;
    case DELIVER_NOT_OWNED:
        run_reject(run, "an object with this name exists at the site and is not owned by the hub");
        break;
    }
}

static void read_status(struct run *run, struct tt_str live)
{
    yyjson_val *root = parse(run, live);
    if (root == NULL) {
        return;
    }
    if (run->readiness == TT_PLACED_APPLIED) {
        run->is_settled = tt_json_get(root, "metadata.deletionTimestamp") == NULL;
        (void)snprintf(run->health, sizeof run->health, "%s", /* fits */
                       run->is_settled ? "" : "is being deleted");
        return;
    }
    char missing[TT_MISSING_SIZE];
    run->order.watch(run->order.ctx, &run->resource, run->ns);
    run->replicas = tt_json_get_i64(root, "status.replicas", 0);
    run->is_autoscaled = tt_autoscaler_of(root).len > 0;
    run->ready = tt_json_get_i64(root, "status.readyReplicas", 0);
    run->is_settled = deliver_is_ready(root, missing);
    /* `missing` may end in the middle of a character. */
    (void)snprintf(run->health, sizeof run->health, "%.*s",
                   TT_STR_ARG(tt_utf8_head(tt_str_c(missing), sizeof missing - 5)));
    /* Report ReplicaFailure (e.g. a quota); otherwise the hub would only see missing pods. */
    struct tt_str failure =
        tt_json_get_str(tt_condition_with_status(root, "ReplicaFailure", "True"), "message");
    (void)tt_elide(failure, run->message, sizeof run->message);
}

/* Computes and executes the action. `live` is the local object, or empty if it does not exist. */
static void decide(struct run *run, struct tt_str live)
{
    if (tt_cpu_share_wait_ms(run->order.cpu, run->order.account, 0,
                             tt_clock_ms(run->order.config->clock)) > 0) {
        run_end(run, DELIVER_RETRY);
        return;
    }
    struct tt_err local_err;
    tt_err_init(&local_err);
    const struct deliver_input input = {
        .arena = run->arena,
        .kinds = run->order.kinds,
        .kind = run->kind,
        .owner = tt_str_c(run->order.config->owner),
        .desired = tt_json_get(run->delivery, "spec.object"),
        .local_fields = tt_json_get(run->delivery, "spec.local"),
        .live = live,
        .delivery_uid = tt_json_get_str(run->delivery, "metadata.uid"),
        .generation = tt_json_get_i64(run->delivery, "metadata.generation", 0),
        .restored = tt_delivery_restored(run->delivery),
        .has_tenants = tt_delivery_has_tenants(run->delivery),
        .is_removal = yyjson_is_true(tt_json_get(run->delivery, "spec.remove"))};
    enum deliver_action action = DELIVER_NOTHING;
    yyjson_mut_val *body = NULL;
    if (deliver_decide(&input, &action, &body, &local_err) != TT_OK) {
        run_reject(run, tt_err_cause(&local_err));
        return;
    }
    if (action != DELIVER_NOT_OWNED) {
        read_status(run, input.live);
    }
    act(run, action, input.live, body);
}

static void handle_not_served(struct run *run)
{
    if (yyjson_is_true(tt_json_get(run->delivery, "spec.remove"))) {
        run_report(run, "Removed");
    } else {
        reject_as_not_served(run);
    }
}

static void groups_listed(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct run *run = ctx;
    if (err == NULL && response_lacks_version(run->arena, response, &run->resource)) {
        handle_not_served(run);
    } else {
        run_retry_unexpected(run, status);
    }
}

static void discovered(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct run *run = ctx;
    const struct request groups = {
        .method = "GET", .path = TT_STR("/apis"), .done = groups_listed, .ctx = run};
    if (status == 0) {
        run_end(run, DELIVER_RETRY);
    } else if (status == 404) {
        run_send(run, run->order.config->local, &groups);
    } else if (err == NULL && response_lacks_resource(run->arena, response, &run->resource)) {
        handle_not_served(run);
    } else if (run->denial != NULL) {
        run_reject(run, run->denial);
    } else {
        run_retry_unexpected(run, 404);
    }
}

/* Finds out whether the site serves the kind, after a 403 or a 404 without a Status. */
static void discover(struct run *run)
{
    if (run->resource.group[0] == '\0') { /* every site serves the core group */
        run_retry_unexpected(run, 404);
        return;
    }
    TT_AUTO_FREE char *path =
        tt_xasprintf("/apis/%s/%s", run->resource.group, run->resource.version);
    const struct request request = {
        .method = "GET", .path = tt_str_c(path), .done = discovered, .ctx = run};
    run_send(run, run->order.config->local, &request);
}

/* Handles a 403, which may hide a kind that the site does not serve. A server authorizes a request
 * before it routes it, so the 403 alone would suggest a permission that cannot help. */
static void handle_denial(struct run *run, const struct tt_err *denial)
{
    const char *cause = tt_arena_printf(
        run->arena,
        "%s; the site must grant its agent this permission (see tuttictl site join --namespaces)",
        tt_err_cause(denial));
    run->denial = cause != NULL ? cause : "the site agent may not read the object";
    discover(run);
}

static void read_done(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct run *run = ctx;
    if (status == 403 && run->resource.group[0] != '\0') {
        handle_denial(run, err);
    } else if (response_is_not_found(run->arena, status, response)) {
        decide(run, TT_STR(""));
    } else if (status == 404) {
        discover(run);
    } else if (err == NULL && !response_is_object(run->arena, response)) {
        run_retry_unexpected(run, status);
    } else if (run_check_response(run, status, err)) {
        decide(run, response);
    }
}

static void read_object(struct run *run)
{
    struct request request = request_of(run, "GET");
    if (yyjson_is_true(tt_json_get(run->delivery, "spec.remove")) &&
        !deliver_removal_needs_spec(run->arena, tt_json_get(run->delivery, "spec.object"))) {
        /* The size of an object must not prevent its removal. */
        request.accept = REQUEST_ACCEPT_METADATA ",application/json";
    }
    request.done = read_done;
    run->is_cached = false;
    run->is_annotating = false;
    run_send(run, run->order.config->local, &request);
}

/* Sets the object's resource. Returns false if the Delivery does not determine it. */
static bool find_resource(struct run *run, struct tt_str api_version, struct tt_str kind)
{
    const struct tt_placed *placed = tt_placed_kind(api_version, kind);
    struct tt_str group = tt_placed_group(api_version);
    struct tt_str version = tt_str_skip(api_version, group.len + (group.len > 0));
    struct tt_str plural =
        placed != NULL ? tt_str_c(placed->plural) : tt_json_get_str(run->delivery, "spec.resource");
    if (format_dns1123_label(plural) != NULL || format_dns1123_label(version) != NULL ||
        (group.len > 0 && format_dns1123_subdomain(group) != NULL)) {
        return false;
    }
    run->resource = (struct tt_api_resource){tt_arena_strndup(run->arena, group.ptr, group.len),
                                             tt_arena_strndup(run->arena, version.ptr, version.len),
                                             tt_arena_strndup(run->arena, plural.ptr, plural.len)};
    placed = tt_placed_resource(group, plural);
    run->readiness = placed != NULL ? placed->readiness : TT_PLACED_READY;
    run->kind = tt_kinds_kind(run->order.kinds, api_version, kind);
    return run->resource.group != NULL && run->resource.version != NULL &&
           run->resource.resource != NULL;
}

/* Validates the Delivery and returns an error message or NULL. Its name must be derived from its
 * object, so that no two Deliveries target the same object. */
static const char *check(struct run *run)
{
    yyjson_val *object = tt_json_get(run->delivery, "spec.object");
    char type[TT_PLACED_NAME_SIZE], expected[TT_PLACED_NAME_SIZE];
    run->ns = tt_json_get_str(object, "metadata.namespace");
    run->name = tt_json_get_str(object, "metadata.name");
    if (!find_resource(run, tt_json_get_str(object, "apiVersion"),
                       tt_json_get_str(object, "kind")) ||
        format_dns1123_label(run->ns) != NULL || run->name.len == 0 ||
        format_path_segment(run->name) != NULL) {
        return "the Delivery lacks a valid spec.resource, or its object a namespace or name";
    }
    if (tt_str_eq_c(run->ns, AGENT_NAMESPACE) &&
        !yyjson_is_true(tt_json_get(run->delivery, "spec.remove"))) {
        return "the namespace " AGENT_NAMESPACE " holds the site agent's credentials: use another";
    }
    tt_placed_type(tt_str_c(run->resource.group), tt_str_c(run->resource.resource), type);
    tt_delivery_name(run->ns, type, run->name, expected);
    return tt_str_eq_c(tt_json_get_str(run->delivery, "metadata.name"), expected)
               ? NULL
               : "the Delivery must be named NAMESPACE.TYPE.NAME after its object";
}

void deliver_run(const struct deliver_order *order)
{
    struct run *run = TT_NEW(struct run);
    yyjson_doc *doc = NULL;
    run->order = *order;
    run->step = tt_cpu_share_begin(run->order.cpu, run->order.account);
    run->arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    tt_arena_hold_secret(run->arena);
    if (tt_json_read(run->arena, order->json, &doc, NULL) != TT_OK) {
        run_end(run, DELIVER_RETRY);
        return;
    }
    run->delivery = yyjson_doc_get_root(doc);
    if (tt_is_placeholder(run->delivery)) { /* the hub cannot store a status for it either */
        TT_LOG(TT_LOG_WARN, "site",
               "the hub cannot decrypt a Delivery; its object is left as it is",
               TT_F_STR("name", tt_json_get_str(run->delivery, "metadata.name")));
        run_end(run, DELIVER_REJECTED);
        return;
    }
    const char *why = check(run);
    if (why != NULL) {
        run_reject(run, why);
        return;
    }
    run->is_cached = order->live->len > 0;
    if (run->is_cached) {
        decide(run, tt_buf_view(order->live));
    } else {
        read_object(run);
    }
}
