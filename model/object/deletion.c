/* Deletion is a pure decision about one object; deletion.h lists the cases.
 *   present ──delete──▶ marked (deletionTimestamp) ──no finalizers, grace 0──▶ removed
 *      └──────────────── nothing to wait for ─────────────────────────────────────▲
 * A second delete of a marked pod can shorten its grace period but never extend it. */
#include "model/object/deletion.h"

#include "base/clock.h"
#include "model/object/strategy.h"

static yyjson_mut_val *metadata_of(const struct tt_object *object)
{
    return tt_json_mut_get(object->root, "metadata");
}

static bool list_empty(yyjson_mut_val *list)
{
    return list == NULL || !yyjson_mut_is_arr(list) || yyjson_mut_arr_size(list) == 0;
}

static bool has_finalizers(const struct tt_object *object)
{
    const struct tt_strategy *strategy = tt_kind_strategy(object->kind);
    return !list_empty(tt_json_mut_get(object->root, "metadata.finalizers")) ||
           (strategy->blocks_removal != NULL && strategy->blocks_removal(object));
}

bool tt_object_add_finalizer(struct tt_object *object, struct tt_str finalizer)
{
    if (tt_object_has_finalizer(object, finalizer)) {
        return true;
    }
    yyjson_mut_val *list = tt_json_mut_get(object->root, "metadata.finalizers");
    if (list == NULL || !yyjson_mut_is_arr(list)) {
        list = yyjson_mut_arr(object->doc);
        if (list == NULL || !tt_json_set(object->doc, object->root, "metadata.finalizers", list)) {
            return false;
        }
    }
    return yyjson_mut_arr_add_strncpy(object->doc, list, finalizer.ptr, finalizer.len);
}

enum tt_propagation tt_object_propagation(const struct tt_object *object,
                                          enum tt_propagation fallback)
{
    if (tt_object_has_finalizer(object, TT_STR(TT_FINALIZER_ORPHAN))) {
        return TT_PROPAGATE_ORPHAN;
    }
    return tt_object_has_finalizer(object, TT_STR(TT_FINALIZER_FOREGROUND))
               ? TT_PROPAGATE_FOREGROUND
               : fallback;
}

static bool apply_propagation(struct tt_object *object, enum tt_propagation propagation)
{
    bool removed;
    if (propagation == TT_PROPAGATE_DEFAULT) {
        propagation = tt_object_propagation(object, TT_PROPAGATE_BACKGROUND);
    }
    if (propagation != TT_PROPAGATE_FOREGROUND) {
        tt_object_remove_finalizer(object, TT_STR(TT_FINALIZER_FOREGROUND), &removed);
    }
    if (propagation != TT_PROPAGATE_ORPHAN) {
        tt_object_remove_finalizer(object, TT_STR(TT_FINALIZER_ORPHAN), &removed);
    }
    switch (propagation) {
    case TT_PROPAGATE_FOREGROUND:
        return tt_object_add_finalizer(object, TT_STR(TT_FINALIZER_FOREGROUND));
    case TT_PROPAGATE_ORPHAN:
        return tt_object_add_finalizer(object, TT_STR(TT_FINALIZER_ORPHAN));
    case TT_PROPAGATE_DEFAULT:
    case TT_PROPAGATE_BACKGROUND:
        return true;
    }
    return true;
}

static bool set_deletion_time(struct tt_object *object, uint64_t now_ms, int64_t grace_seconds)
{
    char text[TT_TIME_TEXT_SIZE];
    uint64_t due_ms = now_ms + (uint64_t)grace_seconds * 1000u, earlier_ms = 0;
    /* A repeated deletion can advance the deadline, but never postpones it. */
    if (tt_time_parse(tt_json_mut_get_str(object->root, "metadata.deletionTimestamp"),
                      &earlier_ms) &&
        earlier_ms < due_ms) {
        due_ms = earlier_ms;
    }
    size_t size = tt_time_format(due_ms, text);
    yyjson_mut_val *metadata = metadata_of(object);
    return tt_json_put_str(object->doc, metadata, TT_STR("deletionTimestamp"),
                           tt_str(text, size)) &&
           tt_json_put_i64(object->doc, metadata, TT_STR("deletionGracePeriodSeconds"),
                           grace_seconds);
}

/* Marks the object as deleting. This changes its desired state, so the generation is
 * incremented. */
static bool mark(struct tt_object *object, uint64_t now_ms, int64_t grace_seconds)
{
    if (!set_deletion_time(object, now_ms, grace_seconds)) {
        return false;
    }
    int64_t generation = tt_json_mut_get_i64(object->root, "metadata.generation", 0);
    if (generation > 0 &&
        !tt_json_put_i64(object->doc, metadata_of(object), TT_STR("generation"), generation + 1)) {
        return false;
    }
    const struct tt_strategy *strategy = tt_kind_strategy(object->kind);
    return strategy->set_terminating == NULL || strategy->set_terminating(object);
}

int tt_object_prepare_delete(struct tt_object *object, const struct tt_deletion_options *options,
                             enum tt_deletion *ret_deletion, struct tt_err *err)
{
    TT_ASSERT(object->root != NULL);
    TT_ASSERT(metadata_of(object) != NULL);
    const struct tt_strategy *strategy = tt_kind_strategy(object->kind);
    int64_t grace = strategy->grace_seconds != NULL
                        ? strategy->grace_seconds(object, options->grace_seconds)
                        : 0;
    int r = strategy->check_delete != NULL ? strategy->check_delete(object, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    if (!tt_object_is_deleting(object)) {
        if (!apply_propagation(object, options->propagation)) {
            return TT_FAIL(err, TT_ETOOLARGE, "the object is too large to mark as deleted");
        }
        if (!has_finalizers(object) && grace == 0) {
            *ret_deletion = TT_DELETION_REMOVE;
            return TT_OK;
        }
        if (!mark(object, options->now_ms, grace)) {
            return TT_FAIL(err, TT_ETOOLARGE, "the object is too large to mark as deleted");
        }
        *ret_deletion = TT_DELETION_MARK;
        return TT_OK;
    }
    int64_t before = tt_json_mut_get_i64(object->root, "metadata.deletionGracePeriodSeconds", 0);
    if (!has_finalizers(object) && grace == 0) {
        *ret_deletion = TT_DELETION_REMOVE;
        return TT_OK;
    }
    if (options->grace_seconds >= 0 && grace < before) {
        if (!set_deletion_time(object, options->now_ms, grace)) {
            return TT_FAIL(err, TT_ETOOLARGE, "the object is too large to mark as deleted");
        }
        *ret_deletion = TT_DELETION_MARK;
        return TT_OK;
    }
    *ret_deletion = TT_DELETION_UNCHANGED;
    return TT_OK;
}

bool tt_object_deletion_complete(const struct tt_object *object)
{
    return tt_object_is_deleting(object) && !has_finalizers(object) &&
           tt_json_mut_get_i64(object->root, "metadata.deletionGracePeriodSeconds", 0) == 0;
}

bool tt_object_is_deleting(const struct tt_object *object)
{
    return tt_json_mut_get_str(object->root, "metadata.deletionTimestamp").len > 0;
}

/* Returns the index of the finalizer, or the size of the list if it is absent. */
static size_t finalizer_index(yyjson_mut_val *list, struct tt_str finalizer)
{
    size_t index;
    size_t count;
    yyjson_mut_val *item;
    yyjson_mut_arr_foreach(list, index, count, item)
    {
        if (tt_str_eq(tt_json_mut_str_of(item), finalizer)) {
            return index;
        }
    }
    return yyjson_mut_arr_size(list);
}

bool tt_object_retains(const struct tt_object *object)
{
    return tt_str_eq_c(tt_json_mut_get_str(object->root, "spec.deletionPolicy"), "Retain");
}

bool tt_object_has_finalizer(const struct tt_object *object, struct tt_str finalizer)
{
    yyjson_mut_val *list = tt_json_mut_get(object->root, "metadata.finalizers");
    return list != NULL && yyjson_mut_is_arr(list) &&
           finalizer_index(list, finalizer) < yyjson_mut_arr_size(list);
}

void tt_object_remove_finalizer(struct tt_object *object, struct tt_str finalizer,
                                bool *ret_removed)
{
    *ret_removed = tt_object_has_finalizer(object, finalizer);
    if (!*ret_removed) {
        return;
    }
    yyjson_mut_val *list = tt_json_mut_get(object->root, "metadata.finalizers");
    (void)yyjson_mut_arr_remove(list, finalizer_index(list, finalizer));
    if (yyjson_mut_arr_size(list) == 0) {
        (void)tt_json_remove(metadata_of(object), TT_STR("finalizers"));
    }
}
