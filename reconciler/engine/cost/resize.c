/* Recognizes resizes among the changes of pods. tt_pass_resize is in pass.c. */
#include "reconciler/engine/cost/resize.h"

#include "model/kinds/autoscaling/pod_size.h"
#include "reconciler/engine/engine.h"

/* Returns metadata.generation without parsing the pod, because most changes are status updates. A
 * label of that name has a string value. */
static uint64_t generation_of(const struct tt_item *item)
{
    const struct tt_str mark = TT_STR("\"generation\":");
    struct tt_str rest = item->value.bytes;
    uint64_t generation = 0;
    for (ptrdiff_t at; generation == 0 && (at = tt_str_find_str(rest, mark)) >= 0;) {
        rest = tt_str_skip(rest, (size_t)at + mark.len);
        for (size_t i = 0; i < rest.len && rest.ptr[i] >= '0' && rest.ptr[i] <= '9'; i++) {
            generation = generation * 10 + (uint64_t)(rest.ptr[i] - '0');
        }
    }
    return generation;
}

bool tt_pod_may_be_resized(const struct tt_item *pod)
{
    return generation_of(pod) > 1;
}

static bool has_previous_sizes(struct tt_observer *observer, const struct tt_item *pod)
{
    struct tt_view view;
    return tt_observe_contains(observer, pod, TT_HELD_SIZES_ANNOTATION) &&
           tt_observe_view(observer, pod, &view) &&
           yyjson_obj_get(tt_json_get(view.root, "metadata.annotations"),
                          TT_HELD_SIZES_ANNOTATION) != NULL;
}

bool tt_observe_is_resized(struct tt_observer *observer, const struct tt_change *change)
{
    struct tt_view before, now;
    uint64_t generation = generation_of(change->prev);
    if (generation > 1 && has_previous_sizes(observer, change->prev) &&
        !has_previous_sizes(observer, change->item)) {
        return true;
    }
    return generation != generation_of(change->item) &&
           tt_observe_view(observer, change->prev, &before) &&
           tt_observe_view(observer, change->item, &now) &&
           !(tt_view_has_same(&before, &now, "spec.containers") &&
             tt_view_has_same(&before, &now, "spec.initContainers"));
}
