/* Nearly all requests are resource requests, which cost one lookup in `objects`. Other paths and
 * subresources are searched linearly, which is fast because there are a few dozen and their lengths
 * differ. */
#include "api/serve/routing.h"

static bool is_same(const char *a, const char *b)
{
    return a == b || (a && b && strcmp(a, b) == 0);
}

static void add_route(struct api_routing *routing, const struct api_feature *feature,
                      const struct api_route *route)
{
    struct tt_str path = tt_str_c(route->path);
    TT_ASSERT(routing->route_count < API_ROUTES_MAX);
    TT_ASSERT(route->access != TT_ACCESS_RESOURCE && route->handle != NULL);
    for (size_t i = 0; i < routing->route_count; i++) {
        const struct api_route *other = routing->routes[i].route;
        TT_ASSERT(other->method != route->method || strcmp(other->path, route->path) != 0);
    }
    bool is_prefix = tt_str_ends(path, TT_STR("*"));
    bool is_inner = !is_prefix && tt_str_starts(path, TT_STR("/apis/"));
    struct api_routing_row *row = &routing->routes[routing->route_count++];
    if (is_inner) {
        *row = routing->routes[routing->inner_count];
        row = &routing->routes[routing->inner_count++];
    }
    *row = (struct api_routing_row){tt_str_head(path, path.len - is_prefix), is_prefix,
                                    feature->allows_basic_auth, route};
}

static void add_operation(struct api_routing *routing, const struct api_operation *operation)
{
    TT_ASSERT(operation->verb < TT_VERB_COUNT && operation->handle != NULL);
    if (!operation->subresource && !operation->group) {
        TT_ASSERT(routing->objects[operation->verb] == NULL);
        routing->objects[operation->verb] = operation->handle;
        return;
    }
    TT_ASSERT(routing->special_count < API_OPERATIONS_MAX);
    for (size_t i = 0; i < routing->special_count; i++) {
        const struct api_operation *other = routing->special[i];
        TT_ASSERT(other->verb != operation->verb || !is_same(other->group, operation->group) ||
                  !is_same(other->subresource, operation->subresource));
    }
    routing->special[routing->special_count++] = operation;
}

void api_routing_init(struct api_routing *routing, const struct api_feature *const *features)
{
    memset(routing, 0, sizeof *routing);
    for (; *features; features++) {
        const struct api_feature *feature = *features;
        TT_ASSERT(routing->feature_count < API_FEATURES_MAX);
        routing->features[routing->feature_count++] = feature;
        for (size_t i = 0; i < feature->route_count; i++) {
            add_route(routing, feature, &feature->routes[i]);
        }
        for (size_t i = 0; i < feature->operation_count; i++) {
            add_operation(routing, &feature->operations[i]);
        }
    }
}

static bool matches(const struct api_routing_row *row, struct tt_str path)
{
    return row->is_prefix ? path.len > row->path.len && tt_str_starts(path, row->path)
                          : tt_str_eq(path, row->path);
}

int api_routing_find(const struct api_routing *routing, enum tt_http_method method,
                     struct tt_str path, const struct api_route **ret_route,
                     struct tt_str *ret_rest)
{
    int r = TT_ENOTFOUND;
    for (size_t i = 0; i < routing->route_count; i++) {
        const struct api_routing_row *row = &routing->routes[i];
        if (!matches(row, path)) {
            continue;
        }
        if (row->route->method == method) {
            *ret_route = row->route;
            *ret_rest = tt_str_skip(path, row->path.len);
            return TT_OK;
        }
        r = TT_EMETHOD;
    }
    return r;
}

bool api_routing_allows_basic_auth(const struct api_routing *routing, struct tt_str path)
{
    for (size_t i = 0; i < routing->route_count; i++) {
        if (routing->routes[i].allows_basic_auth && matches(&routing->routes[i], path)) {
            return true;
        }
    }
    return false;
}

bool api_routing_is_inner(const struct api_routing *routing, struct tt_str path)
{
    for (size_t i = 0; i < routing->inner_count; i++) {
        if (tt_str_eq(path, routing->routes[i].path)) {
            return true;
        }
    }
    return false;
}

static bool group_matches(const char *name, struct tt_str group)
{
    return name && tt_str_eq_c(group, name);
}

api_handler api_routing_operation(const struct api_routing *routing, enum tt_verb verb,
                                  struct tt_str group, struct tt_str subresource)
{
    api_handler found = subresource.len == 0 ? routing->objects[verb] : NULL;
    if (subresource.len == 0 && group.len == 0) {
        return found; /* the common case: no operation is specific to the core group */
    }
    for (size_t i = 0; i < routing->special_count; i++) {
        const struct api_operation *operation = routing->special[i];
        struct tt_str sub = operation->subresource ? tt_str_c(operation->subresource) : TT_STR("");
        if (operation->verb != verb || !tt_str_eq(sub, subresource)) {
            continue;
        }
        if (group_matches(operation->group, group)) {
            return operation->handle;
        }
        found = operation->group ? found : operation->handle;
    }
    return found;
}
