/* Drift detection and repair slots.
 *
 * An object holds a slot (status.repairTime) until it is in sync again. The slot expires after
 * SLOT_TTL_MS, so an object that cannot be repaired does not block the others.
 *
 * The controller's row in TABLE lists the slot holders, so each of thousands of waiting objects
 * reads only those few. The holder's own status is authoritative: the next object that acquires a
 * slot prunes holders that have finished or were deleted. Concurrent passes read and write the same
 * row, so one of them commits and the others count again. */
#include "reconciler/engine/drift.h"

#include "base/clock_filter.h"
#include "base/hash.h"
#include "base/intmath.h"
#include "base/json.h"
#include "lib/json/build.h"
#include "model/object/renames.h"
#include "model/object/repair.h"

enum {
    SLOT_TTL_MS = 600000,
    /* The delay before the next attempt to acquire a slot is a fraction of the age of the drift, so
     * that many waiting objects do not poll constantly. */
    WAIT_MS_MIN = 2000,
    WAIT_MS_MAX = 30000,
    WAIT_DIVISOR = 8,
    VALUE_SIZE_MAX = 300,
    TEXT_SIZE_MAX = 64 << 10,
    ROW_SIZE_MAX = 64 << 10,
};
#define TABLE              "drift"
#define NAMES              "objects"
#define REPAIR_TIME        "status.repairTime"
#define DRIFT              "status.drift"
#define APPLIED_HASH       "status.appliedHash"
#define APPLIED_GENERATION "status.appliedGeneration"

enum tt_drift_policy tt_drift_policy_from(struct tt_str text)
{
    return tt_str_eq_c(text, "Report")   ? TT_DRIFT_REPORT
           : tt_str_eq_c(text, "Ignore") ? TT_DRIFT_IGNORE
                                         : TT_DRIFT_REPAIR;
}

enum tt_drift_policy tt_drift_policy_of(yyjson_val *root)
{
    enum tt_drift_policy policy = tt_drift_policy_from(tt_json_get_str(root, "spec.driftPolicy"));
    return policy != TT_DRIFT_REPAIR && tt_repair_is_requested(root) ? TT_DRIFT_REPAIR : policy;
}

enum tt_drift_action tt_drift_decide(const struct tt_drift_state *state)
{
    if (!state->differs) {
        return TT_DRIFT_ACTION_NONE;
    }
    if (state->is_changed) {
        return TT_DRIFT_ACTION_APPLY;
    }
    switch (state->policy) {
    case TT_DRIFT_REPORT:
        return TT_DRIFT_ACTION_REPORT;
    case TT_DRIFT_IGNORE:
        return TT_DRIFT_ACTION_IGNORE;
    case TT_DRIFT_REPAIR:
        break;
    }
    return TT_DRIFT_ACTION_REPAIR;
}

/* ---- desired state ---- */

/* Mixes a member's hash. Members are summed because their order is irrelevant; without mixing,
 * swapping the values of two members could leave the sum unchanged. */
static uint64_t mix(uint64_t hash)
{
    hash = (hash ^ (hash >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    hash = (hash ^ (hash >> 27)) * UINT64_C(0x94d049bb133111eb);
    return hash ^ (hash >> 31);
}

/* Hashes a JSON value recursively. The nesting depth is bounded (lib/json/json.h). */
static uint64_t hash_value(struct tt_pass *pass, uint64_t hash, yyjson_val *value)
{
    size_t i, count;
    yyjson_val *name, *item;
    uint64_t sum = 0;
    if (yyjson_is_obj(value)) {
        yyjson_obj_foreach(value, i, count, name, item)
        {
            sum += mix(hash_value(pass, tt_fnv1a_str(hash, tt_json_str_of(name)), item));
        }
        return tt_fnv1a_str(hash, TT_STR("{}")) + sum;
    }
    if (!yyjson_is_arr(value)) {
        hash = yyjson_is_str(value) ? tt_fnv1a_str(hash, TT_STR("\"")) : hash;
        return tt_fnv1a_str(hash, tt_drift_text(pass, value));
    }
    hash = tt_fnv1a_str(hash, TT_STR("["));
    yyjson_arr_foreach(value, i, count, item)
    {
        hash = tt_fnv1a_str(hash_value(pass, hash, item), TT_STR(","));
    }
    return hash;
}

struct tt_str tt_drift_desired_hash(struct tt_pass *pass, const struct tt_view *view,
                                    yyjson_val *with)
{
    const uint64_t begin = TT_FNV_OFFSET_BASIS;
    uint64_t hash = hash_value(pass, begin, with);
    size_t i, count;
    yyjson_val *name, *item;
    tt_renames_convert_parsed(view->root, TT_SPELLING_STORED); /* a rename must not change it */
    yyjson_obj_foreach(yyjson_obj_get(view->root, "spec"), i, count, name, item)
    {
        struct tt_str text = tt_json_str_of(name);
        if (!tt_str_eq_c(text, "driftPolicy") && !tt_str_eq_c(text, "deletionPolicy")) {
            hash += mix(hash_value(pass, tt_fnv1a_str(begin, text), item));
        }
    }
    tt_renames_convert_parsed(view->root, TT_SPELLING_CURRENT);
    const char *text = tt_arena_printf(pass->arena, "%016llx", (unsigned long long)hash);
    return text != NULL ? tt_str_c(text) : TT_STR("");
}

bool tt_drift_is_applied(struct tt_pass *pass, const struct tt_view *view, yyjson_val *with)
{
    struct tt_str applied = tt_view_str(view, APPLIED_HASH);
    return applied.len > 0 ? tt_str_eq(applied, tt_drift_desired_hash(pass, view, with))
                           : tt_view_i64(view, APPLIED_GENERATION, 0) ==
                                 tt_view_i64(view, "metadata.generation", -1);
}

bool tt_drift_set_applied(struct tt_pass *pass, const struct tt_view *view,
                          struct tt_object *object, yyjson_val *with)
{
    int64_t generation = tt_view_i64(view, "metadata.generation", 0);
    return tt_json_set(object->doc, object->root, APPLIED_GENERATION,
                       yyjson_mut_sint(object->doc, generation)) &&
           tt_json_set_str(object->doc, object->root, APPLIED_HASH,
                           tt_drift_desired_hash(pass, view, with));
}

bool tt_drift_invalidate_applied(struct tt_object *object)
{
    /* Removing the hash would enable the comparison of generations. */
    return tt_json_mut_get(object->root, APPLIED_HASH) == NULL ||
           tt_json_set_str(object->doc, object->root, APPLIED_HASH, TT_STR("unknown"));
}

void tt_drift_clear_applied(struct tt_object *object)
{
    (void)tt_json_remove_path(object->root, APPLIED_GENERATION); /* may be absent */
    (void)tt_json_remove_path(object->root, APPLIED_HASH);
}

/* ---- reporting ---- */

struct tt_str tt_drift_text(struct tt_pass *pass, yyjson_val *value)
{
    TT_AUTO_BUF struct tt_buf text = {0};
    if (value == NULL || yyjson_is_str(value)) {
        return value == NULL ? TT_STR("") : tt_json_str_of(value);
    }
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_json_write(&text, value);
    struct tt_str all = tt_buf_ok(&text) ? tt_buf_view(&text) : TT_STR("(long)");
    char *copy = tt_arena_strndup(pass->arena, all.ptr, all.len);
    return copy != NULL ? tt_str(copy, all.len) : TT_STR("");
}

bool tt_drift_add(struct tt_drift *drift, struct tt_str field, struct tt_str desired,
                  struct tt_str found)
{
    yyjson_mut_doc *doc = drift->doc;
    if (drift->differences == NULL) {
        drift->differences = yyjson_mut_arr(doc);
    }
    if (yyjson_mut_arr_size(drift->differences) >= TT_DRIFT_DIFFERENCES_MAX) {
        return true;
    }
    return yyjson_mut_arr_append(
        drift->differences, TT_JSON_BUILD(doc, "{field: %, desired: %?, actual: %?}", TT_IN(field),
                                          TT_IN(tt_utf8_head(desired, VALUE_SIZE_MAX)),
                                          TT_IN(tt_utf8_head(found, VALUE_SIZE_MAX))));
}

bool tt_drift_write(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                    const struct tt_drift *drift)
{
    char text[TT_TIME_TEXT_SIZE];
    struct tt_str since = tt_view_str(view, DRIFT ".since");
    if (drift->differences == NULL) {
        (void)tt_json_remove_path(object->root, DRIFT); /* may be absent */
        (void)tt_json_remove_path(object->root, REPAIR_TIME);
        return true;
    }
    if (since.len == 0) {
        since = tt_str(text, tt_time_format(pass->now_ms, text));
    }
    return tt_json_set(object->doc, object->root, DRIFT,
                       TT_JSON_BUILD(object->doc, "{since: %, differences: %}", TT_IN(since),
                                     TT_IN(drift->differences)));
}

/* ---- repair slots ---- */

bool tt_drift_has_slot(const struct tt_view *view, uint64_t now_ms)
{
    uint64_t since_ms = 0;
    return tt_time_parse(tt_view_str(view, REPAIR_TIME), &since_ms) &&
           now_ms < since_ms + SLOT_TTL_MS && !tt_time_is_future(since_ms, now_ms);
}

struct count {
    const struct tt_view *view;  /* borrowed; the requesting object, not counted */
    size_t busy;                 /* other slot holders in its namespace */
    size_t all;                  /* other slot holders in all namespaces */
    struct tt_json_writer names; /* keys of the holders, for the new row */
};

static bool is_full(const struct count *count)
{
    return count->busy >= TT_DRIFT_LIMIT || count->all >= TT_DRIFT_LIMIT_ALL;
}

static int count_holder(struct tt_pass *pass, struct count *count, struct tt_str key,
                        struct tt_err *err)
{
    const struct tt_item *item = tt_version_get(pass->version, key);
    struct tt_view other;
    if (item == NULL || item == count->view->item) {
        return TT_OK;
    }
    int r = tt_pass_peek(pass, item, &other, err);
    if (r == TT_OK && tt_drift_has_slot(&other, pass->now_ms)) {
        tt_json_str(&count->names, NULL, key);
        count->all++;
        count->busy += tt_str_eq(other.ref.ns, count->view->ref.ns);
    }
    return r;
}

static int count_holders(struct tt_pass *pass, struct count *count, struct tt_err *err)
{
    const struct tt_item *row = NULL;
    yyjson_doc *doc = NULL;
    yyjson_val *name;
    size_t i, size;
    int r = tt_pass_row(pass, TT_STR(TABLE), tt_str_c(pass->controller), &row, err);
    if (r == TT_OK && row != NULL) {
        r = tt_json_read(pass->arena, row->value.bytes, &doc, err);
    }
    yyjson_arr_foreach(yyjson_obj_get(yyjson_doc_get_root(doc), NAMES), i, size, name)
    {
        if (r != TT_OK || is_full(count)) { /* the result is already known */
            break;
        }
        r = count_holder(pass, count, tt_json_str_of(name), err);
    }
    return r;
}

static void wait_for_slot(struct tt_pass *pass, const struct tt_view *view)
{
    uint64_t since_ms = pass->now_ms;
    /* Absent: the drift is new. */
    (void)tt_time_parse(tt_view_str(view, DRIFT ".since"), &since_ms);
    uint64_t part_ms = pass->now_ms > since_ms ? (pass->now_ms - since_ms) / WAIT_DIVISOR : 0;
    tt_pass_requeue_after(pass, tt_u64_min(tt_u64_max(part_ms, WAIT_MS_MIN), WAIT_MS_MAX));
}

int tt_drift_acquire_slot(struct tt_pass *pass, const struct tt_view *view,
                          struct tt_object *object, struct tt_str what, bool *ret_acquired,
                          struct tt_err *err)
{
    struct count count = {.view = view};
    char text[TT_TIME_TEXT_SIZE];
    TT_AUTO_BUF struct tt_buf row = {0};
    if (tt_drift_has_slot(view, pass->now_ms)) {
        *ret_acquired = true; /* an earlier repair has not converged yet */
        return TT_OK;
    }
    tt_buf_init(&row, ROW_SIZE_MAX);
    tt_json_begin(&count.names, &row);
    tt_json_object(&count.names, NULL);
    tt_json_array(&count.names, NAMES);
    int r = count_holders(pass, &count, err);
    if (r != TT_OK) {
        return r;
    }
    *ret_acquired = !is_full(&count);
    if (!*ret_acquired) {
        wait_for_slot(pass, view);
        return TT_OK;
    }
    tt_json_str(&count.names, NULL, view->item->key);
    tt_json_array_end(&count.names);
    tt_json_object_end(&count.names);
    tt_pass_event(pass, view, TT_EVENT_NORMAL, "Repaired", "%.*s: repairing the drift",
                  TT_STR_ARG(what));
    return tt_json_set_str(object->doc, object->root, REPAIR_TIME,
                           tt_str(text, tt_time_format(pass->now_ms, text)))
               ? tt_pass_put_row(pass, TT_STR(TABLE), tt_str_c(pass->controller), &row, err)
               : TT_FAIL(err, TT_ETOOLARGE, "set status.repairTime: memory limit exceeded");
}
