#include "reconciler/sites/tally.h"

#include "lib/json/build.h"
#include "reconciler/engine/deputy.h"

enum { REJECTION_SIZE_MAX = 4096, UNREACHABLE_MAX = 32, NAME_SIZE_MAX = 253 };

struct failure {
    struct tt_pass *pass; /* borrowed */
    const char *message;  /* in its arena */
};

struct tally *tally_begin(struct tt_arena *arena, size_t count)
{
    struct tally *tallies = tt_arena_alloc(arena, (count + 1) * sizeof *tallies);
    for (size_t i = 0; tallies != NULL && i < count; i++) {
        tallies[i] = (struct tally){.wave = SIZE_MAX};
    }
    return tallies;
}

static bool is_observed(const struct tt_view *delivery)
{
    return tt_view_i64(delivery, "status.observedGeneration", 0) ==
           tt_view_i64(delivery, "metadata.generation", 0);
}

/* Returns the ready replicas, clamped to the site's share because its report is untrusted.
 * Pods of the previous version count while an update waits for its turn. */
static int64_t ready_of(const struct tally_report *report)
{
    int64_t ready = tt_view_i64(report->delivery, "status.readyReplicas", 0);
    return ready < 0 ? 0 : ready < report->replicas ? ready : report->replicas;
}

/* Returns why the object is not up to date, or "". Old pods may be ready while new ones fail to
 * start. */
static struct tt_str lag_of(const struct tally_report *report, bool is_applied, bool is_settled)
{
    struct tt_str health = tt_view_str(report->delivery, "status.healthMessage");
    return !is_applied                           ? TT_STR("not applied yet")
           : ready_of(report) < report->replicas ? TT_STR("has pods that are not ready")
           : is_settled                          ? TT_STR("")
           : report->replicas > 0 ? TT_STR("has pods that are not updated and ready yet")
           : health.len > 0       ? tt_utf8_head(health, REJECTION_SIZE_MAX)
                                  : TT_STR("not ready");
}

static enum settled_state unconfirmed(const struct tally_report *report)
{
    return report->is_current ? SETTLED_SENT : SETTLED_NOT;
}

static void record_dynamic(struct tally *tally, struct tt_arena *arena,
                           const struct placement_binding *binding)
{
    if (binding->is_dynamic && tally->dynamic == NULL) {
        tally->dynamic = tt_arena_printf(arena,
                                         "the sites are up to date; the objects that %s/%.*s names "
                                         "at run time with .$ must exist at the sites",
                                         binding->resource, TT_STR_ARG(binding->name));
    }
}

/* Records the first rejection, or the lagging object that comes first in the rollout, because the
 * others may only be waiting for it. */
static void record_cause(struct tally *tally, struct tt_arena *arena,
                         const struct tally_report *report, struct tt_str why, bool is_rejection)
{
    const struct placement_binding *binding = report->binding;
    const char **message = is_rejection ? &tally->rejection : &tally->lagging;
    size_t order = 2 * binding->wave + (binding->wave > 0 && !report->is_current);
    if (*message != NULL && (is_rejection || order >= tally->lagging_order)) {
        return;
    }
    *message = tt_arena_printf(arena, "%.*s: %s/%.*s: %.*s", TT_STR_ARG(binding->site),
                               binding->resource, TT_STR_ARG(binding->name), TT_STR_ARG(why));
    tally->lagging_order = is_rejection ? tally->lagging_order : order;
}

enum settled_state tally_add(struct tally *tally, struct tt_arena *arena,
                             const struct tally_report *report)
{
    const struct placement_binding *binding = report->binding;
    const struct tt_view *delivery = report->delivery;
    bool is_confirmed = report->is_current && is_observed(delivery);
    bool is_applied = is_confirmed && tt_str_eq_c(tt_view_str(delivery, "status.state"), "Applied");
    bool is_settled = is_confirmed && yyjson_is_true(tt_json_get(delivery->root, "status.settled"));
    int64_t ready = ready_of(report);
    tally->objects++;
    tally->applied += is_applied;
    tally->replicas += report->replicas;
    tally->ready += ready;
    if (!is_settled && binding->wave < tally->wave) {
        tally->wave = binding->wave;
    }
    record_dynamic(tally, arena, binding);
    struct tt_str rejection = is_confirmed ? tt_view_str(delivery, "status.message") : TT_STR("");
    struct tt_str why = rejection.len > REJECTION_SIZE_MAX
                            ? TT_STR("rejected; see its Delivery for the reason")
                        : rejection.len > 0 ? rejection
                                            : lag_of(report, is_applied, is_settled);
    if (why.len > 0) {
        record_cause(tally, arena, report, why, rejection.len > 0);
    }
    return is_confirmed ? (is_settled && why.len == 0 ? SETTLED_DONE : SETTLED_NOT)
                        : unconfirmed(report);
}

void tally_add_absent(struct tally *tally, struct tt_arena *arena,
                      const struct placement_binding *binding, bool is_missing)
{
    const struct placement_binding *workload = binding->required_by;
    if (!is_missing || workload == NULL || tally->missing != NULL) {
        return;
    }
    const struct tt_placed *placed = tt_placed_resource(binding->group, binding->plural);
    tally->missing = tt_arena_printf(
        arena,
        "%s/%.*s needs %s/%.*s, which does not exist on the hub: create it, or add %s/%.*s to "
        "spec.skipDependencies if the sites provide it",
        workload->resource, TT_STR_ARG(workload->name), binding->resource,
        TT_STR_ARG(binding->name), placed->kind, TT_STR_ARG(binding->name));
}

void tally_add_collision(struct tally *tally, struct tt_arena *arena,
                         const struct placement_binding *binding)
{
    tally->objects++;
    tally->wave = binding->wave < tally->wave ? binding->wave : tally->wave;
    if (tally->rejection == NULL) {
        tally->rejection = tt_arena_printf(
            arena, "%.*s: %s/%.*s: another object has a Delivery of the same name: rename one",
            TT_STR_ARG(binding->site), binding->resource, TT_STR_ARG(binding->name));
    }
}

void tally_add_lost(struct tally *tally, struct tt_arena *arena, const struct tally_report *report)
{
    struct tt_str rejection = tt_view_str(report->delivery, "status.message");
    bool is_stranded = report->binding->is_stranded;
    *(is_stranded ? &tally->stranded : &tally->lost) = tt_arena_printf(
        arena, "%s the workloads of %.*s until it recovers%s%.*s",
        is_stranded ? "no site runs" : "other sites run", TT_STR_ARG(report->binding->site),
        rejection.len > 0 ? "; it reports: " : "",
        TT_STR_ARG(tt_utf8_head(rejection, REJECTION_SIZE_MAX)));
}

void tally_add_known(struct tally *tally, struct tt_arena *arena,
                     const struct placement_binding *binding, enum settled_state state)
{
    const struct tt_view none = {.item = NULL};
    const struct tally_report report = {.binding = binding, .delivery = &none};
    if (state == SETTLED_DONE) {
        tally->objects++;
        tally->applied++;
    } else {
        (void)tally_add(tally, arena, &report); /* the state is already cached */
    }
}

/* Records an unreachable site. Its heartbeat time does not change while it is unreachable, so the
 * status is written only once. */
static void add_unreachable(struct tally *tally, const struct tally_sites *sites,
                            const struct tt_view *site, bool is_lost)
{
    struct tt_str heartbeat = tt_view_str(site, "status.lastHeartbeatTime");
    if (heartbeat.len > 0 &&
        (tally->last_heartbeat.len == 0 || tt_str_cmp(heartbeat, tally->last_heartbeat) < 0)) {
        tally->last_heartbeat = heartbeat; /* timestamps of one format sort as text */
    }
    if (!is_lost) {
        tally->unreachable =
            tt_arena_printf(sites->arena, "%.*s is unreachable: showing its last reported state",
                            TT_STR_ARG(site->ref.name));
    }
    tally->unreachable_sites =
        tally->unreachable_sites != NULL ? tally->unreachable_sites : yyjson_mut_arr(sites->doc);
    if (yyjson_mut_arr_size(tally->unreachable_sites) < UNREACHABLE_MAX) {
        yyjson_mut_val *entry = TT_JSON_BUILD(sites->doc, "{name: %, lastHeartbeatTime: %?}",
                                              TT_IN(site->ref.name), TT_IN(heartbeat));
        /* Omitted if the arena is full. */
        (void)yyjson_mut_arr_append(tally->unreachable_sites, entry);
    }
}

static int by_name(const void *name, const void *site)
{
    return tt_str_cmp(*(const struct tt_str *)name, ((const struct tt_view *)site)->ref.name);
}

/* Finds a name in spec.siteNames that has no Site: a typo, or a site that has not joined yet. */
static void find_unknown(struct tally *tally, const struct tally_sites *sites,
                         yyjson_val *placement)
{
    yyjson_val *item;
    size_t index, count;
    yyjson_arr_foreach(tt_json_get(placement, "spec.siteNames"), index, count, item)
    {
        struct tt_str name = tt_json_str_of(item);
        if (tally->unknown == NULL &&
            (sites->count == 0 ||
             bsearch(&name, sites->views, sites->count, sizeof sites->views[0], by_name) == NULL)) {
            tally->unknown =
                tt_arena_printf(sites->arena, "spec.siteNames lists %.*s, but no such site exists",
                                TT_STR_ARG(tt_utf8_head(name, NAME_SIZE_MAX)));
        }
    }
}

int tally_count(struct tally *tally, const struct tally_sites *sites, yyjson_val *placement,
                struct tt_err *err)
{
    int r = TT_OK;
    find_unknown(tally, sites, placement);
    for (size_t i = 0; r == TT_OK && i < sites->count; i++) {
        const struct tt_view *site = &sites->views[i];
        uint64_t again_ms;
        bool is_selected = false;
        r = placement_selects_site(sites->arena, placement, site->root, &is_selected, err);
        tally->sites += is_selected;
        if (is_selected && !tt_view_condition_true(site, "Ready", NULL)) {
            add_unreachable(tally, sites, site,
                            unreachable_is_overdue(placement, site->root, sites->clock, &again_ms));
        }
    }
    /* The site selector may itself be the failure; it then selects no sites. */
    return r == TT_EBADREQUEST && tally->failure != NULL ? TT_OK : r;
}

/* Returns the Ready condition. Definite failures take precedence over an unknown state. */
static struct tt_condition ready_condition(const struct tally *tally, const char *held)
{
    if (tally->failure != NULL) {
        return (struct tt_condition){"Ready", "False", "PlacementFailed", tt_str_c(tally->failure)};
    }
    if (tally->paused != NULL) {
        return (struct tt_condition){"Ready", "False", TT_REASON_PAUSED, tt_str_c(tally->paused)};
    }
    if (held != NULL) {
        return (struct tt_condition){"Ready", "False", "Held", tt_str_c(held)};
    }
    if (tally->missing != NULL) {
        return (struct tt_condition){"Ready", "False", "DependencyMissing",
                                     tt_str_c(tally->missing)};
    }
    if (tally->rejection != NULL) {
        return (struct tt_condition){"Ready", "False", "Refused", tt_str_c(tally->rejection)};
    }
    if (tally->blocked != NULL) {
        return (struct tt_condition){"Ready", "False", "Blocked", tt_str_c(tally->blocked)};
    }
    if (tally->stranded != NULL) {
        return (struct tt_condition){"Ready", "False", "SiteLost", tt_str_c(tally->stranded)};
    }
    if (tally->halted != NULL) {
        return (struct tt_condition){"Ready", "False", "RolloutHalted", tt_str_c(tally->halted)};
    }
    if (tally->unknown != NULL) {
        return (struct tt_condition){"Ready", "False", "SiteNotFound", tt_str_c(tally->unknown)};
    }
    if (tally->has_no_site) {
        return (struct tt_condition){
            "Ready", "False", "SiteNotFound",
            TT_STR("spec.sites selects no site, so no site runs the objects")};
    }
    if (tally->unreachable != NULL) {
        return (struct tt_condition){"Ready", "Unknown", "SiteUnreachable",
                                     tt_str_c(tally->unreachable)};
    }
    if (tally->lagging != NULL) {
        return (struct tt_condition){"Ready", "False", "Placing", tt_str_c(tally->lagging)};
    }
    if (tally->lost != NULL) {
        return (struct tt_condition){"Ready", "True", "SiteLost", tt_str_c(tally->lost)};
    }
    return (struct tt_condition){"Ready", "True", "Placed",
                                 tally->dynamic != NULL ? tt_str_c(tally->dynamic)
                                                        : TT_STR("all sites are up to date")};
}

/* Extends the message of a condition by how to continue, if its cause blocks other sites. */
static void explain_wait(const struct tally *tally, struct tt_arena *arena,
                         struct tt_condition *ready)
{
    if (!tally->has_waiting_sites ||
        (ready->message.ptr != tally->lagging && ready->message.ptr != tally->rejection)) {
        return;
    }
    const char *message = tt_arena_printf(
        arena,
        "%.*s. Other sites wait for their wave. If this persists, revert or fix the "
        "change, repair the site, or edit spec.waves",
        TT_STR_ARG(ready->message));
    ready->message = message != NULL ? tt_str_c(message) : ready->message;
}

static int record_failure(void *ctx, const struct tt_view *placement, struct tt_err *err)
{
    const struct failure *failure = ctx;
    (void)err;
    tt_pass_event(failure->pass, placement, TT_EVENT_WARNING, "PlacementFailed", "%s",
                  failure->message);
    return TT_OK;
}

const char *tally_explain_failure(struct tt_pass *pass, int code, const struct tt_err *err)
{
    const struct tt_object_ref placements = {
        .group = TT_STR("site.tutti.dev"), .resource = TT_STR("placements"), .ns = pass->ns};
    struct tt_str cause = tt_str_c(tt_err_cause(err));
    const char *advice = ". Reduce the number or size of the namespace's objects of the kinds in "
                         "spec.kinds, or move some to another namespace";
    struct failure failure = {
        pass, tt_arena_printf(pass->arena, "changes to this namespace are not propagated: %.*s%s",
                              TT_STR_ARG(tt_utf8_head(cause, cause.len)),
                              code == TT_ETOOLARGE ? advice : "")};
    if (code == TT_ETOOLARGE && failure.message != NULL) {
        /* The Placements themselves may be too large to update. Events are best effort. */
        int r = tt_pass_each(pass, &placements, record_failure, &failure, NULL);
        (void)r;
    }
    return failure.message;
}

static bool set_withheld(struct tt_object *object, int64_t count)
{
    (void)tt_json_remove_path(object->root, "status.withheld"); /* may be absent */
    return count == 0 || tt_json_set(object->doc, object->root, "status.withheld",
                                     yyjson_mut_sint(object->doc, count));
}

int tally_update_status(const struct tally *tally, struct tt_pass *pass,
                        const struct tt_view *placement, const char *held, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(pass, placement, &object, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_condition ready = ready_condition(tally, held);
    explain_wait(tally, pass->arena, &ready);
    if (tally->tolerates_hold && strcmp(ready_condition(tally, NULL).status, "True") == 0) {
        ready.status = "True";
    }
    const struct {
        const char *path;
        int64_t value;
    } numbers[] = {
        {"status.observedGeneration", tt_view_i64(placement, "metadata.generation", 0)},
        {"status.sites", tally->sites},
        /* These are not counted after a failure. */
        {"status.objects", tally->objects},
        {"status.applied", tally->applied},
        {"status.replicas", tally->replicas},
        {"status.readyReplicas", tally->ready},
    };
    size_t count = tally->failure != NULL ? 2 : sizeof numbers / sizeof numbers[0];
    bool ok = tt_object_set_condition(&object, &ready, pass->now_ms, false) &&
              set_withheld(&object, tally->withheld);
    for (size_t i = 0; ok && i < count; i++) {
        ok = tt_json_set(object.doc, object.root, numbers[i].path,
                         yyjson_mut_sint(object.doc, numbers[i].value));
    }
    (void)tt_json_remove_path(object.root, "status.lastHeartbeatTime"); /* may be absent */
    (void)tt_json_remove_path(object.root, "status.unreachableSites");
    (void)tt_json_remove_path(object.root, "status.observedObjects");
    ok = ok &&
         (tally->observed == NULL || tt_json_set(object.doc, object.root, "status.observedObjects",
                                                 tt_json_copy(object.doc, tally->observed)));
    if (ok && tally->unreachable_sites != NULL) {
        ok = tt_json_set(object.doc, object.root, "status.unreachableSites",
                         tt_json_copy(object.doc, tally->unreachable_sites)) &&
             (tally->last_heartbeat.len == 0 ||
              tt_json_set_str(object.doc, object.root, "status.lastHeartbeatTime",
                              tally->last_heartbeat));
    }
    return ok ? tt_pass_update_status(pass, placement, &object, err)
              : TT_FAIL(err, TT_ETOOLARGE, "the Placement status exceeds the size limit");
}
