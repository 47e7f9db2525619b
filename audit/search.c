/* Searches the chains with one cursor each, and merges their records by ID.
 * A cursor skips segments and blocks by their ranges of IDs and times, then by the index, and
 * compares the remaining records exactly.
 * Failure modes: a damaged or deleted segment fails the search rather than omit records. */
#include "audit/reader.h"

#include <inttypes.h>

#include "audit/log_internal.h"

struct search {
    struct tt_audit_log *log;
    struct tt_audit_query query; /* before_id and until_ms are not 0 */
    struct audit_view view;
    struct tt_str values[AUDIT_COLUMN_COUNT]; /* empty: any; the first three are alternatives */
    uint16_t fingerprints[AUDIT_COLUMN_COUNT];
};

struct cursor {
    const struct search *search;
    const struct audit_chain_view *chain;
    struct audit_codec *codec;
    size_t segments_left;
    uint64_t segment_first; /* of the loaded segment */
    struct tt_buf segment;
    struct tt_buf blocks; /* struct audit_block: the segment's candidates */
    size_t blocks_left;
    struct tt_str matches[AUDIT_BLOCK_COUNT_MAX]; /* the block's matching records */
    size_t match_count, matches_left;
    struct tt_audit_record record; /* the current one; id 0: the cursor has ended */
    size_t record_size;
};

/* Returns the index of the next of `count` elements in the search's order, and counts it. */
static size_t step(const struct cursor *cursor, size_t *left, size_t count)
{
    --*left;
    return cursor->search->query.newest_first ? *left : count - 1 - *left;
}

static bool overlaps(const struct tt_audit_query *query, const struct audit_span *span)
{
    return span->last_id > query->after_id && span->first_id < query->before_id &&
           span->last_ms >= query->since_ms && span->first_ms < query->until_ms;
}

/* Reports whether a record without a value in `column` may match, as a list of all objects does. */
static bool allows_empty(const struct search *search, size_t column)
{
    return search->query.with_lists &&
           (column == AUDIT_COLUMN_NAMESPACE || column == AUDIT_COLUMN_NAME);
}

static bool record_matches(const struct search *search, const struct tt_audit_record *record)
{
    const struct audit_span span =
        audit_span_of(&(const struct tt_audit_head){0}, record->id, record->time_ms);
    struct tt_str values[AUDIT_COLUMN_COUNT];
    audit_columns(&record->event, values);
    bool is_match = search->query.user.len == 0;
    for (size_t i = 0; i < AUDIT_COLUMN_VERB; i++) {
        is_match = is_match || tt_str_eq(values[i], search->query.user);
    }
    bool is_list = tt_str_eq(record->event.verb, TT_STR("list")) ||
                   tt_str_eq(record->event.verb, TT_STR("watch"));
    for (size_t i = AUDIT_COLUMN_VERB; is_match && i < AUDIT_COLUMN_COUNT; i++) {
        is_match = search->values[i].len == 0 || tt_str_eq(values[i], search->values[i]) ||
                   (is_list && values[i].len == 0 && allows_empty(search, i));
    }
    return is_match && overlaps(&search->query, &span);
}

/* Sets rows[i] if row i of the decoded index may match. Returns whether any does. */
static bool match_index(const struct cursor *cursor, size_t count, uint8_t *rows)
{
    const struct search *search = cursor->search;
    memset(rows, search->query.user.len == 0, count);
    for (size_t column = 0; column < AUDIT_COLUMN_COUNT; column++) {
        uint16_t expected = search->fingerprints[column];
        if (search->values[column].len == 0) {
            continue;
        }
        uint16_t or_else = allows_empty(search, column) ? audit_fingerprint(TT_STR_NONE) : expected;
        for (size_t row = 0; row < count; row++) {
            uint16_t found = audit_index_at(cursor->codec, count, column, row);
            uint8_t is_equal = (found == expected) | (found == or_else);
            rows[row] = column < AUDIT_COLUMN_VERB ? rows[row] | is_equal : rows[row] & is_equal;
        }
    }
    return memchr(rows, 1, count) != NULL;
}

static bool load_block(struct cursor *cursor)
{
    struct audit_block block;
    size_t at = step(cursor, &cursor->blocks_left, cursor->blocks.len / sizeof block);
    memcpy(&block, cursor->blocks.ptr + at * sizeof block, sizeof block);
    uint8_t rows[AUDIT_BLOCK_COUNT_MAX];
    struct tt_str rest, bytes;
    cursor->match_count = 0;
    if (!audit_block_read_index(cursor->codec, &block)) {
        return false;
    }
    if (!match_index(cursor, block.span.count, rows)) {
        return true;
    }
    if (!audit_block_read_records(cursor->codec, &block, &rest)) {
        return false;
    }
    for (size_t row = 0; row < block.span.count; row++) {
        struct tt_audit_record record;
        if (!audit_record_next(&rest, &bytes) ||
            (rows[row] && !tt_audit_record_decode(bytes, &record))) {
            return false;
        }
        if (rows[row] && block.span.first + row >= cursor->chain->start &&
            record_matches(cursor->search, &record)) {
            cursor->matches[cursor->match_count++] = bytes;
        }
    }
    cursor->matches_left = cursor->match_count;
    return true;
}

static int fail_damaged(const struct cursor *cursor, struct tt_err *err)
{
    TT_AUTO_FREE char *path = audit_path(".", cursor->chain->chain, cursor->segment_first);
    return TT_FAIL(err, TT_ECORRUPT,
                   "the audit segment %s is damaged or missing; run \"tuttictl audit verify\"",
                   path + 2);
}

static int load_segment(struct cursor *cursor, struct tt_err *err)
{
    const struct search *search = cursor->search;
    size_t at = step(cursor, &cursor->segments_left, cursor->chain->count);
    const struct audit_span *span = &cursor->chain->segments[at].span;
    if (!overlaps(&search->query, span)) {
        return TT_OK;
    }
    cursor->segment_first = span->first;
    if (audit_view_read(&search->view, cursor->chain, at, &cursor->segment, NULL) != TT_OK) {
        TT_AUTO(tt_version) version = tt_store_version(search->log->config.store);
        bool has_expired = audit_span_end(span) <= audit_start(version, cursor->chain->chain);
        return has_expired ? TT_OK : fail_damaged(cursor, err);
    }
    struct tt_str rest = tt_buf_view(&cursor->segment);
    struct audit_block block;
    tt_buf_reset(&cursor->blocks);
    for (uint64_t next = span->first; next < audit_span_end(span); next += block.span.count) {
        if (!audit_block_next(&rest, &block) || block.span.first != next) {
            return fail_damaged(cursor, err);
        }
        if (overlaps(&search->query, &block.span)) {
            tt_buf_append(&cursor->blocks, &block, sizeof block);
        }
    }
    cursor->blocks_left = cursor->blocks.len / sizeof block;
    return TT_OK;
}

static int advance(struct cursor *cursor, struct tt_err *err)
{
    int r = TT_OK;
    cursor->record.id = 0;
    while (r == TT_OK && cursor->matches_left == 0) {
        if (cursor->blocks_left > 0) {
            r = load_block(cursor) ? TT_OK : fail_damaged(cursor, err);
        } else if (cursor->segments_left > 0) {
            r = load_segment(cursor, err);
        } else {
            return TT_OK;
        }
    }
    if (r != TT_OK) {
        return r;
    }
    struct tt_str bytes = cursor->matches[step(cursor, &cursor->matches_left, cursor->match_count)];
    cursor->record_size = bytes.len;
    return tt_audit_record_decode(bytes, &cursor->record) ? TT_OK : fail_damaged(cursor, err);
}

static struct cursor *next_cursor(struct cursor *cursors)
{
    struct cursor *best = NULL;
    for (struct cursor *c = cursors; c < cursors + TT_AUDIT_CHAIN_COUNT; c++) {
        if (c->record.id != 0 &&
            (best == NULL || (c->record.id > best->record.id) == c->search->query.newest_first)) {
            best = c;
        }
    }
    return best;
}

static int merge(struct cursor *cursors, void (*visit)(void *, const struct tt_audit_record *),
                 void *ctx, struct tt_audit_page *page, struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < TT_AUDIT_CHAIN_COUNT; i++) {
        r = advance(&cursors[i], err);
    }
    size_t size = 0, excluded_count = 0;
    for (struct cursor *cursor; r == TT_OK && (cursor = next_cursor(cursors)) != NULL;) {
        const struct tt_audit_query *query = &cursor->search->query;
        if (query->includes == NULL || query->includes(ctx, &cursor->record)) {
            visit(ctx, &cursor->record);
            size += cursor->record_size;
            page->count++;
        } else {
            excluded_count++;
        }
        if (page->count == query->limit || excluded_count == TT_AUDIT_EXCLUDED_MAX ||
            size > TT_AUDIT_PAGE_SIZE_MAX - TT_AUDIT_RECORD_SIZE_MAX) {
            page->has_more = true;
            page->next_id = cursor->record.id;
            break;
        }
        r = advance(cursor, err);
    }
    return r;
}

static void search_init(struct search *search, struct tt_audit_log *log,
                        const struct tt_audit_query *query)
{
    *search = (struct search){.log = log,
                              .query = *query,
                              .values = {query->user, query->user, query->user, query->verb,
                                         query->group, query->resource, query->ns, query->name,
                                         query->only_failed ? AUDIT_TRUE : TT_STR_NONE,
                                         query->only_users ? AUDIT_TRUE : TT_STR_NONE}};
    for (size_t i = 0; i < AUDIT_COLUMN_COUNT; i++) {
        search->fingerprints[i] = audit_fingerprint(search->values[i]);
    }
    audit_view_init(log, query->after_id, &search->view);
    if (query->before_id == 0 || query->before_id > search->view.last_id) {
        search->query.before_id = search->view.last_id + 1;
    }
    if (query->until_ms == 0) {
        search->query.until_ms = UINT64_MAX;
    }
    if (query->limit == 0 || query->limit > TT_AUDIT_PAGE_MAX) {
        search->query.limit = TT_AUDIT_PAGE_MAX;
    }
}

int tt_audit_search(struct tt_audit_log *log, const struct tt_audit_query *query,
                    void (*visit)(void *ctx, const struct tt_audit_record *record), void *ctx,
                    struct tt_audit_page *ret_page, struct tt_err *err)
{
    struct search search;
    search_init(&search, log, query);
    uint64_t missing_count, last_id = search.query.before_id - 1;
    (void)audit_view_gaps(&search.view, NULL, 0, &missing_count);
    *ret_page = (struct tt_audit_page){.next_id = query->newest_first         ? query->after_id + 1
                                                  : last_id > query->after_id ? last_id
                                                                              : query->after_id,
                                       .last_id = search.view.last_id,
                                       .is_incomplete = missing_count > 0};
    TT_AUTO_FREE struct cursor *cursors = tt_xcalloc(TT_AUDIT_CHAIN_COUNT, sizeof *cursors);
    for (size_t i = 0; i < TT_AUDIT_CHAIN_COUNT; i++) {
        cursors[i].search = &search;
        cursors[i].chain = &search.view.chains[i];
        cursors[i].codec = audit_codec_new();
        cursors[i].segments_left =
            i == TT_AUDIT_SYSTEM && query->only_users ? 0 : search.view.chains[i].count;
        tt_buf_init(&cursors[i].segment, AUDIT_SEGMENT_SIZE_MAX);
        tt_buf_init(&cursors[i].blocks, 2 * AUDIT_SEGMENT_SIZE_MAX);
    }
    int r = merge(cursors, visit, ctx, ret_page, err);
    for (size_t i = 0; i < TT_AUDIT_CHAIN_COUNT; i++) {
        audit_codec_free(cursors[i].codec);
        tt_buf_fini(&cursors[i].segment);
        tt_buf_fini(&cursors[i].blocks);
    }
    audit_view_fini(&search.view);
    return r;
}
