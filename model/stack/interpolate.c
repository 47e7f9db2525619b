/* The recursion follows the input and is bounded by its depth. Each value carries its schema type,
 * which determines how numbers are converted and, in validation mode, which references are
 * allowed. */
#include "model/stack/interpolate.h"

#include "base/elided.h"
#include "model/object/renames.h"
#include "model/object/strategy.h"
#include "model/patch/three_way.h"
#include "model/stack/sensitive.h"

enum { TEXT_SIZE_MAX = 1 << 20, SHOWN_MAX = 128 };

/* The target of a reference. */
struct source {
    const struct tt_kind *kind; /* NULL for a parameter */
    struct tt_object_ref ref;   /* for an object */
    yyjson_val *value;          /* for a parameter */
    struct tt_str path;         /* within the object or parameter */
};
/* The field that receives a value. */
struct target {
    const struct tt_kind *kind;       /* of the object; may be NULL */
    const struct tt_type *type;       /* NULL: any type */
    const struct tt_field_path *path; /* for messages */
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

/* Finds a reference's target. Returns false if there is none, which tt_graph_read or validation
 * mode reports. */
static bool source_of(const struct tt_graph *graph, struct tt_str text, struct source *ret_source)
{
    struct tt_reference reference;
    if (!tt_reference_parse(text, &reference)) {
        return false;
    }
    *ret_source = (struct source){.path = reference.path};
    if (reference.kind == TT_REFERENCE_PARAMETER) {
        ret_source->value =
            yyjson_obj_getn(graph->parameters, reference.name.ptr, reference.name.len);
        return ret_source->value != NULL;
    }
    if (reference.kind == TT_REFERENCE_RESOURCE) {
        const struct tt_stack_resource *resource = tt_graph_find(graph, reference.name);
        ret_source->kind = resource != NULL ? resource->kind : NULL;
        ret_source->ref = resource != NULL ? resource->ref : ret_source->ref;
        return resource != NULL;
    }
    const struct tt_kind *kind = tt_graph_kind(graph, reference.type);
    ret_source->kind = kind;
    if (kind != NULL) {
        ret_source->ref = (struct tt_object_ref){
            kind->group, kind->plural, kind->namespaced ? graph->ns : TT_STR(""), reference.name};
    }
    return kind != NULL;
}

/* Returns the path of a reference with renamed fields under their current names: the original path,
 * or the contents of buf. */
static struct tt_str current_path(const struct source *source, struct tt_buf *buf)
{
    struct tt_str rest = source->path, member;
    const char *copied = rest.ptr;
    uint64_t index;
    if (source->kind == NULL || !tt_renames_affect(source->kind)) {
        return source->path;
    }
    TT_AUTO_BUF struct tt_buf parent;
    tt_buf_init(&parent, TT_JSON_SIZE_MAX);
    while (rest.len > 0 && tt_path_next(&rest, &member)) {
        struct tt_str name = tt_renames_field(source->kind, tt_buf_view(&parent), member);
        tt_buf_append(buf, copied, (size_t)(member.ptr - copied));
        tt_buf_str(buf, name);
        copied = member.ptr + member.len;
        tt_buf_c(&parent, parent.len > 0 ? "." : "");
        tt_buf_str(&parent, tt_str_to_u64(member, &index) ? TT_STR("*") : name);
    }
    tt_buf_str(buf, tt_str_skip(source->path, (size_t)(copied - source->path.ptr)));
    return tt_buf_ok(buf) ? tt_buf_view(buf) : source->path;
}

static int resolve(struct tt_interpolate *interp, struct tt_str text, yyjson_val **ret_value,
                   struct tt_err *err)
{
    struct source source;
    yyjson_val *root = NULL;
    int r = TT_OK;
    if (!source_of(interp->graph, text, &source)) {
        return TT_FAIL(err, TT_EINVALID, "${%.*s} cannot be resolved",
                       TT_STR_ARG(TT_ELIDED(text, SHOWN_MAX)));
    }
    if (source.kind == NULL) {
        root = source.value;
    } else {
        r = interp->find(interp->ctx, &source.ref, &root, err);
    }
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, TT_JSON_SIZE_MAX);
    yyjson_val *value = r == TT_OK ? tt_path_value(root, current_path(&source, &path)) : NULL;
    bool is_unknown = tt_str_find_str(tt_json_str_of(value), TT_STR(TT_UNKNOWN)) >= 0;
    *ret_value = is_unknown ? NULL : value;
    return r;
}

/* ---- validation ---- */

/* Reports whether a path below metadata includes the last-applied annotation, which contains the
 * whole object. */
static bool includes_last_applied(struct tt_str path)
{
    struct tt_str member, annotation;
    if (!tt_path_next(&path, &member)) {
        return true;
    }
    return tt_str_eq_c(member, "annotations") &&
           (!tt_path_next(&path, &annotation) || tt_str_eq_c(annotation, TT_LAST_APPLIED));
}

/* Returns why the reference could leak a secret, or NULL. Secret data may only go into Secrets. A
 * Stack may contain Secrets, so only its metadata and status can be referenced. Other kinds that
 * are encrypted at rest may contain either, and are treated like Secrets. */
static const char *leak_of(const struct source *source, const struct target *target)
{
    struct tt_str path = source->path, first = TT_STR("");
    bool is_named = tt_path_next(&path, &first);
    bool is_metadata = is_named && tt_str_eq_c(first, "metadata");
    if (source->kind == NULL || (is_metadata && !includes_last_applied(path))) {
        return NULL;
    }
    if (tt_kind_is_stack(source->kind)) {
        return is_named && tt_str_eq_c(first, "status")
                   ? NULL
                   : "only the status of a Stack can be referenced";
    }
    if (tt_path_is_sensitive(source->kind, source->path) &&
        (target->kind == NULL || !tt_kind_holds_secrets(target->kind))) {
        return "a sensitive attribute can only be used in a Secret; other resources can read that "
               "Secret, for example with spec.argumentSecrets";
    }
    if (!tt_kind_strategy(source->kind)->is_encrypted ||
        (target->kind != NULL && tt_kind_holds_secrets(target->kind))) {
        return NULL;
    }
    return tt_kind_holds_secrets(source->kind)
               ? "Secret data can only be used in another Secret"
               : "this kind may contain Secrets, so it can only be used in a Secret";
}

static int stop_visit(void *ctx, struct tt_str reference, const struct tt_field_path *path)
{
    (void)ctx;
    (void)reference;
    (void)path;
    return 1;
}

/* Reports whether a nested Stack's parameter itself contains a reference. */
static bool has_reference(yyjson_val *parameter)
{
    const struct tt_reference_visit visit = {stop_visit, NULL};
    return tt_references_each(NULL, parameter, NULL, &visit) != 0;
}

/* Validates a reference and returns its type, or NULL if it may have any type or an issue was
 * added. */
static const struct tt_type *check_reference(struct tt_interpolate *interp, struct tt_str text,
                                             const struct target *target)
{
    struct source source;
    if (!source_of(interp->graph, text, &source)) {
        issue(interp, target, text, "cannot be resolved", "");
        interp->unknown_count++;
        return NULL;
    }
    const char *leak = leak_of(&source, target);
    if (leak != NULL) {
        issue(interp, target, text, leak, "");
    }
    if (target->kind != NULL && tt_str_eq_c(target->kind->group, "rbac.authorization.k8s.io")) {
        issue(interp, target, text,
              "RBAC objects cannot contain references, because their permissions must be checked",
              "");
    }
    if (source.kind == NULL) {
        interp->unknown_count += has_reference(source.value);
        return NULL;
    }
    interp->unknown_count++;
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, TT_JSON_SIZE_MAX);
    const struct tt_type *type = tt_path_type(source.kind->type, current_path(&source, &path));
    if (type == NULL) {
        issue(interp, target, text, "no such field in a ",
              tt_arena_printf(interp->issues->arena, "%.*s", TT_STR_ARG(source.kind->kind)));
    }
    return type;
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

static int append(struct tt_buf *buf, yyjson_val *value, struct tt_str reference,
                  struct tt_err *err)
{
    if (yyjson_is_ctn(value)) {
        return TT_FAIL(err, TT_EINVALID,
                       "${%.*s} is not a string or number and cannot be used inside a string",
                       TT_STR_ARG(TT_ELIDED(reference, SHOWN_MAX)));
    }
    if (yyjson_is_str(value)) {
        tt_buf_str(buf, tt_json_str_of(value));
    } else {
        tt_json_write(buf, value);
    }
    return TT_OK;
}

static int interpolate_whole(struct tt_interpolate *interp, struct tt_str reference,
                             const struct target *target, yyjson_mut_val **ret_val,
                             struct tt_err *err)
{
    yyjson_val *value = NULL;
    int r = resolve(interp, reference, &value, err);
    if (r != TT_OK) {
        return r;
    }
    if (value == NULL) {
        *ret_val = unknown(interp, reference, reference);
    } else if (target->type != NULL && target->type->kind == TT_TYPE_STRING &&
               !yyjson_is_str(value) && !yyjson_is_ctn(value)) {
        TT_AUTO_BUF struct tt_buf buf;
        tt_buf_init(&buf, TEXT_SIZE_MAX);
        tt_json_write(&buf, value);
        *ret_val = yyjson_mut_strncpy(interp->doc, buf.ptr, buf.len);
    } else {
        *ret_val = yyjson_val_mut_copy(interp->doc, value);
    }
    return TT_OK;
}

static int interpolate_segments(struct tt_interpolate *interp, struct tt_str text,
                                yyjson_mut_val **ret_val, struct tt_err *err)
{
    struct tt_str rest = text, segment;
    enum tt_segment segment_type;
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TEXT_SIZE_MAX);
    while ((segment_type = tt_segment_next(&rest, &segment)) != TT_SEGMENT_END) {
        yyjson_val *value = NULL;
        int r = segment_type == TT_SEGMENT_TEXT ? TT_OK : resolve(interp, segment, &value, err);
        if (r == TT_OK && segment_type == TT_SEGMENT_TEXT) {
            tt_buf_str(&buf, segment);
        } else if (r == TT_OK && value == NULL) {
            *ret_val = unknown(interp, text, segment);
            return TT_OK;
        } else if (r == TT_OK) {
            r = append(&buf, value, segment, err);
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
    if (interp->is_literal || tt_str_find_str(text, TT_STR("${")) < 0) {
        *ret_val = yyjson_val_mut_copy(interp->doc, val);
        return TT_OK;
    }
    if (interp->issues != NULL && check_text(interp, text, target)) {
        *ret_val = placeholder(interp->doc, target->type);
        return TT_OK;
    }
    return tt_is_reference(text, &reference)
               ? interpolate_whole(interp, reference, target, ret_val, err)
               : interpolate_segments(interp, text, ret_val, err);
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

static int interpolate_object(struct tt_interpolate *interp, yyjson_val *val,
                              const struct target *target, yyjson_mut_val *object,
                              struct tt_err *err)
{
    yyjson_val *key, *item;
    size_t i, n;
    yyjson_obj_foreach(val, i, n, key, item)
    {
        struct tt_field_path here = {.parent = target->path, .name = tt_json_str_of(key)};
        struct target below = {target->kind, type_of_member(target->type, here.name), &here};
        yyjson_mut_val *value = NULL;
        int r = interpolate_value(interp, item, &below, &value, err);
        if (r != TT_OK) {
            return r;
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
    const struct target below = {target->kind, is_list ? target->type->item : NULL, &here};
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
    *ret_val = yyjson_val_mut_copy(interp->doc, val);
    for (size_t i = 0; i < sizeof given / sizeof given[0]; i++) {
        yyjson_val *input = tt_json_get(val, given[i]);
        const struct target below = {target->kind, NULL, &paths[i]};
        yyjson_mut_val *value = NULL;
        int r = input != NULL ? interpolate_value(interp, input, &below, &value, err) : TT_OK;
        if (r != TT_OK) {
            return r;
        }
        if (*ret_val == NULL ||
            (input != NULL && !tt_json_set(interp->doc, *ret_val, given[i], value))) {
            return TT_TOO_LARGE(err, "the object");
        }
    }
    return TT_OK;
}

int tt_interpolate_resource(struct tt_interpolate *interp, const struct tt_stack_resource *resource,
                            const struct tt_field_path *path, yyjson_mut_val **ret_object,
                            struct tt_err *err)
{
    int r = tt_interpolate(interp, resource->kind, resource->object, path, ret_object, err);
    if (r != TT_OK) {
        return r;
    }
    bool ok = tt_json_set_str(interp->doc, *ret_object, "metadata.name", resource->ref.name) &&
              (resource->ref.ns.len == 0 ||
               tt_json_set_str(interp->doc, *ret_object, "metadata.namespace", resource->ref.ns));
    return ok ? TT_OK : TT_TOO_LARGE(err, "the object");
}

int tt_interpolate(struct tt_interpolate *interp, const struct tt_kind *kind, yyjson_val *val,
                   const struct tt_field_path *path, yyjson_mut_val **ret_val, struct tt_err *err)
{
    const struct target target = {kind, kind != NULL ? kind->type : NULL, path};
    return kind != NULL && tt_kind_is_stack(kind)
               ? interpolate_stack(interp, val, &target, ret_val, err)
               : interpolate_value(interp, val, &target, ret_val, err);
}
