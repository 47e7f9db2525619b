/* Repeats the admission of each Placement for its identity, and authorizes each object that it
 * delivers for that object's own identity (api/admission/delivered/delivered.h). With overrides,
 * the objects are authorized for both identities. A Delivery does not name its Placement, so a
 * paused Placement keeps every obsolete Delivery that it could have caused. */
#include "reconciler/sites/pause.h"

#include "api/admission/delivered/delivered.h"
#include "api/admission/delivered/pruning.h"
#include "base/intmath.h"
#include "base/map.h"
#include "model/kinds/network/service_address.h"
#include "model/kinds/site/tenants.h"
#include "model/object/selector.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/sites/binder.h"
#include "reconciler/sites/manifest.h"

enum { LISTED_SIZE_MAX = 8 << 10 };
enum { SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 64 << 20 };
enum { STEPS_MAX = 1 << 26, PAIR_STEPS = 16, LABEL_STEPS_MAX = 16 }; /* in string comparisons */

/* Checks that the identity may read the hub objects that the Placement at index `at` delivers. The
 * message names no object, because the identity may not know of it. */
static int authorize_reads(struct tt_admission *identity, struct tt_str ns,
                           const struct placement_bindings *bindings, size_t at, struct tt_err *err)
{
    struct tt_map *readable = tt_map_new(PLACEMENT_BINDINGS_MAX, NULL); /* whole types */
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < bindings->count; i++) {
        const struct placement_binding *binding = &bindings->items[i];
        if (binding->placement != at || binding->stack != NULL ||
            tt_map_get(readable, tt_str_c(binding->resource)) != NULL) {
            continue;
        }
        struct tt_object_ref ref = {binding->group, binding->plural, ns, TT_STR("")};
        if (admission_allows_verb(identity, "get", &ref)) {
            r = tt_map_set(readable, tt_str_c(binding->resource), readable, err);
            continue;
        }
        ref.name = binding->name;
        if (!admission_allows_verb(identity, "get", &ref)) {
            r = TT_FAIL(err, TT_EFORBIDDEN,
                        "delivering %.*s requires permission to get them in the namespace",
                        TT_STR_ARG(binding->plural));
        }
    }
    tt_map_free(readable);
    return r;
}

/* Checks that the Placement at index `at` leaves no field to the sites that needs a permission. A
 * site could keep a value that the identity may not use, and most kinds record no author. */
static int authorize_local_fields(const struct placement_pass *run, size_t at, struct tt_err *err)
{
    yyjson_val *local = tt_json_get(run->rows.placements.views[at].root, "spec.local");
    if (yyjson_arr_size(local) == 0) {
        return TT_OK;
    }
    struct tt_map *checked = tt_map_new(PLACEMENT_BINDINGS_MAX, NULL); /* types */
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < run->bindings.count; i++) {
        const struct placement_binding *binding = &run->bindings.items[i];
        if (binding->placement != at || binding->local == NULL ||
            tt_map_get(checked, tt_str_c(binding->resource)) != NULL) {
            continue;
        }
        const struct tt_kind *kind = binder_kind(run->pass->kinds, binding);
        struct tt_err cause;
        tt_err_init(&cause);
        r = kind == NULL || tt_delivered_check_local(kind, local, &cause) == TT_OK
                ? tt_map_set(checked, tt_str_c(binding->resource), checked, err)
                : TT_FAIL(err, TT_EFORBIDDEN, "in %s/%.*s: %s", binding->resource,
                          TT_STR_ARG(binding->name), tt_err_cause(&cause));
    }
    tt_map_free(checked);
    return r;
}

/* Authorizes the bindings of one Placement, each for the Placement's identity or for its own. */
struct authorizer {
    struct tt_pass *pass;         /* borrowed, like all members */
    struct tt_rbac **rbac;        /* for tt_pass_identity */
    struct tt_identity *identity; /* receives the identity of `source` */
    bool uses_own_identity;       /* false: `identity` is the Placement's */
    yyjson_val *source;           /* the stored object whose identity was resolved last */
    struct tt_arena *scratch;     /* holds one check */
    /* The addresses of the manifests and sources that have passed. The value is a manifest's scope,
     * a string in the pass's arena, if it has one, and otherwise the map. */
    struct tt_map *checked;
    yyjson_mut_val *last;          /* the last manifest of `source` that has passed */
    char *last_scope;              /* of `last`, or NULL */
    bool has_tenants;              /* of the namespace */
    yyjson_val *overrides;         /* of the Placement; may be NULL */
    uint64_t *scanned_size;        /* by the checks of all Placements */
    struct tt_buf *software_index; /* for those checks */
};

static struct tt_str key_of(const uintptr_t *address)
{
    return tt_str((const char *)address, sizeof *address);
}

/* Adds `address` to the checked ones. Returns false if it was among them. */
static bool visit(const struct authorizer *authorizer, const void *address)
{
    const uintptr_t value = (uintptr_t)address;
    const struct tt_str key = key_of(&value);
    if (tt_map_get(authorizer->checked, key) != NULL) {
        return false;
    }
    /* A full map only causes repeated checks. */
    int r = tt_map_set(authorizer->checked, key, authorizer->checked, NULL);
    (void)r;
    return true;
}

/* Returns a context for one check, and releases the memory of the previous one. */
static struct tt_admission begin_check(const struct authorizer *authorizer)
{
    const struct tt_admission *identity = &authorizer->identity->admission;
    tt_arena_reset(authorizer->scratch);
    tt_arena_hold_secret(authorizer->scratch);
    return (struct tt_admission){.version = identity->version,
                                 .arena = authorizer->scratch,
                                 .subject = identity->subject,
                                 .rbac = identity->rbac,
                                 .kinds = identity->kinds,
                                 .now_ms = identity->now_ms,
                                 .software_index = authorizer->software_index,
                                 .indexed_ns = authorizer->pass->ns,
                                 .scanned_size = authorizer->scanned_size};
}

/* Switches to the identity of the stored object `source`, unless the Placement's is used. */
static int use_source(struct authorizer *authorizer, yyjson_val *source, struct tt_err *err)
{
    if (source == authorizer->source) {
        return TT_OK;
    }
    authorizer->source = source;
    authorizer->last = NULL;
    return authorizer->uses_own_identity
               ? tt_pass_identity(authorizer->pass, authorizer->rbac, authorizer->pass->ns, source,
                                  authorizer->identity, err)
               : TT_OK;
}

/* Reports whether the manifests have the same text. Equality is not sufficient, because a Stack's
 * expressions can observe the order of keys and the notation of numbers. */
static bool has_same_text(yyjson_mut_val *a, yyjson_mut_val *b)
{
    TT_AUTO_BUF struct tt_buf of_a;
    TT_AUTO_BUF struct tt_buf of_b;
    tt_buf_init(&of_a, TT_JSON_SIZE_MAX);
    tt_buf_init(&of_b, TT_JSON_SIZE_MAX);
    if (!tt_json_equal(a, b)) {
        return false;
    }
    tt_json_mut_write(&of_a, a);
    tt_json_mut_write(&of_b, b);
    return tt_buf_ok(&of_a) && tt_buf_ok(&of_b) &&
           tt_str_eq(tt_buf_view(&of_a), tt_buf_view(&of_b));
}

/* Authorizes a manifest, and makes it the last one. */
static int check_manifest(struct authorizer *authorizer, yyjson_mut_val *manifest,
                          yyjson_val *stored, yyjson_val *local, struct tt_err *err)
{
    struct tt_admission admission = begin_check(authorizer);
    TT_AUTO_BUF struct tt_buf scope;
    tt_buf_init(&scope, TT_SCOPE_SIZE_MAX);
    authorizer->last = manifest;
    authorizer->last_scope = NULL;
    int r = tt_authorize_delivered(&admission, manifest, stored, local,
                                   authorizer->has_tenants ? &scope : NULL, err);
    if (r != TT_OK || scope.len == 0) {
        return r;
    }
    authorizer->last_scope = tt_arena_strndup(authorizer->pass->arena, scope.ptr, scope.len);
    return authorizer->last_scope != NULL ? r : TT_TOO_LARGE(err, "the namespace's placement data");
}

static int authorize_manifest(struct authorizer *authorizer, yyjson_mut_val *manifest,
                              yyjson_val *stored, yyjson_val *local, struct tt_err *err)
{
    if (!authorizer->identity->is_restricted || !visit(authorizer, manifest)) {
        return TT_OK;
    }
    int r = has_same_text(authorizer->last, manifest) /* most sites get the same manifest */
                ? TT_OK
                : check_manifest(authorizer, manifest, stored, local, err);
    const uintptr_t address = (uintptr_t)manifest;
    return r == TT_OK && authorizer->last_scope != NULL
               ? tt_map_set(authorizer->checked, key_of(&address), authorizer->last_scope, err)
               : r;
}

static bool has_account(yyjson_mut_val *manifest)
{
    return tt_json_mut_get_str(manifest, "spec.serviceAccountName").len > 0;
}

/* Sets the scope of a binding that has just been authorized. A Stack that names a ServiceAccount
 * needs the site agent's permissions only in its own namespace. */
static void attach_scope(const struct authorizer *authorizer, struct placement_binding *binding)
{
    const uintptr_t address = (uintptr_t)binding->object;
    const void *value = tt_map_get(authorizer->checked, key_of(&address));
    if (value != NULL && value != authorizer->checked) {
        binding->identities[authorizer->uses_own_identity] = authorizer->identity->deputy;
        binding->scope = tt_str_c(value);
    } else if (authorizer->has_tenants && strcmp(binding->resource, "stacks") == 0 &&
               has_account(binding->object)) {
        binding->scope = authorizer->pass->ns;
    }
}

static bool is_service(const struct placement_binding *binding)
{
    return strcmp(binding->resource, "services") == 0;
}

/* Writes a manifest that has only the ports which `overrides` list for the Service `name`. */
static void write_listed_ports(struct tt_buf *out, yyjson_val *overrides, struct tt_str name)
{
    tt_buf_c(out, "{\"spec\":{\"ports\":[{}");
    yyjson_arr_iter all = yyjson_arr_iter_with(overrides);
    for (yyjson_val *one; tt_buf_ok(out) && (one = yyjson_arr_iter_next(&all)) != NULL;) {
        struct tt_str only = tt_json_get_str(one, "name");
        yyjson_arr_iter ports = yyjson_arr_iter_with(
            only.len == 0 || tt_str_eq(only, name) ? tt_json_get(one, "spec.ports") : NULL);
        for (yyjson_val *port; tt_buf_ok(out) && (port = yyjson_arr_iter_next(&ports)) != NULL;) {
            tt_buf_printf(out, ",{\"port\":%lld}", (long long)tt_json_get_i64(port, "port", 0));
        }
    }
    tt_buf_c(out, "]}}");
}

/* Records whether the current identity authorizes the privileged ports of a Service that comes from
 * an expanded Stack or an override. A denial does not pause the Placement, because the site may
 * serve the ports on an address of their own. */
static void check_ports(const struct authorizer *authorizer, struct placement_binding *binding)
{
    bool is_overridden = binding->source != NULL && !authorizer->uses_own_identity;
    if (!authorizer->has_tenants || !is_service(binding) ||
        !(binding->stack != NULL || is_overridden) || binding->ports == PLACEMENT_PORTS_DENIED) {
        return;
    }
    struct tt_admission admission = begin_check(authorizer);
    admission.subject = authorizer->identity->is_restricted ? admission.subject : NULL;
    TT_AUTO_BUF struct tt_buf listed;
    tt_buf_init(&listed, LISTED_SIZE_MAX);
    if (binding->stack == NULL) {
        write_listed_ports(&listed, authorizer->overrides, binding->name);
        admission.applied = tt_buf_view(&listed); /* if truncated, it is invalid and lists none */
    }
    binding->ports = tt_delivered_authorizes_ports(&admission, binding->object,
                                                   binding->stack != NULL ? NULL : binding->source)
                         ? PLACEMENT_PORTS_ALLOWED
                         : PLACEMENT_PORTS_DENIED;
}

/* Authorizes an object of an expanded Stack, and the Stack as if it were applied on the hub. */
static int authorize_expanded(struct authorizer *authorizer,
                              const struct placement_binding *binding, struct tt_err *err)
{
    int r = use_source(authorizer, binding->stored_stack, err);
    if (r == TT_OK && authorizer->identity->is_restricted && visit(authorizer, binding->stack)) {
        struct tt_admission admission = begin_check(authorizer);
        yyjson_val *spec = admission_freeze(&admission, yyjson_mut_obj_get(binding->stack, "spec"));
        r = spec != NULL ? tt_authorize_stack_spec(&admission, authorizer->pass->ns, spec, err)
                         : TT_TOO_LARGE(err, "the Stack");
        authorizer->last = NULL;
    }
    return r == TT_OK && (tt_delivered_needs_authorization(binding->group, binding->plural) ||
                          tt_delivered_has_restricted_fields(binding->group, binding->plural))
               ? authorize_manifest(authorizer, binding->object, NULL, binding->local, err)
               : r;
}

/* Authorizes a dependency for its own identity. Only autoscalers record one. */
static int authorize_dependency(struct authorizer *authorizer,
                                const struct placement_binding *binding, struct tt_err *err)
{
    struct tt_pass *pass = authorizer->pass;
    const struct tt_object_ref ref = {binding->group, binding->plural, pass->ns, binding->name};
    struct tt_view view;
    if (!authorizer->uses_own_identity ||
        strcmp(binding->resource, "horizontalpodautoscalers") != 0 ||
        !visit(authorizer, binding->name.ptr)) {
        return TT_OK;
    }
    int r = tt_pass_get(pass, &ref, &view, err);
    if (r != TT_OK || view.root == NULL) {
        return r;
    }
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    yyjson_mut_val *manifest = doc != NULL ? placement_manifest(doc, view.root, false) : NULL;
    r = manifest != NULL ? use_source(authorizer, view.root, err)
                         : TT_TOO_LARGE(err, "the namespace's placement data");
    return r == TT_OK ? authorize_manifest(authorizer, manifest, view.root, NULL, err) : r;
}

/* Reports whether the object runs at the site as the ServiceAccount that it names on the hub. Its
 * writer was authorized for that ServiceAccount, and the site restricts its actions. */
static bool keeps_account(const struct tt_kinds *kinds, const struct placement_binding *binding)
{
    static const char field[] = "spec.serviceAccountName";
    struct tt_str account = tt_json_get_str(binding->source, field);
    const struct tt_kind *kind =
        tt_kinds_kind(kinds, tt_json_get_str(binding->source, "apiVersion"),
                      tt_json_get_str(binding->source, "kind"));
    return account.len > 0 && tt_str_eq(account, tt_json_mut_get_str(binding->object, field)) &&
           kind != NULL && tt_delivered_check_local(kind, binding->local, NULL) == TT_OK;
}

static int authorize_binding(struct authorizer *authorizer, const struct placement_binding *binding,
                             struct tt_err *err)
{
    if (binding->stack != NULL) {
        return authorize_expanded(authorizer, binding, err);
    }
    if (binding->source == NULL) {
        return authorize_dependency(authorizer, binding, err);
    }
    /* The hub has admitted the restricted fields, unless an override changes them. */
    bool checks_fields = !authorizer->uses_own_identity &&
                         tt_delivered_has_restricted_fields(binding->group, binding->plural);
    if (!(checks_fields || tt_delivered_needs_authorization(binding->group, binding->plural)) ||
        (authorizer->uses_own_identity && keeps_account(authorizer->pass->kinds, binding))) {
        return TT_OK;
    }
    int r = use_source(authorizer, binding->source, err);
    return r == TT_OK ? authorize_manifest(authorizer, binding->object, binding->source,
                                           binding->local, err)
                      : r;
}

/* Authorizes the bindings of the Placement at index `at`. On failure, authorizer.identity is the
 * identity that was rejected. */
static int authorize_bindings(struct authorizer authorizer,
                              const struct placement_bindings *bindings, size_t at,
                              struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct placement_binding *binding = NULL;
    struct tt_err cause;
    int r = TT_OK;
    tt_err_init(&cause);
    authorizer.scratch = scratch;
    authorizer.checked = tt_map_new(2 * PLACEMENT_BINDINGS_MAX, NULL);
    for (size_t i = 0; r == TT_OK && i < bindings->count; i++) {
        binding = &bindings->items[i];
        if (binding->placement == at) {
            r = authorize_binding(&authorizer, binding, &cause);
            attach_scope(&authorizer, binding);
            if (r == TT_OK) {
                check_ports(&authorizer, binding);
            }
        }
    }
    tt_map_free(authorizer.checked);
    if (r == TT_OK) {
        return r;
    }
    bool is_part = binding->stack != NULL;
    return TT_FAIL(
        err, r, "in %s/%.*s, %s: %s", is_part ? "stacks" : binding->resource,
        TT_STR_ARG(is_part ? tt_json_mut_get_str(binding->stack, "metadata.name") : binding->name),
        authorizer.uses_own_identity ? "which has that identity" : "after overrides",
        tt_err_cause(&cause));
}

/* Authorizes the Placement at index `at` for its identity, and then each of its objects for their
 * own. */
static int authorize_placement(struct placement_pass *run, struct authorizer authorizer, size_t at,
                               struct tt_err *err)
{
    const struct tt_view *view = &run->rows.placements.views[at];
    struct tt_identity *identity = authorizer.identity;
    struct tt_object object;
    int r = tt_pass_identity(run->pass, run->rbac, view->ref.ns, view->root, identity, err);
    if (r == TT_OK && identity->is_restricted) {
        r = tt_pass_edit(run->pass, view, &object, err);
        if (r == TT_OK) {
            r = tt_authorize_placement(&identity->admission, &object, err);
        }
        if (r == TT_OK) {
            r = authorize_reads(&identity->admission, view->ref.ns, &run->bindings, at, err);
        }
        if (r == TT_OK) {
            r = authorize_local_fields(run, at, err);
        }
    }
    if (r == TT_OK && yyjson_arr_size(tt_json_get(view->root, "spec.overrides")) > 0) {
        r = authorize_bindings(authorizer, &run->bindings, at, err);
    }
    authorizer.uses_own_identity = true;
    return r == TT_OK ? authorize_bindings(authorizer, &run->bindings, at, err) : r;
}

void pause_evaluate(struct placement_pass *run)
{
    uint64_t scanned_size = 0;
    TT_AUTO_BUF struct tt_buf software_index = {.ptr = NULL};
    for (size_t i = 0; i < run->rows.placements.count; i++) {
        struct tt_identity identity;
        const struct authorizer authorizer = {
            .pass = run->pass,
            .rbac = run->rbac,
            .identity = &identity,
            .has_tenants = run->has_tenants,
            .scanned_size = &scanned_size,
            .software_index = &software_index,
            .overrides = tt_json_get(run->rows.placements.views[i].root, "spec.overrides")};
        struct tt_err cause;
        tt_err_init(&cause);
        run->tallies[i].paused = authorize_placement(run, authorizer, i, &cause) == TT_OK
                                     ? NULL
                                     : tt_pass_pause(run->pass, &identity, &cause).ptr;
    }
}

/* Reports whether the site may authorize the privileged ports of the Service `manifest`. A Service
 * without any does not qualify, because the site can merge it with ports of an earlier version. */
static bool may_use_ports(const struct placement_binding *binding, yyjson_mut_val *manifest)
{
    return binding->ports == PLACEMENT_PORTS_UNCHECKED
               ? binding->stack == NULL && tt_service_has_authorized_ports(manifest)
               : binding->ports == PLACEMENT_PORTS_ALLOWED;
}

void pause_write_own_scope(const struct placement_pass *run,
                           const struct placement_binding *binding, yyjson_mut_val *manifest,
                           struct tt_buf *scope)
{
    if (!is_service(binding)) {
        tt_buf_str(scope, binding->scope);
    } else if (run->has_tenants && !may_use_ports(binding, manifest)) {
        /* The hub rejects an external IP that it does not authorize. */
        tt_buf_printf(scope, "%.*s,use:network.tutti.dev/externalips", TT_STR_ARG(run->ns));
    }
}

void pause_extend_scope(const struct placement_pass *run, const struct placement_binding *binding,
                        yyjson_val *delivery, struct tt_buf *scope)
{
    const struct tt_pruning pruning = {
        .version = run->pass->version,
        .kinds = run->pass->kinds,
        .identities = binding->identities,
        .identity_count = sizeof binding->identities / sizeof binding->identities[0],
        .scope = tt_delivery_scope(delivery),
        .is_unbounded = delivery != NULL && strcmp(binding->resource, "stacks") == 0 &&
                        !has_account(binding->object) &&
                        (tt_delivery_scope(delivery).len == 0 ||
                         tt_json_get_str(delivery, "spec.object.spec.serviceAccountName").len > 0)};
    if (binding->scope.len > 0) {
        tt_pruning_extend_scope(&pruning, scope);
    }
}

/* Reports whether the Placement selects the manifest, or could have delivered it as a dependency
 * or as part of a Stack. */
static bool may_own(struct tt_pass *pass, yyjson_val *placement, yyjson_val *manifest)
{
    const struct tt_label_selector *selector = NULL;
    const struct tt_placed *placed =
        tt_placed_kind(tt_json_get_str(manifest, "apiVersion"), tt_json_get_str(manifest, "kind"));
    if (placed == NULL || !placed->is_workload ||
        yyjson_is_true(tt_json_get(placement, "spec.expandStacks")) ||
        tt_label_selector_ifrom(pass->arena, tt_json_get(placement, "spec.selector"), &selector,
                                NULL) != TT_OK) {
        return true;
    }
    return tt_placement_lists_kind(placement, tt_str_c(placed->group), tt_str_c(placed->kind)) &&
           tt_label_selector_imatch(selector, tt_json_get(manifest, "metadata.labels"));
}

/* Returns the cost of may_own, for a manifest with `label_count` labels. */
static size_t ownership_steps(yyjson_val *placement, size_t label_count)
{
    size_t selector_size = binder_count_values(tt_json_get(placement, "spec.selector"));
    return PAIR_STEPS + selector_size + label_count * tt_size_min(selector_size, LABEL_STEPS_MAX);
}

int pause_keeps(struct placement_pass *run, struct tt_str site, const struct tt_view *delivery,
                bool *ret_keeps, struct tt_err *err)
{
    yyjson_val *manifest = tt_json_get(delivery->root, "spec.object");
    size_t label_count = yyjson_obj_size(tt_json_get(manifest, "metadata.labels"));
    *ret_keeps = false;
    for (size_t i = 0; !*ret_keeps && i < run->rows.placements.count; i++) {
        yyjson_val *placement = run->rows.placements.items[i];
        if (run->tallies[i].paused == NULL) {
            continue;
        }
        bool allows_site = placement_allows_site(placement, site);
        run->pause_steps += PAIR_STEPS + yyjson_arr_size(tt_json_get(placement, "spec.siteNames")) +
                            (allows_site ? ownership_steps(placement, label_count) : 0);
        if (run->pause_steps > STEPS_MAX) {
            run->bindings.processed = i;
            return TT_FAIL(err, TT_EBADREQUEST,
                           "the namespace has too many paused Placements to match them with its "
                           "obsolete Deliveries: resume or delete some");
        }
        *ret_keeps = allows_site && may_own(run->pass, placement, manifest);
    }
    return TT_OK;
}

/* ---- blocked Placements ---- */

/* Reports whether the binding has an update that is not written because its Placement is paused. */
static bool is_withheld(const struct placement_pass *run, const struct placement_binding *binding)
{
    enum comparison result = run->results[binding - run->bindings.items];
    return run->tallies[binding->placement].paused != NULL &&
           (result == OUT_OF_DATE || result == DELETES_DATA);
}

static void record_blocked(struct placement_pass *run, size_t at,
                           const struct placement_binding *withheld)
{
    if (run->tallies[at].blocked == NULL) {
        run->tallies[at].blocked = tt_arena_printf(
            run->pass->arena,
            "%.*s: %s/%.*s is not updated, because the Placement %.*s takes precedence and is "
            "paused",
            TT_STR_ARG(withheld->site), withheld->resource, TT_STR_ARG(withheld->name),
            TT_STR_ARG(run->rows.placements.views[withheld->placement].ref.name));
    }
}

/* Adds the Sites that the Placement selects to `sites`, by name. */
static int index_sites(const struct placement_pass *run, yyjson_val *placement,
                       struct tt_map *sites, struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < run->rows.sites.count; i++) {
        const struct tt_view *site = &run->rows.sites.views[i];
        bool is_selected = false;
        tt_arena_reset(run->scratch);
        r = placement_selects_site(run->scratch, placement, site->root, &is_selected, err);
        if (r == TT_OK && is_selected) {
            r = tt_map_set(sites, site->ref.name, site->root, err);
        }
    }
    return r;
}

/* Searches the bindings of earlier Placements for a withheld workload that the Placement at index
 * `at` selects for the same site. The bindings of a workload are adjacent, so it is matched once,
 * as placement_decide has charged. */
static int find_blocked_workload(struct placement_pass *run, size_t at, struct tt_err *err)
{
    yyjson_val *placement = run->rows.placements.items[at], *previous = NULL;
    struct tt_map *sites = tt_map_new(run->rows.sites.count + 1, NULL);
    const struct tt_label_selector *selector = NULL;
    int r = index_sites(run, placement, sites, err);
    if (r == TT_OK) {
        r = tt_label_selector_ifrom(run->scratch, tt_json_get(placement, "spec.selector"),
                                    &selector, err);
    }
    for (size_t i = 0; r == TT_OK && i < run->bindings.count; i++) {
        const struct placement_binding *binding = &run->bindings.items[i];
        yyjson_val *workload = binding->stack != NULL ? binding->stored_stack : binding->source;
        if (binding->placement >= at || workload == NULL || workload == previous ||
            !is_withheld(run, binding) || tt_map_get(sites, binding->site) == NULL) {
            continue;
        }
        previous = workload;
        if (tt_label_selector_imatch(selector, tt_json_get(workload, "metadata.labels")) &&
            tt_placement_may_select(placement, workload)) {
            record_blocked(run, at, binding);
            break;
        }
    }
    tt_map_free(sites);
    return r;
}

int pause_report_blocked(struct placement_pass *run, struct tt_err *err)
{
    size_t first = SIZE_MAX; /* the first Placement that withholds a workload */
    for (size_t i = 0; i < run->bindings.count; i++) {
        const struct placement_binding *binding = &run->bindings.items[i];
        if (binding->primary != NULL && is_withheld(run, binding->primary)) {
            record_blocked(run, binding->placement, binding->primary);
        }
        if (binding->source != NULL && binding->placement < first && is_withheld(run, binding)) {
            first = binding->placement;
        }
    }
    int r = TT_OK;
    for (size_t at = first, steps = 0;
         r == TT_OK && at < run->rows.placements.count && steps <= STEPS_MAX; at++) {
        if (run->tallies[at].paused == NULL) {
            steps += PAIR_STEPS * run->bindings.count;
            r = find_blocked_workload(run, at, err);
        }
    }
    return r;
}
