/* Extended resources and ports are counted in maps. An entry is removed when it returns to zero. */
#include "reconciler/containers/scheduler/resources.h"

#include <stdio.h>

#include "model/kinds/core/quota_usage.h"
#include "model/schema/quantity.h"

enum {
    PODS_PER_NODE_DEFAULT = 110,
    COUNTS_MAX = 1 << 30, /* effectively unlimited */
    ADDRESS_SIZE = 48,
    PORT_KEY_SIZE = 80,
};

static tt_i128 larger(tt_i128 a, tt_i128 b)
{
    return a > b ? a : b;
}

/* Parses a quantity. Returns 0 if it is invalid or negative, and INT64_MAX, which no node has, if
 * it overflows. */
static tt_i128 amount_of(yyjson_val *value, bool milli)
{
    struct tt_quantity quantity;
    if (!tt_quantity_parse(tt_json_str_of(value), &quantity) || quantity.nano <= 0) {
        return 0;
    }
    int64_t amount;
    bool fits =
        milli ? tt_quantity_milli(&quantity, &amount) : tt_quantity_value(&quantity, &amount);
    return fits ? amount : INT64_MAX;
}

static tt_i128 count_of(const struct tt_map *counts, struct tt_str name)
{
    const tt_i128 *count = counts != NULL ? tt_map_get(counts, name) : NULL;
    return count != NULL ? *count : 0;
}

static void set_count(struct tt_map **counts, struct tt_str name, tt_i128 amount)
{
    if (amount == 0) {
        (void)(*counts != NULL && tt_map_remove(*counts, name)); /* may be absent */
        return;
    }
    if (*counts == NULL) {
        *counts = tt_map_new(COUNTS_MAX, tt_free);
    }
    tt_i128 *count = tt_map_get(*counts, name);
    if (count == NULL) {
        count = TT_NEW(tt_i128);
        int r = tt_map_set(*counts, name, count, NULL);
        TT_ASSERT(r == TT_OK);
    }
    *count = amount;
}

/* Adds (sign 1) or subtracts (sign -1) the counts of `part`. */
static void add_counts(struct tt_map **sum, const struct tt_map *part, int sign)
{
    struct tt_str name;
    void *value;
    for (size_t i = 0; part != NULL && tt_map_next(part, &i, &name, &value);) {
        set_count(sum, name, count_of(*sum, name) + sign * *(const tt_i128 *)value);
    }
}

/* Reports whether `name` is an extended resource. ephemeral-storage is ignored, because agents do
 * not measure it yet. */
static bool is_extra(const char *name)
{
    static const char *const known[] = {"cpu", "memory", "pods", "ephemeral-storage"};
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (strcmp(name, known[i]) == 0) {
            return false;
        }
    }
    return true;
}

/* Reads one resource list. The caller sets `pods`. */
static void read_resources(yyjson_val *resources, struct room *room)
{
    size_t index;
    size_t count;
    yyjson_val *key;
    yyjson_val *value;
    room->cpu_milli = amount_of(yyjson_obj_get(resources, "cpu"), true);
    room->memory = amount_of(yyjson_obj_get(resources, "memory"), false);
    yyjson_obj_foreach(resources, index, count, key, value)
    {
        tt_i128 amount = is_extra(yyjson_get_str(key)) ? amount_of(value, false) : 0;
        if (amount > 0) {
            set_count(&room->extras, tt_json_str_of(key), amount);
        }
    }
}

/* A host port has a protocol and one address or all addresses. Each is counted twice: under its
 * address, and under ANY_PORT, which requests for all addresses look up. */
#define EVERYWHERE "0.0.0.0"
#define ANY_PORT   ""

static struct tt_str port_key(struct tt_str protocol, int64_t number, const char *address,
                              char out[PORT_KEY_SIZE])
{
    (void)snprintf(out, PORT_KEY_SIZE, "%.*s %lld %s", TT_STR_ARG(tt_str_head(protocol, 8)),
                   (long long)number, address);
    return tt_str_c(out);
}

static void take_port(struct room *room, struct tt_str key)
{
    set_count(&room->ports, key, count_of(room->ports, key) + 1);
}

static void read_ports(yyjson_val *container, struct room *room)
{
    size_t index;
    size_t count;
    yyjson_val *port;
    yyjson_arr_foreach(yyjson_obj_get(container, "ports"), index, count, port)
    {
        int64_t number = tt_json_get_i64(port, "hostPort", 0);
        struct tt_str protocol = tt_json_get_str(port, "protocol");
        struct tt_str address = tt_json_get_str(port, "hostIP");
        char text[ADDRESS_SIZE];
        char key[PORT_KEY_SIZE];
        (void)snprintf(text, sizeof text, "%.*s", TT_STR_ARG(address));
        if (number > 0 && number <= UINT16_MAX) {
            take_port(room, port_key(protocol, number, ANY_PORT, key));
            take_port(room, port_key(protocol, number, address.len > 0 ? text : EVERYWHERE, key));
        }
    }
}

/* Raises `res` to at least `one` plus `others`. */
static void raise_for(struct room *room, const struct room *one, const struct room *others)
{
    struct tt_str name;
    void *amount;
    room->cpu_milli = larger(room->cpu_milli, one->cpu_milli + others->cpu_milli);
    room->memory = larger(room->memory, one->memory + others->memory);
    for (size_t i = 0; one->extras != NULL && tt_map_next(one->extras, &i, &name, &amount);) {
        tt_i128 sum = *(const tt_i128 *)amount + count_of(others->extras, name);
        set_count(&room->extras, name, larger(count_of(room->extras, name), sum));
    }
}

/* Adds the init containers. They run one at a time, alongside the sidecars that started earlier. */
static void add_init_containers(yyjson_val *list, struct room *room)
{
    size_t index;
    size_t count;
    yyjson_val *container;
    const struct room none = {.cpu_milli = 0};
    struct room sidecars = {.cpu_milli = 0};
    struct room peak = {.cpu_milli = 0};
    yyjson_arr_foreach(list, index, count, container)
    {
        struct room one = {.cpu_milli = 0};
        read_resources(tt_json_get(container, "resources.requests"), &one);
        if (tt_pod_goes_on(container)) {
            read_ports(container, &one);
            room_add(&sidecars, &one);
        } else {
            raise_for(&peak, &one, &sidecars);
        }
        room_fini(&one);
    }
    room_add(room, &sidecars);
    raise_for(room, &peak, &none);
    room_fini(&sidecars);
    room_fini(&peak);
}

void room_of_pod(const struct tt_view *pod, struct room *ret_room)
{
    size_t index;
    size_t count;
    yyjson_val *container;
    *ret_room = (struct room){.cpu_milli = 0};
    yyjson_arr_foreach(tt_json_get(pod->root, "spec.containers"), index, count, container)
    {
        struct room one = {.cpu_milli = 0};
        read_resources(tt_json_get(container, "resources.requests"), &one);
        read_ports(container, &one);
        room_add(ret_room, &one);
        room_fini(&one);
    }
    add_init_containers(tt_json_get(pod->root, "spec.initContainers"), ret_room);
    struct room beyond = {.cpu_milli = 0};
    read_resources(tt_json_get(pod->root, "spec.overhead"), &beyond);
    room_add(ret_room, &beyond);
    room_fini(&beyond);
    ret_room->pods = 1;
}

void room_of_node(const struct tt_view *node, struct room *ret_room)
{
    yyjson_val *allocatable = tt_json_get(node->root, "status.allocatable");
    *ret_room = (struct room){.cpu_milli = 0};
    read_resources(allocatable, ret_room);
    ret_room->pods = amount_of(yyjson_obj_get(allocatable, "pods"), false);
    if (ret_room->pods == 0) {
        ret_room->pods = PODS_PER_NODE_DEFAULT;
    }
}

void room_fini(struct room *room)
{
    tt_map_free(room->extras);
    tt_map_free(room->ports);
    *room = (struct room){.cpu_milli = 0};
}

void room_add(struct room *sum, const struct room *part)
{
    sum->cpu_milli += part->cpu_milli;
    sum->memory += part->memory;
    sum->pods += part->pods;
    add_counts(&sum->extras, part->extras, 1);
    add_counts(&sum->ports, part->ports, 1);
}

void room_take(struct room *sum, const struct room *part)
{
    sum->cpu_milli -= part->cpu_milli;
    sum->memory -= part->memory;
    sum->pods -= part->pods;
    TT_ASSERT(sum->cpu_milli >= 0 && sum->memory >= 0 && sum->pods >= 0);
    add_counts(&sum->extras, part->extras, -1);
    add_counts(&sum->ports, part->ports, -1);
}

/* Reports whether an extended resource is insufficient, and returns the alphabetically first
 * one. */
static bool lacks_extra(const struct room *all, const struct room *used, const struct room *wanted,
                        struct tt_str *ret_name)
{
    struct tt_str name;
    void *amount;
    bool any = false;
    for (size_t i = 0; wanted->extras != NULL && tt_map_next(wanted->extras, &i, &name, &amount);) {
        tt_i128 left = count_of(all->extras, name) - count_of(used->extras, name);
        if (*(const tt_i128 *)amount > left && (!any || tt_str_cmp(name, *ret_name) < 0)) {
            *ret_name = name;
            any = true;
        }
    }
    return any;
}

/* Reports whether a port key, such as "TCP 80 10.0.0.1", conflicts with a used port. */
static bool is_taken(const struct room *used, struct tt_str port)
{
    char text[PORT_KEY_SIZE];
    struct tt_str rest = port;
    struct tt_str protocol = TT_STR("");
    struct tt_str number = TT_STR("");
    uint64_t value = 0;
    bool is_key = tt_str_cut(&rest, ' ', &protocol) && tt_str_cut(&rest, ' ', &number) &&
                  tt_str_to_u64(number, &value);
    TT_ASSERT(is_key);
    if (rest.len == 0) {
        return false; /* ANY_PORT: the key with the address is checked instead */
    }
    bool everywhere = tt_str_eq_c(rest, EVERYWHERE);
    struct tt_str other =
        port_key(protocol, (int64_t)value, everywhere ? ANY_PORT : EVERYWHERE, text);
    return count_of(used->ports, port) > 0 || count_of(used->ports, other) > 0;
}

static bool lacks_port(const struct room *used, const struct room *wanted)
{
    struct tt_str port;
    void *count;
    bool any = false;
    for (size_t i = 0;
         !any && wanted->ports != NULL && tt_map_next(wanted->ports, &i, &port, &count);) {
        any = is_taken(used, port);
    }
    return any;
}

enum room_lack room_lacks(const struct room *all, const struct room *used,
                          const struct room *wanted, struct tt_str *ret_extra)
{
    if (wanted->cpu_milli > all->cpu_milli - used->cpu_milli) {
        return ROOM_CPU;
    }
    if (wanted->memory > all->memory - used->memory) {
        return ROOM_MEMORY;
    }
    if (wanted->pods > all->pods - used->pods) {
        return ROOM_PODS;
    }
    if (lacks_extra(all, used, wanted, ret_extra)) {
        return ROOM_EXTRA;
    }
    if (lacks_port(used, wanted)) {
        return ROOM_PORT;
    }
    return ROOM_FITS;
}
