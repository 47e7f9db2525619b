/* Finds the objects that a list's selectors can match without reading the whole collection.
 *
 * An index maps each label of a collection, and spec.nodeName, to keys. Lists build and update it;
 * writes never do (ADR 0450). It yields candidates: every object that matches and possibly others,
 * so the caller still evaluates the selectors.
 *
 * Ownership: the cache owns its indexes, which hold no references to the store.
 * Thread: the worker's.
 * Errors: none; without candidates, the caller scans the collection. */
#ifndef API_ROUTES_OBJECTS_LIST_INDEX_H
#define API_ROUTES_OBJECTS_LIST_INDEX_H

#include "store/version.h"

enum {
    API_INDEX_OBJECTS_MIN = 64,         /* a smaller collection is scanned */
    API_INDEX_STEP_MAX = 16384,         /* objects that one list adds to an index */
    API_INDEX_STEP_SIZE_MAX = 32 << 20, /* bytes that one list reads to build an index */
    API_INDEX_IDLE_MS = 300000,         /* as long as the history that an update needs */
    API_INDEX_SIZE_MAX = 32 << 20,      /* all indexes of one worker */
};

struct api_indexes;
struct api_candidates;
struct tt_label_selector;
struct tt_sealer;

struct api_index_query {
    struct tt_version *version;
    uint64_t revision;      /* of the list; at most the version's */
    struct tt_str from, to; /* key range of the whole collection; `from` is its prefix */
    struct tt_str start;    /* first key of the page */
    const struct tt_label_selector *labels;
    struct tt_str node; /* required spec.nodeName; "" for any */
    uint64_t now_ms;    /* monotonic */
};

/* Creates an empty cache of about `size_max` bytes at most. Borrows `sealer`, which may be NULL,
 * and `scratch`, which api_indexes_find resets. */
struct api_indexes *api_indexes_new(const struct tt_sealer *sealer, struct tt_arena *scratch,
                                    size_t size_max);
void api_indexes_free(struct api_indexes *indexes);
/* Frees the indexes that no list has used for API_INDEX_IDLE_MS. */
void api_indexes_expire(struct api_indexes *indexes, uint64_t now_ms);
/* Returns the approximate memory of all indexes in bytes. */
size_t api_indexes_size(const struct api_indexes *indexes);
/* Returns the query's candidates, which the caller frees, or NULL if the collection must be
 * scanned. May first build or update the collection's index, and evict other indexes. */
struct api_candidates *api_indexes_find(struct api_indexes *indexes,
                                        const struct api_index_query *query);

/* Returns the next candidate that exists in `scan`, in key order, or NULL after the last. */
const struct tt_item *api_candidates_next(struct api_candidates *candidates, struct tt_scan *scan);
/* Returns the memory of the candidates in bytes, or 0 for NULL. */
size_t api_candidates_size(const struct api_candidates *candidates);
void api_candidates_free(struct api_candidates *candidates); /* accepts NULL */

#endif
