/* Parses the small languages in a Compose file: variables, env files, commands and units. */
#include "lib/stack_import/compose.h"

#include <stdlib.h>

#include "base/duration.h"

enum { NESTING_MAX = 16, NS_PER_S = 1000000000 };
#define NAME_CHARACTERS "_0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

/* Returns a path of the project as one that the request can resolve. */
static const char *project_path(struct conv *c, const char *path)
{
    const char *first = c->request->files[0].path, *slash = strrchr(first, '/');
    path += strncmp(path, "./", 2) == 0 ? 2 : 0;
    return *path == '/' || slash == NULL
               ? path
               : conv_printf(c, "%.*s/%s", (int)(slash - first), first, path);
}

static const char *resolve(struct conv *c, const char *path)
{
    return c->request->resolve_path != NULL ? c->request->resolve_path(c->arena, path) : NULL;
}

static bool is_in_project(struct conv *c, const char *resolved)
{
    const char *directory = resolve(c, project_path(c, "."));
    if (directory == NULL) {
        return false;
    }
    size_t size = strcmp(directory, "/") == 0 ? 0 : strlen(directory);
    return strncmp(resolved, directory, size) == 0 &&
           (resolved[size] == '/' || resolved[size] == '\0');
}

bool compose_read(struct conv *c, yyjson_mut_val *at, const char *path, struct tt_str *ret_text)
{
    const char *resolved = resolve(c, project_path(c, path));
    *ret_text = TT_STR_NONE;
    if (resolved == NULL) {
        return true;
    }
    if (c->request->allows_outside_files || is_in_project(c, resolved)) {
        *ret_text = c->request->read_file(c->arena, resolved);
        return true;
    }
    const char *message = conv_printf(
        c, "%s is outside the project directory: copy it there, or pass --allow-outside-files",
        resolved);
    if (at != NULL) {
        conv_reject(c, at, message);
    } else {
        conv_report(c, (struct tt_stack_import_finding){project_path(c, path), 1, true, message});
    }
    return false;
}

const char *compose_lookup(const char *const *list, const char *name)
{
    size_t size = strlen(name);
    for (; list != NULL && *list != NULL; list++) {
        if (strncmp(*list, name, size) == 0 && (*list)[size] == '=') {
            return *list + size + 1;
        }
    }
    return NULL;
}

const char *compose_variable(struct conv *c, const char *name)
{
    const char *value = compose_lookup(c->request->variables, name);
    return value != NULL ? value : yyjson_mut_get_str(yyjson_mut_obj_get(c->variables, name));
}

bool compose_is_sensitive_variable(struct conv *c, const char *name)
{
    return conv_is_sensitive_name(name) || yyjson_mut_obj_get(c->tainted, name) != NULL;
}

/* ---- interpolation ---- */

struct expansion {
    struct conv *c;
    struct conv_origin *origin; /* of the text */
    yyjson_mut_val *local;      /* the earlier variables of the same env file; may be NULL */
    struct tt_buf result;
    unsigned depth;
};

static void expand(struct expansion *e, const char *text);

static void report_variable(struct expansion *e, bool is_error, const char *name, const char *what)
{
    conv_report(e->c, (struct tt_stack_import_finding){
                          e->origin->path, e->origin->line, is_error,
                          conv_printf(e->c, "the variable %s %s", name, what)});
}

/* Marks the text as secret if the variable is sensitive, or is built from one that is. */
static void note_value(struct expansion *e, const char *name, const char *value)
{
    if (conv_is_sensitive_name(name)) {
        e->origin->is_secret = true;
        conv_remember_secret(e->c, value);
    }
    e->origin->is_secret |=
        compose_is_sensitive_variable(e->c, name) || conv_has_secret(e->c, value);
}

/* Appends the value of NAME, or of NAME with a modifier such as :-DEFAULT. */
static void substitute(struct expansion *e, const char *text)
{
    const char *modifier = text + strspn(text, NAME_CHARACTERS);
    const char *name = conv_copy(e->c, tt_str(text, (size_t)(modifier - text)));
    const char *value = compose_variable(e->c, name);
    value = value != NULL ? value : yyjson_mut_get_str(yyjson_mut_obj_get(e->local, name));
    bool has_colon = *modifier == ':', is_set = value != NULL && !(has_colon && *value == '\0');
    char operation = modifier[has_colon];
    if (*name == '\0' || strchr("-+?", operation) == NULL) {
        report_variable(e, true, name, "has invalid syntax: write $$ for a literal $");
    } else if (operation == (is_set ? '+' : '-')) {
        e->origin->is_secret |= !is_set && conv_is_sensitive_name(name);
        expand(e, modifier + has_colon + 1);
    } else if (is_set) {
        tt_buf_c(&e->result, value);
        note_value(e, name, value);
    } else if (operation != '+') {
        report_variable(e, operation == '?', name, "is not set: define it in .env");
    }
}

/* Returns the length of the text up to the brace that closes an open one, or up to the end. */
static size_t braced_size(const char *text)
{
    size_t size = 0;
    for (int depth = 1; text[size] != '\0'; size++) {
        depth += (text[size] == '{') - (text[size] == '}');
        if (depth == 0) {
            break;
        }
    }
    return size;
}

static void expand(struct expansion *e, const char *text)
{
    e->c->is_full |= ++e->depth > NESTING_MAX;
    while (*text != '\0' && !e->c->is_full) {
        if (text[0] == '$' && text[1] == '{') {
            size_t size = braced_size(text + 2);
            bool is_closed = text[2 + size] == '}';
            substitute(e, is_closed ? conv_copy(e->c, tt_str(text + 2, size)) : "");
            text += 2 + size + is_closed;
        } else if (text[0] == '$' && text[1] > '9' && strchr(NAME_CHARACTERS, text[1]) != NULL) {
            size_t size = strspn(text + 1, NAME_CHARACTERS);
            substitute(e, conv_copy(e->c, tt_str(text + 1, size)));
            text += 1 + size;
        } else {
            tt_buf_char(&e->result, *text);
            text += text[0] == '$' && text[1] == '$' ? 2 : 1;
        }
    }
    e->depth--;
}

static const char *interpolate(struct conv *c, struct conv_origin *origin, yyjson_mut_val *local,
                               const char *text)
{
    struct expansion e = {.c = c, .origin = origin, .local = local};
    tt_buf_init(&e.result, CONV_TEXT_SIZE_MAX);
    expand(&e, text);
    const char *result = conv_copy_buf(c, &e.result);
    tt_buf_fini(&e.result);
    return result;
}

void compose_interpolate(struct conv *c, yyjson_mut_val *val)
{
    struct conv_origin *origin = conv_origin(c, val);
    const char *text = yyjson_mut_get_str(val);
    if (text != NULL && origin != NULL) {
        (void)yyjson_mut_set_str(val, interpolate(c, origin, NULL, text)); /* neither is NULL */
    }
    struct conv_cursor it = yyjson_mut_is_arr(val) ? conv_items(val) : conv_members(val);
    while (conv_next(&it)) {
        compose_interpolate(c, it.val);
    }
}

/* ---- env files ---- */

/* Appends the character that a backslash and `letter` stand for between double quotes. */
static void unescape(struct tt_buf *value, char letter)
{
    static const char letters[] = "nrt\"\\$";
    static const char *const meanings[] = {"\n", "\r", "\t", "\"", "\\", "$$"};
    const char *found = strchr(letters, letter);
    if (found != NULL) {
        tt_buf_c(value, meanings[found - letters]);
    } else {
        tt_buf_printf(value, "\\%c", letter);
    }
}

/* Reads the value at *at, which may span lines if it is quoted, and advances *at. Returns NULL if
 * the closing quote is missing. */
static const char *read_value(struct conv *c, const char **at)
{
    const char *text = *at;
    char quote = *text;
    if (quote != '"' && quote != '\'') {
        struct tt_str line = tt_str(text, strcspn(text, "\n"));
        ptrdiff_t comment = tt_str_find_str(line, TT_STR(" #"));
        return conv_copy(c, tt_str_trim(comment < 0 ? line : tt_str_head(line, (size_t)comment)));
    }
    TT_AUTO_BUF struct tt_buf value;
    tt_buf_init(&value, CONV_TEXT_SIZE_MAX);
    for (text++; *text != '\0' && *text != quote; text++) {
        if (*text == '\\' && quote == '"' && text[1] != '\0') {
            unescape(&value, *++text);
        } else {
            text += *text == '\\' && text[1] == '\'';
            tt_buf_str(&value, *text == '$' && quote == '\'' ? TT_STR("$$") : tt_str(text, 1));
        }
    }
    *at = text;
    return *text == quote ? conv_copy_buf(c, &value) : NULL;
}

/* Reads the assignment at `at`, and returns a position in its last line. */
static const char *read_assignment(struct conv *c, struct conv_origin *origin, const char *at,
                                   yyjson_mut_val *into)
{
    at += strncmp(at, "export ", 7) == 0 ? 7 : 0;
    size_t size = strspn(at, NAME_CHARACTERS ".-");
    const char *name = conv_copy(c, tt_str(at, size)), *value = NULL;
    at += size + strspn(at + size, " \t\r");
    if (size > 0 && (*at == '\n' || *at == '\0')) {
        value = compose_variable(c, name);
        if (value == NULL) {
            return at;
        }
    } else if (size > 0 && (*at == '=' || *at == ':')) {
        at += 1 + strspn(at + 1, " \t");
        value = read_value(c, &at);
        value = value != NULL ? interpolate(c, origin, into, value) : NULL;
    }
    if (value == NULL || !tt_utf8_valid(tt_str_c(value))) {
        conv_report(c, (struct tt_stack_import_finding){origin->path, origin->line, true,
                                                        "expected NAME=VALUE"});
    } else {
        conv_put_member(c, into, name, conv_string(c, value));
    }
    if (origin->is_secret && into == c->variables) {
        conv_put_member(c, c->tainted, name, yyjson_mut_true(c->doc));
    }
    return at;
}

static void parse_env_file(struct conv *c, const char *path, struct tt_str file,
                           yyjson_mut_val *into)
{
    struct conv_origin origin = {.path = path, .line = 1};
    if (tt_str_find(file, '\0') >= 0) {
        conv_report(c, (struct tt_stack_import_finding){path, 1, true,
                                                        "an env file must not contain a NUL byte"});
        return;
    }
    for (const char *at = conv_copy(c, file); *at != '\0' && !c->is_full;) {
        const char *end = at + strspn(at, " \t\r");
        if (strchr("#\n", *end) == NULL) {
            origin.is_secret = false;
            end = read_assignment(c, &origin, end, into);
        }
        end += strcspn(end, "\n");
        for (end += *end == '\n'; at < end; at++) {
            origin.line += *at == '\n';
        }
    }
}

bool compose_read_env_file(struct conv *c, yyjson_mut_val *at, const char *path,
                           yyjson_mut_val *into)
{
    struct tt_str file;
    if (!compose_read(c, at, path, &file)) {
        return true;
    }
    parse_env_file(c, project_path(c, path), file, into);
    return file.ptr != NULL;
}

int compose_load_variables(struct conv *c, struct tt_err *err)
{
    const char *path = c->request->env_file;
    if (path == NULL) {
        (void)compose_read_env_file(c, NULL, ".env", c->variables); /* it is optional */
        return TT_OK;
    }
    const char *resolved = resolve(c, path); /* the user chose it, so it may be anywhere */
    struct tt_str file = resolved != NULL ? c->request->read_file(c->arena, resolved) : TT_STR_NONE;
    if (file.ptr == NULL) {
        return TT_FAIL(err, TT_EINVALID, "the env file %s cannot be read", path);
    }
    parse_env_file(c, path, file, c->variables);
    return TT_OK;
}

/* ---- commands and units ---- */

/* Appends the word at `text` without its quotes. Returns its end, or NULL if a quote is open. */
static const char *read_word(const char *text, struct tt_buf *word)
{
    char quote = '\0';
    for (; *text != '\0' && (quote != '\0' || strchr(" \t\r\n", *text) == NULL); text++) {
        if (*text == '\\' && quote != '\'' && text[1] != '\0') {
            tt_buf_char(word, *++text);
        } else if (*text == quote) {
            quote = '\0';
        } else if (quote == '\0' && (*text == '"' || *text == '\'')) {
            quote = *text;
        } else {
            tt_buf_char(word, *text);
        }
    }
    return quote == '\0' ? text : NULL;
}

yyjson_mut_val *compose_command(struct conv *c, yyjson_mut_val *val)
{
    if (!yyjson_mut_is_str(val)) {
        return conv_words(c, val);
    }
    yyjson_mut_val *words = yyjson_mut_arr(c->doc);
    const char *text = conv_sensitive_text(c, val);
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, CONV_TEXT_SIZE_MAX);
    for (text += strspn(text, " \t\r\n"); *text != '\0'; text += strspn(text, " \t\r\n")) {
        tt_buf_reset(&buf);
        text = read_word(text, &buf);
        if (text == NULL) {
            conv_reject(c, val, "a quote is not closed");
            return NULL;
        }
        yyjson_mut_val *word = conv_string(c, conv_copy_buf(c, &buf));
        conv_set_origin(c, word, conv_origin(c, val));
        c->is_full |= !yyjson_mut_arr_append(words, word);
    }
    return words;
}

int64_t compose_seconds(struct conv *c, yyjson_mut_val *object, const char *path, int64_t fallback)
{
    yyjson_mut_val *val = conv_get(object, path);
    int64_t ns = 0;
    if (val == NULL) {
        return fallback;
    }
    if (!tt_duration_parse(tt_str_c(conv_text(c, val)), &ns) || ns < 0 ||
        ns / NS_PER_S >= INT32_MAX) {
        conv_reject(c, val, "expected a duration such as 1m30s");
        return fallback;
    }
    return ns / NS_PER_S + (ns % NS_PER_S > 0);
}

const char *compose_quantity(struct conv *c, yyjson_mut_val *val, bool is_cpu)
{
    static const char units[] = "kKmMgG";
    const char *text = conv_text(c, val);
    char *unit = NULL;
    double amount = strtod(text, &unit);
    const char *found = is_cpu || *unit == '\0' ? NULL : strchr(units, *unit);
    if (found != NULL) {
        amount *= (double)(1 << (10 * (1 + (found - units) / 2)));
        unit++;
    }
    if (unit == text || unit[strspn(unit, is_cpu ? "" : "ibB")] != '\0' ||
        !(amount >= 0 && amount < 1e15)) {
        conv_reject(c, val, is_cpu ? "expected a number of CPUs" : "expected a size such as 512m");
        return "";
    }
    long long whole = (long long)(is_cpu ? amount * 1000 + 0.5 : amount);
    if (whole == 0) {
        return ""; /* Docker's notation for no limit */
    }
    return is_cpu                   ? conv_printf(c, "%lldm", whole)
           : whole % (1 << 20) == 0 ? conv_printf(c, "%lldMi", whole >> 20)
                                    : conv_printf(c, "%lld", whole);
}
