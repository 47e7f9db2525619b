/* A Placement sends workloads and the Secrets they reference to other clusters, whose operators can
 * read them. Its ServiceAccount or its writer therefore needs:
 *
 * - The verb `place` on the sites in spec.siteNames, or otherwise on all sites, because a label
 *   selector may come to match any site.
 * - For an update or delete, also `place` on the sites targeted before, which lose workloads.
 * - Permission to read the namespace's Secrets and, when placing Stacks, its Stacks, which may
 *   contain secrets.
 * - For overrides, permission to update the placed kinds, and to write the patched Stacks and
 *   StateMachines. The result of a patch depends on the object, so the controller checks that.
 * - Permission to read each delivered object, which the controller checks too.
 */
#include "api/admission/plugins/site/placement_access.h"

#include <stdio.h>

#include "api/admission/deputy.h"
#include "api/admission/plugins/owners.h"
#include "model/kinds/site/placed.h"
#include "model/object/strategy.h"
#include "model/patch/three_way.h"
#include "model/stack/graph.h"

enum { SCRATCH_CHUNK = 64 << 10, SCRATCH_MAX = 32 << 20 };
enum { LISTED_MAX = 3 }; /* sites named in a rejection */
enum {
    UNVALIDATED_KINDS_MAX = 64, /* validation has a lower limit, but runs later */
    SPEC_WORK = 250000,         /* added to grant_work for each Stack spec in an override */
    SPECS_WORK_MAX = 4 * SPEC_WORK,
};

static bool has_kind(const struct tt_object *placement, struct tt_str group, struct tt_str name)
{
    yyjson_mut_val *kinds = tt_json_mut_get(placement->root, "spec.kinds"), *kind;
    size_t index, count;
    bool has = yyjson_mut_arr_size(kinds) == 0 &&
               tt_placement_names_kind(TT_STR("Deployment.apps"), group, name);
    yyjson_mut_arr_foreach(kinds, index, count, kind)
    {
        has |= tt_placement_names_kind(tt_json_mut_str_of(kind), group, name);
    }
    return has;
}

static bool has_stacks(const struct tt_object *placement)
{
    return has_kind(placement, TT_STR("infra.tutti.dev"), TT_STR("Stack"));
}

/* An empty `site` means all present and future sites. */
static bool may_place(struct tt_admission *admission, struct tt_str site)
{
    const struct tt_rbac_request place = {.verb = TT_STR("place"),
                                          .group = TT_STR("site.tutti.dev"),
                                          .resource = TT_STR("sites"),
                                          .subresource = TT_STR(""),
                                          .ns = TT_STR(""),
                                          .name = site,
                                          .every_name = site.len == 0};
    return tt_admission_allows(admission, &place);
}

static int authorize_names(struct tt_admission *admission, const struct tt_object *placement,
                           yyjson_mut_val *names, struct tt_err *err)
{
    const char *listed = "";
    yyjson_mut_val *name;
    size_t index, count, denied = 0;
    yyjson_mut_arr_foreach(names, index, count, name)
    {
        struct tt_str site = tt_json_mut_str_of(name);
        if (denied < LISTED_MAX && !may_place(admission, site)) {
            denied++;
            listed = listed != NULL
                         ? tt_arena_printf(admission->arena, "%s %.*s", listed, TT_STR_ARG(site))
                         : NULL;
        }
    }
    return denied == 0 ? TT_OK
                       : TT_FAIL(err, TT_EFORBIDDEN,
                                 "%s is forbidden: the user needs permission to place on "
                                 "sites.site.tutti.dev%s",
                                 admission_title(placement, admission->arena),
                                 listed != NULL ? listed : "");
}

static int authorize_sites(struct tt_admission *admission, const struct tt_object *placement,
                           struct tt_err *err)
{
    yyjson_mut_val *names = tt_json_mut_get(placement->root, "spec.siteNames");
    bool are_named = yyjson_mut_arr_size(names) > 0;
    if (may_place(admission, TT_STR(""))) {
        return TT_OK;
    }
    return are_named && yyjson_mut_arr_size(names) <= TT_PLACED_SITES_MAX
               ? authorize_names(admission, placement, names, err)
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "%s is forbidden: the user needs permission to place on all "
                         "sites.site.tutti.dev, or must list permitted sites in spec.siteNames",
                         admission_title(placement, admission->arena));
}

/* Authorizes an update or delete against the sites targeted so far, because removing a workload
 * affects a site as much as adding one. */
static int authorize_old_sites(struct tt_admission *admission, const struct tt_object *old,
                               struct tt_err *err)
{
    return old == NULL || authorize_sites(admission, old, NULL) == TT_OK
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "%s is forbidden: it currently targets other sites, and changing or "
                         "deleting it requires permission to place on those too",
                         admission_title(old, admission->arena));
}

/* Rejects an override that is forbidden whatever it is applied to. A small Stack spec can expand to
 * thousands of resources, including further Placements, so a request checks only a few specs and no
 * nested ones. The controller authorizes the results of all overrides. */
static int authorize_patch(struct tt_admission *admission, const struct tt_object *placement,
                           yyjson_mut_val *patch, admission_spec_check *check_spec,
                           struct tt_err *err)
{
    struct tt_str ns = tt_object_namespace(placement);
    struct tt_str account = tt_json_mut_get_str(patch, "serviceAccountName");
    struct tt_str definition = tt_json_mut_get_str(patch, "definition");
    if (account.len > 0) {
        return tt_authorize_account(admission, ns, account, err);
    }
    if (definition.len > 0) {
        return tt_authorize_definition(admission, ns, definition, err);
    }
    if (yyjson_mut_obj_get(patch, "resources") == NULL || check_spec == NULL ||
        admission->grant_work >= SPECS_WORK_MAX) {
        return TT_OK;
    }
    struct tt_err why;
    tt_err_init(&why);
    admission->grant_work += SPECS_WORK_MAX; /* skips the nested overrides */
    int r = check_spec(admission, ns, admission_freeze(admission, patch), &why);
    admission->grant_work -= SPECS_WORK_MAX - SPEC_WORK;
    return r == TT_OK || r == TT_EINVALID /* a patch may be incomplete */
               ? TT_OK
               : TT_FAIL(err, r, "spec.overrides: %s", tt_err_cause(&why));
}

static int authorize_overrides(struct tt_admission *admission, const struct tt_object *placement,
                               admission_spec_check *check_spec, struct tt_err *err)
{
    yyjson_mut_val *overrides = tt_json_mut_get(placement->root, "spec.overrides"), *item;
    size_t index, count;
    int r = TT_OK;
    if (yyjson_mut_arr_size(tt_json_mut_get(placement->root, "spec.kinds")) >
        UNVALIDATED_KINDS_MAX) {
        return TT_FAIL(err, TT_EINVALID, "spec.kinds has too many items: split the Placement");
    }
    yyjson_mut_arr_foreach(overrides, index, count, item)
    {
        if (r == TT_OK) {
            r = authorize_patch(admission, placement, yyjson_mut_obj_get(item, "spec"), check_spec,
                                err);
        }
    }
    for (size_t i = 0; r == TT_OK && count > 0 && i < tt_kinds_count(admission->kinds); i++) {
        const struct tt_kind *kind = tt_kinds_at(admission->kinds, i);
        const struct tt_object_ref all = {kind->group, kind->plural, tt_object_namespace(placement),
                                          TT_STR("")};
        if (has_kind(placement, kind->group, kind->kind) &&
            !admission_allows_verb(admission, "update", &all)) {
            r = TT_FAIL(err, TT_EFORBIDDEN,
                        "%s is forbidden: spec.overrides requires permission to update %.*s in the "
                        "namespace",
                        admission_title(placement, admission->arena), TT_STR_ARG(kind->plural));
        }
    }
    return r;
}

int admission_placement_authorize(struct tt_admission *admission, const struct tt_object *placement,
                                  admission_spec_check *check_spec, struct tt_err *err)
{
    struct tt_str ns = tt_object_namespace(placement);
    const struct tt_object_ref secrets = {TT_STR(""), TT_STR("secrets"), ns, TT_STR("")};
    const struct tt_object_ref stacks = {TT_STR("infra.tutti.dev"), TT_STR("stacks"), ns,
                                         TT_STR("")};
    int r = authorize_sites(admission, placement, err);
    if (r != TT_OK) {
        return r;
    }
    return admission_allows_verb(admission, "get", &secrets) &&
                   (!has_stacks(placement) || admission_allows_verb(admission, "get", &stacks))
               ? authorize_overrides(admission, placement, check_spec, err)
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "%s is forbidden: the user needs permission to get secrets in the "
                         "namespace, and to get stacks in order to place them",
                         admission_title(placement, admission->arena));
}

/* A write of a Placement, for authorize_write. */
struct write {
    struct tt_admission *admission;
    const struct tt_object *placement; /* NULL for a deletion */
    const struct tt_object *old;       /* NULL for a creation */
    admission_spec_check *check_spec;  /* NULL for a deletion */
};

static int authorize_write(void *ctx, struct tt_err *err)
{
    const struct write *write = ctx;
    if (write->admission->subject == NULL) {
        return TT_OK;
    }
    int r = write->placement != NULL
                ? admission_placement_authorize(write->admission, write->placement,
                                                write->check_spec, err)
                : TT_OK;
    return r == TT_OK ? authorize_old_sites(write->admission, write->old, err) : r;
}

int admission_placement_delete(struct tt_admission *admission, const struct tt_object *placement,
                               struct tt_err *err)
{
    struct write write = {admission, NULL, placement, NULL};
    return authorize_write(&write, NULL) == TT_OK
               ? TT_OK
               : admission_run_as(admission, placement, authorize_write, &write, err);
}

/* Rejects a Stack's update that keeps the overrides of another author. Overrides of Stacks and
 * StateMachines are authorized only when they are used, which would then be for that Stack. */
static int check_kept_overrides(const struct tt_admission *admission,
                                const struct tt_object *placement, const struct tt_object *old,
                                struct tt_err *err)
{
    static const char field[] = "spec.overrides";
    yyjson_mut_val *overrides = tt_json_mut_get(placement->root, field), *applied = NULL;
    if (old == NULL || admission->subject != NULL || admission->deputy == NULL ||
        yyjson_mut_arr_size(overrides) == 0 ||
        !(has_stacks(placement) ||
          has_kind(placement, TT_STR("workflow.tutti.dev"), TT_STR("StateMachine")))) {
        return TT_OK;
    }
    struct tt_str author = tt_json_mut_get_str(old->root, "status.author.username");
    if (author.len == 0 || tt_str_eq(author, admission->deputy->subject.user) ||
        !tt_json_equal(overrides, tt_json_mut_get(old->root, field))) {
        return TT_OK;
    }
    tt_applied_get(admission->arena, placement->root, &applied);
    return tt_json_equal(overrides, tt_json_mut_get(applied, field))
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "%s is forbidden: \"%.*s\" has set spec.overrides; remove them, or list "
                         "them in the stack",
                         admission_title(placement, admission->arena), TT_STR_ARG(author));
}

/* Authorizes the write as the Placement's ServiceAccount or the writer. A Stack's spec is
 * authorized without the stored Placements of other namespaces, so its updates are checked
 * like a client's, even if they name a ServiceAccount. */
static int authorize_as_identity(struct write *write, struct tt_err *err)
{
    struct tt_admission *admission = write->admission;
    const struct tt_subject *writer = admission->subject;
    const struct tt_deputy *deputy = admission->deputy;
    if (writer == NULL && write->old != NULL && deputy != NULL && deputy->rbac != NULL &&
        deputy->stack_name.len > 0) {
        admission->subject = &deputy->subject;
        admission->rbac = deputy->rbac;
    }
    int r = admission_run_as(admission, write->placement, authorize_write, write, err);
    admission->subject = writer;
    return r;
}

int admission_placement_write(struct tt_admission *admission, struct tt_object *placement,
                              const struct tt_object *old, admission_spec_check *check_spec,
                              struct tt_err *err)
{
    struct write write = {admission, placement, old, check_spec};
    if (admission_keeps_author(admission, placement, old)) {
        return admission_has_new_owners(placement, old)
                   ? admission_placement_delete(admission, old, err)
                   : TT_OK;
    }
    int r = check_kept_overrides(admission, placement, old, err);
    if (r != TT_OK) {
        return r;
    }
    r = authorize_as_identity(&write, err);
    return r != TT_OK ? r : admission_record_author(admission, placement, err);
}
