/* Passes that serve all namespaces, such as the scheduler's, have no pass->ns and skip the check of
 * the whole transaction: one full namespace must not block the others, and such passes add only a
 * bounded number of bytes to each existing object. */
#include "reconciler/engine/pass_capacity.h"

#include "api/admission/capacity.h"
#include "base/json.h"
#include "model/kinds/core/system_namespace.h"
#include "reconciler/engine/backpressure/backpressure.h"
#include "store/write_rate.h"

enum { DELETION_GROWTH_MAX = 1024 }; /* bytes per write, for a deletion mark or a condition */
enum { DELETION_MARK_MAX = 512 };    /* bytes per object, for its mark and its owner's status */
enum { ARENA_CHUNK = 64 << 10 };

static struct tt_txn_op op_of(const struct tt_pass_write *write)
{
    return (struct tt_txn_op){.kind = write->kind,
                              .key = write->key,
                              .value = {.codec = TT_CODEC_JSON, .bytes = write->json}};
}

/* Reports whether the key is of a kind through which a controller restricts a namespace. */
static bool is_enforcement(struct tt_str key)
{
    return tt_str_starts(key, TT_STR("o/network.tutti.dev/networkisolations/")) ||
           tt_str_starts(key, TT_STR("o/core/resourcequotas/"));
}

int pass_capacity_check_last(struct tt_pass *pass, bool is_user_content, struct tt_err *err)
{
    struct tt_pass_write *write = &pass->writes[pass->write_count - 1];
    const struct tt_txn_op op = op_of(write);
    bool is_report = pass->is_essential || tt_str_starts(op.key, TT_STR("o/core/events/"));
    struct tt_capacity_request request = {.ns = tt_usage_namespace_of(op.key, &op.value),
                                          .growth = tt_capacity_growth(pass->version, &op),
                                          .priority = is_report ? TT_WRITE_REPORT : TT_WRITE_NEW};
    const struct tt_admission writer = {.version = pass->version,
                                        .arena = pass->arena,
                                        .deputy = pass->deputy,
                                        .sealer = pass->seal != NULL ? pass->seal->sealer : NULL};
    int r = tt_capacity_check_pod(pass->version, op.key, write->json, err);
    if (r == TT_OK && is_user_content) {
        r = tt_capacity_check_object(&writer, op.key, write->json, err);
    }
    if (r != TT_OK) {
        tt_pass_truncate(pass, pass->write_count - 1);
        return r;
    }
    if (request.growth <= 0 || (pass->is_bounded && !is_user_content && is_enforcement(op.key))) {
        return TT_OK;
    }
    write->growth = request.growth;
    for (size_t i = 0; i + 1 < pass->write_count; i++) {
        request.growth += pass->writes[i].growth;
    }
    struct tt_err cause;
    tt_err_init(&cause);
    if (tt_capacity_check_write(pass->version, &writer, op.key, false, request, &cause) == TT_OK) {
        return TT_OK;
    }
    tt_pass_truncate(pass, pass->write_count - 1);
    return TT_FAIL(err, TT_EFORBIDDEN, "%s", tt_err_cause(&cause));
}

/* Reports whether the pass deletes an object or writes one that is being deleted, without also
 * creating unrelated ones. */
static bool is_deletion(const struct tt_pass *pass)
{
    bool deletes = false, creates = false;
    for (size_t i = 0; i < pass->write_count; i++) {
        const struct tt_pass_write *write = &pass->writes[i];
        creates = creates || write->growth > 0;
        deletes = deletes ||
                  (write->kind != TT_OP_PUT ? tt_str_starts(write->key, TT_STR("o/"))
                                            : tt_capacity_is_deleting(write->json, write->splice));
    }
    return deletes && !creates;
}

/* Reports whether `growth` is no more than a deletion needs. A tenant can make any pass of a
 * workflow or a Stack include a deletion, which must not exempt its history or its outputs. */
static bool is_deletion_overhead(const struct tt_pass *pass, int64_t growth)
{
    for (size_t i = 0; growth > 0 && i < pass->write_count; i++) {
        if (pass->writes[i].kind == TT_OP_PUT && pass->writes[i].mod_revision == 0) {
            return false;
        }
    }
    return growth <= (int64_t)pass->write_count * DELETION_GROWTH_MAX;
}

/* Reports whether the write marks an unencrypted object for deletion for the first time. */
static bool is_first_mark(const struct tt_pass *pass, const struct tt_pass_write *write)
{
    const struct tt_item *old = tt_capacity_is_deleting(write->json, write->splice)
                                    ? tt_version_get(pass->version, write->key)
                                    : NULL;
    return old != NULL && old->value.codec == TT_CODEC_JSON &&
           !tt_capacity_is_deleting(old->value.bytes, old->value.splice);
}

/* Returns the bytes that an exempt pass may add above the ceiling. A tenant can repeat a
 * pass that writes a terminating object, but can delete each object only once. */
static int64_t growth_above_ceiling(const struct tt_pass *pass)
{
    if (pass->is_teardown) {
        return (int64_t)pass->write_count * DELETION_GROWTH_MAX;
    }
    int64_t growth = 0;
    for (size_t i = 0; i < pass->write_count; i++) {
        growth += is_first_mark(pass, &pass->writes[i]) ? DELETION_MARK_MAX : 0;
    }
    return growth;
}

/* Reports whether a tenant can use an exempt pass to keep writing to the log. It can remove or mark
 * each object only once, but could make each such pass rewrite a large row or encrypted object. */
static bool is_repeatable(const struct tt_pass *pass, const struct tt_txn_op *ops)
{
    bool advances = false, puts = false, rewrites = false;
    for (size_t i = 0; i < pass->write_count; i++) {
        bool is_object = tt_str_starts(ops[i].key, TT_STR("o/"));
        if (ops[i].kind == TT_OP_DELETE || ops[i].kind == TT_OP_TRIM) {
            advances = advances || is_object;
        } else {
            advances = advances || is_first_mark(pass, &pass->writes[i]);
            puts = true;
            rewrites = rewrites || !is_object || ops[i].value.codec != TT_CODEC_JSON;
        }
    }
    return puts && (pass->is_teardown || !pass->is_bounded) && (rewrites || !advances) &&
           tt_capacity_has_tenants(pass->version, pass->ns);
}

int pass_capacity_check_all(const struct tt_pass *pass, struct tt_txn_op *ops, size_t count,
                            struct tt_str *ret_verb, struct tt_err *err)
{
    bool deletes = is_deletion(pass), is_charged = pass->ns.len > 0;
    const struct tt_capacity_request request = {
        .ns = pass->ns,
        .growth = is_charged ? tt_capacity_charge(pass->version, ops, count, pass->ns) : 0,
        .priority = deletes ? TT_WRITE_REPORT : TT_WRITE_PROGRESS};
    bool is_essential =
        pass->is_essential || (deletes && is_deletion_overhead(pass, request.growth));
    *ret_verb = !is_essential              ? TT_STR("reconcile")
                : is_repeatable(pass, ops) ? TT_STR(TT_TXN_VERB_METERED)
                                           : TT_STR(TT_TXN_VERB_ESSENTIAL);
    if (!is_essential) {
        return tt_capacity_check(pass->version, &request, err);
    }
    return pass->is_bounded || request.growth <= growth_above_ceiling(pass)
               ? TT_OK
               : tt_capacity_check_ceiling(pass->version, pass->ns, err);
}

/* Names the holder in the row by its key and creation revision. The holder keeps the slot after its
 * cleanup, because it may have grown and another finalizer may retain it. */
int tt_pass_acquire_teardown_slot(struct tt_pass *pass, const struct tt_view *view,
                                  bool *ret_acquired, struct tt_err *err)
{
    const struct tt_item *row = NULL;
    int r = tt_pass_row(pass, TT_STR(TT_TEARDOWN_TABLE), view->ref.ns, &row, err);
    yyjson_doc *doc = NULL;
    if (r == TT_OK && row != NULL) {
        r = tt_json_read(pass->arena, row->value.bytes, &doc, err);
    }
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *slot = yyjson_doc_get_root(doc);
    const struct tt_item *holder =
        slot != NULL ? tt_version_get(pass->version, tt_json_get_str(slot, "key")) : NULL;
    if (holder == NULL || (int64_t)holder->create_revision != tt_json_get_i64(slot, "created", 0)) {
        TT_AUTO_BUF struct tt_buf text;
        struct tt_json_writer w;
        holder = view->item;
        tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
        tt_json_begin(&w, &text);
        tt_json_object(&w, NULL);
        tt_json_str(&w, "key", holder->key);
        tt_json_u64(&w, "created", holder->create_revision);
        tt_json_object_end(&w);
        r = tt_pass_put_row(pass, TT_STR(TT_TEARDOWN_TABLE), view->ref.ns, &text, err);
    }
    if (r == TT_OK) {
        *ret_acquired = tt_str_eq(holder->key, view->item->key);
        pass->is_bounded |= *ret_acquired;
    }
    return r;
}

int pass_capacity_admit_teardown(struct tt_pass *pass, const struct tt_view *view, int64_t growth,
                                 struct tt_err *err)
{
    bool is_acquired = false; /* otherwise the ceiling rejects the pass, and the engine retries */
    return pass->is_bounded || growth <= DELETION_GROWTH_MAX ||
                   tt_capacity_check_ceiling(pass->version, pass->ns, NULL) == TT_OK
               ? TT_OK
               : tt_pass_acquire_teardown_slot(pass, view, &is_acquired, err);
}

void pass_capacity_report(struct tt_pass *pass, const struct tt_err *err)
{
    pass->event_count = 0; /* they describe writes that were not made */
    for (size_t i = 0; i < pass->write_count; i++) {
        const struct tt_item *item = tt_version_get(pass->version, pass->writes[i].key);
        struct tt_view view;
        if (item != NULL && tt_str_starts(item->key, TT_STR("o/")) &&
            tt_pass_peek(pass, item, &view, NULL) == TT_OK) {
            tt_pass_event(pass, &view, TT_EVENT_WARNING, "StoreLimitExceeded", "%s",
                          tt_err_cause(err));
            return;
        }
    }
}

bool pass_capacity_lacks_memory(const struct tt_pass *pass)
{
    return tt_arena_used(pass->arena) > TT_PASS_ARENA_MAX / 2;
}

int pass_capacity_yield(const struct tt_pass *pass, struct tt_err *err)
{
    return pass->write_count > 0 && tt_arena_used(pass->arena) > TT_PASS_ARENA_MAX / 8
               ? TT_FAIL(err, TT_EBUSY, "more objects will be written in the next pass")
               : TT_OK;
}

int tt_pass_peek_object(struct tt_pass *pass, const struct tt_object_ref *ref,
                        struct tt_view *ret_view, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_object(&key, ref, err);
    const struct tt_item *item =
        r == TT_OK ? tt_version_get(pass->version, tt_buf_view(&key)) : NULL;
    *ret_view = (struct tt_view){.item = NULL};
    return item != NULL ? tt_pass_peek(pass, item, ret_view, err) : r;
}

bool pass_capacity_has_grown(const struct tt_pass *pass)
{
    size_t i = 0;
    while (i < pass->write_count && pass->writes[i].growth == 0) {
        i++;
    }
    return i < pass->write_count;
}

int tt_pass_check_memory(struct tt_pass *pass, int r, struct tt_err *err)
{
    if (tt_arena_failure_count(pass->arena) == 0 &&
        (pass->peeked == NULL || tt_arena_failure_count(pass->peeked) == 0)) {
        return r;
    }
    pass->event_count = 0; /* they may describe decisions that were based on a failed read */
    if (r == TT_ETOOLARGE) {
        return r;
    }
    if (err != NULL) {
        tt_err_init(err);
    }
    return TT_FAIL(err, TT_ETOOLARGE, "the pass exceeds its memory limit of %d MiB",
                   TT_PASS_ARENA_MAX >> 20);
}

void tt_pass_discard(struct tt_pass *pass)
{
    tt_pass_truncate(pass, 0);
    pass->side_write_count = pass->relied_count = 0;
    pass->reads = NULL;
    pass->edited = NULL;
    pass->deputy = NULL;
    pass->is_pending = pass->is_essential = pass->is_teardown = pass->is_bounded = false;
    tt_arena_free(TT_TAKE(pass->peeked));
    tt_arena_free(pass->arena); /* a reset would keep its count of failures */
    pass->arena = tt_arena_new(ARENA_CHUNK, TT_PASS_ARENA_MAX);
}

uint64_t tt_pass_store_share(const struct tt_pass *pass, struct tt_str ns)
{
    return tt_capacity_share(pass->version, ns);
}

bool tt_pass_has_tenants(const struct tt_pass *pass, struct tt_str ns)
{
    return tt_capacity_has_tenants(pass->version, ns);
}

struct tt_str tt_pass_node_selector(const struct tt_pass *pass, struct tt_str ns)
{
    return tt_namespace_annotation(pass->version, ns, TT_STR(TT_NODE_SELECTOR_ANNOTATION));
}

bool tt_pass_defer_writes(struct tt_pass *pass, struct tt_str ns)
{
    uint64_t account = backpressure_shared_account(ns);
    uint64_t wait_ms = tt_write_rate_wait_ms(pass->version, account, pass->monotonic_ms);
    tt_pass_requeue_after(pass, wait_ms);
    return wait_ms > 0;
}

bool tt_pass_is_store_filling(const struct tt_pass *pass, struct tt_str ns, size_t parts)
{
    uint64_t usage = tt_usage_in(pass->version, ns), share = tt_capacity_share(pass->version, ns);
    uint64_t limit = tt_usage_limits(pass->version).total;
    return (share > 0 && usage > share / 4 * 3) ||
           (limit > 0 && tt_usage_counted(pass->version) > limit / 4 * 3 &&
            usage > limit / 2 / parts);
}

bool tt_pass_exceeds_hard_limit(const struct tt_pass *pass)
{
    return tt_capacity_exceeds_hard_limit(pass->version, pass->ns);
}

bool tt_effect_has_room(struct tt_store *store, struct tt_str ns)
{
    TT_AUTO(tt_version) version = tt_store_version(store);
    const struct tt_capacity_request request = {ns, 1, TT_WRITE_PROGRESS};
    return tt_capacity_check(version, &request, NULL) == TT_OK;
}
