/* Ensures that an Approval is decided only once, by one of its assignees, and records that user's
 * name. */
#include "api/admission/plugin.h"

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
