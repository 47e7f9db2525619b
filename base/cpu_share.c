/* Stores each bucket as the time at which it is full again, so that refilling takes no work. Only
 * accounts with slow steps have a bucket, and full buckets are dropped when the map needs room. */
#include "base/cpu_share.h"

#include "base/intmath.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/siphash.h"

enum {
    BUCKETS_MAX = 4096,
    REFILL_MS = TT_CPU_BURST_MS * TT_CPU_DIVISOR, /* from empty to full */
    LONGEST_MS_MAX = 1000,                        /* limits the quiet period */
    SLICES_MAX = 32,                              /* the least used one makes room */
    OVERRUN_MS = 100,                             /* a slice of this length starts a cooldown */
    COOLDOWN_MS_MAX = 250,
};

/* An account's time in one turn. It counts the ticks of the millisecond clock during the steps,
 * which is right on average and needs no further reading of a clock. */
struct slice {
    uint64_t account, used_ms;
};

struct bucket {
    uint64_t full_ms;    /* when it is full again */
    uint64_t longest_ms; /* the longest step since it was last full */
};

struct tt_cpu_share {
    const struct tt_clock *clock;
    uint32_t quiet_factor;
    struct tt_map *buckets;  /* account to bucket; owns the buckets */
    uint64_t full_ms;        /* when all buckets are full again */
    uint64_t last_account;   /* of the latest step */
    uint64_t last_ms;        /* when that step ended; 0: none */
    uint64_t other_ms;       /* start of the quiet period of all other accounts; 0: none */
    uint64_t sampled_ms;     /* when sampled_cpu_ns was read */
    uint64_t sampled_cpu_ns; /* the thread's CPU clock */
    struct slice slices[SLICES_MAX];
    size_t slice_count;
    uint64_t cooldown_end_ms; /* until then, overrun slices are not renewed */
};

struct tt_cpu_share *tt_cpu_share_new(const struct tt_clock *clock, uint32_t quiet_factor)
{
    struct tt_cpu_share *share = TT_NEW(struct tt_cpu_share);
    share->clock = clock;
    share->quiet_factor = quiet_factor;
    share->buckets = tt_map_new(BUCKETS_MAX, tt_free);
    return share;
}

void tt_cpu_share_free(struct tt_cpu_share *share)
{
    if (share != NULL) {
        tt_map_free(share->buckets);
        tt_free(share);
    }
}

uint64_t tt_cpu_account(struct tt_str name)
{
    return tt_keyed_hash(name) | 1;
}

static struct tt_str key_of(const uint64_t *account)
{
    return tt_str((const char *)account, sizeof *account);
}

/* Returns the account's bucket, which it creates if necessary, or NULL if the table is full. */
static struct bucket *bucket_get(struct tt_cpu_share *share, uint64_t account, uint64_t now_ms)
{
    struct bucket *bucket = tt_map_get(share->buckets, key_of(&account));
    if (bucket != NULL) {
        return bucket;
    }
    if (tt_map_count(share->buckets) == BUCKETS_MAX) {
        struct tt_str key;
        void *value;
        for (size_t i = 0; tt_map_next(share->buckets, &i, &key, &value);) {
            if (((struct bucket *)value)->full_ms <= now_ms) {
                (void)tt_map_remove(share->buckets, key); /* removes the current entry */
            }
        }
    }
    bucket = TT_NEW(struct bucket);
    if (tt_map_set(share->buckets, key_of(&account), bucket, NULL) != TT_OK) {
        tt_free(bucket);
        return NULL;
    }
    return bucket;
}

/* Returns the time until which the thread counts as contended for the account. */
static uint64_t contended_until_ms(const struct tt_cpu_share *share, uint64_t account,
                                   const struct bucket *bucket)
{
    if (share->quiet_factor == TT_CPU_ALWAYS_CONTENDED) {
        return UINT64_MAX;
    }
    uint64_t other_ms = account == share->last_account ? share->other_ms : share->last_ms;
    return other_ms == 0 ? 0 : other_ms + bucket->longest_ms * share->quiet_factor;
}

static void charge(struct tt_cpu_share *share, struct tt_cpu_step step, uint64_t cpu_ms,
                   uint64_t now_ms)
{
    struct bucket *bucket = bucket_get(share, step.account, step.began_ms);
    if (bucket == NULL) {
        return;
    }
    if (bucket->full_ms <= step.began_ms) {
        *bucket = (struct bucket){.full_ms = step.began_ms};
    }
    bucket->longest_ms = tt_u64_min(tt_u64_max(bucket->longest_ms, cpu_ms), LONGEST_MS_MAX);
    if (contended_until_ms(share, step.account, bucket) <= step.began_ms) {
        /* Time that no other account needed does not accumulate as debt. */
        bucket->full_ms = tt_u64_min(bucket->full_ms, step.began_ms + REFILL_MS);
    }
    /* Time for which the kernel ran other threads neither drains nor refills the bucket. */
    bucket->full_ms += (now_ms - step.began_ms) + cpu_ms * (TT_CPU_DIVISOR - 1);
    share->full_ms = tt_u64_max(share->full_ms, bucket->full_ms);
}

void tt_cpu_share_record(struct tt_cpu_share *share, struct tt_cpu_step step, uint64_t cpu_ms,
                         uint64_t now_ms)
{
    if (cpu_ms >= TT_CPU_SLOW_MS && step.account != TT_CPU_EXEMPT) {
        charge(share, step, cpu_ms, now_ms);
    }
    if (step.account != share->last_account) {
        share->last_account = step.account;
        share->other_ms = share->last_ms;
    }
    if (cpu_ms >= TT_CPU_SLOW_MS && share->other_ms != 0) {
        share->other_ms += now_ms - step.began_ms; /* others were blocked, not quiet */
    }
    share->last_ms = now_ms;
}

struct tt_cpu_step tt_cpu_share_begin(struct tt_cpu_share *share, uint64_t account)
{
    uint64_t now_ms = tt_clock_ms(share->clock);
    if (account != TT_CPU_EXEMPT && now_ms != share->sampled_ms) {
        share->sampled_ms = now_ms;
        share->sampled_cpu_ns = tt_clock_thread_ns();
    }
    return (struct tt_cpu_step){.account = account, .began_ms = now_ms};
}

static void use_slice(struct tt_cpu_share *share, uint64_t account, uint64_t used_ms)
{
    struct slice *least = &share->slices[0];
    for (size_t i = 0; i < share->slice_count; i++) {
        struct slice *slice = &share->slices[i];
        if (slice->account == account) {
            slice->used_ms += used_ms;
            return;
        }
        least = slice->used_ms < least->used_ms ? slice : least;
    }
    struct slice *slice =
        share->slice_count < SLICES_MAX ? &share->slices[share->slice_count++] : least;
    *slice = (struct slice){account, used_ms};
}

/* Returns how much longer `slice` outlasts the turns. All overrun slices share one cooldown, or
 * two accounts could fill each other's. */
static uint64_t cooldown_of(const struct tt_cpu_share *share, const struct slice *slice)
{
    if (slice->used_ms < OVERRUN_MS) {
        return 0;
    }
    return share->cooldown_end_ms - tt_u64_min(share->cooldown_end_ms, tt_clock_ms(share->clock));
}

void tt_cpu_share_turn(struct tt_cpu_share *share)
{
    size_t count = 0;
    for (size_t i = 0; i < share->slice_count; i++) {
        if (cooldown_of(share, &share->slices[i]) > 0) {
            share->slices[count++] = share->slices[i];
        }
    }
    share->slice_count = count;
}

uint64_t tt_cpu_share_cooldown_ms(const struct tt_cpu_share *share, uint64_t account)
{
    for (size_t i = 0; i < share->slice_count; i++) {
        if (share->slices[i].account == account) {
            return cooldown_of(share, &share->slices[i]);
        }
    }
    return 0;
}

bool tt_cpu_share_has_slice(const struct tt_cpu_share *share, uint64_t account)
{
    for (size_t i = 0; i < share->slice_count; i++) {
        if (share->slices[i].account == account) {
            return share->slices[i].used_ms < TT_CPU_SLICE_MS;
        }
    }
    return true;
}

void tt_cpu_share_end(struct tt_cpu_share *share, struct tt_cpu_step step)
{
    uint64_t now_ms = tt_clock_ms(share->clock);
    uint64_t cpu_ms = 0;
    if (step.account != TT_CPU_EXEMPT && now_ms - step.began_ms >= TT_CPU_SLOW_MS) {
        cpu_ms = (tt_clock_thread_ns() - share->sampled_cpu_ns) / 1000000;
    }
    /* An account that is already cooling down must not keep the others waiting. */
    if (step.account != TT_CPU_EXEMPT && now_ms - step.began_ms >= OVERRUN_MS &&
        tt_cpu_share_has_slice(share, step.account)) {
        uint64_t cooldown_ms = (now_ms - step.began_ms) / TT_CPU_DIVISOR;
        share->cooldown_end_ms =
            tt_u64_max(share->cooldown_end_ms, now_ms + tt_u64_min(cooldown_ms, COOLDOWN_MS_MAX));
    }
    if (step.account != TT_CPU_EXEMPT && now_ms > step.began_ms) {
        use_slice(share, step.account, now_ms - step.began_ms);
    }
    tt_cpu_share_record(share, step, cpu_ms, now_ms);
}

uint64_t tt_cpu_share_wait_ms(const struct tt_cpu_share *share, uint64_t account,
                              uint64_t overdraft_ms, uint64_t now_ms)
{
    uint64_t limit_ms = now_ms + REFILL_MS + overdraft_ms * TT_CPU_DIVISOR;
    if (share->full_ms <= limit_ms) {
        return 0;
    }
    const struct bucket *bucket = tt_map_get(share->buckets, key_of(&account));
    if (bucket == NULL || bucket->full_ms <= limit_ms) {
        return 0;
    }
    uint64_t until_ms = contended_until_ms(share, account, bucket);
    return until_ms > now_ms ? tt_u64_min(bucket->full_ms - limit_ms, until_ms - now_ms) : 0;
}
