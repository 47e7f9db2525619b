/* Limits the number of watches per client, and divides the time that one API thread spends on
 * watches among CPU accounts (ADR 0390).
 *
 * A turn is one uninterrupted run of the broadcaster. An account has a time slice in each turn, and
 * its time is charged to the thread's CPU share. The watches of an account that must wait there are
 * paused. Runnable watches, which list or catch up, are served round-robin by account.
 *
 * Ownership: the caller owns the struct watch_shares and each struct watch_member.
 * Thread: the broadcaster's.
 * Errors: TT_EBUSY if a client has too many watches. */
#ifndef API_WATCH_SHARES_H
#define API_WATCH_SHARES_H

#include "api/watch/broadcaster.h"
#include "base/queue.h"

struct watch_shares;

/* The part of a watch that this module manages. */
struct watch_member {
    struct tt_list in_work;        /* in its account's runnable watches; otherwise unlinked */
    struct watch_account *account; /* NULL: not joined */
    char *client;                  /* owned */
};

/* Creates the shares of a thread. `clock` and `cpu` are borrowed. */
struct watch_shares *watch_shares_new(const struct tt_clock *clock, struct tt_cpu_share *cpu,
                                      uint32_t per_client_max);
/* Frees the shares, which must have no members. */
void watch_shares_free(struct watch_shares *shares);
/* Registers a zeroed member as a watch of config->client that is charged to config->account, in a
 * bucket separate from that of the account's requests. Returns TT_EBUSY if the client already has
 * per_client_max watches, or if there are too many clients. */
int watch_shares_join(struct watch_shares *shares, struct watch_member *member,
                      const struct tt_watch_config *config, struct tt_err *err) TT_MUST_USE;
/* Removes a member. Does nothing if it has not joined. */
void watch_shares_leave(struct watch_shares *shares, struct watch_member *member);

/* Makes a member runnable until the caller unlinks its `in_work`. */
void watch_shares_enqueue(struct watch_shares *shares, struct watch_member *member);
/* Returns the next runnable member of an account that has time left in this turn, or NULL. */
struct watch_member *watch_shares_next(struct watch_shares *shares);
/* Reports whether an account that is not paused has a runnable member. */
bool watch_shares_has_work(const struct watch_shares *shares);
/* Resumes the paused accounts for which tt_cpu_share_wait_ms now returns 0. Call it
 * periodically. */
void watch_shares_tick(struct watch_shares *shares);

/* Begins a turn in which each account may use `slice_ms`. */
void watch_shares_turn(struct watch_shares *shares, uint64_t slice_ms);
/* Makes the next watch_shares_admit restart the measurement, so that no account is charged for the
 * time since the last watch_shares_charge. */
void watch_shares_skip(struct watch_shares *shares);
/* Reports whether the member may work now: its account is not paused and has time left in this
 * turn. TT_CPU_EXEMPT needs time only for work that is_costly, because tenants choose the objects
 * that it watches. If the member may work, the caller calls watch_shares_charge afterwards. */
bool watch_shares_admit(struct watch_shares *shares, const struct watch_member *member,
                        bool is_costly);
/* Charges the member's account for the CPU time since the last charge, or since watch_shares_admit
 * restarted the measurement, plus an estimate for sending `size` bytes. Pauses the account if it
 * has exceeded its CPU share. For TT_CPU_EXEMPT, only counts costly work toward its time slice. */
void watch_shares_charge(struct watch_shares *shares, const struct watch_member *member,
                         size_t size);

#endif
