/* An informer: a local cache of one kind's objects, kept current by a list and an endless watch.
 *
 * It lists in pages, then watches from the list's resourceVersion with bookmarks. A watch that ends
 * is resumed where it stopped. A 410 causes a relist, and objects missing from the new list are
 * reported as deleted.
 *
 * Ownership: the informer owns its copies of the objects. Callback arguments are borrowed until the
 * callback returns.
 * Thread: the loop's.
 * Errors: retried forever with backoff and reported to `on_error`, including permanent ones such as
 * Forbidden, so that the caller can decide. */
#ifndef API_CLIENT_INFORMER_H
#define API_CLIENT_INFORMER_H

#include "api/client/api_client.h"

struct tt_informer;
enum tt_informer_change { TT_INFORMER_ADDED, TT_INFORMER_MODIFIED, TT_INFORMER_DELETED };
struct tt_informer_object {
    struct tt_str namespace;   /* empty for cluster-scoped objects */
    struct tt_str name;        /* never empty */
    struct tt_str uid;         /* may be empty */
    uint64_t resource_version; /* the last one seen, if a relist found the deletion */
    int64_t generation;        /* as for resource_version; 0 if absent */
    /* The object, followed by 64 readable bytes. Empty for a deletion found by a relist. */
    struct tt_str json;
};
struct tt_informer_config {
    struct tt_loop *loop;            /* must outlive the informer */
    struct tt_api_client *client;    /* must outlive the informer */
    struct tt_api_resource resource; /* strings must outlive the informer */
    struct tt_str namespace;         /* copied; empty for all namespaces */
    struct tt_str field_selector;    /* copied; not URL-encoded; may be empty */
    struct tt_str label_selector;    /* copied; not URL-encoded; may be empty */
    size_t object_count_max;         /* 0 = 100,000; more are reported as TT_ETOOLARGE */
    bool omit_status;                /* defer status-only changes until another change */
    bool keep_json;                  /* cache the JSON for tt_informer_get, not only metadata */
    /* Called for each change. `object` is borrowed until it returns. It may close the informer. */
    void (*changed)(void *ctx, enum tt_informer_change change,
                    const struct tt_informer_object *object);
    void (*synced)(void *ctx); /* after each complete list; may be NULL */
    void (*on_error)(void *ctx, const struct tt_err *err); /* may be NULL */
    void *ctx;
};
/* Creates an informer, which starts to list and watch the configured resource. Returns before the
 * list completes; objects and changes are reported later through the config's callbacks.
 * config->changed is required. */
int tt_informer_new(const struct tt_informer_config *config, struct tt_informer **ret_informer,
                    struct tt_err *err) TT_MUST_USE;
/* Stops the informer; no callback of its config runs afterwards. Later frees it and calls `closed`
 * (optional) on the loop. Call it only once. */
void tt_informer_close(struct tt_informer *informer, void (*closed)(void *ctx), void *ctx);
/* Reports whether the informer has completed its first list. */
bool tt_informer_is_synced(const struct tt_informer *informer);
uint64_t tt_informer_resource_version(const struct tt_informer *informer);
size_t tt_informer_count(const struct tt_informer *informer);
/* Looks up a cached object, or returns false if it is absent. The strings of *ret_object are
 * borrowed until the cache next changes, so do not keep them after returning to the loop. Its
 * `json` is empty unless keep_json is set. */
bool tt_informer_get(const struct tt_informer *informer, struct tt_str namespace,
                     struct tt_str name, struct tt_informer_object *ret_object);

#endif
