/* Defaulting and validation of container resources: names, amounts and downward API references. A
 * name that no node can ever provide is rejected as a typo. Source: Kubernetes 1.32. */
#include "model/kinds/core/hooks.h"
#include "model/kinds/core/normalize.h"
#include "model/schema/quantity.h"
#include "model/schema/validation.h"

#define HUGE_PAGES "hugepages-"

enum { NAMES_MAX = 64 }; /* per list; bounds the quadratic lookup */

bool kinds_default_requests(yyjson_mut_doc *doc, yyjson_mut_val *val)
{
    yyjson_mut_val *limits = yyjson_mut_obj_get(val, "limits"), *key, *item;
    yyjson_mut_val *requests = yyjson_mut_obj_get(val, "requests");
    if (yyjson_mut_obj_size(limits) == 0 || yyjson_mut_obj_size(limits) > NAMES_MAX ||
        yyjson_mut_obj_size(requests) > NAMES_MAX) {
        return true; /* nothing to copy, or rejected as too many */
    }
    if (requests == NULL) {
        requests = yyjson_mut_obj(doc);
        if (!tt_json_put(doc, val, TT_STR("requests"), requests)) {
            return false;
        }
    }
    size_t i, n;
    yyjson_mut_obj_foreach(limits, i, n, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        if (tt_json_member(requests, name) == NULL &&
            !tt_json_put_str(doc, requests, name, tt_json_mut_str_of(item))) {
            return false;
        }
    }
    return true;
}

/* Defaults requests to limits in a Pod, but not in a template: there, a copied request would
 * outlive a change of the limit. */
static bool default_resources(struct rule_default *ctx, yyjson_mut_val *val)
{
    return yyjson_mut_obj_size(val) == 0 ||
           !tt_str_eq_c(tt_json_mut_get_str(ctx->root, "kind"), "Pod") ||
           kinds_default_requests(ctx->doc, val);
}

/* Reports whether name is a native resource: it has no domain, or a kubernetes.io domain. */
static bool is_native(struct tt_str name)
{
    return tt_str_find(name, '/') < 0 || tt_str_find_str(name, TT_STR("kubernetes.io/")) >= 0;
}

static bool is_huge(struct tt_str name)
{
    return tt_str_starts(name, TT_STR(HUGE_PAGES));
}

/* Reports whether name is an extended resource or huge pages, which are integers and cannot be
 * overcommitted. */
static bool is_countable(struct tt_str name)
{
    return !is_native(name) || is_huge(name);
}

static void check_name(struct rule_check *ctx, struct tt_str name, const struct tt_field_path *path)
{
    bool is_known = tt_str_eq_c(name, "cpu") || tt_str_eq_c(name, "memory") ||
                    tt_str_eq_c(name, "ephemeral-storage") || is_huge(name);
    if (tt_str_find(name, '/') < 0 && !is_known) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "",
                   "Invalid value: \"%.*s\": must be a standard resource for containers (cpu, "
                   "memory, ephemeral-storage, hugepages-SIZE) or a fully qualified extended "
                   "resource (example.com/gpu)",
                   TT_STR_ARG(tt_str_head(name, 128)));
    } else if (!is_native(name) && tt_str_starts(name, TT_STR("requests."))) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "",
                   "Invalid value: \"%.*s\": doesn't follow extended resource name standard",
                   TT_STR_ARG(tt_str_head(name, 128)));
    }
}

static bool is_integer(const struct tt_quantity *amount)
{
    return amount->nano % 1000000000 == 0;
}

/* Parses and validates an amount. Returns false if it is invalid. */
static bool check_amount(struct rule_check *ctx, yyjson_mut_val *val,
                         const struct tt_field_path *path, struct tt_quantity *ret)
{
    if (!tt_quantity_parse(tt_json_mut_str_of(val), ret)) {
        return false;
    }
    if (ret->nano < 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "",
                   "Invalid value: %s: must be greater than or equal to 0",
                   rule_format_value(ctx, val));
        return false;
    }
    if (is_countable(path->name) && !is_integer(ret)) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "", "Invalid value: %s: must be an integer",
                   rule_format_value(ctx, val));
        return false;
    }
    return true;
}

static void check_request(struct rule_check *ctx, yyjson_mut_val *limits, yyjson_mut_val *val,
                          const struct tt_field_path *path)
{
    struct tt_quantity request, limit;
    yyjson_mut_val *limit_val = tt_json_member(limits, path->name);
    struct tt_str name = path->name;
    if (!check_amount(ctx, val, path, &request)) {
        return;
    }
    if (limit_val == NULL && is_countable(name)) {
        struct tt_field_path at = {.parent = path->parent->parent, .name = TT_STR("limits")};
        rule_cause(ctx, TT_ISSUE_REQUIRED, &at, "",
                   "Required value: Limit must be set for non overcommitable resources");
    }
    if (limit_val == NULL || !tt_quantity_parse(tt_json_mut_str_of(limit_val), &limit)) {
        return;
    }
    int order = tt_quantity_cmp(&request, &limit);
    if (order > 0 || (order != 0 && is_countable(name))) {
        rule_cause(ctx, TT_ISSUE_INVALID, path->parent, "",
                   "Invalid value: %s: must be %s to %.*s limit of %.*s",
                   rule_format_value(ctx, val), is_countable(name) ? "equal" : "less than or equal",
                   TT_STR_ARG(name), TT_STR_ARG(tt_json_mut_str_of(limit_val)));
    }
}

/* Enforces NAMES_MAX. Kubernetes has no such limit, but no real container has that many
 * resources. */
static bool has_too_many(struct rule_check *ctx, yyjson_mut_val *val, const char *list,
                         const struct tt_field_path *path)
{
    bool is_over = yyjson_mut_obj_size(yyjson_mut_obj_get(val, list)) > NAMES_MAX;
    if (is_over) {
        rule_cause(ctx, TT_ISSUE_TOO_MANY, path, list, "Too many: must have at most %d items",
                   NAMES_MAX);
    }
    return is_over;
}

static void validate_resources(struct rule_check *ctx, yyjson_mut_val *val,
                               const struct tt_field_path *path)
{
    yyjson_mut_val *limits = yyjson_mut_obj_get(val, "limits");
    yyjson_mut_val *requests = yyjson_mut_obj_get(val, "requests"), *key, *item;
    struct tt_field_path list = {.parent = path, .name = TT_STR("limits")};
    struct tt_field_path here = {.parent = &list, .is_key = true};
    struct tt_quantity limit;
    bool has_huge = false, has_other = false;
    size_t i, n;
    if (has_too_many(ctx, val, "limits", path) || has_too_many(ctx, val, "requests", path)) {
        return;
    }
    yyjson_mut_obj_foreach(limits, i, n, key, item)
    {
        here.name = tt_json_mut_str_of(key);
        check_name(ctx, here.name, &here);
        (void)check_amount(ctx, item, &here, &limit); /* only the cause matters */
    }
    list.name = TT_STR("requests");
    yyjson_mut_obj_foreach(requests, i, n, key, item)
    {
        here.name = tt_json_mut_str_of(key);
        if (tt_json_member(limits, here.name) == NULL) {
            check_name(ctx, here.name, &here);
        }
        check_request(ctx, limits, item, &here);
        has_huge |= is_huge(here.name);
        has_other |= tt_str_eq_c(here.name, "cpu") || tt_str_eq_c(here.name, "memory");
    }
    if (has_huge && !has_other) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "", "Forbidden: HugePages require cpu or memory");
    }
}

/* ---- downward API ---- */

static bool is_one_of(struct tt_str text, const char *const *words, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (tt_str_eq_c(text, words[i])) {
            return true;
        }
    }
    return false;
}

static void check_divisor(struct rule_check *ctx, yyjson_mut_val *val, bool is_cpu,
                          const struct tt_field_path *path)
{
    static const char *const cpu_divisors[] = {"0", "1m", "1"};
    static const char *const byte_divisors[] = {"0",  "1",   "1k",  "1M",  "1G",  "1T",  "1P",
                                                "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei"};
    char text[TT_QUANTITY_TEXT_SIZE];
    struct tt_quantity divisor;
    if (!tt_quantity_parse(tt_json_mut_str_of(val), &divisor)) {
        return; /* unset means 1 */
    }
    struct tt_str canonical = tt_str(text, tt_quantity_format(&divisor, text));
    if (is_cpu ? !is_one_of(canonical, cpu_divisors, sizeof cpu_divisors / sizeof cpu_divisors[0])
               : !is_one_of(canonical, byte_divisors,
                            sizeof byte_divisors / sizeof byte_divisors[0])) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "divisor",
                   "Invalid value: %s: only divisor's values %s are supported with this resource",
                   rule_format_value(ctx, val),
                   is_cpu ? "1m and 1" : "1, 1k, 1M, 1G, 1T, 1P, 1E, 1Ki, 1Mi, 1Gi, 1Ti, 1Pi, 1Ei");
    }
}

/* Validates a resourceFieldRef. An environment variable defaults to its own container, but a volume
 * file must name one. */
static void validate_resource_field(struct rule_check *ctx, yyjson_mut_val *val,
                                    const struct tt_field_path *path)
{
    static const char *const known[] = {
        "limits.cpu",   "limits.memory",   "limits.ephemeral-storage",
        "requests.cpu", "requests.memory", "requests.ephemeral-storage"};
    struct tt_str resource = tt_json_mut_str_of(yyjson_mut_obj_get(val, "resource"));
    bool is_variable = path->parent != NULL && tt_str_eq_c(path->parent->name, "valueFrom");
    if (!is_variable && tt_json_mut_get_str(val, "containerName").len == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "containerName", "Required value");
    }
    if (resource.len > 0 && !is_one_of(resource, known, sizeof known / sizeof known[0]) &&
        !tt_str_starts(resource, TT_STR("limits." HUGE_PAGES)) &&
        !tt_str_starts(resource, TT_STR("requests." HUGE_PAGES))) {
        rule_cause(ctx, TT_ISSUE_NOT_SUPPORTED, path, "resource",
                   "Unsupported value: \"%.*s\": supported values: \"limits.cpu\", "
                   "\"limits.ephemeral-storage\", \"limits.memory\", \"requests.cpu\", "
                   "\"requests.ephemeral-storage\", \"requests.memory\"",
                   TT_STR_ARG(tt_str_head(resource, 128)));
    }
    check_divisor(ctx, yyjson_mut_obj_get(val, "divisor"), tt_str_ends(resource, TT_STR(".cpu")),
                  path);
}

/* ---- warnings ---- */

void kinds_warn_amounts(struct tt_issues *issues, yyjson_mut_val *resources,
                        const struct tt_field_path *path)
{
    static const char *const lists[] = {"limits", "requests"};
    static const char *const bytes[] = {"memory", "ephemeral-storage"};
    for (size_t i = 0; i < 4; i++) {
        const struct tt_field_path list = {.parent = path, .name = tt_str_c(lists[i / 2])};
        const struct tt_field_path here = {
            .parent = &list, .name = tt_str_c(bytes[i % 2]), .is_key = true};
        struct tt_str text = tt_json_mut_str_of(
            yyjson_mut_obj_get(yyjson_mut_obj_get(resources, lists[i / 2]), bytes[i % 2]));
        struct tt_quantity amount;
        if (tt_quantity_parse(text, &amount) && !is_integer(&amount)) {
            struct tt_str field = tt_field_path_format(&here, issues->arena);
            tt_issues_add(
                issues, TT_ISSUE_INVALID, field,
                "%.*s: fractional byte value \"%.*s\": m means milli; did you mean M or Mi?",
                TT_STR_ARG(field), TT_STR_ARG(text));
        }
    }
}

const struct tt_rule kinds_validate_resources[] = {
    {"resources", default_resources, validate_resources, NULL},
    {"resourceField", NULL, validate_resource_field, NULL},
    {.name = NULL},
};
