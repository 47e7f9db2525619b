/* Loads source files, records the origin of each value, and tracks which values were consumed. */
#include "lib/stack_import/converter.h"

#include <stdarg.h>

#include "lib/yaml/yaml.h"

enum { VALUES_MAX = 20000, FINDINGS_MAX = 4096 };

void conv_init(struct conv *c, struct tt_arena *arena,
               const struct tt_stack_import_request *request)
{
    *c = (struct conv){.arena = arena, .request = request, .doc = tt_json_new(arena)};
    c->origins = tt_map_new(VALUES_MAX, NULL);
    c->resources = yyjson_mut_obj(c->doc);
    c->secrets = yyjson_mut_obj(c->doc);
    c->variables = yyjson_mut_obj(c->doc);
    c->tainted = yyjson_mut_obj(c->doc);
    c->owners = yyjson_mut_obj(c->doc);
    c->secret_values = yyjson_mut_arr(c->doc);
    c->findings = tt_arena_alloc(arena, FINDINGS_MAX * sizeof *c->findings);
    c->is_full = c->secret_values == NULL || c->findings == NULL;
}

void conv_fini(struct conv *c)
{
    tt_map_free(c->origins);
}

struct conv_origin *conv_origin(struct conv *c, yyjson_mut_val *val)
{
    uintptr_t address = (uintptr_t)val;
    return tt_map_get(c->origins, tt_str((const char *)&address, sizeof address));
}

void conv_set_origin(struct conv *c, yyjson_mut_val *val, struct conv_origin *origin)
{
    uintptr_t address = (uintptr_t)val;
    if (val == NULL || origin == NULL ||
        tt_map_set(c->origins, tt_str((const char *)&address, sizeof address), origin, NULL) !=
            TT_OK) {
        c->is_full = true;
    }
}

static void add_origin(struct conv *c, const char *path, const yyjson_mut_val *val, unsigned line)
{
    struct conv_origin *origin = tt_arena_alloc(c->arena, sizeof *origin);
    if (origin != NULL) {
        *origin = (struct conv_origin){.path = path, .field = "", .line = line};
    }
    conv_set_origin(c, (yyjson_mut_val *)(uintptr_t)val, origin);
}

static void name_fields(struct conv *c, yyjson_mut_val *val, const char *field)
{
    struct conv_origin *origin = conv_origin(c, val);
    if (origin != NULL) {
        origin->field = field;
    }
    for (struct conv_cursor it = conv_members(val); conv_next(&it);) {
        name_fields(c, it.val, conv_printf(c, "%.200s%s%.80s", field, *field ? "." : "", it.key));
    }
    size_t index = 0;
    for (struct conv_cursor it = conv_items(val); yyjson_mut_is_arr(val) && conv_next(&it);) {
        name_fields(c, it.val, conv_printf(c, "%.200s[%zu]", field, index++));
    }
}

int conv_load(struct conv *c, const struct tt_stack_import_file *file, yyjson_mut_val **ret_root,
              struct tt_err *err)
{
    TT_AUTO(tt_yaml) yaml = tt_yaml_new(c->arena, file->text);
    struct tt_yaml_document document, next;
    struct tt_err cause;
    tt_err_init(&cause);
    tt_yaml_use_kubernetes_dialect(yaml, false); /* for merge keys */
    tt_yaml_read_words_as_text(yaml);
    if (tt_yaml_next(yaml, &document, &cause) != TT_OK) {
        return TT_FAIL(err, TT_EINVALID, "%s:%s", file->path, tt_err_cause(&cause));
    }
    if (!yyjson_mut_is_obj(document.root)) {
        return TT_FAIL(err, TT_EINVALID, "%s:1: the file must contain a mapping", file->path);
    }
    if (tt_yaml_next(yaml, &next, &cause) != TT_OK) {
        return TT_FAIL(err, TT_EINVALID, "%s:%s", file->path, tt_err_cause(&cause));
    }
    if (next.root != NULL && !yyjson_mut_is_null(next.root)) {
        return TT_FAIL(err, TT_EINVALID, "%s:%u: a second document: move it to its own file",
                       file->path, next.line);
    }
    add_origin(c, file->path, document.root, document.line);
    for (size_t i = 0; i < document.mark_count; i++) {
        add_origin(c, file->path, document.marks[i].val, document.marks[i].line);
    }
    if (c->is_full) {
        return TT_FAIL(err, TT_ETOOLARGE, "%s: the files have more than %d values", file->path,
                       VALUES_MAX);
    }
    name_fields(c, document.root, "");
    *ret_root = document.root;
    return TT_OK;
}

/* Parses a copy with "@" in place of each single "!". YAML forbids "@" exactly where "!" starts a
 * tag, and treats both alike in scalars and comments. */
int conv_check_tags(struct conv *c, const struct tt_stack_import_file *file, struct tt_err *err)
{
    if (tt_str_find(file->text, '!') < 0) {
        return TT_OK;
    }
    const char *text = file->text.ptr;
    size_t size = file->text.len;
    char *copy = tt_arena_alloc(c->arena, size);
    if (copy == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "%s: the file is too large", file->path);
    }
    for (size_t i = 0; i < size; i++) {
        bool is_double = (i > 0 && text[i - 1] == '!') || (i + 1 < size && text[i + 1] == '!');
        copy[i] = (char)(text[i] == '!' && !is_double ? '@' : text[i]);
    }
    TT_AUTO(tt_yaml) yaml = tt_yaml_new(c->arena, tt_str(copy, size));
    struct tt_yaml_document document;
    struct tt_err cause;
    tt_err_init(&cause);
    tt_yaml_use_kubernetes_dialect(yaml, true);
    int r = tt_yaml_next(yaml, &document, &cause);
    const char *message = r != TT_OK ? tt_err_cause(&cause) : "";
    if (r == TT_ETOOLARGE) {
        return TT_FAIL(err, r, "%s:%s", file->path, message);
    }
    return r == TT_OK ? TT_OK
                      : TT_FAIL(err, TT_EINVALID,
                                "%s:%.*s: tags such as !reset and !override are not supported: "
                                "merge the files first with \"docker compose config\"",
                                file->path, (int)strspn(message, "0123456789"), message);
}

/* ---- findings ---- */

const char *conv_copy(struct conv *c, struct tt_str text)
{
    const char *copy = text.len > 0 ? tt_arena_strndup(c->arena, text.ptr, text.len) : "";
    c->is_full |= copy == NULL;
    return copy != NULL ? copy : "";
}

const char *conv_copy_buf(struct conv *c, const struct tt_buf *buf)
{
    c->is_full |= !tt_buf_ok(buf);
    return conv_copy(c, tt_buf_view(buf));
}

const char *conv_printf(struct conv *c, const char *format, ...)
{
    TT_AUTO_BUF struct tt_buf text;
    va_list args;
    tt_buf_init(&text, CONV_TEXT_SIZE_MAX);
    va_start(args, format);
    tt_buf_vprintf(&text, format, args);
    va_end(args);
    return conv_copy_buf(c, &text);
}

void conv_report(struct conv *c, struct tt_stack_import_finding finding)
{
    c->is_full |= c->finding_count == FINDINGS_MAX;
    if (c->is_full) {
        return;
    }
    size_t at = c->finding_count++;
    for (; at > 0; at--) {
        int order = strcmp(c->findings[at - 1].path, finding.path);
        if (order < 0 || (order == 0 && c->findings[at - 1].line <= finding.line)) {
            break;
        }
        c->findings[at] = c->findings[at - 1];
    }
    c->findings[at] = finding;
}

static void report_at(struct conv *c, yyjson_mut_val *at, bool is_error, const char *message)
{
    struct conv_origin *origin = conv_origin(c, at);
    if (origin == NULL || tt_str_eq_c(tt_str_c(origin->reported), message)) {
        return;
    }
    origin->reported = message;
    const char *text = conv_printf(c, "%s%s%s", origin->field, *origin->field ? ": " : "", message);
    conv_report(c, (struct tt_stack_import_finding){origin->path, origin->line, is_error, text});
}

void conv_warn(struct conv *c, yyjson_mut_val *at, const char *message)
{
    report_at(c, at, false, message);
}

void conv_reject(struct conv *c, yyjson_mut_val *at, const char *message)
{
    report_at(c, at, true, message);
    conv_consume(c, at);
}

void conv_consume(struct conv *c, yyjson_mut_val *at)
{
    struct conv_origin *origin = conv_origin(c, at);
    if (origin != NULL) {
        origin->is_consumed = true;
    }
}

void conv_use(struct conv *c, yyjson_mut_val *at)
{
    struct conv_origin *origin = conv_origin(c, at);
    if (origin != NULL && (yyjson_mut_is_obj(at) || yyjson_mut_is_null(at))) {
        origin->is_used = true;
    }
}

static bool is_empty(yyjson_mut_val *val)
{
    return yyjson_mut_is_null(val) || (yyjson_mut_is_ctn(val) && yyjson_mut_get_len(val) == 0);
}

void conv_apply_rules(struct conv *c, yyjson_mut_val *object, const struct conv_rule *rules)
{
    for (; rules->path != NULL; rules++) {
        yyjson_mut_val *val = conv_get(object, rules->path);
        if (rules->message != NULL && !is_empty(val)) {
            report_at(c, val, rules->is_error, rules->message);
        }
        conv_consume(c, val);
    }
}

static struct conv_cursor children_of(yyjson_mut_val *val)
{
    return yyjson_mut_is_arr(val) ? conv_items(val) : conv_members(val);
}

/* Reports whether `val` or anything in it was consumed. */
static bool is_touched(struct conv *c, yyjson_mut_val *val)
{
    struct conv_origin *origin = conv_origin(c, val);
    bool is_found = origin != NULL && (origin->is_consumed || origin->is_used);
    for (struct conv_cursor it = children_of(val); !is_found && conv_next(&it);) {
        is_found = is_touched(c, it.val);
    }
    return is_found;
}

void conv_report_rest(struct conv *c, yyjson_mut_val *root)
{
    struct conv_origin *origin = conv_origin(c, root);
    if (origin != NULL && origin->is_consumed) {
        return;
    }
    for (struct conv_cursor it = children_of(root); conv_next(&it);) {
        if (is_touched(c, it.val)) {
            conv_report_rest(c, it.val);
        } else if (!is_empty(it.val)) {
            conv_reject(c, it.val, "this key or its value is not supported");
        }
    }
}

/* ---- reading ---- */

yyjson_mut_val *conv_get(yyjson_mut_val *object, const char *path)
{
    yyjson_mut_val *val = tt_json_mut_get(object, path);
    return yyjson_mut_is_null(val) ? NULL : val;
}

/* Returns the text of a scalar, or NULL for other values. */
static const char *scalar_text(yyjson_mut_val *val)
{
    if (yyjson_mut_is_bool(val)) {
        return yyjson_mut_is_true(val) ? "true" : "false";
    }
    return yyjson_mut_is_raw(val) ? yyjson_mut_get_raw(val) : yyjson_mut_get_str(val);
}

const char *conv_sensitive_text(struct conv *c, yyjson_mut_val *val)
{
    const char *text = scalar_text(val);
    if (text == NULL) {
        return "";
    }
    conv_consume(c, val);
    return text;
}

const char *conv_text(struct conv *c, yyjson_mut_val *val)
{
    struct conv_origin *origin = conv_origin(c, val);
    if (origin != NULL && origin->is_secret && !c->request->includes_secrets) {
        conv_reject(c, val,
                    "the value contains a sensitive variable and cannot come from a Secret; "
                    "--include-secrets writes it to the Stack");
        return "";
    }
    return conv_sensitive_text(c, val);
}

const char *conv_text_at(struct conv *c, yyjson_mut_val *object, const char *path)
{
    return conv_text(c, conv_get(object, path));
}

bool conv_is(struct conv *c, yyjson_mut_val *object, const char *path, const char *expected)
{
    yyjson_mut_val *val = conv_get(object, path);
    bool is_equal = tt_str_eq_nocase(tt_str_c(scalar_text(val)), tt_str_c(expected));
    conv_consume(c, is_equal ? val : NULL);
    return is_equal;
}

bool conv_flag(struct conv *c, yyjson_mut_val *object, const char *path)
{
    return !conv_is(c, object, path, "false") && !conv_is(c, object, path, "no") &&
           (conv_is(c, object, path, "true") || conv_is(c, object, path, "yes"));
}

int64_t conv_number(struct conv *c, yyjson_mut_val *object, const char *path, int64_t fallback)
{
    yyjson_mut_val *val = conv_get(object, path);
    uint64_t number = 0;
    if (!tt_str_to_u64(tt_str_c(scalar_text(val)), &number) || number > INT32_MAX) {
        return fallback;
    }
    conv_consume(c, val);
    return (int64_t)number;
}

struct conv_cursor conv_members(yyjson_mut_val *mapping)
{
    struct conv_cursor cursor = {.key = ""};
    (void)yyjson_mut_obj_iter_init(mapping, &cursor.members); /* empty for other values */
    return cursor;
}

struct conv_cursor conv_items(yyjson_mut_val *list)
{
    struct conv_cursor cursor = {.key = "", .single = scalar_text(list) != NULL ? list : NULL};
    (void)yyjson_mut_arr_iter_init(list, &cursor.items); /* empty for other values */
    return cursor;
}

bool conv_next(struct conv_cursor *cursor)
{
    yyjson_mut_val *key = yyjson_mut_obj_iter_next(&cursor->members);
    if (key != NULL) {
        cursor->key = key->uni.str;
        cursor->val = yyjson_mut_obj_iter_get_val(key);
    } else {
        cursor->val =
            cursor->single != NULL ? cursor->single : yyjson_mut_arr_iter_next(&cursor->items);
        cursor->single = NULL;
    }
    return cursor->val != NULL;
}
