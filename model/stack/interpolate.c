/* The recursion follows the input and is bounded by its depth. Each value carries its schema type,
 * which determines how numbers are converted and, in validation mode, which references are
 * allowed. */
#include "model/stack/interpolate.h"

#include <ctype.h>

#include "base/elided.h"
#include "base/map.h"
#include "model/schema/format.h"
#include "model/stack/evaluate.h"

enum { TEXT_SIZE_MAX = 1 << 20, SHOWN_MAX = 128 };
enum { SCRATCH_CHUNK = 4 << 10, SCRATCH_MAX = 64 << 20 };
enum { INSERTED_SIZE_MAX = 8 << 20 }; /* more than the tt_value_size of any storable object */

/* The field that receives a value. */
struct target {
    const struct tt_kind *kind;       /* of the object; may be NULL */
    const struct tt_type *type;       /* NULL: any type */
    const struct tt_field_path *path; /* for messages */
    bool is_secret;                   /* may hold sensitive values */
    const struct tt_map *sensitive;   /* in a nested Stack's spec.parameters; may be NULL */
    bool is_root;                     /* the whole object */
    bool is_identity;                 /* its name or namespace, which the graph has evaluated */
};

static bool is_any(const struct tt_type *type)
{
    return type == NULL || type->kind == TT_TYPE_ANY;
}

static bool is_text(const struct tt_type *type)
{
    return type->kind == TT_TYPE_STRING || type->kind == TT_TYPE_QUANTITY ||
           type->kind == TT_TYPE_INT_OR_STRING || type->kind == TT_TYPE_TIME ||
           type->kind == TT_TYPE_MICRO_TIME || type->kind == TT_TYPE_DURATION;
}

static bool is_number(const struct tt_type *type)
{
    return type->kind == TT_TYPE_INT32 || type->kind == TT_TYPE_INT64 ||
           type->kind == TT_TYPE_NUMBER;
}

static bool is_scalar(const struct tt_type *type)
{
    return is_text(type) || is_number(type) || type->kind == TT_TYPE_BOOL;
}

static bool fits(const struct tt_type *from, const struct tt_type *to)
{
    if (is_any(from) || is_any(to) || from->kind == to->kind) {
        return true;
    }
    return (is_text(to) && is_scalar(from)) || (is_number(to) && is_number(from)) ||
           (is_number(to) && from->kind == TT_TYPE_INT_OR_STRING);
}

static const char *type_name(const struct tt_type *type)
{
    static const char *const names[] = {
        [TT_TYPE_OBJECT] = "an object",    [TT_TYPE_LIST] = "a list",
        [TT_TYPE_MAP] = "a map",           [TT_TYPE_STRING] = "a string",
        [TT_TYPE_INT32] = "an integer",    [TT_TYPE_INT64] = "an integer",
        [TT_TYPE_BOOL] = "a boolean",      [TT_TYPE_NUMBER] = "a number",
        [TT_TYPE_QUANTITY] = "a quantity", [TT_TYPE_INT_OR_STRING] = "an integer or string",
        [TT_TYPE_TIME] = "a time",         [TT_TYPE_MICRO_TIME] = "a time",
        [TT_TYPE_DURATION] = "a duration", [TT_TYPE_BYTES] = "base64 bytes",
        [TT_TYPE_ANY] = "any value"};
    return names[type->kind];
}

/* ---- resolving references ---- */

static void issue(struct tt_interpolate *interp, const struct target *target,
                  struct tt_str reference, const char *message, const char *more)
{
    tt_issues_add(interp->issues, TT_ISSUE_INVALID,
                  tt_field_path_format(target->path, interp->issues->arena), "${%.*s}: %s%s",
                  TT_STR_ARG(TT_ELIDED(reference, SHOWN_MAX)), message, more);
}

/* Finds the target of `text` if it is a plain reference that needs no evaluation. */
static bool find_plain(const struct tt_interpolate *interp, struct tt_str text,
                       const struct target *target, struct tt_source *ret_source)
{
    if (!tt_expression_is_plain(text)) {
        return false;
    }
    tt_source_find(interp, &(struct tt_operand){.text = text}, ret_source);
    if (ret_source->is_sensitive && !target->is_secret) {
        return false; /* the evaluation rejects it */
    }
    return ret_source->type == TT_SOURCE_VALUE
               ? ret_source->is_parameter ||
                     tt_value_at(ret_source->value, ret_source->path, interp->work) != NULL
               : ret_source->type == TT_SOURCE_OBJECT && ret_source->path.len > 0 &&
                     !interp->is_static;
}

/* Returns an expression as messages show it. In a secret field, its literals may be secret. */
static struct tt_str shown(struct tt_str text, const struct target *target)
{
    return target->is_secret && !tt_expression_is_plain(text) ? TT_STR("...") : text;
}

/* Evaluates an expression. The error names the field and, unless it may be secret, the text. */
static int evaluate(struct tt_interpolate *interp, struct tt_str text, const struct target *target,
                    struct tt_evaluation *ret_result, struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    int r = tt_expression_evaluate(interp, text, target->is_secret, ret_result, &cause);
    if (r != TT_EINVALID) {
        return r == TT_OK ? r : TT_FAIL(err, r, "%s", tt_err_cause(&cause));
    }
    text = shown(text, target);
    if (interp->issues != NULL) {
        issue(interp, target, text, tt_err_cause(&cause), "");
        *ret_result = (struct tt_evaluation){.unknown = text};
        return TT_OK;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 10, 1 << 20);
    struct tt_str field = tt_field_path_format(target->path, arena);
    return TT_FAIL(err, r, "%.*s%s${%.*s}: %s", TT_STR_ARG(field), field.len > 0 ? ": " : "",
                   TT_STR_ARG(TT_ELIDED(text, SHOWN_MAX)), tt_err_cause(&cause));
}

/* Computes the value of a reference or an expression. */
static int resolve(struct tt_interpolate *interp, struct tt_str text, const struct target *target,
                   struct tt_evaluation *ret_result, struct tt_err *err)
{
    struct tt_source source;
    if (tt_work_charge(interp->work, 0, err) != TT_OK) {
        return TT_EINVALID;
    }
    if (!find_plain(interp, text, target, &source)) {
        return evaluate(interp, text, target, ret_result, err);
    }
    yyjson_val *root = source.value;
    *ret_result = (struct tt_evaluation){.unknown = text};
    int r = source.type == TT_SOURCE_OBJECT
                ? tt_source_read(interp, &source, target->is_secret, &root, err)
                : TT_OK;
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, TT_JSON_SIZE_MAX);
    if (r != TT_OK) {
        return r;
    }
    struct tt_str field = tt_path_rename(source.kind, source.path, TT_SPELLING_CURRENT, &path);
    yyjson_val *value = tt_value_at(root, field, interp->work);
    r = tt_work_charge(interp->work, tt_value_size(value), err);
    /* A null field of an object has no value yet, but a Stack publishes only known outputs. */
    bool is_unset = yyjson_is_null(value) && source.kind != NULL && !tt_kind_is_stack(source.kind);
    if (r != TT_OK || value == NULL || is_unset ||
        (yyjson_is_str(value) && tt_value_has_unknown(value))) {
        return r;
    }
    if (tt_value_has_unknown(value) && interp->unknown_count++ == 0) {
        interp->unknown = text;
    }
    ret_result->value = yyjson_val_mut_copy(interp->doc, value);
    return ret_result->value != NULL ? TT_OK : TT_TOO_LARGE(err, "the object");
}

/* Resolves a reference or an expression whose value becomes part of the result. */
static int insert(struct tt_interpolate *interp, struct tt_str text, const struct target *target,
                  struct tt_evaluation *ret_result, struct tt_err *err)
{
    int r = resolve(interp, text, target, ret_result, err);
    if (r != TT_OK) {
        return r;
    }
    interp->inserted_size += tt_value_mut_size(ret_result->value);
    return interp->inserted_size <= INSERTED_SIZE_MAX ? TT_OK : TT_TOO_LARGE(err, "the object");
}

/* ---- validation ---- */

/* Validates the path of a reference to an object and returns its type, or NULL if it is invalid. */
static const struct tt_type *check_source(struct tt_interpolate *interp, struct tt_str text,
                                          const struct tt_source *source,
                                          const struct target *target)
{
    const char *leak = tt_source_leak(source, target->is_secret);
    if (leak != NULL) {
        issue(interp, target, text, leak, "");
    }
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, TT_JSON_SIZE_MAX);
    struct tt_str field = tt_path_rename(source->kind, source->path, TT_SPELLING_CURRENT, &path);
    const struct tt_type *type = tt_path_type(source->kind->type, field);
    if (type == NULL) {
        issue(interp, target, text, "no such field in a ",
              tt_arena_printf(interp->issues->arena, "%.*s", TT_STR_ARG(source->kind->kind)));
    }
    return type;
}

/* Validates a reference or an expression, and counts it if its value is unknown. Returns its type,
 * or NULL if it may have any type or an issue was added. */
static const struct tt_type *check_reference(struct tt_interpolate *interp, struct tt_str text,
                                             const struct target *target)
{
    struct tt_source source;
    struct tt_evaluation result = {0};
    if (target->kind != NULL && tt_str_eq_c(target->kind->group, "rbac.authorization.k8s.io")) {
        issue(interp, target, text,
              "RBAC objects cannot contain references, because their permissions must be checked",
              "");
    }
    if (find_plain(interp, text, target, &source) && source.type == TT_SOURCE_OBJECT) {
        interp->unknown_count++;
        return check_source(interp, text, &source, target);
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    yyjson_mut_doc *doc = interp->doc;
    tt_arena_hold_secret(scratch);
    interp->doc = tt_json_new(scratch); /* the value is discarded */
    /* Any other failure recurs when the value is interpolated. */
    bool is_valid = resolve(interp, text, target, &result, NULL) == TT_OK;
    interp->doc = doc;
    interp->unknown_count += is_valid && result.value == NULL;
    return NULL;
}

static yyjson_mut_val *placeholder(yyjson_mut_doc *doc, const struct tt_type *type)
{
    switch (type != NULL ? type->kind : TT_TYPE_ANY) {
    case TT_TYPE_INT32:
    case TT_TYPE_INT64:
    case TT_TYPE_NUMBER:
    case TT_TYPE_INT_OR_STRING:
        return yyjson_mut_int(doc, 1);
    case TT_TYPE_BOOL:
        return yyjson_mut_bool(doc, false);
    case TT_TYPE_QUANTITY:
        return yyjson_mut_str(doc, "1");
    case TT_TYPE_TIME:
    case TT_TYPE_MICRO_TIME:
        return yyjson_mut_null(doc);
    case TT_TYPE_DURATION:
        return yyjson_mut_str(doc, "1s");
    case TT_TYPE_OBJECT:
    case TT_TYPE_MAP:
        return yyjson_mut_obj(doc);
    case TT_TYPE_LIST:
        return yyjson_mut_arr(doc);
    case TT_TYPE_BYTES:
        return yyjson_mut_str(doc, "");
    case TT_TYPE_STRING:
    case TT_TYPE_ANY:
        break;
    }
    return yyjson_mut_str(doc, "x");
}

/* Validates the references in a string. Returns false if its value depends only on known
 * parameters. */
static bool check_text(struct tt_interpolate *interp, struct tt_str text,
                       const struct target *target)
{
    size_t before = interp->unknown_count;
    struct tt_str segment, whole;
    enum tt_segment segment_type;
    bool is_whole = tt_is_reference(text, &whole);
    while ((segment_type = tt_segment_next(&text, &segment)) != TT_SEGMENT_END) {
        if (tt_work_charge(interp->work, 0, NULL) != TT_OK) {
            return false; /* the interpolation reports it */
        }
        const struct tt_type *type =
            segment_type == TT_SEGMENT_TEXT ? NULL : check_reference(interp, segment, target);
        if (is_any(type)) {
            continue;
        }
        if (is_whole && !fits(type, target->type)) {
            issue(interp, target, segment, type_name(type),
                  tt_arena_printf(interp->issues->arena, ", but the field requires %s",
                                  type_name(target->type)));
        } else if (!is_whole && !is_scalar(type)) {
            issue(interp, target, segment, type_name(type), " cannot be used inside a string");
        }
    }
    return interp->unknown_count > before;
}

/* ---- values ---- */

/* Returns the unknown value for `text`. Records only `reference`, which is reported in the status,
 * because the text around it may be a Secret's value. */
static yyjson_mut_val *unknown(struct tt_interpolate *interp, struct tt_str text,
                               struct tt_str reference)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TEXT_SIZE_MAX);
    tt_buf_c(&buf, TT_UNKNOWN);
    tt_buf_str(&buf, text);
    if (interp->unknown_count++ == 0) {
        interp->unknown = reference;
    }
    return tt_buf_ok(&buf) ? yyjson_mut_strncpy(interp->doc, buf.ptr, buf.len) : NULL;
}

static int append(struct tt_buf *buf, yyjson_mut_val *value, struct tt_str reference,
                  struct tt_err *err)
{
    if (yyjson_mut_is_ctn(value) || yyjson_mut_is_null(value)) {
        return TT_FAIL(err, TT_EINVALID,
                       "${%.*s} is not a string or number and cannot be used inside a string",
                       TT_STR_ARG(TT_ELIDED(reference, SHOWN_MAX)));
    }
    if (yyjson_mut_is_str(value)) {
        tt_buf_str(buf, tt_json_mut_str_of(value));
    } else {
        tt_json_mut_write(buf, value);
    }
    return TT_OK;
}

static const struct tt_type *type_of_member(const struct tt_type *type, struct tt_str name);

/* Adapts a computed value to its field: omits null members, and converts scalars where the schema
 * requires a string. Returns false if the document is full. */
static bool adapt(yyjson_mut_doc *doc, yyjson_mut_val *value, const struct tt_type *type)
{
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(value);
    yyjson_mut_val *key, *item;
    size_t i, n;
    bool ok = true;
    while (ok && (key = yyjson_mut_obj_iter_next(&members)) != NULL) {
        item = yyjson_mut_obj_iter_get_val(key);
        ok = yyjson_mut_is_null(item)
                 ? yyjson_mut_obj_iter_remove(&members) != NULL
                 : adapt(doc, item, type_of_member(type, tt_json_mut_str_of(key)));
    }
    yyjson_mut_arr_foreach(value, i, n, item)
    {
        ok = ok && adapt(doc, item, type != NULL && type->kind == TT_TYPE_LIST ? type->item : NULL);
    }
    if (type == NULL || type->kind != TT_TYPE_STRING ||
        !(yyjson_mut_is_bool(value) || tt_json_is_number(value))) {
        return ok;
    }
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TEXT_SIZE_MAX);
    tt_json_mut_write(&buf, value);
    item = yyjson_mut_strncpy(doc, buf.ptr, buf.len);
    return item != NULL && yyjson_mut_set_strn(value, yyjson_mut_get_str(item), buf.len);
}

/* Reports whether `text` is padded base64, which may be wrapped. */
static bool is_base64(struct tt_str text)
{
    bool is_wrapped = tt_str_find_str(text, TT_STR("\n")) >= 0;
    size_t count = 0, padding = 0;
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (is_wrapped && (c == '\n' || c == '\r')) {
            continue;
        }
        if (c != '=' && (padding > 0 || !(isalnum((unsigned char)c) || c == '+' || c == '/'))) {
            return false;
        }
        padding += c == '=';
        count++;
    }
    return count % 4 == 0 && padding <= 2;
}

/* Returns why a computed map is not valid as a Secret's data or stringData, or NULL. */
static const char *why_not_secret_data(yyjson_mut_val *map, const struct tt_type *item_type)
{
    yyjson_mut_val *key, *item;
    size_t i, n;
    yyjson_mut_obj_foreach(map, i, n, key, item)
    {
        struct tt_str text = tt_json_mut_str_of(item);
        if (format_config_key(tt_json_mut_str_of(key)) != NULL) {
            return "a key is not a valid Secret key (at most 253 letters, digits, '-', '_' or '.')";
        }
        if (!yyjson_mut_is_str(item)) {
            return "a value is not a string";
        }
        if (item_type->kind == TT_TYPE_BYTES && !tt_str_starts(text, TT_STR(TT_UNKNOWN)) &&
            !is_base64(text)) {
            return "a value is not valid base64";
        }
    }
    return NULL;
}

/* Validates a map that one expression computes for a Secret. Its keys may be sensitive, and the
 * validation of the object would quote them. */
static int check_secret_data(struct tt_interpolate *interp, yyjson_mut_val *value,
                             const struct target *target, struct tt_err *err)
{
    static const char hidden[] = "; the key is hidden because it may be a secret value";
    bool is_data = target->is_secret && target->type != NULL && target->type->kind == TT_TYPE_MAP;
    const char *why = is_data ? why_not_secret_data(value, target->type->item) : NULL;
    if (why == NULL) {
        return TT_OK;
    }
    if (interp->issues != NULL) {
        issue(interp, target, TT_STR("..."), why, hidden);
        return TT_OK;
    }
    return TT_FAIL(err, TT_EINVALID, "%.*s: ${...}: %s%s", TT_STR_ARG(target->path->name), why,
                   hidden);
}

static int interpolate_whole(struct tt_interpolate *interp, struct tt_str reference,
                             const struct target *target, yyjson_mut_val **ret_val,
                             struct tt_err *err)
{
    struct tt_evaluation result;
    int r = insert(interp, reference, target, &result, err);
    if (r != TT_OK) {
        return r;
    }
    if (result.value == NULL) {
        *ret_val = unknown(interp, reference, result.unknown);
    } else {
        bool ok = target->kind == NULL || adapt(interp->doc, result.value, target->type);
        *ret_val = ok ? result.value : NULL;
    }
    return check_secret_data(interp, *ret_val, target, err);
}

static int interpolate_segments(struct tt_interpolate *interp, struct tt_str text,
                                const struct target *target, yyjson_mut_val **ret_val,
                                struct tt_err *err)
{
    struct tt_str rest = text, segment;
    enum tt_segment segment_type;
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TEXT_SIZE_MAX);
    while ((segment_type = tt_segment_next(&rest, &segment)) != TT_SEGMENT_END) {
        struct tt_evaluation result = {0};
        int r =
            segment_type == TT_SEGMENT_TEXT ? TT_OK : insert(interp, segment, target, &result, err);
        if (r == TT_OK && segment_type == TT_SEGMENT_TEXT) {
            tt_buf_str(&buf, segment);
        } else if (r == TT_OK && result.value == NULL) {
            *ret_val = unknown(interp, text, result.unknown);
            return TT_OK;
        } else if (r == TT_OK) {
            r = append(&buf, result.value, shown(segment, target), err);
        }
        if (r != TT_OK) {
            return r;
        }
    }
    *ret_val = tt_buf_ok(&buf)
                   ? yyjson_mut_strncpy(interp->doc, buf.len > 0 ? buf.ptr : "", buf.len)
                   : NULL;
    return TT_OK;
}

static int interpolate_string(struct tt_interpolate *interp, yyjson_val *val,
                              const struct target *target, yyjson_mut_val **ret_val,
                              struct tt_err *err)
{
    struct tt_str text = tt_json_str_of(val), reference;
    if (interp->is_literal || tt_str_find_str(text, TT_STR("${")) < 0 || target->is_identity) {
        *ret_val = yyjson_val_mut_copy(interp->doc, val);
        return TT_OK;
    }
    if (interp->issues != NULL && check_text(interp, text, target)) {
        *ret_val = placeholder(interp->doc, target->type);
        return TT_OK;
    }
    return tt_is_reference(text, &reference)
               ? interpolate_whole(interp, reference, target, ret_val, err)
               : interpolate_segments(interp, text, target, ret_val, err);
}

static const struct tt_type *type_of_member(const struct tt_type *type, struct tt_str name)
{
    if (type == NULL || type->kind != TT_TYPE_OBJECT) {
        return type != NULL && type->kind == TT_TYPE_MAP ? type->item : NULL;
    }
    const struct tt_field *field = tt_type_field(type, name);
    return field != NULL ? field->type : NULL;
}

static int interpolate_value(struct tt_interpolate *interp, yyjson_val *val,
                             const struct target *target, yyjson_mut_val **ret_val,
                             struct tt_err *err);

/* Reports whether the member `name` of `target` may hold sensitive values. Plans and messages show
 * a Secret's other fields. */
static bool is_secret_member(const struct target *target, struct tt_str name)
{
    if (target->is_root && target->kind != NULL && tt_kind_holds_secrets(target->kind)) {
        return tt_str_eq_c(name, "data") || tt_str_eq_c(name, "stringData");
    }
    return target->is_secret ||
           (target->sensitive != NULL && tt_map_get(target->sensitive, name) != NULL);
}

static int interpolate_object(struct tt_interpolate *interp, yyjson_val *val,
                              const struct target *target, yyjson_mut_val *object,
                              struct tt_err *err)
{
    yyjson_val *key, *item;
    size_t i, n;
    yyjson_obj_foreach(val, i, n, key, item)
    {
        struct tt_field_path here = {.parent = target->path, .name = tt_json_str_of(key)};
        struct target below = {
            .kind = target->kind,
            .type = type_of_member(target->type, here.name),
            .path = &here,
            .is_secret = is_secret_member(target, here.name),
            .is_identity = val == interp->metadata &&
                           (tt_str_eq_c(here.name, "name") || tt_str_eq_c(here.name, "namespace"))};
        yyjson_mut_val *value = NULL;
        int r = interpolate_value(interp, item, &below, &value, err);
        if (r != TT_OK) {
            return r;
        }
        if (target->kind != NULL && yyjson_mut_is_null(value) && !yyjson_is_null(item)) {
            continue; /* an expression that yields null omits its field */
        }
        yyjson_mut_val *name = yyjson_val_mut_copy(interp->doc, key);
        if (value == NULL || name == NULL || !yyjson_mut_obj_add(object, name, value)) {
            return TT_TOO_LARGE(err, "the object");
        }
    }
    return TT_OK;
}

static int interpolate_array(struct tt_interpolate *interp, yyjson_val *val,
                             const struct target *target, yyjson_mut_val *array, struct tt_err *err)
{
    struct tt_field_path here = {.parent = target->path};
    bool is_list = target->type != NULL && target->type->kind == TT_TYPE_LIST;
    const struct target below = {.kind = target->kind,
                                 .type = is_list ? target->type->item : NULL,
                                 .path = &here,
                                 .is_secret = target->is_secret};
    yyjson_val *item;
    size_t n;
    yyjson_arr_foreach(val, here.index, n, item)
    {
        yyjson_mut_val *value = NULL;
        int r = interpolate_value(interp, item, &below, &value, err);
        if (r != TT_OK) {
            return r;
        }
        if (value == NULL || !yyjson_mut_arr_append(array, value)) {
            return TT_TOO_LARGE(err, "the object");
        }
    }
    return TT_OK;
}

static int interpolate_value(struct tt_interpolate *interp, yyjson_val *val,
                             const struct target *target, yyjson_mut_val **ret_val,
                             struct tt_err *err)
{
    int r = TT_OK;
    if (yyjson_is_str(val)) {
        r = interpolate_string(interp, val, target, ret_val, err);
    } else if (yyjson_is_obj(val)) {
        *ret_val = yyjson_mut_obj(interp->doc);
        r = *ret_val != NULL ? interpolate_object(interp, val, target, *ret_val, err) : TT_OK;
    } else if (yyjson_is_arr(val)) {
        *ret_val = yyjson_mut_arr(interp->doc);
        r = *ret_val != NULL ? interpolate_array(interp, val, target, *ret_val, err) : TT_OK;
    } else {
        *ret_val = yyjson_val_mut_copy(interp->doc, val);
    }
    return r == TT_OK && *ret_val == NULL ? TT_TOO_LARGE(err, "the object") : r;
}

/* Returns the definitions that declare a sensitive parameter, by name. The caller frees the map. */
static struct tt_map *index_sensitive(yyjson_val *definitions)
{
    struct tt_map *sensitive = tt_map_new(yyjson_obj_size(definitions) + 1, NULL);
    yyjson_val *name, *definition;
    size_t i, n;
    yyjson_obj_foreach(definitions, i, n, name, definition)
    {
        if (yyjson_is_true(yyjson_obj_get(definition, "sensitive"))) {
            int r = tt_map_set(sensitive, tt_json_str_of(name), definition, NULL);
            TT_ASSERT(r == TT_OK); /* the map has room for all */
        }
    }
    return sensitive;
}

/* Interpolates only a nested Stack's metadata and parameters; that Stack resolves its other
 * references itself. */
static int interpolate_stack(struct tt_interpolate *interp, yyjson_val *val,
                             const struct target *target, yyjson_mut_val **ret_val,
                             struct tt_err *err)
{
    static const char *const given[] = {"metadata", "spec.parameters"};
    struct tt_field_path spec = {.parent = target->path, .name = TT_STR("spec")};
    const struct tt_field_path paths[] = {{.parent = target->path, .name = TT_STR("metadata")},
                                          {.parent = &spec, .name = TT_STR("parameters")}};
    struct tt_map *sensitive = index_sensitive(tt_json_get(val, "spec.parameterDefinitions"));
    int r = TT_OK;
    *ret_val = yyjson_val_mut_copy(interp->doc, val);
    for (size_t i = 0; r == TT_OK && i < sizeof given / sizeof given[0]; i++) {
        yyjson_val *input = tt_json_get(val, given[i]);
        const struct target below = {
            .kind = target->kind, .path = &paths[i], .sensitive = i == 1 ? sensitive : NULL};
        yyjson_mut_val *value = NULL;
        r = input != NULL ? interpolate_value(interp, input, &below, &value, err) : TT_OK;
        if (r == TT_OK && (*ret_val == NULL || (input != NULL && !tt_json_set(interp->doc, *ret_val,
                                                                              given[i], value)))) {
            r = TT_TOO_LARGE(err, "the object");
        }
    }
    tt_map_free(sensitive);
    return r;
}

/* Rejects metadata that is one expression and yields another name or namespace, because the graph
 * has already identified the object. */
static void check_computed_identity(struct tt_interpolate *interp, const struct tt_object_ref *ref,
                                    yyjson_mut_val *object, const struct tt_field_path *path)
{
    const struct tt_field_path metadata = {.parent = path, .name = TT_STR("metadata")};
    struct tt_str name = tt_json_mut_get_str(object, "metadata.name");
    struct tt_str ns = tt_json_mut_get_str(object, "metadata.namespace");
    if ((name.len > 0 && !tt_str_eq(name, ref->name)) || (ns.len > 0 && !tt_str_eq(ns, ref->ns))) {
        tt_issues_add(interp->issues, TT_ISSUE_INVALID,
                      tt_field_path_format(&metadata, interp->issues->arena),
                      "an expression for the whole metadata cannot set the name or namespace: "
                      "write metadata.name and metadata.namespace as separate fields");
    }
}

int tt_interpolate_resource(struct tt_interpolate *interp, const struct tt_stack_resource *resource,
                            const struct tt_field_path *path, yyjson_mut_val **ret_object,
                            struct tt_err *err)
{
    interp->each = resource->each;
    interp->metadata = yyjson_obj_get(resource->object, "metadata");
    int r = tt_interpolate(interp, resource->kind, resource->object, path, ret_object, err);
    if (r != TT_OK) {
        return r;
    }
    if (interp->issues != NULL && yyjson_is_str(interp->metadata)) {
        check_computed_identity(interp, &resource->ref, *ret_object, path);
    }
    if (interp->is_literal && !resource->kind->namespaced) {
        (void)tt_json_remove_path(*ret_object, "metadata.namespace"); /* as tuttictl apply does */
    }
    bool ok = tt_json_set_str(interp->doc, *ret_object, "metadata.name", resource->ref.name) &&
              (resource->ref.ns.len == 0 ||
               tt_json_set_str(interp->doc, *ret_object, "metadata.namespace", resource->ref.ns));
    return ok ? TT_OK : TT_TOO_LARGE(err, "the object");
}

int tt_interpolate(struct tt_interpolate *interp, const struct tt_kind *kind, yyjson_val *val,
                   const struct tt_field_path *path, yyjson_mut_val **ret_val, struct tt_err *err)
{
    const struct target target = {.kind = kind,
                                  .type = kind != NULL ? kind->type : NULL,
                                  .path = path,
                                  .is_secret = interp->is_sensitive,
                                  .is_root = true};
    return kind != NULL && tt_kind_is_stack(kind)
               ? interpolate_stack(interp, val, &target, ret_val, err)
               : interpolate_value(interp, val, &target, ret_val, err);
}

struct rejection {
    struct tt_arena *arena;
    struct tt_err *err; /* may be NULL */
};

static int reject_reference(void *ctx, struct tt_str text, const struct tt_field_path *path)
{
    const struct rejection *rejection = ctx;
    struct tt_reference reference;
    return !tt_reference_parse(text, &reference)
               ? TT_OK
               : TT_FAIL(rejection->err, TT_EINVALID,
                         "%.*s: ${%.*s}: parameters of a top-level stack cannot contain "
                         "references: put the reference where the value is used",
                         TT_STR_ARG(tt_field_path_format(path, rejection->arena)),
                         TT_STR_ARG(text));
}

int tt_graph_check_top_level(const struct tt_graph *graph, struct tt_err *err)
{
    struct tt_field_path spec = {.name = TT_STR("spec")};
    struct tt_field_path path = {.parent = &spec, .name = TT_STR("parameters")};
    struct rejection rejection = {graph->arena, err};
    const struct tt_reference_visit visit = {reject_reference, &rejection};
    if (tt_value_has_unknown(graph->spec)) {
        return TT_FAIL(err, TT_EINVALID,
                       "spec: a string contains \"\\x01tutti:unknown\\x01\", which is reserved for "
                       "values that are known after apply: remove or encode it");
    }
    return tt_references_each(NULL, graph->parameters, &path, &visit);
}
