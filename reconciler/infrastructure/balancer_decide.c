#include "reconciler/infrastructure/balancer_decide.h"

#include <stddef.h>
#include <stdlib.h>

#include "base/share.h"
#include "reconciler/engine/engine.h"

enum { SERVERS_SIZE_MAX = 256 << 10, SERVER_SIZE = 140 /* in a result, without the name */ };
enum { AWS_TARGETS_MAX = 50 }; /* each takes one of the target group's 50 tags */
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
        return state->is_unowned && !state->is_changed ? BALANCER_ADOPT : BALANCER_NOTHING;
    }
    if (!state->exists) {
        return BALANCER_ADD;
    }
    if (state->is_changed) {
        return BALANCER_SET;
    }
    return state->is_disabled ? BALANCER_ENABLE : BALANCER_NOTHING;
}

struct tt_map *balancer_index_servers(yyjson_val *servers)
{
    struct tt_map *by_name = tt_map_new(yyjson_arr_size(servers) + 1, NULL);
    yyjson_arr_iter all = yyjson_arr_iter_with(servers);
    for (yyjson_val *one; (one = yyjson_arr_iter_next(&all)) != NULL;) {
        struct tt_str name = tt_json_get_str(one, "name");
        if (name.len > 0 && tt_map_get(by_name, name) == NULL) {
            TT_IGNORE(tt_map_set(by_name, name, one, NULL)); /* all fit */
        }
    }
    return by_name;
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
        usage.total_count++;
        usage.own_count += is_own;
    }
    return usage;
}

bool balancer_has_room(struct balancer_usage usage, struct tt_str name)
{
    uint64_t size = SERVER_SIZE + name.len;
    return tt_share_fits(usage.own + size, usage.total + size, SERVERS_SIZE_MAX);
}

bool balancer_reserve_server(struct balancer_usage *usage, yyjson_val *root, yyjson_val *observed)
{
    bool is_shared = yyjson_arr_size(tt_json_get(root, "spec.namespaces")) > 1 ||
                     balancer_lists(root, TT_STR("*"));
    /* HAProxy has about two sockets per connection of `maxconn`, and none for the health checks of
     * servers that are added at run time. A check that hangs keeps one. Other LoadBalancers can use
     * the same process, so the limit applies even to one that is not shared. */
    int64_t limit = tt_json_get(root, "spec.aws") == NULL ? tt_json_get_i64(observed, "maxconn", 0)
                    : is_shared                           ? AWS_TARGETS_MAX
                                                          : 0;
    return limit <= 0 || tt_share_fits(++usage->own_count, ++usage->total_count, (uint64_t)limit);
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
        [BALANCER_DRAIN] = "leave", [BALANCER_FORCE_REMOVE] = "cut", [BALANCER_ADOPT] = "adopt",
        [BALANCER_NOTHING] = NULL};
    return commands[action];
}

bool balancer_lists(yyjson_val *root, struct tt_str ns)
{
    size_t i, count;
    yyjson_val *item;
    yyjson_arr_foreach(tt_json_get(root, "spec.namespaces"), i, count, item)
    {
        if (tt_str_eq_c(tt_json_str_of(item), "*") || tt_str_eq(tt_json_str_of(item), ns)) {
            return true;
        }
    }
    return false;
}

struct tt_condition balancer_not_allowed(void)
{
    return (struct tt_condition){
        "Ready", "False", "NotAllowed",
        TT_STR("this namespace is not listed in the LoadBalancer's spec.namespaces")};
}

yyjson_val *balancer_observed(const struct tt_effect_row *watch)
{
    if (watch->state == TT_EFFECT_DONE && watch->code == TT_OK) {
        return watch->result;
    }
    return watch->state == TT_EFFECT_OPEN ? yyjson_obj_get(watch->request, "seen") : NULL;
}

static int compare_names(const void *a, const void *b)
{
    return tt_str_cmp(*(const struct tt_str *)a, *(const struct tt_str *)b);
}

struct tt_str *balancer_namespaces(yyjson_val *root, yyjson_val *servers, size_t *ret_count)
{
    yyjson_val *listed = tt_json_get(root, "spec.namespaces"), *item;
    struct tt_str *names =
        tt_xcalloc(yyjson_arr_size(listed) + yyjson_arr_size(servers) + 1, sizeof *names);
    size_t i, count, used = 0;
    yyjson_arr_foreach(listed, i, count, item)
    {
        names[used] = tt_json_str_of(item);
        used += tt_object_name_is_possible(names[used]);
    }
    yyjson_arr_foreach(servers, i, count, item)
    {
        struct tt_str name = tt_json_get_str(item, "name");
        ptrdiff_t dot = tt_str_find(name, '.');
        names[used] = tt_str_head(name, dot > 0 ? (size_t)dot : 0);
        used += tt_object_name_is_possible(names[used]);
    }
    qsort(names, used, sizeof *names, compare_names);
    *ret_count = used;
    return names;
}
