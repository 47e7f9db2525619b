/* Copies the settings that apply in place from a pool to its objects. The pool's user chooses them,
 * so admission checks each update. No other step of the pool depends on the result. */
#include "reconciler/engine/admission/round.h"
#include "reconciler/engine/attempt/attempt.h"
#include "reconciler/infrastructure/pool/pool.h"

enum { REJECTED_RETRY_MS = 5000, REJECTIONS_MAX = 8 /* in one pass, to spare the webhooks */ };

void pool_report_rejection(const struct pool *pool, const struct tt_err *why)
{
    pool_requeue(pool, REJECTED_RETRY_MS);
    if (why != NULL) {
        tt_pass_event(pool->pass, &pool->view, TT_EVENT_WARNING, "Refused", "%s",
                      tt_err_cause(why));
    }
}

/* The spec of an object, or its tags, at each stage of an update. */
struct stages {
    yyjson_mut_val *stored, *requested, *admitted;
};

/* Reports whether both the request and its admitted form change a member that `keys` has. Ignores
 * the member `skipped`, which may be NULL. */
static bool has_change(struct stages stages, yyjson_mut_val *keys, const char *skipped)
{
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(keys);
    for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&members)) != NULL;) {
        struct tt_str name = tt_json_mut_str_of(key);
        yyjson_mut_val *stored = tt_json_member(stages.stored, name);
        if (!yyjson_mut_equals_str(key, skipped) &&
            !tt_json_equal(stored, tt_json_member(stages.requested, name)) &&
            !tt_json_equal(stored, tt_json_member(stages.admitted, name))) {
            return true;
        }
    }
    return false;
}

/* Reports whether mutations have undone every requested change. */
static bool is_reverted(struct stages spec)
{
    const struct stages tags = {yyjson_mut_obj_get(spec.stored, "tags"),
                                yyjson_mut_obj_get(spec.requested, "tags"),
                                yyjson_mut_obj_get(spec.admitted, "tags")};
    return !has_change(spec, spec.requested, "tags") && !has_change(spec, spec.stored, "tags") &&
           !has_change(tags, tags.requested, NULL);
}

/* Submits an update to admission. Reports a rejection, and returns only the errors of the pass. */
static int update_admitted(struct pool *pool, const struct tt_view *view, struct tt_object *object,
                           struct tt_err *err)
{
    const struct tt_pass_savepoint before = tt_pass_save(pool->pass);
    struct stages spec = {yyjson_val_mut_copy(object->doc, yyjson_obj_get(view->root, "spec")),
                          tt_json_copy(object->doc, yyjson_mut_obj_get(object->root, "spec")),
                          NULL};
    if (spec.stored == NULL || spec.requested == NULL) {
        return TT_TOO_LARGE(err, "an object of the pool");
    }
    struct tt_err why;
    tt_err_init(&why);
    int r = tt_pass_update_admitted(pool->pass, view, object, &why);
    if (r == TT_EBUSY && pool->pass->write_count > 0) {
        return TT_FAIL(err, r, "%s", tt_err_cause(&why));
    }
    spec.admitted = yyjson_mut_obj_get(object->root, "spec");
    if (r != TT_OK) {
        pool_report_rejection(pool, &why);
        if (pool->rejection_count++ == 0) {
            pool->rejection = tt_arena_printf(pool->pass->arena, "%s", tt_err_cause(&why));
        }
    } else if (is_reverted(
                   spec)) { /* a mutation that adds a timestamp would cause endless writes */
        tt_pass_roll_back(pool->pass, &before);
    }
    return TT_OK;
}

/* Reports whether both values are absent or equal. */
static bool is_same(yyjson_val *a, yyjson_val *b)
{
    return a == b || tt_json_iequal(a, b);
}

/* Copies a field from the template, or removes it so that the default applies. */
static bool copy_field(struct tt_object *object, yyjson_mut_val *spec, const char *name,
                       yyjson_val *desired)
{
    if (desired == NULL) {
        (void)tt_json_remove(spec, tt_str_c(name)); /* may be absent */
        return true;
    }
    return tt_json_put(object->doc, spec, tt_str_c(name),
                       yyjson_val_mut_copy(object->doc, desired));
}

/* Sets the template's tags that `spec` lacks in `object`. Returns false if that fails, as it
 * does if a tag is missing and `object` is NULL. Other tags are kept, because an admission
 * policy may have added them. */
static bool sync_tags(yyjson_val *template, yyjson_val *spec, struct tt_object *object)
{
    yyjson_val *key, *value;
    size_t i, count;
    bool ok = true;
    yyjson_obj_foreach(yyjson_obj_get(template, "tags"), i, count, key, value)
    {
        struct tt_str name = tt_json_str_of(key);
        if (tt_json_iequal(value,
                           yyjson_obj_getn(yyjson_obj_get(spec, "tags"), name.ptr, name.len))) {
            continue;
        }
        ok = ok && object != NULL &&
             (tt_json_mut_get(object->root, "spec.tags") != NULL ||
              tt_json_set(object->doc, object->root, "spec.tags", yyjson_mut_obj(object->doc))) &&
             tt_json_put_str(object->doc, tt_json_mut_get(object->root, "spec.tags"), name,
                             tt_json_str_of(value));
    }
    return ok;
}

/* Copies the template's mutable fields to a Server or Software. */
static int sync_mutable_fields(struct pool *pool, const struct tt_view *view, yyjson_val *template,
                               struct tt_err *err)
{
    yyjson_val *spec = yyjson_obj_get(view->root, "spec");
    struct tt_object object;
    bool is_changed = !sync_tags(template, spec, NULL);
    for (size_t i = 0; i < POOL_MUTABLE_FIELDS; i++) {
        is_changed |= !is_same(yyjson_obj_get(template, pool_mutable_fields[i]),
                               yyjson_obj_get(spec, pool_mutable_fields[i]));
    }
    int r = is_changed ? tt_pass_edit(pool->pass, view, &object, err) : TT_OK;
    if (r != TT_OK || !is_changed) {
        return r;
    }
    yyjson_mut_val *changed = yyjson_mut_obj_get(object.root, "spec");
    bool ok = sync_tags(template, spec, &object);
    for (size_t i = 0; ok && i < POOL_MUTABLE_FIELDS; i++) {
        ok = copy_field(&object, changed, pool_mutable_fields[i],
                        yyjson_obj_get(template, pool_mutable_fields[i]));
    }
    return ok ? update_admitted(pool, view, &object, err)
              : TT_TOO_LARGE(err, "an object of the pool");
}

/* Copies the pool's settings to the backend. An outdated member keeps its port: the new one applies
 * to its replacement. */
static int sync_backend_settings(struct pool *pool, const struct member *member, struct tt_err *err)
{
    int64_t old_port = tt_view_i64(&member->backend, "spec.port", 0);
    int64_t port =
        member->state.is_outdated ? old_port : tt_json_get_i64(pool->spec, "loadBalancer.port", 0);
    int64_t drain_s = tt_json_get_i64(pool->spec, "loadBalancer.drainSeconds", 0);
    if (port == old_port && drain_s == tt_view_i64(&member->backend, "spec.drainSeconds", 0)) {
        return TT_OK;
    }
    struct tt_object object;
    int r = tt_pass_edit(pool->pass, &member->backend, &object, err);
    if (r != TT_OK) {
        return r;
    }
    return tt_json_set(object.doc, object.root, "spec.port", yyjson_mut_sint(object.doc, port)) &&
                   tt_json_set(object.doc, object.root, "spec.drainSeconds",
                               yyjson_mut_sint(object.doc, drain_s))
               ? update_admitted(pool, &member->backend, &object, err)
               : TT_TOO_LARGE(err, "an object of the pool");
}

/* Copies the pool's mutable settings to the records. */
static int sync_record_settings(struct pool *pool, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(pool->pass, &pool->records, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *desired = yyjson_obj_get(pool->spec, "records");
    yyjson_mut_val *spec = yyjson_mut_obj_get(object.root, "spec");
    static const char *const fields[] = {"ttl", "tsigSecretRef", "aws" /* has the same zone */};
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        if (!copy_field(&object, spec, fields[i], yyjson_obj_get(desired, fields[i]))) {
            return TT_TOO_LARGE(err, "an object of the pool");
        }
    }
    return update_admitted(pool, &pool->records, &object, err);
}

static int sync_member(struct pool *pool, const struct member *member, struct tt_err *err)
{
    int r = TT_OK;
    if (member->state.step >= POOL_LEAVING) {
        return TT_OK;
    }
    if (member->location != POOL_NO_LOCATION) {
        r = sync_mutable_fields(pool, &member->server,
                                pool_location(pool, (size_t)member->location), err);
    }
    if (r == TT_OK && member->software.item != NULL && !member->state.is_outdated) {
        r = sync_mutable_fields(pool, &member->software, yyjson_obj_get(pool->spec, "software"),
                                err);
    }
    bool has_backend = member->backend.item != NULL && !tt_view_is_deleting(&member->backend) &&
                       yyjson_obj_get(pool->spec, "loadBalancer") != NULL;
    return r == TT_OK && has_backend ? sync_backend_settings(pool, member, err) : r;
}

/* Reports whether the pass has other work, which must not wait for a slow webhook. Its commit
 * causes another pass. */
static bool is_busy(const struct pool *pool)
{
    bool has_work = pool->pass->write_count > 0;
    for (size_t i = 0; i < pool->count; i++) {
        has_work |= pool->members[i].is_new_step;
    }
    return has_work;
}

int pool_sync_settings(struct pool *pool, struct tt_err *err)
{
    int r = TT_OK;
    if (pool->replicas == 0 || is_busy(pool)) {
        return TT_OK;
    }
    if (pool_needs_records(pool) && pool->records.item != NULL && pool_owns(pool, &pool->records) &&
        !tt_view_is_deleting(&pool->records)) {
        r = sync_record_settings(pool, err);
        pool->are_records_stale |= pool->pass->write_count > 0;
    }
    for (size_t i = 0; r == TT_OK && i < pool->count && pool->rejection_count < REJECTIONS_MAX &&
                       !tt_pass_is_depleted(pool->pass);
         i++) {
        r = sync_member(pool, &pool->members[i], err);
    }
    return r;
}
