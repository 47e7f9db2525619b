/* Serves views: JSON documents that a function of model/view/ computes from the objects that the
 * caller may read. The handler of a view's route or operation calls api_view_serve:
 *
 *   static int handle_why(struct api_request *rq, struct tt_err *err)
 *   {
 *       return api_view_serve(rq, render_why, err);
 *   }
 *   static const struct api_operation operations[] = {{TT_VERB_GET, "why", NULL, handle_why}};
 *
 * The name of a view subresource must be listed in api/serve/path.c. With ?watch=true, the
 * response is one {"type":"MODIFIED","object":DOCUMENT} line at once and one for each change. The
 * stream ends if the view fails, and the client's next request receives the error.
 *
 * Ownership: a context and everything read through it last for one rendering.
 * Thread: the worker's.
 * Errors: those of the render function. */
#ifndef API_ROUTES_VIEWS_VIEW_H
#define API_ROUTES_VIEWS_VIEW_H

#include "api/serve/request.h"
#include "model/view/reader.h"

/* A set of resources and tables, which may have false positives. */
struct api_view_sources {
    uint64_t bits[8];
};
struct api_view_context {
    struct tt_view_reader reader; /* reads `version` with the caller's permissions */
    struct tt_object_id id;       /* the object in the path; kind "" for a non-resource route */
    struct api_request *rq;       /* its arena must not grow in a watch: use `arena` */
    struct tt_version *version;
    struct tt_arena *arena;
    struct api_view_sources sources; /* what was read so far */
    size_t work;                     /* bytes parsed so far, or their equivalent */
    size_t work_max;                 /* a view may lower it */
    uint64_t began_ns, deadline_ns;  /* CPU time of the thread */
    uint64_t check_ns;               /* monotonic; the deadline cannot have passed before this */
    /* The namespace with the most bytes in one list across namespaces, which the caller was
     * authorized for. The name lives as long as `version`. */
    struct tt_str largest_ns;
    size_t largest_size;
};
/* Appends the document, without any newline, to `out`. Must not respond or suspend the request. */
typedef int (*api_view_render)(struct api_view_context *view, struct tt_buf *out,
                               struct tt_err *err);

/* Responds with the document that `render` produces, or with ?watch=true streams it for at most an
 * hour. May call `render` after returning. Uses rq->op and rq->cleanup. */
int api_view_serve(struct api_request *rq, api_view_render render, struct tt_err *err) TT_MUST_USE;

/* Reads the object that the request path names, with the caller's permissions. Returns TT_ENOTFOUND
 * if it does not exist. */
int api_view_object(struct api_view_context *view, yyjson_val **ret_object,
                    struct tt_err *err) TT_MUST_USE;
/* Makes a watch render the view again when the resource or table of the store key `key` changes.
 * The reader calls it; a view must call it only for what it reads from view->version itself. */
void api_view_depend(struct api_view_context *view, struct tt_str key);
/* Returns the value of a query parameter, decoded into view->arena, or "" if it is absent or the
 * query cannot be parsed. */
struct tt_str api_view_parameter(struct api_view_context *view, const char *name);
/* Checks that the caller may perform `request`, as of view->version. Returns TT_EFORBIDDEN if
 * not. */
int api_view_authorize(struct api_view_context *view, const struct tt_auth_request *request,
                       struct tt_err *err) TT_MUST_USE;

/* Returns TT_ETOOLARGE once the view has used its CPU time. The reader calls it; a view must call
 * it while it reads from view->version itself. */
int api_view_check_time(struct api_view_context *view, struct tt_err *err) TT_MUST_USE;
/* Replaces the view's limits: from now on it may parse `work` bytes and use `time_ms` of CPU time,
 * within the limits of the whole rendering. A later call can raise them again, so a view can give
 * each namespace its own budget. */
void api_view_limit(struct api_view_context *view, size_t work, uint64_t time_ms);

/* ---- for view.c ---- */
/* Adds the resource or table of the store key `key`. */
void api_view_sources_add(struct api_view_sources *sources, struct tt_str key);
/* Prepares a context for one rendering. The caller frees view->arena. */
void api_view_context_init(struct api_view_context *view, struct api_request *rq,
                           struct tt_version *version, const struct tt_kinds *kinds);

#endif
