/* Stops and starts what the `aws` and `providerField` targets of a Schedule
 * select, and lists it in the Schedule's status.instances.
 *
 *   aws:           list → compare with the state desired now → start or stop → list ...
 *   providerField: list the objects → publish the field's value, which their controller applies
 *
 * The desired state is the arbiter's result for the Schedule's own bound and the instance's
 * ScalingBounds (instances_bounds.c).
 *
 * Every pass compares states, so a missed boundary, a rejected request and a start by AWS itself
 * are all corrected by the next poll. Databases start before EC2 instances and stop after them.
 *
 * Failure: while AWS does not respond, the last list stays in the status and nothing changes. */
#include "reconciler/cost/instances.h"

#include "lib/json/build.h"
#include "model/cost/instances.h"
#include "model/cost/scaling.h"
#include "model/object/selector.h"
#include "reconciler/cost/bounds.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/effects/effect.h"
#include "store/pause.h"

enum {
    POLL_MS = 30000,
    CHANGING_POLL_MS = 3000,
    TIMEOUT_MS = 300000,
    MACHINE_START_S = 120, /* until one was measured */
    DATABASE_START_S = 600,
    SCANNED_SIZE_MAX = 64 << 20, /* by the targets of one pass; the last may exceed it */
};
#define RUNNING TT_SCALING_RUNNING
#define STOPPED TT_SCALING_STOPPED

struct instance {
    struct tt_str kind, name, region, type, state; /* observed */
    struct tt_str wake_until, unsupported, error;  /* observed; may be empty */
    yyjson_val *known;                             /* its entry in the last status, or NULL */
    struct instance_decision decision;
    bool should_run;
    bool is_shared;       /* another Schedule needs it now */
    int64_t start_s;      /* its measured start time; 0: unknown */
    uint64_t starting_ms; /* when the current start was first requested; 0: none */
    uint64_t needed_ms;   /* the opening for which it was started early; 0: none */
};
struct fleet {
    struct tt_pass *pass; /* borrowed */
    const struct instances_input *input;
    const struct tt_view *view; /* the Schedule */
    yyjson_mut_doc *doc;
    bool is_waiting;         /* for a response from AWS */
    yyjson_mut_val *entries; /* the new status.instances */
    struct tt_str problem;   /* the first one, for the condition */
    struct tt_str owner;     /* "Schedule/NAME" */
    struct instance_bounds bounds;
    uint64_t scanned_before; /* pass->scanned_size before the first target */
    /* The current target. */
    int64_t index;
    yyjson_val *target;
    struct tt_str resource; /* the plural of a providerField's kind */
    const struct tt_label_selector *selector;
    struct instance *list; /* room for TT_INSTANCES_MAX */
    size_t count;
};

static uint64_t time_of(struct tt_str text)
{
    uint64_t ms;
    return tt_time_parse(text, &ms) ? ms : 0;
}

static void add_problem(struct fleet *fleet, struct tt_str what, struct tt_str why)
{
    const char *text =
        tt_arena_printf(fleet->pass->arena, "%.*s: %.*s", TT_STR_ARG(what), TT_STR_ARG(why));
    if (fleet->problem.len == 0 && text != NULL) {
        fleet->problem = tt_str_c(text);
    }
}

static bool is_in(const struct instance *instance, const char *state)
{
    return tt_str_eq_c(instance->state, state);
}

static bool is_database(const struct instance *instance)
{
    return tt_str_eq_c(instance->kind, TT_INSTANCE_RDS);
}

/* Returns the entry for the instance in the status of `schedule`, or NULL. */
static yyjson_val *find_entry(const struct tt_view *schedule, const struct instance *instance)
{
    yyjson_val *entry;
    size_t i, count;
    yyjson_arr_foreach(tt_json_get(schedule->root, "status.instances"), i, count, entry)
    {
        if (tt_str_eq(tt_json_get_str(entry, "name"), instance->name) &&
            tt_str_eq(tt_json_get_str(entry, "kind"), instance->kind) &&
            tt_str_eq(tt_json_get_str(entry, "region"), instance->region)) {
            return entry;
        }
    }
    return NULL;
}

/* Reports whether the Schedule can list another instance, and records a problem if not. */
static bool has_room(struct fleet *fleet)
{
    if (yyjson_mut_arr_size(fleet->entries) + fleet->count < TT_INSTANCES_MAX) {
        return true;
    }
    add_problem(fleet, TT_STR("some instances are not scheduled"),
                bounds_text(fleet->pass, "a Schedule selects at most %d", TT_INSTANCES_MAX));
    return false;
}

/* Reports whether an earlier target has selected the instance. */
static bool is_listed(const struct fleet *fleet, const struct instance *instance)
{
    yyjson_mut_val *entry;
    size_t i, count;
    yyjson_mut_arr_foreach(fleet->entries, i, count, entry)
    {
        if (tt_str_eq(tt_json_mut_get_str(entry, "name"), instance->name) &&
            tt_str_eq(tt_json_mut_get_str(entry, "kind"), instance->kind) &&
            tt_str_eq(tt_json_mut_get_str(entry, "region"), instance->region)) {
            return true;
        }
    }
    return false;
}

/* ---- the desired state ---- */

/* Loads the instance's history, and measures a start that has just ended. One slow start, such as
 * one that waited for capacity, makes the following ones begin earlier. */
static void measure(const struct fleet *fleet, struct instance *instance)
{
    uint64_t now_ms = fleet->pass->now_ms;
    instance->known = find_entry(fleet->view, instance);
    instance->start_s = tt_json_get_i64(instance->known, "startSeconds", 0);
    instance->starting_ms = time_of(tt_json_get_str(instance->known, "startRequestTime"));
    if (instance->starting_ms > 0 && is_in(instance, RUNNING)) {
        int64_t seconds = ((int64_t)now_ms - (int64_t)instance->starting_ms) / 1000 + 1;
        seconds = seconds < TT_SCALING_START_S_MAX ? seconds : TT_SCALING_START_S_MAX;
        instance->start_s =
            seconds > instance->start_s ? seconds : (3 * instance->start_s + seconds) / 4;
        instance->starting_ms = 0;
    }
}

static uint64_t lead_ms(const struct instance *instance)
{
    int64_t usual_s = is_database(instance) ? DATABASE_START_S : MACHINE_START_S;
    return (uint64_t)(instance->start_s > 0 ? instance->start_s : usual_s) * 1200 +
           CHANGING_POLL_MS;
}

/* Returns the Schedule's own bound on the instance. `ahead_ms` is how long before a window the
 * instance starts. */
static struct tt_scaling_bound own_bound(const struct fleet *fleet, struct instance *instance,
                                         uint64_t ahead_ms)
{
    const struct instances_input *window = fleet->input;
    uint64_t now_ms = fleet->pass->now_ms;
    bool starts = tt_str_eq_c(tt_view_str(fleet->view, "spec.start"), "OnSchedule"), runs = false;
    struct tt_str reason = window->reason;
    if (window->is_open) {
        runs = starts || is_in(instance, RUNNING) || is_in(instance, TT_SCALING_STARTING);
        reason = runs ? reason : TT_STR("the Schedule does not start it; use \"tuttictl wake\"");
    } else if (starts && window->change_ms > 0) {
        /* An instance that started faster than expected keeps running. */
        runs = now_ms + ahead_ms >= window->change_ms ||
               time_of(tt_json_get_str(instance->known, "windowTime")) == window->change_ms;
        reason = runs ? TT_STR("started early, to be ready when the window opens") : reason;
        instance->needed_ms = runs ? window->change_ms : 0;
        tt_pass_requeue_after(fleet->pass, runs ? 0 : window->change_ms - ahead_ms - now_ms);
    }
    return (struct tt_scaling_bound){.owner = fleet->owner,
                                     .reason = reason,
                                     .source = TT_SOURCE_SCHEDULE,
                                     .max = runs ? TT_SCALING_UNBOUNDED : 0};
}

static struct tt_str secret_of(const struct fleet *fleet)
{
    return tt_json_get_str(fleet->target, "aws.credentialsSecretRef.name");
}

/* Decides whether the instance should run now. */
static void decide(const struct fleet *fleet, struct instance *instance, uint64_t ahead_ms)
{
    const struct tt_instance_ref ref = {instance->kind, instance->name, instance->region,
                                        secret_of(fleet)};
    const struct tt_scaling_bound tag = {.name = TT_STR(TT_WAKE_UNTIL),
                                         .source = TT_SOURCE_OVERRIDE,
                                         .min = 1,
                                         .max = TT_SCALING_UNBOUNDED,
                                         .until_ms = time_of(instance->wake_until)};
    instances_add_bound(&instance->decision, own_bound(fleet, instance, ahead_ms));
    if (tag.until_ms > fleet->pass->now_ms) {
        instances_add_bound(&instance->decision, tag);
        tt_pass_requeue_after(fleet->pass, tag.until_ms - fleet->pass->now_ms);
    }
    instance->should_run = instances_resolve(&fleet->bounds, &ref, &instance->decision);
}

static void decide_all(struct fleet *fleet)
{
    uint64_t machines_ms = 0;
    for (struct instance *one = fleet->list; one < fleet->list + fleet->count; one++) {
        measure(fleet, one);
        machines_ms = !is_database(one) && lead_ms(one) > machines_ms ? lead_ms(one) : machines_ms;
    }
    for (struct instance *one = fleet->list; one < fleet->list + fleet->count; one++) {
        decide(fleet, one, lead_ms(one) + (is_database(one) ? machines_ms : 0));
    }
}

/* ---- status ---- */

static bool add_entry(struct fleet *fleet, const struct instance *instance)
{
    yyjson_val *field = yyjson_obj_get(fleet->target, "providerField");
    struct tt_str message = instance->error.len > 0 ? instance->error : instance->unsupported;
    bool is_new = !tt_str_eq(tt_json_get_str(instance->known, "state"), instance->state);
    if (message.len > 0) {
        add_problem(fleet, instance->name, message);
    }
    if (message.len > 0 && !tt_str_eq(message, tt_json_get_str(instance->known, "message"))) {
        tt_pass_event(fleet->pass, fleet->view, TT_EVENT_WARNING,
                      instance->should_run ? "StartFailed" : "StopFailed", "%.*s %.*s: %.*s",
                      TT_STR_ARG(instance->kind), TT_STR_ARG(instance->name), TT_STR_ARG(message));
    }
    return yyjson_mut_arr_append(
        fleet->entries,
        TT_JSON_BUILD(
            fleet->doc,
            "{target: %, kind: %, resource: %?, name: %, region: %?, secretName: %?, type: %?,"
            " bounds: %, desiredState: %, state: %,"
            " since: %, path: %?, value: %?, startSeconds: %?, startRequestTime: %?,"
            " windowTime: %?, message: %?}",
            TT_IN(fleet->index), TT_IN(instance->kind),
            TT_IN(field != NULL ? fleet->resource : TT_STR("")), TT_IN(instance->name),
            TT_IN(instance->region), TT_IN(secret_of(fleet)), TT_IN(instance->type),
            TT_IN(bounds_build_resolved(fleet->pass, fleet->doc, instance->decision.bounds,
                                        instance->decision.count)),
            TT_IN(tt_str_c(instance->should_run ? RUNNING : STOPPED)), TT_IN(instance->state),
            TT_IN(is_new ? bounds_time(fleet->pass, fleet->pass->now_ms)
                         : tt_json_get_str(instance->known, "since")),
            TT_IN(tt_json_get_str(field, "path")),
            TT_IN(instance->unsupported.len > 0
                      ? NULL
                      : yyjson_obj_get(field, instance->should_run ? "running" : "stopped")),
            TT_IN(instance->start_s),
            TT_IN(bounds_time(fleet->pass, instance->should_run ? instance->starting_ms : 0)),
            TT_IN(bounds_time(fleet->pass, instance->needed_ms)), TT_IN(message)));
}

static int add_entries(struct fleet *fleet, struct tt_err *err)
{
    for (size_t i = 0; i < fleet->count; i++) {
        if (!add_entry(fleet, &fleet->list[i])) {
            return TT_TOO_LARGE(err, "the schedule status");
        }
    }
    return TT_OK;
}

/* Copies the current target's entries from the last status. */
static int keep_entries(struct fleet *fleet, struct tt_err *err)
{
    bool is_aws = yyjson_obj_get(fleet->target, "aws") != NULL;
    yyjson_val *entry;
    size_t i, count;
    yyjson_arr_foreach(tt_json_get(fleet->view->root, "status.instances"), i, count, entry)
    {
        const struct instance instance = {.kind = tt_json_get_str(entry, "kind"),
                                          .name = tt_json_get_str(entry, "name"),
                                          .region = tt_json_get_str(entry, "region")};
        if (tt_json_get_i64(entry, "target", 0) != fleet->index ||
            (instance.region.len > 0) != is_aws || is_listed(fleet, &instance)) {
            continue;
        }
        if (tt_json_get_str(entry, "message").len > 0) {
            add_problem(fleet, tt_json_get_str(entry, "name"), tt_json_get_str(entry, "message"));
        }
        if (!yyjson_mut_arr_append(fleet->entries, yyjson_val_mut_copy(fleet->doc, entry))) {
            return TT_TOO_LARGE(err, "the schedule status");
        }
    }
    return TT_OK;
}

/* ---- aws ---- */

/* Marks the instances that another Schedule needs now. */
static int note_overlap(void *ctx, const struct tt_view *other, struct tt_err *err)
{
    struct fleet *fleet = ctx;
    (void)err;
    for (size_t i = 0; !tt_str_eq(other->ref.name, fleet->view->ref.name) && i < fleet->count;
         i++) {
        yyjson_val *entry = find_entry(other, &fleet->list[i]);
        fleet->list[i].is_shared |= tt_str_eq_c(tt_json_get_str(entry, "desiredState"), RUNNING);
    }
    return TT_OK;
}

/* Reports whether the instance has to wait for those of the other service to start or to stop. One
 * that fails never holds up the others, and nothing waits to start once the window is open. */
static bool must_wait(const struct fleet *fleet, const struct instance *instance)
{
    bool is_start = instance->should_run;
    bool is_second =
        is_start ? !is_database(instance) && !fleet->input->is_open : is_database(instance);
    for (size_t i = 0; is_second && i < fleet->count; i++) {
        const struct instance *other = &fleet->list[i];
        if (is_database(other) != is_database(instance) && other->should_run == is_start &&
            !is_in(other, is_start ? RUNNING : STOPPED) && !other->is_shared &&
            other->error.len + other->unsupported.len == 0) {
            return true;
        }
    }
    return false;
}

/* Returns "start", "stop" or NULL. */
static const char *action_of(const struct fleet *fleet, const struct instance *instance)
{
    bool is_due = instance->should_run ? is_in(instance, STOPPED)
                                       : is_in(instance, RUNNING) && !instance->is_shared &&
                                             instance->unsupported.len == 0;
    return !is_due || must_wait(fleet, instance) ? NULL : instance->should_run ? "start" : "stop";
}

static void read_instances(struct fleet *fleet, yyjson_val *result)
{
    yyjson_val *item;
    size_t i, count;
    yyjson_arr_foreach(yyjson_obj_get(result, "instances"), i, count, item)
    {
        if (has_room(fleet)) {
            fleet->list[fleet->count] =
                (struct instance){.kind = tt_json_get_str(item, "kind"),
                                  .name = tt_json_get_str(item, "name"),
                                  .region = tt_json_get_str(fleet->target, "aws.region"),
                                  .type = tt_json_get_str(item, "type"),
                                  .state = tt_json_get_str(item, "state"),
                                  .wake_until = tt_json_get_str(item, "wakeUntil"),
                                  .unsupported = tt_json_get_str(item, "unsupported"),
                                  .error = tt_json_get_str(item, "error")};
            fleet->count += !is_listed(fleet, &fleet->list[fleet->count]);
        }
    }
}

/* Lists the actions that are due. Sets *ret_is_changing if an instance is starting or stopping. */
static yyjson_mut_val *plan(struct fleet *fleet, bool *ret_is_changing)
{
    yyjson_mut_doc *doc = fleet->doc;
    yyjson_mut_val *actions = yyjson_mut_arr(doc);
    for (struct instance *one = fleet->list; one < fleet->list + fleet->count; one++) {
        const char *action = action_of(fleet, one);
        *ret_is_changing |= !is_in(one, RUNNING) && !is_in(one, STOPPED);
        if (action != NULL && one->should_run && one->starting_ms == 0) {
            one->starting_ms = fleet->pass->now_ms;
        }
        if (action != NULL &&
            !yyjson_mut_arr_append(actions,
                                   TT_JSON_BUILD(doc, "{do: %, kind: %, name: %}", TT_IN(action),
                                                 TT_IN(one->kind), TT_IN(one->name)))) {
            return NULL;
        }
    }
    return actions;
}

static bool has_service(yyjson_val *aws, const char *service)
{
    yyjson_val *services = yyjson_obj_get(aws, "services"), *item;
    size_t i, count;
    yyjson_arr_foreach(services, i, count, item)
    {
        if (yyjson_equals_str(item, service)) {
            return true;
        }
    }
    return yyjson_arr_size(services) == 0;
}

/* Sends `actions` and lists the instances again: at once if the actions are new, and otherwise once
 * the last run is `poll_ms` old. */
static int poll_aws(struct fleet *fleet, const char *name, const struct tt_effect_row *last,
                    yyjson_mut_val *actions, uint64_t poll_ms, struct tt_err *err)
{
    yyjson_mut_doc *doc = fleet->doc;
    yyjson_val *aws = yyjson_obj_get(fleet->target, "aws");
    uint64_t age_ms = fleet->pass->now_ms - last->ended_ms; /* wraps if the clock was set back */
    bool is_new =
        yyjson_mut_arr_size(actions) > 0 &&
        !tt_json_equal(actions,
                       yyjson_val_mut_copy(doc, tt_json_get(last->request, "input.actions")));
    if (last->state == TT_EFFECT_DONE && age_ms < poll_ms && !is_new) {
        tt_pass_requeue_after(fleet->pass, poll_ms - age_ms);
        return TT_OK;
    }
    const struct tt_effect effect = {
        .name = name,
        .class = "aws",
        .timeout_ms = TIMEOUT_MS,
        .request = TT_JSON_BUILD(doc,
                                 "{do: %, target: %, region: %, secret: {namespace: %, name: %},"
                                 " input: {tags: %, ec2: %, rds: %, actions: %}}",
                                 TT_IN("power instances"), TT_IN(aws),
                                 TT_IN(tt_json_get_str(aws, "region")), TT_IN(fleet->view->ref.ns),
                                 TT_IN(tt_json_get_str(aws, "credentialsSecretRef.name")),
                                 TT_IN(yyjson_obj_get(aws, "tags")), TT_IN(has_service(aws, "EC2")),
                                 TT_IN(has_service(aws, "RDS")), TT_IN(actions))};
    return effect.request != NULL ? tt_effect_begin(fleet->pass, fleet->view, &effect, err)
                                  : TT_TOO_LARGE(err, "the schedule status");
}

static int sync_aws(struct fleet *fleet, struct tt_err *err)
{
    const struct tt_object_ref schedules = {TT_STR(TT_COST_GROUP), TT_STR("schedules"),
                                            fleet->view->ref.ns, TT_STR("")};
    const char *name = tt_arena_printf(fleet->pass->arena, "aws-%lld", (long long)fleet->index);
    struct tt_effect_row last;
    bool is_changing = false;
    int r = name != NULL ? tt_effect_get(fleet->pass, fleet->view, name, &last, err)
                         : TT_TOO_LARGE(err, "the schedule status");
    if (r != TT_OK) {
        return r;
    }
    /* A request recorded during the pause would be sent even after the Schedule is corrected. */
    if (last.state == TT_EFFECT_OPEN || tt_version_is_paused(fleet->pass->version)) {
        fleet->is_waiting = true;
        return keep_entries(fleet, err);
    }
    if (!tt_json_iequal(yyjson_obj_get(last.request, "target"),
                        tt_json_get(fleet->target, "aws"))) {
        last = (struct tt_effect_row){.state = TT_EFFECT_NONE};
        fleet->is_waiting = true;
    }
    if (last.code != TT_OK) {
        add_problem(fleet, tt_json_get_str(fleet->target, "aws.region"), last.message);
    }
    bool has_list = last.state == TT_EFFECT_DONE && last.code == TT_OK;
    read_instances(fleet, has_list ? last.result : NULL);
    decide_all(fleet);
    r = tt_pass_each(fleet->pass, &schedules, note_overlap, fleet, err);
    if (r == TT_OK) {
        yyjson_mut_val *actions = plan(fleet, &is_changing);
        r = poll_aws(fleet, name, &last, actions, is_changing ? CHANGING_POLL_MS : POLL_MS, err);
    }
    return r != TT_OK ? r : has_list ? add_entries(fleet, err) : keep_entries(fleet, err);
}

/* ---- providerField ---- */

/* Returns the power state of a provider's resource, given the value that was last published. */
static const char *field_state(const struct fleet *fleet, const struct tt_view *resource,
                               bool should_run)
{
    yyjson_val *field = yyjson_obj_get(fleet->target, "providerField");
    const char *path = yyjson_get_str(yyjson_obj_get(field, "path"));
    yyjson_val *actual = tt_json_get(tt_json_get(resource->root, "status.attributes"), path);
    bool is_off = tt_json_iequal(actual, yyjson_obj_get(field, "stopped"));
    return should_run ? (is_off ? TT_SCALING_STARTING : RUNNING)
                      : (is_off ? STOPPED : TT_SCALING_STOPPING);
}

/* Returns why the Schedule may not change the resource, or "". As for a change by hand, it must be
 * allowed to read the resource's Secrets, because an argument can decide where they are sent. */
static struct tt_str check_secrets(const struct fleet *fleet, const struct tt_view *resource)
{
    struct tt_identity *identity = fleet->input->identity;
    yyjson_val *item;
    size_t i, count;
    yyjson_arr_foreach(tt_json_get(resource->root, "spec.argumentSecrets"), i, count, item)
    {
        const struct tt_object_ref secret = {TT_STR(""), TT_STR("secrets"), resource->ref.ns,
                                             tt_json_get_str(item, "secret")};
        if (identity->is_restricted &&
            !admission_allows_verb(&identity->admission, "get", &secret)) {
            return bounds_text(fleet->pass, "the Schedule needs permission to get secrets/%.*s",
                               TT_STR_ARG(secret.name));
        }
    }
    return TT_STR("");
}

/* Lists a selected resource and decides its state. Keeps nothing of the parsed object, so that
 * large resources cannot make the pass fail. The name borrows from the stored key. */
static int read_resource(void *ctx, const struct tt_view *peeked, struct tt_err *err)
{
    struct fleet *fleet = ctx;
    (void)err; /* cannot fail */
    if ((fleet->selector != NULL &&
         !tt_label_selector_imatch(fleet->selector,
                                   tt_json_get(peeked->root, "metadata.labels"))) ||
        tt_view_is_deleting(peeked) || !has_room(fleet)) {
        return TT_OK;
    }
    struct instance *one = &fleet->list[fleet->count++];
    yyjson_val *annotations = tt_json_get(peeked->root, "metadata.annotations");
    *one =
        (struct instance){.kind = tt_json_get_str(fleet->target, "providerField.kind"),
                          .name = peeked->ref.name,
                          .wake_until = tt_json_str_of(yyjson_obj_get(annotations, TT_WAKE_UNTIL)),
                          .unsupported = check_secrets(fleet, peeked)};
    bool was_stopped =
        tt_str_eq_c(tt_json_get_str(find_entry(fleet->view, one), "desiredState"), STOPPED);
    one->state = tt_str_c(field_state(fleet, peeked, !was_stopped));
    measure(fleet, one);
    decide(fleet, one, lead_ms(one));
    one->wake_until = TT_STR(""); /* borrowed from the temporary view */
    one->state = tt_str_c(field_state(fleet, peeked, one->should_run || one->unsupported.len > 0));
    if (is_in(one, TT_SCALING_STARTING) && one->starting_ms == 0) {
        one->starting_ms = fleet->pass->now_ms;
    }
    return TT_OK;
}

static int sync_field(struct fleet *fleet, struct tt_err *err)
{
    struct tt_str name = tt_json_get_str(fleet->target, "providerField.kind");
    const struct tt_kind *kind =
        tt_kinds_kind(fleet->pass->kinds, TT_STR(TT_INSTANCE_PROVIDER_VERSION), name);
    if (kind == NULL) {
        add_problem(fleet, name, TT_STR("no Provider defines this kind"));
        return TT_OK;
    }
    const struct tt_object_ref all = {kind->group, kind->plural, fleet->view->ref.ns, TT_STR("")};
    yyjson_val *selector = yyjson_obj_get(fleet->target, "selector");
    fleet->resource = kind->plural;
    fleet->selector = NULL;
    int r = selector != NULL
                ? tt_label_selector_ifrom(fleet->pass->arena, selector, &fleet->selector, err)
                : TT_OK;
    if (r == TT_OK) {
        r = tt_pass_each(fleet->pass, &all, read_resource, fleet, err);
    }
    return r == TT_OK ? add_entries(fleet, err) : r;
}

/* ---- the pass ---- */

static int sync_target(struct fleet *fleet, struct tt_err *err)
{
    bool is_aws = yyjson_obj_get(fleet->target, "aws") != NULL;
    if (!is_aws && yyjson_obj_get(fleet->target, "providerField") == NULL) {
        return TT_OK;
    }
    if (fleet->list == NULL) {
        fleet->list = tt_arena_alloc(fleet->pass->arena, TT_INSTANCES_MAX * sizeof *fleet->list);
        fleet->owner = bounds_text(fleet->pass, "Schedule/%.*s", TT_STR_ARG(fleet->view->ref.name));
        int r = instances_load_bounds(fleet->pass, fleet->view->ref.ns, &fleet->bounds, err);
        if (r != TT_OK) {
            return r;
        }
        fleet->scanned_before = fleet->pass->scanned_size;
    }
    if (fleet->list == NULL) {
        return TT_TOO_LARGE(err, "the list of instances");
    }
    fleet->count = 0;
    if (fleet->pass->scanned_size - fleet->scanned_before > SCANNED_SIZE_MAX) {
        add_problem(fleet, bounds_text(fleet->pass, "spec.targets[%lld]", (long long)fleet->index),
                    TT_STR("the earlier targets read too many objects; use fewer targets"));
        /* A provider's resource stays stopped for as long as it has an entry. */
        return !is_aws && fleet->input->is_open ? TT_OK : keep_entries(fleet, err);
    }
    return is_aws ? sync_aws(fleet, err) : sync_field(fleet, err);
}

static bool set_status(const struct fleet *fleet, struct tt_object *object)
{
    const struct tt_condition failed = {"InstancesReady", "False", "Failed", fleet->problem};
    const struct tt_condition ready = {"InstancesReady", "True", "Scheduled",
                                       TT_STR("the instances follow the Schedule")};
    if (fleet->list == NULL && tt_object_condition(object, ready.type) == NULL) {
        return true;
    }
    /* While a request is in progress, the last failure may still hold. */
    return tt_json_set(fleet->doc, object->root, "status.instances", fleet->entries) &&
           ((fleet->is_waiting && fleet->problem.len == 0) ||
            tt_pass_set_condition(fleet->pass, fleet->view, object,
                                  fleet->problem.len > 0 ? &failed : &ready));
}

int instances_sync(const struct instances_input *input, struct tt_object *object,
                   struct tt_err *err)
{
    struct fleet fleet = {.input = input,
                          .pass = input->pass,
                          .view = input->schedule,
                          .doc = object->doc,
                          .entries = yyjson_mut_arr(object->doc)};
    yyjson_val *targets = tt_json_get(input->schedule->root, "spec.targets");
    size_t i, count;
    if (input->identity == NULL) {
        fleet.problem = TT_STR("the Schedule is not in effect; see its Ready condition");
        targets = NULL;
    }
    yyjson_arr_foreach(targets, i, count, fleet.target)
    {
        fleet.index = (int64_t)i;
        int r = sync_target(&fleet, err);
        if (r != TT_OK) {
            return r;
        }
    }
    return set_status(&fleet, object) ? TT_OK : TT_TOO_LARGE(err, "the schedule status");
}
