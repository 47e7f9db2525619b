/* Stores a reservation as the row t/network/reservations/BUCKET, with the value NAMESPACE FROM_MS
 * UNTIL_MS (wall clock). The bucket is derived from the namespace, so abandoned rows need no
 * cleanup. The server that writes a row also uses it, so the hash may differ between versions. */
#include "api/admission/network/reservation.h"

#include <inttypes.h>

#include "base/intmath.h"

enum {
    BUCKETS = 1024,
    /* A write reserves only if it is starving, so that ordinary contention causes no 429. */
    STARVED_ATTEMPTS = 2,
    STARVED_MS = 1000,
    DURATION_MIN_MS = 1000, /* also covers the skew between the servers' clocks */
    DURATION_MAX_MS = 5000,
};
#define PREFIX     "t/network/reservations/"
#define PREFIX_END "t/network/reservations0"

/* Returns the key of the namespace's reservation, or an empty string if the arena is full. */
static struct tt_str key_of(const struct tt_admission *admission, struct tt_str ns)
{
    const char *key =
        tt_arena_printf(admission->arena, PREFIX "%" PRIu64, tt_str_hash(ns) % BUCKETS);
    return key != NULL ? tt_str_c(key) : TT_STR("");
}

/* Reports whether `row` exists and has not expired. A step back of the clock also ends it. */
static bool is_valid(const struct tt_admission *admission, const struct tt_item *row)
{
    uint64_t now_ms = admission->now_ms + admission->elapsed_ms, from_ms = 0, until_ms = 0;
    struct tt_str rest = row != NULL ? row->value.bytes : TT_STR_NONE, word;
    return tt_str_cut(&rest, ' ', &word) && tt_str_cut(&rest, ' ', &word) &&
           tt_str_to_u64(word, &from_ms) && tt_str_to_u64(rest, &until_ms) && now_ms < until_ms &&
           from_ms < now_ms + DURATION_MIN_MS;
}

/* Reports whether the first word of `row`, which may be NULL, is `ns`. */
static bool belongs_to(const struct tt_item *row, struct tt_str ns)
{
    struct tt_str rest = row != NULL ? row->value.bytes : TT_STR_NONE, owner;
    return tt_str_cut(&rest, ' ', &owner) && tt_str_eq(owner, ns);
}

int tt_reservation_use(struct tt_admission *admission, struct tt_str ns, bool must_wait,
                       struct tt_err *err)
{
    const struct tt_txn_op release = {.kind = TT_OP_DELETE, .key = key_of(admission, ns)};
    const struct tt_item *row = tt_version_get(admission->version, release.key);
    if (belongs_to(row, ns) && is_valid(admission, row)) {
        bool is_client = admission->subject != NULL && admission->deputy == NULL;
        return is_client ? tt_admission_add_op(admission, &release, err) : TT_OK;
    }
    if (!must_wait) {
        return TT_OK;
    }
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(admission->version, TT_STR(PREFIX), TT_STR(PREFIX_END), 0, &scan, err);
    while (r == TT_OK && (row = tt_scan_next(scan)) != NULL) {
        if (is_valid(admission, row)) {
            return TT_FAIL(err, TT_EBUSY,
                           "Too many requests: another namespace is waiting to allocate Service "
                           "addresses and ports; try again in 1 s");
        }
    }
    return r;
}

/* Reports whether the write allocates, and another namespace has allocated since `revision`. Other
 * conflicts do not count, because a tenant could cause them to renew its reservation. */
static bool has_lost(const struct tt_admission *admission, struct tt_str ns, uint64_t revision)
{
    bool allocates = false;
    for (size_t i = 0; i < admission->extra_op_count; i++) {
        allocates |= tt_str_eq(admission->extra_ops[i].key, TT_ALLOCATION_ROW_KEY);
    }
    const struct tt_item *row = tt_version_get(admission->version, TT_ALLOCATION_ROW_KEY);
    return allocates && row != NULL && row->mod_revision > revision && !belongs_to(row, ns);
}

bool tt_reservation_prepare(const struct tt_admission *admission, struct tt_str ns,
                            struct tt_write_history history, struct tt_txn_op *ret_put)
{
    if (history.attempts < STARVED_ATTEMPTS || admission->elapsed_ms < STARVED_MS ||
        !has_lost(admission, ns, history.seen_revision)) {
        return false;
    }
    /* The reservation and the write each take about as long as an earlier attempt. */
    uint64_t now_ms = admission->now_ms + admission->elapsed_ms;
    uint64_t duration_ms = DURATION_MIN_MS + 3ull * admission->elapsed_ms / history.attempts;
    const char *value =
        tt_arena_printf(admission->arena, "%.*s %" PRIu64 " %" PRIu64, TT_STR_ARG(ns), now_ms,
                        now_ms + tt_u64_min(duration_ms, DURATION_MAX_MS));
    struct tt_str key = key_of(admission, ns);
    if (value == NULL || key.len == 0 ||
        is_valid(admission, tt_version_get(admission->version, key))) {
        return false;
    }
    *ret_put = (struct tt_txn_op){.kind = TT_OP_PUT,
                                  .key = key,
                                  .value = {.codec = TT_CODEC_RECORD, .bytes = tt_str_c(value)}};
    return true;
}
