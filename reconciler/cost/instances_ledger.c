/* Reports the running time of a Schedule's EC2 and RDS instances to the savings ledger. An instance
 * that several Schedules select has one account, which the first of them keeps. */
#include "reconciler/cost/instances.h"

#include "model/cost/scaling.h"
#include "reconciler/cost/bounds.h"
#include "reconciler/engine/cost/ledger.h"

static bool is_listed(const struct tt_object *object, yyjson_val *entry)
{
    yyjson_mut_val *other;
    size_t i, count;
    yyjson_mut_arr_foreach(tt_json_mut_get(object->root, "status.instances"), i, count, other)
    {
        if (tt_str_eq(tt_json_mut_get_str(other, "name"), tt_json_get_str(entry, "name")) &&
            tt_str_eq(tt_json_mut_get_str(other, "region"), tt_json_get_str(entry, "region"))) {
            return true;
        }
    }
    return false;
}

/* An instance is billed while it starts and stops, too. One that another client has stopped is not
 * the Schedule's saving. */
static struct tt_ledger_state state_of(const struct instances_input *input, yyjson_val *entry,
                                       const struct tt_ledger_state *before)
{
    const struct tt_price_query query = {.provider = TT_STR("aws"),
                                         .region = tt_json_get_str(entry, "region"),
                                         .sku = tt_json_get_str(entry, "type")};
    struct tt_ledger_state state = {
        .running = !tt_str_eq_c(tt_json_get_str(entry, "state"), TT_SCALING_STOPPED)};
    const struct tt_scaling_decision stop = tt_scaling_clamp(yyjson_obj_get(entry, "bounds"), 1);
    if (stop.is_bounded) {
        state.decision = stop.winner.owner.len > 0 ? stop.winner.owner
                                                   : bounds_text(input->pass, "ScalingBound/%.*s",
                                                                 TT_STR_ARG(stop.winner.name));
    } else if (state.running == 0) {
        state.decision = before->decision;
    }
    state.baseline = state.decision.len > 0 ? 1 : state.running;
    state.is_priced = tt_price(input->prices, &query, input->pass->now_ms, &state.rate);
    return state;
}

static int record(const struct instances_input *input, yyjson_val *entry, bool is_gone,
                  struct tt_err *err)
{
    struct tt_pass *pass = input->pass;
    yyjson_val *source = tt_instance_target(input->schedule->root, entry);
    const struct tt_ledger_target target = {
        .ns = input->schedule->ref.ns,
        .kind = tt_json_get_str(entry, "kind"),
        .name = bounds_text(pass, "%.*s.%.*s", TT_STR_ARG(tt_json_get_str(entry, "name")),
                            TT_STR_ARG(tt_json_get_str(entry, "region"))),
        .class = TT_COST_MACHINE,
        .owner = input->schedule->item->key,
        .labels = tt_json_get(source, "aws.tags")};
    struct tt_ledger_account account;
    int r = tt_pass_ledger_get(pass, &target, &account, err);
    if (r != TT_OK || (account.since_ms > 0 && !tt_str_eq(account.target.owner, target.owner))) {
        return r;
    }
    const struct tt_ledger_state state = state_of(input, entry, &account.state);
    uint64_t at_ms = pass->now_ms;
    if (!is_gone && account.since_ms > 0 && state.running != account.state.running) {
        (void)tt_time_parse(tt_json_get_str(entry, "since"), &at_ms); /* else now */
    }
    return tt_pass_ledger_record(pass, &target, is_gone ? NULL : &state, at_ms, err);
}

int instances_record(const struct instances_input *input, const struct tt_object *object,
                     struct tt_err *err)
{
    yyjson_val *entries = tt_json_get(input->schedule->root, "status.instances"), *entry;
    size_t i, count;
    yyjson_arr_foreach(entries, i, count, entry)
    {
        /* The ledger controller records the resources of providers. */
        int r = yyjson_obj_get(entry, "region") != NULL
                    ? record(input, entry, !is_listed(object, entry), err)
                    : TT_OK;
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}
