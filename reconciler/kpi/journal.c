/* Loads days on demand and writes them back. Retention counts rows instead of comparing dates, so
 * it needs no timer, and a clock that jumps forward deletes nothing. */
#include "reconciler/kpi/journal.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/intmath.h"
#include "base/json.h"

enum { ROW_SIZE_MAX = 64 << 10, ID_SIZE = 32 };

bool kpi_journal_init(struct kpi_journal *journal, struct tt_pass *pass, struct tt_str ns)
{
    const struct tt_item *item = tt_kpi_namespace(pass->version, ns);
    *journal = (struct kpi_journal){.pass = pass,
                                    .created_revision = item != NULL ? item->create_revision : 0};
    return tt_kpi_prefix(pass->version, ns, journal->prefix);
}

void kpi_journal_fini(struct kpi_journal *journal)
{
    for (size_t i = 0; i < KPI_JOURNAL_DAYS; i++) {
        tt_free(journal->days[i]);
    }
}

uint64_t kpi_journal_clamp(const struct kpi_journal *journal, uint64_t wall_ms)
{
    uint64_t now_ms = journal->pass->now_ms, today = now_ms / TT_DAY_MS;
    uint64_t oldest_ms = (today - tt_u64_min(today, KPI_JOURNAL_DAYS - 1)) * TT_DAY_MS;
    return tt_u64_min(tt_u64_max(wall_ms, oldest_ms), now_ms);
}

static void day_id(const struct kpi_journal *journal, size_t age, char ret_id[ID_SIZE])
{
    snprintf(ret_id, ID_SIZE, "day:%07" PRIu64, journal->pass->now_ms / TT_DAY_MS - age);
}

struct tt_kpi_day *kpi_journal_day(struct kpi_journal *journal, uint64_t wall_ms)
{
    struct tt_pass *pass = journal->pass;
    size_t age = pass->now_ms / TT_DAY_MS - kpi_journal_clamp(journal, wall_ms) / TT_DAY_MS;
    if (journal->days[age] == NULL) {
        char id[ID_SIZE];
        day_id(journal, age, id);
        journal->days[age] = TT_NEW(struct tt_kpi_day);
        tt_kpi_day_read(tt_kpi_parse(pass->arena, tt_kpi_row(pass->version, journal->prefix, id)),
                        journal->days[age]);
    }
    return journal->days[age];
}

/* Adds the write of a row, or its deletion if `row` is NULL. */
static int put(const struct kpi_journal *journal, const char *id, const struct tt_buf *row,
               struct tt_err *err)
{
    char whole[TT_OBJECT_KEY_SIZE_MAX];
    snprintf(whole, sizeof whole, "%s%s", journal->prefix + strlen(TT_KPI_PREFIX), id);
    return row != NULL
               ? tt_pass_put_row(journal->pass, TT_STR(TT_KPI_TABLE), tt_str_c(whole), row, err)
               : tt_pass_remove_row(journal->pass, TT_STR(TT_KPI_TABLE), tt_str_c(whole), err);
}

int kpi_journal_put(const struct kpi_journal *journal, const char *id, const char *const *names,
                    const int64_t *values, size_t count, struct tt_err *err)
{
    if (values == NULL) {
        return put(journal, id, NULL, err);
    }
    TT_AUTO_BUF struct tt_buf row;
    struct tt_json_writer w;
    tt_buf_init(&row, ROW_SIZE_MAX);
    tt_json_begin(&w, &row);
    tt_json_object(&w, NULL);
    tt_kpi_fields_write(&w, names, values, count);
    tt_json_object_end(&w);
    return put(journal, id, &row, err);
}

/* Deletes the oldest days that exceed the limit once `added` are written. */
static int make_room(const struct kpi_journal *journal, size_t added, struct tt_err *err)
{
    char from[TT_KPI_PREFIX_SIZE + ID_SIZE], to[sizeof from];
    snprintf(from, sizeof from, "%sday:", journal->prefix);
    snprintf(to, sizeof to, "%sday;", journal->prefix);
    uint64_t count =
        added + tt_version_count_range(journal->pass->version, tt_str_c(from), tt_str_c(to));
    size_t excess = tt_size_min(count - tt_u64_min(count, TT_KPI_DAYS_MAX), KPI_JOURNAL_DAYS);
    TT_AUTO(tt_scan) scan = tt_kpi_scan_new(journal->pass->version, from, "");
    int r = TT_OK;
    for (const struct tt_item *item;
         r == TT_OK && excess > 0 && (item = tt_scan_next(scan)) != NULL;) {
        if (!tt_pass_has_written(journal->pass, item->key)) {
            r = tt_pass_remove_row(journal->pass, TT_STR(TT_KPI_TABLE),
                                   tt_str_skip(item->key, strlen(TT_KPI_PREFIX)), err);
            excess--;
        }
    }
    return r;
}

int kpi_journal_write(struct kpi_journal *journal, struct tt_err *err)
{
    size_t added = 0;
    for (size_t age = 0; age < KPI_JOURNAL_DAYS; age++) {
        if (journal->days[age] == NULL) {
            continue;
        }
        char id[ID_SIZE];
        TT_AUTO_BUF struct tt_buf row;
        tt_buf_init(&row, ROW_SIZE_MAX);
        tt_kpi_day_write(journal->days[age], &row);
        day_id(journal, age, id);
        added += tt_kpi_row(journal->pass->version, journal->prefix, id) == NULL;
        int r = put(journal, id, &row, err);
        if (r != TT_OK) {
            return r;
        }
    }
    return added > 0 ? make_room(journal, added, err) : TT_OK;
}
