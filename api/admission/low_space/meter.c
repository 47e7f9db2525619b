/* Classifies a client's transaction from its operations and the stored objects, because any server,
 * including one of another release, may have proposed it. Controllers run on the leader and mark
 * their repeatable passes themselves. If the stored object is newer than the one that an edit is
 * based on, the result can be wrong, but the edit's compare then fails. */
#include "api/admission/low_space/meter.h"

#include "api/admission/capacity.h"
#include "base/cpu_share.h"
#include "base/service_account.h"
#include "lib/json/find.h"
#include "store/audit.h"

enum {
    CLIENT_BYTES_PER_SECOND = 8 << 10,
    CONTROLLER_BYTES_PER_SECOND = 16 << 10,
    /* These limits keep a tenant from rewriting a large object once for each of many finalizers. */
    FREE_FINALIZERS_MAX = 8,
    FREE_SIZE_MAX = 4 << 10,
    FREE_MARK_SIZE_MAX = 16 << 10, /* concurrent requests can each log the same mark */
};

/* In ascending order; a transaction has the highest class of its operations. */
enum write_class {
    WRITE_FREE,       /* happens a few times per object */
    WRITE_PROGRESS,   /* may advance a deletion; has a bucket that other updates cannot empty */
    WRITE_REPEATABLE, /* advances no deletion */
};

static size_t finalizer_count(struct tt_str metadata)
{
    struct tt_str list = tt_json_find_value(metadata, TT_STR("finalizers"));
    return list.len > 0 ? tt_json_find_count(list) - 1 : 0;
}

static bool has_grace_period(struct tt_str metadata)
{
    struct tt_str seconds = tt_json_find_value(metadata, TT_STR("deletionGracePeriodSeconds"));
    return seconds.len > 0 && !tt_str_eq_c(seconds, "0");
}

/* Classifies the put or edit `op` of the terminating object `old`. */
static enum write_class class_of_update(const struct tt_txn_op *op, struct tt_str old)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_VALUE_SIZE_MAX);
    if ((uint64_t)op->head + op->tail > old.len) {
        return WRITE_REPEATABLE;
    }
    tt_buf_str(&text, tt_str_head(old, op->head));
    tt_buf_str(&text, op->value.bytes);
    tt_buf_str(&text, tt_str_skip(old, old.len - op->tail));
    struct tt_str before = tt_json_find_value(old, TT_STR("metadata"));
    struct tt_str after = tt_json_find_value(tt_buf_view(&text), TT_STR("metadata"));
    if (!tt_buf_ok(&text) || after.len == 0) {
        return WRITE_REPEATABLE;
    }
    if (has_grace_period(before) && !has_grace_period(after)) {
        return WRITE_FREE;
    }
    size_t count = finalizer_count(before);
    if (finalizer_count(after) >= count) {
        return WRITE_REPEATABLE;
    }
    return count <= FREE_FINALIZERS_MAX && op->value.bytes.len <= FREE_SIZE_MAX ? WRITE_FREE
                                                                                : WRITE_PROGRESS;
}

/* Classifies one operation. A client's essential write of anything but a terminating object or a
 * Lease marks an object for deletion, or only an administrator can repeat it. */
static enum write_class class_of(const struct tt_version *version, const struct tt_txn_op *op,
                                 bool is_client)
{
    if (op->kind == TT_OP_DELETE || op->kind == TT_OP_TRIM) {
        return WRITE_FREE;
    }
    const struct tt_item *old =
        tt_str_starts(op->key, TT_STR("o/")) ? tt_version_get(version, op->key) : NULL;
    if (old != NULL && old->value.codec != TT_CODEC_JSON) {
        return WRITE_PROGRESS; /* the metadata is encrypted */
    }
    if (old != NULL && tt_capacity_is_deleting(old->value.bytes, old->value.splice)) {
        return class_of_update(op, old->value.bytes);
    }
    if (!is_client || tt_str_starts(op->key, TT_STR("o/coordination.k8s.io/leases/"))) {
        return WRITE_REPEATABLE;
    }
    return op->value.bytes.len <= FREE_MARK_SIZE_MAX ? WRITE_FREE : WRITE_PROGRESS;
}

/* Reports whether two keys belong to the same resource. A client's write can also update a
 * quota. */
static bool is_same_resource(struct tt_str a, struct tt_str b)
{
    struct tt_object_ref first, second;
    return tt_key_parse(a, &first) && tt_key_parse(b, &second) &&
           tt_str_eq(first.resource, second.resource);
}

static enum write_class class_of_txn(const struct tt_version *version, const struct tt_txn *txn,
                                     bool is_client)
{
    /* A client can repeat a used idempotency key: the store logs, but skips, the transaction. */
    enum write_class highest = txn->request_id.len > 0 ? WRITE_PROGRESS : WRITE_FREE;
    for (size_t i = 0; i < txn->op_count && highest < WRITE_REPEATABLE; i++) {
        if (!is_client || is_same_resource(txn->ops[0].key, txn->ops[i].key)) {
            enum write_class found = class_of(version, &txn->ops[i], is_client);
            highest = found > highest ? found : highest;
        }
    }
    return highest;
}

/* Returns the first namespace that the transaction writes to, or "". */
static struct tt_str namespace_of(const struct tt_version *version, const struct tt_txn *txn)
{
    struct tt_str ns = TT_STR("");
    for (size_t i = 0; ns.len == 0 && i < txn->op_count; i++) {
        const struct tt_item *old = tt_version_get(version, txn->ops[i].key);
        ns = tt_usage_namespace_of(txn->ops[i].key, old != NULL ? &old->value : &txn->ops[i].value);
    }
    return ns;
}

/* The factors keep an actor and a namespace from being interchangeable. */
static uint64_t account_of(struct tt_str actor, struct tt_str ns, bool is_progress)
{
    return 6 * tt_cpu_account(actor) + 2 * tt_cpu_account(ns) + is_progress;
}

static bool is_exempt(const struct tt_txn *txn)
{
    return txn->compare_count > 0 &&
           tt_str_eq_c(txn->compares[txn->compare_count - 1].key, TT_LOW_SPACE_EXEMPT_KEY);
}

static struct tt_write_meter client_meter(const struct tt_version *version,
                                          const struct tt_txn *txn)
{
    struct tt_str actor = txn->actor, ns = namespace_of(version, txn), home, name;
    bool is_account = tt_service_account_parse(actor, &home, &name);
    actor.len -= name.len; /* a tenant can create any number of ServiceAccounts */
    bool is_limited = ns.len > 0 ? tt_capacity_has_tenants(version, ns)
                                 : !is_account || tt_capacity_has_tenants(version, home);
    /* A transaction without operations holds audit records, or looks up an idempotency key. */
    enum write_class found = !is_limited || is_exempt(txn) ? WRITE_FREE
                             : txn->op_count == 0          ? WRITE_REPEATABLE
                                                           : class_of_txn(version, txn, true);
    return (struct tt_write_meter){.account = account_of(actor, ns, found == WRITE_PROGRESS),
                                   .bytes_per_second =
                                       found != WRITE_FREE ? CLIENT_BYTES_PER_SECOND : 0,
                                   .may_reject = true};
}

/* The claim and the result of an effect are charged, which delays the passes that request further
 * effects. They are never rejected, because a stop may depend on them. */
struct tt_write_meter tt_low_space_meter(const struct tt_version *version, const struct tt_txn *txn)
{
    if (!tt_audit_is_system_actor(txn->actor)) {
        return client_meter(version, txn);
    }
    bool is_metered = tt_str_eq_c(txn->verb, TT_TXN_VERB_METERED);
    bool is_charged = is_metered ? class_of_txn(version, txn, false) != WRITE_FREE
                                 : txn->op_count == 1 && txn->ops[0].kind == TT_OP_PUT &&
                                       tt_str_starts(txn->ops[0].key, TT_STR("t/"));
    struct tt_str ns = is_charged ? namespace_of(version, txn) : TT_STR("");
    return (struct tt_write_meter){.account = account_of(TT_STR(""), ns, false),
                                   .bytes_per_second = ns.len > 0 ? CONTROLLER_BYTES_PER_SECOND : 0,
                                   .may_reject = is_metered};
}
