/* An index maps the hash of a term (a label, a label's key or a node) to a posting list: the keys
 * of the objects that have had that term. Entries are only added, so an index is valid for every
 * revision from its completion to its last update.
 *
 * Happy path: the first lists of a collection build its index, each a limited part of it.
 * Later lists add the changes in the history, and then read the shortest posting list.
 *
 * Failure: an index is rebuilt if the history is gone, if reading it would cost more than a scan,
 * or if half of the entries are obsolete. An index that exceeds the size limit is disabled for
 * API_INDEX_IDLE_MS. */
#include "api/routes/objects/list_index.h"

#include <stdlib.h>

#include "api/admission/seal.h"
#include "base/intmath.h"
#include "base/map.h"
#include "base/siphash.h"
#include "lib/json/stored.h"
#include "model/crd/conversion.h"
#include "model/object/selector_terms.h"
#include "store/scan.h"

enum {
    INDEXES_MAX = 256,
    LABELS_MAX = 64,                /* an object with more is a candidate for every selector */
    TERMS_MAX = 2 * LABELS_MAX + 1, /* each label with and without its value, and the node */
    CANDIDATES_MAX = 32768,
    POSTING_OVERHEAD = 96,   /* bytes for a posting list and its map entry */
    CHANGES_PER_OBJECT = 16, /* skipping this many changes costs less than parsing one object */
    TERM_UNKNOWN = 0,        /* of objects whose labels are not indexed */
};
#define NODE_KEY TT_STR("spec nodeName") /* not a valid label key */

struct posting {
    uint32_t count;
    uint32_t *offsets; /* in index.keys; the capacity is the next power of two */
};
struct index {
    struct tt_map *postings; /* by term; NULL if the index is disabled */
    struct tt_buf keys;      /* without the collection's prefix, each followed by NUL */
    struct tt_buf unread;    /* first key that the build has not read; empty when complete */
    size_t prefix_size;
    size_t size;             /* approximate bytes */
    uint64_t first_revision; /* the index is valid from this revision */
    uint64_t revision;       /* up to this one */
    uint64_t obsolete_count; /* objects that were deleted or lost a term */
    uint64_t used_ms;
};
struct api_indexes {
    struct tt_map *by_prefix;       /* owns struct index */
    const struct tt_sealer *sealer; /* borrowed */
    struct tt_arena *scratch;       /* borrowed */
    size_t size_max;
};
struct api_candidates {
    struct tt_buf keys; /* ascending, each followed by NUL */
    size_t next;        /* offset in keys */
};
struct terms {
    size_t count;
    uint64_t hashes[TERMS_MAX];
};

/* ---- terms ---- */

/* Returns the hash of a label, or of its key alone if `value` is NULL. */
static uint64_t term_hash(struct tt_str key, const struct tt_str *value)
{
    uint64_t hash = tt_keyed_hash(key);
    return value != NULL ? hash * 3 + tt_keyed_hash(*value) : hash;
}

/* Returns the parsed object, or NULL if it cannot be decrypted or its labels depend on the API
 * version. */
static yyjson_val *read_object(struct api_indexes *indexes, const struct tt_item *item)
{
    struct tt_str text;
    yyjson_doc *doc = NULL;
    struct tt_err err;
    tt_err_init(&err);
    tt_arena_reset(indexes->scratch);
    if (tt_item_text(item, indexes->sealer, indexes->scratch, &text, &err) != TT_OK ||
        tt_versions_present(text) ||
        tt_json_read_stored(indexes->scratch, text, &doc, NULL) != TT_OK) {
        return NULL;
    }
    return yyjson_doc_get_root(doc);
}

static void read_terms(struct api_indexes *indexes, const struct tt_item *item,
                       struct terms *ret_terms)
{
    ret_terms->count = 0;
    if (item == NULL) {
        return;
    }
    yyjson_val *root = read_object(indexes, item), *key, *value;
    yyjson_val *labels = yyjson_obj_get(yyjson_obj_get(root, "metadata"), "labels");
    if (root == NULL || yyjson_obj_size(labels) > LABELS_MAX) {
        ret_terms->hashes[ret_terms->count++] = TERM_UNKNOWN;
        return;
    }
    size_t i, n;
    yyjson_obj_foreach(labels, i, n, key, value)
    {
        struct tt_str text = tt_json_str_of(value);
        ret_terms->hashes[ret_terms->count++] = term_hash(tt_json_str_of(key), NULL);
        ret_terms->hashes[ret_terms->count++] = term_hash(tt_json_str_of(key), &text);
    }
    struct tt_str node = tt_json_str_of(yyjson_obj_get(yyjson_obj_get(root, "spec"), "nodeName"));
    if (node.len > 0) {
        ret_terms->hashes[ret_terms->count++] = term_hash(NODE_KEY, &node);
    }
}

static bool has_term(const struct terms *terms, uint64_t hash)
{
    for (size_t i = 0; i < terms->count; i++) {
        if (terms->hashes[i] == hash) {
            return true;
        }
    }
    return false;
}

/* ---- one index ---- */

static void posting_free(void *value)
{
    struct posting *posting = value;
    tt_free(posting->offsets);
    tt_free(posting);
}

static struct posting *posting_get(const struct index *index, uint64_t hash)
{
    return tt_map_get(index->postings, tt_str((const char *)&hash, sizeof hash));
}

static void posting_add(struct index *index, uint64_t hash, uint32_t offset)
{
    struct posting *posting = posting_get(index, hash);
    if (posting == NULL) {
        posting = TT_NEW(struct posting);
        int r =
            tt_map_set(index->postings, tt_str((const char *)&hash, sizeof hash), posting, NULL);
        TT_ASSERT(r == TT_OK); /* the size limit is reached first */
        index->size += POSTING_OVERHEAD;
    }
    if ((posting->count & (posting->count - 1)) == 0) {
        size_t capacity = tt_size_max(1, 2 * (size_t)posting->count);
        posting->offsets = tt_xrealloc(posting->offsets, capacity * sizeof *posting->offsets);
        index->size += (capacity - posting->count) * sizeof *posting->offsets;
    }
    posting->offsets[posting->count++] = offset;
}

static void index_disable(struct index *index)
{
    tt_map_free(TT_TAKE(index->postings));
    tt_buf_fini(&index->keys);
    tt_buf_fini(&index->unread);
    *index = (struct index){.used_ms = index->used_ms};
}

static void index_free(void *value)
{
    index_disable(value);
    tt_free(value);
}

/* Empties the index, so that its build starts at the query's version. */
static void index_reset(struct index *index, const struct api_index_query *query)
{
    index_disable(index);
    index->postings = tt_map_new(UINT32_MAX, posting_free);
    tt_buf_init(&index->keys, UINT32_MAX);
    tt_buf_init(&index->unread, UINT32_MAX);
    tt_buf_str(&index->unread, query->from);
    index->prefix_size = query->from.len;
    index->revision = tt_version_revision(query->version);
}

/* Adds the terms that `item` has and `prev` lacks. Either may be NULL. */
static void index_add(struct api_indexes *indexes, struct index *index, const struct tt_item *prev,
                      const struct tt_item *item)
{
    struct terms before, after;
    read_terms(indexes, item, &after);
    read_terms(indexes, item != NULL ? prev : NULL, &before);
    uint32_t offset = (uint32_t)index->keys.len;
    size_t kept = 0;
    for (size_t i = 0; i < after.count; i++) {
        if (has_term(&before, after.hashes[i])) {
            kept++;
        } else {
            posting_add(index, after.hashes[i], offset);
        }
    }
    if (item != NULL && kept < after.count) {
        tt_buf_str(&index->keys, tt_str_skip(item->key, index->prefix_size));
        tt_buf_char(&index->keys, '\0');
        index->size += index->keys.len - offset;
    }
    index->obsolete_count += item == NULL || kept < before.count;
}

/* Reports whether a change affects the part of the collection that the build has read. */
static bool is_indexed(const struct index *index, const struct api_index_query *query,
                       const struct tt_change *change)
{
    struct tt_str key = change->item != NULL ? change->item->key : change->prev->key;
    return tt_str_starts(key, query->from) &&
           (index->unread.len == 0 || tt_str_cmp(key, tt_buf_view(&index->unread)) < 0);
}

/* Adds the changes up to the query's version. Returns false if the index must be rebuilt instead.
 * The collection has `count` objects. */
static bool index_update(struct api_indexes *indexes, struct index *index,
                         const struct api_index_query *query, uint64_t count)
{
    uint64_t revision = tt_version_revision(query->version), pending = 0;
    struct tt_history_cursor cursor;
    struct tt_change change;
    if (revision <= index->revision) {
        return true;
    }
    if (revision - index->revision > count * CHANGES_PER_OBJECT ||
        tt_history_seek(query->version, index->revision, &cursor, NULL) != TT_OK) {
        return false;
    }
    for (struct tt_history_cursor ahead = cursor;
         tt_history_next(query->version, &ahead, &change);) {
        pending += is_indexed(index, query, &change);
    }
    if (pending > tt_u64_min(count / 2, API_INDEX_STEP_MAX)) {
        return false;
    }
    while (index->size <= indexes->size_max && tt_history_next(query->version, &cursor, &change)) {
        if (is_indexed(index, query, &change)) {
            index_add(indexes, index, change.prev, change.item);
        }
    }
    index->revision = revision;
    return index->obsolete_count <= count;
}

/* Continues the build with the next objects of the query's version. */
static void index_build(struct api_indexes *indexes, struct index *index,
                        const struct api_index_query *query)
{
    TT_AUTO(tt_scan) scan = NULL;
    if (index->unread.len == 0 || index->revision != tt_version_revision(query->version) ||
        tt_scan_new(query->version, tt_buf_view(&index->unread), query->to, 0, &scan, NULL) !=
            TT_OK) {
        return;
    }
    const struct tt_item *item = tt_scan_next(scan);
    for (size_t i = 0, size = 0; item != NULL && i < API_INDEX_STEP_MAX &&
                                 size < API_INDEX_STEP_SIZE_MAX && index->size <= indexes->size_max;
         i++) {
        size += item->value.bytes.len;
        index_add(indexes, index, NULL, item);
        item = tt_scan_next(scan);
    }
    tt_buf_reset(&index->unread);
    if (item != NULL) {
        tt_buf_str(&index->unread, item->key);
    }
    index->first_revision = index->revision;
}

/* ---- lookups ---- */

/* Appends the keys of a posting list to `keys`, unless that is NULL. Returns the new count. */
static size_t append_keys(const struct index *index, uint64_t hash, const char **keys, size_t count)
{
    const struct posting *posting = posting_get(index, hash);
    if (posting == NULL) {
        return count;
    }
    for (size_t i = 0; keys != NULL && i < posting->count; i++) {
        keys[count + i] = index->keys.ptr + posting->offsets[i];
    }
    return count + posting->count;
}

/* Returns the number of entries that can satisfy `term`, and stores their keys unless `keys` is
 * NULL. */
static size_t collect(const struct index *index, const struct tt_label_term *term,
                      const char **keys)
{
    size_t count = append_keys(index, TERM_UNKNOWN, keys, 0);
    for (size_t i = 0; i < term->value_count; i++) {
        count = append_keys(index, term_hash(term->key, &term->values[i]), keys, count);
    }
    return term->value_count > 0 ? count
                                 : append_keys(index, term_hash(term->key, NULL), keys, count);
}

static int compare_keys(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Copies the keys for `term`, because the index can change while the list is streamed. */
static struct api_candidates *candidates_new(const struct index *index,
                                             const struct api_index_query *query,
                                             const struct tt_label_term *term, size_t count)
{
    struct api_candidates *candidates = TT_NEW(struct api_candidates);
    const char **keys = tt_xcalloc(count + 1, sizeof *keys);
    struct tt_str start = tt_str_skip(query->start, index->prefix_size);
    tt_buf_init(&candidates->keys, UINT32_MAX);
    qsort(keys, collect(index, term, keys), sizeof *keys, compare_keys);
    for (size_t i = 0; i < count; i++) {
        struct tt_str key = tt_str_c(keys[i]);
        if (tt_str_cmp(key, start) >= 0 && (i == 0 || strcmp(keys[i - 1], keys[i]) != 0)) {
            tt_buf_str(&candidates->keys, query->from);
            tt_buf_append(&candidates->keys, key.ptr, key.len + 1);
        }
    }
    tt_free(keys);
    return candidates;
}

/* Returns the candidates of the query's most selective term, or NULL if it has over `count_max`. */
static struct api_candidates *index_lookup(const struct index *index,
                                           const struct api_index_query *query, size_t count_max)
{
    struct tt_label_term best = {NODE_KEY, &query->node, 1}, term;
    size_t best_count = query->node.len > 0 ? collect(index, &best, NULL) : SIZE_MAX;
    for (size_t cursor = 0; tt_label_selector_next_term(query->labels, &cursor, &term);) {
        size_t count = collect(index, &term, NULL);
        if (count < best_count) {
            best = term;
            best_count = count;
        }
    }
    return best_count <= count_max ? candidates_new(index, query, &best, best_count) : NULL;
}

const struct tt_item *api_candidates_next(struct api_candidates *candidates, struct tt_scan *scan)
{
    const struct tt_item *item = NULL;
    while (item == NULL && candidates->next < candidates->keys.len) {
        struct tt_str key = tt_str_c(candidates->keys.ptr + candidates->next);
        candidates->next += key.len + 1;
        item = tt_scan_find(scan, key);
    }
    return item;
}

size_t api_candidates_size(const struct api_candidates *candidates)
{
    return candidates != NULL ? candidates->keys.cap : 0;
}

void api_candidates_free(struct api_candidates *candidates)
{
    if (candidates != NULL) {
        tt_buf_fini(&candidates->keys);
        tt_free(candidates);
    }
}

/* ---- the cache ---- */

struct api_indexes *api_indexes_new(const struct tt_sealer *sealer, struct tt_arena *scratch,
                                    size_t size_max)
{
    struct api_indexes *indexes = TT_NEW(struct api_indexes);
    *indexes =
        (struct api_indexes){tt_map_new(INDEXES_MAX + 1, index_free), sealer, scratch, size_max};
    return indexes;
}

void api_indexes_free(struct api_indexes *indexes)
{
    if (indexes != NULL) {
        tt_map_free(indexes->by_prefix);
        tt_free(indexes);
    }
}

void api_indexes_expire(struct api_indexes *indexes, uint64_t now_ms)
{
    struct tt_str prefix;
    void *value;
    for (size_t cursor = 0; tt_map_next(indexes->by_prefix, &cursor, &prefix, &value);) {
        if (now_ms - ((const struct index *)value)->used_ms >= API_INDEX_IDLE_MS) {
            (void)tt_map_remove(indexes->by_prefix, prefix);
        }
    }
}

size_t api_indexes_size(const struct api_indexes *indexes)
{
    struct tt_str prefix;
    void *value;
    size_t size = 0;
    for (size_t cursor = 0; tt_map_next(indexes->by_prefix, &cursor, &prefix, &value);) {
        size += ((const struct index *)value)->size;
    }
    return size;
}

/* Frees the least recently used indexes other than `keep` until the limits hold. `keep` itself must
 * be within them. */
static void evict(struct api_indexes *indexes, const struct index *keep)
{
    while (tt_map_count(indexes->by_prefix) > INDEXES_MAX ||
           api_indexes_size(indexes) > indexes->size_max) {
        struct tt_str prefix, oldest = TT_STR("");
        uint64_t oldest_ms = UINT64_MAX;
        void *value;
        for (size_t cursor = 0; tt_map_next(indexes->by_prefix, &cursor, &prefix, &value);) {
            const struct index *index = value;
            if (index != keep && index->used_ms < oldest_ms) {
                oldest = prefix;
                oldest_ms = index->used_ms;
            }
        }
        (void)tt_map_remove(indexes->by_prefix, oldest);
    }
}

/* Returns the collection's index after building or updating it. */
static struct index *index_prepare(struct api_indexes *indexes, const struct api_index_query *query,
                                   uint64_t count)
{
    struct index *index = tt_map_get(indexes->by_prefix, query->from);
    if (index == NULL) {
        index = TT_NEW(struct index);
        int r = tt_map_set(indexes->by_prefix, query->from, index, NULL);
        TT_ASSERT(r == TT_OK); /* evict leaves room for one */
        index_reset(index, query);
    }
    if (index->postings == NULL) {
        return index;
    }
    index->used_ms = query->now_ms;
    if (!index_update(indexes, index, query, count)) {
        index_reset(index, query);
    }
    index_build(indexes, index, query);
    if (index->size > indexes->size_max) {
        index_disable(index);
    }
    evict(indexes, index);
    return index;
}

struct api_candidates *api_indexes_find(struct api_indexes *indexes,
                                        const struct api_index_query *query)
{
    struct tt_label_term term;
    size_t cursor = 0;
    if (query->node.len == 0 && !tt_label_selector_next_term(query->labels, &cursor, &term)) {
        return NULL;
    }
    uint64_t count = tt_version_count_range(query->version, query->from, query->to);
    if (count < API_INDEX_OBJECTS_MIN || !tt_str_starts(query->start, query->from)) {
        return NULL;
    }
    const struct index *index = index_prepare(indexes, query, count);
    if (index->postings == NULL || index->unread.len > 0 ||
        query->revision < index->first_revision) {
        return NULL;
    }
    return index_lookup(index, query, tt_u64_min(count / 2, CANDIDATES_MAX));
}
