/* Collects the changes that one pass makes to the days of one namespace.
 *
 * Ownership: a journal borrows its pass and owns the days that it has loaded.
 * Thread: the pass's.
 * Errors: those of a pass. The caller leaves room for KPI_JOURNAL_WRITES_MAX writes. */
#ifndef RECONCILER_KPI_JOURNAL_H
#define RECONCILER_KPI_JOURNAL_H

#include "model/kpi/record.h"
#include "reconciler/engine/pass.h"

enum {
    KPI_JOURNAL_DAYS = 4, /* today and the days before it that can still change */
    KPI_JOURNAL_WRITES_MAX = 2 * KPI_JOURNAL_DAYS,
};

struct kpi_journal {
    struct tt_pass *pass;
    char prefix[TT_KPI_PREFIX_SIZE];
    uint64_t created_revision;                 /* of the Namespace */
    struct tt_kpi_day *days[KPI_JOURNAL_DAYS]; /* by age; NULL: unchanged */
};
#define KPI_AUTO_JOURNAL __attribute__((cleanup(kpi_journal_fini)))

/* Initializes the journal. Returns false if the Namespace does not exist. */
bool kpi_journal_init(struct kpi_journal *journal, struct tt_pass *pass, struct tt_str ns);
void kpi_journal_fini(struct kpi_journal *journal);
/* Returns the Unix time `wall_ms`, clamped to the last KPI_JOURNAL_DAYS UTC days, including today,
 * and to no later than the pass's current time. */
uint64_t kpi_journal_clamp(const struct kpi_journal *journal, uint64_t wall_ms);
/* Returns the KPIs of the day that contains `wall_ms` after kpi_journal_clamp, loading them on
 * first use; never NULL. The caller changes them in place, and kpi_journal_write stores them. */
struct tt_kpi_day *kpi_journal_day(struct kpi_journal *journal, uint64_t wall_ms);
/* Adds the writes of the changed days, and deletes the oldest days beyond TT_KPI_DAYS_MAX. */
int kpi_journal_write(struct kpi_journal *journal, struct tt_err *err) TT_MUST_USE;
/* Adds the write of the namespace's row `id` with `count` named integers, or its deletion if
 * `values` is NULL. */
int kpi_journal_put(const struct kpi_journal *journal, const char *id, const char *const *names,
                    const int64_t *values, size_t count, struct tt_err *err) TT_MUST_USE;

#endif
