/* For each Placement, in name order: select its sites → select the workloads that no earlier
 * Placement has claimed → choose the sites that run each → build each site's manifest (replicas,
 * then overrides) → add its dependencies.
 *
 * When replicas do not divide evenly, a site that has an extra one keeps it; otherwise names
 * decide, so the result is deterministic. A lost site keeps its exact assignment while the others
 * share all replicas, so nothing changes there when it returns, and the others scale back down.
 * With spec.count, the sites that were assigned first keep the workload: a substitute is released
 * and nothing else moves.
 *
 * A Placement claims the workloads that it selects. One with spec.siteNames claims them only at
 * those sites, which later Placements then skip. */
#include "reconciler/sites/placement_decide.h"

#include "base/intmath.h"
#include "base/map.h"
#include "model/kinds/core/quota_usage.h"
#include "model/object/keys.h"
#include "model/object/selector.h"
#include "model/patch/strategic.h"
#include "model/patch/three_way.h"
#include "reconciler/sites/named.h"

/* A pod without a CPU request counts as a tenth of a core, as in the Kubernetes scheduler. CPU_MAX
 * exceeds any real capacity. */
#define CPU_DEFAULT (TT_QUANTITY_ONE / 10)
#define CPU_MAX     ((tt_i128)1 << 60)

/* A selected site and its assignment for one workload. */
struct candidate {
    struct placement_site_state state; /* zero unless it was requested */
    bool is_claimed;                   /* an earlier Placement has claimed it here */
    bool is_running;                   /* the site runs a share */
    size_t rank;                       /* its order among the running sites */
    int64_t replicas;                  /* assigned replicas */
};
struct decider {
    const struct placement_input *in;   /* borrowed */
    struct placement_bindings bindings; /* the result so far */
    struct tt_map *seen;                /* owned; the key_of keys of the bindings */
    struct tt_buf key;                  /* owned; buffer of key_of */
    yyjson_val *placement;              /* the current Placement */
    size_t placement_index;
    yyjson_val **selected; /* its selected sites */
    size_t *waves;         /* by index of selected */
    size_t *site_indexes;  /* by index of selected: index in in->sites */
    tt_i128 *reserved;     /* by site: CPU of assigned pods not yet running */
    size_t wave;           /* of the current site */
    bool is_lost;          /* the current site is lost */
    bool has_no_share;     /* the current site has no replicas, but others do */
    size_t selected_count;
    struct candidate *candidates; /* by index of selected, for the current workload */
    size_t running_count;         /* candidates that run a share */
    struct tt_err *err;           /* may be NULL */
};

static struct tt_str name_of(yyjson_val *object)
{
    return tt_json_get_str(object, "metadata.name");
}

static const struct tt_placed *placed_of(yyjson_val *object)
{
    return tt_placed_kind(tt_json_get_str(object, "apiVersion"), tt_json_get_str(object, "kind"));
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

bool placement_applies_to(yyjson_val *placement, const struct tt_placed *placed)
{
    yyjson_val *kinds = tt_json_get(placement, "spec.kinds");
    yyjson_val *kind;
    size_t index, count;
    yyjson_arr_foreach(kinds, index, count, kind)
    {
        if (tt_str_eq_c(tt_json_str_of(kind), placed->kind)) {
            return true;
        }
    }
    return yyjson_arr_size(kinds) == 0 && strcmp(placed->kind, "Deployment") == 0;
}

/* The author was authorized for the names in spec.siteNames only
 * (api/admission/plugins/placement.c), so later label changes must not add sites. */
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

/* ---- bindings ---- */

/* Returns the key of an object at a site, valid until the next call. */
static struct tt_str key_of(struct decider *decider, yyjson_val *site, const char *resource,
                            struct tt_str name)
{
    tt_buf_reset(&decider->key);
    tt_buf_printf(&decider->key, "%.*s/%s/%.*s", TT_STR_ARG(name_of(site)), resource,
                  TT_STR_ARG(name));
    return tt_buf_view(&decider->key);
}

static bool is_bound(struct decider *decider, yyjson_val *site, const char *resource,
                     struct tt_str name)
{
    return tt_map_get(decider->seen, key_of(decider, site, resource, name)) != NULL;
}

static int add(struct decider *decider, yyjson_val *site, const char *resource, struct tt_str name,
               yyjson_mut_val *object)
{
    if (name.len == 0 || is_bound(decider, site, resource, name)) {
        return TT_OK;
    }
    if (!tt_buf_ok(&decider->key) || decider->bindings.count == PLACEMENT_BINDINGS_MAX) {
        return TT_TOO_LARGE(decider->err, "the namespace's placement data");
    }
    decider->bindings.items[decider->bindings.count++] =
        (struct placement_binding){.site = name_of(site),
                                   .resource = resource,
                                   .name = name,
                                   .placement = decider->placement_index,
                                   .wave = decider->wave,
                                   .is_lost = decider->is_lost,
                                   .is_stranded = decider->is_lost && decider->running_count == 0,
                                   .has_no_share = decider->has_no_share,
                                   .object = object};
    decider->bindings.has_stacks |= strcmp(resource, "stacks") == 0;
    decider->bindings.wave_count = tt_size_max(decider->bindings.wave_count, decider->wave + 1);
    return tt_map_set(decider->seen, tt_buf_view(&decider->key), decider, decider->err);
}

/* References in pod templates: the member, and its field that holds the name. */
static const struct {
    const char *member, *name; /* static */
    const char *resource;      /* plural of the referenced kind */
} references[] = {
    {"configMap", "name", "configmaps"},    {"configMapKeyRef", "name", "configmaps"},
    {"configMapRef", "name", "configmaps"}, {"secret", "secretName", "secrets"},
    {"secret", "name", "secrets"},          {"secretKeyRef", "name", "secrets"},
    {"secretRef", "name", "secrets"},
};

static int add_reference(struct decider *decider, yyjson_val *site, struct tt_str member,
                         yyjson_mut_val *value)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < sizeof references / sizeof references[0]; i++) {
        if (tt_str_eq_c(member, references[i].member)) {
            r = add(decider, site, references[i].resource,
                    tt_json_mut_get_str(value, references[i].name), NULL);
        }
    }
    return r;
}

/* Adds everything that a part of a pod template references. The document's depth bounds the
 * recursion. */
static int add_references(struct decider *decider, yyjson_val *site, yyjson_mut_val *part)
{
    yyjson_mut_val *key, *value;
    size_t index, count;
    int r = TT_OK;
    if (yyjson_mut_is_arr(part)) {
        yyjson_mut_arr_foreach(part, index, count, value)
        {
            r = r == TT_OK ? add_references(decider, site, value) : r;
        }
        return r;
    }
    yyjson_mut_obj_foreach(part, index, count, key, value)
    {
        r = r == TT_OK ? add_reference(decider, site, tt_json_mut_str_of(key), value) : r;
        r = r == TT_OK ? add_references(decider, site, value) : r;
    }
    return r;
}

static int add_pull_secrets(struct decider *decider, yyjson_val *site, yyjson_mut_val *pod)
{
    yyjson_mut_val *secret;
    size_t index, count;
    int r = TT_OK;
    yyjson_mut_arr_foreach(tt_json_mut_get(pod, "imagePullSecrets"), index, count, secret)
    {
        r = r == TT_OK ? add(decider, site, "secrets", tt_json_mut_get_str(secret, "name"), NULL)
                       : r;
    }
    return r;
}

/* ---- manifests ---- */

static bool is_history(struct tt_str annotation)
{
    return tt_str_eq_c(annotation, TT_LAST_APPLIED) ||
           tt_str_eq_c(annotation, TT_STACK_ANNOTATION) ||
           tt_str_starts(annotation, TT_STR("deployment.kubernetes.io/"));
}

static bool copy_annotations(yyjson_mut_doc *doc, yyjson_mut_val *metadata, yyjson_val *annotations)
{
    yyjson_val *key, *value;
    size_t index, count;
    yyjson_mut_val *copy = yyjson_mut_obj(doc);
    bool ok = copy != NULL;
    yyjson_obj_foreach(annotations, index, count, key, value)
    {
        struct tt_str name = tt_json_str_of(key);
        ok = ok && (is_history(name) || tt_json_put_str(doc, copy, name, tt_json_str_of(value)));
    }
    return ok && (yyjson_mut_obj_size(copy) == 0 ||
                  tt_json_put(doc, metadata, TT_STR("annotations"), copy));
}

/* Copies those of the named members that exist. */
static bool copy_members(yyjson_mut_doc *doc, yyjson_mut_val *to, yyjson_val *from,
                         const char *const *names)
{
    bool ok = to != NULL;
    for (; ok && *names != NULL; names++) {
        yyjson_val *value = yyjson_obj_get(from, *names);
        yyjson_mut_val *copy = value != NULL ? yyjson_val_mut_copy(doc, value) : NULL;
        ok = value == NULL || (copy != NULL && tt_json_put(doc, to, tt_str_c(*names), copy));
    }
    return ok;
}

/* Removes fields that apply only to the hub. Each cluster allocates its own Service IPs, except for
 * "None". A Stack that should run only at sites is suspended at the hub. */
static void drop_hub_fields(yyjson_mut_val *manifest)
{
    if (tt_str_eq_c(tt_json_mut_get_str(manifest, "kind"), "Stack")) {
        (void)tt_json_remove_path(manifest, "spec.suspend"); /* may be absent */
    }
    if (tt_str_eq_c(tt_json_mut_get_str(manifest, "kind"), "Service") &&
        !tt_str_eq_c(tt_json_mut_get_str(manifest, "spec.clusterIP"), "None")) {
        (void)tt_json_remove_path(manifest, "spec.clusterIP"); /* may be absent */
        (void)tt_json_remove_path(manifest, "spec.clusterIPs");
    }
}

yyjson_mut_val *placement_manifest(yyjson_mut_doc *doc, yyjson_val *object)
{
    static const char *const kept[] = {"apiVersion", "kind",      "spec", "data",
                                       "binaryData", "immutable", "type", NULL};
    static const char *const identity[] = {"name", "namespace", "labels", NULL};
    yyjson_val *from = yyjson_obj_get(object, "metadata");
    yyjson_mut_val *manifest = yyjson_mut_obj(doc), *metadata = yyjson_mut_obj(doc);
    bool ok = copy_members(doc, manifest, object, kept) &&
              copy_members(doc, metadata, from, identity) &&
              copy_annotations(doc, metadata, yyjson_obj_get(from, "annotations")) &&
              tt_json_put(doc, manifest, TT_STR("metadata"), metadata);
    if (ok) {
        drop_hub_fields(manifest);
    }
    return ok ? manifest : NULL;
}

/* Returns the desired replicas: the total if Divided, per site if Duplicated. */
static int64_t desired_replicas(const struct decider *decider, yyjson_val *workload)
{
    return tt_json_get_i64(decider->placement, "spec.replicas",
                           tt_json_get_i64(workload, "spec.replicas", 1));
}

static int override(const struct decider *decider, yyjson_val *site, yyjson_mut_val *manifest)
{
    yyjson_mut_doc *doc = decider->in->doc;
    const struct tt_kind *kind =
        tt_kinds_kind(decider->in->kinds, tt_json_mut_get_str(manifest, "apiVersion"),
                      tt_json_mut_get_str(manifest, "kind"));
    yyjson_val *change;
    size_t index, count;
    yyjson_arr_foreach(tt_json_get(decider->placement, "spec.overrides"), index, count, change)
    {
        bool matches = false;
        int r = selects(decider->in->arena, yyjson_obj_get(change, "sites"), site, &matches,
                        decider->err);
        if (r == TT_OK && matches) {
            yyjson_mut_val *patch = yyjson_mut_obj(doc);
            yyjson_mut_val *spec = yyjson_val_mut_copy(doc, yyjson_obj_get(change, "spec"));
            r = patch != NULL && spec != NULL && tt_json_put(doc, patch, TT_STR("spec"), spec)
                    ? tt_strategic_merge(kind->type, doc, manifest, patch, decider->err)
                    : TT_TOO_LARGE(decider->err, "the namespace's placement data");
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

static int64_t share_of(const struct decider *decider, int64_t all, const struct candidate *site)
{
    int64_t sites = (int64_t)decider->running_count;
    return !site->is_running      ? site->state.replicas
           : !is_divided(decider) ? all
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

/* Converts the error of an input callback. */
static int input_error(const struct decider *decider, int r)
{
    return r == TT_EUNAVAILABLE ? TT_FAIL(decider->err, r, "cannot decrypt a Delivery")
           : r == TT_OK         ? r
                                : TT_TOO_LARGE(decider->err, "the namespace's placement data");
}

static int assign_replicas(struct decider *decider, yyjson_val *workload)
{
    const struct placement_input *in = decider->in;
    int64_t desired = tt_json_get_i64(decider->placement, "spec.count", INT64_MAX);
    bool needs_state = desired != INT64_MAX || is_divided(decider) ||
                       tt_json_get(decider->placement, "spec.failover") != NULL;
    const char *resource = placed_of(workload)->plural;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < decider->selected_count; i++) {
        struct candidate *site = &decider->candidates[i];
        *site = (struct candidate){
            .is_claimed = is_bound(decider, decider->selected[i], resource, name_of(workload))};
        r = needs_state && !site->is_claimed
                ? in->site_state(in->ctx, decider->placement, decider->selected[i], workload,
                                 &site->state)
                : TT_OK;
        subtract_reserved(decider, i, &site->state);
    }
    choose_running(decider, desired);
    divide(decider, workload);
    if (needs_state) {
        reserve_cpu(decider, workload);
    }
    return input_error(decider, r);
}

/* ---- the decision ---- */

/* Adds the pods' dependencies and a StatefulSet's governing Service. */
static int add_pod_dependencies(struct decider *decider, yyjson_val *site, yyjson_mut_val *manifest)
{
    yyjson_mut_val *pod = tt_json_mut_get(manifest, "spec.template.spec");
    int r = add_references(decider, site, pod);
    r = r == TT_OK ? add_pull_secrets(decider, site, pod) : r;
    return r == TT_OK ? add(decider, site, "services",
                            tt_json_mut_get_str(manifest, "spec.serviceName"), NULL)
                      : r;
}

/* Context for named_visit. */
struct dependency_ctx {
    struct decider *decider; /* borrowed */
    yyjson_val *site;        /* receives the dependencies */
};

static int by_name(const void *name, const void *item)
{
    return tt_str_cmp(*(const struct tt_str *)name, name_of(*(yyjson_val *const *)item));
}

/* Adds a Function and its Secret. If the hub lacks the Function, sets *ret_is_missing and keeps the
 * last delivered Secret, so that the site's Function does not lose it. */
static int add_function(struct decider *decider, yyjson_val *site, struct tt_str name,
                        bool *ret_is_missing)
{
    const struct placement_input *in = decider->in;
    *ret_is_missing = false;
    if (is_bound(decider, site, "functions", name)) {
        return TT_OK; /* including its Secret */
    }
    /* The name was derived from the definition and is temporary, so copy it. */
    const char *kept = tt_arena_strndup(in->arena, name.ptr, name.len);
    int r = kept != NULL ? add(decider, site, "functions", tt_str(kept, name.len), NULL)
                         : TT_TOO_LARGE(decider->err, "the namespace's placement data");
    yyjson_val *const *function =
        in->functions.count > 0
            ? bsearch(&name, in->functions.items, in->functions.count, sizeof *function, by_name)
            : NULL;
    struct tt_str secret =
        function != NULL ? tt_json_get_str(*function, "spec.secret") : TT_STR_NONE;
    *ret_is_missing = function == NULL;
    if (r == TT_OK && function == NULL) {
        r = input_error(decider, in->delivered_secret(in->ctx, site, name, &secret));
    }
    return r == TT_OK ? add(decider, site, "secrets", secret, NULL) : r;
}

static int add_copy(void *ctx, const char *resource, struct tt_str name)
{
    const struct dependency_ctx *dep = ctx;
    struct decider *decider = dep->decider;
    bool is_missing;
    if (strcmp(resource, "functions") != 0) {
        return add(decider, dep->site, resource, name, NULL);
    }
    int r = add_function(decider, dep->site, name, &is_missing);
    return r == TT_OK && is_missing /* "default" is the fallback */
               ? add_function(decider, dep->site, TT_STR("default"), &is_missing)
               : r;
}

static int add_dependencies(struct decider *decider, yyjson_val *site, yyjson_mut_val *manifest,
                            bool *ret_is_dynamic)
{
    struct dependency_ctx dep = {decider, site};
    const struct named_visit visit = {add_copy, &dep};
    struct tt_str kind = tt_json_mut_get_str(manifest, "kind");
    return tt_str_eq_c(kind, "Stack") ? named_by_stack(manifest, &visit, decider->err)
           : tt_str_eq_c(kind, "StateMachine")
               ? named_by_state_machine(manifest, &visit, ret_is_dynamic)
               : add_pod_dependencies(decider, site, manifest);
}

static int bind_workload(struct decider *decider, yyjson_val *workload, size_t at)
{
    yyjson_val *site = decider->selected[at];
    yyjson_mut_doc *doc = decider->in->doc;
    const struct tt_placed *placed = placed_of(workload);
    bool has_pods = placed->readiness == TT_PLACED_PODS;
    decider->wave = decider->waves[at];
    decider->is_lost = !decider->candidates[at].is_running;
    yyjson_mut_val *manifest = placement_manifest(doc, workload);
    int64_t assigned = decider->candidates[at].replicas;
    yyjson_mut_val *replicas = yyjson_mut_sint(doc, assigned);
    decider->has_no_share = has_pods && assigned == 0 && desired_replicas(decider, workload) > 0;
    if (manifest == NULL || (has_pods && !tt_json_set(doc, manifest, "spec.replicas", replicas))) {
        return TT_TOO_LARGE(decider->err, "the namespace's placement data");
    }
    int r = override(decider, site, manifest);
    struct placement_binding *binding = &decider->bindings.items[decider->bindings.count];
    r = r == TT_OK ? add(decider, site, placed->plural, name_of(workload), manifest) : r;
    bool is_new = binding < &decider->bindings.items[decider->bindings.count], is_dynamic = false;
    r = r == TT_OK ? add_dependencies(decider, site, manifest, &is_dynamic) : r;
    if (is_new) {
        binding->is_dynamic = is_dynamic;
    }
    return r;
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

/* Processes the current Placement. `is_claimed`, by workload index, marks workloads that an earlier
 * Placement claimed for all sites. A Placement with spec.siteNames does not, because its author may
 * lack permission for other sites. `kinds` holds the index of each workload's kind in tt_placed. */
static int process_placement(struct decider *decider, bool *is_claimed, const uint8_t *kinds)
{
    const struct placement_list *workloads = &decider->in->workloads;
    yyjson_val *selector = tt_json_get(decider->placement, "spec.selector");
    bool is_confined = yyjson_arr_size(tt_json_get(decider->placement, "spec.siteNames")) > 0;
    bool applies[TT_PLACED_COUNT];
    for (size_t i = 0; i < TT_PLACED_COUNT; i++) {
        applies[i] = placement_applies_to(decider->placement, &tt_placed[i]);
    }
    int r = select_sites(decider);
    for (size_t w = 0; r == TT_OK && w < workloads->count; w++) {
        yyjson_val *workload = workloads->items[w];
        bool is_selected = false;
        if (is_claimed[w] || !applies[kinds[w]]) {
            continue;
        }
        r = selects(decider->in->arena, selector, workload, &is_selected, decider->err);
        if (r != TT_OK || !is_selected) {
            continue;
        }
        is_claimed[w] = !is_confined;
        r = assign_replicas(decider, workload);
        for (size_t i = 0; r == TT_OK && i < decider->selected_count; i++) {
            const struct candidate *site = &decider->candidates[i];
            bool is_kept = site->state.is_lost && site->state.is_assigned;
            r = site->is_running || is_kept ? bind_workload(decider, workload, i) : TT_OK;
        }
    }
    return r == TT_OK ? r
                      : TT_WRAP(decider->err, r, "placement %.*s",
                                TT_STR_ARG(name_of(decider->placement)));
}

int placement_decide(const struct placement_input *input, struct placement_bindings *ret_bindings,
                     struct tt_err *err)
{
    struct decider decider = {.in = input, .err = err};
    size_t bindings_size = PLACEMENT_BINDINGS_MAX * sizeof *decider.bindings.items;
    bool *is_claimed = tt_arena_alloc(input->arena, input->workloads.count + 1);
    uint8_t *kinds = tt_arena_alloc(input->arena, input->workloads.count + 1);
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
    decider.bindings.items = tt_arena_alloc(input->lists, bindings_size);
    if (is_claimed == NULL || kinds == NULL || decider.candidates == NULL ||
        decider.waves == NULL || decider.site_indexes == NULL || decider.reserved == NULL ||
        decider.selected == NULL || decider.bindings.items == NULL) {
        return TT_TOO_LARGE(err, "the namespace's placement data");
    }
    memset(is_claimed, 0, input->workloads.count + 1);
    for (size_t i = 0; i < input->workloads.count; i++) {
        kinds[i] = (uint8_t)(placed_of(input->workloads.items[i]) - tt_placed);
    }
    memset(decider.reserved, 0, (input->sites.count + 1) * sizeof decider.reserved[0]);
    decider.seen = tt_map_new(PLACEMENT_BINDINGS_MAX, NULL);
    tt_buf_init(&decider.key, 2 * TT_OBJECT_KEY_SIZE_MAX);
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < input->placements.count; i++) {
        decider.placement = input->placements.items[i];
        decider.placement_index = i;
        ret_bindings->processed = i;
        r = process_placement(&decider, is_claimed, kinds);
    }
    tt_map_free(decider.seen);
    tt_buf_fini(&decider.key);
    if (r == TT_OK) {
        *ret_bindings = decider.bindings;
        ret_bindings->processed = input->placements.count;
    }
    return r;
}
