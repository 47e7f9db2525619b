/* Copies the fields that apply in place from a pool's spec to its Servers, Software and records.
 * Admission checks all but Software, and no other step depends on the result (ADR 0900). */
#include "reconciler/engine/attempt/attempt.h"
#include "reconciler/engine/condition.h"
#include "reconciler/infrastructure/pool/pool.h"

enum { REJECTED_RETRY_MS = 5000 };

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
    if (r != TT_OK && pool->rejection.len == 0) {
        pool_report_rejection(pool, &why);
        const char *cause = tt_arena_printf(pool->pass->arena, "%s", tt_err_cause(&why));
        pool->rejection = tt_str_c(cause != NULL ? cause : "an update of settings was rejected");
    } else if (r == TT_OK && is_reverted(spec)) {
        /* A mutation that also adds a timestamp would otherwise cause endless writes. */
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

/* Reports whether a Server or Software lacks a mutable field or a tag of its template. */
static bool differs(const struct tt_view *view, yyjson_val *template)
{
    yyjson_val *spec = yyjson_obj_get(view->root, "spec");
    bool is_changed = !sync_tags(template, spec, NULL);
    for (size_t i = 0; i < POOL_MUTABLE_FIELDS; i++) {
        is_changed |= !is_same(yyjson_obj_get(template, pool_mutable_fields[i]),
                               yyjson_obj_get(spec, pool_mutable_fields[i]));
    }
    return is_changed;
}

/* Makes a copy of a Server or Software with the mutable fields and the tags of its template. */
static int edit(struct pool *pool, const struct tt_view *view, yyjson_val *template,
                struct tt_object *ret_object, struct tt_err *err)
{
    int r = tt_pass_edit(pool->pass, view, ret_object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *spec = yyjson_mut_obj_get(ret_object->root, "spec");
    bool ok = sync_tags(template, yyjson_obj_get(view->root, "spec"), ret_object);
    for (size_t i = 0; ok && i < POOL_MUTABLE_FIELDS; i++) {
        ok = copy_field(ret_object, spec, pool_mutable_fields[i],
                        yyjson_obj_get(template, pool_mutable_fields[i]));
    }
    return ok ? TT_OK : TT_TOO_LARGE(err, "an object of the pool");
}

int pool_sync_software(struct pool *pool, const struct member *member, struct tt_err *err)
{
    yyjson_val *template = yyjson_obj_get(pool->spec, "software");
    if (member->software.item == NULL || member->state.is_outdated ||
        !differs(&member->software, template)) {
        return TT_OK;
    }
    struct tt_object object;
    int r = edit(pool, &member->software, template, &object, err);
    return r != TT_OK ? r
                      : tt_pass_update(pool->pass, &member->software, &object, TT_PART_MAIN, err);
}

/* Reports whether the pass commits a change, which causes another pass. */
static bool has_work(const struct pool *pool)
{
    bool has_change = pool->pass->write_count > 0;
    for (size_t i = 0; i < pool->count; i++) {
        has_change |= pool->members[i].is_new_step;
    }
    return has_change;
}

/* Returns the template of a member whose Server needs an update, or NULL. */
static yyjson_val *changed_template(const struct pool *pool, const struct member *member)
{
    if (pool->replicas == 0 || member->state.step >= POOL_LEAVING ||
        member->location == POOL_NO_LOCATION || member->server.item == NULL) {
        return NULL;
    }
    yyjson_val *template = pool_location(pool, (size_t)member->location);
    return differs(&member->server, template) ? template : NULL;
}

static int update_servers(struct pool *pool, struct tt_round *round, struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < pool->count; i++) {
        const struct member *member = &pool->members[i];
        yyjson_val *template = changed_template(pool, member);
        if (template == NULL || tt_round_defer(round, pool->pass)) {
            continue;
        }
        size_t write_count = pool->pass->write_count;
        struct tt_object object;
        round->webhook_count++;
        r = edit(pool, &member->server, template, &object, err);
        r = r != TT_OK ? r : update_admitted(pool, &member->server, &object, err);
        round->position -= pool->pass->write_count > write_count; /* it is not offered again */
    }
    return r;
}

static const char *const record_settings[] = {"ttl", "tsigSecretRef", "aws"};

/* Reports whether the pool's DNSRecordSet lacks a setting of spec.records. */
static bool records_differ(const struct pool *pool)
{
    yyjson_val *desired = yyjson_obj_get(pool->spec, "records");
    yyjson_val *spec = yyjson_obj_get(pool->records.root, "spec");
    bool is_changed = false;
    for (size_t i = 0; i < sizeof record_settings / sizeof record_settings[0]; i++) {
        is_changed |= !is_same(yyjson_obj_get(desired, record_settings[i]),
                               yyjson_obj_get(spec, record_settings[i]));
    }
    return is_changed && pool_keeps_records(pool);
}

static int update_records(struct pool *pool, struct tt_round *round, struct tt_err *err)
{
    if (!records_differ(pool) || tt_round_defer(round, pool->pass)) {
        return TT_OK;
    }
    yyjson_val *desired = yyjson_obj_get(pool->spec, "records");
    size_t write_count = pool->pass->write_count;
    struct tt_object object;
    int r = tt_pass_edit(pool->pass, &pool->records, &object, err);
    for (size_t i = 0; r == TT_OK && i < sizeof record_settings / sizeof record_settings[0]; i++) {
        bool ok = copy_field(&object, yyjson_mut_obj_get(object.root, "spec"), record_settings[i],
                             yyjson_obj_get(desired, record_settings[i]));
        r = ok ? TT_OK : TT_TOO_LARGE(err, "an object of the pool");
    }
    round->webhook_count++;
    r = r != TT_OK ? r : update_admitted(pool, &pool->records, &object, err);
    bool is_written = pool->pass->write_count > write_count;
    round->position -= is_written;
    pool->are_records_stale |= is_written;
    return r;
}

int pool_sync_settings(struct pool *pool, struct tt_err *err)
{
    if (pool->replicas > 0 && has_work(pool)) { /* other work must not wait for a slow webhook */
        pool->has_deferred_update = records_differ(pool);
        for (size_t i = 0; i < pool->count; i++) {
            pool->has_deferred_update |= changed_template(pool, &pool->members[i]) != NULL;
        }
        return TT_OK;
    }
    uint64_t generation = (uint64_t)tt_view_i64(&pool->view, "metadata.generation", 0);
    struct tt_round round = tt_round_begin(pool->rounds, pool->pass,
                                           tt_str_hash(tt_view_uid(&pool->view)) + generation);
    int r = update_records(pool, &round, err);
    r = r == TT_OK ? update_servers(pool, &round, err) : r;
    if (r != TT_OK) {
        return r;
    }
    tt_round_end(pool->rounds, pool->pass, &round);
    pool->has_deferred_update = round.is_full && pool->pass->write_count > 0;
    /* Keep Refused if this pass has not submitted every object, because another may be rejected. */
    yyjson_val *ready = tt_view_condition(&pool->view, "Ready");
    bool is_partial = round.is_full || round.skip_count > 0;
    if (!pool_is_stale(&pool->view) && (is_partial || pool->rejection.len > 0) &&
        tt_str_eq_c(tt_json_get_str(ready, "reason"), "Refused")) {
        /* Reuse the message: one that varies by response would cause endless status writes. */
        pool->rejection = tt_json_get_str(ready, "message");
        pool_requeue(pool, REJECTED_RETRY_MS);
    }
    return TT_OK;
}
