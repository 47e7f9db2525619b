/* tuttictl cluster plan lists the work that waits while a restored cluster is paused. tuttictl
 * cluster resume shows the same plan, asks for confirmation and ends the pause.
 *
 * The plan consists of the open effects, the objects whose controllers are suspended and the pods
 * that nodes report as orphaned. If any of them cannot be listed, both commands fail, because a
 * partial plan could hide a deletion. resume_stacks.c adds the plans of Stacks.
 * The resume also fails while a GitRepository is not synced or a change is withheld from a site,
 * unless that is allowed (ADR 0645). */
#include <stdio.h>
#include <unistd.h>

#include "ctl/cluster/resume_stacks.h"
#include "ctl/common/listing.h"
#include "ctl/common/output.h"
#include "ctl/common/resources.h"
#include "ctl/common/table.h"
#include "lib/json/json.h"
#include "model/kinds/site/placed.h"
#include "model/kinds/workloads/node_pressure.h"
#include "model/object/condition.h"
#include "model/object/placeholder.h"
#include "model/object/ready.h"
#include "model/object/ready_text.h"
#include "model/stack/inventory.h"

enum { TEXT_SIZE_MAX = 256 << 20, PATH_SIZE_MAX = 4096 };

enum section {
    EFFECTS,
    DELETIONS,
    CHANGES,
    REPAIRS,
    EXECUTIONS,
    TASKS,
    DELIVERIES,
    WITHHELD,
    ORPHANS,
    REPOSITORIES,
    ROLLOUTS,
    OTHERS,
    STACK_CHANGES,
    ROLLBACKS,
    UNPLANNED,
    SECTION_COUNT
};
static const struct {
    const char *title;
    const char *noun; /* for the summary */
} sections[SECTION_COUNT] = {
    [EFFECTS] = {"External calls that were in progress at the backup, and may be repeated",
                 "calls"},
    [DELETIONS] = {"Objects that are deleted or replaced, along with what they manage",
                   "deletions"},
    [CHANGES] = {"External resources that are created or updated", "changes"},
    [REPAIRS] = {"External resources that are reverted or recreated if they differ from their spec",
                 "drift checks"},
    [EXECUTIONS] = {"Executions that repeat their steps since the backup, or handle a timeout",
                    "executions"},
    [TASKS] = {"Tasks that were claimed at the backup, which run again or wait for their worker",
               "claimed tasks"},
    [DELIVERIES] = {"Objects that sites overwrite with the hub's version", "deliveries"},
    [WITHHELD] = {"Changes that are withheld from sites, which first apply an earlier version",
                  "withheld from sites"},
    [ORPHANS] = {"Nodes that remove pods that are not in the backup, with their ephemeral data",
                 "nodes with orphaned pods"},
    [REPOSITORIES] = {"GitRepositories that are not synced, and would apply an outdated commit",
                      "unsynced repositories"},
    [ROLLOUTS] = {"GitRepositories that are synced, but whose objects may still be outdated",
                  "unready repositories"},
    [OTHERS] = {"Other objects that act again", "other objects"},
    [STACK_CHANGES] = {"Objects that Stacks create, update or release", "changes by Stacks"},
    [ROLLBACKS] = {"Stacks whose update has failed", "rollbacks"},
    [UNPLANNED] = {"WARNING: changes that cannot be planned, and may include deletions",
                   "not planned"},
};

/* The kinds in the section OTHERS, which act again on the state of the backup. */
static const struct {
    const char *group, *kind, *action;
} others[] = {
    {"batch", "CronJob", "starts the latest Job that was due since the backup"},
    {"cost.tutti.dev", "Budget",
     "may stop its targets: resources that were stopped or deleted after the backup are still "
     "charged"},
    {"cost.tutti.dev", "IdlePolicy", "stops or deletes idle resources, if configured to"},
    {"cost.tutti.dev", "Schedule", "stops and starts its external targets, if it has any"},
    {"delivery.tutti.dev", "GitRepository", "applies the newest commit"},
    {"events.tutti.dev", "ObjectSource", "publishes the changes made during the pause"},
    {"events.tutti.dev", "Subscription", "delivers events"},
    {"events.tutti.dev", "Topic", "deletes the events that are past their retention"},
    {"events.tutti.dev", "WorkflowSchedule", "starts the ticks that are due or missed"},
    {"infra.tutti.dev", "TerraformState",
     "lacks the runs since the backup; the next run creates their resources again"},
    {"secrets.tutti.dev", "CredentialClaim", "rotates its credential when due"},
    {"secrets.tutti.dev", "CredentialLease", "issues, renews or revokes its credential"},
};

struct plan {
    bool yes;                                /* --yes */
    bool allows_unsynced;                    /* --allow-unsynced */
    bool allows_withheld;                    /* --allow-withheld */
    struct ctl_table *tables[SECTION_COUNT]; /* owned; without headers */
    const struct ctl_resource *resource;     /* borrowed; the one being listed */
    size_t unsynced_count;                   /* rows in REPOSITORIES */
    size_t withheld_count;                   /* rows in WITHHELD */
    struct tt_str restore_id;                /* borrowed */
    struct tt_map *listed;                   /* owned; for ctl_resume_record */
};

static void add_row(struct ctl_table *table, struct tt_str ns, struct tt_str object,
                    struct tt_str detail)
{
    ctl_table_c(table, ""); /* indents the row */
    ctl_table_cell(table, ns.len > 0 ? ns : TT_STR("-"));
    ctl_table_cell(table, object);
    ctl_table_cell(table, detail);
}

static bool is_kind(const struct ctl_resource *resource, const char *group, const char *kind)
{
    return tt_str_eq_c(resource->group, group) && tt_str_eq_c(resource->kind, kind);
}

static bool is_execution(const struct ctl_resource *resource)
{
    return is_kind(resource, "workflow.tutti.dev", "Execution");
}

static bool is_task(const struct ctl_resource *resource)
{
    return is_kind(resource, "workflow.tutti.dev", "Task");
}

static bool is_running(yyjson_val *execution)
{
    struct tt_str phase = tt_json_get_str(execution, "status.phase");
    return phase.len == 0 || tt_str_eq_c(phase, "Running");
}

static bool is_delivery(const struct ctl_resource *resource)
{
    return is_kind(resource, "site.tutti.dev", "Delivery");
}

static bool is_placement(const struct ctl_resource *resource)
{
    return is_kind(resource, "site.tutti.dev", "Placement");
}

static bool is_storage(const struct ctl_resource *resource)
{
    return is_kind(resource, "", "PersistentVolume") ||
           is_kind(resource, "", "PersistentVolumeClaim");
}

/* Reports whether the object is a released volume whose deletion waits for the resume. */
static bool awaits_reclaim(yyjson_val *object)
{
    return tt_str_eq_c(tt_json_get_str(object, "status.phase"), "Pending") &&
           tt_str_eq_c(tt_json_get_str(object, "spec.persistentVolumeReclaimPolicy"), "Delete") &&
           tt_json_get_str(object, "spec.claimRef.uid").len > 0;
}

/* Returns what objects of a kind in `others` do after the resume, or NULL for any other kind. */
static const char *other_action(const struct ctl_resource *resource)
{
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        if (is_kind(resource, others[i].group, others[i].kind)) {
            return others[i].action;
        }
    }
    return NULL;
}

static bool may_replace(yyjson_val *object)
{
    return tt_str_eq_c(tt_json_get_str(object, "spec.replace"), "WhenNeeded");
}

/* Returns what the update of an unready infrastructure object can delete, or NULL. Only its
 * controller or provider can decide whether it does. */
static const char *possible_deletion(const struct ctl_resource *resource, yyjson_val *object)
{
    if (is_kind(resource, "infra.tutti.dev", "ServerPool")) {
        return yyjson_arr_size(tt_json_get(object, "status.members")) > 0
                   ? "deletes its surplus Servers and replaces the outdated ones"
                   : NULL;
    }
    return may_replace(object) ? "is replaced if it cannot be updated in place" : NULL;
}

/* Returns the section of an infrastructure object, or SECTION_COUNT if nothing waits for it. */
static enum section classify_external(const struct ctl_resource *resource, yyjson_val *object,
                                      char missing[TT_MISSING_SIZE])
{
    struct tt_str policy = tt_json_get_str(object, "spec.driftPolicy");
    if (is_kind(resource, "infra.tutti.dev", "Stack") ||
        is_kind(resource, "infra.tutti.dev", "Provider")) {
        return SECTION_COUNT; /* a Provider does nothing itself; for Stacks, see add_stacks */
    }
    if (!tt_object_is_ready(resource->group, resource->kind, object, missing)) {
        return possible_deletion(resource, object) != NULL ? UNPLANNED : CHANGES;
    }
    return tt_str_eq_c(policy, "Report") || tt_str_eq_c(policy, "Ignore") ? SECTION_COUNT : REPAIRS;
}

/* Returns the section of a GitRepository. Replaces *detail if its objects may be outdated. */
static enum section classify_repository(const struct plan *plan, yyjson_val *repository,
                                        struct tt_str *detail)
{
    yyjson_val *unready = tt_condition_with_status(repository, "Ready", "False");
    if (yyjson_is_true(tt_json_get(repository, "spec.suspend"))) {
        return SECTION_COUNT;
    }
    if (plan->restore_id.len == 0 ||
        !tt_str_starts(tt_json_get_str(repository, "status.lastHandledReconcileAt"),
                       plan->restore_id)) {
        *detail = TT_STR("not synced since the restore; run \"tuttictl sync\"");
        return REPOSITORIES;
    }
    if (tt_json_get_i64(repository, "status.observedGeneration", 0) !=
        tt_json_get_i64(repository, "metadata.generation", 0)) {
        *detail = TT_STR("changed since its last sync; run \"tuttictl sync\"");
        return REPOSITORIES;
    }
    if (unready == NULL) {
        return OTHERS;
    }
    *detail = tt_json_get_str(unready, "message");
    return !tt_str_eq_c(tt_json_get_str(unready, "reason"), "FetchFailed") &&
                   tt_str_eq(tt_json_get_str(repository, "status.fetchedCommit"),
                             tt_json_get_str(repository, "status.appliedCommit"))
               ? ROLLOUTS
               : REPOSITORIES;
}

/* Returns the section of a Delivery, and sets *ret_detail to what the site does with it. */
static enum section classify_delivery(yyjson_val *delivery, struct tt_str *ret_detail)
{
    struct tt_str kind = tt_json_get_str(delivery, "spec.object.kind");
    if (yyjson_is_true(tt_json_get(delivery, "spec.remove"))) {
        *ret_detail = TT_STR("the site deletes the object");
        return DELETIONS;
    }
    *ret_detail = tt_is_placeholder(delivery) ? TT_STR("unknown: cannot be decrypted")
                  : tt_str_eq_c(kind, "Stack")
                      ? TT_STR("apply; may delete the Stack's resources that this version lacks")
                  : tt_str_eq_c(kind, "Job")
                      ? TT_STR("apply; runs the Job again if the site's differs")
                      : TT_STR("apply");
    return DELIVERIES;
}

/* Returns WITHHELD if a Placement's Deliveries may lack its current objects, or else
 * SECTION_COUNT. The sites cannot report during the pause, so no wave or dependency completes. */
static enum section classify_placement(yyjson_val *placement, struct tt_str *ret_detail)
{
    yyjson_val *ready = tt_condition_find(placement, "Ready");
    struct tt_str reason = tt_json_get_str(ready, "reason");
    if (tt_json_get_i64(placement, "status.observedGeneration", 0) !=
        tt_json_get_i64(placement, "metadata.generation", 0)) {
        *ret_detail = TT_STR("its last change is not reconciled yet");
        return WITHHELD;
    }
    *ret_detail = tt_json_get_str(ready, "message");
    return tt_json_get_i64(placement, "status.withheld", 0) > 0 || tt_str_eq_c(reason, "Held") ||
                   tt_str_eq_c(reason, "Paused") || tt_str_eq_c(reason, "Blocked") ||
                   tt_str_eq_c(reason, "PlacementFailed")
               ? WITHHELD
               : SECTION_COUNT;
}

/* Returns the object's drift policy, the Stack that can override it, and why it is not ready. */
static char *describe_external(yyjson_val *object, const char missing[TT_MISSING_SIZE])
{
    struct tt_str policy = tt_json_get_str(object, "spec.driftPolicy");
    struct tt_str stack = tt_stack_mark(object);
    policy = policy.len > 0 ? policy : tt_json_get_str(object, "spec.server.driftPolicy");
    policy = policy.len > 0 ? policy : TT_STR("Repair");
    return tt_xasprintf("driftPolicy %.*s%s%s%.*s%s%s%.*s", TT_STR_ARG(policy),
                        may_replace(object) ? ", may be replaced" : "",
                        stack.len > 0 ? ", managed by Stack " : "", TT_STR_ARG(stack),
                        missing[0] != 0 ? "; " : "", missing,
                        TT_STR_ARG(tt_missing_rest(object, missing)));
}

static void add_object(struct plan *plan, yyjson_val *object)
{
    const struct ctl_resource *resource = plan->resource;
    const char *action = other_action(resource);
    char missing[TT_MISSING_SIZE] = "";
    TT_AUTO_FREE char *whole = NULL;
    struct tt_str detail;
    enum section section = DELETIONS;
    if (tt_json_get(object, "metadata.deletionTimestamp") != NULL) {
        detail = tt_json_get_str(object, "spec.deletionPolicy");
        /* Each object is listed once here. */
        (void)ctl_resume_record(plan->listed, "deletions", resource->kind,
                                yyjson_obj_get(object, "metadata"));
    } else if (is_storage(resource)) {
        section = awaits_reclaim(object) ? DELETIONS : SECTION_COUNT;
        whole = tt_xasprintf("the data of the claim %.*s/%.*s",
                             TT_STR_ARG(tt_json_get_str(object, "spec.claimRef.namespace")),
                             TT_STR_ARG(tt_json_get_str(object, "spec.claimRef.name")));
        detail = tt_str_c(whole);
    } else if (is_execution(resource)) {
        section = is_running(object) ? EXECUTIONS : SECTION_COUNT;
        detail = tt_json_get_str(object, "spec.stateMachine");
    } else if (is_delivery(resource)) {
        section = classify_delivery(object, &detail);
        ctl_resume_record_delivered(plan->listed, tt_json_get(object, "spec.object"));
    } else if (is_placement(resource)) {
        section = classify_placement(object, &detail);
    } else if (is_kind(resource, "delivery.tutti.dev", "GitRepository")) {
        detail = tt_str_c(action);
        section = classify_repository(plan, object, &detail);
    } else if (action != NULL) {
        long long lag = tt_json_get_i64(object, "status.lag", 0);
        section = yyjson_is_true(tt_json_get(object, "spec.suspend")) ? SECTION_COUNT : OTHERS;
        whole = lag > 0 ? tt_xasprintf("%s; %lld pending at the backup", action, lag) : NULL;
        detail = tt_str_c(whole != NULL ? whole : action);
    } else {
        section = classify_external(resource, object, missing);
        whole = describe_external(object, missing);
        detail = tt_str_c(section == UNPLANNED ? possible_deletion(resource, object) : whole);
    }
    if (section != SECTION_COUNT) {
        TT_AUTO_BUF struct tt_buf label;
        tt_buf_init(&label, PATH_SIZE_MAX);
        ctl_resource_label(resource, tt_json_get_str(object, "metadata.name"), &label);
        add_row(plan->tables[section], tt_json_get_str(object, "metadata.namespace"),
                tt_buf_view(&label), detail);
    }
}

/* Lists the members of an autoscaled pool that the backup does not record as having joined. */
static void add_joining_members(struct plan *plan, yyjson_val *pool)
{
    yyjson_val *member;
    size_t i, n;
    if (tt_json_get(pool, "spec.nodeAutoscaling") == NULL) {
        return;
    }
    yyjson_arr_foreach(tt_json_get(pool, "status.members"), i, n, member)
    {
        struct tt_str step = tt_json_get_str(member, "step");
        if (!yyjson_is_true(yyjson_obj_get(member, "served")) && !tt_str_eq_c(step, "Leaving") &&
            !tt_str_eq_c(step, "Stopping") && !tt_str_eq_c(step, "Stopped")) {
            TT_AUTO_FREE char *label =
                tt_xasprintf("server/%.*s", TT_STR_ARG(tt_json_get_str(member, "name")));
            add_row(plan->tables[OTHERS], tt_json_get_str(pool, "metadata.namespace"),
                    tt_str_c(label),
                    TT_STR("had not joined at the backup; the node autoscaler removes it unless it "
                           "joins"));
        }
    }
}

static void add_node(struct plan *plan, yyjson_val *node)
{
    yyjson_val *orphans = tt_condition_with_status(node, TT_NODE_ORPHANS_PRESENT, "True");
    if (orphans != NULL) {
        TT_AUTO_FREE char *label =
            tt_xasprintf("node/%.*s", TT_STR_ARG(tt_json_get_str(node, "metadata.name")));
        add_row(plan->tables[ORPHANS], TT_STR(""), tt_str_c(label),
                tt_json_get_str(orphans, "message"));
    }
}

/* Lists a Task whose result the cluster may have lost. Only the same worker can resume it. */
static void add_task(struct plan *plan, yyjson_val *task)
{
    if (tt_str_eq_c(tt_json_get_str(task, "status.phase"), "Running")) {
        TT_AUTO_FREE char *label =
            tt_xasprintf("task/%.*s", TT_STR_ARG(tt_json_get_str(task, "metadata.name")));
        add_row(plan->tables[TASKS], tt_json_get_str(task, "metadata.namespace"), tt_str_c(label),
                tt_json_get_str(task, "status.worker"));
    }
}

static int add_page(void *ctx, yyjson_val *root, struct tt_err *err)
{
    struct plan *plan = ctx;
    (void)err;
    yyjson_val *object;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(root, "items"), i, n, object)
    {
        if (is_kind(plan->resource, "", "Node")) {
            add_node(plan, object);
        } else if (is_task(plan->resource)) {
            add_task(plan, object);
        } else {
            add_object(plan, object);
        }
        if (is_kind(plan->resource, "infra.tutti.dev", "ServerPool")) {
            add_joining_members(plan, object);
        }
    }
    return TT_OK;
}

static int add_objects(struct plan *plan, struct ctl_session *session, struct tt_err *err)
{
    TT_AUTO(ctl_resources) resources = NULL;
    int r = ctl_resources_load(session, &resources, err);
    for (size_t i = 0; r == TT_OK && i < ctl_resources_count(resources); i++) {
        const struct ctl_resource *resource = ctl_resources_at(resources, i);
        if (!resource->has_drift && !is_execution(resource) && !is_delivery(resource) &&
            !is_placement(resource) && !is_storage(resource) && !is_kind(resource, "", "Node") &&
            !is_task(resource) && other_action(resource) == NULL) {
            continue;
        }
        TT_AUTO_BUF struct tt_buf path;
        tt_buf_init(&path, PATH_SIZE_MAX);
        ctl_resource_path(resource, TT_STR(""), TT_STR(""), &path);
        plan->resource = resource;
        tt_buf_char(&path, '?');
        const struct ctl_listing listing = {
            .path = tt_buf_view(&path), .page = add_page, .ctx = plan};
        r = ctl_list_pages(session, &listing, err);
    }
    return r;
}

struct placed_listing {
    struct ctl_table *table; /* borrowed */
    const char *plural;
};

static int add_placed_page(void *ctx, yyjson_val *root, struct tt_err *err)
{
    const struct placed_listing *listing = ctx;
    (void)err;
    yyjson_val *object;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(root, "items"), i, n, object)
    {
        struct tt_str ns = tt_json_get_str(object, "metadata.namespace");
        struct tt_str name = tt_json_get_str(object, "metadata.name");
        char delivery[TT_PLACED_NAME_SIZE];
        if (tt_is_placed(object)) {
            tt_delivery_name(ns, listing->plural, name, delivery);
            TT_AUTO_FREE char *label = tt_xasprintf("%s/%.*s", listing->plural, TT_STR_ARG(name));
            bool may_rerun = strcmp(listing->plural, "jobs") == 0 &&
                             !tt_condition_is_true(object, "Complete") &&
                             !tt_condition_is_true(object, "Failed");
            TT_AUTO_FREE char *detail = tt_xasprintf(
                "%sfollows the hub's Delivery %s; is orphaned without it",
                may_rerun ? "is unfinished and can run again, even during the pause; " : "",
                delivery);
            add_row(listing->table, ns, tt_str_c(label), tt_str_c(detail));
        }
    }
    return TT_OK;
}

/* Lists the site agent and the objects that a hub has placed, if this cluster is a site. */
static int add_site(struct plan *plan, struct ctl_session *session, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = ctl_get(session, TT_STR("/api/v1/namespaces/tutti-site"), &response, err);
    if (r == TT_OK) {
        add_row(
            plan->tables[OTHERS], TT_STR("tutti-site"), TT_STR("site agent"),
            TT_STR("applies the hub's Deliveries; Jobs that completed after the backup run again"));
    } else if (response.status == 404) {
        tt_err_init(err);
        r = TT_OK;
    }
    for (size_t i = 0; r == TT_OK && i < TT_PLACED_COUNT; i++) {
        const struct tt_placed *kind = &tt_placed[i];
        struct placed_listing placed = {plan->tables[OTHERS], kind->plural};
        TT_AUTO_FREE char *path =
            tt_xasprintf("/%s/%s/%s?labelSelector=site.tutti.dev%%2Fdelivered&",
                         kind->group[0] != '\0' ? "apis" : "api", kind->api_version, kind->plural);
        const struct ctl_listing listing = {
            .path = tt_str_c(path), .page = add_placed_page, .ctx = &placed};
        r = ctl_list_pages(session, &listing, err);
    }
    return r;
}

static int add_effects(struct plan *plan, struct ctl_session *session, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = ctl_get(session, TT_STR("/tutti/v1/cluster/effects"), &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc), *effect;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(root, "items"), i, n, effect)
    {
        struct tt_str name = tt_json_get_str(effect, "key"), ns = TT_STR("");
        if (tt_str_find(name, '/') >= 0) {
            (void)tt_str_cut(&name, '/', &ns); /* the separator exists */
        }
        TT_AUTO_FREE char *label = tt_xasprintf(
            "%.*s/%.*s", TT_STR_ARG(tt_json_get_str(effect, "controller")), TT_STR_ARG(name));
        add_row(plan->tables[EFFECTS], ns, tt_str_c(label), tt_json_get_str(effect, "class"));
    }
    int64_t remaining = tt_json_get_i64(root, "remainingItemCount", 0);
    if (remaining > 0) {
        ctl_print("%lld further external calls are not listed.\n", (long long)remaining);
    }
    return TT_OK;
}

static int add_stacks(struct plan *plan, struct ctl_session *session, struct tt_err *err)
{
    struct ctl_resume_stacks stacks = {.session = session,
                                       .deletions = plan->tables[DELETIONS],
                                       .changes = plan->tables[STACK_CHANGES],
                                       .rollbacks = plan->tables[ROLLBACKS],
                                       .unplanned = plan->tables[UNPLANNED],
                                       .withheld = plan->tables[WITHHELD],
                                       .listed = plan->listed};
    return ctl_resume_add_stacks(&stacks, err);
}

static void print_sections(struct plan *plan)
{
    TT_AUTO_BUF struct tt_buf text;
    TT_AUTO_BUF struct tt_buf summary;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_buf_init(&summary, PATH_SIZE_MAX);
    for (size_t i = 0; i < SECTION_COUNT; i++) {
        size_t count = ctl_table_row_count(plan->tables[i]);
        tt_buf_printf(&summary, "%s %zu %s", i == 0 ? "\nPlan:" : ",", count, sections[i].noun);
        if (count > 0) {
            tt_buf_printf(&text, "\n%s:\n", sections[i].title);
            ctl_table_write(plan->tables[i], &text);
            ctl_print_buf(&text);
            tt_buf_reset(&text);
        }
    }
    ctl_print(
        "\nThe plan cannot list machines and other external resources that were created after the\n"
        "backup. They still exist, and a Stack, a ServerPool or the node autoscaler that needs\n"
        "them creates duplicates. Import or delete them first (docs/ops/backup.md).\n");
    tt_buf_c(&summary, ".\n");
    ctl_print_buf(&summary);
}

/* Prints the plan. Returns CTL_CHANGES if the cluster is paused, and TT_OK if it is not. */
static int run_plan(const struct ctl_args *args, struct tt_err *err)
{
    struct plan *plan = args->state;
    CTL_AUTO_RESPONSE struct ctl_response pause = {0};
    int r = ctl_get(args->session, TT_STR("/tutti/v1/cluster/pause"), &pause, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(pause.doc);
    if (yyjson_obj_size(root) == 0) {
        ctl_print("the cluster is not paused\n");
        return TT_OK;
    }
    plan->restore_id = tt_json_get_str(root, "restoreID");
    ctl_print("The cluster is paused after the restore of a backup from %.*s.\n",
              TT_STR_ARG(tt_json_get_str(root, "backupTime")));
    for (size_t i = 0; i < SECTION_COUNT; i++) {
        plan->tables[i] = ctl_table_new(4);
    }
    plan->listed = tt_map_new(CTL_TABLE_ROWS_MAX, NULL);
    r = add_effects(plan, args->session, err);
    if (r == TT_OK) {
        r = add_objects(plan, args->session, err);
    }
    r = r == TT_OK ? add_stacks(plan, args->session, err) : r;
    tt_map_free(TT_TAKE(plan->listed));
    if (r == TT_OK) {
        r = add_site(plan, args->session, err);
    }
    if (r == TT_OK) {
        plan->unsynced_count = ctl_table_row_count(plan->tables[REPOSITORIES]);
        plan->withheld_count = ctl_table_row_count(plan->tables[WITHHELD]);
        print_sections(plan);
    }
    for (size_t i = 0; i < SECTION_COUNT; i++) {
        ctl_table_free(plan->tables[i]);
    }
    return r == TT_OK ? CTL_CHANGES : r;
}

static bool confirm(void)
{
    char answer[16] = "";
    if (isatty(STDIN_FILENO) != 1) {
        return false;
    }
    (void)fflush(stdout); /* ctl_output_end reports a failure */
    (void)fprintf(stderr, "Do you want to resume the cluster? [y/N] ");
    struct tt_str word = tt_str_trim(tt_str_c(fgets(answer, sizeof answer, stdin)));
    return tt_str_eq_nocase(word, TT_STR("y")) || tt_str_eq_nocase(word, TT_STR("yes"));
}

static int run_resume(const struct ctl_args *args, struct tt_err *err)
{
    const struct plan *plan = args->state;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    const struct ctl_request request = {.method = "POST",
                                        .path = TT_STR("/tutti/v1/cluster/resume")};
    int r = run_plan(args, err);
    if (r != CTL_CHANGES) {
        return r;
    }
    if (plan->unsynced_count > 0 && !plan->allows_unsynced) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the cluster remains paused: run \"tuttictl sync\" for each GitRepository "
                       "that is not synced, or pass --allow-unsynced to apply its outdated commit");
    }
    if (plan->withheld_count > 0 && !plan->allows_withheld) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "the cluster remains paused: release the changes that are withheld from sites "
            "(docs/ops/backup.md#sites), or pass --allow-withheld to roll sites back first");
    }
    if (!plan->yes && !confirm()) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the cluster remains paused: confirm the plan at the prompt, or pass --yes");
    }
    r = ctl_send_json(args->session, &request, &response, err);
    if (r == TT_OK) {
        ctl_print("the cluster has resumed\n");
    }
    return r;
}

static const struct ctl_option resume_options[] = {
    CTL_OPTION(struct plan, yes, "yes", 'y', NULL, "Resume without asking for confirmation"),
    CTL_OPTION(struct plan, allows_unsynced, "allow-unsynced", 0, NULL,
               "Resume even if GitRepositories are not synced"),
    CTL_OPTION(struct plan, allows_withheld, "allow-withheld", 0, NULL,
               "Resume even if changes are withheld from sites"),
    {.name = NULL},
};

const struct ctl_command ctl_resume_commands[] = {
    {
        .name = "cluster plan",
        .usage = "",
        .summary = "Show what a restored cluster will do when it resumes.",
        .help =
            "A restored cluster starts with external effects, executions and site deliveries\n"
            "paused. Correct or delete the listed objects, then run \"tuttictl cluster resume\".\n"
            "Exit codes: 0 the cluster is not paused; 2 it is paused.\n\n"
            "Examples:\n"
            "  tuttictl cluster plan",
        .state = CTL_ZERO_STATE(struct plan),
        .needs_session = true,
        .run = run_plan,
    },
    {
        .name = "cluster resume",
        .usage = "[--yes] [--allow-unsynced] [--allow-withheld]",
        .summary = "End the pause that follows a restore.",
        .help = "Shows the output of \"tuttictl cluster plan\" and asks for confirmation. Only\n"
                "another restore pauses the cluster again. See docs/ops/backup.md.\n\n"
                "Examples:\n"
                "  tuttictl cluster resume\n"
                "  tuttictl cluster resume --yes",
        .options = resume_options,
        .state = CTL_ZERO_STATE(struct plan),
        .needs_session = true,
        .run = run_resume,
    },
    {.name = NULL},
};
