/* Enforces NetworkPolicies for this node's pods, in the form that the leader compiled them to.
 *
 * The input is each namespace's NetworkIsolation object; isolation_apply turns the changed ones
 * into ruleset sections. In such a namespace, a pod that the object does not list yet can only
 * communicate with the node, so a pod's rules are always in place before its first packet.
 *
 * Ownership: keeps a copy of each object's JSON.
 * Thread: a single thread.
 * Errors: as in ruleset.h. */
#ifndef AGENT_NETWORK_ISOLATION_H
#define AGENT_NETWORK_ISOLATION_H

#include "agent/network/attachments.h"
#include "agent/network/proxy/pacer.h"
#include "agent/network/ruleset.h"

struct isolation;
struct isolation *isolation_new(void);
void isolation_free(struct isolation *isolation); /* accepts NULL */
/* Records the NetworkIsolation object (compiled NetworkPolicies) of the namespace `ns` for the next
 * isolation_apply. Empty `json` means that it was deleted, which lifts isolation. */
void isolation_set(struct isolation *isolation, struct tt_str ns, struct tt_str json);
/* Reports whether there are NetworkPolicy changes that isolation_apply has not applied yet. */
bool isolation_is_dirty(const struct isolation *isolation);

struct isolation_target {
    const struct attachments *pods;   /* this node's pods */
    const struct attachment *removed; /* pod to exclude; NULL = none */
    struct ruleset *rules;            /* the caller commits */
    const char *table;                /* nftables table name */
    struct pacer *pacer;              /* may defer namespaces; NULL = none */
    bool is_new;                      /* the ruleset is empty; apply everything */
};
/* Writes the nftables rules of changed namespaces, or of all if target->is_new is set, to
 * target->rules. The caller must then call ruleset_commit. If a namespace's object is unparsable or
 * too large, its pods can communicate only with the node. */
int isolation_apply(struct isolation *isolation, const struct isolation_target *target,
                    struct tt_err *err) TT_MUST_USE;
/* Writes rules that isolate a starting pod to target->rules, if its namespace has a
 * NetworkIsolation. Their size does not depend on the policies. The next isolation_apply that does
 * not defer the namespace replaces them. If the pod reuses a recently released address, that call
 * does not defer the changes that may revoke the permissions of the address. */
int isolation_add_pod(struct isolation *isolation, const struct attachment *pod,
                      const struct isolation_target *target, struct tt_err *err) TT_MUST_USE;
/* Removes the rules of target->removed from target->rules, and marks its namespace as changed. */
void isolation_remove_pod(struct isolation *isolation, const struct isolation_target *target);

#endif
