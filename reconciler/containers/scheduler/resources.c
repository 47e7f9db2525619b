/* Extended resources and ports are counted in maps. An entry is removed when it returns to zero.
 * A map takes five times the memory of the JSON, so the extended resources of a pod are packed. */
#include "reconciler/containers/scheduler/resources.h"

#include <stdio.h>
#include <stdlib.h>

#include "model/kinds/autoscaling/pod_size.h"
#include "model/kinds/core/quota_usage.h"
#include "model/schema/quantity.h"

enum {
    PODS_PER_NODE_DEFAULT = 110,
    COUNTS_MAX = 1 << 30, /* effectively unlimited */
    ADDRESS_SIZE = 48,
    PORT_KEY_SIZE = 80,
    POD_EXTRAS_MIN = 4,        /* a pod with at most this many is always counted in full */
    UNOFFERED_EXTRAS_MAX = 64, /* names in a node's sum, for a resource that the node lacks */
    OFFERED_EXTRAS_MAX = 1024, /* for any other resource, plus POD_EXTRAS_MIN per pod */
};

/* One allocation, sorted by name. */
struct packed_extras {
    size_t count;
    uint32_t *offsets; /* in `names`; count + 1 */
    char *names;
    int64_t amounts[]; /* negated while a resource is ignored */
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

static struct tt_str name_at(const struct packed_extras *packed, size_t index)
{
    return tt_str(packed->names + packed->offsets[index],
                  packed->offsets[index + 1] - packed->offsets[index]);
}

static size_t extra_count(const struct resources *res)
{
    if (res->packed != NULL) {
        return res->packed->count;
    }
    return res->extras != NULL ? tt_map_count(res->extras) : 0;
}

/* Returns the index of `name`, or packed->count if it is absent. */
static size_t index_of(const struct packed_extras *packed, struct tt_str name)
{
    for (size_t low = 0, high = packed->count; low < high;) {
        size_t middle = low + (high - low) / 2;
        int order = tt_str_cmp(name_at(packed, middle), name);
        if (order == 0) {
            return middle;
        }
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    return packed->count;
}

static tt_i128 extra_of(const struct resources *res, struct tt_str name)
{
    if (res->packed == NULL) {
        return count_of(res->extras, name);
    }
    size_t index = index_of(res->packed, name);
    return index < res->packed->count ? larger(res->packed->amounts[index], 0) : 0;
}

/* Returns the amount of the next extended resource and stores its name, or returns 0 at the end. */
static tt_i128 next_extra(const struct resources *res, size_t *cursor, struct tt_str *ret_name)
{
    void *amount;
    while (res->packed != NULL && *cursor < res->packed->count) {
        size_t index = (*cursor)++;
        if (res->packed->amounts[index] > 0) {
            *ret_name = name_at(res->packed, index);
            return res->packed->amounts[index];
        }
    }
    return res->extras != NULL && tt_map_next(res->extras, cursor, ret_name, &amount)
               ? *(const tt_i128 *)amount
               : 0;
}

static void add_extra(struct resources *sum, struct tt_str name, tt_i128 amount)
{
    TT_ASSERT(sum->packed == NULL);
    set_count(&sum->extras, name, count_of(sum->extras, name) + amount);
}

static void add_extras(struct resources *sum, const struct resources *part, int sign)
{
    struct tt_str name;
    tt_i128 amount;
    for (size_t i = 0; (amount = next_extra(part, &i, &name)) != 0;) {
        add_extra(sum, name, sign * amount);
    }
}

static int compare_names(const void *a, const void *b)
{
    return tt_str_cmp(*(const struct tt_str *)a, *(const struct tt_str *)b);
}

/* Moves res->extras to res->packed. Amounts saturate as in amount_of. */
static void pack_extras(struct resources *res)
{
    size_t count = extra_count(res), size = 0;
    if (count == 0) {
        return;
    }
    TT_AUTO_FREE struct tt_str *names = tt_xcalloc(count, sizeof *names);
    for (size_t i = 0, at = 0; i < count && resources_next_extra(res, &at, &names[i]); i++) {
        size += names[i].len;
    }
    qsort(names, count, sizeof *names, compare_names);
    struct packed_extras *packed = tt_xcalloc(1, sizeof *packed + count * sizeof(int64_t) +
                                                     (count + 1) * sizeof(uint32_t) + size);
    packed->count = count;
    packed->offsets = (void *)(packed->amounts + count);
    packed->names = (char *)(packed->offsets + count + 1);
    for (size_t i = 0; i < count; i++) {
        tt_i128 amount = count_of(res->extras, names[i]);
        packed->amounts[i] = amount < INT64_MAX ? (int64_t)amount : INT64_MAX;
        packed->offsets[i + 1] = packed->offsets[i] + (uint32_t)names[i].len;
        memcpy(packed->names + packed->offsets[i], names[i].ptr, names[i].len);
    }
    tt_map_free(TT_TAKE(res->extras));
    res->packed = packed;
}

/* Reports whether `name` is counted in `extras`. */
static bool is_extra(const char *name)
{
    static const char *const known[] = {"cpu", "memory", "pods"};
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (strcmp(name, known[i]) == 0) {
            return false;
        }
    }
    return true;
}

/* Reads one resource list. The caller sets `pods`. */
static void read_resources(yyjson_val *resources, struct resources *res)
{
    size_t index;
    size_t count;
    yyjson_val *key;
    yyjson_val *value;
    res->cpu_milli = amount_of(yyjson_obj_get(resources, "cpu"), true);
    res->memory = amount_of(yyjson_obj_get(resources, "memory"), false);
    yyjson_obj_foreach(resources, index, count, key, value)
    {
        tt_i128 amount = is_extra(yyjson_get_str(key)) ? amount_of(value, false) : 0;
        if (amount > 0) {
            set_count(&res->extras, tt_json_str_of(key), amount);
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

static void take_port(struct resources *res, struct tt_str key)
{
    set_count(&res->ports, key, count_of(res->ports, key) + 1);
}

static void read_ports(yyjson_val *container, struct resources *res)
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
            take_port(res, port_key(protocol, number, ANY_PORT, key));
            take_port(res, port_key(protocol, number, address.len > 0 ? text : EVERYWHERE, key));
        }
    }
}

/* Raises `res` to at least `one` plus `others`. */
static void raise_for(struct resources *res, const struct resources *one,
                      const struct resources *others)
{
    struct tt_str name;
    void *amount;
    res->cpu_milli = larger(res->cpu_milli, one->cpu_milli + others->cpu_milli);
    res->memory = larger(res->memory, one->memory + others->memory);
    for (size_t i = 0; one->extras != NULL && tt_map_next(one->extras, &i, &name, &amount);) {
        tt_i128 sum = *(const tt_i128 *)amount + count_of(others->extras, name);
        set_count(&res->extras, name, larger(count_of(res->extras, name), sum));
    }
}

/* Adds the init containers. They run one at a time, alongside the sidecars that started earlier. */
static void add_init_containers(yyjson_val *list, struct resources *res)
{
    size_t index;
    size_t count;
    yyjson_val *container;
    const struct resources none = {.cpu_milli = 0};
    struct resources sidecars = {.cpu_milli = 0};
    struct resources peak = {.cpu_milli = 0};
    yyjson_arr_foreach(list, index, count, container)
    {
        struct resources one = {.cpu_milli = 0};
        read_resources(tt_json_get(container, "resources.requests"), &one);
        if (tt_pod_is_sidecar(container)) {
            read_ports(container, &one);
            resources_add(&sidecars, &one);
        } else {
            raise_for(&peak, &one, &sidecars);
        }
        resources_fini(&one);
    }
    resources_add(res, &sidecars);
    raise_for(res, &peak, &none);
    resources_fini(&sidecars);
    resources_fini(&peak);
}

/* Raises `requests` to the sizes that the node may still have allocated after a decrease. */
static void raise_to_allocated(const struct tt_view *pod, struct resources *requests)
{
    static const char *const lists[] = {"spec.containers", "spec.initContainers"};
    struct tt_str sizes = tt_json_str_of(
        yyjson_obj_get(tt_json_get(pod->root, "metadata.annotations"), TT_HELD_SIZES_ANNOTATION));
    tt_i128 cpu_milli = 0, memory = 0;
    yyjson_val *container;
    size_t i, n;
    for (size_t k = 0; sizes.len > 0 && k < 2; k++) {
        yyjson_arr_foreach(tt_json_get(pod->root, lists[k]), i, n, container)
        {
            const struct tt_size size = tt_held_size_next(&sizes);
            if (k == 0 || tt_pod_is_sidecar(container)) {
                cpu_milli += size.requests[TT_CPU];
                memory += size.requests[TT_MEMORY];
            }
        }
    }
    requests->cpu_milli = cpu_milli > requests->cpu_milli ? cpu_milli : requests->cpu_milli;
    requests->memory = memory > requests->memory ? memory : requests->memory;
}

void resources_of_pod(const struct tt_view *pod, struct resources *ret_res)
{
    size_t index;
    size_t count;
    yyjson_val *container;
    *ret_res = (struct resources){.cpu_milli = 0};
    yyjson_arr_foreach(tt_json_get(pod->root, "spec.containers"), index, count, container)
    {
        struct resources one = {.cpu_milli = 0};
        read_resources(tt_json_get(container, "resources.requests"), &one);
        read_ports(container, &one);
        resources_add(ret_res, &one);
        resources_fini(&one);
    }
    add_init_containers(tt_json_get(pod->root, "spec.initContainers"), ret_res);
    raise_to_allocated(pod, ret_res);
    struct resources overhead = {.cpu_milli = 0};
    read_resources(tt_json_get(pod->root, "spec.overhead"), &overhead);
    resources_add(ret_res, &overhead);
    resources_fini(&overhead);
    pack_extras(ret_res);
    ret_res->pods = 1;
}

void resources_of_node(const struct tt_view *node, struct resources *ret_res)
{
    yyjson_val *allocatable = tt_json_get(node->root, "status.allocatable");
    *ret_res = (struct resources){.cpu_milli = 0};
    read_resources(allocatable, ret_res);
    if (yyjson_obj_get(allocatable, "ephemeral-storage") == NULL) {
        set_count(&ret_res->extras, TT_STR("ephemeral-storage"), INT64_MAX);
    }
    ret_res->pods = amount_of(yyjson_obj_get(allocatable, "pods"), false);
    if (ret_res->pods == 0) {
        ret_res->pods = PODS_PER_NODE_DEFAULT;
    }
}

void resources_fini(struct resources *res)
{
    tt_map_free(res->extras);
    tt_free(res->packed);
    tt_map_free(res->ports);
    *res = (struct resources){.cpu_milli = 0};
}

tt_i128 resources_amount(const struct resources *res, struct tt_str name)
{
    if (tt_str_eq(name, TT_STR("cpu"))) {
        return res->cpu_milli;
    }
    return tt_str_eq(name, TT_STR("memory")) ? res->memory : extra_of(res, name);
}

bool resources_next_extra(const struct resources *res, size_t *cursor, struct tt_str *ret_name)
{
    return next_extra(res, cursor, ret_name) != 0;
}

void resources_limit_extras(struct resources *requests, const struct resources *all,
                            const struct resources *used, size_t pod_count)
{
    struct packed_extras *packed = requests->packed;
    if (packed == NULL || packed->count <= POD_EXTRAS_MIN) {
        return;
    }
    size_t count = extra_count(used);
    for (size_t i = 0; i < packed->count; i++) {
        struct tt_str name = name_at(packed, i);
        size_t count_max = extra_of(all, name) > 0 ? OFFERED_EXTRAS_MAX + POD_EXTRAS_MIN * pod_count
                                                   : UNOFFERED_EXTRAS_MAX;
        if (count < count_max || tt_str_eq(name, TT_STR("ephemeral-storage"))) {
            count += extra_of(used, name) == 0;
        } else if (packed->amounts[i] > 0) {
            packed->amounts[i] = -packed->amounts[i];
        }
    }
}

void resources_restore_extras(struct resources *requests, const struct resources *all,
                              struct resources *used, size_t pod_count)
{
    struct packed_extras *packed = requests->packed;
    struct tt_str name;
    if (packed == NULL || packed->count <= POD_EXTRAS_MIN) {
        return;
    }
    for (size_t at = 0; extra_count(used) < OFFERED_EXTRAS_MAX + POD_EXTRAS_MIN * pod_count &&
                        resources_next_extra(all, &at, &name);) {
        size_t index = index_of(packed, name);
        if (index < packed->count && packed->amounts[index] < 0) {
            packed->amounts[index] = -packed->amounts[index];
            add_extra(used, name, packed->amounts[index]);
        }
    }
}

void resources_add(struct resources *sum, const struct resources *part)
{
    sum->cpu_milli += part->cpu_milli;
    sum->memory += part->memory;
    sum->pods += part->pods;
    add_extras(sum, part, 1);
    add_counts(&sum->ports, part->ports, 1);
}

void resources_subtract(struct resources *sum, const struct resources *part)
{
    sum->cpu_milli -= part->cpu_milli;
    sum->memory -= part->memory;
    sum->pods -= part->pods;
    TT_ASSERT(sum->cpu_milli >= 0 && sum->memory >= 0 && sum->pods >= 0);
    add_extras(sum, part, -1);
    add_counts(&sum->ports, part->ports, -1);
}

static void add_count(struct tt_map **sum, const struct tt_map *part, int sign, struct tt_str name)
{
    set_count(sum, name, count_of(*sum, name) + sign * count_of(part, name));
}

static void add_relevant_ports(struct tt_map **sum, const struct tt_map *part, int sign,
                               const struct tt_map *requested)
{
    struct tt_str name;
    void *value;
    if (part == NULL || requested == NULL) {
        return;
    }
    if (tt_map_count(part) <= tt_map_count(requested)) {
        add_counts(sum, part, sign);
        return;
    }
    for (size_t i = 0; tt_map_next(requested, &i, &name, &value);) {
        add_count(sum, part, sign, name);
        if (tt_str_ends(name, TT_STR(" " ANY_PORT))) { /* is_taken also reads EVERYWHERE */
            char key[PORT_KEY_SIZE];
            (void)snprintf(key, sizeof key, "%.*s" EVERYWHERE, TT_STR_ARG(name));
            if (count_of(requested, tt_str_c(key)) == 0) {
                add_count(sum, part, sign, tt_str_c(key));
            }
        }
    }
}

void resources_add_relevant(struct resources *sum, const struct resources *part, int sign,
                            const struct resources *requests)
{
    sum->cpu_milli += sign * part->cpu_milli;
    sum->memory += sign * part->memory;
    sum->pods += sign * part->pods;
    if (extra_count(part) <= extra_count(requests)) {
        add_extras(sum, part, sign);
    } else {
        struct tt_str name;
        for (size_t i = 0; resources_next_extra(requests, &i, &name);) {
            add_extra(sum, name, sign * extra_of(part, name));
        }
    }
    add_relevant_ports(&sum->ports, part->ports, sign, requests->ports);
}

/* Reports whether an extended resource is insufficient, and returns the alphabetically first
 * one. */
static bool lacks_extra(const struct resources *all, const struct resources *used,
                        const struct resources *requests, struct tt_str *ret_name)
{
    struct tt_str name;
    tt_i128 amount;
    bool any = false;
    for (size_t i = 0; (amount = next_extra(requests, &i, &name)) != 0;) {
        tt_i128 left = extra_of(all, name) - extra_of(used, name);
        if (amount > left && (!any || tt_str_cmp(name, *ret_name) < 0)) {
            *ret_name = name;
            any = true;
        }
    }
    return any;
}

/* Reports whether a port key, such as "TCP 80 10.0.0.1", conflicts with a used port. */
static bool is_taken(const struct resources *used, struct tt_str port)
{
    char text[PORT_KEY_SIZE];
    struct tt_str rest = port;
    struct tt_str protocol = TT_STR("");
    struct tt_str number = TT_STR("");
    uint64_t value = 0;
    bool is_key = tt_str_cut(&rest, ' ', &protocol) && tt_str_cut(&rest, ' ', &number) &&
                  tt_str_to_u64(number, &value);
    if (!is_key || rest.len == 0) {
        return false; /* ANY_PORT: the key with the address is checked instead */
    }
    bool everywhere = tt_str_eq_c(rest, EVERYWHERE);
    struct tt_str other =
        port_key(protocol, (int64_t)value, everywhere ? ANY_PORT : EVERYWHERE, text);
    return count_of(used->ports, port) > 0 || count_of(used->ports, other) > 0;
}

static bool lacks_port(const struct resources *used, const struct resources *requests)
{
    struct tt_str port;
    void *count;
    bool any = false;
    for (size_t i = 0;
         !any && requests->ports != NULL && tt_map_next(requests->ports, &i, &port, &count);) {
        any = is_taken(used, port);
    }
    return any;
}

enum resources_fit resources_check(const struct resources *all, const struct resources *used,
                                   const struct resources *requests, struct tt_str *ret_extra)
{
    if (requests->cpu_milli > 0 && requests->cpu_milli > all->cpu_milli - used->cpu_milli) {
        return RESOURCES_NO_CPU;
    }
    if (requests->memory > 0 && requests->memory > all->memory - used->memory) {
        return RESOURCES_NO_MEMORY;
    }
    if (requests->pods > all->pods - used->pods) {
        return RESOURCES_NO_PODS;
    }
    if (lacks_extra(all, used, requests, ret_extra)) {
        return RESOURCES_NO_EXTRA;
    }
    if (lacks_port(used, requests)) {
        return RESOURCES_NO_PORT;
    }
    return RESOURCES_FIT;
}
