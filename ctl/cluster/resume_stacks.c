/* Requests the same plans as tuttictl plan. A rollback is planned as a replacement of the Stack's
 * spec with its last ready revision. The plans call no provider, because a preview would pass
 * a tenant's arguments and Secret references to it with the administrator's permissions. */
#include "ctl/cluster/resume_stacks.h"

#include <ctype.h>

#include "base/clock.h"
#include "base/elided.h"
#include "ctl/common/listing.h"
#include "ctl/stack/plan.h"
#include "ctl/stack/stored.h"
#include "model/object/ready.h"

enum { ARENA_CHUNK = 64 << 10, ARENA_MAX = 256 << 20 };
/* One namespace must not delay the resume, or displace the rows of others. */
enum { NAMESPACE_MS_MAX = 5000, NAMESPACE_CHANGES_MAX = 20000, DETAIL_SIZE_MAX = 500 };

/* Returns the key of an object in `listed`, which the caller frees. */
static char *key_of(const char *section, struct tt_str kind, yyjson_val *named)
{
    return tt_xasprintf("%s/%.*s/%.*s/%.*s", section, TT_STR_ARG(kind),
                        TT_STR_ARG(tt_json_get_str(named, "namespace")),
                        TT_STR_ARG(tt_json_get_str(named, "name")));
}

static bool is_delivered(const struct tt_map *listed, struct tt_str kind, yyjson_val *named)
{
    TT_AUTO_FREE char *key = key_of("delivered", kind, named);
    return tt_map_get(listed, tt_str_c(key)) != NULL;
}

bool ctl_resume_record(struct tt_map *listed, const char *section, struct tt_str kind,
                       yyjson_val *named)
{
    TT_AUTO_FREE char *key = key_of(section, kind, named);
    bool is_new = tt_map_get(listed, tt_str_c(key)) == NULL;
    TT_IGNORE(tt_map_set(listed, tt_str_c(key), listed, NULL)); /* if full, rows may repeat */
    return is_new;
}

void ctl_resume_record_delivered(struct tt_map *listed, yyjson_val *manifest)
{
    yyjson_val *metadata = yyjson_obj_get(manifest, "metadata");
    struct tt_str ns = tt_json_get_str(metadata, "namespace");
    /* An object has a Delivery for each site. */
    if (ctl_resume_record(listed, "delivered", tt_json_get_str(manifest, "kind"), metadata) &&
        ns.len > 0) {
        TT_IGNORE(tt_map_set(listed, ns, listed, NULL)); /* other keys contain a slash */
    }
}

static void add_named(struct ctl_table *table, struct tt_str kind, yyjson_val *named,
                      const char *detail)
{
    struct tt_str ns = tt_json_get_str(named, "namespace");
    TT_AUTO_FREE char *label =
        tt_xasprintf("%.*s/%.*s", TT_STR_ARG(kind), TT_STR_ARG(tt_json_get_str(named, "name")));
    for (char *at = label; *at != '/'; at++) {
        *at = (char)tolower((unsigned char)*at);
    }
    ctl_table_c(table, "");
    ctl_table_cell(table, ns.len > 0 ? ns : TT_STR("-"));
    ctl_table_c(table, label);
    ctl_table_cell(table, TT_ELIDED(tt_str_c(detail), DETAIL_SIZE_MAX));
}

/* Returns the first element of `list` whose `field` equals `value`, or NULL. */
static yyjson_val *find_element(yyjson_val *list, const char *field, const char *value)
{
    yyjson_arr_iter items = yyjson_arr_iter_with(list);
    for (yyjson_val *item; (item = yyjson_arr_iter_next(&items)) != NULL;) {
        if (tt_str_eq_c(tt_json_get_str(item, field), value)) {
            return item;
        }
    }
    return NULL;
}

static void add_change(struct ctl_resume_stacks *plan, yyjson_val *change, bool is_rollback)
{
    struct tt_str action = tt_json_get_str(change, "action"), why = tt_json_get_str(change, "why");
    struct tt_str stack = tt_json_get_str(change, "stack"), kind = tt_json_get_str(change, "kind");
    struct tt_str policy = tt_json_get_str(
        find_element(yyjson_obj_get(change, "fields"), "path", "spec.driftPolicy"), "after");
    bool is_destructive = ctl_plan_is_destructive(change);
    if (tt_str_eq_c(action, "refuse")) {
        TT_AUTO_FREE char *reason = tt_xasprintf("%.*s", TT_STR_ARG(why));
        add_named(plan->unplanned, kind, change, reason);
        return;
    }
    TT_AUTO_FREE char *detail =
        tt_xasprintf("%.*s by %sStack %.*s%s%.*s%s%.*s", TT_STR_ARG(action),
                     is_rollback ? "the rollback of " : "", TT_STR_ARG(stack),
                     policy.len > 0 ? ", which sets driftPolicy " : "", TT_STR_ARG(policy),
                     why.len > 0 ? ": " : "", TT_STR_ARG(why));
    if (tt_str_eq_c(action, "update") && yyjson_is_true(yyjson_obj_get(change, "previewMissing"))) {
        TT_AUTO_FREE char *warning = tt_xasprintf(
            "update or replacement by Stack %.*s: run \"tuttictl plan\" on its manifest",
            TT_STR_ARG(stack));
        add_named(plan->unplanned, kind, change, warning);
    } else if (stack.len > 0 &&
               ctl_resume_record(plan->listed, is_destructive ? "deletions" : "changes", kind,
                                 change)) {
        add_named(is_destructive ? plan->deletions : plan->changes, kind, change, detail);
    }
}

/* Lists a pending change of an object whose Deliveries therefore have an earlier version. */
static void add_withheld(struct ctl_resume_stacks *plan, yyjson_val *change)
{
    struct tt_str kind = tt_json_get_str(change, "kind"), stack = tt_json_get_str(change, "stack");
    bool is_release = tt_str_eq_c(tt_json_get_str(change, "action"), "release");
    if (stack.len > 0 && !is_release && is_delivered(plan->listed, kind, change) &&
        ctl_resume_record(plan->listed, "withheld", kind, change)) {
        TT_AUTO_FREE char *detail =
            tt_xasprintf("the Stack %.*s has not changed it yet", TT_STR_ARG(stack));
        add_named(plan->withheld, kind, change, detail);
    }
}

static int check_time(const struct ctl_resume_stacks *plan, struct tt_err *err)
{
    return tt_clock_ms(tt_clock_real()) - plan->ns_start_ms <= NAMESPACE_MS_MAX
               ? TT_OK
               : TT_FAIL(err, TT_ETIMEOUT, "its namespace took too long: run \"tuttictl plan\"");
}

static int add_changes(struct ctl_resume_stacks *plan, const struct ctl_plan_request *request,
                       struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    struct ctl_plan_request local = *request;
    local.skips_previews = true;
    int r = check_time(plan, err);
    r = r ? r : ctl_plan_fetch(plan->session, &local, &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_arr_iter changes =
        yyjson_arr_iter_with(yyjson_obj_get(yyjson_doc_get_root(response.doc), "changes"));
    for (yyjson_val *change; (change = yyjson_arr_iter_next(&changes)) != NULL;) {
        if (plan->ns_change_count++ >= NAMESPACE_CHANGES_MAX) {
            return TT_FAIL(err, TT_ETOOLARGE,
                           "its namespace has too many changes: run \"tuttictl plan\"");
        }
        add_change(plan, change, request->replaces);
        if (!request->replaces) { /* a rollback is not a correction */
            add_withheld(plan, change);
        }
    }
    return TT_OK;
}

static int add_rollback(struct ctl_resume_stacks *plan, yyjson_val *stack, const char *verb,
                        struct tt_str cause, struct tt_err *err)
{
    long long generation = tt_json_get_i64(stack, "status.lastReadyGeneration", 0);
    struct tt_str ns = tt_json_get_str(stack, "metadata.namespace");
    TT_AUTO_FREE char *detail =
        tt_xasprintf("%s to generation %lld: %.*s", verb, generation, TT_STR_ARG(cause));
    add_named(plan->rollbacks, TT_STR("Stack"), yyjson_obj_get(stack, "metadata"), detail);

    TT_AUTO_FREE char *name =
        tt_xasprintf("%.*s-%lld", TT_STR_ARG(tt_json_get_str(stack, "metadata.name")), generation);
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    TT_AUTO_BUF struct tt_buf path;
    struct ctl_object object = {.source = name};
    ctl_infra_path(&path, ns, "stackrevisions", tt_str_c(name));
    int r = check_time(plan, err);
    r = r ? r : ctl_get_mutable(plan->session, &path, arena, &object.doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *spec = yyjson_mut_obj_get(yyjson_mut_doc_get_root(object.doc), "spec");
    object.root = yyjson_val_mut_copy(object.doc, stack);
    if (object.root == NULL || !tt_json_put(object.doc, object.root, TT_STR("spec"),
                                            yyjson_mut_val_mut_copy(object.doc, spec))) {
        return TT_FAIL(err, TT_EINVALID, "cannot read the spec of the revision %s", name);
    }
    (void)tt_json_remove_path(object.root, "metadata.resourceVersion"); /* may be outdated */
    const struct ctl_manifest manifest = {.items = &object, .count = 1};
    const struct ctl_plan_request request = {.manifest = &manifest, .ns = ns, .replaces = true};
    return add_changes(plan, &request, err);
}

/* Returns the status of a failed resource that can start a rollback, or NULL. */
static yyjson_val *find_rollback_cause(yyjson_val *stack)
{
    int64_t last_ready = tt_json_get_i64(stack, "status.lastReadyGeneration", 0);
    return last_ready > 0 && last_ready != tt_json_get_i64(stack, "metadata.generation", 0) &&
                   tt_str_eq_c(tt_json_get_str(stack, "spec.failurePolicy"), "Rollback")
               ? find_element(tt_json_get(stack, "status.resources"), "step", "Failed")
               : NULL;
}

static int add_stack(struct ctl_resume_stacks *plan, yyjson_val *stack, struct tt_err *err)
{
    char missing[TT_MISSING_SIZE];
    struct tt_str name = tt_json_get_str(stack, "metadata.name");
    const struct ctl_plan_request request = {
        .stacks = &name,
        .stack_count = 1,
        .ns = tt_json_get_str(stack, "metadata.namespace"),
        .is_destroy = tt_json_get(stack, "metadata.deletionTimestamp") != NULL};
    if (request.is_destroy) {
        return add_changes(plan, &request, err);
    }
    if (yyjson_is_true(tt_json_get(stack, "spec.suspend")) ||
        tt_object_is_ready(TT_STR("infra.tutti.dev"), TT_STR("Stack"), stack, missing)) {
        return TT_OK;
    }
    if (tt_json_get_i64(stack, "status.failedGeneration", -1) ==
        tt_json_get_i64(stack, "metadata.generation", 0)) {
        return add_rollback(plan, stack, "keeps its rollback",
                            tt_json_get_str(stack, "status.failure"), err);
    }
    /* The failure may be transient or isolated, so both outcomes are listed. */
    yyjson_val *failed = find_rollback_cause(stack);
    int r = add_changes(plan, &request, err);
    if (r != TT_OK || failed == NULL) {
        return r;
    }
    TT_AUTO_FREE char *cause =
        tt_xasprintf("%.*s: %.*s", TT_STR_ARG(tt_json_get_str(failed, "name")),
                     TT_STR_ARG(tt_json_get_str(failed, "message")));
    return add_rollback(plan, stack, "may roll back", tt_str_c(cause), err);
}

static int add_stack_page(void *ctx, yyjson_val *root, struct tt_err *err)
{
    struct ctl_resume_stacks *plan = ctx;
    yyjson_arr_iter stacks = yyjson_arr_iter_with(yyjson_obj_get(root, "items"));
    (void)err;
    for (yyjson_val *stack; (stack = yyjson_arr_iter_next(&stacks)) != NULL;) {
        struct tt_err cause;
        struct tt_str ns = tt_json_get_str(stack, "metadata.namespace");
        tt_err_init(&cause);
        if (plan->ns == NULL || !tt_str_eq_c(ns, plan->ns)) { /* the list is sorted */
            tt_free(plan->ns);
            plan->ns = tt_str_xdup(ns);
            plan->ns_start_ms = tt_clock_ms(tt_clock_real());
            plan->ns_change_count = 0;
        }
        if (add_stack(plan, stack, &cause) != TT_OK) {
            TT_AUTO_FREE char *text = tt_err_text(&cause);
            yyjson_val *metadata = yyjson_obj_get(stack, "metadata");
            add_named(plan->unplanned, TT_STR("Stack"), metadata, text);
            if (tt_map_get(plan->listed, ns) != NULL) {
                add_named(plan->withheld, TT_STR("Stack"), metadata,
                          "cannot be planned, and may manage placed objects");
            }
        }
    }
    return TT_OK;
}

int ctl_resume_add_stacks(struct ctl_resume_stacks *plan, struct tt_err *err)
{
    const struct ctl_listing listing = {
        .path = TT_STR("/apis/infra.tutti.dev/v1/stacks?"), .page = add_stack_page, .ctx = plan};
    int r = ctl_list_pages(plan->session, &listing, err);
    tt_free(TT_TAKE(plan->ns));
    return r;
}
