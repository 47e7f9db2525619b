/* Extracts series from the responses that a MetricSource receives. Source: the Prometheus text
 * exposition format 0.0.4, and the instant queries of the Prometheus HTTP API.
 *
 * Ownership: series and their labels, which are JSON objects, live in the list's arena.
 * Thread: one per list.
 * Errors: messages never quote the response, because they are shown in the status. */
#ifndef RECONCILER_AUTOSCALING_SOURCE_PARSE_H
#define RECONCILER_AUTOSCALING_SOURCE_PARSE_H

#include "model/metrics/store.h"

enum { SOURCE_SERIES_MAX = 2000 };
/* The value of a pod whose scrape failed. It makes a total unknown, whatever its labels. */
#define SOURCE_VALUE_FAILED (-1e300)

struct series_list {
    struct tt_arena *arena;
    struct tt_str name;      /* of every series */
    struct tt_series *items; /* NULL, or SOURCE_SERIES_MAX of them */
    size_t count;
};
/* Appends a series, copying `labels`. A value that is not finite is stored as -1, an invalid value.
 * Returns TT_ETOOLARGE beyond SOURCE_SERIES_MAX series, for a series that the metric store would
 * drop for its size, or if the arena is full. */
int series_add(struct series_list *list, struct tt_str labels, double value,
               struct tt_err *err) TT_MUST_USE;
/* Appends the samples named exactly `family` in the text format, or a body that is just a number.
 * Unless `pod` is empty, sets their label "pod" and renames an existing one to "exported_pod".
 * Returns TT_ENOTFOUND if there is no such sample, TT_EPROTO at the first malformed one, and
 * TT_ETOOLARGE if the list is full; earlier samples stay in the list. */
int series_parse_text(struct series_list *list, struct tt_str body, struct tt_str family,
                      struct tt_str pod, struct tt_err *err) TT_MUST_USE;
/* Appends the vector or scalar that a Prometheus query returned. Returns TT_ENOTFOUND for an empty
 * vector, and TT_EPROTO for any other result type or a malformed response. */
int series_parse_query(struct series_list *list, struct tt_str body,
                       struct tt_err *err) TT_MUST_USE;
/* Appends the number or numeric string at the dotted `path` of a JSON body, without labels. Returns
 * TT_EPROTO if there is none. */
int series_parse_json(struct series_list *list, struct tt_str body, const char *path,
                      struct tt_err *err) TT_MUST_USE;

#endif
