/* Sends the requests of MetricSources on a thread of its own and publishes the resulting series in
 * the metric store. Collections only read, and their results are not replicated, so they are not
 * effects. URLs are requested directly; pods are reached through their agents.
 *
 * Ownership: a collection is reference-counted; the collector holds a reference while it runs.
 * Thread: the controller's. Only the collector touches a started collection until is_done is set.
 * Errors: in the collection's `failure`. */
#ifndef RECONCILER_AUTOSCALING_SOURCE_COLLECTOR_H
#define RECONCILER_AUTOSCALING_SOURCE_COLLECTOR_H

#include <stdatomic.h>

#include "api/admission/webhook_call.h"
#include "base/crash.h"
#include "lib/curl/client.h"
#include "reconciler/autoscaling/source_parse.h"
#include "reconciler/engine/domain.h"

enum { SOURCE_COLLECTIONS_MAX = 64 }; /* at a time */
enum { SOURCE_PODS_AT_ONCE = 4 };     /* of one collection */

struct source_pod {
    struct source_pod *next;
    struct tt_str name;
};

/* One collection by one MetricSource. Everything is in series.arena. */
struct collection {
    struct tt_str ns, source;
    uint32_t ttl_ms;
    /* The requests go to web.url, else to `service`, else to `pods`. */
    struct tt_web_request web;
    struct tt_str service, path;
    struct source_pod *pods;
    uint16_t port;
    /* How to read the responses. */
    bool is_query, is_rate;
    const char *value_path; /* NULL: the text format */
    struct tt_str family;
    struct collection *previous; /* referenced until done; for rates; may be NULL */

    /* The result. For rates, `series` holds the counters. */
    struct series_list series;
    struct tt_err failure; /* the first one */
    bool has_failed;
    size_t published_count;
    atomic_bool is_done, is_abandoned;

    /* Private to the collector. */
    atomic_uint refs;
    struct collector *collector;
    struct tt_crash_context *crash_context; /* owned; may be NULL */
    struct tt_msg msg;
    struct tt_list link;
    struct tt_web_call *call;
    unsigned in_flight;                          /* includes the rejected calls */
    struct tt_str rejected[SOURCE_PODS_AT_ONCE]; /* pods to call again */
    unsigned rejected_count;
    uint64_t started_ms;
};
struct collection *collection_new(void);
void collection_unref(struct collection *collection); /* accepts NULL */
/* Returns a new collection with only what the next one needs from `done` to compute rates. */
struct collection *collection_copy_counters(const struct collection *done);

struct collector;
/* Creates a collector, whose thread starts with the first collection. Borrows env->metrics and
 * env->webhooks. Stop the latter before freeing the collector. */
struct collector *collector_new(const struct tt_domain_env *env);
void collector_free(struct collector *collector);
int collector_start(struct collector *collector, struct collection *collection,
                    struct tt_err *err) TT_MUST_USE;

#endif
