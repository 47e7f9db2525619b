/* For each Placement, in name order: select its sites → select the workloads that no earlier
 * Placement has claimed → choose the sites that run each → build each site's manifest (replicas,
 * then overrides) → expand it if it is a Stack. Dependencies are added last, so that an object that
 * is both selected and a dependency gets its overrides.
 *
 * When replicas do not divide evenly, a site that has an extra one keeps it; otherwise names
 * decide, so the result is deterministic. A lost site keeps its assignment, within the limits of
 * lost_share, while the others share all replicas. They scale back down when it returns.
 * With spec.count, the sites that were assigned first keep the workload: a substitute is released
 * and nothing else moves.
 *
 * A Placement claims the workloads that it selects. One with spec.siteNames claims them only at
 * those sites, which later Placements then skip.
 *
 * Failure: the decision takes Placements times workloads steps, and fails beyond STEPS_MAX, because
 * all namespaces share the thread. */
#include "reconciler/sites/placement_decide.h"

#include "base/intmath.h"
#include "model/kinds/core/quota_usage.h"
#include "model/kinds/storage/stateful.h"
#include "model/object/renames.h"
#include "model/object/selector.h"
#include "model/patch/strategic.h"
#include "reconciler/sites/dependencies.h"
#include "reconciler/sites/expand_stack.h"
#include "reconciler/sites/manifest.h"

/* A pod without a CPU request counts as a tenth of a core, as in the Kubernetes scheduler. CPU_MAX
 * exceeds any real capacity. */
#define CPU_DEFAULT (TT_QUANTITY_ONE / 10)
#define CPU_MAX     ((tt_i128)1 << 60)

enum {
    STEPS_MAX = 1 << 28, /* in string comparisons; about a second */
    PAIR_STEPS = 8,      /* for each Placement and workload */
    OWNER_STEPS = 4,
    SITE_STEPS = 64,
    LABEL_STEPS_MAX = 16,
    MERGE_STEPS = 2, /* for each comparison of a strategic merge */
};

/* A selected site and its assignment for one workload. */
struct candidate {
    struct placement_site_state state; /* zero unless it was requested */
    bool is_claimed;                   /* an earlier Placement has claimed it here */
    bool is_running;                   /* the site runs a share */
    bool may_retry;                    /* it rejects its share, and may accept a smaller one */
    size_t rank;                       /* its order among the running sites */
    int64_t replicas;                  /* assigned replicas */
};
struct decider {
    const struct placement_input *in; /* borrowed */
    struct binder binder;             /* the result so far */
    yyjson_val *placement;            /* the current Placement */
    size_t placement_index;
    yyjson_val **selected; /* its selected sites */
    size_t *waves;         /* by index of selected */
    size_t *site_indexes;  /* by index of selected: index in in->sites */
    tt_i128 *reserved;     /* by site: CPU of assigned pods not yet running */
    size_t selected_count;
    struct candidate *candidates; /* by index of selected, for the current workload */
    size_t running_count;         /* candidates that run a share */
    const struct tt_kind *kind;   /* of the current workload */
    const char *type;             /* its tt_placed_type */
    struct expansion expansion;   /* of the current workload, at the previous site */
    size_t work;                  /* the cost of all expansions */
    size_t steps;                 /* the cost of everything else */
    size_t label_count;           /* of all workloads */
    size_t metadata_steps;        /* to read the annotations and owners of all workloads */
    struct tt_err *err;           /* may be NULL */
};

static int charge(struct decider *decider, size_t steps)
{
    decider->steps += steps;
    return decider->steps <= STEPS_MAX
               ? TT_OK
               : TT_FAIL(decider->err, TT_EBADREQUEST,
                         "the namespace's Placements and objects are too many or too large to "
                         "match them with each other: split it, or simplify the Placements");
}

static struct tt_str name_of(yyjson_val *object)
{
    return tt_json_get_str(object, "metadata.name");
}

/* Determines whether the LabelSelector matches the object's labels. */
static int selects(struct tt_arena *arena, yyjson_val *selector, yyjson_val *object, bool *ret,
                   struct tt_err *err)
{
    const struct tt_label_selector *parsed = NULL;
    int r = tt_label_selector_ifrom(arena, selector, &parsed, err);
    if (r == TT_OK) {
        *ret = tt_label_selector_imatch(parsed, tt_json_get(object, "metadata.labels"));
    }
    return r;
}

/* The author was authorized for the names in spec.siteNames only
 * (api/admission/plugins/site/placement.c), so later label changes must not add sites. */
bool placement_allows_site(yyjson_val *placement, struct tt_str site_name)
{
    yyjson_val *names = tt_json_get(placement, "spec.siteNames"), *name;
    size_t index, count;
    yyjson_arr_foreach(names, index, count, name)
    {
        if (tt_str_eq(tt_json_str_of(name), site_name)) {
            return true;
        }
    }
    return yyjson_arr_size(names) == 0;
}

int placement_selects_site(struct tt_arena *arena, yyjson_val *placement, yyjson_val *site,
                           bool *ret_selects, struct tt_err *err)
{
    int r = selects(arena, tt_json_get(placement, "spec.sites"), site, ret_selects, err);
    if (r == TT_OK) {
        *ret_selects = *ret_selects && placement_allows_site(placement, name_of(site));
    }
    return r;
}

bool placement_has_local_replicas(yyjson_val *local)
{
    yyjson_val *field;
    size_t index, count;
    bool has = false;
    yyjson_arr_foreach(local, index, count, field)
    {
        has |= tt_str_eq_c(tt_json_str_of(field), "spec.replicas");
    }
    return has;
}

/* ---- manifests ---- */

/* Returns the desired replicas: the total if Divided, per site if Duplicated. */
static int64_t desired_replicas(const struct decider *decider, yyjson_val *workload)
{
    return tt_json_get_i64(decider->placement, "spec.replicas",
                           tt_json_get_i64(workload, "spec.replicas", 1));
}

static bool is_target(const struct decider *decider, yyjson_val *change, yyjson_val *workload)
{
    struct tt_str kind = tt_json_get_str(change, "kind"), name = tt_json_get_str(change, "name");
    return (kind.len == 0 ||
            tt_placement_names_kind(kind, decider->kind->group, decider->kind->kind)) &&
           (name.len == 0 || tt_str_eq(name, name_of(workload)));
}

/* Merges the override `change` into `manifest`. Charges the work afterwards, because it depends on
 * what earlier overrides have added. */
static int apply_override(struct decider *decider, yyjson_val *change, yyjson_mut_val *manifest)
{
    yyjson_mut_doc *doc = decider->in->doc;
    size_t size = binder_count_values(yyjson_obj_get(change, "spec")), work = 0;
    yyjson_mut_val *patch = yyjson_mut_obj(doc);
    yyjson_mut_val *spec = yyjson_val_mut_copy(doc, yyjson_obj_get(change, "spec"));
    if (patch == NULL || spec == NULL || !tt_json_put(doc, patch, TT_STR("spec"), spec)) {
        return TT_TOO_LARGE(decider->err, "the namespace's placement data");
    }
    /* The site accepts former field names, but authorization reads only the current ones. */
    tt_renames_convert_as(decider->kind, patch);
    int r = tt_strategic_merge(decider->kind->type, doc, manifest, patch, &work, decider->err);
    return r == TT_OK ? charge(decider, (size + work) * MERGE_STEPS) : r;
}

/* Adds an override to binding->selection and binding->variant. */
static void record_override(struct placement_binding *binding, yyjson_val *change)
{
    yyjson_val *sites = yyjson_obj_get(change, "sites");
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    bool is_disposable = tt_resource_is_disposable(binding->group, binding->plural);
    bool has_variant = !tt_digest_is_empty(&binding->variant);
    if (is_disposable && !has_variant) {
        return;
    }
    if (sites != NULL) {
        tt_json_write(&text, sites);
    }
    if (!is_disposable) {
        tt_digest_add(&binding->selection, tt_buf_view(&text));
    }
    if (has_variant) {
        tt_digest_add(&binding->variant, tt_buf_view(&text));
    }
}

static int override(struct decider *decider, yyjson_val *site, yyjson_val *workload,
                    struct placement_binding *binding)
{
    yyjson_mut_val *manifest = binding->object;
    yyjson_val *change;
    size_t index, count;
    yyjson_arr_foreach(tt_json_get(decider->placement, "spec.overrides"), index, count, change)
    {
        bool matches = false;
        int r = selects(decider->in->arena, yyjson_obj_get(change, "sites"), site, &matches,
                        decider->err);
        if (r == TT_OK && matches && is_target(decider, change, workload)) {
            record_override(binding, change);
            r = apply_override(decider, change, manifest);
        }
        if (r != TT_OK) {
            return TT_WRAP(decider->err, r, "spec.overrides[%zu]", index);
        }
    }
    return TT_OK;
}

/* ---- assigning replicas ---- */

/* Reserves the CPU of newly assigned pods, which the sites' reported capacity does not reflect
 * yet. */
static void reserve_cpu(struct decider *decider, yyjson_val *workload)
{
    struct tt_quantity one;
    bool has_request =
        tt_pod_amount(tt_json_get(workload, "spec.template.spec"), "requests", TT_STR("cpu"), &one);
    tt_i128 cpu = !has_request ? CPU_DEFAULT : one.nano < CPU_MAX ? one.nano : CPU_MAX;
    for (size_t i = 0; i < decider->selected_count; i++) {
        const struct candidate *site = &decider->candidates[i];
        int64_t more = site->is_running ? site->replicas - site->state.ready : 0;
        decider->reserved[decider->site_indexes[i]] += more > 0 ? cpu * more : 0;
    }
}

static void subtract_reserved(const struct decider *decider, size_t at,
                              struct placement_site_state *site)
{
    tt_i128 rest = site->score - decider->reserved[decider->site_indexes[at]];
    if (tt_str_eq_c(tt_json_get_str(decider->placement, "spec.prefer"), "Capacity")) {
        site->score = rest > -INT64_MAX ? (int64_t)rest : -INT64_MAX;
    }
}

static bool is_before(const struct placement_site_state *a, const struct placement_site_state *b)
{
    return a->is_assigned != b->is_assigned ? a->is_assigned
           : a->is_assigned                 ? a->since_ms < b->since_ms
                                            : a->score > b->score;
}

/* Returns the best site that is not running, claimed or lost, or NULL. Ties go to the first by
 * name. */
static struct candidate *next_site(const struct decider *decider)
{
    struct candidate *best = NULL;
    for (size_t i = 0; i < decider->selected_count; i++) {
        struct candidate *site = &decider->candidates[i];
        if (!site->is_running && !site->is_claimed && !site->state.is_lost &&
            (best == NULL || is_before(&site->state, &best->state))) {
            best = site;
        }
    }
    return best;
}

/* Returns the site offset at which extra replicas start, derived from the workload's name, so that
 * they do not all go to the first sites. */
static size_t offset_of(yyjson_val *workload)
{
    struct tt_str name = name_of(workload);
    size_t offset = 0;
    for (size_t i = 0; i < name.len; i++) {
        offset += (unsigned char)name.ptr[i];
    }
    return offset;
}

/* Marks the best `desired` sites that are not lost as running. */
static void choose_running(struct decider *decider, int64_t desired)
{
    struct candidate *site = NULL;
    bool are_all = desired >= (int64_t)decider->selected_count;
    while (!are_all && desired-- > 0 && (site = next_site(decider)) != NULL) {
        site->is_running = true;
    }
    decider->running_count = 0;
    for (size_t i = 0; i < decider->selected_count; i++) {
        site = &decider->candidates[i];
        site->is_running |= are_all && !site->is_claimed && !site->state.is_lost;
        decider->running_count += site->is_running;
    }
}

static bool is_divided(const struct decider *decider)
{
    return tt_str_eq_c(tt_json_get_str(decider->placement, "spec.spread"), "Divided");
}

/* Returns the maximum number of sites that run a workload. */
static int64_t site_limit(const struct decider *decider)
{
    return tt_json_get_i64(decider->placement, "spec.count", INT64_MAX);
}

/* Returns the largest share of `all` replicas if `more` lost sites recover. */
static int64_t share_after_recovery(const struct decider *decider, int64_t all, size_t more)
{
    int64_t sites =
        (int64_t)tt_size_min(decider->running_count + more, (size_t)site_limit(decider));
    return sites > 0 ? all / sites + (all % sites > 0) : all;
}

static bool has_replicas(const struct decider *decider)
{
    const struct tt_placed *placed = tt_placed_plural(tt_str_c(decider->type));
    return placed != NULL && placed->readiness == TT_PLACED_PODS;
}

/* Reports whether an override replaces the site's share. bind_workload reports invalid ones. */
static bool overrides_replicas(const struct decider *decider, yyjson_val *site,
                               yyjson_val *workload)
{
    yyjson_val *change;
    size_t index, count;
    yyjson_arr_foreach(tt_json_get(decider->placement, "spec.overrides"), index, count, change)
    {
        bool matches = false;
        if (tt_json_get(change, "spec.replicas") != NULL && is_target(decider, change, workload) &&
            selects(decider->in->arena, yyjson_obj_get(change, "sites"), site, &matches, NULL) ==
                TT_OK &&
            matches) {
            return true;
        }
    }
    return false;
}

/* Marks as running the largest set of rejecting sites in which each gets fewer replicas than it
 * rejects. If they recovered one by one, each would get the shares of the others and reject again.
 * No substitute is displaced. */
static void retry_rejected(struct decider *decider, yyjson_val *workload)
{
    size_t count = 0, previous = 0;
    for (size_t i = 0; i < decider->selected_count; i++) {
        struct candidate *site = &decider->candidates[i];
        site->may_retry = !site->is_running && site->state.is_rejected &&
                          !overrides_replicas(decider, decider->selected[i], workload);
        count += site->may_retry;
    }
    while (count != previous) {
        int64_t share = share_after_recovery(decider, desired_replicas(decider, workload), count);
        previous = count;
        count = 0;
        for (size_t i = 0; i < decider->selected_count; i++) {
            struct candidate *site = &decider->candidates[i];
            site->may_retry &= site->state.replicas > share;
            count += site->may_retry;
        }
    }
    for (size_t i = 0; i < decider->selected_count; i++) {
        struct candidate *site = &decider->candidates[i];
        if (site->may_retry && (int64_t)decider->running_count < site_limit(decider)) {
            site->is_running = true;
            decider->running_count++;
        }
    }
}

/* Returns the divided replicas that a lost site must have ready to recover: no more than it would
 * then run and, with spec.count, no fewer, because its substitute is withdrawn at once. The site
 * keeps its ready replicas, because the other sites may have none. */
static int64_t lost_share(const struct decider *decider, int64_t all,
                          const struct placement_site_state *site)
{
    int64_t limit = site_limit(decider);
    if (!site->is_reachable && limit == INT64_MAX) {
        return site->replicas;
    }
    int64_t least = limit > 0 ? all / limit : 0, most = share_after_recovery(decider, all, 1);
    if (!site->is_rejected && site->ready > most) {
        most = site->ready < all ? site->ready : all;
    }
    return site->replicas < least ? least : site->replicas > most ? most : site->replicas;
}

static int64_t share_of(const struct decider *decider, int64_t all, const struct candidate *site)
{
    int64_t sites = (int64_t)decider->running_count;
    return !is_divided(decider) ? all
           : !site->is_running  ? lost_share(decider, all, &site->state)
                                : all / sites + ((int64_t)site->rank < all % sites ? 1 : 0);
}

/* Keeps a site's surplus replicas until the other sites' pods are ready, because a new site may be
 * unable to run any. */
static void keep_until_ready(struct decider *decider)
{
    int64_t pending = 0;
    for (size_t i = 0; i < decider->selected_count; i++) {
        const struct candidate *site = &decider->candidates[i];
        int64_t less = site->replicas - site->state.ready;
        bool is_pending = !site->state.is_settled || site->replicas > site->state.replicas;
        pending += site->is_running && is_pending && less > 0 ? less : 0;
    }
    for (size_t i = 0; i < decider->selected_count && pending > 0; i++) {
        struct candidate *site = &decider->candidates[i];
        int64_t more = site->is_running ? site->state.ready - site->replicas : 0;
        more = more < pending ? more : pending;
        if (more > 0) {
            site->replicas += more;
            pending -= more;
        }
    }
}

/* Orders the sites for extra replicas: those that already have one come first, then the others from
 * `offset`. */
static void rank_sites(struct decider *decider, int64_t all, size_t offset)
{
    int64_t sites = (int64_t)decider->running_count;
    size_t rank = 0;
    for (int round = 0; round < 2 && sites > 0; round++) {
        for (size_t i = 0; i < decider->selected_count; i++) {
            struct candidate *site = &decider->candidates[(offset + i) % decider->selected_count];
            bool has_more = site->state.is_assigned && site->state.replicas > all / sites;
            if (site->is_running && has_more == (round == 0)) {
                site->rank = rank++;
            }
        }
    }
}

static void divide(struct decider *decider, yyjson_val *workload)
{
    int64_t all = desired_replicas(decider, workload);
    rank_sites(decider, all, offset_of(workload));
    for (size_t i = 0; i < decider->selected_count; i++) {
        decider->candidates[i].replicas = share_of(decider, all, &decider->candidates[i]);
    }
    if (is_divided(decider)) {
        keep_until_ready(decider);
    }
}

static int assign_replicas(struct decider *decider, yyjson_val *workload)
{
    const struct placement_input *in = decider->in;
    int64_t desired = site_limit(decider);
    bool needs_state = desired != INT64_MAX || is_divided(decider) ||
                       tt_json_get(decider->placement, "spec.failover") != NULL;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < decider->selected_count; i++) {
        struct candidate *site = &decider->candidates[i];
        *site = (struct candidate){.is_claimed =
                                       binder_find(&decider->binder, name_of(decider->selected[i]),
                                                   decider->type, name_of(workload)) != NULL};
        r = needs_state && !site->is_claimed
                ? in->site_state(in->ctx, decider->placement, decider->selected[i], workload,
                                 &site->state)
                : TT_OK;
        subtract_reserved(decider, i, &site->state);
    }
    choose_running(decider, desired);
    if (is_divided(decider) && has_replicas(decider)) {
        retry_rejected(decider, workload);
    }
    divide(decider, workload);
    if (needs_state) {
        reserve_cpu(decider, workload);
    }
    return binder_input_error(&decider->binder, r);
}

/* ---- the decision ---- */

/* Binds the objects of a Stack, whose own binding would be `stack`. Without overrides, all sites
 * share one expansion. */
static int bind_expanded(struct decider *decider, const struct placement_binding *stack)
{
    struct expansion *expansion = &decider->expansion;
    struct placement_binding binding = *stack;
    int r = TT_OK;
    /* The Stack's ServiceAccount does not restrict the sites, so the result of overrides must be
     * authorized for the Placement's identity instead. */
    (void)tt_json_remove_path(stack->object, "spec.serviceAccountName"); /* may be absent */
    if (expansion->stack == NULL || !tt_json_equal(expansion->stack, stack->object)) {
        r = expand_stack(decider->in, stack->object, &decider->work, expansion, decider->err);
    }
    binding.stack = expansion->stack;
    binding.stored_stack = stack->source;
    binding.base = decider->binder.bindings.count;
    for (const struct expanded *item = expansion->first; r == TT_OK && item != NULL;
         item = item->next) {
        binding.group = item->kind->group;
        binding.plural = item->kind->plural;
        binding.resource = item->type;
        binding.name = name_of(item->source);
        binding.source = item->source;
        binding.object = item->manifest;
        binding.needs = item->needs;
        binding.local = stack->local;
        r = binder_add_local(&decider->binder, &binding, item->ignored);
        if (r != TT_OK) {
            return r;
        }
        r = binder_add(&decider->binder, &binding);
    }
    return r;
}

/* Adds the inputs of a site's share, other than the total, to binding->selection. Replicas that the
 * site keeps only temporarily count too, so that their later removal is also an indirect change. */
static void record_division(const struct decider *decider, const struct candidate *site,
                            struct placement_binding *binding)
{
    if (!is_divided(decider) || strcmp(decider->type, "statefulsets") != 0) {
        return;
    }
    int64_t share = share_of(decider, desired_replicas(decider, binding->source), site);
    int64_t kept = site->is_running && site->replicas == share ? 0 : site->replicas;
    TT_AUTO_FREE char *text = tt_xasprintf("%zu/%zu/%lld", decider->running_count,
                                           decider->selected_count, (long long)kept);
    tt_digest_add(&binding->selection, tt_str_c(text));
}

static int bind_workload(struct decider *decider, yyjson_val *workload, size_t at)
{
    yyjson_mut_doc *doc = decider->in->doc;
    const struct candidate *site = &decider->candidates[at];
    bool has_pods = has_replicas(decider);
    struct placement_binding binding = {
        .site = name_of(decider->selected[at]),
        .group = decider->kind->group,
        .plural = decider->kind->plural,
        .resource = decider->type,
        .name = name_of(workload),
        .placement = decider->placement_index,
        .wave = decider->waves[at],
        .is_lost = !site->is_running,
        .is_stranded = !site->is_running && decider->running_count == 0,
        .has_no_share = has_pods && site->replicas == 0 && desired_replicas(decider, workload) > 0,
        .object = placement_manifest(doc, workload, false),
        .source = workload,
        .local = tt_json_get(decider->placement, "spec.local")};
    if (binding.object == NULL ||
        (has_pods && !tt_json_set(doc, binding.object, "spec.replicas",
                                  yyjson_mut_sint(doc, site->replicas)))) {
        return TT_TOO_LARGE(decider->err, "the namespace's placement data");
    }
    record_division(decider, site, &binding);
    if (site_limit(decider) != INT64_MAX && tt_json_get(decider->placement, "spec.waves") != NULL) {
        tt_digest_add(&binding.variant, tt_json_get_str(decider->placement, "metadata.uid"));
    }
    int r = override(decider, decider->selected[at], workload, &binding);
    if (r != TT_OK) {
        return r;
    }
    if (strcmp(decider->type, "jobs") == 0) { /* an override may have restored the TTL */
        (void)tt_json_remove_path(binding.object, "spec.ttlSecondsAfterFinished");
    }
    return strcmp(decider->type, "stacks") == 0 &&
                   yyjson_is_true(tt_json_get(decider->placement, "spec.expandStacks"))
               ? bind_expanded(decider, &binding)
               : binder_add(&decider->binder, &binding);
}

static int place_workload(struct decider *decider, yyjson_val *workload)
{
    decider->kind = tt_kinds_kind(decider->in->kinds, tt_json_get_str(workload, "apiVersion"),
                                  tt_json_get_str(workload, "kind"));
    if (decider->kind == NULL) {
        return TT_FAIL(decider->err, TT_EBADREQUEST,
                       "%.*s is stored as %.*s, which is not served: update the object",
                       TT_STR_ARG(name_of(workload)),
                       TT_STR_ARG(tt_json_get_str(workload, "apiVersion")));
    }
    int r = charge(decider, binder_count_values(workload) + decider->selected_count * SITE_STEPS);
    if (r != TT_OK) {
        return r;
    }
    decider->type = placement_type(decider->in->arena, decider->kind);
    r = decider->type != NULL ? assign_replicas(decider, workload)
                              : TT_TOO_LARGE(decider->err, "the namespace's placement data");
    for (size_t i = 0; r == TT_OK && i < decider->selected_count; i++) {
        const struct candidate *site = &decider->candidates[i];
        bool is_kept = site->state.is_lost && site->state.is_assigned;
        r = site->is_running || is_kept ? bind_workload(decider, workload, i) : TT_OK;
    }
    return r;
}

/* Fails if spec.kinds lists a kind that is not served. Selecting nothing instead would withdraw its
 * objects from the sites. */
static int check_kinds(const struct decider *decider)
{
    const struct tt_kinds *kinds = decider->in->kinds;
    yyjson_val *item;
    size_t index, count;
    yyjson_arr_foreach(tt_json_get(decider->placement, "spec.kinds"), index, count, item)
    {
        bool is_served = false;
        for (size_t i = 0; !is_served && i < tt_kinds_count(kinds); i++) {
            const struct tt_kind *kind = tt_kinds_at(kinds, i);
            is_served = kind->namespaced &&
                        tt_placement_names_kind(tt_json_str_of(item), kind->group, kind->kind);
        }
        if (!is_served) {
            return TT_FAIL(decider->err, TT_EBADREQUEST,
                           "spec.kinds[%zu]: the hub has no namespaced kind %.*s: create its "
                           "CustomResourceDefinition, or remove it from the list",
                           index, TT_STR_ARG(tt_json_str_of(item)));
        }
    }
    return TT_OK;
}

/* Finds the first wave that selects the site. Other sites come after all waves. */
static int find_wave(const struct decider *decider, yyjson_val *site, size_t *ret_wave)
{
    yyjson_val *waves = tt_json_get(decider->placement, "spec.waves");
    size_t wave = yyjson_arr_size(waves);
    yyjson_val *item;
    size_t index, count;
    yyjson_arr_foreach(waves, index, count, item)
    {
        bool is_in = false;
        int r =
            selects(decider->in->arena, yyjson_obj_get(item, "sites"), site, &is_in, decider->err);
        if (r != TT_OK) {
            return TT_WRAP(decider->err, r, "spec.waves[%zu]", index);
        }
        if (is_in && wave > index) {
            wave = index;
        }
    }
    *ret_wave = wave;
    return TT_OK;
}

static int select_sites(struct decider *decider)
{
    const struct placement_list *sites = &decider->in->sites;
    int r = TT_OK;
    decider->selected_count = 0;
    for (size_t i = 0; r == TT_OK && i < sites->count; i++) {
        bool is_selected = false;
        r = placement_selects_site(decider->in->arena, decider->placement, sites->items[i],
                                   &is_selected, decider->err);
        if (is_selected) {
            r = find_wave(decider, sites->items[i], &decider->waves[decider->selected_count]);
            decider->site_indexes[decider->selected_count] = i;
            decider->selected[decider->selected_count++] = sites->items[i];
        }
    }
    return r;
}

static void measure_workloads(struct decider *decider)
{
    for (size_t i = 0; i < decider->in->workloads.count; i++) {
        yyjson_val *metadata = yyjson_obj_get(decider->in->workloads.items[i], "metadata");
        decider->label_count += yyjson_obj_size(yyjson_obj_get(metadata, "labels"));
        decider->metadata_steps +=
            yyjson_obj_size(yyjson_obj_get(metadata, "annotations")) +
            yyjson_arr_size(yyjson_obj_get(metadata, "ownerReferences")) * OWNER_STEPS;
    }
}

/* Charges for matching a Placement with every workload. That includes claimed ones,
 * because the Placement's status considers them too. */
static int charge_matching(struct decider *decider, yyjson_val *placement)
{
    size_t selector_size = binder_count_values(tt_json_get(placement, "spec.selector"));
    size_t pair_steps = PAIR_STEPS + selector_size +
                        yyjson_arr_size(tt_json_get(placement, "spec.kinds")) +
                        yyjson_obj_size(tt_json_get(placement, "metadata.annotations"));
    return charge(decider, decider->in->workloads.count * pair_steps + decider->metadata_steps +
                               decider->label_count * tt_size_min(selector_size, LABEL_STEPS_MAX));
}

/* Charges for the matching of all Placements. Sets bindings->processed to the one that fails. */
static int charge_all_matching(struct decider *decider, struct placement_bindings *bindings)
{
    int r = TT_OK;
    measure_workloads(decider);
    for (size_t i = 0; r == TT_OK && i < decider->in->placements.count; i++) {
        bindings->processed = i;
        r = charge_matching(decider, decider->in->placements.items[i]);
    }
    bindings->exceeds_matching_limit = r != TT_OK;
    return r;
}

/* Processes the current Placement. `is_claimed`, by workload index, marks workloads that an earlier
 * Placement claimed for all sites. A Placement with spec.siteNames does not, because its author may
 * lack permission for other sites. */
static int process_placement(struct decider *decider, bool *is_claimed)
{
    const struct placement_list *workloads = &decider->in->workloads;
    yyjson_val *selector = tt_json_get(decider->placement, "spec.selector");
    bool is_confined = yyjson_arr_size(tt_json_get(decider->placement, "spec.siteNames")) > 0;
    size_t bound_count = decider->binder.bindings.count;
    int r = check_kinds(decider);
    if (r == TT_OK) {
        r = select_sites(decider);
    }
    const struct tt_label_selector *parsed = NULL;
    if (r == TT_OK && workloads->count > 0) {
        r = tt_label_selector_ifrom(decider->in->arena, selector, &parsed, decider->err);
    }
    for (size_t w = 0; r == TT_OK && w < workloads->count; w++) {
        yyjson_val *workload = workloads->items[w];
        if (!is_claimed[w] &&
            tt_label_selector_imatch(parsed, tt_json_get(workload, "metadata.labels")) &&
            tt_placement_may_select(decider->placement, workload)) {
            is_claimed[w] = !is_confined;
            r = place_workload(decider, workload);
        }
    }
    if (r == TT_OK) { /* later steps search spec.local for each binding */
        size_t local_count = yyjson_arr_size(tt_json_get(decider->placement, "spec.local"));
        r = charge(decider, (decider->binder.bindings.count - bound_count) * local_count);
    }
    return r == TT_OK ? r
                      : TT_WRAP(decider->err, r, "placement %.*s",
                                TT_STR_ARG(name_of(decider->placement)));
}

int placement_decide(const struct placement_input *input, struct placement_bindings *ret_bindings,
                     struct tt_err *err)
{
    struct decider decider = {.in = input, .err = err};
    bool *is_claimed = tt_arena_alloc(input->arena, input->workloads.count + 1);
    decider.selected =
        tt_arena_alloc(input->arena, (input->sites.count + 1) * sizeof decider.selected[0]);
    decider.waves =
        tt_arena_alloc(input->arena, (input->sites.count + 1) * sizeof decider.waves[0]);
    decider.site_indexes =
        tt_arena_alloc(input->arena, (input->sites.count + 1) * sizeof decider.site_indexes[0]);
    decider.reserved =
        tt_arena_alloc(input->arena, (input->sites.count + 1) * sizeof decider.reserved[0]);
    decider.candidates =
        tt_arena_alloc(input->arena, (input->sites.count + 1) * sizeof decider.candidates[0]);
    if (is_claimed == NULL || decider.candidates == NULL || decider.waves == NULL ||
        decider.site_indexes == NULL || decider.reserved == NULL || decider.selected == NULL ||
        !binder_init(&decider.binder, input, err)) {
        return TT_TOO_LARGE(err, "the namespace's placement data");
    }
    memset(is_claimed, 0, input->workloads.count + 1);
    memset(decider.reserved, 0, (input->sites.count + 1) * sizeof decider.reserved[0]);
    int r = charge_all_matching(&decider, ret_bindings);
    for (size_t i = 0; r == TT_OK && i < input->placements.count; i++) {
        decider.placement = input->placements.items[i];
        decider.placement_index = i;
        ret_bindings->processed = i;
        r = process_placement(&decider, is_claimed);
    }
    if (r == TT_OK) {
        r = dependencies_bind(&decider.binder, &ret_bindings->processed);
    }
    binder_fini(&decider.binder);
    if (r == TT_OK) {
        *ret_bindings = decider.binder.bindings;
        ret_bindings->processed = input->placements.count;
    }
    return r;
}
