/* Finds the dependencies of each workload once, unless overrides make it differ between sites, and
 * then binds them to each of its sites.
 *
 *   pods  → ServiceAccount → pull Secrets     pods ← Service ← Ingress → TLS Secrets
 *         → ConfigMaps, Secrets, claims            ← PodDisruptionBudget, NetworkPolicy
 *   RoleBinding → Role                    workload ← HorizontalPodAutoscaler
 *
 * RoleBindings are not companions: they would grant permissions at a site that the Placement's
 * author never requested. A reference is bound even if the hub lacks its object, so that its
 * Delivery is kept.
 *
 * Failure: the search takes workloads times companions steps, and fails beyond WORK_MAX, because
 * all namespaces share the thread. */
#include "reconciler/sites/dependencies.h"

#include "lib/json/build.h"
#include "model/object/selector.h"
#include "model/schema/format.h"
#include "reconciler/sites/manifest.h"
#include "reconciler/sites/named.h"

enum {
    WORK_MAX = 1 << 26, /* in JSON values visited; about a second */
    BIND_COST = 8,
    LABELS_PER_STEP = 16,
    NAME_SIZE_MAX = 253,
};

/* Services precede the Ingresses that route to them. */
const char *const placement_companions[] = {
    "serviceaccounts",          "services", "ingresses", "networkpolicies", "poddisruptionbudgets",
    "horizontalpodautoscalers", NULL};

struct dependency {
    const struct tt_placed *placed;
    struct tt_str name;
    bool is_required;
    unsigned secret_uses; /* as in placement_binding */
    struct dependency *next;
};
struct companion {
    const struct tt_placed *placed; /* NULL: not a known kind */
    yyjson_val *object;
    struct tt_str name;
    const struct tt_label_selector *pods; /* of a NetworkPolicy or PodDisruptionBudget */
};
struct finder {
    struct binder *binder;              /* borrowed */
    struct companion *companions;       /* parallel to the input's */
    struct placement_binding *workload; /* the current one */
    yyjson_val *placement;              /* of `workload` */
    struct dependency **head, **tail;   /* the list that is being built */
    /* Owned. Map a name to the `head` of the last list that includes it. */
    struct tt_map *services, *accounts;
    size_t selector_size, reference_size; /* JSON values, of all companions together */
    size_t work;                          /* so far */
    bool is_full;                         /* the arena is full */
};

static bool is_type(const struct tt_placed *placed, const char *plural)
{
    return placed != NULL && strcmp(placed->plural, plural) == 0;
}

static int charge(struct finder *finder, size_t work)
{
    finder->work += work;
    return finder->work <= WORK_MAX
               ? TT_OK
               : TT_FAIL(finder->binder->err, TT_EBADREQUEST,
                         "the namespace has too many workloads, Services, Ingresses, policies and "
                         "references to match them with each other: split it, or remove "
                         "spec.overrides");
}

/* ---- finding ---- */

/* Reports whether an object can have this name. Some references, such as a ServiceAccount's pull
 * Secrets, accept any text. */
static bool is_name(struct tt_str name)
{
    return name.len > 0 && name.len <= NAME_SIZE_MAX && format_path_segment(name) == NULL &&
           tt_str_find(name, '\0') < 0;
}

static bool is_skipped(struct finder *finder, const struct tt_placed *placed, struct tt_str name)
{
    yyjson_val *skipped = tt_json_get(finder->placement, "spec.skipDependencies"), *item;
    size_t index, count;
    finder->work += BIND_COST + yyjson_arr_size(skipped);
    yyjson_arr_foreach(skipped, index, count, item)
    {
        struct tt_str rest = tt_json_str_of(item), kind;
        if (tt_str_cut(&rest, '/', &kind) && tt_str_eq_c(kind, placed->kind) &&
            (rest.len == 0 || tt_str_eq(rest, name))) {
            return true;
        }
    }
    return !is_name(name) || tt_placed_is_builtin(tt_str_c(placed->kind), name);
}

/* Returns the index of the listed dependencies of a kind, or NULL if it has none. */
static struct tt_map *index_of(const struct finder *finder, const char *plural)
{
    return strcmp(plural, "services") == 0          ? finder->services
           : strcmp(plural, "serviceaccounts") == 0 ? finder->accounts
                                                    : NULL;
}

/* Appends a dependency and returns it, or NULL if it is skipped. */
static struct dependency *add(struct finder *finder, const char *plural, struct tt_str name,
                              bool is_required)
{
    const struct tt_placed *placed = tt_placed_plural(tt_str_c(plural));
    struct tt_map *index = index_of(finder, plural);
    if (is_skipped(finder, placed, name)) {
        return NULL;
    }
    struct dependency *dependency = tt_arena_alloc(finder->binder->in->arena, sizeof *dependency);
    if (dependency == NULL ||
        (index != NULL && tt_map_set(index, name, finder->head, NULL) != TT_OK)) {
        finder->is_full = true;
        return NULL;
    }
    *dependency = (struct dependency){.placed = placed, .name = name, .is_required = is_required};
    *finder->tail = dependency;
    finder->tail = &dependency->next;
    return dependency;
}

static int add_reference(void *ctx, const char *plural, struct tt_str name, bool is_required)
{
    (void)add(ctx, plural, name, is_required); /* nothing follows from it */
    return TT_OK;
}

static void add_secret(struct finder *finder, struct tt_str name, unsigned use)
{
    struct dependency *dependency = add(finder, "secrets", name, false);
    if (dependency != NULL) {
        dependency->secret_uses = use;
    }
}

/* Adds the Secrets of a ServiceAccount or an Ingress. They are optional, because a site may have
 * its own registry credentials or issue the certificate. */
static void add_secrets_of(struct finder *finder, yyjson_val *object)
{
    yyjson_val *item;
    size_t index, count;
    yyjson_arr_foreach(yyjson_obj_get(object, "imagePullSecrets"), index, count, item)
    {
        add_secret(finder, tt_json_get_str(item, "name"), PLACEMENT_SECRET_PULL);
    }
    yyjson_arr_foreach(tt_json_get(object, "spec.tls"), index, count, item)
    {
        add_secret(finder, tt_json_get_str(item, "secretName"), PLACEMENT_SECRET_TLS);
    }
}

static bool has(const struct finder *finder, const char *plural, struct tt_str name)
{
    return tt_map_get(index_of(finder, plural), name) == finder->head ||
           (strcmp(finder->workload->resource, plural) == 0 &&
            tt_str_eq(finder->workload->name, name));
}

static bool routes_to_service(const struct finder *finder, yyjson_val *ingress)
{
    yyjson_val *rule, *path;
    size_t i, rule_count, j, path_count;
    yyjson_arr_foreach(tt_json_get(ingress, "spec.rules"), i, rule_count, rule)
    {
        yyjson_arr_foreach(tt_json_get(rule, "http.paths"), j, path_count, path)
        {
            if (has(finder, "services", tt_json_get_str(path, "backend.service.name"))) {
                return true;
            }
        }
    }
    return has(finder, "services", tt_json_get_str(ingress, "spec.defaultBackend.service.name"));
}

static bool service_selects(yyjson_val *service, yyjson_mut_val *labels)
{
    yyjson_val *selector = tt_json_get(service, "spec.selector"), *key, *value;
    size_t index, count;
    yyjson_obj_foreach(selector, index, count, key, value)
    {
        if (!tt_json_same(tt_json_member(labels, tt_json_str_of(key)), value)) {
            return false;
        }
    }
    return yyjson_obj_size(selector) > 0;
}

/* An autoscaler would override the shares of a Placement that divides replicas. */
static bool scales_workload(const struct finder *finder, yyjson_val *autoscaler)
{
    yyjson_val *target = tt_json_get(autoscaler, "spec.scaleTargetRef");
    return tt_str_eq(tt_json_get_str(target, "name"), finder->workload->name) &&
           tt_str_eq(tt_json_get_str(target, "kind"),
                     tt_json_get_str(finder->workload->source, "kind")) &&
           !tt_str_eq_c(tt_json_get_str(finder->placement, "spec.spread"), "Divided");
}

/* Reports whether the companion belongs to the workload, whose pod template may be NULL. */
static bool accompanies(const struct finder *finder, const struct companion *companion,
                        yyjson_mut_val *template)
{
    yyjson_mut_val *labels = tt_json_mut_get(template, "metadata.labels");
    if (companion->pods != NULL) {
        return template != NULL && tt_label_selector_match(companion->pods, labels);
    }
    if (is_type(companion->placed, "services")) {
        return service_selects(companion->object, labels);
    }
    if (is_type(companion->placed, "ingresses")) {
        return routes_to_service(finder, companion->object);
    }
    if (is_type(companion->placed, "serviceaccounts")) {
        return has(finder, "serviceaccounts", companion->name);
    }
    return is_type(companion->placed, "horizontalpodautoscalers") &&
           scales_workload(finder, companion->object);
}

/* Builds the list of the current workload's dependencies in *finder->head. */
static int find(struct finder *finder)
{
    yyjson_mut_val *manifest = finder->workload->object, *template = named_pod_template(manifest);
    const struct tt_placed *placed = tt_placed_plural(tt_str_c(finder->workload->resource));
    const struct named_visit visit = {add_reference, finder, &finder->work};
    size_t label_count = yyjson_mut_obj_size(tt_json_mut_get(template, "metadata.labels"));
    int r = charge(finder, finder->selector_size * (1 + label_count / LABELS_PER_STEP) +
                               finder->reference_size);
    if (r != TT_OK) {
        return r;
    }
    finder->tail = finder->head;
    r = named_by_pod(tt_json_mut_get(template, "spec"), &visit);
    if (is_type(placed, "statefulsets")) {
        (void)add(finder, "services", tt_json_mut_get_str(manifest, "spec.serviceName"), false);
    } else if (is_type(placed, "serviceaccounts") || is_type(placed, "ingresses")) {
        add_secrets_of(finder, finder->workload->source);
    } else if (is_type(placed, "rolebindings") &&
               tt_str_eq_c(tt_json_mut_get_str(manifest, "roleRef.kind"), "Role")) {
        (void)add(finder, "roles", tt_json_mut_get_str(manifest, "roleRef.name"), true);
    }
    for (size_t i = 0; i < finder->binder->in->companions.count; i++) {
        const struct companion *companion = &finder->companions[i];
        if (accompanies(finder, companion, template) &&
            add(finder, companion->placed->plural, companion->name, false) != NULL) {
            add_secrets_of(finder, companion->object);
        }
    }
    return finder->is_full ? TT_TOO_LARGE(finder->binder->err, "the namespace's placement data")
                           : r;
}

/* ---- binding ---- */

/* Extends the uses of a bound Secret by those of another reference. */
static void add_uses(struct placement_binding *binding, unsigned uses)
{
    binding->secret_uses = binding->secret_uses != 0 && uses != 0 ? binding->secret_uses | uses : 0;
}

/* Binds a dependency of the current workload to its site, once for each Placement. */
static int bind_one(struct finder *finder, const struct dependency *dependency)
{
    const struct placement_binding *workload = finder->workload;
    const struct tt_placed *placed = dependency->placed;
    const struct placement_binding *required_by = dependency->is_required ? workload : NULL;
    struct placement_binding *last =
        binder_find(finder->binder, workload->site, placed->plural, dependency->name);
    if (last != NULL) {
        struct placement_binding *all = finder->binder->bindings.items;
        add_uses(last, dependency->secret_uses);
        add_uses(last->primary != NULL ? &all[last->primary - all] : last, dependency->secret_uses);
    }
    if (last != NULL && last->placement == workload->placement) {
        last->required_by = last->required_by != NULL ? last->required_by : required_by;
        return TT_OK;
    }
    if (last != NULL && last->primary != NULL && last->primary->placement == workload->placement) {
        return TT_OK;
    }
    const struct placement_binding binding = {.site = workload->site,
                                              .group = tt_str_c(placed->group),
                                              .plural = tt_str_c(placed->plural),
                                              .resource = placed->plural,
                                              .name = dependency->name,
                                              .placement = workload->placement,
                                              .wave = workload->wave,
                                              .is_lost = workload->is_lost,
                                              .is_stranded = workload->is_stranded,
                                              .secret_uses = dependency->secret_uses,
                                              .required_by = required_by};
    return binder_add(finder->binder, &binding);
}

/* Binds a dependency that the site may provide itself. `name` may be temporary. */
static int bind_optional(struct finder *finder, const char *plural, struct tt_str name)
{
    const struct dependency dependency = {.placed = tt_placed_plural(tt_str_c(plural)),
                                          .name = name};
    struct placement_bindings *all = &finder->binder->bindings;
    size_t at = all->count;
    int r = is_skipped(finder, dependency.placed, name) ? TT_OK : bind_one(finder, &dependency);
    if (r != TT_OK || all->count == at) {
        return r;
    }
    all->items[at].name.ptr = tt_arena_strndup(finder->binder->in->arena, name.ptr, name.len);
    return all->items[at].name.ptr != NULL
               ? TT_OK
               : TT_TOO_LARGE(finder->binder->err, "the namespace's placement data");
}

static int by_name(const void *name, const void *item)
{
    return tt_str_cmp(*(const struct tt_str *)name,
                      tt_json_get_str(*(yyjson_val *const *)item, "metadata.name"));
}

/* Binds a Function and its Secret. If the hub lacks the Function, sets *ret_is_missing and keeps
 * the last delivered Secret, so that the site's Function does not lose it. */
static int bind_function(struct finder *finder, struct tt_str name, bool *ret_is_missing)
{
    const struct placement_input *in = finder->binder->in;
    const struct placement_binding *last =
        binder_find(finder->binder, finder->workload->site, "functions", name);
    *ret_is_missing = false;
    if ((last != NULL && last->placement == finder->workload->placement) ||
        is_skipped(finder, tt_placed_plural(TT_STR("functions")), name)) {
        return TT_OK; /* including its Secret */
    }
    int r = bind_optional(finder, "functions", name);
    yyjson_val *const *function =
        in->functions.count > 0
            ? bsearch(&name, in->functions.items, in->functions.count, sizeof *function, by_name)
            : NULL;
    yyjson_val *manifest = function != NULL ? *function : NULL;
    *ret_is_missing = function == NULL;
    if (r == TT_OK && function == NULL) {
        r = binder_input_error(finder->binder, in->delivered(in->ctx, finder->workload->site,
                                                             "functions", name, &manifest));
    }
    return r == TT_OK ? bind_optional(finder, "secrets", tt_json_get_str(manifest, "spec.secret"))
                      : r;
}

/* Keeps the pull Secrets of a ServiceAccount that the hub lacks, because the site still has it. */
static int bind_last_pull_secrets(struct finder *finder, struct tt_str account)
{
    const struct placement_input *in = finder->binder->in;
    yyjson_val *manifest = NULL, *item;
    size_t index, count;
    if (binder_find(finder->binder, finder->workload->site, "serviceaccounts", account) != NULL) {
        return TT_OK; /* selected, or already handled */
    }
    int r =
        binder_input_error(finder->binder, in->delivered(in->ctx, finder->workload->site,
                                                         "serviceaccounts", account, &manifest));
    yyjson_arr_foreach(yyjson_obj_get(manifest, "imagePullSecrets"), index, count, item)
    {
        const struct dependency secret = {.placed = tt_placed_plural(TT_STR("secrets")),
                                          .name = tt_json_get_str(item, "name"),
                                          .secret_uses = PLACEMENT_SECRET_PULL};
        if (r == TT_OK && !is_skipped(finder, secret.placed, secret.name)) {
            r = bind_one(finder, &secret);
        }
    }
    return r;
}

/* Binds what a Stack or StateMachine names. It is optional, because the site may provide it. */
static int bind_named(void *ctx, const char *plural, struct tt_str name, bool is_required)
{
    bool is_missing;
    (void)is_required;
    if (strcmp(plural, "functions") != 0) {
        return bind_optional(ctx, plural, name);
    }
    int r = bind_function(ctx, name, &is_missing);
    return r == TT_OK && is_missing /* "default" is the fallback */
               ? bind_function(ctx, TT_STR("default"), &is_missing)
               : r;
}

/* Leaves the workload's replicas to the autoscaler that is delivered with it. */
static int release_replicas(struct finder *finder)
{
    const struct placement_input *in = finder->binder->in;
    if (placement_has_local_replicas(finder->workload->local)) {
        return TT_OK;
    }
    yyjson_val *fields =
        placement_freeze(in->arena, TT_JSON_BUILD(in->doc, "[%]", TT_IN("spec.replicas")));
    return fields != NULL ? binder_add_local(finder->binder, finder->workload, fields)
                          : TT_TOO_LARGE(finder->binder->err, "the namespace's placement data");
}

/* Points finder->head at the current workload's dependencies. `found` caches them by Placement and
 * source object. */
static int find_cached(struct finder *finder, struct tt_map *found)
{
    const uintptr_t id[] = {(uintptr_t)finder->placement, (uintptr_t)finder->workload->source};
    struct tt_str key = tt_str((const char *)id, sizeof id);
    bool is_uniform = yyjson_arr_size(tt_json_get(finder->placement, "spec.overrides")) == 0;
    finder->head = is_uniform ? tt_map_get(found, key) : NULL;
    if (finder->head != NULL) {
        return TT_OK;
    }
    finder->head = tt_arena_alloc(finder->binder->in->arena, sizeof(struct dependency *));
    if (finder->head == NULL) {
        return TT_TOO_LARGE(finder->binder->err, "the namespace's placement data");
    }
    *finder->head = NULL;
    int r = find(finder);
    return r == TT_OK ? tt_map_set(found, key, finder->head, finder->binder->err) : r;
}

/* Reports whether the hub has the referenced ServiceAccount, which is then listed again as a
 * companion. */
static bool has_account(const struct dependency *reference)
{
    for (const struct dependency *one = reference->next; one != NULL; one = one->next) {
        if (one->placed == reference->placed) {
            return true;
        }
    }
    return false;
}

static int bind_all(struct finder *finder, struct tt_map *found)
{
    struct placement_binding *workload = finder->workload;
    const struct named_visit visit = {bind_named, finder, &finder->work};
    if (strcmp(workload->resource, "stacks") == 0) {
        return named_by_stack(workload->object, &visit, finder->binder->err);
    }
    if (strcmp(workload->resource, "statemachines") == 0) {
        return named_by_state_machine(workload->object, &visit, &workload->is_dynamic);
    }
    if (strcmp(workload->resource, "functions") == 0) {
        return bind_optional(finder, "secrets",
                             tt_json_mut_get_str(workload->object, "spec.secret"));
    }
    int r = find_cached(finder, found);
    if (r != TT_OK) {
        return r;
    }
    for (const struct dependency *one = *finder->head; r == TT_OK && one != NULL; one = one->next) {
        if (is_type(one->placed, "serviceaccounts") && one->is_required && !has_account(one)) {
            r = bind_last_pull_secrets(finder, one->name);
        }
        if (r == TT_OK) {
            r = bind_one(finder, one);
        }
        if (r == TT_OK && is_type(one->placed, "horizontalpodautoscalers")) {
            r = release_replicas(finder);
        }
        finder->work += BIND_COST;
    }
    return r;
}

/* Adds the parts of a companion that `find` visits to the cost of each search. */
static void measure(struct finder *finder, yyjson_val *companion)
{
    finder->selector_size += binder_count_values(tt_json_get(companion, "spec.selector")) +
                             binder_count_values(tt_json_get(companion, "spec.podSelector"));
    finder->reference_size += 1 + binder_count_values(tt_json_get(companion, "spec.rules")) +
                              binder_count_values(tt_json_get(companion, "spec.tls")) +
                              binder_count_values(yyjson_obj_get(companion, "imagePullSecrets"));
}

static int read_companions(struct finder *finder)
{
    const struct placement_input *in = finder->binder->in;
    finder->companions =
        tt_arena_alloc(in->arena, (in->companions.count + 1) * sizeof *finder->companions);
    if (finder->companions == NULL) {
        return TT_TOO_LARGE(finder->binder->err, "the namespace's placement data");
    }
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < in->companions.count; i++) {
        yyjson_val *object = in->companions.items[i];
        struct companion *companion = &finder->companions[i];
        *companion =
            (struct companion){.placed = tt_placed_kind(tt_json_get_str(object, "apiVersion"),
                                                        tt_json_get_str(object, "kind")),
                               .object = object,
                               .name = tt_json_get_str(object, "metadata.name")};
        measure(finder, object);
        bool is_policy = is_type(companion->placed, "networkpolicies");
        if (is_policy || is_type(companion->placed, "poddisruptionbudgets")) {
            r = tt_label_selector_ifrom(
                in->arena, tt_json_get(object, is_policy ? "spec.podSelector" : "spec.selector"),
                &companion->pods, finder->binder->err);
        }
    }
    return r;
}

int dependencies_bind(struct binder *binder, size_t *ret_placement)
{
    struct finder finder = {.binder = binder,
                            .services = tt_map_new(2 * PLACEMENT_BINDINGS_MAX, NULL),
                            .accounts = tt_map_new(2 * PLACEMENT_BINDINGS_MAX, NULL)};
    struct tt_map *found = tt_map_new(PLACEMENT_BINDINGS_MAX, NULL);
    size_t count = binder->bindings.count;
    int r = count > 0 ? read_companions(&finder) : TT_OK;
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        finder.workload = &binder->bindings.items[i];
        finder.placement = binder->in->placements.items[finder.workload->placement];
        *ret_placement = finder.workload->placement;
        r = bind_all(&finder, found);
        if (r == TT_OK) {
            r = charge(&finder, 0);
        }
    }
    tt_map_free(found);
    tt_map_free(finder.services);
    tt_map_free(finder.accounts);
    return r;
}
