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

struct balancer_usage balancer_usage_of(yyjson_val *servers, struct tt_str ns)
{
    struct balancer_usage usage = {0};
    yyjson_arr_iter all = yyjson_arr_iter_with(servers);
    for (yyjson_val *one; (one = yyjson_arr_iter_next(&all)) != NULL;) {
        struct tt_str name = tt_json_get_str(one, "name");
        bool is_own = name.len > ns.len && name.ptr[ns.len] == '.' && tt_str_starts(name, ns);
        usage.total += SERVER_SIZE + name.len;
        usage.own += is_own ? SERVER_SIZE + name.len : 0;
    }
    return usage;
}

bool balancer_has_room(struct balancer_usage usage, struct tt_str name)
{
    uint64_t size = SERVER_SIZE + name.len;
    return tt_share_fits(usage.own + size, usage.total + size, SERVERS_SIZE_MAX);
}

const char *balancer_command(enum balancer_action action)
{
    static const char *const commands[] = {
        [BALANCER_ADD] = "add",     [BALANCER_SET] = "set",          [BALANCER_ENABLE] = "enter",
        [BALANCER_DRAIN] = "leave", [BALANCER_FORCE_REMOVE] = "cut", [BALANCER_NOTHING] = NULL};
    return commands[action];
}
