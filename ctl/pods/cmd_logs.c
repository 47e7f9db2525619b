/* tuttictl logs: prints the container logs of a pod, a workload or all pods that match a selector.
 * Followed logs are streamed concurrently, and others sequentially. An error in one log does not
 * stop the others. */
#include <stdio.h>

#include "ctl/pods/log_stream.h"
#include "lib/http/uri.h"
#include "model/schema/quantity.h"

enum { FOLLOWED_MAX = 20, TAIL_SELECTED = 10, QUERY_SIZE_MAX = 4096 };
#define NS_PER_S 1000000000

struct logs {
    uint64_t timeout_s;                        /* --request-timeout; 0: the default */
    struct ctl_log_request request;            /* its query is built from the other options */
    const char *since, *since_time;            /* "5m" or RFC 3339; at most one; may be NULL */
    uint64_t tail;                             /* lines; UINT64_MAX: all */
    uint64_t followed_max;                     /* maximum number of concurrent streams */
    bool follow, previous, timestamps, prefix; /* all but `prefix` go into the query */
};

static int write_since(const struct logs *logs, struct tt_buf *query, struct tt_err *err)
{
    int64_t since_ns = 0;
    if (logs->since != NULL && logs->since_time != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "at most one of --since and --since-time may be specified");
    }
    if (logs->since != NULL) {
        if (!tt_duration_parse(tt_str_c(logs->since), &since_ns) || since_ns <= 0) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "invalid --since \"%s\": must be a duration such as 30s, 5m or 2h",
                           logs->since);
        }
        tt_buf_printf(query, "&sinceSeconds=%lld",
                      (long long)((since_ns + NS_PER_S - 1) / NS_PER_S));
    }
    if (logs->since_time != NULL) {
        tt_buf_c(query, "&sinceTime=");
        tt_uri_encode(query, tt_str_c(logs->since_time));
    }
    return TT_OK;
}

static int write_query(struct logs *logs, struct tt_buf *query, struct tt_err *err)
{
    if (logs->tail == UINT64_MAX && logs->request.labels != NULL) {
        logs->tail = TAIL_SELECTED; /* default with a selector */
    }
    tt_buf_printf(query, "follow=%s&previous=%s&timestamps=%s", logs->follow ? "true" : "false",
                  logs->previous ? "true" : "false", logs->timestamps ? "true" : "false");
    if (logs->tail != UINT64_MAX) {
        tt_buf_printf(query, "&tailLines=%llu", (unsigned long long)logs->tail);
    }
    int r = write_since(logs, query, err);
    logs->request.query = tt_buf_view(query);
    return r;
}

static int prepare_logs(const struct ctl_args *args, struct tt_err *err)
{
    struct logs *logs = args->state;
    struct ctl_log_request *request = &logs->request;
    size_t count = args->word_count;
    if (count == 2 && request->container == NULL && strchr(args->words[0], '/') == NULL) {
        request->container = args->words[--count]; /* logs POD CONTAINER */
    }
    request->word = count > 0 ? args->words[0] : NULL;
    if (count > 1 || (request->word != NULL) == (request->labels != NULL)) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "expected POD, TYPE/NAME or -l SELECTOR; run \"tuttictl get pods\" to list the pods");
    }
    if (request->container != NULL && request->all_containers) {
        return TT_FAIL(err, TT_EBADREQUEST, "-c cannot be used with --all-containers");
    }
    return TT_OK;
}

static int show(const struct logs *logs, struct ctl_session *session,
                const struct ctl_log_sources *sources, struct tt_err *err)
{
    if (logs->follow && sources->count > logs->followed_max) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "cannot follow %zu log streams, the limit is %llu: select fewer, or use "
                       "--max-log-requests %zu",
                       sources->count, (unsigned long long)logs->followed_max, sources->count);
    }
    const struct ctl_log_show show = {.kubeconfig = ctl_session_kubeconfig(session),
                                      .sources = sources,
                                      .concurrency = logs->follow ? sources->count : 1,
                                      .timeout_ms =
                                          logs->follow ? UINT64_MAX : logs->timeout_s * 1000,
                                      .prefix = logs->prefix};
    return ctl_log_show(&show, err);
}

static int run_logs(const struct ctl_args *args, struct tt_err *err)
{
    struct logs *logs = args->state;
    logs->timeout_s = args->common.timeout_s;

    struct ctl_session *session = args->session;
    TT_AUTO_BUF struct tt_buf query;
    struct ctl_log_sources sources = {.items = NULL};
    tt_buf_init(&query, QUERY_SIZE_MAX);
    int r = write_query(logs, &query, err);
    if (r == TT_OK) {
        r = ctl_log_sources_find(session, &logs->request, &sources, err);
    }
    if (r == TT_OK) {
        r = show(logs, session, &sources, err);
    }
    ctl_log_sources_fini(&sources);
    return r;
}

static const struct ctl_option logs_options[] = {
    CTL_OPTION(struct logs, request.labels, "selector", 'l', "SELECTOR",
               "Filter by label selector, such as a=b,c!=d"),
    CTL_OPTION(struct logs, request.container, "container", 'c', "NAME",
               "Container name (default: the pod's default container, or the first)"),
    CTL_OPTION(struct logs, request.all_containers, "all-containers", 0, NULL,
               "Print the logs of all containers in each pod"),
    CTL_OPTION(struct logs, request.all_pods, "all-pods", 0, NULL,
               "Print the logs of all pods of the workload"),
    CTL_OPTION(struct logs, follow, "follow", 'f', NULL, "Stream the logs"),
    CTL_OPTION(struct logs, tail, "tail", 0, "LINES",
               "Number of recent lines to print (default: all, or 10 with -l)"),
    CTL_OPTION(struct logs, since, "since", 0, "DURATION",
               "Print only logs newer than a duration such as 30s, 5m or 2h"),
    CTL_OPTION(struct logs, since_time, "since-time", 0, "RFC3339",
               "Print only logs written after this time"),
    CTL_OPTION(struct logs, timestamps, "timestamps", 0, NULL,
               "Prefix each line with its timestamp"),
    CTL_OPTION(struct logs, previous, "previous", 'p', NULL,
               "Print the logs of the previous instance of the container"),
    CTL_OPTION(struct logs, prefix, "prefix", 0, NULL,
               "Prefix each line with its pod and container name"),
    CTL_OPTION(struct logs, followed_max, "max-log-requests", 0, "COUNT",
               "Maximum number of logs to follow concurrently (default: 20)"),
    {.name = NULL},
};

const struct ctl_command ctl_logs_commands[] = {
    {
        .name = "logs",
        .usage = "POD | TYPE/NAME | -l SELECTOR [OPTIONS]",
        .summary = "Print the logs of containers.",
        .help = "For a workload such as deploy/web, one running pod is selected unless --all-pods\n"
                "is set.\n\n"
                "Examples:\n"
                "  tuttictl logs web-1 -f --tail 20\n"
                "  tuttictl logs web-1 -c sidecar --since 5m --timestamps\n"
                "  tuttictl logs deploy/web --all-pods --prefix\n"
                "  tuttictl logs -l app=web --all-containers -f",
        .options = logs_options,
        .state = CTL_STATE(struct logs, .tail = UINT64_MAX, .followed_max = FOLLOWED_MAX),
        .args_max = 2,
        .needs_session = true,
        .prepare = prepare_logs,
        .run = run_logs,
    },
    {.name = NULL},
};
