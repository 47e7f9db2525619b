/* Validation of Sites and Placements. */
#include "model/kinds/site/hooks.h"
#include "model/kinds/site/placed.h"
#include "model/object/strategy.h"
#include "model/schema/validation.h"

enum { NAMESPACE_SIZE_MAX = 63, KINDS_MAX = 16, SKIPPED_MAX = 64, LOCAL_MAX = 64 };

/* Limits the name so that the site's namespace name is valid. */
static void validate_site(struct rule_check *ctx, yyjson_mut_val *val,
                          const struct tt_field_path *path)
{
    size_t size_max = NAMESPACE_SIZE_MAX - strlen(TT_SITE_NAMESPACE);
    if (tt_json_mut_get_str(val, "metadata.name").len > size_max) {
        const struct tt_field_path metadata = {.parent = path, .name = TT_STR("metadata")};
        rule_cause(ctx, TT_ISSUE_TOO_LONG, &metadata, "name",
                   "Too long: may not be more than %zu bytes", size_max);
    }
}

/* Rejects replica settings for kinds without replicas, where they would be silently ignored. */
static void check_replicas(struct rule_check *ctx, yyjson_mut_val *val,
                           const struct tt_field_path *path)
{
    yyjson_mut_val *kinds = tt_json_mut_get(val, "kinds"), *kind;
    size_t index, count;
    bool have_pods = yyjson_mut_arr_size(kinds) == 0; /* the default kind is Deployment */
    yyjson_mut_arr_foreach(kinds, index, count, kind)
    {
        struct tt_str item = tt_json_mut_str_of(kind);
        have_pods |= tt_placement_names_kind(item, TT_STR("apps"), TT_STR("Deployment")) ||
                     tt_placement_names_kind(item, TT_STR("apps"), TT_STR("StatefulSet"));
    }
    if (have_pods) {
        return;
    }
    if (tt_str_eq_c(tt_json_mut_get_str(val, "spread"), "Divided")) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "spread",
                   "only the replicas of Deployments and StatefulSets can be divided: use count");
    }
    if (tt_json_mut_get(val, "replicas") != NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "replicas",
                   "applies only to Deployments and StatefulSets");
    }
}

/* Reports whether `field` can be site-local in at least one of the Placement's kinds. */
static bool may_be_local(yyjson_mut_val *spec, struct tt_str field)
{
    yyjson_mut_val *kinds = tt_json_mut_get(spec, "kinds"), *kind;
    size_t index, count;
    bool may_be = yyjson_mut_arr_size(kinds) == 0; /* the default kind is Deployment */
    yyjson_mut_arr_foreach(kinds, index, count, kind)
    {
        if (tt_placed_may_be_local(tt_json_mut_str_of(kind), field)) {
            return true;
        }
        if (index == KINDS_MAX) {
            break; /* a longer list is rejected */
        }
    }
    return may_be;
}

/* Validates spec.local. Sites that control spec.replicas themselves would not scale up for a lost
 * site, so that conflicts with failover. Placements stored before this check may have both, and
 * everything but their spec can still be updated. */
static void check_local(struct rule_check *ctx, yyjson_mut_val *val,
                        const struct tt_field_path *path)
{
    bool is_stored = ctx->old != NULL && tt_json_equal(val, tt_json_mut_get(ctx->old, "spec"));
    /* With a count, a replacement site starts from scratch with the replicas assigned to it. */
    bool is_shared = tt_str_eq_c(tt_json_mut_get_str(val, "spread"), "Divided") &&
                     tt_json_mut_get(val, "count") == NULL;
    yyjson_mut_val *field;
    size_t index, count;
    if (!is_stored && yyjson_mut_arr_size(tt_json_mut_get(val, "local")) > LOCAL_MAX) {
        rule_cause(ctx, TT_ISSUE_TOO_MANY, path, "local", "Too many: must have at most %d items",
                   LOCAL_MAX);
        return;
    }
    yyjson_mut_arr_foreach(tt_json_mut_get(val, "local"), index, count, field)
    {
        struct tt_str name = tt_json_mut_str_of(field);
        if (!tt_str_starts(name, TT_STR("spec."))) {
            rule_cause(ctx, TT_ISSUE_INVALID, path, "local",
                       "must name fields under spec, such as spec.replicas");
        } else if (!is_stored && !may_be_local(val, name)) {
            rule_cause(ctx, TT_ISSUE_INVALID, path, "local",
                       "%s cannot be site-local in a Stack or StateMachine: use spec.overrides for "
                       "site-specific values",
                       rule_format_value(ctx, field));
        } else if (tt_str_eq_c(name, "spec.replicas") && is_shared && !is_stored &&
                   tt_json_mut_get(val, "failover") != NULL) {
            rule_cause(
                ctx, TT_ISSUE_INVALID, path, "local",
                "spec.replicas cannot be site-local with spread: Divided and failover: the "
                "remaining sites would not take the replicas of a lost site. Remove spec.replicas "
                "here, remove failover, or use spread: Duplicated with a count");
        }
    }
}

/* Rejects the fields that would assign the objects of an expanded Stack to different sites. */
static void check_expansion(struct rule_check *ctx, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    yyjson_mut_val *kind;
    size_t index, count;
    bool has_stacks = false;
    if (!yyjson_mut_is_true(tt_json_mut_get(val, "expandStacks"))) {
        return;
    }
    yyjson_mut_arr_foreach(tt_json_mut_get(val, "kinds"), index, count, kind)
    {
        has_stacks |= tt_placement_names_kind(tt_json_mut_str_of(kind), TT_STR("infra.tutti.dev"),
                                              TT_STR("Stack"));
    }
    if (!has_stacks) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "expandStacks", "requires Stack in spec.kinds");
    } else if (tt_json_mut_get(val, "count") != NULL ||
               tt_str_eq_c(tt_json_mut_get_str(val, "spread"), "Divided")) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "expandStacks",
                   "cannot be combined with count or spread: Divided, because every selected site "
                   "runs the whole Stack");
    }
}

static void check_skipped(struct rule_check *ctx, yyjson_mut_val *val,
                          const struct tt_field_path *path)
{
    yyjson_mut_val *list = tt_json_mut_get(val, "skipDependencies"), *item;
    size_t index, count;
    if (yyjson_mut_arr_size(list) > SKIPPED_MAX) {
        rule_cause(ctx, TT_ISSUE_TOO_MANY, path, "skipDependencies",
                   "Too many: must have at most %d items", SKIPPED_MAX);
        return;
    }
    yyjson_mut_arr_foreach(list, index, count, item)
    {
        struct tt_str rest = tt_json_mut_str_of(item), kind = TT_STR("");
        bool is_known = false;
        (void)tt_str_cut(&rest, '/', &kind); /* an empty kind is not known */
        for (size_t i = 0; i < TT_PLACED_COUNT; i++) {
            is_known |= !tt_placed[i].is_workload && tt_str_eq_c(kind, tt_placed[i].kind);
        }
        if (!is_known) {
            rule_cause(ctx, TT_ISSUE_INVALID, path, "skipDependencies",
                       "%s does not name a kind of dependency: write KIND or KIND/NAME, such as "
                       "Ingress or Secret/db",
                       rule_format_value(ctx, item));
        }
    }
}

/* Validates a Placement's spec. Failover is meaningless if every site already runs all replicas. */
static void validate_placement(struct rule_check *ctx, yyjson_mut_val *val,
                               const struct tt_field_path *path)
{
    bool can_move = tt_json_mut_get(val, "count") != NULL ||
                    tt_str_eq_c(tt_json_mut_get_str(val, "spread"), "Divided");
    if (tt_json_mut_get(val, "failover") != NULL && !can_move) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "failover",
                   "requires spread: Divided or a site count; otherwise every site already runs "
                   "all replicas");
    }
    if (tt_json_mut_get(val, "prefer") != NULL && tt_json_mut_get(val, "count") == NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "prefer",
                   "requires a count; otherwise all sites are selected");
    }
    if (yyjson_mut_arr_size(tt_json_mut_get(val, "siteNames")) > TT_PLACED_SITES_MAX) {
        rule_cause(ctx, TT_ISSUE_TOO_MANY, path, "siteNames",
                   "Too many: must have at most %d items; select sites by label",
                   TT_PLACED_SITES_MAX);
    }
    if (yyjson_mut_arr_size(tt_json_mut_get(val, "kinds")) > KINDS_MAX) {
        rule_cause(ctx, TT_ISSUE_TOO_MANY, path, "kinds", "Too many: must have at most %d items",
                   KINDS_MAX);
    }
    check_local(ctx, val, path);
    check_replicas(ctx, val, path);
    check_expansion(ctx, val, path);
    check_skipped(ctx, val, path);
}

const struct tt_rule kinds_validate_site[] = {
    {"placement", NULL, validate_placement, NULL},
    {"site", NULL, validate_site, NULL},
    {.name = NULL},
};
