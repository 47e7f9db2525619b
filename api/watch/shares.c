/* An event takes far less time than the shortest step that a CPU share charges, so an account
 * accumulates its time and records it in portions. The exempt account is never paused, and only its
 * costly work is measured. */
#include "api/watch/shares.h"

#include "base/cpu_meter.h"
#include "base/cpu_share.h"
#include "base/intmath.h"
#include "base/log.h"
#include "base/map.h"

enum {
    CLIENTS_MAX = 1 << 20,
    NS_PER_MS = 1000000,
    NS_PER_BYTE = 1,      /* estimated cost of encrypting and sending an event */
    EXEMPT_SLICE_MS = 20, /* at least, because all agents share that account */
    WARNING_INTERVAL_MS = 60000,
};

struct watch_account {
    struct tt_list link;    /* in `ready` or `paused`; otherwise unlinked */
    struct tt_list work;    /* struct watch_member by in_work */
    uint64_t id;            /* in the CPU share; key in `accounts` */
    size_t count;           /* members; freed at 0 */
    uint64_t unrecorded_ns; /* not yet in the CPU share */
    uint64_t stalled_ns;    /* during that work; does not refill the bucket */
    uint64_t turn;          /* in which it last worked */
    uint64_t turn_ns;       /* used in that turn */
    bool is_paused;
};
struct watch_shares {
    struct tt_cpu_share *cpu; /* borrowed */
    struct tt_cpu_meter meter;
    struct tt_map *clients;  /* identity to its number of watches, a uint32_t */
    struct tt_map *accounts; /* id to struct watch_account */
    struct tt_list ready;    /* accounts that may have runnable members */
    struct tt_list paused;
    uint64_t turn;
    uint64_t slice_ns;   /* of each account in this turn */
    uint64_t warning_ms; /* earliest time of the next warning */
    uint32_t per_client_max;
    bool is_measuring; /* the meter's lap began with the last charge */
};

struct watch_shares *watch_shares_new(const struct tt_clock *clock, struct tt_cpu_share *cpu,
                                      uint32_t per_client_max)
{
    struct watch_shares *shares = TT_NEW(struct watch_shares);
    shares->cpu = cpu;
    shares->meter.clock = clock;
    shares->clients = tt_map_new(CLIENTS_MAX, tt_free);
    shares->accounts = tt_map_new(CLIENTS_MAX, tt_free);
    shares->per_client_max = per_client_max;
    tt_list_init(&shares->ready);
    tt_list_init(&shares->paused);
    return shares;
}

void watch_shares_free(struct watch_shares *shares)
{
    tt_map_free(shares->clients);
    tt_map_free(shares->accounts);
    tt_free(shares);
}

static struct watch_account *account_at(struct tt_list *link)
{
    return TT_CONTAINER_OF(link, struct watch_account, link);
}

static struct tt_str key_of(const uint64_t *id)
{
    return tt_str((const char *)id, sizeof *id);
}

/* Returns the zero-initialized entry for `key`, which it creates if necessary, or NULL. */
static void *entry_of(struct tt_map *map, struct tt_str key, size_t size)
{
    void *entry = tt_map_get(map, key);
    if (entry == NULL) {
        entry = tt_xcalloc(1, size);
        if (tt_map_set(map, key, entry, NULL) != TT_OK) {
            tt_free(entry);
            return NULL;
        }
    }
    return entry;
}

int watch_shares_join(struct watch_shares *shares, struct watch_member *member,
                      const struct tt_watch_config *config, struct tt_err *err)
{
    /* Watches have their own bucket. Writes by others cause their work, and must not get the
     * watcher's requests rejected. */
    uint64_t id = config->account == TT_CPU_EXEMPT ? TT_CPU_EXEMPT : config->account ^ 2;
    uint32_t *count = entry_of(shares->clients, config->client, sizeof *count);
    if (count != NULL && *count >= shares->per_client_max) {
        return TT_FAIL(err, TT_EBUSY, "too many watches: this client already has %u open", *count);
    }
    struct watch_account *account =
        count != NULL ? entry_of(shares->accounts, key_of(&id), sizeof *account) : NULL;
    if (account == NULL) {
        if (count != NULL && *count == 0) {
            (void)tt_map_remove(shares->clients, config->client); /* just added */
        }
        return TT_FAIL(err, TT_EBUSY, "too many clients have watches; try again later");
    }
    if (account->count++ == 0) {
        account->id = id;
        tt_list_init(&account->link);
        tt_list_init(&account->work);
        /* Reconnecting does not end a pause. */
        if (tt_cpu_share_wait_ms(shares->cpu, id, 0, tt_clock_ms(shares->meter.clock)) > 0) {
            account->is_paused = true;
            tt_list_push_back(&shares->paused, &account->link);
        }
    }
    ++*count;
    tt_list_init(&member->in_work);
    member->account = account;
    member->client = tt_xstrndup(config->client.ptr ? config->client.ptr : "", config->client.len);
    return TT_OK;
}

/* Records the account's accumulated time in the CPU share. */
static void record(struct watch_shares *shares, struct watch_account *account, uint64_t now_ms)
{
    uint64_t cpu_ms = account->unrecorded_ns / NS_PER_MS;
    uint64_t elapsed_ms = cpu_ms + account->stalled_ns / NS_PER_MS;
    const struct tt_cpu_step step = {account->id, now_ms - tt_u64_min(elapsed_ms, now_ms)};
    account->stalled_ns = 0;
    account->unrecorded_ns %= NS_PER_MS;
    tt_cpu_share_record(shares->cpu, step, cpu_ms, now_ms);
}

void watch_shares_leave(struct watch_shares *shares, struct watch_member *member)
{
    struct watch_account *account = member->account;
    if (account == NULL) {
        return;
    }
    uint32_t *count = tt_map_get(shares->clients, tt_str_c(member->client));
    TT_ASSERT(count != NULL && *count > 0);
    if (--*count == 0) {
        (void)tt_map_remove(shares->clients, tt_str_c(member->client)); /* known to exist */
    }
    tt_list_remove(&member->in_work);
    if (--account->count == 0) {
        uint64_t id = account->id;
        tt_list_remove(&account->link);
        (void)tt_map_remove(shares->accounts, key_of(&id)); /* known to exist */
    }
    tt_free(member->client);
    member->account = NULL;
}

/* ---- runnable watches ---- */

static void move(struct tt_list *list, struct tt_list *link)
{
    tt_list_remove(link);
    tt_list_push_back(list, link);
}

void watch_shares_enqueue(struct watch_shares *shares, struct watch_member *member)
{
    struct watch_account *account = member->account;
    if (tt_list_empty(&member->in_work)) {
        tt_list_push_back(&account->work, &member->in_work);
    }
    if (tt_list_empty(&account->link)) {
        tt_list_push_back(&shares->ready, &account->link);
    }
}

static bool has_time(const struct watch_shares *shares, const struct watch_account *account)
{
    uint64_t least_ns = account->id == TT_CPU_EXEMPT ? (uint64_t)EXEMPT_SLICE_MS * NS_PER_MS : 0;
    return !account->is_paused && (account->turn != shares->turn ||
                                   account->turn_ns < tt_u64_max(shares->slice_ns, least_ns));
}

struct watch_member *watch_shares_next(struct watch_shares *shares)
{
    for (struct tt_list *at = shares->ready.next, *next; at != &shares->ready; at = next) {
        struct watch_account *account = account_at(at);
        struct tt_list *first = account->work.next;
        next = at->next;
        if (tt_list_empty(&account->work)) {
            tt_list_remove(at);
        } else if (has_time(shares, account)) {
            move(&shares->ready, at);
            move(&account->work, first);
            return TT_CONTAINER_OF(first, struct watch_member, in_work);
        }
    }
    return NULL;
}

bool watch_shares_has_work(const struct watch_shares *shares)
{
    for (struct tt_list *at = shares->ready.next; at != &shares->ready; at = at->next) {
        if (!tt_list_empty(&account_at(at)->work)) {
            return true;
        }
    }
    return false;
}

void watch_shares_tick(struct watch_shares *shares)
{
    uint64_t now_ms = tt_clock_ms(shares->meter.clock);
    for (struct tt_list *at = shares->paused.next, *next; at != &shares->paused; at = next) {
        next = at->next;
        if (tt_cpu_share_wait_ms(shares->cpu, account_at(at)->id, 0, now_ms) == 0) {
            account_at(at)->is_paused = false;
            move(&shares->ready, at);
        }
    }
}

/* ---- time ---- */

void watch_shares_turn(struct watch_shares *shares, uint64_t slice_ms)
{
    shares->turn++;
    shares->slice_ns = slice_ms * NS_PER_MS;
    shares->is_measuring = false;
}

void watch_shares_skip(struct watch_shares *shares)
{
    shares->is_measuring = false;
}

bool watch_shares_admit(struct watch_shares *shares, const struct watch_member *member,
                        bool is_costly)
{
    if (member->account->id == TT_CPU_EXEMPT && !is_costly) {
        shares->is_measuring = false;
        return true;
    }
    if (!has_time(shares, member->account)) {
        return false;
    }
    if (!shares->is_measuring) {
        shares->is_measuring = true;
        tt_cpu_meter_start(&shares->meter);
    }
    return true;
}

static void pause_account(struct watch_shares *shares, const struct watch_member *member,
                          uint64_t now_ms)
{
    member->account->is_paused = true;
    move(&shares->paused, &member->account->link);
    if (now_ms >= shares->warning_ms) {
        shares->warning_ms = now_ms + WARNING_INTERVAL_MS;
        TT_LOG(TT_LOG_WARN, "watch", "delaying watches that exceeded their share of CPU time",
               TT_F_C("client", member->client));
    }
}

void watch_shares_charge(struct watch_shares *shares, const struct watch_member *member,
                         size_t size)
{
    struct watch_account *account = member->account;
    if (account->id == TT_CPU_EXEMPT && !shares->is_measuring) {
        return;
    }
    uint64_t used_ns = tt_cpu_meter_lap(&shares->meter) + size * NS_PER_BYTE;
    account->turn_ns = (account->turn == shares->turn ? account->turn_ns : 0) + used_ns;
    account->turn = shares->turn;
    if (account->id == TT_CPU_EXEMPT) {
        return;
    }
    account->unrecorded_ns += used_ns;
    account->stalled_ns += shares->meter.stalled_ns;
    if (account->unrecorded_ns >= (uint64_t)TT_CPU_SLOW_MS * NS_PER_MS) {
        uint64_t now_ms = tt_clock_ms(shares->meter.clock);
        record(shares, account, now_ms);
        if (tt_cpu_share_wait_ms(shares->cpu, account->id, 0, now_ms) > 0) {
            pause_account(shares, member, now_ms);
        }
    }
}
