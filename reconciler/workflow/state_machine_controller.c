/* Removes unused snapshots of StateMachines and their versions. A snapshot is a row shared by all
 * executions that started with that revision (model/execution/journal.h). It is unused when the
 * object has changed or was deleted and no execution of that revision has a row.
 *
 * The decision cannot become stale before the commit: a starting execution compares the object, and
 * revisions never repeat, so an old revision gets no new executions.
 *
 * A key names one such object. It is enqueued when the object changes or one of its executions
 * finishes. A new leader checks all snapshots once. */
#include "model/lookup/item.h"
#include "reconciler/workflow/step.h"
#include "reconciler/workflow/workflow.h"

#define ALL         "machines"
#define TABLE_START "t/" TT_MACHINE_TABLE "/"

/* Parses a snapshot id, "<namespace>.<name>.<revision>". Names may contain dots. */
static bool split(struct tt_str id, struct tt_object_ref *ret_ref, struct tt_str *ret_revision)
{
    struct tt_str ns, rest = id;
    size_t end = id.len;
    while (end > 0 && id.ptr[end - 1] != '.') {
        end--;
    }
    if (!tt_str_cut(&rest, '.', &ns) || end <= ns.len + 1) {
        return false;
    }
    *ret_revision = tt_str_skip(id, end);
    *ret_ref = (struct tt_object_ref){.group = TT_STR(WORKFLOW_GROUP),
                                      .ns = ns,
                                      .name = tt_str(rest.ptr, end - 1 - (ns.len + 1))};
    return true;
}

static const char *const resources[] = {"statemachines", "statemachineversions"};

/* Reports whether the object still has this revision. A StateMachine and a version may share a
 * name, but never a revision. */
static bool is_current(const struct tt_pass *pass, const struct tt_object_ref *ref,
                       struct tt_str revision)
{
    uint64_t number = 0;
    bool is_found = false;
    for (size_t i = 0; i < 2 && !is_found; i++) {
        struct tt_object_ref one = *ref;
        one.resource = tt_str_c(resources[i]);
        const struct tt_item *item = tt_object_item(pass->version, &one);
        is_found = item != NULL && tt_str_to_u64(revision, &number) && item->mod_revision == number;
    }
    return is_found;
}

static bool is_used(const struct tt_pass *pass, struct tt_str revision)
{
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_printf(&from, "t/" TT_EXECUTION_TABLE "/%.*s.", TT_STR_ARG(revision));
    tt_key_prefix_end(tt_buf_view(&from), &to);
    return tt_version_count_range(pass->version, tt_buf_view(&from), tt_buf_view(&to)) > 0;
}

/* Computes the key range of an object's snapshots. It also covers state machines whose name
 * continues with a dot. */
static void find_rows(struct tt_str key, struct tt_buf *ret_from, struct tt_buf *ret_to)
{
    struct tt_str ns, name;
    tt_buf_init(ret_from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(ret_to, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_c(ret_from, TABLE_START);
    if (tt_object_key_split(key, &ns, &name)) {
        tt_buf_printf(ret_from, "%.*s.%.*s.", TT_STR_ARG(ns), TT_STR_ARG(name));
    }
    tt_key_prefix_end(tt_buf_view(ret_from), ret_to);
}

static int reconcile_machine(struct tt_controller *self, struct tt_pass *pass, struct tt_str key,
                             struct tt_err *err)
{
    TT_AUTO(tt_scan) scan = NULL;
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    find_rows(key, &from, &to);
    int r = tt_scan_new(pass->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    (void)self;
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        struct tt_str id = tt_str_skip(item->key, sizeof TABLE_START - 1), revision;
        struct tt_object_ref ref;
        if (split(id, &ref, &revision) && !is_current(pass, &ref, revision) &&
            !is_used(pass, revision)) {
            r = tt_pass_remove_row(pass, TT_STR(TT_MACHINE_TABLE), id, err);
        }
    }
    return r;
}

/* Enqueues a changed state machine, or that of a finished or deleted execution. An execution that
 * finishes at creation never had a row. */
static void machine_observe(struct tt_controller *self, const struct tt_change *change,
                            const struct tt_object_ref *ref, struct tt_observer *observer)
{
    (void)self;
    if (change->prev == NULL || !tt_str_eq_c(ref->group, WORKFLOW_GROUP)) {
        return;
    }
    bool is_execution = tt_str_eq_c(ref->resource, "executions");
    if (tt_str_eq_c(ref->resource, resources[0]) || tt_str_eq_c(ref->resource, resources[1])) {
        tt_observe_object(observer, ref->ns, ref->name);
    } else if (is_execution &&
               (change->item == NULL ||
                tt_observe_text(observer, change->item, TT_STR("status"), TT_STR("completionTime"))
                        .len > 0)) {
        tt_observe_object(
            observer, ref->ns,
            tt_observe_text(observer, change->prev, TT_STR("spec"), TT_STR("stateMachine")));
    }
}

static const struct tt_controller declaration = {
    .name = "machine",
    .component = "workflow-controller",
    .always_key = ALL,
    .observe = machine_observe,
    .reconcile = reconcile_machine,
};

struct tt_controller *tt_state_machine_controller_new(void)
{
    return tt_controller_new(&declaration);
}
