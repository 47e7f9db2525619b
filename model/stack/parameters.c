/* Copies the definitions and the values, converts each definition to a CRD schema, applies its
 * defaults, and validates the value with the CRD validator and its CEL rules. Recursion is bounded
 * by the depth of the spec. */
#include "model/stack/parameters.h"

#include "model/crd/cel_rules.h"
#include "model/crd/structural.h"
#include "model/crd/validate.h"
#include "model/stack/evaluate.h"
#include "model/stack/interpolate.h"

enum {
    PARAMETERS_MAX = 1000,
    STEP_SIZE = 64,     /* the cost of a step, in the bytes of *work */
    WORK_MAX = 1 << 18, /* steps per Stack; below a CRD's budget, because Stacks nest */
};

struct reader {
    struct tt_arena *arena;
    yyjson_mut_doc *doc;
    struct tt_issues *issues;              /* NULL: do not validate */
    uint64_t work;                         /* remaining steps */
    const struct tt_field_path *sensitive; /* the parameter being filled, if it is sensitive */
    bool is_full;                          /* the arena or the budget for defaults is exhausted */
};

bool tt_parameter_is_sensitive(yyjson_val *spec, struct tt_str name)
{
    yyjson_val *definitions = yyjson_obj_get(spec, "parameterDefinitions");
    return yyjson_is_true(
        yyjson_obj_get(yyjson_obj_getn(definitions, name.ptr, name.len), "sensitive"));
}

static void add_issue(const struct reader *reader, enum tt_issue_kind kind,
                      const struct tt_field_path *path, const char *message)
{
    if (reader->issues != NULL) {
        tt_issues_add(reader->issues, kind, tt_field_path_format(path, reader->arena), "%s",
                      message);
    }
}

/* ---- definitions ---- */

static bool is_keyword(struct tt_str name)
{
    static const char *const keywords[] = {"additionalProperties",
                                           "allOf",
                                           "anyOf",
                                           "default",
                                           "description",
                                           "enum",
                                           "example",
                                           "exclusiveMaximum",
                                           "exclusiveMinimum",
                                           "format",
                                           "items",
                                           "maxItems",
                                           "maxLength",
                                           "maxProperties",
                                           "maximum",
                                           "minItems",
                                           "minLength",
                                           "minProperties",
                                           "minimum",
                                           "multipleOf",
                                           "not",
                                           "nullable",
                                           "oneOf",
                                           "pattern",
                                           "properties",
                                           "required",
                                           "title",
                                           "type",
                                           "validations",
                                           "x-kubernetes-int-or-string",
                                           "x-kubernetes-list-map-keys",
                                           "x-kubernetes-list-type",
                                           "x-kubernetes-preserve-unknown-fields"};
    for (size_t i = 0; i < sizeof keywords / sizeof keywords[0]; i++) {
        if (tt_str_eq_c(name, keywords[i])) {
            return true;
        }
    }
    return false;
}

/* Converts a definition to a CRD schema in place, and reports misspelled keywords. */
static void convert(struct reader *reader, yyjson_mut_val *schema, const struct tt_field_path *path)
{
    yyjson_mut_val *key, *val, *name, *property;
    size_t i, n, k, m;
    yyjson_mut_obj_foreach(schema, i, n, key, val)
    {
        const struct tt_field_path here = {.parent = path, .name = tt_json_mut_str_of(key)};
        if (!is_keyword(here.name)) {
            add_issue(reader, TT_ISSUE_NOT_SUPPORTED, &here, "unknown keyword");
        } else if (tt_str_eq_c(here.name, "required") && !yyjson_mut_is_arr(val)) {
            add_issue(reader, TT_ISSUE_INVALID, &here,
                      "must list properties; a parameter is required unless it has a default");
        } else if (tt_str_eq_c(here.name, "validations")) {
            if (!yyjson_mut_is_arr(val)) {
                add_issue(reader, TT_ISSUE_INVALID, &here, "must be a list of {rule, message}");
            }
            (void)yyjson_mut_set_str(key, "x-kubernetes-validations");
        } else if (tt_str_eq_c(here.name, "items") ||
                   tt_str_eq_c(here.name, "additionalProperties")) {
            convert(reader, val, &here);
        } else if (tt_str_eq_c(here.name, "properties")) {
            yyjson_mut_obj_foreach(val, k, m, name, property)
            {
                convert(reader, property,
                        &(struct tt_field_path){.parent = &here, .name = tt_json_mut_str_of(name)});
            }
        }
    }
}

/* Converts and validates one definition. Returns whether values can be validated against it. */
static bool read_definition(struct reader *reader, yyjson_mut_val *schema, struct tt_str name)
{
    const struct tt_field_path list = {.name = TT_STR("spec.parameterDefinitions")};
    const struct tt_field_path path = {.parent = &list, .name = name};
    yyjson_mut_val *sensitive = yyjson_mut_obj_remove_key(schema, "sensitive");
    if (reader->issues == NULL) {
        return false;
    }
    size_t before = tt_issues_total(reader->issues);
    if (sensitive != NULL && !yyjson_mut_is_bool(sensitive)) {
        add_issue(reader, TT_ISSUE_INVALID, &path, "sensitive must be true or false");
    }
    convert(reader, schema, &path);
    schema_check_field(reader->issues, schema, &path, &reader->work);
    /* A schema is not checked once the issues have reached their limit. */
    return tt_issues_total(reader->issues) == before && before < TT_ISSUES_MAX;
}

/* ---- values ---- */

static size_t count_values(yyjson_mut_val *val)
{
    yyjson_mut_val *key, *item;
    size_t i, n, count = 1 + (yyjson_mut_is_str(val) ? yyjson_mut_get_len(val) / 64 : 0);
    yyjson_mut_arr_foreach(val, i, n, item)
    {
        count += count_values(item);
    }
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        count += count_values(item);
    }
    return count;
}

static bool spend(struct reader *reader, uint64_t steps)
{
    reader->is_full |= steps >= reader->work;
    reader->work -= reader->is_full ? reader->work : steps;
    return !reader->is_full;
}

/* Sets the member `name` of `object` to its default if it is absent, or null and not nullable. */
static void set_default(struct reader *reader, yyjson_mut_val *schema, yyjson_mut_val *object,
                        struct tt_str name)
{
    yyjson_mut_val *val = tt_json_member(object, name);
    yyjson_mut_val *fallback = yyjson_mut_obj_get(schema, "default");
    bool is_nullable = yyjson_mut_is_true(yyjson_mut_obj_get(schema, "nullable"));
    bool is_unset = val == NULL || (yyjson_mut_is_null(val) && !is_nullable);
    size_t searched = yyjson_mut_obj_size(object) + yyjson_mut_obj_size(schema);
    if (spend(reader, 1 + searched / 16) && is_unset && fallback != NULL &&
        spend(reader, count_values(fallback))) {
        reader->is_full |=
            !tt_json_put(reader->doc, object, name, tt_json_copy_values(reader->doc, fallback));
    }
}

/* Applies the defaults inside `val`, and reports the properties that its schema does not list. */
static void fill(struct reader *reader, yyjson_mut_val *schema, yyjson_mut_val *val,
                 const struct tt_field_path *path)
{
    if (schema == NULL || !yyjson_mut_is_ctn(val) ||
        !spend(reader, yyjson_mut_obj_size(schema) / 16)) {
        return;
    }
    yyjson_mut_val *properties = yyjson_mut_obj_get(schema, "properties"), *key, *item;
    yyjson_mut_val *items = yyjson_mut_obj_get(schema, "items");
    yyjson_mut_val *others = yyjson_mut_obj_get(schema, "additionalProperties");
    struct tt_field_path here = {.parent = path};
    size_t i, n;
    yyjson_mut_arr_foreach(val, here.index, n, item)
    {
        fill(reader, items, item, &here);
    }
    yyjson_mut_obj_foreach(yyjson_mut_is_obj(val) ? properties : NULL, i, n, key, item)
    {
        if (!reader->is_full) {
            set_default(reader, item, val, tt_json_mut_str_of(key));
        }
    }
    bool is_open =
        properties == NULL ||
        yyjson_mut_is_true(yyjson_mut_obj_get(schema, "x-kubernetes-preserve-unknown-fields"));
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        here.name = tt_json_mut_str_of(key);
        yyjson_mut_val *own = spend(reader, 1 + yyjson_mut_obj_size(properties) / 16)
                                  ? tt_json_member(properties, here.name)
                                  : NULL;
        if (own == NULL && !is_open) {
            bool is_hidden = reader->sensitive != NULL; /* the keys are part of the value */
            add_issue(reader, TT_ISSUE_NOT_SUPPORTED, is_hidden ? reader->sensitive : &here,
                      is_hidden ? "the sensitive value has a property that its definition lacks"
                                : "the definition has no such property");
        }
        fill(reader, own != NULL ? own : others, item, &here);
    }
}

/* Reports whether `val` contains a value that is known only after apply. */
static bool is_unresolved(yyjson_mut_val *val)
{
    bool is_found = tt_str_find_str(tt_json_mut_str_of(val), TT_STR(TT_UNKNOWN)) >= 0;
    yyjson_mut_val *key, *item;
    size_t i, n;
    yyjson_mut_arr_foreach(val, i, n, item)
    {
        is_found = is_found || is_unresolved(item);
    }
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        is_found = is_found || is_unresolved(item);
    }
    return is_found;
}

/* Returns the message of a failed rule if the definition states it literally, because any other
 * message may quote the value. */
static struct tt_str redact(yyjson_mut_val *schema, struct tt_str message)
{
    yyjson_mut_val *rule;
    size_t i, n;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(schema, "x-kubernetes-validations"), i, n, rule)
    {
        struct tt_str own = tt_json_mut_get_text(rule, "message");
        if (own.len > 0 && tt_str_ends(message, own)) {
            return own;
        }
    }
    return TT_STR("the sensitive value does not match its definition");
}

static void check_value(struct reader *reader, yyjson_mut_val *schema, yyjson_mut_val *val,
                        const struct tt_field_path *path, bool is_sensitive)
{
    struct tt_issues found;
    struct schema_rules rules;
    struct tt_str field = tt_field_path_format(path, reader->arena);
    tt_issues_init(&found, reader->arena);
    bool is_valid = schema_value_check(&found, schema, val, NULL, path, &reader->work);
    if (is_valid) {
        if (!schema_rules_compile(reader->arena, schema, &rules)) {
            reader->is_full = true;
            return;
        }
        schema_rules_evaluate(&found, &rules, schema, val, NULL, &reader->work);
    }
    for (size_t i = 0; i < found.count; i++) {
        const struct tt_issue *issue = &found.items[i];
        const char *whole = NULL; /* the field of a rule is relative to the value */
        if (is_valid && !tt_str_eq_c(issue->field, "<nil>")) {
            whole = tt_arena_printf(reader->arena, "%.*s%s%.*s", TT_STR_ARG(field),
                                    tt_str_starts(issue->field, TT_STR("[")) ? "" : ".",
                                    TT_STR_ARG(issue->field));
        }
        struct tt_str own = !is_valid ? issue->field : whole != NULL ? tt_str_c(whole) : field;
        struct tt_str message = is_sensitive ? redact(schema, issue->message) : issue->message;
        tt_issues_add(reader->issues, issue->kind, is_sensitive ? field : own, "%.*s",
                      TT_STR_ARG(message));
    }
    reader->issues->dropped += found.dropped;
}

static void read_parameter(struct reader *reader, yyjson_mut_val *schema, yyjson_mut_val *values,
                           struct tt_str name)
{
    const struct tt_field_path list = {.name = TT_STR("spec.parameters")};
    const struct tt_field_path path = {.parent = &list, .name = name};
    bool is_sensitive = yyjson_mut_is_true(yyjson_mut_obj_get(schema, "sensitive"));
    bool is_checkable = read_definition(reader, schema, name);
    bool is_given = tt_json_member(values, name) != NULL;
    set_default(reader, schema, values, name);
    yyjson_mut_val *val = tt_json_member(values, name);
    if (val == NULL && yyjson_mut_is_true(yyjson_mut_obj_get(schema, "nullable"))) {
        reader->is_full |= !tt_json_put(reader->doc, values, name, yyjson_mut_null(reader->doc));
    } else if (val == NULL) {
        add_issue(reader, TT_ISSUE_REQUIRED, &path,
                  "Required value: the parameter has no default; give it a value");
    } else if (is_checkable || reader->issues == NULL) { /* an invalid schema can have any size */
        reader->sensitive = is_sensitive ? &path : NULL;
        fill(reader, schema, val, &path);
        reader->sensitive = NULL;
        if (is_checkable && !reader->is_full && !(is_given && is_unresolved(val))) {
            check_value(reader, schema, val, &path, is_sensitive);
        }
    }
}

static void check_declared(const struct reader *reader, yyjson_val *given, yyjson_val *definitions)
{
    const struct tt_field_path list = {.name = TT_STR("spec.parameters")};
    yyjson_val *key, *val;
    size_t i, n;
    yyjson_obj_foreach(given, i, n, key, val)
    {
        const struct tt_field_path path = {.parent = &list, .name = tt_json_str_of(key)};
        if (yyjson_obj_getn(definitions, path.name.ptr, path.name.len) == NULL) {
            add_issue(reader, TT_ISSUE_NOT_SUPPORTED, &path,
                      "no such parameter in spec.parameterDefinitions");
        }
    }
}

int tt_parameters_read(struct tt_arena *arena, yyjson_val *spec, struct tt_issues *issues,
                       size_t *work, yyjson_val **ret_parameters, struct tt_err *err)
{
    yyjson_val *definitions = yyjson_obj_get(spec, "parameterDefinitions");
    yyjson_val *given = yyjson_obj_get(spec, "parameters");
    *ret_parameters = given;
    if (yyjson_obj_size(definitions) == 0) {
        return TT_OK;
    }
    if (yyjson_obj_size(definitions) > PARAMETERS_MAX || yyjson_obj_size(given) > PARAMETERS_MAX) {
        return TT_FAIL(err, TT_EINVALID, "spec.parameters: at most %d parameters are allowed",
                       PARAMETERS_MAX);
    }
    size_t used = tt_arena_used(arena);
    struct reader reader = {
        .arena = arena, .doc = tt_json_new(arena), .issues = issues, .work = WORK_MAX};
    yyjson_mut_val *schemas = yyjson_val_mut_copy(reader.doc, definitions), *key, *schema;
    yyjson_mut_val *values =
        yyjson_is_obj(given) ? yyjson_val_mut_copy(reader.doc, given) : yyjson_mut_obj(reader.doc);
    size_t i, n;
    if (schemas == NULL || values == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    check_declared(&reader, given, definitions);
    yyjson_mut_obj_foreach(schemas, i, n, key, schema)
    {
        if (!reader.is_full) {
            read_parameter(&reader, schema, values, tt_json_mut_str_of(key));
        }
    }
    int r = tt_work_charge(work, tt_arena_used(arena) - used + (WORK_MAX - reader.work) * STEP_SIZE,
                           err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_alc alc;
    tt_json_alc(arena, &alc);
    *ret_parameters =
        reader.is_full ? NULL : yyjson_doc_get_root(yyjson_mut_val_imut_copy(values, &alc));
    return *ret_parameters != NULL
               ? TT_OK
               : TT_FAIL(err, TT_EINVALID,
                         "spec.parameters: too large or too costly to validate; simplify the "
                         "values or spec.parameterDefinitions");
}
