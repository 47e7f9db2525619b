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
    /* Workflows rewrite their state at each transition, and few clients watch all of them. */
    WORKFLOW_DIVISOR = 4,
};

uint64_t backpressure_shared_account(struct tt_str ns)
{
    return tt_cpu_account(ns) + 2; /* stays odd, and so distinct from the clients' accounts */
}

/* Returns the write rate account in `ns` for the events that controllers publish. */
static uint64_t event_account(struct tt_str ns)
{
    return tt_cpu_account(ns) + 4;
}

/* Returns the write rate account in `ns` for a controller that sets has_own_write_rate. */
static uint64_t own_account(const struct tt_controller *controller, struct tt_str ns)
{
    return tt_cpu_account(ns) + 2 * tt_cpu_account(tt_str_c(controller->name));
}

/* Charges a put to the namespace that stores the row, whichever key the pass has. */
static void charge_put(const struct lane *lane, const struct tt_pass *pass, struct tt_str key,
                       size_t size)
{
    const struct tt_value value = {.codec = TT_CODEC_JSON, .key_id = pass->ns};
    struct tt_str ns = tt_usage_namespace_of(key, &value);
    struct tt_write_charge charge = {.bytes_per_second = tt_capacity_write_rate(pass->version, ns),
                                     .now_ms = now_ms(lane->engine)};
    if (charge.bytes_per_second == 0) {
        return;
    }
    bool is_discounted =
        !tt_str_starts(key, TT_STR("o/")) || tt_str_starts(key, TT_STR("o/workflow.tutti.dev/"));
    charge.account = pass->ns.len > 0 ? tt_cpu_account(ns) : backpressure_shared_account(ns);
    if (lane->controller->has_own_write_rate) {
        charge.account = own_account(lane->controller, ns);
    }
    charge.bytes = is_discounted ? size / WORKFLOW_DIVISOR : size;
    tt_write_rate_charge(pass->version, charge);
}

static void charge_puts(const struct lane *lane, const struct tt_pass *pass)
{
    for (size_t i = 0; i < pass->write_count; i++) {
        if (pass->writes[i].kind == TT_OP_PUT) {
            charge_put(lane, pass, pass->writes[i].key, pass->writes[i].json.len);
        }
    }
    for (size_t i = 0; i < pass->side_write_count; i++) {
        const struct tt_txn_op *op = &pass->side_writes[i];
        if (op->kind == TT_OP_PUT) {
            charge_put(lane, pass, op->key, op->value.bytes.len);
        }
    }
}

size_t backpressure_charge(struct lane *lane, struct tt_str key, const struct tt_pass *pass)
{
    struct tt_engine *engine = lane->engine;
    charge_puts(lane, pass);
    struct tt_str ns = tt_key_queue_namespace(key);
    size_t append_size = 0;
    for (size_t i = 0; i < pass->write_count && ns.len > 0; i++) {
        append_size += pass->writes[i].kind == TT_OP_APPEND ? pass->writes[i].json.len : 0;
    }
    if (append_size == 0) {
        return 0;
    }
    const struct tt_write_charge charge = {
        event_account(ns), append_size, tt_capacity_event_rate(pass->version, ns), now_ms(engine)};
    tt_write_rate_charge(pass->version, charge);
    lane->publishes = true;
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
    uint64_t writer = lane->controller != NULL && lane->controller->has_own_write_rate
                          ? own_account(lane->controller, tt_key_queue_namespace(key))
                          : account;
    uint64_t wait_ms = engine->seen ? tt_write_rate_wait_ms(engine->seen, writer, at_ms) : 0;
    if (engine->seen && lane->publishes) {
        uint64_t events = event_account(tt_key_queue_namespace(key));
        wait_ms = tt_u64_max(wait_ms, tt_write_rate_wait_ms(engine->seen, events, at_ms));
    }
    return tt_u64_max(tt_cpu_share_wait_ms(engine->cpu, account, 0, at_ms), wait_ms);
}
