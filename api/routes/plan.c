/* Serves POST /tutti/v1/plan: computes what applying objects would do (model/stack/plan.h), or what
 * a stack would do now.
 *
 * Any authenticated user may request a plan, which reflects their own permissions: an object that
 * they may not read and write is rejected in the plan as it would be on apply. Nothing is stored.
 * Objects that represent external resources are previewed (api/admission/preview.h) before the
 * response is sent.
 *
 * Failure: 400 for an invalid body, 403 for a stack that the user may not read, and 404 for a
 * missing stack. */
#include "api/routes/features.h"

#include "api/admission/plugin.h"
#include "api/admission/plugins/stack.h"
#include "api/admission/preview.h"
#include "api/admission/seal.h"
#include "api/routes/plan_review.h"
#include "api/serve/convert.h"
#include "api/serve/worker.h"
#include "model/stack/plan.h"

enum { PLAN_MEMORY_MAX = 64 << 20 };

struct planning {
    struct api_request *rq;        /* borrowed */
    struct tt_admission admission; /* reused for each object */
    struct tt_preview *preview;    /* borrowed; its arena holds the plan */
};
/* A plan that is waiting for previews. Also allocated in the preview's arena. */
struct pending {
    struct api_request *rq; /* NULL after the client disconnects */
    yyjson_mut_doc *doc;    /* document that holds plan */
    yyjson_mut_val *plan;   /* before the previews are merged */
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
    bool is_allowed =
        !write->is_changing && authorize_verb(planning, &ref, "update", NULL) == TT_OK;
    int r = is_allowed ? TT_OK : authorize_verb(planning, &ref, verb, err);
    if (!r && admission_plugin_applies(&admission_roles_plugin, kind)) {
        r = admission_roles_plugin.on_create(&planning->admission, &object, err);
    }
    /* A preview passes the Secrets that the object names to its provider. */
    if (!r && write->is_changing &&
        admission_plugin_applies(&admission_infrastructure_plugin, kind)) {
        r = write->old
                ? admission_infrastructure_plugin.on_update(&planning->admission, &object,
                                                            write->old, err)
                : admission_infrastructure_plugin.on_create(&planning->admission, &object, err);
    }
    return r || !write->edit
               ? r
               : admission_stack_edit(&planning->admission, &object, write->old, write->edit, err);
}

static int admit_delete(void *ctx, struct tt_object *object, const struct tt_item *item,
                        struct tt_err *err)
{
    struct planning *planning = ctx;
    const struct tt_kind *kind = object->kind;
    const struct tt_object_ref ref = {kind->group, kind->plural,
                                      kind->namespaced ? tt_object_namespace(object) : TT_STR(""),
                                      tt_object_name(object)};
    const struct tt_delete_options options = {.dry_run = true};
    enum tt_deletion outcome;
    int r = authorize_verb(planning, &ref, "delete", err);
    struct tt_admission admission = planning->admission; /* discards the writes that it collects */
    return r ? r : tt_admit_delete(&admission, object, item->mod_revision, &options, &outcome, err);
}

static int add_preview(void *ctx, const struct tt_stack_change *step, yyjson_mut_val *line,
                       struct tt_err *err)
{
    const struct planning *planning = ctx;
    struct tt_previewer *previewer = planning->rq->worker->api->config.previewer;
    const struct tt_preview_subject subject = {.version = planning->admission.version,
                                               .kind = step->resource->kind,
                                               .ref = &step->resource->ref,
                                               .stored = step->stored,
                                               .desired = step->desired.root,
                                               .line = line};
    return previewer ? previewer->add(previewer, planning->preview, &subject, err) : TT_OK;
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
                   "destroy and whole",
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

/* Overrides a plan line with a preview's result, and updates the summary counts. */
static bool amend(const struct pending *pending, yyjson_mut_val *line, struct tt_str action,
                  struct tt_str why)
{
    yyjson_mut_val *summary = yyjson_mut_obj_get(pending->plan, "summary");
    struct tt_str before = tt_json_mut_get_str(line, "action");
    yyjson_mut_val *old_entry = tt_json_member(summary, before),
                   *new_entry = tt_json_member(summary, action);
    int64_t old_count = 0, new_count = 0;
    bool ok = why.len == 0 || tt_json_put_str(pending->doc, line, TT_STR("why"), why);
    if (!ok || !new_entry || !tt_json_mut_to_i64(old_entry, &old_count) ||
        !tt_json_mut_to_i64(new_entry, &new_count) || old_entry == new_entry) {
        return ok;
    }
    return tt_json_put_i64(pending->doc, summary, before, old_count - 1) &&
           tt_json_put_i64(pending->doc, summary, action, new_count + 1) &&
           tt_json_put_str(pending->doc, line, TT_STR("action"), action);
}

static bool merge_preview(const struct pending *pending, struct tt_arena *arena,
                          const struct tt_preview_item *item)
{
    yyjson_doc *doc = NULL;
    if (item->has_response && item->code == TT_EINVALID) {
        return amend(pending, item->line, TT_STR("refuse"), item->text);
    }
    if (!item->has_response || item->code != TT_OK) {
        const char *why = tt_arena_printf(
            arena, "cannot preview this change: %.*s",
            TT_STR_ARG(item->has_response ? item->text
                                          : TT_STR("timed out waiting for a response")));
        return why && amend(pending, item->line, TT_STR(""), tt_str_c(why));
    }
    if (tt_json_read(arena, item->text, &doc, NULL) != TT_OK) {
        return false;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    return amend(pending, item->line, tt_json_get_str(root, "action"),
                 tt_json_get_str(root, "why"));
}

static void on_preview_done(struct tt_preview *preview)
{
    const struct pending *pending = preview->ctx;
    struct api_request *rq = pending->rq;
    struct tt_err err;
    bool ok = true;
    tt_err_init(&err);
    for (const struct tt_preview_item *item = preview->first; rq && item; item = item->next) {
        ok = ok && merge_preview(pending, preview->arena, item);
    }
    if (rq) {
        rq->op = NULL;
        int r = preview->is_rejected
                    ? TT_FAIL(&err, TT_EBUSY, "you have too many plans in progress")
                : ok ? respond(rq, pending->plan, &err)
                     : api_no_memory(&err);
        api_settle(rq, r, &err);
    }
    tt_preview_free(preview);
}

static void cleanup(struct api_request *rq)
{
    struct pending *pending = rq->op;
    if (pending) {
        pending->rq = NULL;
    }
}

/* Submits the preview. Takes ownership of it, even on failure. */
static int submit_preview(struct api_request *rq, struct tt_preview *preview, yyjson_mut_doc *doc,
                          yyjson_mut_val *plan, struct tt_err *err)
{
    struct tt_previewer *previewer = rq->worker->api->config.previewer;
    struct pending *pending = tt_arena_alloc(preview->arena, sizeof *pending);
    struct tt_str user = rq->subject.actor;
    const char *copy = tt_arena_strndup(preview->arena, user.ptr, user.len);
    if (!pending || !copy) {
        tt_preview_free(preview);
        return api_no_memory(err);
    }
    *pending = (struct pending){.rq = rq, .doc = doc, .plan = plan};
    preview->user = tt_str(copy, user.len);
    preview->reply = tt_loop_mailbox(rq->worker->loop);
    preview->done = on_preview_done;
    preview->ctx = pending;
    rq->op = pending;
    rq->cleanup = cleanup;
    int r = previewer->submit(previewer, preview);
    if (r) {
        rq->op = NULL;
        tt_preview_free(preview);
        return TT_FAIL(err, r, "too many plans are in progress");
    }
    return TT_OK;
}

/* ---- planning ---- */

/* Computes the plan and responds. Takes ownership of the preview, even on failure. */
static int plan_and_respond(struct api_request *rq, struct tt_version *version,
                            struct tt_preview *preview, struct tt_err *err)
{
    struct tt_arena *scratch = rq->worker->scratch;
    struct planning planning = {.rq = rq,
                                .admission = {.version = version,
                                              .arena = scratch,
                                              .subject = &rq->subject,
                                              .rbac = api_rbac_index(rq->worker),
                                              .kinds = rq->kinds},
                                .preview = preview};
    yyjson_val *body = NULL;
    yyjson_mut_val *plan = NULL;
    yyjson_mut_doc *doc = tt_json_new(preview->arena);
    int r = doc ? read_body(rq, &body, err) : api_no_memory(err);
    r = r ? r : check_body(body, err);
    struct tt_str ns = tt_json_get_str(body, "namespace");
    const struct tt_plan_source source = {.version = version,
                                          .kinds = rq->kinds,
                                          .ns = ns.len > 0 ? ns : TT_STR("default"),
                                          .objects = yyjson_obj_get(body, "objects"),
                                          .stacks = yyjson_obj_get(body, "stacks"),
                                          .is_full = yyjson_is_true(yyjson_obj_get(body, "whole")),
                                          .text = text_of,
                                          .convert = convert,
                                          .may_read = may_read,
                                          .admit = admit,
                                          .admit_delete = admit_delete,
                                          .is_destroy =
                                              yyjson_is_true(yyjson_obj_get(body, "destroy")),
                                          .preview = add_preview,
                                          .ctx = &planning};
    r = r ? r : api_plan_reviewed(rq, &source, doc, &plan, err);
    if (!r &&
        !tt_json_put_i64(doc, plan, TT_STR("revision"), (int64_t)tt_version_revision(version))) {
        r = api_no_memory(err);
    }
    if (!r && preview->first) {
        return submit_preview(rq, preview, doc, plan, err);
    }
    r = r ? r : respond(rq, plan, err);
    tt_preview_free(preview);
    return r;
}

static int start_plan(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct tt_arena *scratch = rq->worker->scratch;
    tt_arena_reset(scratch);
    tt_arena_hold_secret(scratch);
    struct tt_preview *preview = tt_preview_new(PLAN_MEMORY_MAX);
    int r = preview ? plan_and_respond(rq, version, preview, err) : api_no_memory(err);
    tt_arena_reset(scratch);
    return r == TT_EPENDING ? api_reviews_send(rq, start_plan, err) : r;
}

static int handle_plan(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    rq->uses_rbac = true; /* the plan's content depends on the user's permissions */
    api_barrier(rq, start_plan);
    return TT_OK;
}

static const struct api_route routes[] = {
    {"/tutti/v1/plan", TT_HTTP_POST, TT_ACCESS_AUTHENTICATED, handle_plan},
};
const struct api_feature api_plan_feature = {.name = "plans", API_ROUTES(routes)};
