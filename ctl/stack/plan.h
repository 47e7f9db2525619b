/* Plans on the client's side: asking the server for one, showing it, saving it and holding it
 * against the cluster again.
 *
 * A saved plan names the files it was made of and their hash, not what they say: a plan holds no
 * secrets. Ownership: as named. Thread: one. Errors: those of the session; TT_ECONFLICT: something
 * has moved since the plan was made. */
#ifndef CTL_STACK_PLAN_H
#define CTL_STACK_PLAN_H

#include "ctl/common/command.h"
#include "ctl/common/manifest.h"
#include "ctl/common/session.h"

struct ctl_plan_request {
    const struct ctl_manifest *manifest; /* what would be applied; NULL: nothing */
    const struct tt_str *stacks;         /* names of stacks as they are stored */
    size_t stack_count;                  /* of stacks */
    bool is_whole;                       /* tells what stays as it is, too, and what each needs */
};
/* The plan is the root of ret->doc. */
int ctl_plan_ask(struct ctl_session *session, const struct ctl_plan_request *request,
                 struct ctl_answer *ret, struct tt_err *err) TT_MUST_USE;
/* Does it hold anything to do, or anything that cannot be done? */
bool ctl_plan_has_changes(yyjson_val *plan);
/* The exit code of who only looks: 0, CTL_CHANGES or CTL_IMPOSSIBLE. */
int ctl_plan_exit_code(yyjson_val *plan);
/* Counts first, then each change field by field, then once more what would be lost. */
void ctl_plan_show(yyjson_val *plan, struct tt_buf *text);

struct ctl_plan_sources {
    struct tt_option_values files; /* paths */
    bool recursive;                /* directories below too */
};
/* plan_file.c */
int ctl_plan_save(const char *path, const struct ctl_plan_sources *sources,
                  const struct ctl_manifest *manifest, yyjson_val *plan,
                  struct tt_err *err) TT_MUST_USE;
struct ctl_saved_plan {
    yyjson_doc *doc;                 /* owned; the file */
    struct ctl_plan_sources sources; /* borrows from doc */
};
int ctl_plan_load(const char *path, struct ctl_saved_plan *ret, struct tt_err *err) TT_MUST_USE;
void ctl_saved_plan_fini(struct ctl_saved_plan *saved); /* zeroed is fine */
/* The files say the same, and the cluster would do the same with them, at this revision. */
int ctl_plan_check(const struct ctl_saved_plan *saved, const struct ctl_manifest *manifest,
                   struct ctl_session *session, uint64_t *ret_revision,
                   struct tt_err *err) TT_MUST_USE;
/* So it is with one object of the manifest, whatever became of the others. */
int ctl_plan_check_object(const struct ctl_saved_plan *saved, const struct ctl_manifest *manifest,
                          const struct ctl_object *object, struct ctl_session *session,
                          uint64_t *ret_revision, struct tt_err *err) TT_MUST_USE;

#endif
