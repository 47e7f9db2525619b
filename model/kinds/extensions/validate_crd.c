/* Defaulting and validation of CustomResourceDefinitions: valid names, exactly one storage version,
 * and structural schemas (model/crd/structural.h). A CRD that passes can be turned into kinds
 * (model/crd/crd.h). */
#include <stdio.h>

#include "lib/json/path.h"
#include "model/crd/cel_rules.h"
#include "model/crd/crd.h"
#include "model/crd/format.h"
#include "model/crd/structural.h"
#include "model/kinds/extensions/hooks.h"
#include "model/schema/format.h"
#include "model/schema/validation.h"

enum { NAME_SIZE_MAX = 253, COLUMNS_MAX = 64, VERSIONS_MAX = 32 };

/* Writes kind in lower case, from which other names are derived, and returns the length. */
static size_t lower(struct tt_str kind, char out[NAME_SIZE_MAX + 1])
{
    size_t size = kind.len < NAME_SIZE_MAX ? kind.len : NAME_SIZE_MAX;
    for (size_t i = 0; i < size; i++) {
        char c = kind.ptr[i];
        out[i] = (char)(c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c);
    }
    out[size] = '\0';
    return size;
}

static bool default_crd(struct rule_default *ctx, yyjson_mut_val *val)
{
    yyjson_mut_val *names = tt_json_mut_get(val, "spec.names");
    struct tt_str kind = tt_json_mut_get_text(names, "kind");
    char text[NAME_SIZE_MAX + 8];
    /* A Go client sends these required fields as "" until the controller has set them. */
    if (tt_json_mut_get_str(val, "status.acceptedNames.kind").len == 0 &&
        tt_json_mut_get_str(val, "status.acceptedNames.plural").len == 0) {
        (void)tt_json_remove_path(val, "status.acceptedNames");
    }
    if (kind.len == 0) {
        return true; /* the schema reports the missing field */
    }
    size_t size = lower(kind, text);
    if (tt_json_mut_get_text(names, "singular").len == 0 &&
        !tt_json_put_str(ctx->doc, names, TT_STR("singular"), tt_str(text, size))) {
        return false;
    }
    (void)snprintf(text, sizeof text, "%.*sList", TT_STR_ARG(tt_str_head(kind, NAME_SIZE_MAX)));
    return tt_json_mut_get_text(names, "listKind").len > 0 ||
           tt_json_put_str(ctx->doc, names, TT_STR("listKind"), tt_str_c(text));
}

static void check_label(struct rule_check *ctx, yyjson_mut_val *names, const char *name,
                        const struct tt_field_path *path)
{
    struct tt_str text = tt_json_mut_get_text(names, name);
    char lowered[NAME_SIZE_MAX + 1];
    const char *why =
        text.len > 0 ? format_dns1035_label(tt_str(lowered, lower(text, lowered))) : NULL;
    bool is_kind = name[0] == 'k' || name[0] == 'l';
    if (why == NULL && !is_kind && text.len > 0 && !tt_str_eq_c(text, lowered)) {
        why = "must be lower case";
    }
    if (why != NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, name, "Invalid value: \"%.*s\": %s",
                   TT_STR_ARG(tt_str_head(text, NAME_SIZE_MAX)), why);
    }
}

static void check_names(struct rule_check *ctx, yyjson_mut_val *val, yyjson_mut_val *spec,
                        const struct tt_field_path *path)
{
    static const char *const labels[] = {"plural", "singular", "kind", "listKind"};
    const struct tt_field_path here = {.parent = path, .name = TT_STR("names")};
    yyjson_mut_val *names = yyjson_mut_obj_get(spec, "names");
    struct tt_str group = tt_json_mut_get_text(spec, "group"),
                  plural = tt_json_mut_get_text(names, "plural");
    struct tt_str name = tt_json_mut_get_str(val, "metadata.name");
    for (size_t i = 0; i < sizeof labels / sizeof labels[0]; i++) {
        check_label(ctx, names, labels[i], &here);
    }
    if (group.len > 0 && tt_str_find(group, '.') < 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "group",
                   "Invalid value: \"%.*s\": should be a domain with at least one dot",
                   TT_STR_ARG(tt_str_head(group, NAME_SIZE_MAX)));
    }
    bool fits = name.len == plural.len + 1 + group.len && tt_str_starts(name, plural) &&
                tt_str_ends(name, group) && name.ptr[plural.len] == '.';
    if (!fits) {
        const struct tt_field_path metadata = {.name = TT_STR("metadata")};
        rule_cause(ctx, TT_ISSUE_INVALID, &metadata, "name",
                   "Invalid value: \"%.*s\": must be spec.names.plural+\".\"+spec.group",
                   TT_STR_ARG(tt_str_head(name, NAME_SIZE_MAX)));
    }
}

static bool is_json_path(struct rule_check *ctx, struct tt_str text)
{
    const struct tt_json_path *path = NULL;
    return text.len <= TT_CRD_PATH_SIZE_MAX &&
           tt_json_path_parse(ctx->arena, text, &path, NULL) == TT_OK;
}

static void check_path(struct rule_check *ctx, yyjson_mut_val *val, const char *name,
                       const struct tt_field_path *path, const char *prefix)
{
    struct tt_str text = tt_json_mut_get_text(val, name);
    if (text.len > 0 && (!is_json_path(ctx, text) || !tt_str_starts(text, tt_str_c(prefix)))) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, name,
                   "Invalid value: %s: should be a simple json path starting with %s",
                   rule_format_value(ctx, yyjson_mut_obj_get(val, name)), prefix);
    }
}

static void check_paths(struct rule_check *ctx, yyjson_mut_val *version,
                        const struct tt_field_path *path)
{
    static const char *const lists[] = {"additionalPrinterColumns", "selectableFields"};
    const struct tt_field_path sub = {.parent = path, .name = TT_STR("subresources")};
    const struct tt_field_path here = {.parent = &sub, .name = TT_STR("scale")};
    yyjson_mut_val *scale = tt_json_mut_get(version, "subresources.scale"), *item;
    check_path(ctx, scale, "specReplicasPath", &here, ".spec.");
    check_path(ctx, scale, "statusReplicasPath", &here, ".status.");
    check_path(ctx, scale, "labelSelectorPath", &here, ".");
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        const struct tt_field_path list = {.parent = path, .name = tt_str_c(lists[i])};
        struct tt_field_path item_at = {.parent = &list};
        yyjson_mut_val *items = yyjson_mut_obj_get(version, lists[i]);
        size_t n;
        if (yyjson_mut_arr_size(items) > COLUMNS_MAX) {
            rule_cause(ctx, TT_ISSUE_TOO_MANY, &list, "", "Too many: must have at most %d items",
                       COLUMNS_MAX);
            continue;
        }
        yyjson_mut_arr_foreach(items, item_at.index, n, item)
        {
            check_path(ctx, item, "jsonPath", &item_at, ".");
        }
    }
}

/* Reports whether the stored definition has `schema`, which may predate the cost limits. */
static bool is_stored(const struct rule_check *ctx, yyjson_mut_val *schema)
{
    yyjson_mut_val *version;
    size_t i, n;
    yyjson_mut_arr_foreach(tt_json_mut_get(ctx->old, "spec.versions"), i, n, version)
    {
        if (tt_json_equal(tt_json_mut_get(version, "schema.openAPIV3Schema"), schema)) {
            return true;
        }
    }
    return false;
}

static void check_version(struct rule_check *ctx, yyjson_mut_val *version,
                          const struct tt_field_path *path)
{
    const struct tt_field_path outer = {.parent = path, .name = TT_STR("schema")};
    const struct tt_field_path here = {.parent = &outer, .name = TT_STR("openAPIV3Schema")};
    yyjson_mut_val *schema = tt_json_mut_get(version, "schema.openAPIV3Schema");
    check_label(ctx, version, "name", path);
    check_paths(ctx, version, path);
    if (schema == NULL) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, &here, "", "Required value: schemas are required");
    } else {
        schema_check(ctx->causes, schema, &here);
    }
    if (tt_issues_total(ctx->causes) == 0 && !is_stored(ctx, schema)) {
        schema_rules_estimate(ctx, schema, &here);
    }
}

static void check_versions(struct rule_check *ctx, yyjson_mut_val *spec,
                           const struct tt_field_path *path)
{
    const struct tt_field_path list = {.parent = path, .name = TT_STR("versions")};
    struct tt_field_path here = {.parent = &list};
    yyjson_mut_val *versions = yyjson_mut_obj_get(spec, "versions"), *version;
    size_t stored = 0, served = 0, n;
    if (yyjson_mut_arr_size(versions) > VERSIONS_MAX) {
        rule_cause(ctx, TT_ISSUE_TOO_MANY, &list, "", "Too many: must have at most %d items",
                   VERSIONS_MAX);
        return;
    }
    yyjson_mut_arr_foreach(versions, here.index, n, version)
    {
        stored += yyjson_mut_get_bool(yyjson_mut_obj_get(version, "storage"));
        served += yyjson_mut_get_bool(yyjson_mut_obj_get(version, "served"));
        check_version(ctx, version, &here);
        for (size_t i = 0; i < here.index; i++) {
            if (tt_str_eq(tt_json_mut_get_text(yyjson_mut_arr_get(versions, i), "name"),
                          tt_json_mut_get_text(version, "name"))) {
                rule_cause(ctx, TT_ISSUE_DUPLICATE, &here, "name", "Duplicate value: %s",
                           rule_format_value(ctx, yyjson_mut_obj_get(version, "name")));
            }
        }
    }
    if (stored != 1) {
        rule_cause(ctx, TT_ISSUE_INVALID, &list, "",
                   "Invalid value: must have exactly one version marked as storage version");
    }
    if (served == 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, &list, "",
                   "Invalid value: must have at least one served version");
    }
}

/* Rejects the removal of a version in which objects may still be stored. */
static void check_stored_versions(struct rule_check *ctx, yyjson_mut_val *val)
{
    const struct tt_field_path status = {.name = TT_STR("status")};
    const struct tt_field_path list = {.parent = &status, .name = TT_STR("storedVersions")};
    struct tt_field_path here = {.parent = &list};
    yyjson_mut_val *stored = tt_json_mut_get(ctx->old, "status.storedVersions"), *version;
    size_t n;
    yyjson_mut_arr_foreach(stored, here.index, n, version)
    {
        struct tt_str name = tt_json_mut_str_of(version);
        if (tt_definition_has_version(ctx->old, name) && !tt_definition_has_version(val, name)) {
            rule_cause(ctx, TT_ISSUE_INVALID, &here, "",
                       "Invalid value: %s: must appear in spec.versions until the objects are "
                       "migrated and it is removed from status.storedVersions",
                       rule_format_value(ctx, version));
            return;
        }
    }
}

static void check_conversion(struct rule_check *ctx, yyjson_mut_val *conversion,
                             const struct tt_field_path *path)
{
    const struct tt_field_path here = {.parent = path, .name = TT_STR("conversion")};
    const struct tt_field_path at = {.parent = &here, .name = TT_STR("webhook")};
    yyjson_mut_val *webhook = yyjson_mut_obj_get(conversion, "webhook"), *version;
    bool is_webhook = tt_str_eq_c(tt_json_mut_get_text(conversion, "strategy"), "Webhook");
    size_t i, n, known = 0;
    if (!is_webhook) {
        if (webhook != NULL) {
            rule_cause(ctx, TT_ISSUE_FORBIDDEN, &here, "webhook",
                       "Forbidden: should not be set when strategy is not set to Webhook");
        }
        return;
    }
    if (yyjson_mut_obj_get(webhook, "clientConfig") == NULL) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, &at, "clientConfig",
                   "Required value: required when strategy is set to Webhook");
        return;
    }
    rule_check_client(ctx, yyjson_mut_obj_get(webhook, "clientConfig"), &at);
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(webhook, "conversionReviewVersions"), i, n, version)
    {
        known += tt_str_eq_c(tt_json_mut_str_of(version), "v1");
    }
    if (known == 0) {
        rule_cause(ctx, TT_ISSUE_INVALID, &at, "conversionReviewVersions",
                   "Invalid value: must include v1");
    }
}

static void validate_crd(struct rule_check *ctx, yyjson_mut_val *val,
                         const struct tt_field_path *path)
{
    const struct tt_field_path here = {.parent = path, .name = TT_STR("spec")};
    yyjson_mut_val *spec = yyjson_mut_obj_get(val, "spec");
    if (spec == NULL) {
        return; /* the schema reports the missing field */
    }
    check_names(ctx, val, spec, &here);
    check_versions(ctx, spec, &here);
    check_stored_versions(ctx, val);
    check_conversion(ctx, yyjson_mut_obj_get(spec, "conversion"), &here);
    if (yyjson_mut_get_bool(yyjson_mut_obj_get(spec, "preserveUnknownFields"))) {
        rule_cause(ctx, TT_ISSUE_INVALID, &here, "preserveUnknownFields",
                   "Invalid value: true: must be false");
    }
}

/* Reports whether a member with this name exists at any depth. Recursion is bounded by the depth
 * limit of parsed documents. */
static bool has_member(yyjson_mut_val *val, const char *name)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    bool found = yyjson_mut_obj_get(val, name) != NULL;
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        found = found || has_member(item, name);
    }
    yyjson_mut_arr_foreach(val, i, n, item)
    {
        found = found || has_member(item, name);
    }
    return found;
}

/* Returns the first unknown string format at any depth, or "". Recursion is bounded by the depth
 * limit of parsed documents. */
static struct tt_str find_unknown_format(yyjson_mut_val *val)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    struct tt_str found = tt_json_mut_get_text(val, "format");
    found = found.len > 0 && !schema_format_is_known(found) ? found : TT_STR("");
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        found = found.len > 0 ? found : find_unknown_format(item);
    }
    yyjson_mut_arr_foreach(val, i, n, item)
    {
        found = found.len > 0 ? found : find_unknown_format(item);
    }
    return found;
}

void kinds_warn_crd(struct tt_issues *issues, yyjson_mut_val *root)
{
    yyjson_mut_val *versions = tt_json_mut_get(root, "spec.versions");
    if (has_member(versions, "deprecationWarning")) {
        tt_issues_add(issues, TT_ISSUE_NOT_SUPPORTED, TT_STR("spec.versions"),
                      "spec.versions: deprecationWarning: not supported yet: clients that use the "
                      "version are not warned");
    }
    struct tt_str format = find_unknown_format(versions);
    if (format.len > 0) {
        tt_issues_add(issues, TT_ISSUE_NOT_SUPPORTED, TT_STR("spec.versions"),
                      "spec.versions: unrecognized format \"%.*s\": values are not checked",
                      TT_STR_ARG(tt_str_head(format, NAME_SIZE_MAX)));
    }
}

const struct tt_rule kinds_validate_crd[] = {
    {"definition", default_crd, validate_crd, NULL},
    {.name = NULL},
};
