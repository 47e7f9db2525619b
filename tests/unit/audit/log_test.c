/* Tests the audit log with a real store and real files: derivation, search, restarts, tampering,
 * transfer between members, retention and the tenants' shares. */
#include "audit/log.h"

#include <fcntl.h>
#include <unistd.h>

#include "audit/log_internal.h"
#include "base/file.h"
#include "tests/unit/store/store_support.h"

enum { DAY_MS = 24 * 3600 * 1000, SIZE_MAX_TEST = 1 << 20, IDS_MAX = 128 };

struct member {
    char dir[256];
    struct tt_store *store;
    struct tt_audit_log *log;
    uint64_t index, time_ms, noise;
};

static void on_fatal(void *ctx, const struct tt_err *err)
{
    (void)ctx;
    fail_msg("%s", tt_err_cause(err));
}

static void open_log(struct member *m)
{
    const struct tt_audit_config config = {.dir = m->dir,
                                           .store = m->store,
                                           .size_max = SIZE_MAX_TEST,
                                           .retention_ms = {30ull * DAY_MS, DAY_MS, 30ull * DAY_MS},
                                           .fatal = on_fatal};
    assert_int_equal(tt_audit_log_new(&config, &m->log, NULL), TT_OK);
}

static void reopen(struct member *m)
{
    tt_audit_log_free(m->log);
    open_log(m);
}

static struct member *member_new(void)
{
    struct member *m = TT_NEW(struct member);
    const char *base = getenv("TMPDIR");
    (void)snprintf(m->dir, sizeof m->dir, "%.200s/tutti-audit-XXXXXX", base ? base : "/tmp");
    assert_non_null(mkdtemp(m->dir));
    m->store = tt_store_new();
    open_log(m);
    return m;
}

static void member_free(struct member *m)
{
    tt_audit_log_free(m->log);
    tt_store_free(m->store);
    assert_int_equal(tt_dir_remove_tree(m->dir, NULL), TT_OK);
    tt_free(m);
}
TT_DEFINE_AUTO(member)

static struct member *raised_member(void)
{
    struct member *m = member_new();
    test_raise(m->store, &m->index);
    return m;
}

static void commit(struct member *m, struct tt_bytes *command)
{
    (void)test_apply(m->store, &m->index, command, ++m->time_ms);
    tt_store_publish(m->store);
}

static void commit_with(struct member *m, struct tt_txn txn, const struct tt_audit_event *event)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TT_TXN_SIZE_MAX);
    tt_audit_event_encode(&buf, event);
    txn.audit = tt_buf_view(&buf);
    commit(m, test_encode(&txn));
}

/* Records `count` reads, with 200 bytes each that compress poorly. */
static void add_reads(struct member *m, const char *user, size_t count, bool is_system)
{
    for (size_t i = 0; i < count; i++) {
        char key[64], detail[200];
        (void)snprintf(key, sizeof key, "o/core/secrets/%s/s%zu", user, i % 10);
        for (size_t at = 0; at < sizeof detail; at++) {
            m->noise = m->noise * 6364136223846793005u + 1442695040888963407u;
            detail[at] = (char)(m->noise >> 56);
        }
        commit_with(m, (struct tt_txn){.actor = tt_str_c(user), .verb = TT_STR("get")},
                    &(struct tt_audit_event){.key = tt_str_c(key),
                                             .detail = tt_str(detail, sizeof detail),
                                             .is_system = is_system});
    }
}

struct found {
    struct tt_audit_page page;
    uint64_t ids[IDS_MAX];
    size_t count;
    char text[1024];
};

static void collect(void *ctx, const struct tt_audit_record *record)
{
    struct found *found = ctx;
    const struct tt_audit_event *e = &record->event;
    found->ids[found->count++ % IDS_MAX] = record->id;
    size_t size = strlen(found->text);
    (void)snprintf(found->text + size, sizeof found->text - size, "%.*s %.*s %.*s %d %d;",
                   TT_STR_ARG(e->user), TT_STR_ARG(e->verb), TT_STR_ARG(e->key),
                   (int)record->revision, e->is_system);
}

static void search_into(struct member *m, struct tt_audit_query query, struct found *found)
{
    memset(found, 0, sizeof *found);
    assert_int_equal(tt_audit_search(m->log, &query, collect, found, &found->page, NULL), TT_OK);
}

static size_t count_of(struct member *m, struct tt_audit_query query)
{
    struct found found;
    search_into(m, query, &found);
    return found.count;
}

/* Checks that verification reports a problem that contains `text`, or none if it is NULL. */
static void expect_report(struct member *m, const struct tt_audit_head *expected, const char *text)
{
    struct tt_audit_report report;
    assert_int_equal(tt_audit_verify(m->log, expected, &report, NULL), TT_OK);
    bool is_found = text == NULL && report.problem_count == 0;
    for (size_t i = 0; text != NULL && i < report.problem_count; i++) {
        is_found = is_found || strstr(report.problems[i], text) != NULL;
    }
    if (!is_found) {
        fail_msg("expected %s, got %s", text ? text : "no problem", report.problems[0]);
    }
}

static void derives_records_from_transactions(void **state)
{
    (void)state;
    TT_AUTO(member) m = member_new();
    (void)test_put(m->store, &m->index, TT_STR("o/core/pods/a/early"), TT_STR("{}"));
    test_raise(m->store, &m->index);
    const struct tt_txn_op ops[] = {
        {.kind = TT_OP_PUT, .key = TT_STR("o/core/pods/a/p"), .value = test_value(TT_STR("{}"))},
        {.kind = TT_OP_PUT, .key = TT_STR("t/row/1"), .value = test_value(TT_STR("{}"))},
        {.kind = TT_OP_DELETE, .key = TT_STR("o/core/pods/a/absent")},
        {.kind = TT_OP_DELETE, .key = TT_STR("o/core/pods/a/early")}};
    struct tt_txn txn = {
        .ops = ops, .op_count = 4, .actor = TT_STR("al"), .request_id = TT_STR("1")};
    const struct tt_audit_event event = {.verb = TT_STR("apply"), .key = ops[0].key};
    commit_with(m, txn, &event);
    commit_with(m, txn, &event); /* an exactly-once retry */
    const struct tt_compare absent = {ops[0].key, 0};
    commit_with(m, (struct tt_txn){.compares = &absent, .compare_count = 1}, &event);
    txn = (struct tt_txn){.ops = ops, .op_count = 1, .actor = TT_STR("spiffe://c/node/n")};
    commit(m, test_encode(&txn));
    add_reads(m, "bo", 1, false);
    struct found found;
    search_into(m, (struct tt_audit_query){0}, &found);
    assert_string_equal(found.text,
                        "al apply o/core/pods/a/p 2 0;al delete o/core/pods/a/early 4 0;"
                        "spiffe://c/node/n update o/core/pods/a/p 5 1;"
                        "bo get o/core/secrets/bo/s0 0 0;");
}

static void rejects_events_before_the_feature_level(void **state)
{
    (void)state;
    TT_AUTO(tt_store) store = tt_store_new();
    struct tt_bytes *command = test_encode(&(struct tt_txn){.audit = TT_STR("x")});
    assert_int_equal(tt_store_check(store, tt_bytes_view(command), NULL), TT_ECORRUPT);
    tt_bytes_unref(command);
}

static void filters_and_pages(void **state)
{
    (void)state;
    TT_AUTO(member) m = raised_member();
    for (size_t i = 0; i < 100; i++) {
        add_reads(m, "al", 10, false);
        add_reads(m, "bo", 2, true);
    }
    commit_with(m, (struct tt_txn){0},
                &(struct tt_audit_event){.on_behalf_of = TT_STR("bo"), .code = 403});
    assert_int_equal(count_of(m, (struct tt_audit_query){.user = TT_STR("bo")}), 201);
    assert_int_equal(count_of(m, (struct tt_audit_query){.only_users = true}), 1001);
    assert_int_equal(count_of(m, (struct tt_audit_query){.only_failed = true}), 1);
    assert_int_equal(count_of(m, (struct tt_audit_query){.verb = TT_STR("list")}), 0);
    assert_int_equal(count_of(m, (struct tt_audit_query){.since_ms = 500, .until_ms = 600}), 100);
    const struct tt_audit_query object = {.group = TT_STR("core"),
                                          .resource = TT_STR("secrets"),
                                          .ns = TT_STR("al"),
                                          .name = TT_STR("s1")};
    assert_int_equal(count_of(m, object), 100);
    struct found found;
    for (int is_reverse = 0; is_reverse < 2; is_reverse++) {
        struct tt_audit_query query = {.limit = 77, .newest_first = is_reverse};
        uint64_t seen = 0;
        do {
            search_into(m, query, &found);
            for (size_t i = 0; i < found.count; i++, seen++) {
                assert_int_equal(found.ids[i], is_reverse ? 1201 - seen : seen + 1);
            }
            *(is_reverse ? &query.before_id : &query.after_id) = found.page.next_id;
        } while (found.page.has_more);
        assert_int_equal(seen, 1201);
    }
    search_into(m, (struct tt_audit_query){.user = TT_STR("cy")}, &found);
    add_reads(m, "cy", 1, false);
    assert_int_equal(count_of(m, (struct tt_audit_query){.after_id = found.page.next_id}), 1);
}

static char *segment_path(const struct member *m, size_t i)
{
    return audit_path(m->dir, TT_AUDIT_USERS,
                      m->log->chains[TT_AUDIT_USERS].segments[i].span.first);
}

static void write_file(const char *path, struct tt_str bytes)
{
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    assert_int_equal(fwrite(bytes.ptr, 1, bytes.len, file), bytes.len);
    assert_int_equal(fclose(file), 0);
}

static void replays_after_a_crash_without_duplicates(void **state)
{
    (void)state;
    TT_AUTO(member) m = raised_member();
    add_reads(m, "al", 600, false);
    reopen(m);
    TT_AUTO_FREE char *path = segment_path(m, m->log->chains[TT_AUDIT_USERS].count - 1);
    tt_audit_log_free(m->log);
    assert_int_equal(truncate(path, 500), 0);
    tt_store_free(m->store);
    m->store = tt_store_new();
    m->index = m->time_ms = m->noise = 0;
    open_log(m);
    test_raise(m->store, &m->index);
    add_reads(m, "al", 700, false);
    expect_report(m, NULL, NULL);
    assert_int_equal(count_of(m, (struct tt_audit_query){0}), 700);
}

static void detects_every_changed_byte_and_every_truncation(void **state)
{
    (void)state;
    TT_AUTO(member) m = raised_member();
    add_reads(m, "al", 1, false);
    reopen(m);
    TT_AUTO_FREE char *path = segment_path(m, 0);
    TT_AUTO_BUF struct tt_buf file;
    assert_int_equal(tt_file_read(path, AUDIT_SEGMENT_SIZE_MAX, &file, NULL), TT_OK);
    for (size_t at = 0; at < file.len; at += 3) {
        file.ptr[at] ^= 0x28; /* a zstd frame header has an unused bit, 0x10 */
        write_file(path, tt_buf_view(&file));
        expect_report(m, NULL, "users-");
        file.ptr[at] ^= 0x28;
        write_file(path, tt_str(file.ptr, at));
        expect_report(m, NULL, "truncated");
    }
    write_file(path, tt_buf_view(&file));
    expect_report(m, NULL, NULL);
}

static void detects_reordered_and_deleted_segments(void **state)
{
    (void)state;
    TT_AUTO(member) m = raised_member();
    add_reads(m, "al", 1000, false);
    reopen(m);
    size_t count = m->log->chains[TT_AUDIT_USERS].count;
    assert_true(count > 2);
    TT_AUTO_FREE char *a = segment_path(m, 0);
    TT_AUTO_FREE char *b = segment_path(m, 1);
    assert_int_equal(renameat2(AT_FDCWD, a, AT_FDCWD, b, RENAME_EXCHANGE), 0);
    expect_report(m, NULL, "out of order");
    struct tt_audit_page page;
    assert_int_equal(tt_audit_search(m->log, &(struct tt_audit_query){0}, NULL, NULL, &page, NULL),
                     TT_ECORRUPT);
    assert_int_equal(renameat2(AT_FDCWD, a, AT_FDCWD, b, RENAME_EXCHANGE), 0);
    for (size_t i = 0; i < count; i++) { /* the oldest, a middle one and the newest */
        TT_AUTO_FREE char *path = segment_path(m, i);
        TT_AUTO_FREE char *hidden = tt_xasprintf("%s.hidden", path);
        assert_int_equal(rename(path, hidden), 0);
        expect_report(m, NULL, "is missing");
        reopen(m);
        expect_report(m, NULL, "are missing");
        assert_int_equal(rename(hidden, path), 0);
        reopen(m);
        expect_report(m, NULL, NULL);
    }
}

static void detects_a_consistently_rewritten_log(void **state)
{
    (void)state;
    TT_AUTO(member) m = raised_member();
    TT_AUTO(member) forger = raised_member();
    add_reads(m, "al", 10, false);
    add_reads(forger, "bo", 10, false);
    reopen(m);
    reopen(forger);
    TT_AUTO(tt_version) version = tt_store_version(m->store);
    struct tt_audit_head heads[TT_AUDIT_CHAIN_COUNT] = {tt_version_audit_head(version, 0)};
    expect_report(m, heads, NULL);
    expect_report(forger, heads, "differs from the expected one");
    heads[0].count++;
    expect_report(m, heads, "was truncated");
    TT_AUTO_FREE char *real = segment_path(m, 0);
    TT_AUTO_FREE char *forged = segment_path(forger, 0);
    assert_int_equal(rename(forged, real), 0);
    reopen(m);
    expect_report(m, NULL, "differs from the replicated state");
}

static struct member *join_through_snapshot(const struct member *from)
{
    struct member *m = member_new();
    TT_AUTO(tt_version) version = tt_store_version(from->store);
    TT_AUTO(tt_snapshot_writer) writer = tt_snapshot_writer_new(version);
    TT_AUTO(tt_snapshot_reader) reader = tt_snapshot_reader_new(m->store);
    TT_AUTO_BUF struct tt_buf stream;
    tt_buf_init(&stream, 8 << 20);
    for (bool is_done = false; !is_done;) {
        assert_int_equal(tt_snapshot_writer_next(writer, 4096, &stream, &is_done, NULL), TT_OK);
    }
    assert_int_equal(tt_snapshot_reader_feed(reader, tt_buf_view(&stream), NULL), TT_OK);
    assert_int_equal(tt_snapshot_reader_finish(reader, NULL), TT_OK);
    m->index = from->index;
    m->time_ms = from->time_ms;
    m->noise = from->noise;
    return m;
}

static int fetch(struct member *to, const struct member *from, const struct tt_audit_gap *gap)
{
    TT_AUTO_BUF struct tt_buf segment;
    assert_int_equal(tt_audit_log_export(from->log, gap->chain, gap->end.count, &segment, NULL), 0);
    return tt_audit_log_import(to->log, gap, tt_buf_view(&segment), NULL);
}

static void a_new_member_fetches_only_authentic_records(void **state)
{
    (void)state;
    TT_AUTO(member) old = raised_member();
    TT_AUTO(member) liar = raised_member();
    add_reads(old, "al", 700, false);
    add_reads(old, "al", 5, true);
    add_reads(liar, "bo", 700, false);
    TT_AUTO(member) joined = join_through_snapshot(old);
    add_reads(old, "al", 20, false);
    add_reads(joined, "al", 20, false);
    assert_int_equal(tt_store_hash(joined->store), tt_store_hash(old->store));
    expect_report(joined, NULL, "records 1 to 700 of the users chain are missing");
    struct found found;
    search_into(joined, (struct tt_audit_query){0}, &found);
    assert_true(found.page.is_incomplete);
    for (struct tt_audit_gap gap; tt_audit_log_gaps(joined->log, &gap, 1) > 0;) {
        assert_true(gap.chain != TT_AUDIT_USERS || fetch(joined, liar, &gap) == TT_ECORRUPT);
        assert_int_equal(fetch(joined, old, &gap), TT_OK);
    }
    add_reads(joined, "al", 1, true);
    expect_report(joined, NULL, NULL);
    assert_int_equal(count_of(joined, (struct tt_audit_query){0}), 726);
}

/* Runs the leader's maintenance, and returns whether it committed something. */
static bool maintain(struct member *m)
{
    struct tt_bytes *command = tt_audit_log_plan(m->log, m->time_ms);
    bool is_due = command != NULL;
    if (is_due) {
        commit(m, command);
    }
    assert_int_equal(tt_audit_log_maintain(m->log, m->time_ms, NULL), TT_OK);
    return is_due;
}

static void each_chain_expires_by_its_own_retention(void **state)
{
    (void)state;
    TT_AUTO(member) m = raised_member();
    add_reads(m, "al", 10, false);
    add_reads(m, "bo", 10, true);
    reopen(m);
    assert_false(maintain(m));
    m->time_ms += 2 * DAY_MS;
    assert_null(tt_audit_log_plan(m->log, 0));
    assert_true(maintain(m));
    assert_false(maintain(m));
    assert_int_equal(count_of(m, (struct tt_audit_query){.user = TT_STR("bo")}), 0);
    assert_int_equal(count_of(m, (struct tt_audit_query){.user = TT_STR("al")}), 10);
    expect_report(m, NULL, NULL);
    TT_AUTO_FREE char *path = segment_path(m, 0);
    m->time_ms += 30ull * DAY_MS;
    assert_true(maintain(m));
    assert_false(tt_path_exists(path));
    expect_report(m, NULL, NULL);
}

static void flood(bool is_system)
{
    TT_AUTO(member) m = raised_member();
    for (size_t round = 0; round < 60; round++) { /* three times the log's size */
        add_reads(m, "al", 1, false);
        add_reads(m, "bo", 1, true);
        add_reads(m, "flood", 250, is_system);
        (void)maintain(m);
        struct tt_audit_stats stats;
        tt_audit_log_stats(m->log, &stats);
        assert_in_range(stats.size[0] + stats.size[1] + stats.size[2], 0, SIZE_MAX_TEST);
    }
    assert_int_equal(count_of(m, (struct tt_audit_query){.user = TT_STR("al")}), 60);
    assert_int_equal(count_of(m, (struct tt_audit_query){.user = TT_STR("bo")}), 60);
    expect_report(m, NULL, NULL);
    const char *row = is_system ? TT_AUDIT_OVERFLOW_PREFIX "namespace/flood"
                                : TT_AUDIT_OVERFLOW_PREFIX "user/flood";
    TT_AUTO(tt_version) during = tt_store_version(m->store);
    assert_non_null(tt_version_get(during, tt_str_c(row)));
    m->time_ms += 31ull * DAY_MS;
    assert_true(maintain(m));
    (void)maintain(m);
    TT_AUTO(tt_version) after = tt_store_version(m->store);
    assert_null(tt_version_get(after, tt_str_c(row)));
}

static void a_flood_neither_fills_the_disk_nor_evicts_other_tenants(void **state)
{
    (void)state;
    flood(false);
    flood(true);
}

static void sync_fails_until_the_records_are_on_disk(void **state)
{
    (void)state;
    TT_AUTO(member) m = raised_member();
    assert_int_equal(rmdir(m->dir), 0);
    add_reads(m, "al", 600, false);
    assert_int_not_equal(tt_audit_log_sync(m->log, NULL), TT_OK);
    assert_int_equal(tt_dir_create(m->dir, 0700, NULL), TT_OK);
    assert_int_equal(tt_audit_log_sync(m->log, NULL), TT_OK);
    expect_report(m, NULL, NULL);
    assert_int_equal(count_of(m, (struct tt_audit_query){0}), 600);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(derives_records_from_transactions),
        cmocka_unit_test(rejects_events_before_the_feature_level),
        cmocka_unit_test(filters_and_pages),
        cmocka_unit_test(replays_after_a_crash_without_duplicates),
        cmocka_unit_test(detects_every_changed_byte_and_every_truncation),
        cmocka_unit_test(detects_reordered_and_deleted_segments),
        cmocka_unit_test(detects_a_consistently_rewritten_log),
        cmocka_unit_test(a_new_member_fetches_only_authentic_records),
        cmocka_unit_test(each_chain_expires_by_its_own_retention),
        cmocka_unit_test(a_flood_neither_fills_the_disk_nor_evicts_other_tenants),
        cmocka_unit_test(sync_fails_until_the_records_are_on_disk),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
