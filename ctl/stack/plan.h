/* The client side of plans: requests a plan from the server, prints it, saves it, and verifies a
 * saved plan against the cluster. A saved plan records the paths and hash of its manifests and the
 * planned field changes, but no Secret values.
 *
 * Ownership: as documented for each member.
 * Thread: one at a time.
 * Errors: those of the session; TT_ECONFLICT if a saved plan is stale. */
#ifndef CTL_STACK_PLAN_H
#define CTL_STACK_PLAN_H

#include "ctl/common/command.h"
#include "ctl/common/session.h"
#include "ctl/stack/values.h"

struct ctl_plan_request {
    const struct ctl_manifest *manifest; /* objects to apply; may be NULL */
    const struct tt_str *stacks;         /* names of stored Stacks to plan */
    size_t stack_count;
    struct tt_str ns;    /* empty: the session's namespace */
    bool is_destroy;     /* plan the deletion of the objects and Stacks */
    bool replaces;       /* plan a PUT of each object instead of a merge */
    bool is_whole;       /* include unchanged resources and dependencies */
    bool skips_previews; /* call no provider */
};
/* Requests a plan (the changes that applying the request's objects and Stacks would make) from the
 * API server. The plan is the root of ret->doc. Pass a zeroed `ret`, and release it even on
 * failure. */
int ctl_plan_fetch(struct ctl_session *session, const struct ctl_plan_request *request,
                   struct ctl_response *ret, struct tt_err *err) TT_MUST_USE;
/* Reports whether the plan's summary counts any action other than "unchanged", including changes
 * that the server would reject. */
bool ctl_plan_has_changes(yyjson_val *plan);
/* Returns the exit code for a plan: CTL_IMPOSSIBLE if any change is rejected, otherwise CTL_CHANGES
 * if there are changes, otherwise 0. */
int ctl_plan_exit_code(yyjson_val *plan);
/* Appends the plan to `text` in human-readable form: the summary, then each change field by field,
 * then the objects that would be destroyed, the monthly cost and the policy violations. */
void ctl_plan_show(yyjson_val *plan, struct tt_buf *text);
/* Appends one entry of a change's `fields` as the indented line "PATH: BEFORE → AFTER". Truncates
 * long values, and shows only "(sensitive value)" for a secret field. */
void ctl_plan_show_field(yyjson_val *field, struct tt_buf *text);
/* Appends the line that introduces a change: its symbol, its object and the reason. */
void ctl_plan_show_action(yyjson_val *change, struct tt_buf *text);
/* Appends the name of a change's object, such as "Deployment shop/web". */
void ctl_plan_show_object(yyjson_val *change, struct tt_buf *text);
/* Appends a line with the monthly cost before and after for each changed object in a plan's `cost`,
 * and one with the total change. Appends nothing if `cost` is NULL. */
void ctl_plan_show_cost(yyjson_val *cost, struct tt_buf *text);
/* Appends a line for each of a plan's `violations` of PlanPolicies, which may be NULL. */
void ctl_plan_show_violations(yyjson_val *violations, struct tt_buf *text);
/* Reports whether a change deletes or replaces its object. */
bool ctl_plan_is_destructive(yyjson_val *change);

/* In bytes. GitHub accepts 65,536 characters per comment; the rest is left to the pipeline. */
enum { CTL_PLAN_MARKDOWN_SIZE_MAX = 60000 };
/* Appends the plan as Markdown for a pull request comment. Truncates it, with a notice, to at most
 * CTL_PLAN_MARKDOWN_SIZE_MAX bytes; the list of destroyed objects has priority. Defined in
 * plan_markdown.c. */
void ctl_plan_show_markdown(yyjson_val *plan, struct tt_buf *text);

struct ctl_plan_sources {
    struct tt_option_values files; /* paths */
    struct ctl_values values;      /* --values and --set */
    bool recursive;                /* -R */
    const char *namespace;         /* -n; NULL if it was not given */
};
/* Writes the plan's changes, with the paths and hash of its manifests, to the file `path`, which is
 * overwritten or created with mode 0600. Returns TT_EBADREQUEST if a manifest came from standard
 * input. Defined in plan_file.c. */
int ctl_plan_save(const char *path, const struct ctl_plan_sources *sources,
                  const struct ctl_manifest *manifest, yyjson_val *plan,
                  struct tt_err *err) TT_MUST_USE;
struct ctl_saved_plan {
    yyjson_doc *doc;                 /* owned; the parsed file */
    struct ctl_plan_sources sources; /* borrows from doc */
};
int ctl_plan_load(const char *path, struct ctl_saved_plan *ret, struct tt_err *err) TT_MUST_USE;
/* Replaces `values`, the --values and --set options of apply, with those that the plan was made
 * with. A saved plan omits the --set values of sensitive parameters, so `values` must repeat
 * exactly those. Returns TT_EBADREQUEST if one is missing or `values` has anything else. */
int ctl_plan_restore_values(const struct ctl_saved_plan *saved, struct ctl_values *values,
                            struct tt_err *err) TT_MUST_USE;
void ctl_saved_plan_fini(struct ctl_saved_plan *saved); /* accepts a zeroed struct */
/* Verifies that a saved plan is still valid: the manifests are unchanged and the cluster would make
 * the same changes. *ret_revision receives the store revision at which this was true. Returns
 * TT_ECONFLICT if the plan is stale. */
int ctl_plan_check(const struct ctl_saved_plan *saved, const struct ctl_manifest *manifest,
                   struct ctl_session *session, uint64_t *ret_revision,
                   struct tt_err *err) TT_MUST_USE;
/* Verifies that the saved changes of `object`, which must point into manifest->items, are still
 * valid, by planning it with the objects that precede it and comparing only its own changes.
 * *ret_revision receives the revision at which this was true. Returns TT_ECONFLICT if they are
 * stale. */
int ctl_plan_check_object(const struct ctl_saved_plan *saved, const struct ctl_manifest *manifest,
                          const struct ctl_object *object, struct ctl_session *session,
                          uint64_t *ret_revision, struct tt_err *err) TT_MUST_USE;

#endif
