/* One NetworkPolicy on its way from selectors to addresses: read once, shown every pod that may
 * count, then written down.
 *
 * What finds no room, in the pool or in what is written, is left out: that closes, never opens.
 * Ownership: memory of the pool's arena; borrows the policy's view. Thread: the plan's. Errors:
 * TT_ETOOLARGE. */
#ifndef RECONCILER_CONTAINERS_NETWORK_NETWORK_POLICY_H
#define RECONCILER_CONTAINERS_NETWORK_NETWORK_POLICY_H

#include "model/object/selector.h"
#include "reconciler/containers/network/address_set.h"
#include "reconciler/engine/pass.h"

enum policy_side { POLICY_INGRESS, POLICY_EGRESS, POLICY_SIDES };

struct policy_rule;
struct network_policy {
    struct tt_str name;                      /* of the object; borrowed */
    const struct tt_label_selector *pods;    /* whom it is about */
    bool isolates[POLICY_SIDES];             /* it says all about that direction */
    struct policy_rule *rules[POLICY_SIDES]; /* what it lets through */
    size_t rule_count[POLICY_SIDES];         /* of rules */
    bool looks_outside;                      /* pods of other namespaces count */
};
struct policy_pod {
    const struct tt_view *view; /* borrowed */
    yyjson_val *labels;         /* of it; NULL: none */
    uint32_t address;           /* its own, not its node's */
    bool is_own;                /* it is in the namespace of the policies */
};
int network_policy_read(struct network_policy *policy, const struct tt_view *view,
                        struct address_pool *pool, struct tt_err *err) TT_MUST_USE;
/* The pods that come next are of a namespace with these labels. */
void network_policy_enter(struct network_policy *policy, yyjson_val *labels, bool is_own);
/* Returns whether the policy selects the pod. */
bool network_policy_see(struct network_policy *policy, const struct policy_pod *pod,
                        struct address_pool *pool);

struct policy_writer {
    yyjson_mut_doc *doc; /* borrowed */
    size_t left;         /* bytes of text that still find room, about */
    bool is_cut;         /* something found none */
};
/* Takes what a text of this size needs; false: there is no room. */
bool policy_writer_take(struct policy_writer *writer, size_t size);
/* As NetworkIsolation has it. NULL: the arena is full. */
yyjson_mut_val *network_policy_write(struct network_policy *policy, struct policy_writer *writer);

#endif
