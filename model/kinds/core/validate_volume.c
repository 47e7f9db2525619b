/* Defaulting and validation of volumes. Each has exactly one complete source and no path that
 * escapes it. Source: Kubernetes 1.32. */
#include "model/kinds/core/hooks.h"
#include "model/schema/format.h"
#include "model/schema/name_set.h"
#include "model/schema/validation.h"

/* Defaults a volume without a source to emptyDir. */
static bool default_volume(struct rule_default *ctx, yyjson_mut_val *val)
{
    if (yyjson_mut_obj_size(val) != 1 || tt_json_mut_get_str(val, "name").len == 0) {
        return true;
    }
    return tt_json_put(ctx->doc, val, TT_STR("emptyDir"), yyjson_mut_obj(ctx->doc));
}

static void check_host_path(struct rule_check *ctx, yyjson_mut_val *host,
                            const struct tt_field_path *path)
{
    struct tt_str rest = tt_json_mut_get_str(host, "path"), part;
    while (tt_str_cut(&rest, '/', &part)) {
        if (tt_str_eq_c(part, "..")) {
            struct tt_field_path here = {.parent = path, .name = TT_STR("hostPath")};
            rule_cause(ctx, TT_ISSUE_INVALID, &here, "path",
                       "Invalid value: \"%.*s\": must not contain '..'",
                       TT_STR_ARG(tt_str_head(tt_json_mut_get_str(host, "path"), 128)));
            return;
        }
    }
}

static void check_empty_dir(struct rule_check *ctx, yyjson_mut_val *empty,
                            const struct tt_field_path *path)
{
    struct tt_str medium = tt_json_mut_get_str(empty, "medium");
    struct tt_field_path here = {.parent = path, .name = TT_STR("emptyDir")};
    if (medium.len > 0 && !tt_str_eq_c(medium, "Memory") &&
        !tt_str_starts(medium, TT_STR("HugePages"))) {
        rule_cause(ctx, TT_ISSUE_NOT_SUPPORTED, &here, "medium",
                   "Unsupported value: \"%.*s\": supported values: \"\", \"HugePages\", \"Memory\"",
                   TT_STR_ARG(tt_str_head(medium, 128)));
    }
    if (tt_str_starts(tt_json_mut_get_str(empty, "sizeLimit"), TT_STR("-"))) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, &here, "sizeLimit",
                   "Forbidden: SizeLimit field must be a valid resource quantity");
    }
}

static void validate_volume(struct rule_check *ctx, yyjson_mut_val *val,
                            const struct tt_field_path *path)
{
    static const char *const named[][2] = {{"secret", "secretName"}, {"configMap", "name"}};
    size_t sources = yyjson_mut_obj_size(val) - (yyjson_mut_obj_get(val, "name") != NULL ? 1 : 0);
    if (sources == 0) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "", "Required value: must specify a volume type");
    } else if (sources > 1) {
        rule_cause(ctx, TT_ISSUE_FORBIDDEN, path, "",
                   "Forbidden: may not specify more than 1 volume type");
    }
    for (size_t i = 0; i < 2; i++) {
        yyjson_mut_val *source = yyjson_mut_obj_get(val, named[i][0]);
        struct tt_field_path here = {.parent = path, .name = tt_str_c(named[i][0])};
        if (source != NULL && tt_json_mut_get_str(source, named[i][1]).len == 0) {
            rule_cause(ctx, TT_ISSUE_REQUIRED, &here, named[i][1], "Required value");
        } else if (source != NULL &&
                   tt_str_find(tt_json_mut_get_str(source, named[i][1]), '/') >= 0) {
            rule_cause(ctx, TT_ISSUE_INVALID, &here, named[i][1],
                       "Invalid value: \"%.*s\": must not contain '/'",
                       TT_STR_ARG(tt_str_head(tt_json_mut_get_str(source, named[i][1]), 128)));
        }
    }
    check_host_path(ctx, yyjson_mut_obj_get(val, "hostPath"), path);
    check_empty_dir(ctx, yyjson_mut_obj_get(val, "emptyDir"), path);
}

/* ---- projected volumes ---- */

struct projection {
    struct rule_check *ctx; /* borrowed */
    struct name_set paths;  /* file paths seen so far */
};

static void check_path(struct projection *all, struct tt_str file, const struct tt_field_path *path)
{
    if (file.len > 0 && !name_set_add(&all->paths, file)) {
        rule_cause(all->ctx, TT_ISSUE_INVALID, path, "path",
                   "Invalid value: \"%.*s\": conflicting duplicate paths",
                   TT_STR_ARG(tt_str_head(file, 128)));
    }
}

static void check_source(struct projection *all, yyjson_mut_val *source,
                         const struct tt_field_path *path)
{
    size_t i, n, m;
    yyjson_mut_val *key, *val, *item;
    if (yyjson_mut_obj_size(source) != 1) {
        rule_cause(all->ctx, TT_ISSUE_FORBIDDEN, path, "",
                   yyjson_mut_obj_size(source) > 1
                       ? "Forbidden: may not specify more than 1 volume type per source"
                       : "Required value: no source type specified");
    }
    yyjson_mut_obj_foreach(source, i, n, key, val)
    {
        struct tt_field_path here = {.parent = path, .name = tt_json_mut_str_of(key)};
        struct tt_field_path items = {.parent = &here, .name = TT_STR("items")};
        struct tt_field_path at = {.parent = &items};
        bool is_named = tt_str_eq_c(here.name, "secret") || tt_str_eq_c(here.name, "configMap");
        if (is_named && tt_json_mut_get_str(val, "name").len == 0) {
            rule_cause(all->ctx, TT_ISSUE_REQUIRED, &here, "name", "Required value");
        }
        check_path(all, tt_json_mut_get_str(val, "path"), &here);
        yyjson_mut_arr_foreach(yyjson_mut_obj_get(val, "items"), at.index, m, item)
        {
            check_path(all, tt_json_mut_get_str(item, "path"), &at);
        }
    }
}

/* Returns an upper bound on the number of files in all sources. */
static size_t count_files(yyjson_mut_val *sources)
{
    size_t i, n, k, m, count = 0;
    yyjson_mut_val *source, *key, *val;
    yyjson_mut_arr_foreach(sources, i, n, source)
    {
        yyjson_mut_obj_foreach(source, k, m, key, val)
        {
            count += 1 + yyjson_mut_arr_size(yyjson_mut_obj_get(val, "items"));
        }
    }
    return count;
}

static void validate_projected(struct rule_check *ctx, yyjson_mut_val *val,
                               const struct tt_field_path *path)
{
    yyjson_mut_val *sources = yyjson_mut_obj_get(val, "sources"), *source;
    struct tt_field_path list = {.parent = path, .name = TT_STR("sources")};
    struct tt_field_path here = {.parent = &list};
    struct projection all = {.ctx = ctx};
    size_t n;
    name_set_init(&all.paths, ctx->arena, count_files(sources));
    yyjson_mut_arr_foreach(sources, here.index, n, source)
    {
        check_source(&all, source, &here);
    }
}

/* ---- downward API ---- */

static void validate_downward_file(struct rule_check *ctx, yyjson_mut_val *val,
                                   const struct tt_field_path *path)
{
    bool is_field = yyjson_mut_obj_get(val, "fieldRef") != NULL;
    bool is_resource = yyjson_mut_obj_get(val, "resourceFieldRef") != NULL;
    if (is_field && is_resource) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "",
                   "Invalid value: \"resource\": fieldRef and resourceFieldRef can not be "
                   "specified simultaneously");
    } else if (!is_field && !is_resource) {
        rule_cause(ctx, TT_ISSUE_REQUIRED, path, "",
                   "Required value: one of fieldRef and resourceFieldRef is required");
    }
}

#define LABELS_AND_ANNOTATIONS "metadata.annotations", "metadata.labels"
#define NAMES                  "metadata.name", "metadata.namespace", "metadata.uid"

/* Splits a path such as metadata.labels['app'] into *ret_path and *ret_key. Returns false if there
 * is no subscript. */
static bool has_subscript(struct tt_str text, struct tt_str *ret_path, struct tt_str *ret_key)
{
    ptrdiff_t at = tt_str_find_str(text, TT_STR("['"));
    if (at < 0 || !tt_str_ends(text, TT_STR("']"))) {
        return false;
    }
    *ret_path = tt_str_head(text, (size_t)at);
    struct tt_str rest = tt_str_skip(text, (size_t)at + 2);
    *ret_key = tt_str_head(rest, rest.len >= 2 ? rest.len - 2 : 0);
    return true;
}

static void check_subscript(struct rule_check *ctx, struct tt_str field, struct tt_str key,
                            const struct tt_field_path *path)
{
    bool is_map =
        tt_str_eq_c(field, "metadata.annotations") || tt_str_eq_c(field, "metadata.labels");
    const char *why =
        is_map ? format_check_key(tt_str_eq_c(field, "metadata.labels") ? TT_STR("labels")
                                                                        : TT_STR("annotations"),
                                  key)
               : "does not support subscript";
    if (why != NULL) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "fieldPath", "Invalid value: \"%.*s\": %s",
                   TT_STR_ARG(tt_str_head(is_map ? key : field, 128)), why);
    }
}

/* Validates a fieldRef. Environment variables are set only once, so whole label and annotation maps
 * are available only as files. */
static void validate_field_ref(struct rule_check *ctx, yyjson_mut_val *val,
                               const struct tt_field_path *path)
{
    static const char *const fields[] = {
        NAMES,           "spec.nodeName",       "spec.serviceAccountName",
        "status.hostIP", "status.hostIPs",      "status.podIP",
        "status.podIPs", LABELS_AND_ANNOTATIONS};
    enum { OF_ALL = 3, OF_VARIABLES = 9, ALL = 11 };
    bool is_variable = path->parent != NULL && tt_str_eq_c(path->parent->name, "valueFrom");
    struct tt_str text = tt_json_mut_get_str(val, "fieldPath"), field, key;
    if (text.len == 0) {
        return; /* the schema reports the missing field */
    }
    if (!tt_str_eq_c(tt_json_mut_get_str(val, "apiVersion"), "v1")) {
        rule_cause(ctx, TT_ISSUE_INVALID, path, "apiVersion", "Invalid value: \"%.*s\": must be v1",
                   TT_STR_ARG(tt_json_mut_get_str(val, "apiVersion")));
    }
    if (has_subscript(text, &field, &key)) {
        check_subscript(ctx, field, key, path);
        return;
    }
    for (size_t i = 0; i < ALL; i++) {
        bool fits = i < OF_ALL || (i < OF_VARIABLES) == is_variable;
        if (fits && tt_str_eq_c(text, fields[i])) {
            return;
        }
    }
    rule_cause(ctx, TT_ISSUE_NOT_SUPPORTED, path, "fieldPath",
               "Unsupported value: \"%.*s\": supported values: \"metadata.name\", "
               "\"metadata.namespace\", \"metadata.uid\", %s",
               TT_STR_ARG(tt_str_head(text, 128)),
               is_variable ? "\"spec.nodeName\", \"spec.serviceAccountName\", \"status.hostIP\", "
                             "\"status.hostIPs\", \"status.podIP\", \"status.podIPs\""
                           : "\"metadata.annotations\", \"metadata.labels\"");
}

const struct tt_rule kinds_validate_volume[] = {
    {"volume", default_volume, validate_volume, NULL},
    {"projected", NULL, validate_projected, NULL},
    {"downwardFile", NULL, validate_downward_file, NULL},
    {"field", NULL, validate_field_ref, NULL},
    {.name = NULL},
};
