/* Serves POST /tutti/v1/plan: computes what applying objects would do (model/stack/plan.h), or what
 * a stack would do now.
 *
 * Any authenticated user may request a plan, which reflects their own permissions: an object that
 * they may not read and write is rejected in the plan as it would be on apply. Nothing is stored.
 * Objects that represent external resources are previewed (api/admission/preview.h) before the
 * response is sent. A preview can change the values of dependents, so the plan is computed again
 * with the results until it needs no further preview.
 *
 * Failure: 400 for an invalid body, 403 for a stack that the user may not read, and 404 for a
 * missing stack. */
#include "api/routes/features.h"
#include "api/serve/audit/audit.h"
#include "model/audit/secrets.h"

#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/infra/stack.h"
#include "api/admission/preview.h"
#include "api/admission/seal.h"
#include "api/routes/cost.h"
#include "api/routes/manifest.h"
#include "api/routes/plan_kinds.h"
#include "api/routes/plan_review.h"
#include "api/serve/convert.h"
#include "api/serve/throttle.h"
#include "api/serve/worker.h"
#include "base/intmath.h"
#include "base/json.h"
#include "base/map.h"
#include "base/siphash.h"
#include "model/stack/plan.h"

enum { PLAN_CHUNK = 16 << 10, PLAN_MEMORY_MAX = 64 << 20 };
enum { PREVIEWS_MAX = 100000, ROUNDS_MAX = 100, TIMEOUT_MAX_MS = 300000 };

/* The previews of one plan, across its rounds. */
struct pending {
    struct api_request *rq;     /* NULL after the client disconnects */
    struct tt_preview *preview; /* owned, except while it is submitted */
    struct tt_map *items;       /* owned; the preview's items by object and desired spec */
    uint64_t deadline_ms;       /* monotonic; no round starts after it */
    unsigned round_count;
    bool is_submitted;
};
struct planning {
    struct api_request *rq;           /* borrowed */
    struct tt_admission admission;    /* reused for each object */
    struct pending *pending;          /* borrowed */
    struct tt_arena *arena;           /* borrowed; holds this round's plan */
    const struct tt_subject *account; /* the identity of the current Stack; NULL: the user */
    uint64_t scanned_size; /* bytes that the admission of deletions and Stacks has scanned */
    bool replaces;         /* each object is planned as a PUT, which sets its whole spec */
};

static int convert(void *ctx, const struct tt_kind *kind, struct tt_arena *arena,
                   struct tt_str *text, struct tt_err *err)
{
    const struct planning *planning = ctx;
    return api_convert(planning->rq, kind, TT_CONVERT_CACHED, arena, text, err);
}

static bool text_of(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                    struct tt_str *ret_text)
{
    const struct planning *planning = ctx;
    api_audit_secret_read(planning->rq, item->key, TT_STR(""));
    return tt_item_text(item, planning->rq->worker->api->config.sealer, arena, ret_text, NULL) ==
           TT_OK;
}

static int authorize_verb(struct planning *planning, const struct tt_object_ref *ref,
                          const char *verb, struct tt_err *err)
{
    bool is_create = strcmp(verb, "create") == 0;
    const struct tt_rbac_request request = {.verb = tt_str_c(verb),
                                            .group = ref->group,
                                            .resource = ref->resource,
                                            .subresource = TT_STR(""),
                                            .ns = ref->ns,
                                            .name = is_create ? TT_STR("") : ref->name};
    planning->admission.compare_count = 0; /* no write depends on the compares */
    return tt_admission_allows(&planning->admission, &request)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN, "you need permission to %s %.*s%s%.*s", verb,
                         TT_STR_ARG(ref->resource), ref->group.len > 0 ? "." : "",
                         TT_STR_ARG(ref->group));
}

static int may_read(void *ctx, const struct tt_object_ref *ref, struct tt_err *err)
{
    return authorize_verb(ctx, ref, "get", err);
}

/* Requires permission to create the object or, if it exists, to update it. */
static int may_write(void *ctx, const struct tt_object_ref *ref, struct tt_err *err)
{
    struct planning *planning = ctx;
    const struct tt_stack_world world = {.version = planning->admission.version};
    if (tt_world_item(&world, ref) == NULL) {
        return authorize_verb(planning, ref, "create", err);
    }
    return authorize_verb(planning, ref, "create", NULL) == TT_OK
               ? TT_OK
               : authorize_verb(planning, ref, "update", err);
}

/* Returns the ServiceAccount as which `object` runs, if it is a Stack and the user may use that
 * account, otherwise NULL. */
static const struct tt_subject *account_of(struct planning *planning,
                                           const struct tt_object *object, struct tt_str ns)
{
    struct tt_str name = tt_json_mut_get_str(object->root, "spec.serviceAccountName");
    return tt_kind_is_stack(object->kind) && name.len > 0 &&
                   tt_authorize_account(&planning->admission, ns, name, NULL) == TT_OK
               ? tt_deputy_account(planning->arena, ns, name)
               : NULL;
}

static bool is_depleted(const struct planning *planning)
{
    return planning->scanned_size >= 4 * (uint64_t)TT_ADMISSION_SCANNED_SIZE_MAX;
}

static int admit_stack(struct planning *planning, struct tt_object *stack,
                       const struct tt_plan_write *write, struct tt_err *err)
{
    if (is_depleted(planning)) {
        return TT_FAIL(
            err, TT_ETOOLARGE,
            "the stacks of the plan are too costly to validate together: plan fewer at a time");
    }
    planning->admission.scanned_size = &planning->scanned_size;
    int r = admission_stack_edit(&planning->admission, stack, write->old, write->edit, err);
    planning->admission.scanned_size = NULL;
    return r;
}

/* Runs the plugins that authorize the playbooks, providers and Secrets of infrastructure. */
static int admit_grants(struct planning *planning, struct tt_object *object,
                        const struct tt_object *old, struct tt_err *err)
{
    static const struct tt_admission_plugin *const plugins[] = {&admission_infrastructure_plugin,
                                                                &admission_executable_change_plugin,
                                                                &admission_server_plugin};
    struct tt_admission *admission = &planning->admission;
    TT_AUTO_BUF struct tt_buf manifest;
    int r = TT_OK;
    tt_buf_init(&manifest, TT_JSON_SIZE_MAX);
    for (size_t i = 0; !r && i < sizeof plugins / sizeof plugins[0]; i++) {
        const struct tt_admission_plugin *plugin = plugins[i];
        if (!admission_plugin_applies(plugin, object->kind) || (old && !plugin->on_update)) {
            continue;
        }
        if (old && planning->replaces && manifest.len == 0) {
            tt_json_mut_write(&manifest, object->root);
        }
        admission->applied = tt_buf_view(&manifest);
        admission->scanned_size = &planning->scanned_size;
        r = is_depleted(planning)
                ? TT_FAIL(err, TT_ETOOLARGE,
                          "the objects of the plan are too costly to authorize together: plan "
                          "fewer at a time")
            : old ? plugin->on_update(admission, object, old, err)
                  : plugin->on_create(admission, object, err);
        admission->scanned_size = NULL;
        admission->applied = TT_STR("");
    }
    return r;
}

/* Authorizes a planned write, including the extra permissions that roles and stacks require. An
 * unchanged object is shown to users who may create or update it. */
static int admit(void *ctx, const struct tt_plan_write *write, struct tt_err *err)
{
    struct planning *planning = ctx;
    struct tt_object object = *write->object;
    const struct tt_kind *kind = object.kind;
    const struct tt_object_ref ref = {kind->group, kind->plural,
                                      kind->namespaced ? tt_object_namespace(&object) : TT_STR(""),
                                      tt_object_name(&object)};
    const char *verb = write->is_changing && write->old ? "update" : "create";
    planning->account = account_of(planning, &object, ref.ns);
    bool is_allowed =
        !write->is_changing && authorize_verb(planning, &ref, "update", NULL) == TT_OK;
    int r = is_allowed ? TT_OK : authorize_verb(planning, &ref, verb, err);
    if (!r && admission_plugin_applies(&admission_roles_plugin, kind)) {
        r = admission_roles_plugin.on_create(&planning->admission, &object, err);
    }
    r = r || !write->is_changing ? r : admit_grants(planning, &object, write->old, err);
    return r || !write->edit ? r : admit_stack(planning, &object, write, err);
}

static int admit_delete(void *ctx, struct tt_object *object, const struct tt_item *item,
                        struct tt_err *err)
{
    struct planning *planning = ctx;
    const struct tt_kind *kind = object->kind;
    const struct tt_object_ref ref = {kind->group, kind->plural,
                                      kind->namespaced ? tt_object_namespace(object) : TT_STR(""),
                                      tt_object_name(object)};
    /* Pruning requests this policy. */
    const struct tt_delete_options options = {.propagation = TT_PROPAGATE_BACKGROUND,
                                              .dry_run = true};
    enum tt_deletion outcome;
    if (is_depleted(planning)) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "the plan deletes too many objects of large stacks: plan fewer at a time");
    }
    int r = authorize_verb(planning, &ref, "delete", err);
    struct tt_admission admission = planning->admission; /* discards the writes that it collects */
    admission.scanned_size = &planning->scanned_size;
    return r ? r : tt_admit_delete(&admission, object, item->mod_revision, &options, &outcome, err);
}

/* Returns the provider's plan for a finished preview, or NULL if the arena is full. `item` is NULL
 * if no time was left for it. */
static yyjson_val *plan_of(struct tt_arena *arena, const struct tt_preview_item *item)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    bool has_response = item && item->has_response;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    if (has_response && item->code == TT_OK) {
        tt_buf_str(&text, item->text);
    } else {
        bool is_refused = has_response && item->code == TT_EINVALID;
        const char *why = tt_arena_printf(
            arena, "%s%.*s", is_refused ? "" : "cannot preview this change: ",
            TT_STR_ARG(has_response ? item->text : TT_STR("timed out waiting for a response")));
        struct tt_json_writer w;
        tt_json_begin(&w, &text);
        tt_json_object(&w, NULL);
        tt_json_c(&w, "action", is_refused ? "refuse" : "");
        tt_json_bool(&w, "previewMissing", !is_refused);
        tt_json_c(&w, "why", why ? why : "cannot preview this change");
        tt_json_object_end(&w);
    }
    return tt_buf_ok(&text) && tt_json_read(arena, tt_buf_view(&text), &doc, NULL) == TT_OK
               ? yyjson_doc_get_root(doc)
               : NULL;
}

static void on_preview_secret(void *ctx, struct tt_str ns, struct tt_str name)
{
    const struct planning *planning = ctx;
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"), ns, name};
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX + 1);
    if (tt_key_object(&key, &ref, NULL) == TT_OK &&
        tt_version_get(planning->admission.version, tt_buf_view(&key)) != NULL) {
        api_audit_secret_read(planning->rq, tt_buf_view(&key), TT_STR("passed to a provider"));
    }
}

/* Notes the Secrets that the provider will receive for `item`, a preview in the namespace `ns`. */
static int audit_preview(void *ctx, const struct tt_preview_item *item, struct tt_str ns,
                         struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(PLAN_CHUNK, PLAN_MEMORY_MAX);
    yyjson_doc *doc = NULL;
    int r = tt_json_read(arena, item->request, &doc, err);
    if (r == TT_OK) {
        tt_request_secrets(yyjson_doc_get_root(doc), ns, on_preview_secret, ctx);
    }
    return r;
}

/* Authorizes the Secrets that a preview passes to the provider. Admitting a Stack does not cover
 * them, because a resource can compute their names or keep those of its stored object. */
static int authorize_preview(const struct planning *planning, const struct tt_stack_change *step,
                             struct tt_err *err)
{
    struct tt_admission admission = planning->admission;
    struct tt_object object = step->desired;
    admission.compare_count = 0; /* no write depends on the compares */
    admission.subject = planning->account != NULL ? planning->account : admission.subject;
    return admission_infrastructure_plugin.on_create(&admission, &object, err);
}

/* Returns the result of the change's preview from an earlier round, or adds the preview. */
static int add_preview(void *ctx, const struct tt_stack_change *step, yyjson_val **ret_plan,
                       struct tt_err *err)
{
    const struct planning *planning = ctx;
    struct pending *pending = planning->pending;
    struct tt_previewer *previewer = planning->rq->worker->api->config.previewer;
    const struct tt_object_ref *ref = &step->resource->ref;
    const struct tt_preview_subject subject = {.version = planning->admission.version,
                                               .kind = step->resource->kind,
                                               .ref = ref,
                                               .stored = step->stored,
                                               .desired = step->desired.root};
    struct tt_err cause;
    tt_err_init(&cause);
    if (authorize_preview(planning, step, &cause) != TT_OK) {
        const struct tt_preview_item denied = {
            .has_response = true, .code = TT_EFORBIDDEN, .text = tt_str_c(tt_err_cause(&cause))};
        *ret_plan = plan_of(planning->arena, &denied);
        return *ret_plan ? TT_OK : api_no_memory(err);
    }
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_JSON_SIZE_MAX);
    yyjson_mut_val *spec = yyjson_mut_obj_get(step->desired.root, "spec");
    tt_json_mut_write(&key, spec ? spec : step->desired.root);
    uint64_t hash = tt_keyed_hash(tt_buf_view(&key));
    tt_buf_reset(&key);
    tt_buf_printf(&key, "%.*s/%.*s/%.*s/%llx", TT_STR_ARG(ref->resource), TT_STR_ARG(ref->ns),
                  TT_STR_ARG(ref->name), (unsigned long long)hash);
    struct tt_preview_item *item = tt_map_get(pending->items, tt_buf_view(&key));
    if (item || pending->round_count == ROUNDS_MAX) {
        *ret_plan = plan_of(planning->arena, item);
        return *ret_plan ? TT_OK : api_no_memory(err);
    }
    item = pending->preview->last;
    int r = previewer ? previewer->add(previewer, pending->preview, &subject, err) : TT_OK;
    if (r || pending->preview->last == item) {
        return r;
    }
    r = audit_preview(ctx, pending->preview->last, ref->ns, err);
    return r ? r : tt_map_set(pending->items, tt_buf_view(&key), pending->preview->last, err);
}

/* Marks a change as not previewed, for a request that must not call providers. */
static int skip_preview(void *ctx, const struct tt_stack_change *step, yyjson_val **ret_plan,
                        struct tt_err *err)
{
    const struct planning *planning = ctx;
    const struct tt_preview_item skipped = {
        .has_response = true, .code = TT_EFORBIDDEN, .text = TT_STR("the provider was not called")};
    (void)step;
    *ret_plan = plan_of(planning->arena, &skipped);
    return *ret_plan ? TT_OK : api_no_memory(err);
}

static int read_body(struct api_request *rq, yyjson_val **ret_root, struct tt_err *err)
{
    struct tt_str json;
    yyjson_doc *doc = NULL;
    int r = api_body_json(rq, &json, err);
    r = r ? r : tt_json_read_strict(rq->worker->scratch, json, &doc, err);
    *ret_root = r ? NULL : yyjson_doc_get_root(doc);
    return r;
}

/* Rejects unknown fields, because a misspelled one would produce an empty plan. */
static int check_field(struct tt_str name, yyjson_val *val, struct tt_err *err)
{
    static const struct {
        const char *name;
        yyjson_type type;
        const char *what; /* the type, for messages */
    } fields[] = {{"namespace", YYJSON_TYPE_STR, "a string"},
                  {"objects", YYJSON_TYPE_ARR, "a list of objects"},
                  {"stacks", YYJSON_TYPE_ARR, "a list of names"},
                  {"destroy", YYJSON_TYPE_BOOL, "true or false"},
                  {"replace", YYJSON_TYPE_BOOL, "true or false"},
                  {"preview", YYJSON_TYPE_BOOL, "true or false"},
                  {"whole", YYJSON_TYPE_BOOL, "true or false"}};
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        if (tt_str_eq_c(name, fields[i].name)) {
            return yyjson_is_null(val) || yyjson_get_type(val) == fields[i].type
                       ? TT_OK
                       : TT_FAIL(err, TT_EBADREQUEST, "%s must be %s", fields[i].name,
                                 fields[i].what);
        }
    }
    return TT_FAIL(err, TT_EBADREQUEST,
                   "unknown field \"%.*s\": supported fields are objects, stacks, namespace, "
                   "destroy, preview, replace and whole",
                   TT_STR_ARG(tt_utf8_head(name, 64)));
}

static int check_body(yyjson_val *body, struct tt_err *err)
{
    yyjson_val *key, *val;
    size_t i, n;
    int r = yyjson_is_obj(body)
                ? TT_OK
                : TT_FAIL(err, TT_EBADREQUEST, "the body must be {\"objects\": [...]}");
    yyjson_obj_foreach(body, i, n, key, val)
    {
        r = r ? r : check_field(tt_json_str_of(key), val, err);
    }
    yyjson_arr_foreach(yyjson_obj_get(body, "stacks"), i, n, val)
    {
        if (!r && !yyjson_is_str(val)) {
            r = TT_FAIL(err, TT_EBADREQUEST, "stacks[%zu] must be a name", i);
        }
    }
    return r;
}

static int respond(struct api_request *rq, yyjson_mut_val *plan, struct tt_err *err)
{
    struct tt_buf *text = &rq->worker->text;
    tt_buf_reset(text);
    tt_json_mut_write(text, plan);
    if (!tt_buf_ok(text)) {
        return api_no_memory(err);
    }
    api_respond_json(rq, 200, tt_buf_view(text));
    return TT_OK;
}

/* ---- previews ---- */

static int start_plan(struct api_request *rq, struct tt_version *version, struct tt_err *err);

static void free_pending(struct pending *pending)
{
    tt_preview_free(pending->preview);
    tt_map_free(pending->items);
    tt_free(pending);
}

static void on_preview_done(struct tt_preview *preview)
{
    struct pending *pending = preview->ctx;
    struct api_request *rq = pending->rq;
    struct tt_err err;
    tt_err_init(&err);
    pending->is_submitted = false;
    preview->first = preview->last = NULL;
    if (!rq) {
        free_pending(pending);
    } else if (preview->is_rejected) {
        api_settle(rq, TT_FAIL(&err, TT_EBUSY, "you have too many plans in progress"), &err);
    } else {
        bool is_late = tt_loop_now_ms(rq->worker->loop) >= pending->deadline_ms;
        pending->round_count = is_late ? ROUNDS_MAX : pending->round_count + 1;
        api_barrier(rq, start_plan);
    }
}

static void cleanup(struct api_request *rq)
{
    struct pending *pending = TT_TAKE(rq->op);
    if (pending && pending->is_submitted) {
        pending->rq = NULL;
    } else if (pending) {
        free_pending(pending);
    }
}

static int submit_preview(struct api_request *rq, struct tt_err *err)
{
    struct pending *pending = rq->op;
    struct tt_previewer *previewer = rq->worker->api->config.previewer;
    struct tt_preview *preview = pending->preview;
    struct tt_str user = api_throttle_client(rq);
    const char *copy = tt_arena_strndup(preview->arena, user.ptr, user.len);
    if (!copy) {
        return api_no_memory(err);
    }
    preview->user = tt_str(copy, user.len);
    preview->reply = tt_loop_mailbox(rq->worker->loop);
    preview->done = on_preview_done;
    preview->ctx = pending;
    int r = previewer->submit(previewer, preview);
    pending->is_submitted = r == TT_OK;
    return r ? TT_FAIL(err, r, "too many plans are in progress") : TT_OK;
}

/* ---- planning ---- */

/* Computes the plan, and responds unless it needs further previews. */
static int plan_and_respond(struct api_request *rq, struct tt_version *version,
                            struct pending *pending, struct tt_err *err)
{
    struct tt_arena *scratch = rq->worker->scratch;
    TT_AUTO(tt_arena) arena = tt_arena_new(PLAN_CHUNK, PLAN_MEMORY_MAX);
    tt_arena_hold_secret(arena); /* a plan may contain data that only its reader may see */
    struct planning planning = {.rq = rq,
                                .admission = {.version = version,
                                              .arena = scratch,
                                              .subject = &rq->subject,
                                              .rbac = api_rbac_index(rq->worker),
                                              .sealer = rq->worker->api->config.sealer,
                                              .kinds = rq->kinds},
                                .pending = pending,
                                .arena = arena};
    yyjson_val *body = NULL;
    yyjson_mut_val *plan = NULL;
    yyjson_mut_doc *doc = tt_json_new(arena);
    int r = doc ? read_body(rq, &body, err) : api_no_memory(err);
    r = r ? r : check_body(body, err);
    struct tt_str ns = tt_json_get_str(body, "namespace");
    TT_AUTO(tt_kinds)
    extended = r ? NULL : plan_kinds_new(rq->kinds, yyjson_obj_get(body, "objects"));
    planning.admission.kinds = extended ? extended : rq->kinds;
    planning.replaces = yyjson_is_true(yyjson_obj_get(body, "replace"));
    ns = ns.len > 0 ? ns : TT_STR("default");
    TT_AUTO(tt_prices) prices = api_plan_prices_new(rq, version, ns);
    const struct tt_plan_source source = {
        .version = version,
        .prices = prices,
        .now_ms = tt_clock_wall_ms(rq->worker->api->config.clock),
        .kinds = planning.admission.kinds,
        .ns = ns,
        .objects = yyjson_obj_get(body, "objects"),
        .stacks = yyjson_obj_get(body, "stacks"),
        .is_full = yyjson_is_true(yyjson_obj_get(body, "whole")),
        .cpu_ns = tt_clock_thread_ns,
        .text = text_of,
        .convert = convert,
        .may_read = may_read,
        .may_write = may_write,
        .admit = admit,
        .admit_delete = admit_delete,
        .is_destroy = yyjson_is_true(yyjson_obj_get(body, "destroy")),
        .replaces = planning.replaces,
        .preview = yyjson_is_false(yyjson_obj_get(body, "preview")) ? skip_preview : add_preview,
        .ctx = &planning};
    r = r ? r : api_plan_reviewed(rq, &source, doc, &plan, err);
    if (!r &&
        !tt_json_put_i64(doc, plan, TT_STR("revision"), (int64_t)tt_version_revision(version))) {
        r = api_no_memory(err);
    }
    if (!r && pending->preview->first) {
        /* A provider may send a Secret elsewhere, whether or not the plan is returned. */
        return rq->lacks_record    ? api_no_memory(err)
               : rq->audit != NULL ? api_audit_commit(rq, NULL, submit_preview, err)
                                   : submit_preview(rq, err);
    }
    return r ? r : respond(rq, plan, err);
}

static int start_plan(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct tt_arena *scratch = rq->worker->scratch;
    tt_arena_reset(scratch);
    tt_arena_hold_secret(scratch);
    int r = plan_and_respond(rq, version, rq->op, err);
    tt_arena_reset(scratch);
    return r == TT_EPENDING ? api_reviews_send(rq, start_plan, err) : r;
}

static int handle_plan(struct api_request *rq, struct tt_err *err)
{
    struct pending *pending = TT_NEW(struct pending);
    *pending = (struct pending){.rq = rq,
                                .preview = tt_preview_new(PLAN_MEMORY_MAX),
                                .items = tt_map_new(PREVIEWS_MAX, NULL)};
    rq->op = pending;
    rq->cleanup = cleanup;
    if (!pending->preview) {
        return api_no_memory(err);
    }
    /* Providers get two thirds of the client's timeout, so that a partial plan arrives in time. */
    if (rq->query.timeout_ms > 0) {
        pending->preview->timeout_ms = tt_u64_min(rq->query.timeout_ms, TIMEOUT_MAX_MS) * 2 / 3;
    }
    pending->deadline_ms = tt_loop_now_ms(rq->worker->loop) + 2 * pending->preview->timeout_ms;
    rq->uses_rbac = true; /* the plan's content depends on the user's permissions */
    api_barrier(rq, start_plan);
    return TT_OK;
}

static const struct api_route routes[] = {
    {"/tutti/v1/manifests/parse", TT_HTTP_POST, TT_ACCESS_AUTHENTICATED, api_manifest_parse},
    {"/tutti/v1/plan", TT_HTTP_POST, TT_ACCESS_AUTHENTICATED, handle_plan},
};
const struct api_feature api_plan_feature = {.name = "plans", API_ROUTES(routes)};
