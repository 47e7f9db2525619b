/* Verifies the log: hashes each chain from its first retained record, and compares the result with
 * the head in the replicated state. It also recomputes everything that lets a search skip a record:
 * the index and the spans of blocks and segments.
 * After a problem it continues with the next segment, so that one report names all damaged
 * files. */
#include "audit/reader.h"

#include <inttypes.h>
#include <stdio.h>

#include "audit/log_internal.h"

struct verifier {
    struct tt_audit_log *log;
    struct audit_view view;
    struct audit_codec *codec;
    struct tt_buf segment;
    struct tt_audit_report *report;
    /* The current chain: */
    const struct audit_chain_view *chain;
    struct tt_audit_head expected; /* count 0: none */
    struct tt_audit_head head;     /* after the last hashed record */
    bool is_linked;                /* `head` follows from an intact segment */
};

static void TT_PRINTF(2, 3)
add_problem(struct verifier *v, const char *fmt, ...)
{
    struct tt_audit_report *report = v->report;
    if (report->problem_count < TT_AUDIT_PROBLEMS_MAX) {
        va_list args;
        va_start(args, fmt);
        (void)vsnprintf(report->problems[report->problem_count++], sizeof report->problems[0], fmt,
                        args);
        va_end(args);
    }
}

static void compare_head(struct verifier *v, const struct tt_audit_head *known, const char *source)
{
    if (known->count > 0 && known->count == v->head.count &&
        memcmp(known->hash, v->head.hash, sizeof known->hash) != 0) {
        add_problem(v, "the %s chain was rewritten: its hash at record %" PRIu64 " differs from %s",
                    tt_audit_chain_name(v->chain->chain), known->count, source);
    }
}

static bool index_matches(const struct verifier *v, const struct tt_audit_record *record,
                          size_t count, size_t row)
{
    struct tt_str values[AUDIT_COLUMN_COUNT];
    audit_columns(&record->event, values);
    for (size_t column = 0; column < AUDIT_COLUMN_COUNT; column++) {
        if (audit_index_at(v->codec, count, column, row) != audit_fingerprint(values[column])) {
            return false;
        }
    }
    return true;
}

/* Hashes the records of a block. Returns what is wrong with it, or NULL. */
static const char *check_block(struct verifier *v, const struct audit_block *block)
{
    struct tt_str rest, bytes;
    struct audit_span span = {0};
    if (block->span.first != v->head.count + 1) {
        return "holds records out of order";
    }
    if (!audit_block_read_index(v->codec, block) ||
        !audit_block_read_records(v->codec, block, &rest)) {
        return "was edited or is damaged";
    }
    for (size_t row = 0; row < block->span.count; row++) {
        struct tt_audit_record record;
        if (!audit_record_next(&rest, &bytes) || !tt_audit_record_decode(bytes, &record) ||
            !index_matches(v, &record, block->span.count, row)) {
            return "was edited: its records do not match its index";
        }
        const struct audit_span next = audit_span_of(&v->head, record.id, record.time_ms);
        audit_span_join(&span, &next);
        tt_audit_head_advance(&v->head, bytes);
        compare_head(v, &v->chain->head, "the replicated state");
        compare_head(v, &v->expected, "the expected one");
        v->report->chains[v->chain->chain].verified_count++;
    }
    return rest.len == 0 && memcmp(&span, &block->span, sizeof span) == 0
               ? NULL
               : "was edited: its records do not continue the hash chain";
}

/* Returns what is wrong with the segment whose bytes are loaded, or NULL. */
static const char *check_segment(struct verifier *v, const struct audit_segment *segment)
{
    struct tt_str rest = tt_buf_view(&v->segment);
    struct audit_span span = {0};
    struct audit_block block;
    while (span.count < segment->span.count) {
        if (!audit_block_next(&rest, &block) || block.records_size == 0) {
            return "is truncated or damaged";
        }
        const char *problem = check_block(v, &block);
        if (problem != NULL) {
            return problem;
        }
        audit_span_join(&span, &block.span);
    }
    if (!segment->is_open && (!audit_block_next(&rest, &block) || block.records_size != 0)) {
        return "is truncated or damaged";
    }
    bool is_described = memcmp(&span, &segment->span, sizeof span) == 0 &&
                        (segment->is_open || memcmp(&span, &block.span, sizeof span) == 0);
    return is_described && rest.len == 0 ? NULL : "was edited: its footer is wrong";
}

static void verify_segment(struct verifier *v, size_t i)
{
    const struct audit_segment *segment = &v->chain->segments[i];
    TT_AUTO_FREE char *path = audit_path(".", v->chain->chain, segment->span.first);
    bool is_adjacent = v->is_linked && v->head.count + 1 >= segment->span.first;
    if (is_adjacent && (v->head.count + 1 != segment->span.first ||
                        memcmp(v->head.hash, segment->span.before, sizeof v->head.hash) != 0)) {
        add_problem(v, "%s does not continue the hash chain: it or its predecessor was edited",
                    path + 2);
    }
    v->head.count = segment->span.first - 1;
    memcpy(v->head.hash, segment->span.before, sizeof v->head.hash);
    const char *problem = "is missing or unreadable";
    if (audit_view_read(&v->view, v->chain, i, &v->segment, NULL) == TT_OK) {
        problem = check_segment(v, segment);
    }
    v->is_linked = problem == NULL;
    TT_AUTO(tt_version) version = tt_store_version(v->log->config.store);
    if (problem != NULL && audit_span_end(&segment->span) > audit_start(version, v->chain->chain)) {
        add_problem(v, "%s %s", path + 2, problem);
    }
}

static void verify_chain(struct verifier *v)
{
    const struct audit_chain_view *chain = v->chain;
    const char *name = tt_audit_chain_name(chain->chain);
    v->report->chains[chain->chain] =
        (struct tt_audit_chain_report){.first = chain->start, .head = chain->head};
    v->is_linked = false;
    for (size_t i = 0; i < chain->count; i++) {
        if (audit_span_end(&chain->segments[i].span) > chain->start) {
            verify_segment(v, i);
        }
    }
    if (v->expected.count > chain->head.count) {
        add_problem(v, "the %s chain was truncated: it has %" PRIu64 " records and had %" PRIu64,
                    name, chain->head.count, v->expected.count);
    } else if (v->expected.count > 0 && v->expected.count < chain->start) {
        v->head = chain->head;
        compare_head(v, &v->expected, "the expected one");
        if (v->expected.count != chain->head.count) {
            add_problem(v, "record %" PRIu64 " of the %s chain has expired: use a newer checkpoint",
                        v->expected.count, name);
        }
    }
}

bool tt_audit_checkpoint_parse(struct tt_str text, struct tt_audit_head heads[TT_AUDIT_CHAIN_COUNT])
{
    for (size_t i = 0; i < TT_AUDIT_CHAIN_COUNT; i++) {
        struct tt_str hash, count;
        if (text.len == 0 || !tt_str_cut(&text, ',', &hash) || !tt_str_cut(&hash, ':', &count) ||
            !tt_str_to_u64(count, &heads[i].count) ||
            (heads[i].count > 0 &&
             tt_hex_decode(hash, heads[i].hash, TT_AUDIT_HASH_SIZE) != TT_AUDIT_HASH_SIZE)) {
            return false;
        }
    }
    return text.len == 0;
}

int tt_audit_verify(struct tt_audit_log *log, const struct tt_audit_head *expected,
                    struct tt_audit_report *ret_report, struct tt_err *err)
{
    if (atomic_exchange(&log->is_verifying, true)) {
        return TT_FAIL(err, TT_EBUSY, "this server is already verifying its audit log; try again");
    }
    TT_IGNORE(
        tt_audit_log_sync(log, NULL)); /* records that cannot be written are a problem below */
    *ret_report = (struct tt_audit_report){.problem_count = 0};
    struct verifier v = {.log = log, .codec = audit_codec_new(), .report = ret_report};
    tt_buf_init(&v.segment, AUDIT_SEGMENT_SIZE_MAX);
    audit_view_init(log, 0, &v.view);
    for (size_t i = 0; i < TT_AUDIT_CHAIN_COUNT; i++) {
        v.chain = &v.view.chains[i];
        v.expected = expected != NULL ? expected[i] : (struct tt_audit_head){0};
        verify_chain(&v);
    }
    struct tt_audit_gap gaps[TT_AUDIT_PROBLEMS_MAX];
    uint64_t missing_count;
    size_t count = audit_view_gaps(&v.view, gaps, TT_AUDIT_PROBLEMS_MAX, &missing_count);
    for (size_t i = 0; i < count; i++) {
        add_problem(&v,
                    "records %" PRIu64 " to %" PRIu64 " of the %s chain are missing: they were "
                    "removed, or this server has yet to fetch them from its peers",
                    gaps[i].first, gaps[i].end.count, tt_audit_chain_name(gaps[i].chain));
    }
    audit_view_fini(&v.view);
    tt_buf_fini(&v.segment);
    audit_codec_free(v.codec);
    atomic_store(&log->is_verifying, false);
    return TT_OK;
}
