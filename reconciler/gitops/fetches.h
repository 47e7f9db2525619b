/* Schedules the fetches of all GitRepositories. A fetch occupies a slot until it is released. A
 * namespace has a few slots at most, and gets none while its fetches exceed their share of CPU
 * time. Owners that find no slot wait in order.
 *
 * After its download, a fetch also waits for a permit to load the commit into memory. It keeps the
 * permit until it is released, or until the commit has proved to be small (ADR 0668).
 *
 * Ownership: an owner holds at most one fetch, until gitops_fetch_release.
 * Thread: the engine's loop; any thread may write the metrics.
 * Errors: in the fetch's result. */
#ifndef RECONCILER_GITOPS_FETCHES_H
#define RECONCILER_GITOPS_FETCHES_H

#include "base/cpu_share.h"
#include "base/metrics.h"
#include "base/poke.h"
#include "reconciler/engine/domain.h"
#include "reconciler/provider/git/fetch.h"

enum { GITOPS_FETCHES_MAX = 32, GITOPS_NAMESPACE_FETCHES_MAX = 4, GITOPS_NS_SIZE = 64 };

enum gitops_fetch_state { FETCH_FREE, FETCH_RESERVED, FETCH_RUNNING, FETCH_DONE };
enum gitops_fetch_result { FETCH_CHANGED, FETCH_UNCHANGED, FETCH_FAILED, FETCH_RESULT_COUNT };

struct gitops_fetch_owner {
    struct tt_str key;          /* borrowed; NAMESPACE/NAME */
    struct tt_list link;        /* in the queue; self-linked otherwise */
    struct gitops_fetch *fetch; /* NULL: it has no slot */
    uint64_t queued_ms;         /* monotonic; when it entered the queue */
};

struct gitops_fetch {
    struct gitops_fetches *fetches;
    struct gitops_fetch_owner *owner; /* NULL once released; it may still be running */
    enum gitops_fetch_state state;
    char ns[GITOPS_NS_SIZE];
    bool needs_pass; /* its state has changed outside a pass */
    struct tt_git_fetch *call;
    uint64_t started_ns;
    bool needs_permit, has_permit;
    /* Set when done. */
    enum gitops_fetch_result result;
    char *error; /* owned */
    struct tt_git_commit commit;
    bool is_rewritten;
    struct tt_git_manifests *manifests; /* owned; set for FETCH_CHANGED */
};

struct gitops_fetches {
    struct tt_git_config config; /* owns cache_dir */
    struct tt_loop *loop;        /* NULL while detached */
    struct tt_poke *wake;
    struct tt_git_fetcher *fetcher; /* NULL before the first fetch */
    struct tt_timer closer;
    struct gitops_fetch slots[GITOPS_FETCHES_MAX];
    uint64_t namespace_slots_max; /* depends on the server's memory */
    uint64_t free_permit_count;
    struct tt_list queue;
    _Atomic uint64_t running_count, waiting_count, result_counts[FETCH_RESULT_COUNT];
    _Atomic uint64_t waiting_since_ms; /* queued_ms of the first owner in the queue; 0: none */
    struct tt_histogram duration;
    const struct tt_clock *clock; /* borrowed; for `cpu` and the queue */
    struct tt_cpu_share *cpu;     /* owned; by namespace */
    struct tt_timer retry;        /* offers free slots to the owners that wait for CPU time */
};

/* Initializes a zeroed struct. */
void gitops_fetches_init(struct gitops_fetches *fetches, const struct tt_domain_env *env);
/* Frees the remaining memory after the loop has ended. */
void gitops_fetches_fini(struct gitops_fetches *fetches);
/* Attaches the scheduler to `loop`; it then fires `wake` whenever it sets a fetch's needs_pass. If
 * `loop` is NULL, stops the scheduler, in which case all owners must have released their
 * fetches. */
void gitops_fetches_attach(struct gitops_fetches *fetches, struct tt_loop *loop,
                           struct tt_poke *wake);
void gitops_fetches_write_metrics(const struct gitops_fetches *fetches, struct tt_buf *buf);
/* Reserves a slot for the owner, or queues the owner if none is available to its namespace. Returns
 * whether it holds a slot whose fetch has not started yet. */
bool gitops_fetch_reserve(struct gitops_fetches *fetches, struct gitops_fetch_owner *owner);
/* Starts a reserved fetch, and overwrites the request's callbacks and ctx. If it cannot start, the
 * fetch is FETCH_DONE with the result FETCH_FAILED on return. */
void gitops_fetch_start(struct gitops_fetch *fetch, struct tt_git_request *request);
/* Completes a reserved fetch with an error instead of starting it. */
void gitops_fetch_fail(struct gitops_fetch *fetch, const char *message);
/* Gives up the owner's slot or its place in the queue, and cancels a running fetch. */
void gitops_fetch_release(struct gitops_fetches *fetches, struct gitops_fetch_owner *owner);

#endif
