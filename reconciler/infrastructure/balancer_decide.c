#include "reconciler/infrastructure/balancer_decide.h"

#include <stddef.h>

#include "base/share.h"

enum { SERVERS_SIZE_MAX = 256 << 10, SERVER_SIZE = 140 /* in a result, without the name */ };

static enum balancer_action decide_removal(const struct balancer_state *state)
{
    if (!state->exists || (state->is_busy && !state->is_drain_expired)) {
        return BALANCER_NOTHING;
    }
    return state->is_drain_expired ? BALANCER_FORCE_REMOVE : BALANCER_DRAIN;
}

enum tt_drift_action balancer_drift_action(const struct balancer_state *state)
{
    return tt_drift_decide(&(struct tt_drift_state){
        .differs =
            !state->is_removing && (!state->exists || state->is_changed || state->is_disabled),
        .is_changed = !state->is_applied,
        .policy = state->drift});
}

enum balancer_action balancer_decide(const struct balancer_state *state)
{
    enum tt_drift_action action = balancer_drift_action(state);
    if (state->is_removing) {
        return decide_removal(state);
    }
    if (action != TT_DRIFT_ACTION_APPLY && action != TT_DRIFT_ACTION_REPAIR) {
        return BALANCER_NOTHING;
    }
    if (!state->exists) {
        return BALANCER_ADD;
    }
    if (state->is_changed) {
        return BALANCER_SET;
    }
    return state->is_disabled ? BALANCER_ENABLE : BALANCER_NOTHING;
}

bool balancer_has_room(yyjson_val *servers, struct tt_str name)
{
    struct tt_str prefix = tt_str_head(name, (size_t)(tt_str_find(name, '.') + 1));
    uint64_t own = SERVER_SIZE + name.len, total = own;
    yyjson_arr_iter all = yyjson_arr_iter_with(servers);
    for (yyjson_val *one; (one = yyjson_arr_iter_next(&all)) != NULL;) {
        struct tt_str other = tt_json_get_str(one, "name");
        total += SERVER_SIZE + other.len;
        own += tt_str_starts(other, prefix) ? SERVER_SIZE + other.len : 0;
    }
    return tt_share_fits(own, total, SERVERS_SIZE_MAX);
}

const char *balancer_command(enum balancer_action action)
{
    static const char *const commands[] = {
        [BALANCER_ADD] = "add",     [BALANCER_SET] = "set",          [BALANCER_ENABLE] = "enter",
        [BALANCER_DRAIN] = "leave", [BALANCER_FORCE_REMOVE] = "cut", [BALANCER_NOTHING] = NULL};
    return commands[action];
}
