/* Searches and verifies this server's copy of the audit log (audit/log.h).
 * Record IDs are equal on all members, so a search can continue on another server.
 *
 * Ownership: a visited record is valid only during the callback.
 * Thread: any thread that may block, such as the pool's; calls may run concurrently.
 * Errors: TT_ECORRUPT if a search meets a damaged segment; the errno of a failed read. */
#ifndef AUDIT_READER_H
#define AUDIT_READER_H

#include "store/audit.h"

struct tt_audit_log;
enum { TT_AUDIT_PAGE_MAX = 5000, TT_AUDIT_PAGE_SIZE_MAX = 8 << 20, TT_AUDIT_PROBLEMS_MAX = 16 };
enum { TT_AUDIT_EXCLUDED_MAX = 16000 }; /* records that `includes` rejects for one page */

/* A record matches if it meets every condition that is not empty or zero. */
struct tt_audit_query {
    struct tt_str user; /* the user, the impersonator or on_behalf_of */
    struct tt_str verb;
    struct tt_str group; /* as in keys: "core" for the core group */
    struct tt_str resource;
    struct tt_str ns;
    struct tt_str name;
    bool with_lists;    /* ns and name also match a list or watch that covers them */
    bool only_failed;   /* code >= 400 */
    bool only_users;    /* not is_system */
    uint64_t since_ms;  /* inclusive */
    uint64_t until_ms;  /* exclusive */
    uint64_t after_id;  /* exclusive */
    uint64_t before_id; /* exclusive */
    bool newest_first;
    /* A further condition, or NULL. It receives the `ctx` of the search. The index cannot apply it,
     * so a page also ends after TT_AUDIT_EXCLUDED_MAX rejections. */
    bool (*includes)(void *ctx, const struct tt_audit_record *record);
    size_t limit; /* 0 or more than TT_AUDIT_PAGE_MAX: TT_AUDIT_PAGE_MAX */
};
struct tt_audit_page {
    size_t count;  /* records visited; at most TT_AUDIT_PAGE_SIZE_MAX bytes of them */
    bool has_more; /* the page is full, and further records may match */
    /* The next page's before_id if newest_first, otherwise its after_id. To follow the log, repeat
     * an oldest-first search with it; that reads no file if there is no new record. */
    uint64_t next_id;
    uint64_t last_id;   /* of the newest record in the log, matching or not */
    bool is_incomplete; /* this server lacks records that it has yet to fetch from its peers */
};
/* Calls `visit` for one page of matching records of all chains, ordered by ID (descending if
 * query->newest_first). Sees every unexpired record that the store had published before the call,
 * unless ret_page->is_incomplete is set. May fail after visiting some records. */
int tt_audit_search(struct tt_audit_log *log, const struct tt_audit_query *query,
                    void (*visit)(void *ctx, const struct tt_audit_record *record), void *ctx,
                    struct tt_audit_page *ret_page, struct tt_err *err) TT_MUST_USE;

struct tt_audit_chain_report {
    uint64_t first;            /* position of the oldest retained record; head.count + 1: none */
    uint64_t verified_count;   /* records that were read and hashed */
    struct tt_audit_head head; /* from the replicated state */
};
struct tt_audit_report {
    struct tt_audit_chain_report chains[TT_AUDIT_CHAIN_COUNT];
    size_t problem_count;                      /* 0: the log is intact */
    char problems[TT_AUDIT_PROBLEMS_MAX][256]; /* the first ones; each names a file or records */
};
/* Returns "users", "system" or "overflow". */
const char *tt_audit_chain_name(enum tt_audit_chain chain);
/* Parses a checkpoint into `heads`: "COUNT:HASH" for every chain in the order of enum
 * tt_audit_chain, separated by commas. HASH is hexadecimal, and is ignored if COUNT is 0. Returns
 * false if `text` is malformed. */
bool tt_audit_checkpoint_parse(struct tt_str text,
                               struct tt_audit_head heads[TT_AUDIT_CHAIN_COUNT]) TT_MUST_USE;
/* Syncs the log, hashes every retained record and compares the chains with their heads in the
 * replicated state. `expected` is NULL, or one head per chain from an old report (count 0: none),
 * which the chains must still contain. Edited, reordered or missing records, even those not yet
 * fetched from peers, are problems in the report, not errors. Returns TT_EBUSY while another
 * verification runs. */
int tt_audit_verify(struct tt_audit_log *log, const struct tt_audit_head *expected,
                    struct tt_audit_report *ret_report, struct tt_err *err) TT_MUST_USE;

#endif
