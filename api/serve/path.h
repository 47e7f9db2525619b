/* Resolves a request path: non-resource routes from the routing table, and resource paths by their
 * shape.
 *
 *   /api/v1/ or /apis/GROUP/VERSION/, followed by one of:
 *   RESOURCE [/NAME [/SUBRESOURCE]]              cluster scope, or all namespaces
 *   namespaces/NS/RESOURCE [/NAME [/SUBRESOURCE]]
 *
 * /api/v1/namespaces/NAME/{status,finalize} are subresources of a Namespace, not resources in it.
 *
 * Ownership: the parts live in the arena or borrow from the path.
 * Thread: any.
 * Errors: TT_ENOTFOUND for an unknown path; TT_EBADREQUEST for invalid escapes. */
#ifndef API_SERVE_PATH_H
#define API_SERVE_PATH_H

#include "api/serve/routing.h"

struct api_path {
    const struct api_route *route; /* NULL for a resource request */
    enum tt_access access;         /* RESOURCE exactly when route is NULL */
    struct tt_str group, version;  /* "" if absent; group is "" for core */
    struct tt_str ns;              /* "" for cluster scope or all namespaces */
    struct tt_str resource;        /* plural; "" for a non-resource path */
    struct tt_str name;            /* "" for a collection */
    struct tt_str subresource;     /* "" for none */
    struct tt_str rest;            /* suffix of a wildcard route or proxy path */
    /* A proxy request: `rest` (empty, or starting with "/"), the query and the body belong to a pod
     * or site. */
    bool is_proxied;
};
/* Reports whether the path is parsed and names a collection, an object or a subresource. */
bool api_path_is_resource(const struct api_path *path);
/* Reports whether the request is a get of the subresource "why", "graph" or "timeline", which are
 * the views of an object (api/routes/views/view.h). Schemas and roles do not name views: a view
 * requires the permission to get its object (ADR 0429). */
bool api_path_is_view(const struct api_path *path, enum tt_verb verb);
/* Parses a request path. Returns TT_EMETHOD if a non-resource route exists but not for this method.
 * Converts the Step Functions name of a workflow object to its stored name. */
int api_path_parse(const struct api_routing *routing, struct tt_arena *arena,
                   enum tt_http_method method, struct tt_str path, struct api_path *ret_path,
                   struct tt_err *err) TT_MUST_USE;
/* Sets *ret_verb to the verb of a resource request. A GET of exec, attach or portforward counts as
 * POST, and a proxied HEAD or OPTIONS as GET. `watch` (the query parameter) makes a GET without a
 * subresource a watch. Returns TT_EMETHOD if the method is not valid for the path. */
int api_path_verb(const struct api_path *path, enum tt_http_method method, bool watch,
                  enum tt_verb *ret_verb, struct tt_err *err) TT_MUST_USE;

#endif
