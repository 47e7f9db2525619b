/* Compares the cost of each hour's usage with the requests that were booked in that hour. The
 * current requests would not do, because a tenant could raise them just for the comparison. */
#include "reconciler/cost/ledger_usage.h"

#include "base/intmath.h"
#include "reconciler/engine/pass_usage.h"

enum { HOURS = TT_LEDGER_RECENT_HOURS - 1 /* the current one has not ended */ };

static struct tt_ledger_amounts booked_in(const struct tt_ledger_account *account, uint64_t hour)
{
    for (const struct tt_ledger_span *span = account->spans;
         span < account->spans + account->span_count; span++) {
        if (hour - span->hour < span->hour_count) {
            return span->each;
        }
    }
    return (struct tt_ledger_amounts){0};
}

static int64_t cost_of(const struct tt_prices *prices, uint64_t millicores, uint64_t memory_bytes,
                       uint64_t hour, int64_t duration_ms)
{
    int64_t rate;
    (void)tt_price_resources(prices, (int64_t)tt_u64_min(millicores, INT64_MAX),
                             (int64_t)tt_u64_min(memory_bytes, INT64_MAX), hour * TT_HOUR_MS,
                             &rate); /* 0 without a price */
    return tt_money_scale(rate, duration_ms, TT_HOUR_MS);
}

/* Returns the cost of the CPU and of the memory that were used in `hour` beyond the requests. */
static int64_t excess_cost(const struct tt_prices *prices, const struct tt_ledger_account *account,
                           const struct tt_usage_hour *summaries, size_t count, uint64_t hour)
{
    const struct tt_ledger_amounts booked = booked_in(account, hour);
    /* A cost that an earlier release booked is not split by resource, and counts for both. */
    int64_t cpu = tt_money_add(booked.memory_cost, -booked.cost);
    int64_t memory = tt_money_add(booked.cpu_cost, -booked.cost);
    for (const struct tt_usage_hour *h = summaries; h < summaries + count; h++) {
        if (h->hour != hour) {
            continue;
        }
        /* A summary also covers a deleted workload of the same name, whose requests are paid. */
        int64_t ms = (int64_t)tt_u64_min(tt_u64_min(h->replica_s, UINT32_MAX) * 1000,
                                         (uint64_t)booked.running_ms);
        cpu = tt_money_add(cpu, cost_of(prices, h->cpu_average_nanocores / 1000000, 0, hour, ms));
        memory = tt_money_add(memory, cost_of(prices, 0, h->memory_average_bytes, hour, ms));
    }
    return tt_money_add(cpu > 0 ? cpu : 0, memory > 0 ? memory : 0);
}

int ledger_usage_charge(struct tt_pass *pass, const struct tt_prices *prices,
                        const struct tt_ledger_target *target,
                        const struct tt_ledger_account *account, struct tt_err *err)
{
    TT_AUTO_FREE struct tt_usage_hour *hours = tt_xmalloc(TT_USAGE_HOURS_MAX * sizeof *hours);
    struct tt_usage_query query = {
        .workload = {.ns = target->ns, .kind = target->kind, .name = target->name},
        .container = TT_STR(TT_USAGE_ALL_CONTAINERS),
        .from_hour = pass->now_ms / TT_HOUR_MS - HOURS};
    int64_t costs[HOURS];
    size_t count;
    int r = tt_pass_usage(pass, &query, hours, &count, err);
    if (r != TT_OK) {
        return r;
    }
    for (size_t i = 0; i < HOURS; i++) {
        costs[i] = excess_cost(prices, account, hours, count, query.from_hour + i);
    }
    return costs[0] > 0 || costs[1] > 0
               ? tt_pass_ledger_charge(pass, target, query.from_hour, costs, HOURS, err)
               : TT_OK;
}
