/* Stores the hourly usage summaries of the leader's metric store, and deletes expired rows.
 *
 * A summary stays in the metric store until a later pass finds it in its row, so a failed commit
 * loses nothing, and merging it twice changes nothing. Expired rows are deleted in passes of their
 * own, which succeed even when the store is full. The rows do not count toward the share of their
 * namespace, so they are limited to a fraction of it, and further summaries are discarded. */
#include <inttypes.h>
#include <stdio.h>

#include "model/metrics/usage.h"
#include "reconciler/core/core.h"
#include "reconciler/engine/pass_capacity.h"
#include "store/usage.h"

enum { POLL_MS = 5000, BATCH_MS = 10, BATCH_COUNT = 32, ROW_SIZE_MAX = 256 << 10 };
enum { SHARE_DIVISOR = 2, PREFIX_SIZE = 128 };

struct usage_controller {
    struct tt_controller controller;
    struct tt_metric_store *metrics;
};

struct flush {
    struct tt_pass *pass;
    size_t count; /* of the workloads visited */
    int code;
    struct tt_err *err;
    char prefix[PREFIX_SIZE]; /* of the rows of one day and namespace; "": none yet */
    uint64_t size;            /* their usage of the store */
};

/* Returns the usage of the stored rows of a namespace and day. */
static uint64_t size_of_day(struct flush *flush, struct tt_str ns, uint64_t day)
{
    char from[PREFIX_SIZE], to[PREFIX_SIZE + 1];
    snprintf(from, sizeof from, "t/" TT_USAGE_TABLE "/%06" PRIu64 ":%.*s:", day, TT_STR_ARG(ns));
    if (strcmp(from, flush->prefix) == 0) {
        return flush->size;
    }
    snprintf(to, sizeof to, "%s\xff", from);
    memcpy(flush->prefix, from, sizeof from);
    flush->size = 0;
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(flush->pass->version, tt_str_c(from), tt_str_c(to), 0, &scan, NULL);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        flush->size += tt_usage_of_item(item);
    }
    return flush->size;
}

/* Reports whether the namespace's rows of a day may grow. One pass can exceed the limit. */
static bool has_room(struct flush *flush, struct tt_str ns, uint64_t day)
{
    uint64_t share = tt_pass_store_share(flush->pass, ns);
    return share == 0 ||
           size_of_day(flush, ns, day) < share / SHARE_DIVISOR / (TT_USAGE_RETENTION_DAYS + 1);
}

/* Adds a write of the day's row unless it already contains `hours`. */
static int write_day(struct flush *flush, const struct tt_workload_ref *workload,
                     const struct tt_usage_hour *hours, size_t count)
{
    char text[TT_USAGE_ID_SIZE];
    struct tt_str id = tt_usage_row_id(workload, hours[0].hour / 24, text);
    const struct tt_item *item = NULL;
    int r = tt_pass_row(flush->pass, TT_STR(TT_USAGE_TABLE), id, &item, flush->err);
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, ROW_SIZE_MAX);
    if (r != TT_OK ||
        !tt_usage_row_merge(item != NULL ? item->value.bytes : TT_STR(""), hours, count, &row)) {
        return r;
    }
    return tt_pass_put_row(flush->pass, TT_STR(TT_USAGE_TABLE), id, &row, flush->err);
}

static int flush_workload(void *ctx, const struct tt_workload_ref *workload,
                          const struct tt_usage_hour *hours, size_t count)
{
    struct flush *flush = ctx;
    if (flush->count == BATCH_COUNT || tt_pass_is_full(flush->pass)) {
        return -1;
    }
    flush->count++;
    size_t writes = flush->pass->write_count;
    uint64_t today = flush->pass->now_ms / TT_USAGE_HOUR_MS / 24;
    for (size_t from = 0, to = 0; from < count; from = to) {
        while (to < count && hours[to].hour / 24 == hours[from].hour / 24) {
            to++;
        }
        if (hours[from].hour / 24 + TT_USAGE_RETENTION_DAYS < today ||
            !has_room(flush, workload->ns, hours[from].hour / 24)) {
            continue;
        }
        flush->code = write_day(flush, workload, &hours[from], to - from);
        if (flush->code != TT_OK || flush->pass->write_count > writes) {
            return flush->code != TT_OK ? -1 : 0;
        }
    }
    return 1;
}

static int expire_rows(struct tt_pass *pass, struct tt_err *err)
{
    const struct tt_str prefix = TT_STR("t/" TT_USAGE_TABLE "/");
    uint64_t today = pass->now_ms / TT_USAGE_HOUR_MS / 24;
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(pass->version, prefix, TT_STR("t/" TT_USAGE_TABLE "0"), 0, &scan, err);
    for (const struct tt_item *item;
         r == TT_OK && !tt_pass_is_full(pass) && (item = tt_scan_next(scan)) != NULL;) {
        struct tt_str id = tt_str_skip(item->key, prefix.len), rest = id, digits;
        uint64_t day = 0;
        if (tt_str_cut(&rest, ':', &digits) && tt_str_to_u64(digits, &day) &&
            day + TT_USAGE_RETENTION_DAYS >= today) {
            break;
        }
        r = tt_pass_remove_row(pass, TT_STR(TT_USAGE_TABLE), id, err);
    }
    return r;
}

static int reconcile(struct tt_controller *self, struct tt_pass *pass, struct tt_str key,
                     struct tt_err *err)
{
    (void)key; /* there is only one */
    struct tt_metric_store *metrics =
        TT_CONTAINER_OF(self, struct usage_controller, controller)->metrics;
    struct flush flush = {.pass = pass, .code = expire_rows(pass, err), .err = err};
    if (flush.code == TT_OK && pass->write_count == 0 && metrics != NULL) {
        tt_metric_store_each_summary(metrics, flush_workload, &flush);
    }
    tt_pass_requeue_after(pass, flush.count > 0 || pass->write_count > 0 ? BATCH_MS : POLL_MS);
    return flush.code;
}

struct tt_controller *tt_usage_controller_new(struct tt_metric_store *metrics)
{
    static const struct tt_controller declaration = {
        .name = "usage", .always_key = "summaries", .reconcile = reconcile};
    struct usage_controller *self = TT_NEW(struct usage_controller);
    tt_controller_init(&self->controller, &declaration);
    self->metrics = metrics;
    return &self->controller;
}
