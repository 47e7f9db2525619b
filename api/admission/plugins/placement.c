/* A Placement sends workloads and the Secrets they reference to other clusters, whose operators can
 * read them. Its writer therefore needs:
 *
 * - The verb `place` on the sites in spec.siteNames, or otherwise on all sites, because a label
 *   selector may come to match any site.
 * - For an update or delete, also `place` on the sites targeted before, which lose workloads.
 * - Permission to read the namespace's Secrets and, when placing Stacks, its Stacks, which may
 *   contain secrets.
 */
#include "api/admission/plugin.h"
#include "api/admission/plugins/owners.h"
#include "model/kinds/site/placed.h"

enum { LISTED_MAX = 3 }; /* sites named in a rejection */

static bool has_stacks(const struct tt_object *placement)
{
    yyjson_mut_val *kind;
    size_t index, count;
    bool has = false;
    yyjson_mut_arr_foreach(tt_json_mut_get(placement->root, "spec.kinds"), index, count, kind)
    {
        has |= tt_str_eq_c(tt_json_mut_str_of(kind), "Stack");
    }
    return has;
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

static int placement_delete(struct tt_admission *admission, struct tt_object *placement,
                            const struct tt_delete_options *options, struct tt_err *err)
{
    (void)options;
    return admission->subject == NULL || tt_object_is_deleting(placement)
               ? TT_OK
               : authorize_old_sites(admission, placement, err);
}

static int placement_update(struct tt_admission *admission, struct tt_object *placement,
                            const struct tt_object *old, struct tt_err *err)
{
    const struct tt_rbac_request read = {.verb = TT_STR("get"),
                                         .group = TT_STR(""),
                                         .resource = TT_STR("secrets"),
                                         .subresource = TT_STR(""),
                                         .ns = tt_object_namespace(placement),
                                         .name = TT_STR(""),
                                         .every_name = true};
    struct tt_rbac_request stacks = read;
    stacks.group = TT_STR("infra.tutti.dev");
    stacks.resource = TT_STR("stacks");
    bool is_same = old != NULL && !admission_has_new_owners(placement, old) &&
                   tt_json_equal(yyjson_mut_obj_get(placement->root, "spec"),
                                 yyjson_mut_obj_get(old->root, "spec"));
    if (is_same || admission->subject == NULL) {
        return TT_OK;
    }
    int r = authorize_sites(admission, placement, err);
    r = r == TT_OK ? authorize_old_sites(admission, old, err) : r;
    if (r != TT_OK) {
        return r;
    }
    return tt_admission_allows(admission, &read) &&
                   (!has_stacks(placement) || tt_admission_allows(admission, &stacks))
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "%s is forbidden: the user needs permission to get secrets in the "
                         "namespace, and to get stacks in order to place them",
                         admission_title(placement, admission->arena));
}

static int placement_create(struct tt_admission *admission, struct tt_object *placement,
                            struct tt_err *err)
{
    return placement_update(admission, placement, NULL, err);
}

const struct tt_admission_plugin admission_placement_plugin = {
    .name = "Placement",
    .resources = {ADMISSION_RESOURCE("site.tutti.dev", "placements")},
    .on_create = placement_create,
    .on_update = placement_update,
    .on_delete = placement_delete,
};
