/* A summary is an archived account for one class and calendar month, with one span for each day.
 * Its key has the month's end, so reports find it and the sweep expires it like any other. A pass
 * deletes accounts and updates their summaries in one transaction, so no cost counts twice. */
#include "reconciler/engine/cost/ledger_compact.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/intmath.h"
#include "model/cost/report.h"

enum {
    ACCOUNTS_MAX = 48, /* per pass; more than the pass can archive with its remaining writes */
    MONTHS_MAX = 15,   /* that TT_LEDGER_RETENTION_MS overlaps */
    SUMMARIES_MAX = 2 * MONTHS_MAX,
    ID_SIZE = 192,
    ROW_SIZE_MAX = 64 << 10,
};
#define TABLE TT_STR(TT_LEDGER_TABLE)

struct summary {
    char id[ID_SIZE];
    struct tt_ledger_account account;
};

struct compaction {
    struct tt_pass *pass;
    struct tt_str ns, ns_uid;
    struct summary summaries[SUMMARIES_MAX];
    size_t count;
};

static int parse_row(struct tt_pass *pass, const struct tt_item *item,
                     struct tt_ledger_account *ret_account, struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    int r = item != NULL ? tt_json_read(pass->arena, item->value.bytes, &doc, err) : TT_OK;
    tt_ledger_read(r == TT_OK ? yyjson_doc_get_root(doc) : NULL, ret_account);
    return r;
}

/* Finds or creates the summary for an hour of `account`. All earlier namespaces of the same name
 * share their summaries, because no report distinguishes them. */
static int find_summary(struct compaction *self, const struct tt_ledger_account *account,
                        uint64_t hour, struct tt_ledger_account **ret_summary, struct tt_err *err)
{
    const char *class = tt_cost_class_name(account->target.class);
    uint64_t end_ms = tt_month_end_ms(hour * TT_HOUR_MS);
    bool is_current = account->ns_uid.len == 0 || tt_str_eq(account->ns_uid, self->ns_uid);
    struct tt_str uid = is_current ? self->ns_uid : TT_STR("deleted");
    char id[ID_SIZE];
    snprintf(id, sizeof id, "%.*s:done:%015" PRIu64 ":%s:%.*s:" TT_LEDGER_SUMMARY,
             TT_STR_ARG(self->ns), end_ms, class, TT_STR_ARG(uid));
    for (size_t i = 0; i < self->count; i++) {
        if (strcmp(self->summaries[i].id, id) == 0) {
            *ret_summary = &self->summaries[i].account;
            return TT_OK;
        }
    }
    TT_ASSERT(self->count < SUMMARIES_MAX); /* has_room and the period in add_account */
    struct summary *summary = &self->summaries[self->count++];
    const struct tt_item *item = NULL;
    memcpy(summary->id, id, sizeof id);
    int r = tt_pass_row(self->pass, TABLE, tt_str_c(id), &item, err);
    r = r != TT_OK ? r : parse_row(self->pass, item, &summary->account, err);
    summary->account.target = (struct tt_ledger_target){.ns = self->ns,
                                                        .kind = tt_str_c(class),
                                                        .name = TT_STR(TT_LEDGER_SUMMARY),
                                                        .class = account->target.class};
    summary->account.ns_uid = uid;
    summary->account.since_ms = end_ms;
    *ret_summary = &summary->account;
    return r;
}

/* Adds `count` hours of the span, from `hour` and within one day, to that day's total. */
static void add_day(struct tt_ledger_account *summary, const struct tt_ledger_span *span,
                    uint64_t hour, uint64_t count)
{
    struct tt_ledger_span *day = summary->spans, *end = day + summary->span_count;
    while (day < end && day->hour / 24 != hour / 24) {
        day++;
    }
    if (day == end) { /* a month has fewer days than TT_LEDGER_SPANS_MAX */
        *day = (struct tt_ledger_span){.hour = hour, .hour_count = 1, .decision = TT_STR("")};
        summary->span_count++;
    }
    day->hour = tt_u64_min(day->hour, hour);
    day->decision = span->decision.len > 0 ? TT_STR(TT_LEDGER_SUMMARY) : day->decision;
    tt_ledger_amounts_add(&day->each, &span->each, count);
}

/* Moves an archived account to the summaries, except for the hours that had expired at its end. */
static int add_account(struct compaction *self, const struct tt_item *item, struct tt_err *err)
{
    struct tt_ledger_account account, *summary = NULL;
    int r = parse_row(self->pass, item, &account, err);
    uint64_t last = account.since_ms / TT_HOUR_MS;
    uint64_t first = last - tt_u64_min(last, TT_LEDGER_RETENTION_MS / TT_HOUR_MS);
    for (size_t i = 0; r == TT_OK && i < account.span_count; i++) {
        const struct tt_ledger_span *span = &account.spans[i];
        uint64_t end = tt_u64_min(span->hour + span->hour_count, last + 1);
        for (uint64_t hour = tt_u64_max(span->hour, first), count; hour < end; hour += count) {
            count = tt_u64_min(end - hour, 24 - hour % 24);
            if ((r = find_summary(self, &account, hour, &summary, err)) != TT_OK) {
                return r;
            }
            add_day(summary, span, hour, count);
        }
    }
    struct tt_str id = tt_str_skip(item->key, strlen(TT_LEDGER_PREFIX));
    return r != TT_OK ? r : tt_pass_remove_row(self->pass, TABLE, id, err);
}

static bool has_room(const struct compaction *self, size_t account_count)
{
    return account_count < ACCOUNTS_MAX && self->count + MONTHS_MAX <= SUMMARIES_MAX;
}

static int put_summaries(const struct compaction *self, struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < self->count; i++) {
        TT_AUTO_BUF struct tt_buf row;
        tt_buf_init(&row, ROW_SIZE_MAX);
        tt_ledger_write(&self->summaries[i].account, &row);
        r = tt_pass_put_row(self->pass, TABLE, tt_str_c(self->summaries[i].id), &row, err);
    }
    return r;
}

/* Reports whether the pass has deleted a key with this prefix, which its version does not show. */
static bool has_deleted(const struct tt_pass *pass, struct tt_str prefix)
{
    for (size_t i = 0; i < pass->write_count; i++) {
        if (pass->writes[i].kind == TT_OP_DELETE && tt_str_starts(pass->writes[i].key, prefix)) {
            return true;
        }
    }
    return false;
}

int ledger_compact(struct tt_pass *pass, struct tt_str ns, struct tt_err *err)
{
    char from[ID_SIZE], to[ID_SIZE];
    snprintf(from, sizeof from, TT_LEDGER_PREFIX "%.*s:done:", TT_STR_ARG(ns));
    snprintf(to, sizeof to, TT_LEDGER_PREFIX "%.*s:done;", TT_STR_ARG(ns));
    if (tt_version_count_range(pass->version, tt_str_c(from), tt_str_c(to)) <
            TT_LEDGER_ARCHIVE_MAX ||
        has_deleted(pass, tt_str_c(from))) {
        return TT_OK;
    }
    TT_AUTO_FREE struct compaction *self = TT_NEW(struct compaction);
    TT_AUTO(tt_scan) scan = NULL;
    self->pass = pass;
    self->ns = ns;
    int r = tt_pass_namespace_uid(pass, ns, &self->ns_uid, err);
    r = r != TT_OK ? r : tt_scan_new(pass->version, tt_str_c(from), tt_str_c(to), 0, &scan, err);
    const struct tt_item *item;
    for (size_t n = 0; r == TT_OK && has_room(self, n) && (item = tt_scan_next(scan)) != NULL;) {
        if (!tt_str_ends(item->key, TT_STR(TT_LEDGER_SUMMARY))) {
            r = add_account(self, item, err);
            n++;
        }
    }
    return r != TT_OK ? r : put_summaries(self, err);
}
