/* What FirewallRules let in to a Server: as its provider is told, and as somebody else has left it.
 *
 * Ownership: the list lies in the given document. Thread: the plan's. Errors: those of passes
 * (pass.h). */
#ifndef RECONCILER_INFRASTRUCTURE_FIREWALL_H
#define RECONCILER_INFRASTRUCTURE_FIREWALL_H

#include "model/object/selector.h"
#include "reconciler/engine/drift.h"

/* "NAME/WISH": what is in force is told by it. It stays when only the policy changes. */
struct tt_str firewall_rule_id(struct tt_pass *pass, const struct tt_view *rule);
/* Of the servers that the rule chooses. It is large: read once a pass for each rule, not for each
 * server. One that cannot be read is an error: without the rule its servers might stand open. */
int firewall_selector(struct tt_pass *pass, const struct tt_view *rule,
                      const struct tt_label_selector **ret_selector,
                      struct tt_err *err) TT_MUST_USE;
bool firewall_chooses(const struct tt_label_selector *selector, const struct tt_view *server);
/* {rule, protocol, ports, from, driftPolicy} each, by name; *ret_list is NULL when no rule chooses
 * it, and then everything is let in. */
int firewall_of(struct tt_pass *pass, const struct tt_view *server, yyjson_mut_doc *doc,
                yyjson_mut_val **ret_list, struct tt_err *err) TT_MUST_USE;

/* What is known of a server's firewall; lists as those of firewall_of. */
struct firewall {
    yyjson_mut_val *wanted; /* now */
    yyjson_val *applied;    /* what was wanted when its provider was told last */
    yyjson_val *found;      /* what it lets in; no list: everything. A rule that is there in part
                               may be several, of the same id */
    bool is_known;          /* found is so: the provider has a firewall, and says what is in it */
};
/* What is wanted now has been applied, or tried. */
bool firewall_is_same(const struct firewall *is);
/* What is wanted, to be known as applied later. Without policies: those of now count. NULL as
 * below. */
yyjson_mut_val *firewall_wish(const struct firewall *is, yyjson_mut_doc *doc);
/* What the provider is to let in: what is wanted, but for rules that others have changed and whose
 * policy is to leave them so. NULL: everything, or there is no room (is->wanted tells). */
yyjson_mut_val *firewall_to_tell(const struct firewall *is, yyjson_mut_doc *doc);
/* How the provider has what it was told. */
struct firewall_state {
    yyjson_mut_val *in_force; /* ids of the rules that are */
    yyjson_mut_val *drift;    /* {rule, field, wanted, found} of those that others have changed */
    bool is_mended;           /* some of these are to be put back */
};
/* What no rule is about goes into `own`. False: no room. */
bool firewall_see(struct tt_pass *pass, const struct firewall *is, struct tt_drift *own,
                  struct firewall_state *ret) TT_MUST_USE;

#endif
