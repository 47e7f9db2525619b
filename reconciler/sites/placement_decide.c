/* For each Placement, by name: its sites, by name → all work that it selects and no earlier
 * one did → who of them runs it → the manifest for each site: replicas, then overrides → what that
 * names.
 *
 * Who has one more when replicas do not divide evenly keeps it; else names decide, so that equal
 * input gives equal shares. A site that is lost keeps what it had, to the pod, and the others share
 * all of the work: so nothing there changes when it comes back, and they hand its part back. Where
 * some sites are enough, those that have it longest keep it: a substitute gives way, and nothing
 * else moves.
 *
 * A Placement has the work that it selects for itself; one that names its sites has it only there,
 * and for the others it is as if those sites were not among theirs. */
#include "reconciler/sites/placement_decide.h"

#include "base/intmath.h"
#include "base/map.h"
#include "model/kinds/core/quota_usage.h"
#include "model/object/keys.h"
#include "model/object/selector.h"
#include "model/patch/strategic.h"
#include "model/patch/three_way.h"
#include "reconciler/sites/named.h"

/* A pod that asks for nothing takes something all the same: a tenth of a core, as schedulers have
 * it. More than the second is more than there is. */
#define CPU_DEFAULT (TT_QUANTITY_ONE / 10)
#define CPU_MAX     ((tt_i128)1 << 60)

/* A chosen site, and what becomes of it. */
struct candidate {
    struct placement_standing standing; /* zero unless it was asked for */
    bool is_others;                     /* it has the work from an earlier Placement */
    bool is_running;                    /* it has a part of the work */
    size_t place;                       /* among those that are running */
    int64_t replicas;                   /* it is to run so many */
};
struct decider {
    const struct placement_input *in; /* borrowed */
    struct placement_wishes wishes;   /* so far */
    struct tt_map *seen;              /* by key_of: what is in wishes; owned */
    struct tt_buf key;                /* of key_of; owned */
    yyjson_val *placement;            /* at hand */
    size_t placement_index;           /* of it */
    yyjson_val **chosen;              /* its sites */
    size_t *waves;                    /* by index of chosen: its turn */
    size_t *places;                   /* likewise: its index in in->sites */
    tt_i128 *taken;                   /* by that: CPU of what was placed, and does not run yet */
    size_t wave;                      /* of the site that is being placed */
    bool is_lost;                     /* that site */
    bool is_spared;                   /* it has no replica, and others have some */
    size_t chosen_count;              /* of chosen */
    struct candidate *candidates;     /* by index of chosen; for the work at hand */
    size_t running_count;             /* of them: those that share the work */
    struct tt_err *err;               /* may be NULL */
};

static struct tt_str name_of(yyjson_val *object)
{
    return tt_json_get_str(object, "metadata.name");
}

static const struct tt_placed *placed_of(yyjson_val *object)
{
    return tt_placed_kind(tt_json_get_str(object, "apiVersion"), tt_json_get_str(object, "kind"));
}

/* selector: a LabelSelector; object: whose labels are asked. */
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

bool placement_takes(yyjson_val *placement, const struct tt_placed *placed)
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

/* The writer's right was judged for these names (api/admission/plugins/placement.c): others are out of
 * reach, whatever their labels say one day. */
static bool is_within_reach(yyjson_val *placement, yyjson_val *site)
{
    yyjson_val *names = tt_json_get(placement, "spec.siteNames"), *name;
    struct tt_str wanted = name_of(site);
    size_t index, count;
    yyjson_arr_foreach(names, index, count, name)
    {
        if (tt_str_eq(tt_json_str_of(name), wanted)) {
            return true;
        }
    }
    return yyjson_arr_size(names) == 0;
}

int placement_chooses(struct tt_arena *arena, yyjson_val *placement, yyjson_val *site,
                      bool *ret_chooses, struct tt_err *err)
{
    int r = selects(arena, tt_json_get(placement, "spec.sites"), site, ret_chooses, err);
    if (r == TT_OK) {
        *ret_chooses = *ret_chooses && is_within_reach(placement, site);
    }
    return r;
}

bool placement_leaves_replicas(yyjson_val *local)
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

/* ---- wishes ---- */

/* Of an object at a site; valid until the next one is made. */
static struct tt_str key_of(struct decider *decider, yyjson_val *site, const char *resource,
                            struct tt_str name)
{
    tt_buf_reset(&decider->key);
    tt_buf_printf(&decider->key, "%.*s/%s/%.*s", TT_STR_ARG(name_of(site)), resource,
                  TT_STR_ARG(name));
    return tt_buf_view(&decider->key);
}

static bool is_wished(struct decider *decider, yyjson_val *site, const char *resource,
                      struct tt_str name)
{
    return tt_map_get(decider->seen, key_of(decider, site, resource, name)) != NULL;
}

static int add(struct decider *decider, yyjson_val *site, const char *resource, struct tt_str name,
               yyjson_mut_val *object)
{
    if (name.len == 0 || is_wished(decider, site, resource, name)) {
        return TT_OK;
    }
    if (!tt_buf_ok(&decider->key) || decider->wishes.count == PLACEMENT_WISHES_MAX) {
        return TT_TOO_LARGE(decider->err, "the namespace's placement data");
    }
    decider->wishes.items[decider->wishes.count++] =
        (struct placement_wish){.site = name_of(site),
                                .resource = resource,
                                .name = name,
                                .placement = decider->placement_index,
                                .wave = decider->wave,
                                .is_lost = decider->is_lost,
                                .is_left = decider->is_lost && decider->running_count == 0,
                                .is_spared = decider->is_spared,
                                .object = object};
    decider->wishes.has_stacks |= strcmp(resource, "stacks") == 0;
    decider->wishes.wave_count = tt_size_max(decider->wishes.wave_count, decider->wave + 1);
    return tt_map_set(decider->seen, tt_buf_view(&decider->key), decider, decider->err);
}

/* How pod templates name other objects: the member, and the one in it that is the name. */
static const struct {
    const char *member, *name; /* static, as the next */
    const char *resource;      /* plural, of what is named */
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

/* All that a part of a template names; its depth is that of a document. */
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
    return tt_str_eq_c(annotation, TT_LAST_APPLIED) || tt_str_eq_c(annotation, TT_STACK_MARK) ||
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

/* Members that are there. */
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

/* What is home's alone. Addresses are each cluster's own to give; "None" is none. A Stack that is
 * to be at sites only is suspended at home. */
static void drop_own(yyjson_mut_val *manifest)
{
    if (tt_str_eq_c(tt_json_mut_get_str(manifest, "kind"), "Stack")) {
        (void)tt_json_remove_path(manifest, "spec.suspend"); /* it may not be there */
    }
    if (tt_str_eq_c(tt_json_mut_get_str(manifest, "kind"), "Service") &&
        !tt_str_eq_c(tt_json_mut_get_str(manifest, "spec.clusterIP"), "None")) {
        (void)tt_json_remove_path(manifest, "spec.clusterIP"); /* it may have none */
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
        drop_own(manifest);
    }
    return ok ? manifest : NULL;
}

/* At all sites, or at each. */
static int64_t all_replicas(const struct decider *decider, yyjson_val *work)
{
    return tt_json_get_i64(decider->placement, "spec.replicas",
                           tt_json_get_i64(work, "spec.replicas", 1));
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
        bool is_meant = false;
        int r = selects(decider->in->arena, yyjson_obj_get(change, "sites"), site, &is_meant,
                        decider->err);
        if (r == TT_OK && is_meant) {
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

/* ---- who runs it ---- */

/* What all pods of this plan take is not in what the site said is free. */
static void take_room(struct decider *decider, yyjson_val *work)
{
    struct tt_quantity one;
    bool says =
        tt_pod_amount(tt_json_get(work, "spec.template.spec"), "requests", TT_STR("cpu"), &one);
    tt_i128 cpu = !says ? CPU_DEFAULT : one.nano < CPU_MAX ? one.nano : CPU_MAX;
    for (size_t i = 0; i < decider->chosen_count; i++) {
        const struct candidate *site = &decider->candidates[i];
        int64_t more = site->is_running ? site->replicas - site->standing.ready : 0;
        decider->taken[decider->places[i]] += more > 0 ? cpu * more : 0;
    }
}

static void leave_room(const struct decider *decider, size_t at, struct placement_standing *site)
{
    tt_i128 rest = site->merit - decider->taken[decider->places[at]];
    if (tt_str_eq_c(tt_json_get_str(decider->placement, "spec.prefer"), "Capacity")) {
        site->merit = rest > -INT64_MAX ? (int64_t)rest : -INT64_MAX;
    }
}

static bool is_before(const struct placement_standing *a, const struct placement_standing *b)
{
    return a->has_it != b->has_it ? a->has_it
           : a->has_it            ? a->since_ms < b->since_ms
                                  : a->merit > b->merit;
}

/* The best of those that are neither lost nor running yet, and free; the first by name of equals.
 * NULL: none. */
static struct candidate *next_site(const struct decider *decider)
{
    struct candidate *best = NULL;
    for (size_t i = 0; i < decider->chosen_count; i++) {
        struct candidate *site = &decider->candidates[i];
        if (!site->is_running && !site->is_others && !site->standing.is_lost &&
            (best == NULL || is_before(&site->standing, &best->standing))) {
            best = site;
        }
    }
    return best;
}

/* Where it begins that sites have one more when replicas do not divide evenly: else the first ones
 * by name had all of that. */
static size_t turn_of(yyjson_val *work)
{
    struct tt_str name = name_of(work);
    size_t turn = 0;
    for (size_t i = 0; i < name.len; i++) {
        turn += (unsigned char)name.ptr[i];
    }
    return turn;
}

/* All that are not lost, or the best `wanted` of them. */
static void choose_running(struct decider *decider, int64_t wanted)
{
    struct candidate *site = NULL;
    bool are_all = wanted >= (int64_t)decider->chosen_count;
    while (!are_all && wanted-- > 0 && (site = next_site(decider)) != NULL) {
        site->is_running = true;
    }
    decider->running_count = 0;
    for (size_t i = 0; i < decider->chosen_count; i++) {
        site = &decider->candidates[i];
        site->is_running |= are_all && !site->is_others && !site->standing.is_lost;
        decider->running_count += site->is_running;
    }
}

static bool is_divided(const struct decider *decider)
{
    return tt_str_eq_c(tt_json_get_str(decider->placement, "spec.spread"), "Divided");
}

static int64_t part_of(const struct decider *decider, int64_t all, const struct candidate *site)
{
    int64_t sites = (int64_t)decider->running_count;
    return !site->is_running      ? site->standing.replicas
           : !is_divided(decider) ? all
                                  : all / sites + ((int64_t)site->place < all % sites ? 1 : 0);
}

/* Who runs more than its part goes on with that until the others' pods are ready: a site that
 * joined may not let anything run. */
static void keep_until_ready(struct decider *decider)
{
    int64_t open = 0;
    for (size_t i = 0; i < decider->chosen_count; i++) {
        const struct candidate *site = &decider->candidates[i];
        int64_t less = site->replicas - site->standing.ready;
        bool is_open = !site->standing.is_settled || site->replicas > site->standing.replicas;
        open += site->is_running && is_open && less > 0 ? less : 0;
    }
    for (size_t i = 0; i < decider->chosen_count && open > 0; i++) {
        struct candidate *site = &decider->candidates[i];
        int64_t more = site->is_running ? site->standing.ready - site->replicas : 0;
        more = more < open ? more : open;
        if (more > 0) {
            site->replicas += more;
            open -= more;
        }
    }
}

/* What cannot be divided evenly stays with who has one more, and is given in turn otherwise. */
static void order_places(struct decider *decider, int64_t all, size_t turn)
{
    int64_t sites = (int64_t)decider->running_count;
    size_t place = 0;
    for (int round = 0; round < 2 && sites > 0; round++) {
        for (size_t i = 0; i < decider->chosen_count; i++) {
            struct candidate *site = &decider->candidates[(turn + i) % decider->chosen_count];
            bool has_more = site->standing.has_it && site->standing.replicas > all / sites;
            if (site->is_running && has_more == (round == 0)) {
                site->place = place++;
            }
        }
    }
}

static void divide(struct decider *decider, yyjson_val *work)
{
    int64_t all = all_replicas(decider, work);
    order_places(decider, all, turn_of(work));
    for (size_t i = 0; i < decider->chosen_count; i++) {
        decider->candidates[i].replicas = part_of(decider, all, &decider->candidates[i]);
    }
    if (is_divided(decider)) {
        keep_until_ready(decider);
    }
}

/* r: of a question to the input. */
static int cannot_ask(const struct decider *decider, int r)
{
    return r == TT_EUNAVAILABLE ? TT_FAIL(decider->err, r, "what sites were told does not open")
           : r == TT_OK         ? r
                                : TT_TOO_LARGE(decider->err, "the namespace's placement data");
}

static int share(struct decider *decider, yyjson_val *work)
{
    const struct placement_input *in = decider->in;
    int64_t wanted = tt_json_get_i64(decider->placement, "spec.count", INT64_MAX);
    bool is_asked = wanted != INT64_MAX || is_divided(decider) ||
                    tt_json_get(decider->placement, "spec.failover") != NULL;
    const char *resource = placed_of(work)->plural;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < decider->chosen_count; i++) {
        struct candidate *site = &decider->candidates[i];
        *site = (struct candidate){
            .is_others = is_wished(decider, decider->chosen[i], resource, name_of(work))};
        r = is_asked && !site->is_others
                ? in->stand(in->ctx, decider->placement, decider->chosen[i], work, &site->standing)
                : TT_OK;
        leave_room(decider, i, &site->standing);
    }
    choose_running(decider, wanted);
    divide(decider, work);
    if (is_asked) {
        take_room(decider, work);
    }
    return cannot_ask(decider, r);
}

/* ---- the decision ---- */

/* What pods name, and the Service by which those of a StatefulSet find each other. */
static int add_named_by_pods(struct decider *decider, yyjson_val *site, yyjson_mut_val *manifest)
{
    yyjson_mut_val *pod = tt_json_mut_get(manifest, "spec.template.spec");
    int r = add_references(decider, site, pod);
    r = r == TT_OK ? add_pull_secrets(decider, site, pod) : r;
    return r == TT_OK ? add(decider, site, "services",
                            tt_json_mut_get_str(manifest, "spec.serviceName"), NULL)
                      : r;
}

/* Of named_visit. */
struct naming {
    struct decider *decider; /* borrowed */
    yyjson_val *site;        /* which is to have what is named */
};

static int by_name(const void *name, const void *item)
{
    return tt_str_cmp(*(const struct tt_str *)name, name_of(*(yyjson_val *const *)item));
}

/* With the Secret that it is called with. One that home does not have leaves the site what it was
 * told: no Function there is to lose its Secret by that. ret_is_missing: home has none. */
static int add_function(struct decider *decider, yyjson_val *site, struct tt_str name,
                        bool *ret_is_missing)
{
    const struct placement_input *in = decider->in;
    *ret_is_missing = false;
    if (is_wished(decider, site, "functions", name)) {
        return TT_OK; /* and what it needs */
    }
    /* What the definition calls it is not quite the object's name, so that is nobody's yet. */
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
        r = cannot_ask(decider, in->told_secret(in->ctx, site, name, &secret));
    }
    return r == TT_OK ? add(decider, site, "secrets", secret, NULL) : r;
}

static int add_copy(void *ctx, const char *resource, struct tt_str name)
{
    const struct naming *naming = ctx;
    struct decider *decider = naming->decider;
    bool is_missing;
    if (strcmp(resource, "functions") != 0) {
        return add(decider, naming->site, resource, name, NULL);
    }
    int r = add_function(decider, naming->site, name, &is_missing);
    return r == TT_OK && is_missing /* the one named default answers for it */
               ? add_function(decider, naming->site, TT_STR("default"), &is_missing)
               : r;
}

static int add_named(struct decider *decider, yyjson_val *site, yyjson_mut_val *manifest,
                     bool *ret_is_open)
{
    struct naming naming = {decider, site};
    const struct named_visit visit = {add_copy, &naming};
    struct tt_str kind = tt_json_mut_get_str(manifest, "kind");
    return tt_str_eq_c(kind, "Stack")          ? named_by_stack(manifest, &visit, decider->err)
           : tt_str_eq_c(kind, "StateMachine") ? named_by_machine(manifest, &visit, ret_is_open)
                                               : add_named_by_pods(decider, site, manifest);
}

static int place(struct decider *decider, yyjson_val *work, size_t at)
{
    yyjson_val *site = decider->chosen[at];
    yyjson_mut_doc *doc = decider->in->doc;
    const struct tt_placed *placed = placed_of(work);
    bool has_pods = placed->end == TT_PLACED_PODS;
    decider->wave = decider->waves[at];
    decider->is_lost = !decider->candidates[at].is_running;
    yyjson_mut_val *manifest = placement_manifest(doc, work);
    int64_t share = decider->candidates[at].replicas;
    yyjson_mut_val *replicas = yyjson_mut_sint(doc, share);
    decider->is_spared = has_pods && share == 0 && all_replicas(decider, work) > 0;
    if (manifest == NULL || (has_pods && !tt_json_set(doc, manifest, "spec.replicas", replicas))) {
        return TT_TOO_LARGE(decider->err, "the namespace's placement data");
    }
    int r = override(decider, site, manifest);
    struct placement_wish *wish = &decider->wishes.items[decider->wishes.count];
    r = r == TT_OK ? add(decider, site, placed->plural, name_of(work), manifest) : r;
    bool is_new = wish < &decider->wishes.items[decider->wishes.count], is_open = false;
    r = r == TT_OK ? add_named(decider, site, manifest, &is_open) : r;
    if (is_new) {
        wish->is_open = is_open;
    }
    return r;
}

/* The first wave that has the site; behind all where there is none. */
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

static int choose_sites(struct decider *decider)
{
    const struct placement_list *sites = &decider->in->sites;
    int r = TT_OK;
    decider->chosen_count = 0;
    for (size_t i = 0; r == TT_OK && i < sites->count; i++) {
        bool is_chosen = false;
        r = placement_chooses(decider->in->arena, decider->placement, sites->items[i], &is_chosen,
                              decider->err);
        if (is_chosen) {
            r = find_wave(decider, sites->items[i], &decider->waves[decider->chosen_count]);
            decider->places[decider->chosen_count] = i;
            decider->chosen[decider->chosen_count++] = sites->items[i];
        }
    }
    return r;
}

/* is_taken: by index of the work, whether an earlier Placement selected it for all sites. One that
 * names its sites may be of somebody who has no say at others. */
static int follow(struct decider *decider, bool *is_taken)
{
    const struct placement_list *works = &decider->in->works;
    yyjson_val *selector = tt_json_get(decider->placement, "spec.selector");
    bool is_confined = yyjson_arr_size(tt_json_get(decider->placement, "spec.siteNames")) > 0;
    int r = choose_sites(decider);
    for (size_t w = 0; r == TT_OK && w < works->count; w++) {
        yyjson_val *work = works->items[w];
        bool is_selected = false;
        if (is_taken[w] || !placement_takes(decider->placement, placed_of(work))) {
            continue;
        }
        r = selects(decider->in->arena, selector, work, &is_selected, decider->err);
        if (r != TT_OK || !is_selected) {
            continue;
        }
        is_taken[w] = !is_confined;
        r = share(decider, work);
        for (size_t i = 0; r == TT_OK && i < decider->chosen_count; i++) {
            const struct candidate *site = &decider->candidates[i];
            bool is_kept = site->standing.is_lost && site->standing.has_it;
            r = site->is_running || is_kept ? place(decider, work, i) : TT_OK;
        }
    }
    return r == TT_OK ? r
                      : TT_WRAP(decider->err, r, "placement %.*s",
                                TT_STR_ARG(name_of(decider->placement)));
}

int placement_decide(const struct placement_input *input, struct placement_wishes *ret_wishes,
                     struct tt_err *err)
{
    struct decider decider = {.in = input, .err = err};
    size_t wishes_size = PLACEMENT_WISHES_MAX * sizeof *decider.wishes.items;
    bool *is_taken = tt_arena_alloc(input->arena, input->works.count + 1);
    decider.chosen =
        tt_arena_alloc(input->arena, (input->sites.count + 1) * sizeof decider.chosen[0]);
    decider.waves =
        tt_arena_alloc(input->arena, (input->sites.count + 1) * sizeof decider.waves[0]);
    decider.places =
        tt_arena_alloc(input->arena, (input->sites.count + 1) * sizeof decider.places[0]);
    decider.taken =
        tt_arena_alloc(input->arena, (input->sites.count + 1) * sizeof decider.taken[0]);
    decider.candidates =
        tt_arena_alloc(input->arena, (input->sites.count + 1) * sizeof decider.candidates[0]);
    decider.wishes.items = tt_arena_alloc(input->lists, wishes_size);
    if (is_taken == NULL || decider.candidates == NULL || decider.waves == NULL ||
        decider.places == NULL || decider.taken == NULL || decider.chosen == NULL ||
        decider.wishes.items == NULL) {
        return TT_TOO_LARGE(err, "the namespace's placement data");
    }
    memset(is_taken, 0, input->works.count + 1);
    memset(decider.taken, 0, (input->sites.count + 1) * sizeof decider.taken[0]);
    decider.seen = tt_map_new(PLACEMENT_WISHES_MAX, NULL);
    tt_buf_init(&decider.key, 2 * TT_OBJECT_KEY_SIZE_MAX);
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < input->placements.count; i++) {
        decider.placement = input->placements.items[i];
        decider.placement_index = i;
        ret_wishes->followed = i;
        r = follow(&decider, is_taken);
    }
    tt_map_free(decider.seen);
    tt_buf_fini(&decider.key);
    if (r == TT_OK) {
        *ret_wishes = decider.wishes;
        ret_wishes->followed = input->placements.count;
    }
    return r;
}
