#include "reconciler/infrastructure/balancer_decide.h"

#include <stddef.h>

#include "base/share.h"

enum { SERVERS_SIZE_MAX = 256 << 10, SERVER_SIZE = 140 /* in a result, without the name */ };
enum {
    COMMANDS_SIZE_MAX = 12000, /* approximate, per write: HAProxy reads 16 KiB lines */
    COMMAND_SIZE = 400,        /* per command, excluding names */
    COMMAND_NAMES = 4,         /* occurrences of the names in a command */
};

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

static size_t command_size(struct tt_str backend, struct tt_str name)
{
    return COMMAND_SIZE + COMMAND_NAMES * (backend.len + name.len);
}

static struct tt_str namespace_of(struct tt_str name)
{
    return tt_str_head(name, (size_t)tt_str_find(name, '.'));
}

bool balancer_make_room(yyjson_mut_val *commands, struct tt_str backend, struct tt_str name)
{
    for (;;) { /* each round removes a command */
        size_t own = command_size(backend, name), total = own, used = 0, largest = 0, last = 0;
        size_t i, count;
        struct tt_str ns = TT_STR("");
        yyjson_mut_val *command;
        yyjson_mut_arr_foreach(commands, i, count, command)
        {
            struct tt_str other = tt_json_mut_get_str(command, "name");
            size_t size = command_size(backend, other);
            used = tt_str_eq(namespace_of(other), ns) ? used + size : size;
            ns = namespace_of(other);
            total += size;
            own += tt_str_eq(ns, namespace_of(name)) ? size : 0;
            if (used > largest) {
                largest = used;
                last = i;
            }
        }
        if (total <= COMMANDS_SIZE_MAX || largest <= own) {
            return total <= COMMANDS_SIZE_MAX;
        }
        (void)yyjson_mut_arr_remove(commands, last); /* it exists */
    }
}

const char *balancer_command(enum balancer_action action)
{
    static const char *const commands[] = {
        [BALANCER_ADD] = "add",     [BALANCER_SET] = "set",          [BALANCER_ENABLE] = "enter",
        [BALANCER_DRAIN] = "leave", [BALANCER_FORCE_REMOVE] = "cut", [BALANCER_NOTHING] = NULL};
    return commands[action];
}
