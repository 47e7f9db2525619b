/* Resolves the selectors of one NetworkPolicy to addresses. The caller reads the policy, adds every
 * relevant pod and then writes the result.
 *
 * Entries that exceed the pool or the output limit are dropped, which only denies traffic.
 *
 * Ownership: memory is in the pool's arena; borrows the policy's view.
 * Thread: the engine's loop.
 * Errors: TT_ETOOLARGE. */
#ifndef RECONCILER_CONTAINERS_NETWORK_NETWORK_POLICY_H
#define RECONCILER_CONTAINERS_NETWORK_NETWORK_POLICY_H

#include "model/object/selector.h"
#include "reconciler/containers/network/address_set.h"
#include "reconciler/containers/network/peer_cache.h"

enum policy_side { POLICY_INGRESS, POLICY_EGRESS, POLICY_SIDES };

struct policy_rule;
struct network_policy {
    struct tt_str name;                      /* borrowed */
    const struct tt_label_selector *pods;    /* spec.podSelector */
    bool isolates[POLICY_SIDES];             /* the direction is in policyTypes */
    struct policy_rule *rules[POLICY_SIDES]; /* allowed traffic */
    size_t rule_count[POLICY_SIDES];
    bool is_cross_ns;         /* depends on pods of other namespaces */
    size_t size;              /* its rules, peers, ports and selector values */
    size_t requirement_count; /* of its selectors; each searches a pod's labels */
    size_t named_port_count;  /* each searches a pod's ports */
};
struct policy_pod {
    const struct tt_view *view;      /* borrowed; NULL if `cached` is set */
    const struct cached_pod *cached; /* borrowed */
    struct tt_str ns;                /* must outlive the policy */
    yyjson_val *labels;              /* NULL: none */
    uint32_t address;                /* its own IPv4 address, not its node's; host byte order */
    bool is_own;                     /* in the policy's namespace */
};
/* Initializes `policy` from the NetworkPolicy in `view`, which must outlive it. Resolves ipBlock
 * peers at once; network_policy_add_pod adds the peers that selectors match. */
int network_policy_read(struct network_policy *policy, const struct tt_view *view,
                        struct address_pool *pool, struct tt_err *err) TT_MUST_USE;
/* Evaluates the policy's namespace selectors against `labels`, those of the namespace whose pods
 * are passed to network_policy_add_pod next. `is_own` means that it is the policy's namespace.
 * Returns whether those pods can be peers or provide named ports. */
bool network_policy_set_namespace(struct network_policy *policy, yyjson_val *labels, bool is_own);
/* Returns an upper bound for the comparisons that network_policy_add_pod makes for the pod.
 * `policy` may hold the sums of several policies. */
uint64_t network_policy_cost(const struct network_policy *policy, const struct policy_pod *pod);
/* Adds the pod's address to the policy's rules whose selectors match it as a peer, and resolves
 * named ports against the pod in the rules for which it is a destination. Call
 * network_policy_set_namespace for the pod's namespace first. Returns whether the pod is in the
 * policy's namespace and matches its podSelector. */
bool network_policy_add_pod(struct network_policy *policy, const struct policy_pod *pod,
                            struct address_pool *pool);

struct policy_writer {
    yyjson_mut_doc *doc; /* borrowed */
    size_t left;         /* approximate remaining bytes */
    size_t rules_left;   /* approximate remaining bytes of nftables rules */
    bool is_truncated;   /* an entry was dropped */
};
/* Subtracts `size` bytes from writer->left and returns true. If fewer are left, only sets
 * writer->is_truncated and returns false. */
bool policy_writer_reserve(struct policy_writer *writer, size_t size);
/* Returns the policy as an entry of a NetworkIsolation, or NULL if the arena is full. Omits rules
 * that currently match nothing or whose direction is not in policyTypes. Deducts the output from
 * writer->left and writer->rules_left; omits what exceeds them and sets writer->is_truncated. */
yyjson_mut_val *network_policy_write(struct network_policy *policy, struct policy_writer *writer);

#endif
