/* Manages the agent's own nftables table as a set of sections.
 *
 * A section is a pair of scripts: one adds objects to the table and the other removes exactly
 * those. ruleset_put and ruleset_drop only record the desired state; ruleset_commit applies the
 * difference atomically. The first commit, and any commit after a failure, atomically replaces the
 * whole table. If nftables rejects a section that has a fallback, the fallback takes its place and
 * the other sections are applied.
 *
 * A section can have children, whose rules may refer to its objects. A change to a child is applied
 * alone. A change to the parent also reinstalls its children, and they fall back together with it.
 *
 * Ownership: scripts are copied.
 * Thread: a single thread that may block (about 250 ms for 1,000 Services).
 * Errors: the message from nftables, or TT_EUNAVAILABLE if it cannot run now; the desired state is
 * retained. */
#ifndef AGENT_NETWORK_RULESET_H
#define AGENT_NETWORK_RULESET_H

#include "base/str.h"

struct ruleset;
/* Creates a ruleset that manages the nftables table `table` in the ip family. `base` holds the
 * commands that add what all later rules depend on. Both are copied. The kernel is not changed
 * until ruleset_commit. */
struct ruleset *ruleset_new(const char *table, struct tt_str base);
/* Frees the ruleset but keeps its nftables table in the kernel. Accepts NULL. */
void ruleset_free(struct ruleset *ruleset);
/* Records a group of nftables rules, identified by `kind` (e.g. "pod") and `name`, for the next
 * ruleset_commit. `add` is the script that installs them and `remove` the one that removes them.
 * Does nothing if `add` is unchanged. */
int ruleset_put(struct ruleset *ruleset, const char *kind, struct tt_str name, struct tt_str add,
                struct tt_str remove, struct tt_err *err) TT_MUST_USE;
struct ruleset_scripts {
    struct tt_str add, remove; /* as in ruleset_put */
};
/* Records rules like ruleset_put, for rules that derive from a tenant's objects. If nftables
 * rejects `desired`, ruleset_commit logs that and installs `fallback`, which may be empty; later
 * commits try `desired` again. */
int ruleset_put_guarded(struct ruleset *ruleset, const char *kind, struct tt_str name,
                        const struct ruleset_scripts *desired,
                        const struct ruleset_scripts *fallback, struct tt_err *err) TT_MUST_USE;
struct ruleset_child {
    const char *kind;     /* of the parent */
    struct tt_str parent; /* the parent's name */
    struct tt_str name;   /* unique within the parent */
};
/* Records rules like ruleset_put_guarded, as a child of a guarded section. Creates the parent
 * without rules if it does not exist. */
int ruleset_put_child(struct ruleset *ruleset, const struct ruleset_child *child,
                      const struct ruleset_scripts *desired, const struct ruleset_scripts *fallback,
                      struct tt_err *err) TT_MUST_USE;
/* Marks the group of nftables rules identified by `kind` and `name`, and its children, for removal
 * by the next ruleset_commit. Does nothing if there is no such group. */
void ruleset_drop(struct ruleset *ruleset, const char *kind, struct tt_str name);
/* Marks one child for removal by the next ruleset_commit. Does nothing if it does not exist. */
void ruleset_drop_child(struct ruleset *ruleset, const struct ruleset_child *child);
/* Applies the recorded rule changes to the kernel's nftables table atomically. Replaces the whole
 * table on the first call and if the incremental update fails. On error, the changes stay recorded
 * for the next call. */
int ruleset_commit(struct ruleset *ruleset, struct tt_err *err) TT_MUST_USE;
/* Deletes every other table of the ip family whose name starts with `prefix` and that has the chain
 * `chain`. */
int ruleset_delete_other_tables(struct ruleset *ruleset, const char *prefix, const char *chain,
                                struct tt_err *err) TT_MUST_USE;
/* Returns the CPU time that all commits have used outside the calling thread. */
uint64_t ruleset_helper_cpu_ns(const struct ruleset *ruleset);
/* Reports whether another program has changed the table since the previous call. The first
 * ruleset_commit after such a change replaces the table. */
bool ruleset_take_drift(struct ruleset *ruleset);

#endif
