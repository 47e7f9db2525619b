/* Handles PUT and PATCH of an object and of its subresources: status (also named approval), a Pod's
 * ephemeral containers and resize, and a Namespace's finalizers. Also handles server-side apply,
 * a PATCH that creates the object if it is absent.
 *
 * Happy path: the stored object is loaded, and the new one is decoded (PUT) or patched from a copy.
 * Fields that clients may not change are taken from the old object. An unchanged object is not
 * written, unless it is a custom resource that is in a former storage version or lacks a default.
 * Removing the last finalizer from an object that is being deleted removes the object.
 * Failure: a stale resourceVersion is a conflict; without one, the write is admitted again against
 * the newer object. */
#include "api/admission/convert.h"
#include "api/admission/protection.h"
#include "api/admission/review.h"
#include "api/routes/auth/csr.h"
#include "api/routes/features.h"
#include "api/routes/objects/write.h"
#include "api/routes/schedule.h"
#include "api/serve/audit/audit.h"
#include "model/crd/conversion.h"

static enum tt_object_part part_of(const struct api_request *rq)
{
    return tt_str_eq_c(rq->path.subresource, "status")                ? TT_PART_STATUS
           : tt_str_eq_c(rq->path.subresource, "approval")            ? TT_PART_STATUS
           : tt_str_eq_c(rq->path.subresource, "ephemeralcontainers") ? TT_PART_EPHEMERAL
           : tt_str_eq_c(rq->path.subresource, "resize")              ? TT_PART_RESIZE
                                                                      : TT_PART_MAIN;
}

static int check_revision(struct api_request *rq, const struct api_write *op,
                          const struct tt_object *object, struct tt_err *err)
{
    uint64_t revision = 0;
    int r = tt_object_resource_version(object, &revision, err);
    if (r) {
        return r;
    }
    return revision > 0 && revision != op->old_revision ? api_write_conflict(rq, err) : TT_OK;
}

static int check_name(struct api_request *rq, const struct tt_object *object, struct tt_err *err)
{
    struct tt_str name = tt_object_name(object);
    if (!tt_str_eq(name, rq->path.name)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the name of the object (%.*s) does not match the name on the URL (%.*s)",
                       TT_STR_ARG(name), TT_STR_ARG(rq->path.name));
    }
    return TT_OK;
}

static int validate(struct api_request *rq, const struct tt_object *object,
                    const struct tt_object *old, struct tt_err *err)
{
    struct tt_issues *causes = api_request_causes(rq);
    if (!causes) {
        return api_no_memory(err);
    }
    int r = tt_object_validate_update(object, old, part_of(rq), causes, err);
    if (r == TT_EINVALID && yyjson_mut_is_true(yyjson_mut_obj_get(old->root, "immutable"))) {
        /* The causes show whether the client has guessed the data. */
        api_audit_sealed_read(rq, TT_STR("rejected update of an immutable object"));
    }
    return r;
}

/* Updates the field managers. `sent` is the metadata.managedFields that the client sent. */
static int update_managers(struct api_request *rq, struct api_write *op, struct tt_object *object,
                           const struct tt_object *old, yyjson_mut_val *sent, struct tt_err *err)
{
    struct tt_manager manager;
    if (op->patch_type == TT_PATCH_APPLY) {
        return tt_managed_set(object, sent, err);
    }
    int r = api_write_manager(rq, op, &manager, err);
    return r ? r : tt_managed_update(object, old, sent, &manager, err);
}

/* Adds warnings for an admitted object and selects the write action. */
static void choose_action(struct api_request *rq, struct api_write *op,
                          const struct tt_object *object, const struct tt_object *old)
{
    bool is_same = tt_object_equal(object, old) && tt_managed_equal(object, old);
    if (part_of(rq) != TT_PART_STATUS) {
        api_write_warn(rq, op, object);
    }
    if (part_of(rq) != TT_PART_STATUS && !is_same) {
        api_write_warn_placed(rq, object);
    }
    op->action = tt_object_deletion_complete(object) ? API_WRITE_DELETE
                 : is_same                           ? API_WRITE_NOTHING
                                                     : API_WRITE_PUT;
}

/* Encodes a changed Schedule again with its new saving, which must not count as a change. */
static int update_saving(struct api_request *rq, struct api_write *op, struct tt_object *object,
                         struct tt_err *err)
{
    bool is_set = op->action == API_WRITE_PUT && part_of(rq) != TT_PART_STATUS &&
                  api_schedule_set_saving(rq, &op->admission, object);
    return is_set ? api_write_encode(rq, op, object, err) : TT_OK;
}

/* Encodes a custom resource with unchanged content in the storage version alone. Cached conversions
 * could exceed the size limit or fail, which would let one object block a migration. */
static int encode_unchanged(struct api_request *rq, struct api_write *op,
                            const struct tt_object *object, struct tt_str stored,
                            struct tt_err *err)
{
    struct tt_object copy = *object;
    struct api_write response = {0}, storage = {0}; /* without a version, nothing is converted */
    copy.versions = NULL;
    int r = object->kind->conversion != NULL ? api_write_encode(rq, &response, &copy, err) : TT_OK;
    r = r ? r : tt_convert_unchanged(&op->admission, &copy, stored, err);
    r = r ? r : api_write_encode(rq, &storage, &copy, err);
    op->text = storage.text;
    op->splice = storage.splice;
    op->response_text = response.text;
    op->response_splice = response.splice;
    return r;
}

/* Sets *ret_lacks if the stored custom resource lacks defaults of the otherwise equal `object`.
 * The update must store them, or a later change of a default would replace a value that it sets. */
static int lacks_defaults(struct api_request *rq, const struct tt_item *item,
                          const struct tt_object *object, bool *ret_lacks, struct tt_err *err)
{
    struct tt_object stored;
    int r = api_write_stored(rq, item, &stored, err);
    *ret_lacks = r == TT_OK && !tt_versions_equal(object, &stored);
    return r;
}

/* Encodes a custom resource and selects the write action. Any update migrates the object to the
 * storage version, as in Kubernetes (ADR 0719). */
static int encode_custom(struct api_request *rq, struct api_write *op,
                         const struct tt_object *object, const struct tt_object *old,
                         struct tt_err *err)
{
    const struct tt_kind *storage = tt_versions_storage(object->kind);
    const struct tt_item *item = tt_version_get(op->admission.version, rq->key);
    struct tt_str stored = item->value.bytes;
    bool migrates = !tt_str_eq(tt_versions_stored_as(stored), storage->api_version) &&
                    !tt_object_deletion_complete(object);
    bool is_same = tt_versions_equal(object, old), adds_defaults = false;
    int r = is_same && !migrates ? lacks_defaults(rq, item, object, &adds_defaults, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    bool omits_cache =
        is_same && !adds_defaults && (migrates || !tt_versions_available(object->kind, stored));
    r = omits_cache ? encode_unchanged(rq, op, object, stored, err)
                    : api_write_encode(rq, op, object, err);
    if (r != TT_OK) {
        return r;
    }
    choose_action(rq, op, object, old);
    if (op->action == API_WRITE_NOTHING && (migrates || adds_defaults)) {
        op->is_migration = migrates;
        op->action = API_WRITE_PUT;
    }
    if (op->action == API_WRITE_PUT && tt_str_eq(op->text, stored)) {
        op->action = API_WRITE_NOTHING; /* the conversion discards the change */
    }
    return TT_OK;
}

/* Admits the client's desired `object`. Shared by PUT and PATCH. */
static int admit_changed(struct api_request *rq, struct api_write *op, struct tt_object *object,
                         const struct tt_object *old, struct tt_err *err)
{
    yyjson_mut_val *managed = tt_managed_get(object);
    int r = check_name(rq, object, err);
    if (r == TT_OK) {
        r = check_revision(rq, op, object, err);
    }
    if (r == TT_OK) {
        r = tt_admit_prepare(&op->admission, object, old, part_of(rq), err);
    }
    if (r == TT_OK) {
        r = update_managers(rq, op, object, old, managed, err);
    }
    if (r == TT_OK) {
        r = tt_admit_grant(&op->admission, object, err);
    }
    if (r == TT_OK) {
        r = part_of(rq) != TT_PART_STATUS ? tt_admit_update(&op->admission, object, old, err)
                                          : tt_admit_status(&op->admission, object, old, err);
    }
    if (r == TT_OK) {
        r = validate(rq, object, old, err);
    }
    if (r == TT_OK) {
        r = tt_admit_validate(&op->admission, object, old, part_of(rq), err);
    }
    if (r == TT_OK) {
        r = api_csr_sign(rq, &op->admission, object, old, err);
    }
    if (r == TT_OK && object->kind->schema != NULL) {
        return encode_custom(rq, op, object, old, err);
    }
    if (r == TT_OK) {
        r = api_write_encode(rq, op, object, err);
    }
    if (r != TT_OK) {
        return r;
    }
    choose_action(rq, op, object, old);
    return update_saving(rq, op, object, err);
}

/* Reports whether a PUT creates a missing object of this resource, as it does in Kubernetes. */
static bool creates_on_update(const struct api_request *rq)
{
    static const char *const groups[] = {"coordination.k8s.io", "events.k8s.io", "node.k8s.io",
                                         "rbac.authorization.k8s.io"};
    static const char *const core[] = {"endpoints", "events", "limitranges", "services"};
    bool is_listed = false;
    for (size_t i = 0; i < sizeof groups / sizeof groups[0]; i++) {
        is_listed = is_listed || tt_str_eq_c(rq->kind->group, groups[i]);
    }
    for (size_t i = 0; rq->kind->group.len == 0 && i < sizeof core / sizeof core[0]; i++) {
        is_listed = is_listed || tt_str_eq_c(rq->kind->plural, core[i]);
    }
    /* An agent's permission to update one object does not cover its creation. */
    return is_listed && rq->path.subresource.len == 0 && rq->subject.kind != TT_SUBJECT_AGENT;
}

static int update_missing(struct api_request *rq, struct api_write *op, struct tt_object *object,
                          struct tt_err *err)
{
    int r = check_name(rq, object, err);
    if (r == TT_OK) {
        r = api_write_authorize(rq, op, TT_VERB_CREATE, err);
    }
    op->http_status = 201;
    return r ? r : api_write_new_object(rq, op, object, NULL, err);
}

/* Discards what encode_custom set in an earlier attempt. */
static void reset_attempt(struct api_write *op)
{
    op->response_text = TT_STR("");
    op->is_migration = false;
}

static int admit_update(struct api_request *rq, struct api_write *op, struct tt_err *err)
{
    struct tt_object old;
    struct tt_object object;
    reset_attempt(op);
    int r = api_write_decode(rq, op, &object, err);
    if (r) {
        return r;
    }
    /* A body with a uid or a resourceVersion is an update of an object that has been deleted. */
    if (creates_on_update(rq) && tt_version_get(op->admission.version, rq->key) == NULL &&
        tt_object_uid(&object).len == 0 &&
        tt_json_mut_get_str(object.root, "metadata.resourceVersion").len == 0) {
        return update_missing(rq, op, &object, err);
    }
    op->http_status = 200; /* an earlier attempt may have found no object */
    /* The body of a PUT counts as a reviewed manifest only for infrastructure kinds (ADR 0906).
     * Third-party operators send back a Service with whatever ports they have read, and "tuttictl
     * apply" sends the result of a merge. */
    bool is_manifest = tt_str_eq_c(rq->kind->group, "infra.tutti.dev") &&
                       !tt_str_eq_c(rq->query.field_manager, "tuttictl");
    op->admission.applied = is_manifest ? op->body : TT_STR("");
    r = api_write_load(rq, op, &old, err);
    return r ? r : admit_changed(rq, op, &object, &old, err);
}

static int review_finalize(struct api_write *op, const struct tt_object *object,
                           const struct tt_object *old, struct tt_err *err)
{
    struct tt_review review = {.operation = TT_REVIEW_UPDATE,
                               .kind = object->kind,
                               .subresource = TT_STR("finalize"),
                               .ns = TT_STR(""),
                               .name = tt_object_name(old),
                               .doc = object->doc,
                               .object = object->root,
                               .old = old->root};
    int r =
        op->action == API_WRITE_DELETE ? tt_admit_cascade(&op->admission, old, false, err) : TT_OK;
    return r ? r : tt_review_readonly(&op->admission, &review, err);
}

/* Applies only the body's spec.finalizers, which the Namespace's deletion waits for. */
static int admit_finalize(struct api_request *rq, struct api_write *op, struct tt_err *err)
{
    struct tt_object old;
    struct tt_object body;
    struct tt_object object;
    int r = api_write_decode(rq, op, &body, err);
    if (r == TT_OK) {
        r = api_write_load(rq, op, &old, err);
    }
    if (r == TT_OK) {
        r = check_name(rq, &body, err);
    }
    if (r == TT_OK) {
        r = check_revision(rq, op, &body, err);
    }
    if (r == TT_OK) {
        r = api_write_stored(rq, tt_version_get(op->admission.version, rq->key), &object, err);
    }
    if (r) {
        return r;
    }
    yyjson_mut_val *finalizers = tt_json_mut_get(body.root, "spec.finalizers");
    yyjson_mut_val *copy =
        finalizers ? tt_json_copy(object.doc, finalizers) : yyjson_mut_arr(object.doc);
    if (!copy || !tt_json_set(object.doc, object.root, "spec.finalizers", copy)) {
        return api_no_memory(err);
    }
    op->action = tt_object_deletion_complete(&object) ? API_WRITE_DELETE : API_WRITE_PUT;
    r = review_finalize(op, &object, &old, err);
    return r ? r : api_write_encode(rq, op, &object, err);
}

static int handle_update(struct api_request *rq, struct tt_err *err)
{
    bool finalizes = tt_str_eq_c(rq->path.subresource, "finalize");
    struct api_write *op = NULL;
    int r = api_write_new_json(rq, finalizes ? admit_finalize : admit_update, &op, err);
    return r ? r : api_write_start(rq, op, err);
}

/* ---- patch ---- */

static int admit_patch(struct api_request *rq, struct api_write *op, struct tt_err *err)
{
    struct tt_object old;
    struct tt_object object;
    reset_attempt(op);
    int r = api_write_load(rq, op, &old, err);
    if (r) {
        return r;
    }
    /* A JSON patch may test any field, so it needs the whole object. */
    bool is_status_only = part_of(rq) == TT_PART_STATUS && op->patch_type != TT_PATCH_JSON;
    r = is_status_only
            ? tt_object_without_spec(&old, op->old_revision, &object, err)
            : api_write_stored(rq, tt_version_get(op->admission.version, rq->key), &object, err);
    if (r == TT_OK) {
        r = tt_object_patch(&object, op->patch_type, op->body, op->validation, &rq->warnings, err);
    }
    return r ? r : admit_changed(rq, op, &object, &old, err);
}

/* ---- server-side apply ---- */

static int apply_new(struct api_request *rq, struct api_write *op, struct tt_object *config,
                     const struct tt_manager *manager, struct tt_err *err)
{
    if (tt_object_uid(config).len > 0) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "uid mismatch: the provided object specified uid %.*s, and no existing "
                       "object was found",
                       TT_STR_ARG(tt_str_head(tt_object_uid(config), 40)));
    }
    int r = api_write_authorize(rq, op, TT_VERB_CREATE, err);
    if (r == TT_OK) {
        r = tt_managed_create(config, manager, err);
    }
    return r ? r : api_write_new_object(rq, op, config, tt_managed_get(config), err);
}

static int apply_existing(struct api_request *rq, struct api_write *op, struct tt_object *config,
                          const struct tt_manager *manager, struct tt_err *err)
{
    struct tt_object old;
    struct tt_object object;
    int r = api_write_load(rq, op, &old, err);
    if (r == TT_OK) {
        r = api_write_stored(rq, tt_version_get(op->admission.version, rq->key), &object, err);
    }
    if (r) {
        return r;
    }
    struct tt_issues *conflicts = api_request_causes(rq);
    if (!conflicts) {
        return api_no_memory(err);
    }
    op->http_status = 200;
    op->admission.applied = op->body;
    r = tt_managed_apply(&object, config, manager, conflicts, err);
    if (r == TT_ECONFLICT) { /* a field without a conflict has the value that the client guessed */
        api_audit_sealed_read(rq, TT_STR("conflict of an apply"));
    }
    return r ? r : admit_changed(rq, op, &object, &old, err);
}

/* Appends the path of the first unknown field, in the wording that Kubernetes uses only for apply.
 * Clients match on it. */
static void add_unknown_field(struct api_request *rq)
{
    const struct tt_issues *found = &rq->warnings;
    if (found->rejection.len == 0 || found->count == 0 ||
        found->items[0].kind != TT_ISSUE_UNKNOWN_FIELD) {
        return;
    }
    const char *whole =
        tt_arena_printf(rq->arena, "%.*s: .%.*s: field not declared in schema",
                        TT_STR_ARG(found->rejection), TT_STR_ARG(found->items[0].field));
    rq->warnings.rejection = whole != NULL ? tt_str_c(whole) : found->rejection;
}

/* Decodes an applied configuration. A body that starts like JSON may be YAML in flow style. */
static int decode_config(struct api_request *rq, struct api_write *op, struct tt_object *ret_config,
                         struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    int r = api_write_decode(rq, op, ret_config, err);
    if (r != TT_EBADREQUEST || op->body.ptr != rq->http->body.ptr ||
        tt_json_read(rq->worker->scratch, op->body, &doc, NULL) == TT_OK) {
        return r;
    }
    tt_err_init(err);
    r = api_yaml_json(rq, &op->body, err);
    return r ? r : api_write_decode(rq, op, ret_config, err);
}

static int admit_apply(struct api_request *rq, struct api_write *op, struct tt_err *err)
{
    struct tt_object config;
    struct tt_manager manager;
    reset_attempt(op);
    int r = decode_config(rq, op, &config, err);
    if (r != TT_OK) {
        add_unknown_field(rq);
    }
    if (r == TT_OK) {
        r = check_name(rq, &config, err);
    }
    if (r == TT_OK) {
        r = api_write_manager(rq, op, &manager, err);
    }
    if (r) {
        return r;
    }
    bool creates =
        rq->path.subresource.len == 0 && tt_version_get(op->admission.version, rq->key) == NULL;
    return (creates ? apply_new : apply_existing)(rq, op, &config, &manager, err);
}

static int handle_patch(struct api_request *rq, struct tt_err *err)
{
    struct api_write *op = NULL;
    int r = api_write_new(rq, &op, err);
    if (r) {
        return r;
    }
    r = api_patch_type(rq, &op->patch_type, err);
    if (r) {
        return r;
    }
    op->body = rq->http->body;
    op->admit = op->patch_type == TT_PATCH_APPLY ? admit_apply : admit_patch;
    /* kubectl and client libraries send JSON, which is valid YAML. */
    if (op->patch_type == TT_PATCH_APPLY && !tt_str_starts(tt_str_trim(op->body), TT_STR("{"))) {
        r = api_yaml_json(rq, &op->body, err);
    }
    if (r) {
        return r;
    }
    return api_write_start(rq, op, err);
}

static const struct api_operation operations[] = {
    {TT_VERB_UPDATE, NULL, NULL, handle_update},
    {TT_VERB_UPDATE, "status", NULL, handle_update},
    {TT_VERB_UPDATE, "finalize", NULL, handle_update},
    {TT_VERB_UPDATE, "ephemeralcontainers", NULL, handle_update},
    {TT_VERB_UPDATE, "resize", NULL, handle_update},
    {TT_VERB_UPDATE, "approval", NULL, handle_update},
    {TT_VERB_PATCH, NULL, NULL, handle_patch},
    {TT_VERB_PATCH, "status", NULL, handle_patch},
    {TT_VERB_PATCH, "ephemeralcontainers", NULL, handle_patch},
    {TT_VERB_PATCH, "resize", NULL, handle_patch},
    {TT_VERB_PATCH, "approval", NULL, handle_patch},
};
const struct api_feature api_update_feature = {.name = "update", API_OPERATIONS(operations)};
