/* Example output:
 *   Scaling: Running, with 3 of the 3 replicas that the spec or autoscaler requests.
 *     wins:  Override (override-deployment-web), at least 1: woken manually
 *     loses: Schedule (Schedule/office-hours), stopped: Schedule office-hours is closed ... */
#include "model/view/why/scaling_text.h"

#include "base/clock.h"
#include "base/printable.h"
#include "model/kinds/infra/node_pool.h"

static void write_bound(const struct tt_scaling_bound *bound, const char *role, struct tt_buf *text)
{
    char until[TT_TIME_TEXT_SIZE];
    tt_buf_printf(text, "  %-6s %s (", role, tt_scaling_sources[bound->source]);
    (void)tt_buf_printable(text, bound->owner.len > 0 ? bound->owner : bound->name);
    tt_buf_c(text, bound->max == 0 ? "), stopped" : ")");
    if (bound->min > 0) {
        tt_buf_printf(text, ", at least %lld", (long long)bound->min);
    }
    if (bound->max > 0 && bound->max != TT_SCALING_UNBOUNDED) {
        tt_buf_printf(text, ", at most %lld", (long long)bound->max);
    }
    if (bound->until_ms > 0 && bound->source != TT_SOURCE_SCHEDULE) { /* its reason has the time */
        tt_buf_printf(text, ", until %.*s", (int)tt_time_format(bound->until_ms, until), until);
    }
    tt_buf_c(text, bound->reason.len > 0 ? ": " : "");
    (void)tt_buf_printable(text, bound->reason);
    tt_buf_char(text, '\n');
}

static void write_bounds(yyjson_val *entries, int64_t desired, struct tt_buf *text)
{
    struct tt_scaling_decision decision = tt_scaling_clamp(entries, desired);
    yyjson_val *entry;
    size_t i, count;
    bool has_losers = false;
    yyjson_arr_foreach(entries, i, count, entry)
    {
        has_losers |= tt_scaling_bound_read(entry).is_overruled;
    }
    yyjson_arr_foreach(entries, i, count, entry)
    {
        /* If the count is not clamped, the strongest bound still wins by overruling others. */
        const struct tt_scaling_bound bound = tt_scaling_bound_read(entry);
        bool wins = decision.is_bounded ? tt_str_eq(bound.name, decision.winner.name)
                                        : i == 0 && has_losers;
        write_bound(&bound, wins ? "wins:" : bound.is_overruled ? "loses:" : "holds:", text);
    }
}

void tt_scaling_write_instance(yyjson_val *entry, struct tt_buf *text)
{
    struct tt_str message = tt_json_get_str(entry, "message");
    tt_buf_c(text, "Scaling: ");
    (void)tt_buf_printable(text, tt_json_get_str(entry, "state"));
    tt_buf_c(text, "; the desired state is ");
    (void)tt_buf_printable(text, tt_json_get_str(entry, "desiredState"));
    tt_buf_c(text, message.len > 0 ? ", but: " : ".");
    (void)tt_buf_printable(text, message);
    tt_buf_char(text, '\n');
    write_bounds(yyjson_obj_get(entry, "bounds"), 1, text);
}

void tt_scaling_write(yyjson_val *object, struct tt_buf *text)
{
    const struct tt_scaling_kind *kind = tt_scaling_kind(tt_json_get_str(object, "kind"));
    yyjson_val *entries = tt_json_get(object, "status.scaling.bounds");
    int64_t desired = tt_json_get_i64(object, "spec.replicas", 1);
    struct tt_scaling_decision decision = tt_scaling_decide(object, desired);
    if (kind == NULL || yyjson_arr_size(entries) == 0) {
        return;
    }
    tt_buf_c(text, "Scaling: ");
    (void)tt_buf_printable(text, tt_json_get_str(object, "status.scaling.phase"));
    if (kind->has_replicas) {
        tt_buf_printf(text, ", with %lld of the %lld replicas that the spec or autoscaler requests",
                      (long long)decision.count, (long long)desired);
    }
    tt_buf_c(text, ".\n");
    write_bounds(entries, desired, text);
}

static void write_member(yyjson_val *entry, const char *state, const char *otherwise,
                         struct tt_buf *text)
{
    struct tt_str message = tt_json_get_str(entry, "message");
    tt_buf_c(text, "  ");
    (void)tt_buf_printable(text, tt_json_get_str(entry, "name"));
    tt_buf_printf(text, " has been %s since ", state);
    (void)tt_buf_printable(text, tt_json_get_str(entry, "since"));
    tt_buf_c(text, ": ");
    (void)tt_buf_printable(text, message.len > 0 ? message : tt_str_c(otherwise));
    tt_buf_char(text, '\n');
}

bool tt_node_autoscaling_write(yyjson_val *object, struct tt_buf *text)
{
    yyjson_val *settings = tt_json_get(object, "spec.nodeAutoscaling"), *entry;
    yyjson_val *state = tt_json_get(object, "status.nodeAutoscaling");
    size_t i, count;
    if (settings == NULL || !tt_str_eq_c(tt_json_get_str(object, "kind"), "ServerPool")) {
        return false;
    }
    int64_t size = tt_pool_size(object), most = tt_json_get_i64(settings, "maxReplicas", 0);
    tt_buf_printf(text,
                  "Node autoscaler: the desired size is %lld (minimum %lld, maximum %lld)%s.\n",
                  (long long)size, (long long)tt_json_get_i64(object, "spec.replicas", 0),
                  (long long)most, size >= most ? ", so the pool cannot grow" : "");
    if ((entry = tt_json_get(state, "draining")) != NULL) {
        write_member(entry, "draining", "it is removed once its pods have left", text);
    }
    if ((entry = tt_json_get(state, "drainingEmpty")) != NULL) {
        write_member(entry, "draining", "it is empty and is removed next", text);
    }
    yyjson_arr_foreach(tt_json_get(state, "underused"), i, count, entry)
    {
        write_member(entry, "underused",
                     size > tt_json_get_i64(object, "spec.replicas", 0)
                         ? "it may be removed after consolidateAfterSeconds"
                         : "the pool is at its minimum",
                     text);
    }
    return true;
}
