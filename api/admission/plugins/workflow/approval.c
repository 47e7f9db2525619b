/* Ensures that an Approval is decided only once, by one of its assignees, before its deadline.
 * Records that user's name. */
#include "api/admission/plugin.h"
#include "base/clock.h"

static bool is_assignee(const struct tt_subject *subject, yyjson_mut_val *assignees)
{
    size_t i, count;
    yyjson_mut_val *one;
    bool found = yyjson_mut_arr_size(assignees) == 0;
    yyjson_mut_arr_foreach(assignees, i, count, one)
    {
        struct tt_str name = tt_json_mut_str_of(one);
        found = found || tt_str_eq(name, subject->user) || tt_subject_in_group(subject, name);
    }
    return found;
}

static int approval_status(struct tt_admission *admission, struct tt_object *approval,
                           const struct tt_object *old, struct tt_err *err)
{
    struct tt_str decided = tt_json_mut_get_str(old->root, "status.decision");
    struct tt_str decision = tt_json_mut_get_str(approval->root, "status.decision");
    struct tt_str name = tt_object_name(old);
    if (decided.len > 0) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "approvals \"%.*s\" has already been decided: %.*s by %.*s",
                       TT_STR_ARG(name), TT_STR_ARG(decided),
                       TT_STR_ARG(tt_json_mut_get_str(old->root, "status.by")));
    }
    if (!is_assignee(admission->subject, tt_json_mut_get(old->root, "spec.assignees"))) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "approvals \"%.*s\" is forbidden: \"%.*s\" is not an assignee",
                       TT_STR_ARG(name), TT_STR_ARG(admission->subject->user));
    }
    /* A paused execution does not end its Approval in time. The deadline has whole seconds. */
    struct tt_str deadline = tt_json_mut_get_text(old->root, "spec.deadline");
    uint64_t deadline_ms = 0;
    if (decision.len > 0 && tt_time_parse(deadline, &deadline_ms) &&
        deadline_ms / 1000 < admission->now_ms / 1000) {
        return TT_FAIL(err, TT_EFORBIDDEN, "approvals \"%.*s\" expired at %.*s", TT_STR_ARG(name),
                       TT_STR_ARG(deadline));
    }
    return decision.len == 0 || tt_json_set_str(approval->doc, approval->root, "status.by",
                                                admission->subject->user)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

const struct tt_admission_plugin admission_approval_plugin = {
    .name = "Approval",
    .resources = {ADMISSION_RESOURCE("workflow.tutti.dev", "approvals")},
    .on_status_update = approval_status,
};
