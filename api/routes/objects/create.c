/* Handles POST to a collection (write_new.c) and to the pods/binding subresource. For failures, see
 * write.h. */
#include "api/routes/features.h"
#include "api/routes/objects/write.h"
#include "model/object/condition.h"

static int admit_create(struct api_request *rq, struct api_write *op, struct tt_err *err)
{
    struct tt_object object;
    int r = api_write_decode(rq, op, &object, err);
    return r ? r : api_write_new_object(rq, op, &object, NULL, err);
}

static int handle_create(struct api_request *rq, struct tt_err *err)
{
    struct api_write *op = NULL;
    int r = api_write_new_json(rq, admit_create, &op, err);
    if (r) {
        return r;
    }
    op->http_status = 201; /* also for a retry that finds its object */
    return api_write_start(rq, op, err);
}

/* ---- binding: a scheduler assigns a pod to a node ---- */

static int read_binding(struct api_request *rq, struct api_write *op, yyjson_mut_val **ret_binding,
                        struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    int r =
        tt_json_parse(rq->worker->scratch, op->body, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
    if (r == TT_OK) {
        r = api_check_body(rq, "io.k8s.api.core.v1.Binding", doc, TT_FIELDS_IGNORE, err);
    }
    if (r) {
        return r;
    }
    yyjson_mut_val *root = *ret_binding = yyjson_mut_doc_get_root(doc);
    struct tt_str name = tt_json_mut_get_str(root, "metadata.name");
    struct tt_str kind = tt_json_mut_get_str(root, "target.kind");
    if ((name.len > 0 && !tt_str_eq(name, rq->path.name)) ||
        (kind.len > 0 && !tt_str_eq_c(kind, "Node")) ||
        tt_json_mut_get_str(root, "target.name").len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "a Binding must name the pod in the URL and a target of kind Node");
    }
    return TT_OK;
}

/* Returns the reason why the pod cannot be bound, or NULL. */
static const char *binding_conflict(struct api_request *rq, const struct tt_object *pod,
                                    yyjson_mut_val *binding)
{
    struct tt_str uid = tt_json_mut_get_str(binding, "metadata.uid");
    struct tt_str present = tt_json_mut_get_str(pod->root, "spec.nodeName");
    if (uid.len > 0 && !tt_str_eq(uid, tt_object_uid(pod))) {
        return "the UID in the Binding does not match that of the pod";
    }
    if (tt_json_mut_get(pod->root, "metadata.deletionTimestamp")) {
        return "pod is being deleted, cannot be assigned to a host";
    }
    if (yyjson_mut_arr_size(tt_json_mut_get(pod->root, "spec.schedulingGates")) > 0) {
        return "pod has non-empty .spec.schedulingGates";
    }
    if (present.len == 0) {
        return NULL;
    }
    const char *text =
        tt_arena_printf(rq->arena, "pod is already assigned to node \"%.*s\"", TT_STR_ARG(present));
    return text != NULL ? text : "pod is already assigned to a node";
}

/* Sets the pod's node and its PodScheduled condition. Returns false if the arena is full. */
static bool bind_pod(struct api_request *rq, struct tt_object *pod, yyjson_mut_val *binding)
{
    static const struct tt_condition scheduled = {"PodScheduled", "True", "", {"", 0}};
    bool ok = tt_json_set_str(pod->doc, pod->root, "spec.nodeName",
                              tt_json_mut_get_str(binding, "target.name")) &&
              tt_object_set_condition(pod, &scheduled,
                                      tt_clock_wall_ms(rq->worker->api->config.clock), false);
    yyjson_mut_val *condition = tt_object_condition(pod, scheduled.type);
    (void)tt_json_remove(condition, TT_STR("reason")); /* the normal form omits empty values */
    (void)tt_json_remove(condition, TT_STR("message"));
    return ok;
}

static int admit_binding(struct api_request *rq, struct api_write *op, struct tt_err *err)
{
    yyjson_mut_val *binding = NULL;
    struct tt_object pod;
    int r = read_binding(rq, op, &binding, err);
    if (r == TT_OK) {
        r = api_write_load(rq, op, &pod, err);
    }
    if (r) {
        return r;
    }
    const char *conflict = binding_conflict(rq, &pod, binding);
    if (conflict != NULL) {
        return TT_FAIL(err, TT_ECONFLICT, "Operation cannot be fulfilled on %s: %s",
                       api_object_title(rq, rq->path.name), conflict);
    }
    if (!bind_pod(rq, &pod, binding)) {
        return api_no_memory(err);
    }
    op->action = API_WRITE_PUT;
    op->is_system = true;
    op->name = rq->path.name;
    op->uid = api_write_copy_str(rq, tt_object_uid(&pod));
    r = api_write_review(rq, op, op->body, TT_STR(""), err);
    return r ? r : api_write_encode(rq, op, &pod, err);
}

static int handle_binding(struct api_request *rq, struct tt_err *err)
{
    struct api_write *op = NULL;
    int r = api_write_new_json(rq, admit_binding, &op, err);
    if (r) {
        return r;
    }
    op->returns_status = true;
    op->http_status = 201;
    return api_write_start(rq, op, err);
}

static const struct api_operation operations[] = {
    {TT_VERB_CREATE, NULL, NULL, handle_create},
    {TT_VERB_CREATE, "binding", NULL, handle_binding},
};
const struct api_feature api_create_feature = {.name = "create", API_OPERATIONS(operations)};
