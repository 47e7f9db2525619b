/* The list of areas, and the lookups in their tables. */
#include "model/kinds/area.h"

/* Lookups are linear, so the areas with the most requests come first. */
const struct tt_area *const kinds_areas[] = {
    &kinds_area_core,
    &kinds_area_workloads,
    &kinds_area_network,
    &kinds_area_storage,
    &kinds_area_auth,
    &kinds_area_autoscaling,
    &kinds_area_extensions,
    &kinds_area_infra,
    &kinds_area_workflow,
    &kinds_area_site,
    &kinds_area_cost,
    &kinds_area_secrets,
    &kinds_area_policy,
    &kinds_area_events,
    &kinds_area_gitops,
    &kinds_area_kpi,
    NULL,
};

static const struct tt_kind_hooks no_hooks = {TT_KIND("", "", "")};

const struct tt_kind_hooks *tt_kind_hooks(const struct tt_kind *kind)
{
    return kind->hooks != NULL ? kind->hooks : &no_hooks;
}

const struct tt_kind_hooks *tt_hooks_by_kind(struct tt_str group, struct tt_str kind)
{
    for (const struct tt_area *const *area = kinds_areas; *area != NULL; area++) {
        for (size_t i = 0; i < (*area)->kind_count; i++) {
            const struct tt_kind_hooks *hooks = &(*area)->kinds[i];
            if (tt_str_eq(kind, hooks->kind) && tt_str_eq(group, hooks->group)) {
                return hooks;
            }
        }
    }
    return &no_hooks;
}

const struct tt_kind_hooks *tt_hooks_by_resource(struct tt_str group, struct tt_str resource)
{
    for (const struct tt_area *const *area = kinds_areas; *area != NULL; area++) {
        for (size_t i = 0; i < (*area)->kind_count; i++) {
            const struct tt_kind_hooks *hooks = &(*area)->kinds[i];
            if (tt_str_eq(resource, hooks->resource) && tt_str_eq(group, hooks->group)) {
                return hooks;
            }
        }
    }
    return &no_hooks;
}
