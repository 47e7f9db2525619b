/* Reads and compares container sizes. A resize may change only CPU and memory, may not remove a
 * request or a limit, and may not change the pod's QoS class. */
#include "model/kinds/autoscaling/pod_size.h"

#include "model/schema/validation.h"

static const char *const lists[] = {"containers", "initContainers"};

const char *tt_resource_name(enum tt_resource resource)
{
    return resource == TT_CPU ? "cpu" : "memory";
}

static tt_i128 nano_per_unit(enum tt_resource resource)
{
    return resource == TT_CPU ? TT_QUANTITY_ONE / 1000 : TT_QUANTITY_ONE;
}

int64_t tt_amount_parse(enum tt_resource resource, struct tt_str quantity)
{
    struct tt_quantity parsed;
    if (quantity.len == 0 || !tt_quantity_parse(quantity, &parsed) || parsed.nano <= 0) {
        return 0;
    }
    tt_i128 amount = (parsed.nano - 1) / nano_per_unit(resource) + 1;
    return amount < TT_AMOUNT_MAX ? (int64_t)amount : TT_AMOUNT_MAX;
}

int64_t tt_amount_of(enum tt_resource resource, yyjson_val *list)
{
    return tt_amount_parse(resource,
                           tt_json_str_of(yyjson_obj_get(list, tt_resource_name(resource))));
}

struct tt_str tt_amount_format(enum tt_resource resource, int64_t amount,
                               char out[TT_QUANTITY_TEXT_SIZE])
{
    bool is_binary = resource == TT_MEMORY && amount % 1024 == 0 && amount % 1000000 != 0;
    const struct tt_quantity quantity = {amount * nano_per_unit(resource),
                                         is_binary ? TT_QUANTITY_BINARY : TT_QUANTITY_DECIMAL};
    return tt_str(out, tt_quantity_format(&quantity, out));
}

struct tt_size tt_size_of(yyjson_val *container)
{
    struct tt_size size;
    yyjson_val *resources = yyjson_obj_get(container, "resources");
    for (enum tt_resource i = 0; i < TT_RESOURCES; i++) {
        size.requests[i] = tt_amount_of(i, yyjson_obj_get(resources, "requests"));
        size.limits[i] = tt_amount_of(i, yyjson_obj_get(resources, "limits"));
        /* In a template, a missing request stands for the limit. */
        if (tt_json_get(resources, i == TT_MEMORY ? "requests.memory" : "requests.cpu") == NULL) {
            size.requests[i] = size.limits[i];
        }
    }
    return size;
}

struct tt_size tt_size_of_mut(yyjson_mut_val *container)
{
    struct tt_size size;
    yyjson_mut_val *requests = tt_json_mut_get(container, "resources.requests");
    yyjson_mut_val *limits = tt_json_mut_get(container, "resources.limits");
    for (enum tt_resource i = 0; i < TT_RESOURCES; i++) {
        size.requests[i] = tt_amount_parse(i, tt_json_mut_get_str(requests, tt_resource_name(i)));
        size.limits[i] = tt_amount_parse(i, tt_json_mut_get_str(limits, tt_resource_name(i)));
    }
    return size;
}

bool tt_size_differs(const struct tt_size *a, const struct tt_size *b, enum tt_resource resource)
{
    return a->requests[resource] != b->requests[resource] ||
           a->limits[resource] != b->limits[resource];
}

bool tt_size_equal(const struct tt_size *a, const struct tt_size *b)
{
    return !tt_size_differs(a, b, TT_CPU) && !tt_size_differs(a, b, TT_MEMORY);
}

bool tt_size_exceeds(const struct tt_size *a, const struct tt_size *b)
{
    bool exceeds = false;
    for (enum tt_resource i = 0; i < TT_RESOURCES; i++) {
        exceeds |= a->requests[i] > b->requests[i] || a->limits[i] > b->limits[i];
    }
    return exceeds;
}

/* Consumes and returns the text up to the next separator, or all of it. */
static struct tt_str next_part(struct tt_str *rest, char separator)
{
    ptrdiff_t at = tt_str_find(*rest, separator);
    struct tt_str part = at < 0 ? *rest : tt_str_head(*rest, (size_t)at);
    *rest = at < 0 ? TT_STR("") : tt_str_skip(*rest, (size_t)at + 1);
    return part;
}

struct tt_size tt_held_size_next(struct tt_str *held)
{
    struct tt_size size;
    struct tt_str entry = next_part(held, ',');
    (void)next_part(&entry, '='); /* the name is only for users */
    for (enum tt_resource i = 0; i < TT_RESOURCES; i++) {
        size.requests[i] = tt_amount_parse(i, next_part(&entry, '/'));
        size.limits[i] = tt_amount_parse(i, next_part(&entry, '/'));
    }
    return size;
}

static bool policy_restarts(struct tt_str resource, struct tt_str policy, const struct tt_size *a,
                            const struct tt_size *b)
{
    return tt_str_eq_c(policy, "RestartContainer") &&
           tt_size_differs(a, b, tt_str_eq_c(resource, "cpu") ? TT_CPU : TT_MEMORY);
}

bool tt_size_needs_restart(yyjson_val *container, const struct tt_size *a, const struct tt_size *b)
{
    yyjson_val *policy;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(container, "resizePolicy"), i, n, policy)
    {
        if (policy_restarts(tt_json_get_str(policy, "resourceName"),
                            tt_json_get_str(policy, "restartPolicy"), a, b)) {
            return true;
        }
    }
    return false;
}

static yyjson_mut_val *list_of(yyjson_mut_val *pod, size_t list)
{
    return yyjson_mut_obj_get(yyjson_mut_obj_get(pod, "spec"), lists[list]);
}

static bool has_same(yyjson_mut_val *a, yyjson_mut_val *b, const char *dotted)
{
    return tt_json_equal(tt_json_mut_get(a, dotted), tt_json_mut_get(b, dotted));
}

bool tt_pod_is_resized(yyjson_mut_val *pod, yyjson_mut_val *old)
{
    for (size_t list = 0; list < 2; list++) {
        yyjson_mut_arr_iter before = yyjson_mut_arr_iter_with(list_of(old, list));
        yyjson_mut_val *container;
        size_t i, n;
        yyjson_mut_arr_foreach(list_of(pod, list), i, n, container)
        {
            if (!has_same(container, yyjson_mut_arr_iter_next(&before), "resources")) {
                return true;
            }
        }
    }
    return false;
}

/* Appends an entry of TT_HELD_SIZES_ANNOTATION with the greater amounts of two sizes. */
static void write_held_size(struct tt_buf *out, struct tt_str name, const struct tt_size *a,
                            const struct tt_size *b)
{
    char text[TT_QUANTITY_TEXT_SIZE];
    tt_buf_c(out, out->len > 0 ? "," : "");
    tt_buf_str(out, name);
    for (enum tt_resource i = 0; i < TT_RESOURCES; i++) {
        int64_t request = a->requests[i] > b->requests[i] ? a->requests[i] : b->requests[i];
        int64_t limit = a->limits[i] > b->limits[i] ? a->limits[i] : b->limits[i];
        tt_buf_char(out, i == 0 ? '=' : '/');
        tt_buf_str(out, tt_amount_format(i, request, text));
        tt_buf_char(out, '/');
        tt_buf_str(out, tt_amount_format(i, limit, text));
    }
}

static bool is_decreased(yyjson_mut_val *pod, yyjson_mut_val *old)
{
    for (size_t list = 0; list < 2; list++) {
        yyjson_mut_arr_iter after = yyjson_mut_arr_iter_with(list_of(pod, list));
        yyjson_mut_val *container;
        size_t i, n;
        yyjson_mut_arr_foreach(list_of(old, list), i, n, container)
        {
            const struct tt_size was = tt_size_of_mut(container);
            const struct tt_size now = tt_size_of_mut(yyjson_mut_arr_iter_next(&after));
            if (tt_size_exceeds(&was, &now)) {
                return true;
            }
        }
    }
    return false;
}

void tt_pod_held_sizes(yyjson_mut_val *pod, yyjson_mut_val *old, struct tt_buf *out)
{
    yyjson_mut_val *annotations = tt_json_mut_get(old, "metadata.annotations");
    struct tt_str stored =
        tt_json_mut_str_of(yyjson_mut_obj_get(annotations, TT_HELD_SIZES_ANNOTATION));
    if (tt_json_mut_get_str(old, "spec.nodeName").len == 0 || !is_decreased(pod, old)) {
        tt_buf_str(out, stored);
        return;
    }
    for (size_t list = 0; list < 2; list++) {
        yyjson_mut_val *container;
        size_t i, n;
        yyjson_mut_arr_foreach(list_of(old, list), i, n, container)
        {
            const struct tt_size was = tt_size_of_mut(container), held = tt_held_size_next(&stored);
            write_held_size(out, tt_json_mut_get_str(container, "name"), &was, &held);
        }
    }
}

const char *tt_pod_qos_class(yyjson_mut_val *pod)
{
    bool has_any = false, is_guaranteed = true;
    for (size_t list = 0; list < 2; list++) {
        yyjson_mut_val *container;
        size_t i, n;
        yyjson_mut_arr_foreach(list_of(pod, list), i, n, container)
        {
            struct tt_size size = tt_size_of_mut(container);
            /* A missing request defaults to the limit. */
            yyjson_mut_val *requests = tt_json_mut_get(container, "resources.requests");
            for (enum tt_resource k = 0; k < TT_RESOURCES; k++) {
                has_any |= size.requests[k] > 0 || size.limits[k] > 0;
                is_guaranteed &= size.limits[k] > 0 &&
                                 (size.limits[k] == size.requests[k] ||
                                  yyjson_mut_obj_get(requests, tt_resource_name(k)) == NULL);
            }
        }
    }
    return !has_any ? "BestEffort" : is_guaranteed ? "Guaranteed" : "Burstable";
}

/* Returns a copy of the container's requests or limits without CPU and memory. */
static yyjson_mut_val *other_resources(yyjson_mut_doc *doc, yyjson_mut_val *container,
                                       const char *dotted)
{
    yyjson_mut_val *list = tt_json_mut_get(container, dotted);
    yyjson_mut_val *copy = list != NULL ? tt_json_copy(doc, list) : yyjson_mut_obj(doc);
    for (enum tt_resource i = 0; copy != NULL && i < TT_RESOURCES; i++) {
        (void)tt_json_remove(copy, tt_str_c(tt_resource_name(i))); /* may be absent */
    }
    return copy;
}

static void check_list(struct rule_check *ctx, yyjson_mut_val *container, yyjson_mut_val *old,
                       bool is_limits, const struct tt_field_path *path)
{
    const char *dotted = is_limits ? "resources.limits" : "resources.requests";
    const struct tt_size now = tt_size_of_mut(container), was = tt_size_of_mut(old);
    yyjson_mut_doc *doc = tt_json_new(ctx->arena);
    yyjson_mut_val *others = doc != NULL ? other_resources(doc, container, dotted) : NULL;
    if (others == NULL || !tt_json_equal(others, other_resources(doc, old, dotted))) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, dotted,
                   "Forbidden: only cpu and memory resources are mutable");
    }
    for (enum tt_resource i = 0; i < TT_RESOURCES; i++) {
        if (is_limits ? was.limits[i] > 0 && now.limits[i] == 0
                      : was.requests[i] > 0 && now.requests[i] == 0) {
            rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, dotted,
                       "Forbidden: resource %s cannot be removed",
                       is_limits ? "limits" : "requests");
        }
    }
}

static void check_container(struct rule_check *ctx, yyjson_mut_val *container, yyjson_mut_val *old,
                            bool is_init, const struct tt_field_path *path)
{
    const struct tt_size now = tt_size_of_mut(container), was = tt_size_of_mut(old);
    bool always_restarts =
        tt_str_eq_c(is_init ? tt_json_mut_get_str(container, "restartPolicy")
                            : tt_json_mut_get_str(ctx->root, "spec.restartPolicy"),
                    "Always");
    yyjson_mut_val *policy;
    size_t i, n;
    check_list(ctx, container, old, false, path);
    check_list(ctx, container, old, true, path);
    if (!has_same(container, old, "resources.claims")) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "resources.claims",
                   "Forbidden: only cpu and memory resources are mutable");
    }
    if (is_init && !always_restarts && !tt_size_equal(&now, &was)) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "resources",
                   "Forbidden: resources for non-sidecar init containers are immutable");
    }
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(container, "resizePolicy"), i, n, policy)
    {
        if (!always_restarts &&
            policy_restarts(tt_json_mut_get_str(policy, "resourceName"),
                            tt_json_mut_get_str(policy, "restartPolicy"), &now, &was)) {
            rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "resizePolicy",
                       "Forbidden: RestartContainer requires the restartPolicy Always");
        }
    }
}

void tt_pod_validate_resize(struct tt_issues *causes, yyjson_mut_val *pod, yyjson_mut_val *old)
{
    struct rule_check ctx = {.causes = causes, .arena = causes->arena, .root = pod};
    const struct tt_field_path spec = {.name = TT_STR("spec")};
    if (strcmp(tt_pod_qos_class(pod), tt_pod_qos_class(old)) != 0) {
        rule_cause(&ctx, TT_ISSUE_FORBIDDEN, NULL, "spec",
                   "Forbidden: Pod QOS Class may not change as a result of resizing");
    }
    for (size_t list = 0; list < 2; list++) {
        const struct tt_field_path parent = {.parent = &spec, .name = tt_str_c(lists[list])};
        struct tt_field_path here = {.parent = &parent};
        yyjson_mut_arr_iter before = yyjson_mut_arr_iter_with(list_of(old, list));
        yyjson_mut_val *container;
        size_t n;
        yyjson_mut_arr_foreach(list_of(pod, list), here.index, n, container)
        {
            check_container(&ctx, container, yyjson_mut_arr_iter_next(&before), list == 1, &here);
        }
    }
}
