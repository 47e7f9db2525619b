/* See backpressure.h. All engines of a server share a namespace's write rate. */
#include "reconciler/engine/backpressure/backpressure.h"

#include "api/admission/capacity.h"
#include "base/cpu_share.h"
#include "base/intmath.h"
#include "base/map.h"
#include "store/write_rate.h"

enum {
    /* A namespace waits while this many bytes of its appends to streams are in flight. An append
     * takes little CPU time here, but every later write waits for it in the log. */
    APPENDING_SIZE_MAX = 256 << 10,
    APPENDING_WAIT_MS = 100, /* the end of a commit ends the wait earlier */
    /* Smaller rows are free, so that the write rate does not limit ordinary workflows. */
    CHARGED_SIZE_MIN = 16 << 10,
};

static uint64_t charged_size(uint64_t size)
{
    return size >= CHARGED_SIZE_MIN ? size : 0;
}

/* Charges a new object too, because a client's deletion of it is never rejected. */
static void charge_rate(const struct tt_engine *engine, struct tt_str ns,
                        const struct tt_pass *pass)
{
    struct tt_write_charge charge = {.account = tt_cpu_account(ns), .now_ms = now_ms(engine)};
    for (size_t i = 0; i < pass->write_count; i++) {
        const struct tt_pass_write *write = &pass->writes[i];
        if (write->mod_revision > 0) {
            charge.bytes += charged_size(tt_write_rate_replaced(pass->version, write->key));
        } else if (tt_str_starts(write->key, TT_STR("o/"))) {
            charge.bytes += charged_size(write->json.len);
        }
    }
    if (charge.bytes > 0) {
        charge.bytes_per_second = tt_capacity_write_rate(pass->version, ns);
        tt_write_rate_charge(pass->version, charge);
    }
}

size_t backpressure_charge(struct tt_engine *engine, struct tt_str key, const struct tt_pass *pass)
{
    struct tt_str ns = tt_key_queue_namespace(key);
    if (ns.len == 0) {
        return 0;
    }
    charge_rate(engine, ns, pass);
    size_t append_size = 0;
    for (size_t i = 0; i < pass->write_count; i++) {
        append_size += pass->writes[i].kind == TT_OP_APPEND ? pass->writes[i].json.len : 0;
    }
    if (append_size == 0) {
        return 0;
    }
    size_t *size = tt_map_get(engine->appending, ns);
    if (size == NULL) {
        size = TT_NEW(size_t);
        int r = tt_map_set(engine->appending, ns, size, NULL);
        TT_ASSERT(r == TT_OK); /* there are far fewer runs than keys */
    }
    *size += append_size;
    return append_size;
}

void backpressure_release(struct tt_engine *engine, struct tt_str key, size_t append_size)
{
    if (append_size == 0) {
        return;
    }
    struct tt_str ns = tt_key_queue_namespace(key);
    size_t *size = tt_map_get(engine->appending, ns);
    *size -= append_size;
    if (*size == 0) {
        (void)tt_map_remove(engine->appending, ns); /* it exists */
    }
}

uint64_t backpressure_wait_ms(void *ctx, struct tt_str key, uint64_t at_ms)
{
    const struct lane *lane = ctx;
    const struct tt_engine *engine = lane->engine;
    const size_t *size = tt_map_count(engine->appending) > 0
                             ? tt_map_get(engine->appending, tt_key_queue_namespace(key))
                             : NULL;
    if (size != NULL && *size >= APPENDING_SIZE_MAX) {
        return APPENDING_WAIT_MS;
    }
    uint64_t account = tt_controller_account(lane->controller, key);
    return tt_u64_max(tt_cpu_share_wait_ms(engine->cpu, account, 0, at_ms),
                      engine->seen ? tt_write_rate_wait_ms(engine->seen, account, at_ms) : 0);
}
