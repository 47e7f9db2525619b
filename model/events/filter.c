/* Prepares stored events for a Subscription and applies its filter: first the pattern, which cannot
 * fail on an event's content, and then the CEL condition. */
#include "model/events/subscription.h"

#include "lib/cel/cel.h"

enum { CONDITION_BUDGET = 100000 };

int tt_event_filter_compile(struct tt_arena *arena, yyjson_val *root,
                            struct tt_event_filter *ret_filter, struct tt_err *err)
{
    yyjson_val *pattern = tt_json_get(root, "spec.filter.pattern");
    struct tt_str when = tt_json_get_str(root, "spec.filter.when"), name = TT_STR("event");
    const struct tt_cel_names names = {&name, 1};
    yyjson_mut_doc *doc = NULL;
    int r = pattern != NULL ? tt_json_mutable(arena, pattern, &doc, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    *ret_filter = (struct tt_event_filter){
        .pattern = yyjson_mut_doc_get_root(doc),
        .is_eventbridge = tt_str_eq_c(tt_json_get_str(root, "spec.format"), "EventBridge")};
    return when.len > 0 ? tt_cel_compile(arena, when, &names, &ret_filter->when, err) : TT_OK;
}

/* A dead letter keeps its offset in the Topic. A redrive restarts its hop count, because an
 * operator has decided to continue. */
static bool mark_delivery(const struct tt_candidate *candidate)
{
    yyjson_mut_doc *doc = candidate->doc;
    yyjson_mut_val *event = candidate->event;
    bool is_redrive = candidate->lane == TT_LANE_REDRIVE;
    char digits[TT_U64_DIGITS_MAX];
    if (is_redrive) {
        (void)tt_json_remove(event, TT_STR(TT_EVENT_ERROR));
        (void)tt_json_remove(event, TT_STR(TT_EVENT_ATTEMPTS));
    } else if (!tt_json_put_str(doc, event, TT_STR(TT_EVENT_OFFSET),
                                tt_str(digits, tt_u64_digits(candidate->public_offset, digits)))) {
        return false;
    }
    return tt_json_put_i64(doc, event, TT_STR(TT_EVENT_HOPS),
                           is_redrive ? 1 : tt_event_hops(event) + 1) &&
           (!(candidate->is_replay || is_redrive) ||
            tt_json_put(doc, event, TT_STR(TT_EVENT_REPLAY), yyjson_mut_true(doc)));
}

int tt_candidate_open(struct tt_arena *arena, const struct tt_event_filter *filter,
                      struct tt_candidate *candidate, struct tt_err *err)
{
    int r = tt_event_decode(arena, &candidate->record, &candidate->doc, err);
    if (r != TT_OK) {
        return r;
    }
    candidate->event = yyjson_mut_doc_get_root(candidate->doc);
    candidate->envelope =
        filter->is_eventbridge
            ? tt_event_to_eventbridge(candidate->doc, candidate->event, candidate->record.time_ms)
            : candidate->event;
    return candidate->envelope != NULL && mark_delivery(candidate) ? TT_OK
                                                                   : TT_TOO_LARGE(err, "the event");
}

static int evaluate(struct tt_arena *arena, const struct tt_cel *when, yyjson_mut_val *event,
                    bool *ret_is_true, struct tt_err *err)
{
    uint64_t budget = CONDITION_BUDGET;
    struct tt_cel_value variable = tt_cel_json(event), value;
    const struct tt_cel_run run = {arena, &variable, &budget};
    int r = tt_cel_eval(when, &run, &value, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "spec.filter.when");
    }
    *ret_is_true = value.type == TT_CEL_BOOL && value.truth;
    return value.type == TT_CEL_BOOL
               ? TT_OK
               : TT_FAIL(err, TT_EINVALID, "spec.filter.when: the result is not a bool");
}

int tt_event_filter_match(struct tt_arena *arena, const struct tt_event_filter *filter,
                          const struct tt_candidate *candidate,
                          struct tt_pattern_result *ret_result, struct tt_err *err)
{
    ret_result->is_match = true;
    ret_result->field[0] = '\0';
    int r = filter->pattern != NULL
                ? tt_pattern_match(filter->pattern, candidate->envelope, ret_result, err)
                : TT_OK;
    if (r == TT_OK && ret_result->is_match && filter->when != NULL) {
        r = evaluate(arena, filter->when, candidate->envelope, &ret_result->is_match, err);
    }
    if (r == TT_OK && ret_result->is_match && tt_event_hops(candidate->event) > TT_EVENT_HOPS_MAX) {
        return TT_FAIL(err, TT_EINVALID,
                       "the event results from %d deliveries in a row, which suggests a loop",
                       TT_EVENT_HOPS_MAX);
    }
    return r;
}
