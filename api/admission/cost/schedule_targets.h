/* Finds the objects that a Schedule selects, and what stopping them saves. The controller, plans
 * and dry runs share this, so they agree.
 *
 * Ownership: results are in the query's arena and borrow from its version.
 * Thread: any.
 * Errors: TT_ETOOLARGE if the arena is full; TT_EUNAVAILABLE if a Stack cannot be decrypted. */
#ifndef API_ADMISSION_COST_SCHEDULE_TARGETS_H
#define API_ADMISSION_COST_SCHEDULE_TARGETS_H

#include "model/cost/price.h"
#include "model/cost/scaling.h"
#include "model/cost/schedule.h"
#include "store/version.h"

struct tt_schedule_query {
    struct tt_version *version;
    struct tt_arena *arena;
    struct tt_str ns;
    yyjson_val *spec;
    const struct tt_prices *prices; /* may be NULL */
    uint64_t now_ms;
    /* Returns the JSON text of a stored object, decrypted if necessary. */
    bool (*text)(const void *ctx, const struct tt_item *item, struct tt_arena *arena,
                 struct tt_str *ret_text);
    const void *ctx;
};
struct tt_schedule_target {
    const struct tt_scaling_kind *kind;
    struct tt_str name;
    struct tt_str stack; /* the Stack of this namespace that manages it, or "" */
    bool is_selected;    /* a selector matches it */
    bool is_covered;     /* it belongs to a selected Stack, which stops and starts it */
    bool is_woken;       /* an Override keeps it running */
    uint64_t lead_ms;    /* see tt_scaling_lead_ms */
    enum tt_priced priced;
    int64_t rate; /* of all replicas in its spec */
};
struct tt_schedule_targets {
    struct tt_schedule_target *items;
    size_t count;
    const char *currency; /* borrowed from the prices; "": there are none */
};
/* Lists the objects in query->ns that the Schedule's selectors match, and those that selected
 * Stacks manage, directly or through nested Stacks. Considers only the kinds in tt_scaling_kinds,
 * such as Deployments and Servers. Omits the members of a ServerPool, which the pool stops. Returns
 * TT_ETOOLARGE if matching the selectors takes too many steps, or the list too much memory. */
int tt_schedule_find_targets(const struct tt_schedule_query *query,
                             struct tt_schedule_targets *ret_targets,
                             struct tt_err *err) TT_MUST_USE;
/* Builds a Schedule's status.expectedSaving in `doc`: the percentage of a week in which `calendar`
 * is closed, the monthly amount that stopping the priced `targets` then saves, a summary, and a
 * list of the first 50 targets. Returns NULL if the arena is full. */
yyjson_mut_val *tt_schedule_saving(yyjson_mut_doc *doc, const struct tt_calendar *calendar,
                                   const struct tt_schedule_targets *targets);

#endif
