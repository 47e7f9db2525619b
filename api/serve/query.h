/* Decodes the query parameters that Kubernetes clients send, once per request. Unknown parameters
 * are ignored, as in Kubernetes.
 *
 * Ownership: strings live in the arena or borrow from the request.
 * Thread: one.
 * Errors: TT_EBADREQUEST naming the parameter. A parameter repeated with different values is
 * rejected, however its name is escaped. */
#ifndef API_SERVE_QUERY_H
#define API_SERVE_QUERY_H

#include "base/mem.h"
#include "base/str.h"

struct api_query {
    struct tt_str label_selector;         /* unparsed; "" selects everything */
    struct tt_str field_selector;         /* unparsed; "" selects everything */
    struct tt_str resource_version;       /* "" when absent */
    struct tt_str resource_version_match; /* "", "Exact" or "NotOlderThan"; validated by lists */
    struct tt_str continue_token;         /* undecoded; "" for the first page */
    struct tt_str dry_run;                /* "" or "All"; validated on dispatch */
    struct tt_str field_validation;       /* "" means Warn; validated by writes */
    struct tt_str field_manager;          /* for writes; "" when absent */
    struct tt_str propagation_policy;     /* "", "Orphan", "Foreground" or "Background" */
    struct tt_str include_object;         /* for tables; "" means Metadata */
    struct tt_str container;              /* for logs */
    struct tt_str since_time;             /* for logs */
    struct tt_str hash;                   /* for OpenAPI */
    struct tt_str lock_id;                /* for Terraform states */
    uint64_t revision;                    /* resource_version as a number; 0 when absent */
    uint64_t planned_at;                  /* for writes: revision of a saved plan; 0 if none */
    uint64_t limit;                       /* 0 if unlimited */
    uint64_t timeout_s;                   /* timeoutSeconds of a watch; 0 if none */
    uint64_t timeout_ms;                  /* `timeout` of a write, a Go duration; 0 if none */
    uint64_t grace_period_s;              /* valid if has_grace_period */
    uint64_t tail_lines, since_seconds, limit_bytes; /* for logs; UINT64_MAX when absent */
    bool has_grace_period;
    /* False when absent. bookmarks is for watches; follow, timestamps and previous are for logs;
     * verbose is for health checks. */
    bool watch, bookmarks, follow, timestamps, previous, verbose;
    bool omit_status_changes;                          /* for watches */
    bool newest_first;                                 /* for lists */
    bool has_send_initial_events, send_initial_events; /* for watches */
    bool has_orphan_dependents, orphan_dependents;     /* for deletes */
    bool force;                                        /* for server-side apply */
    bool reverse;                                      /* for execution histories */
};
/* Parses a URL's query string, without the "?". Also rejects more than 64 parameters and a
 * resourceVersion that is not a number. A boolean parameter with an empty value is true. */
int api_query_parse(struct tt_arena *arena, struct tt_str query, struct api_query *ret_query,
                    struct tt_err *err) TT_MUST_USE;

/* Decodes %XX escapes, and '+' as a space if `is_query` is set, into the arena. Text without
 * escapes is borrowed and not validated. Otherwise returns TT_EBADREQUEST for an invalid escape, a
 * NUL or invalid UTF-8. */
int api_percent_decode(struct tt_arena *arena, struct tt_str text, bool is_query,
                       struct tt_str *ret_text, struct tt_err *err) TT_MUST_USE;

#endif
