/* A file replaces whole parameters, as Terraform's -var-file does. An assignment may name a field
 * inside a parameter. Its value is text if the parameter is a string, and YAML otherwise. */
#include "ctl/stack/values.h"

#include <ctype.h>

#include "base/file.h"

enum { NAME_SIZE_MAX = 4096 };

static yyjson_mut_val *definition_of(yyjson_mut_val *spec, struct tt_str name)
{
    return tt_json_member(yyjson_mut_obj_get(spec, "parameterDefinitions"), name);
}

/* Returns the parameter's value or its default, or NULL. */
static yyjson_mut_val *value_of(yyjson_mut_val *spec, struct tt_str name)
{
    yyjson_mut_val *val = tt_json_member(yyjson_mut_obj_get(spec, "parameters"), name);
    return val != NULL ? val : yyjson_mut_obj_get(definition_of(spec, name), "default");
}

/* ---- hidden parameters ---- */

static bool is_name_char(char c)
{
    return isalnum((unsigned char)c) || c == '_';
}

/* Errs on the side of true: "parameters" without a field name may select any parameter. */
static bool text_uses(struct tt_str text, struct tt_str name)
{
    const struct tt_str word = TT_STR("parameters");
    ptrdiff_t at = tt_str_find_str(text, TT_STR("${"));
    text = tt_str_skip(text, at >= 0 ? (size_t)at : text.len);
    while ((at = tt_str_find_str(text, word)) >= 0) {
        text = tt_str_skip(text, (size_t)at + word.len);
        struct tt_str field = tt_str_skip(text, 1);
        if (!tt_str_starts(text, TT_STR(".")) ||
            (tt_str_starts(field, name) &&
             (field.len == name.len || !is_name_char(field.ptr[name.len])))) {
            return true;
        }
    }
    return false;
}

static bool uses_parameter(yyjson_mut_val *val, struct tt_str name)
{
    bool is_used = yyjson_mut_is_str(val) && text_uses(tt_json_mut_str_of(val), name);
    yyjson_mut_val *key, *item;
    size_t i, n;
    yyjson_mut_arr_foreach(val, i, n, item)
    {
        is_used = is_used || uses_parameter(item, name);
    }
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        is_used = is_used || uses_parameter(item, name);
    }
    return is_used;
}

/* Reports whether `val` uses the parameter, or may do so through a local. */
static bool may_contain(yyjson_mut_val *spec, yyjson_mut_val *val, struct tt_str name)
{
    if (uses_parameter(val, name)) {
        return true;
    }
    if (!uses_parameter(yyjson_mut_obj_get(spec, "locals"), name)) {
        return false;
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, CTL_MANIFEST_FILE_SIZE_MAX);
    tt_json_mut_write(&text, val);
    return tt_str_find_str(tt_buf_view(&text), TT_STR("locals")) >= 0;
}

bool ctl_parameter_is_hidden(yyjson_mut_val *spec, struct tt_str name)
{
    bool is_hidden = yyjson_mut_is_true(yyjson_mut_obj_get(definition_of(spec, name), "sensitive"));
    yyjson_mut_val *entry, *key, *val;
    size_t i, n, k, m;
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, "resources"), i, n, entry)
    {
        yyjson_mut_val *object = yyjson_mut_obj_get(entry, "object");
        yyjson_mut_val *nested = ctl_is_stack(object) ? yyjson_mut_obj_get(object, "spec") : NULL;
        if (tt_str_eq_c(tt_json_mut_get_str(object, "kind"), "Secret")) {
            is_hidden = is_hidden || may_contain(spec, yyjson_mut_obj_get(object, "data"), name) ||
                        may_contain(spec, yyjson_mut_obj_get(object, "stringData"), name);
        }
        yyjson_mut_obj_foreach(yyjson_mut_obj_get(nested, "parameters"), k, m, key, val)
        {
            is_hidden = is_hidden || (may_contain(spec, val, name) &&
                                      ctl_parameter_is_hidden(nested, tt_json_mut_str_of(key)));
        }
    }
    return is_hidden;
}

/* Reports whether a string in `val` contains `part`. */
static bool contains_text(yyjson_mut_val *val, struct tt_str part)
{
    bool is_found = tt_str_find_str(tt_json_mut_str_of(val), part) >= 0;
    yyjson_mut_val *key, *item;
    size_t i, n;
    yyjson_mut_arr_foreach(val, i, n, item)
    {
        is_found = is_found || contains_text(item, part);
    }
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        is_found = is_found || contains_text(item, part);
    }
    return is_found;
}

bool ctl_output_is_hidden(yyjson_mut_val *spec, struct tt_str name, yyjson_mut_val *value)
{
    static const char *const lists[] = {"parameters", "parameterDefinitions"};
    yyjson_mut_val *expression = tt_json_member(yyjson_mut_obj_get(spec, "outputs"), name);
    yyjson_mut_val *key, *val;
    size_t i, n;
    for (size_t list = 0; list < sizeof lists / sizeof lists[0]; list++) {
        yyjson_mut_obj_foreach(yyjson_mut_obj_get(spec, lists[list]), i, n, key, val)
        {
            struct tt_str parameter = tt_json_mut_str_of(key);
            struct tt_str text = tt_json_mut_str_of(value_of(spec, parameter));
            /* The value may also arrive through a resource. */
            if ((may_contain(spec, expression, parameter) ||
                 (text.len > 0 && contains_text(value, text))) &&
                ctl_parameter_is_hidden(spec, parameter)) {
                return true;
            }
        }
    }
    return false;
}

/* Returns the parameter that the assignment "NAME.FIELD=VALUE" changes. */
static struct tt_str parameter_of(const char *assignment)
{
    return tt_str(assignment, strcspn(assignment, ".="));
}

bool ctl_assignment_is_hidden(const struct ctl_manifest *manifest, const char *assignment)
{
    for (size_t i = 0; i < manifest->count; i++) {
        yyjson_mut_val *root = manifest->items[i].root;
        if (ctl_is_stack(root) &&
            ctl_parameter_is_hidden(yyjson_mut_obj_get(root, "spec"), parameter_of(assignment))) {
            return true;
        }
    }
    return false;
}

/* ---- setting parameters ---- */

/* Reports whether the object is a Stack that takes the parameter. A Stack without definitions takes
 * the parameters that it lists or uses. */
static bool takes(const struct ctl_object *object, struct tt_str name)
{
    yyjson_mut_val *spec = yyjson_mut_obj_get(object->root, "spec");
    if (!ctl_is_stack(object->root)) {
        return false;
    }
    return yyjson_mut_obj_size(yyjson_mut_obj_get(spec, "parameterDefinitions")) > 0
               ? definition_of(spec, name) != NULL
               : value_of(spec, name) != NULL || uses_parameter(object->root, name);
}

static bool set_parameter(const struct ctl_object *stack, struct tt_str name, yyjson_mut_val *val)
{
    if (!yyjson_mut_is_obj(tt_json_mut_get(stack->root, "spec.parameters")) &&
        !tt_json_set(stack->doc, stack->root, "spec.parameters", yyjson_mut_obj(stack->doc))) {
        return false;
    }
    return tt_json_put(stack->doc, tt_json_mut_get(stack->root, "spec.parameters"), name, val);
}

/* Parses the only YAML document in `text`. ret->root is NULL if there is none. */
static int parse(struct tt_arena *arena, struct tt_str text, struct tt_yaml_document *ret,
                 struct tt_err *err)
{
    TT_AUTO(tt_yaml) yaml = tt_yaml_new(arena, text);
    struct tt_yaml_document next = {0};
    int r = tt_yaml_next(yaml, ret, err);
    if (r == TT_OK && ret->root != NULL) {
        r = tt_yaml_next(yaml, &next, err);
    }
    return r == TT_OK && next.root != NULL
               ? TT_FAIL(err, TT_EBADREQUEST, "%u: expected only one document", next.line)
               : r;
}

/* Sets the parameter of every Stack that takes it. `file` holds the member `key` with its value. */
static int apply_member(struct ctl_manifest *manifest, const struct ctl_object *file,
                        yyjson_mut_val *key, struct tt_err *err)
{
    struct tt_str name = tt_json_mut_str_of(key);
    yyjson_mut_val *val = yyjson_mut_obj_iter_get_val(key);
    unsigned line = ctl_object_line(file, name);
    bool is_taken = false;
    for (size_t i = 0; i < manifest->count; i++) {
        struct ctl_object *stack = &manifest->items[i];
        if (!takes(stack, name)) {
            continue;
        }
        yyjson_mut_val *copy = tt_json_copy(stack->doc, val);
        if (!set_parameter(stack, name, copy) ||
            !ctl_object_add_origin(manifest, stack, file->source,
                                   &(struct tt_yaml_mark){copy, line}, 1)) {
            return TT_TOO_LARGE(err, "the manifest");
        }
        is_taken = true;
    }
    return is_taken ? TT_OK
                    : TT_FAIL(err, TT_EBADREQUEST,
                              "%s:%u: no Stack in the manifests has a parameter %.*s", file->source,
                              line, TT_STR_ARG(name));
}

static int apply_file(struct ctl_manifest *manifest, const char *path, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text = {0};
    struct tt_yaml_document document = {0};
    struct tt_err cause;
    tt_err_init(&cause);
    int r = tt_file_read(path, CTL_MANIFEST_FILE_SIZE_MAX, &text, err);
    if (r != TT_OK) {
        return r;
    }
    r = text.len > 0 ? parse(manifest->arena, tt_buf_view(&text), &document, &cause) : TT_OK;
    if (r != TT_OK) {
        return TT_FAIL(err, r, "%s:%s", path, tt_err_cause(&cause));
    }
    const struct ctl_object file = {.source = path,
                                    .line = document.line,
                                    .root = document.root,
                                    .marks = document.marks,
                                    .mark_count = document.mark_count};
    if (file.root != NULL && !yyjson_mut_is_null(file.root) && !yyjson_mut_is_obj(file.root)) {
        return TT_FAIL(err, TT_EBADREQUEST, "%s:%u: expected a map from parameter names to values",
                       path, file.line);
    }
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(file.root);
    for (yyjson_mut_val *key; r == TT_OK && (key = yyjson_mut_obj_iter_next(&members)) != NULL;) {
        r = apply_member(manifest, &file, key, err);
    }
    return r;
}

/* Reports whether the dotted `path` names a string: by its definition or, without one, by its
 * current value. */
static bool is_string(yyjson_mut_val *spec, const char *path)
{
    struct tt_str name = parameter_of(path);
    yyjson_mut_val *schema = definition_of(spec, name), *val = value_of(spec, name);
    while (name.ptr[name.len] == '.') {
        name = parameter_of(name.ptr + name.len + 1);
        yyjson_mut_val *own = tt_json_member(yyjson_mut_obj_get(schema, "properties"), name);
        schema = own != NULL ? own : yyjson_mut_obj_get(schema, "additionalProperties");
        val = tt_json_member(val, name);
    }
    struct tt_str type = tt_json_mut_get_str(schema, "type");
    return type.len > 0 ? tt_str_eq_c(type, "string") : yyjson_mut_is_str(val);
}

static int assign(struct ctl_manifest *manifest, struct ctl_object *stack, const char *path,
                  struct tt_str text, struct tt_err *err)
{
    yyjson_mut_val *spec = yyjson_mut_obj_get(stack->root, "spec");
    struct tt_yaml_document document = {0};
    struct tt_str name = parameter_of(path);
    if (text.len == 0 || is_string(spec, path)) {
        document.root = yyjson_mut_strncpy(stack->doc, text.ptr, text.len);
    } else if (parse(manifest->arena, text, &document, NULL) != TT_OK || document.root == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--set %s: the value is not valid YAML; use a form such as 3, true, "
                       "'[a, b]' or '{a: b}'",
                       path);
    }
    yyjson_mut_val *whole = document.root, *before = value_of(spec, name);
    if (path[name.len] == '.') {
        whole = before != NULL ? tt_json_copy(stack->doc, before) : yyjson_mut_obj(stack->doc);
        if (!yyjson_mut_is_obj(whole) ||
            !tt_json_set(stack->doc, whole, path + name.len + 1, document.root)) {
            return TT_FAIL(err, TT_EBADREQUEST, "--set %s: only an object has fields", path);
        }
    }
    return set_parameter(stack, name, whole) ? TT_OK : TT_TOO_LARGE(err, "the manifest");
}

static int apply_assignment(struct ctl_manifest *manifest, const char *assignment,
                            struct tt_err *err)
{
    const char *equals = strchr(assignment, '=');
    bool is_taken = false;
    if (equals == NULL || parameter_of(assignment).len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "--set requires NAME=VALUE");
    }
    TT_AUTO_FREE char *path = tt_xasprintf("%.*s", (int)(equals - assignment), assignment);
    if (strstr(path, "..") != NULL || equals[-1] == '.') {
        return TT_FAIL(err, TT_EBADREQUEST, "--set %s: a field name is empty", path);
    }
    for (size_t i = 0; i < manifest->count; i++) {
        if (takes(&manifest->items[i], parameter_of(path))) {
            int r = assign(manifest, &manifest->items[i], path, tt_str_c(equals + 1), err);
            if (r != TT_OK) {
                return r;
            }
            is_taken = true;
        }
    }
    return is_taken ? TT_OK
                    : TT_FAIL(err, TT_EBADREQUEST,
                              "--set %s: no Stack in the manifests has this parameter", path);
}

/* ---- the Stack's name and namespace ---- */

/* Resolves ${parameters.NAME} in the string at `field`. */
static int resolve_field(const struct ctl_object *stack, const char *field, struct tt_err *err)
{
    const struct tt_str opening = TT_STR("${parameters.");
    yyjson_mut_val *spec = yyjson_mut_obj_get(stack->root, "spec");
    struct tt_str rest = ctl_object_str(stack, field);
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, NAME_SIZE_MAX);
    if (tt_str_find_str(rest, opening) < 0) {
        return TT_OK;
    }
    for (ptrdiff_t at; (at = tt_str_find_str(rest, opening)) >= 0;) {
        tt_buf_str(&text, tt_str_head(rest, (size_t)at));
        rest = tt_str_skip(rest, (size_t)at + opening.len);
        ptrdiff_t end = tt_str_find(rest, '}');
        struct tt_str name = tt_str_head(rest, end > 0 ? (size_t)end : 0);
        yyjson_mut_val *val = value_of(spec, name);
        bool is_sensitive =
            yyjson_mut_is_true(yyjson_mut_obj_get(definition_of(spec, name), "sensitive"));
        if (is_sensitive || (tt_json_mut_str_of(val).len == 0 && !tt_json_is_number(val))) {
            return TT_FAIL(
                err, TT_EBADREQUEST, "%s:%u: %s: the parameter \"%.*s\" %s", stack->source,
                ctl_object_line(stack, tt_str_c(field)), field, TT_STR_ARG(name),
                is_sensitive ? "is sensitive" : "needs a string or number: use --set or --values");
        }
        if (yyjson_mut_is_str(val)) {
            tt_buf_str(&text, tt_json_mut_str_of(val));
        } else {
            tt_json_mut_write(&text, val);
        }
        rest = tt_str_skip(rest, name.len + 1);
    }
    tt_buf_str(&text, rest);
    return tt_buf_ok(&text) && tt_json_set_str(stack->doc, stack->root, field, tt_buf_view(&text))
               ? TT_OK
               : TT_TOO_LARGE(err, field);
}

int ctl_values_apply(const struct ctl_values *values, struct ctl_manifest *manifest,
                     struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < values->files.count; i++) {
        r = apply_file(manifest, values->files.items[i], err);
    }
    for (size_t i = 0; r == TT_OK && i < values->assignments.count; i++) {
        r = apply_assignment(manifest, values->assignments.items[i], err);
    }
    for (size_t i = 0; r == TT_OK && i < 2 * manifest->count; i++) {
        const struct ctl_object *object = &manifest->items[i / 2];
        if (ctl_is_stack(object->root)) {
            r = resolve_field(object, i % 2 == 0 ? "metadata.name" : "metadata.namespace", err);
        }
    }
    return r;
}

int ctl_values_check_used(const struct ctl_values *values, bool has_manifests, struct tt_err *err)
{
    return has_manifests || values->files.count + values->assignments.count == 0
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "--set and --values require -f");
}
