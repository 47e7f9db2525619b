/* Stores each bucket as the time at which it is full again, in microseconds, so that small writes
 * add up. Full buckets are dropped when the map needs room. */
#include "store/write_rate.h"

#include <pthread.h>

#include "base/intmath.h"
#include "base/map.h"
#include "store/lineage.h"

enum { BUCKETS_MAX = 4096, US_PER_MS = 1000, US_PER_SECOND = 1000000 };

struct tt_write_rate {
    uint64_t burst_ms, wait_ms_max;
    pthread_mutex_t lock;
    struct tt_map *buckets;     /* owned; account → uint64_t */
    _Atomic uint64_t repaid_ms; /* when all debts are repaid; readers then need no lock */
};

static void lock(struct tt_write_rate *rate)
{
    int r = pthread_mutex_lock(&rate->lock);
    TT_ASSERT(r == 0);
}

static void unlock(struct tt_write_rate *rate)
{
    int r = pthread_mutex_unlock(&rate->lock);
    TT_ASSERT(r == 0);
}

struct tt_write_rate *tt_write_rate_new(uint64_t burst_ms, uint64_t wait_ms_max)
{
    struct tt_write_rate *rate = TT_NEW(struct tt_write_rate);
    int r = pthread_mutex_init(&rate->lock, NULL);
    TT_ASSERT(r == 0);
    rate->buckets = tt_map_new(BUCKETS_MAX, tt_free);
    rate->burst_ms = burst_ms;
    rate->wait_ms_max = wait_ms_max;
    return rate;
}

void tt_write_rate_free(struct tt_write_rate *rate)
{
    if (rate == NULL) {
        return;
    }
    tt_map_free(rate->buckets);
    (void)pthread_mutex_destroy(&rate->lock); /* fails only if it is locked */
    tt_free(rate);
}

static struct tt_str key_of(const uint64_t *account)
{
    return tt_str((const char *)account, sizeof *account);
}

/* Returns the account's bucket, which it creates if necessary, or NULL if the table is full. */
static uint64_t *bucket_get(struct tt_map *buckets, uint64_t account, uint64_t now_us)
{
    uint64_t *full_us = tt_map_get(buckets, key_of(&account));
    if (full_us != NULL) {
        return full_us;
    }
    if (tt_map_count(buckets) == BUCKETS_MAX) {
        struct tt_str key;
        void *value;
        for (size_t i = 0; tt_map_next(buckets, &i, &key, &value);) {
            if (*(uint64_t *)value <= now_us) {
                (void)tt_map_remove(buckets, key); /* removes the current entry */
            }
        }
    }
    full_us = TT_NEW(uint64_t);
    if (tt_map_set(buckets, key_of(&account), full_us, NULL) != TT_OK) {
        tt_free(full_us);
        return NULL;
    }
    return full_us;
}

static uint64_t repaid_ms_of(const struct tt_write_rate *rate, const uint64_t *full_us)
{
    uint64_t full_ms = full_us != NULL ? *full_us / US_PER_MS : 0;
    return full_ms > rate->burst_ms ? full_ms - rate->burst_ms : 0;
}

void tt_write_rate_take(struct tt_write_rate *rate, struct tt_write_charge charge)
{
    if (charge.bytes == 0 || charge.bytes_per_second == 0) {
        return;
    }
    uint64_t now_us = charge.now_ms * US_PER_MS;
    uint64_t cost_us = charge.bytes * US_PER_SECOND / charge.bytes_per_second;
    uint64_t latest_us = (charge.now_ms + rate->burst_ms + rate->wait_ms_max) * US_PER_MS;
    lock(rate);
    uint64_t *full_us = bucket_get(rate->buckets, charge.account, now_us);
    if (full_us != NULL) {
        *full_us = tt_u64_min(tt_u64_max(*full_us, now_us) + cost_us, latest_us);
    }
    if (repaid_ms_of(rate, full_us) > tt_u64_max(rate->repaid_ms, charge.now_ms)) {
        rate->repaid_ms = repaid_ms_of(rate, full_us);
    }
    unlock(rate);
}

uint64_t tt_write_rate_debt_ms(struct tt_write_rate *rate, uint64_t account, uint64_t now_ms)
{
    if (rate->repaid_ms <= now_ms) {
        return 0;
    }
    lock(rate);
    uint64_t repaid_ms = repaid_ms_of(rate, tt_map_get(rate->buckets, key_of(&account)));
    unlock(rate);
    return repaid_ms > now_ms ? repaid_ms - now_ms : 0;
}

void tt_write_rate_charge(const struct tt_version *version, struct tt_write_charge charge)
{
    tt_write_rate_take(version->state.write_rate, charge);
}

uint64_t tt_write_rate_wait_ms(const struct tt_version *version, uint64_t account, uint64_t now_ms)
{
    return tt_write_rate_debt_ms(version->state.write_rate, account, now_ms);
}
