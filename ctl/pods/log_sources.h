/* Resolves command-line arguments to containers, for logs, exec and related commands. Pods are
 * selected by name, label or workload. If the first of several pods or containers is chosen by
 * default, that is reported on standard error.
 *
 * Ownership: a list owns its strings.
 * Thread: one at a time.
 * Errors: TT_ENOTFOUND if nothing matches; TT_EBADREQUEST for arguments that select no pods. */
#ifndef CTL_PODS_LOG_SOURCES_H
#define CTL_PODS_LOG_SOURCES_H

#include "ctl/common/targets.h"

enum { CTL_LOG_SOURCES_MAX = 1000 };

/* The selection from the command line. */
struct ctl_log_request {
    const char *word;        /* POD or TYPE/NAME; NULL if `labels` is set */
    const char *labels;      /* label selector; NULL if `word` is set */
    const char *container;   /* NULL: the default container, or all */
    bool all_containers;     /* including init and ephemeral; container is NULL */
    bool all_pods;           /* of a workload; false: the first running pod */
    struct tt_str query;     /* "follow=true&..."; added to every request */
    const char *subresource; /* such as "exec"; NULL: "log" */
};
/* One container. */
struct ctl_log_source {
    char *path;   /* request path */
    char *prefix; /* "[pod/web-1/app] " */
    char *label;  /* for errors: "pod/web-1, container app" */
};
struct ctl_log_sources {
    struct ctl_log_source *items; /* owned, including their strings */
    size_t count;                 /* at most CTL_LOG_SOURCES_MAX */
};
int ctl_log_sources_find(struct ctl_session *session, const struct ctl_log_request *request,
                         struct ctl_log_sources *ret, struct tt_err *err) TT_MUST_USE;
void ctl_log_sources_fini(struct ctl_log_sources *sources);

#endif
