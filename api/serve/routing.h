/* The routing table: the routes and operations of all features.
 *
 * Ownership: borrows the features.
 * Thread: built before the workers start, then read by all of them.
 * Errors: TT_EMETHOD for a path that exists for another method. */
#ifndef API_SERVE_ROUTING_H
#define API_SERVE_ROUTING_H

#include "api/serve/feature.h"

enum { API_FEATURES_MAX = 64, API_ROUTES_MAX = 256, API_OPERATIONS_MAX = 128 };

struct api_routing {
    const struct api_feature *features[API_FEATURES_MAX]; /* in registration order */
    size_t feature_count;
    struct api_routing_row {
        struct tt_str path;     /* without the "*" */
        bool is_prefix;         /* the path ended with "*" */
        bool allows_basic_auth; /* copied from its feature */
        const struct api_route *route;
    } routes[API_ROUTES_MAX]; /* inner routes first (api_routing_is_inner) */
    size_t route_count, inner_count;
    api_handler objects[TT_VERB_COUNT]; /* operations for all kinds */
    /* Operations for a subresource or group. */
    const struct api_operation *special[API_OPERATIONS_MAX];
    size_t special_count;
};

/* Builds the table from the NULL-terminated `features`. Aborts if two claim the same route or
 * operation, or if a table is full. */
void api_routing_init(struct api_routing *routing, const struct api_feature *const *features);
/* Finds the first non-resource route that matches a method and path, and sets *ret_rest to the part
 * of the path that a trailing "*" matched, which is at least one character. Returns TT_ENOTFOUND,
 * or TT_EMETHOD if the path exists only for other methods. */
int api_routing_find(const struct api_routing *routing, enum tt_http_method method,
                     struct tt_str path, const struct api_route **ret_route,
                     struct tt_str *ret_rest) TT_MUST_USE;
/* Reports whether `path` matches a route of a feature that accepts a token as the password of HTTP
 * Basic authentication (allows_basic_auth). */
bool api_routing_allows_basic_auth(const struct api_routing *routing, struct tt_str path);
/* Reports whether `path` equals a non-resource route without a wildcard under "/apis/". Such a
 * route takes precedence over parsing the path as a resource path. */
bool api_routing_is_inner(const struct api_routing *routing, struct tt_str path);
/* Returns the handler for a verb on `subresource` ("" for the object or collection), or NULL if
 * there is none. A handler registered for `group` takes precedence over one for all groups. */
api_handler api_routing_operation(const struct api_routing *routing, enum tt_verb verb,
                                  struct tt_str group, struct tt_str subresource);

#endif
