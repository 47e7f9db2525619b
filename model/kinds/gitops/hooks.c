/* The validation and table cells of GitRepositories; see model/kinds/area.h. */
#include "base/duration.h"
#include "lib/git/source.h"
#include "model/kinds/area.h"
#include "model/kinds/gitops/repository.h"

enum { NS_PER_S = 1000000000, SHORT_HASH_SIZE = 7, APPROVERS_MAX = 64 };
enum { INTERVAL_S_MAX = 24 * 3600, TIMEOUT_S_MAX = 300 };

struct tt_str tt_gitops_without_part(struct tt_str name)
{
    const struct tt_str infix = TT_STR(TT_GITOPS_PART_INFIX);
    struct tt_str head = name;
    while (head.len > 0 && head.ptr[head.len - 1] >= '0' && head.ptr[head.len - 1] <= '9') {
        head.len--;
    }
    return head.len < name.len && tt_str_ends(head, infix) ? tt_str_head(head, head.len - infix.len)
                                                           : name;
}

static void check_name(struct rule_check *ctx)
{
    const struct tt_field_path metadata = {.name = TT_STR("metadata")};
    struct tt_str name = tt_json_mut_get_str(ctx->root, "metadata.name");
    if (name.len > TT_GITOPS_NAME_SIZE_MAX || tt_gitops_without_part(name).len != name.len) {
        rule_cause(ctx, TT_ISSUE_INVALID, &metadata, "name",
                   "Invalid value: must have at most %d characters and must not end in "
                   "\"-part-NUMBER\", because the names of its Stacks are derived from it",
                   TT_GITOPS_NAME_SIZE_MAX);
    }
}

/* The schema reports a malformed duration. */
static void check_duration(struct rule_check *ctx, yyjson_mut_val *spec,
                           const struct tt_field_path *path, const char *field, int max_s)
{
    int64_t ns = 0;
    if (tt_duration_parse(tt_json_mut_get_str(spec, field), &ns) &&
        (ns < NS_PER_S || ns > (int64_t)max_s * NS_PER_S)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, field, "Invalid value: must be from 1s to %ds",
                   max_s);
    }
}

static void check_ref(struct rule_check *ctx, yyjson_mut_val *ref, const struct tt_field_path *path)
{
    const struct tt_git_ref refs[] = {{TT_GIT_BRANCH, tt_json_mut_get_str(ref, "branch")},
                                      {TT_GIT_TAG, tt_json_mut_get_str(ref, "tag")},
                                      {TT_GIT_COMMIT, tt_json_mut_get_str(ref, "commit")}};
    size_t count = 0;
    for (size_t i = 0; i < sizeof refs / sizeof refs[0]; i++) {
        struct tt_err err;
        tt_err_init(&err);
        count += refs[i].name.len > 0;
        if (refs[i].name.len > 0 && tt_git_check_ref(refs[i], &err) != TT_OK) {
            rule_cause(ctx, TT_ISSUE_INVALID, path, "ref", "Invalid value: %s", tt_err_cause(&err));
        }
    }
    if (count > 1) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "ref",
                   "Invalid value: must have at most one of branch, tag and commit");
    }
}

static void validate_repository(struct rule_check *ctx, yyjson_mut_val *spec,
                                const struct tt_field_path *path)
{
    struct tt_str text = tt_json_mut_get_str(spec, "url"), directory;
    struct tt_git_url url;
    struct tt_err err;
    tt_err_init(&err);
    if (text.len > 0 && tt_git_parse_url(text, &url, &err) != TT_OK) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "url", "Invalid value: %s", tt_err_cause(&err));
    }
    tt_err_init(&err);
    if (tt_git_parse_path(tt_json_mut_get_text(spec, "path"), &directory, &err) != TT_OK) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "path", "Invalid value: %s", tt_err_cause(&err));
    }
    check_name(ctx);
    check_ref(ctx, yyjson_mut_obj_get(spec, "ref"), path);
    check_duration(ctx, spec, path, "interval", INTERVAL_S_MAX);
    check_duration(ctx, spec, path, "timeout", TIMEOUT_S_MAX);
    if (yyjson_mut_arr_size(yyjson_mut_obj_get(spec, "approvers")) > APPROVERS_MAX) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "approvers",
                   "Invalid value: must have at most %d items", APPROVERS_MAX);
    }
    if (yyjson_mut_is_false(yyjson_mut_obj_get(spec, "prune")) &&
        tt_str_eq_c(tt_json_mut_get_str(spec, "deletionPolicy"), "Delete")) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "deletionPolicy",
                   "Invalid value: must be Retain if spec.prune is false");
    }
}

static void applied_commit(struct cell *cell)
{
    struct tt_str hash = tt_json_get_str(cell->root, "status.appliedCommit");
    table_cell_text(cell, tt_utf8_head(hash, SHORT_HASH_SIZE), "<none>");
}

static const struct tt_rule rules[] = {
    {"gitRepository", NULL, validate_repository, NULL},
    {.name = NULL},
};
static const struct tt_rule *const validators[] = {rules, NULL};
static const struct cell_rendering cells[] = {{"#appliedCommit", applied_commit}, {.name = NULL}};

const struct tt_area kinds_area_gitops = {.validators = validators, .cells = cells};
