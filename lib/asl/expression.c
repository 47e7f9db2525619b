/* An expression is parsed into a small tree, which is then evaluated. Function calls nest at most
 * CALL_DEPTH_MAX deep; templates are bounded by the document depth limit. */
#include "lib/asl/expression.h"

#include "base/elided.h"
#include "lib/asl/intrinsics.h"
#include "lib/asl/jsonata.h"

enum { CALL_DEPTH_MAX = 10, VARIABLE_LENGTH_MAX = 80, SHOWN_MAX = 1024 };

struct asl_expression {
    enum asl_origin origin;              /* constant arguments use ASL_FROM_FUNCTION */
    struct tt_str text;                  /* as written, for messages */
    struct tt_str name;                  /* variable name */
    const struct tt_json_path *path;     /* NULL: a function or a constant */
    bool is_length;                      /* the path is followed by ".length()" */
    yyjson_mut_val *constant;            /* NULL: a path or a function */
    const struct asl_function *function; /* NULL: a path or a constant */
    const struct asl_expression **args;
    size_t count;
};

struct parser {
    struct tt_arena *arena; /* borrowed; holds the tree */
    yyjson_mut_doc *doc;    /* in the arena; holds the constants */
    struct tt_str text;     /* the whole expression, for messages */
    struct tt_str rest;     /* unparsed remainder */
    struct tt_err *err;     /* borrowed; may be NULL */
};

static int parse_call(struct parser *p, unsigned depth, struct asl_expression *out);

static int fail_here(const struct parser *p, const char *what)
{
    return TT_FAIL(p->err, TT_EBADREQUEST, "%s at character %zu of \"%.*s\"", what,
                   p->text.len - p->rest.len + 1, TT_STR_ARG(TT_ELIDED(p->text, 120)));
}

static int fail_full(const struct parser *p)
{
    return TT_FAIL(p->err, TT_ETOOLARGE, "the expression exceeds the memory limit");
}

static char peek(const struct parser *p)
{
    return p->rest.len > 0 ? p->rest.ptr[0] : '\0';
}

static void skip_space(struct parser *p)
{
    while (p->rest.len > 0 && strchr(" \t\r\n", p->rest.ptr[0]) != NULL) {
        p->rest = tt_str_skip(p->rest, 1);
    }
}

static bool is_name_char(char c, bool is_first)
{
    bool is_letter = ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || c == '_' || (c & 0x80) != 0;
    return is_letter || (!is_first && c >= '0' && c <= '9');
}

bool asl_is_variable_name(struct tt_str name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (!is_name_char(name.ptr[i], i == 0)) {
            return false;
        }
    }
    return name.len > 0 && tt_utf8_count(name) <= VARIABLE_LENGTH_MAX;
}

/* Parses "$...", where the root selects the source of the value and the remainder is a path. */
static int parse_path(struct parser *p, struct tt_str text, struct asl_expression *out)
{
    struct tt_str rest = tt_str_skip(text, 1);
    out->origin = ASL_FROM_INPUT;
    if (tt_str_starts(rest, TT_STR("$"))) {
        out->origin = ASL_FROM_CONTEXT;
        rest = tt_str_skip(rest, 1);
    } else if (rest.len > 0 && is_name_char(rest.ptr[0], true)) {
        size_t size = 1;
        while (size < rest.len && is_name_char(rest.ptr[size], false)) {
            size++;
        }
        out->origin = ASL_FROM_VARIABLE;
        out->name = tt_str_head(rest, size);
        rest = tt_str_skip(rest, size);
    }
    out->is_length = tt_str_ends(tt_str_trim(rest), TT_STR(ASL_LENGTH_CALL));
    if (out->is_length) {
        rest = tt_str_head(rest, tt_str_trim(rest).len - (sizeof ASL_LENGTH_CALL - 1));
    }
    return tt_json_path_parse_jayway(p->arena, rest, &out->path, p->err);
}

/* Returns the length of an argument, which ends at a comma, ')' or whitespace outside brackets and
 * quotes. */
static size_t path_size(struct tt_str text)
{
    unsigned open = 0;
    char quote = '\0';
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (quote != '\0') {
            i += c == '\\';
            quote = c == quote ? '\0' : quote;
        } else if (open > 0 && (c == '\'' || c == '"')) {
            quote = c;
        } else if (c == '[' || c == '(') {
            open++;
        } else if (open > 0 && (c == ']' || c == ')')) {
            open--;
        } else if (open == 0 && strchr(",) \t\r\n", c) != NULL) {
            return i;
        }
    }
    return text.len;
}

/* Parses a 'string' literal, in which a backslash escapes a quote, brace or backslash. A
 * States.Format template keeps its brace escapes, because that function interprets them. */
static int parse_string(struct parser *p, bool is_format, struct asl_expression *out)
{
    char *text = tt_arena_alloc(p->arena, tt_json_path_quoted_size(p->rest));
    size_t size = 0;
    if (text == NULL) {
        return fail_full(p);
    }
    for (size_t i = 1; i < p->rest.len; i++) {
        char c = p->rest.ptr[i];
        if (c == '\'') {
            p->rest = tt_str_skip(p->rest, i + 1);
            out->constant = yyjson_mut_strn(p->doc, text, size);
            return out->constant != NULL ? TT_OK : fail_full(p);
        }
        if (c == '\\') {
            c = ++i < p->rest.len ? p->rest.ptr[i] : '\0';
            if (c == '\0' || strchr("'{}\\", c) == NULL) {
                return fail_here(p, "escape other than \\' \\{ \\} \\\\ in the string that starts");
            }
            if (is_format && (c == '{' || c == '}')) {
                text[size++] = '\\';
            }
        }
        text[size++] = c;
    }
    return fail_here(p, "unterminated string");
}

static int parse_constant(struct parser *p, struct asl_expression *out)
{
    size_t size = path_size(p->rest);
    struct tt_str text = tt_str_head(p->rest, size);
    bool is_scalar = size > 0 && strchr("{[\"", text.ptr[0]) == NULL;
    if (!is_scalar || !tt_json_path_parse_constant(p->doc, text, &out->constant)) {
        return fail_here(p,
                         "expected a path, a 'string', a number, true, false, null or a function");
    }
    p->rest = tt_str_skip(p->rest, size);
    return out->constant != NULL ? TT_OK : fail_full(p);
}

static int parse_argument(struct parser *p, unsigned depth, bool is_format,
                          const struct asl_expression **ret)
{
    struct asl_expression *out = tt_arena_alloc(p->arena, sizeof *out);
    if (out == NULL) {
        return fail_full(p);
    }
    *out = (struct asl_expression){.origin = ASL_FROM_FUNCTION, .text = p->rest};
    *ret = out;
    if (peek(p) == '\'') {
        return parse_string(p, is_format, out);
    }
    if (peek(p) == '$') {
        out->text = tt_str_head(p->rest, path_size(p->rest));
        p->rest = tt_str_skip(p->rest, out->text.len);
        return parse_path(p, out->text, out);
    }
    return tt_str_starts(p->rest, TT_STR("States.")) ? parse_call(p, depth + 1, out)
                                                     : parse_constant(p, out);
}

static int parse_arguments(struct parser *p, unsigned depth, struct asl_expression *out)
{
    const struct asl_expression *args[ASL_ARGUMENTS_MAX];
    bool is_format = asl_function_is_format(out->function);
    skip_space(p);
    while (peek(p) != ')') {
        if (out->count == ASL_ARGUMENTS_MAX) {
            return fail_here(p, "too many arguments");
        }
        int r = parse_argument(p, depth, is_format && out->count == 0, &args[out->count]);
        if (r != TT_OK) {
            return r;
        }
        if (!asl_function_takes(out->function, out->count, args[out->count]->constant)) {
            return fail_here(p, "argument of the wrong type ending");
        }
        out->count++;
        skip_space(p);
        if (peek(p) == ',') {
            p->rest = tt_str_skip(p->rest, 1);
            skip_space(p);
            if (peek(p) == ')') {
                return fail_here(p, "expected an argument");
            }
        } else if (peek(p) != ')') {
            return fail_here(p, "expected a comma or )");
        }
    }
    p->rest = tt_str_skip(p->rest, 1);
    out->args = tt_arena_alloc(p->arena, (out->count + 1) * sizeof *args);
    if (out->args == NULL) {
        return fail_full(p);
    }
    memcpy(out->args, args, out->count * sizeof *args);
    return TT_OK;
}

static int parse_call(struct parser *p, unsigned depth, struct asl_expression *out)
{
    size_t size = 0;
    while (size < p->rest.len &&
           (is_name_char(p->rest.ptr[size], false) || p->rest.ptr[size] == '.')) {
        size++;
    }
    out->origin = ASL_FROM_FUNCTION;
    out->function = asl_function_find(tt_str_head(p->rest, size));
    if (out->function == NULL) {
        return fail_here(p, "expected a path or an intrinsic function");
    }
    p->rest = tt_str_skip(p->rest, size);
    if (depth > CALL_DEPTH_MAX) {
        return fail_here(p, "function calls are nested too deeply");
    }
    if (peek(p) != '(') {
        return fail_here(p, "expected (");
    }
    p->rest = tt_str_skip(p->rest, 1);
    int r = parse_arguments(p, depth, out);
    if (r == TT_OK && !asl_function_takes_count(out->function, out->count)) {
        r = fail_here(p, "wrong number of arguments in the call ending");
    }
    return r;
}

int asl_expression_parse(struct tt_arena *arena, struct tt_str text,
                         const struct asl_expression **ret, struct tt_err *err)
{
    struct parser p = {
        .arena = arena, .doc = tt_json_new(arena), .text = text, .rest = text, .err = err};
    struct asl_expression *out = tt_arena_alloc(arena, sizeof *out);
    if (p.doc == NULL || out == NULL) {
        return fail_full(&p);
    }
    *out = (struct asl_expression){.text = text};
    *ret = out;
    if (peek(&p) == '$') {
        return parse_path(&p, text, out);
    }
    int r = parse_call(&p, 1, out);
    return r == TT_OK && p.rest.len > 0 ? fail_here(&p, "unexpected text after the expression") : r;
}

enum asl_origin asl_expression_origin(const struct asl_expression *expression)
{
    return expression->origin;
}

const struct tt_json_path *asl_expression_path(const struct asl_expression *expression)
{
    return expression->path;
}

/* ---- evaluation ---- */

yyjson_mut_val *asl_variable(struct asl_eval *e, struct tt_str name)
{
    yyjson_mut_val *val = NULL;
    for (const struct asl_scope *scope = e->scope; scope != NULL && val == NULL;
         scope = scope->outer) {
        if (!asl_spend(e, yyjson_mut_obj_size(scope->variables) / ASL_SCANNED_PER_UNIT)) {
            return NULL;
        }
        val = tt_json_member(scope->variables, name);
    }
    return val;
}

static yyjson_mut_val *root_of(struct asl_eval *e, const struct asl_expression *x)
{
    switch (x->origin) {
    case ASL_FROM_INPUT:
        return e->input;
    case ASL_FROM_CONTEXT:
        return e->context;
    case ASL_FROM_VARIABLE:
        return asl_variable(e, x->name);
    case ASL_FROM_FUNCTION:
        break;
    }
    return NULL;
}

/* Returns a value that a path matched or, for ".length()", its size. A scalar's size is null. */
static yyjson_mut_val *match_value(struct asl_eval *e, const struct asl_expression *x,
                                   yyjson_mut_val *val)
{
    if (!x->is_length) {
        return tt_json_share(e->doc, val);
    }
    return yyjson_mut_is_ctn(val) ? yyjson_mut_uint(e->doc, yyjson_mut_get_len(val))
                                  : yyjson_mut_null(e->doc);
}

/* Evaluates a path. Returns NULL without an error if a definite path matches nothing. */
static yyjson_mut_val *path_value(struct asl_eval *e, const struct asl_expression *x)
{
    yyjson_mut_val *root = root_of(e, x);
    if (root == NULL && x->origin == ASL_FROM_VARIABLE) {
        return asl_fail(e, ASL_RUNTIME, "The variable '$%.*s' is not defined", TT_STR_ARG(x->name));
    }
    struct tt_json_found found = {.count = 0};
    struct tt_err err;
    tt_err_init(&err);
    size_t left = e->budget;
    int r = tt_json_path_find(e->arena, x->path, root, &left, &found, &err);
    (void)asl_spend(e, e->budget - left);
    if (r != TT_OK) {
        return asl_fail(e, ASL_RUNTIME, "%s", tt_err_cause(&err));
    }
    if (tt_json_path_is_definite(x->path)) {
        return found.count > 0 ? asl_checked(e, match_value(e, x, found.items[0])) : NULL;
    }
    yyjson_mut_val *out = asl_checked(e, yyjson_mut_arr(e->doc));
    for (size_t i = 0; i < found.count && out != NULL; i++) {
        bool is_added = yyjson_mut_arr_append(out, match_value(e, x, found.items[i]));
        out = asl_checked(e, is_added ? out : NULL);
    }
    return out;
}

static yyjson_mut_val *not_found(struct asl_eval *e, struct tt_str text)
{
    if (asl_has_failed(e)) {
        return NULL;
    }
    struct tt_str input = asl_text_of(e->arena, e->input, SHOWN_MAX);
    return asl_fail(e, ASL_RUNTIME,
                    "The JSONPath '%.*s' specified for the field '%.*s' could not be found in the "
                    "input '%.*s'",
                    TT_STR_ARG(text), TT_STR_ARG(e->field), TT_STR_ARG(input));
}

/* Evaluates a tree. The parser limits the recursion to CALL_DEPTH_MAX. */
static yyjson_mut_val *value_of(struct asl_eval *e, const struct asl_expression *x)
{
    if (x->constant != NULL) {
        return asl_checked(e, tt_json_share(e->doc, x->constant));
    }
    if (x->function == NULL) {
        yyjson_mut_val *val = path_value(e, x);
        return val != NULL ? val : not_found(e, x->text);
    }
    yyjson_mut_val **args = tt_arena_alloc(e->arena, (x->count + 1) * sizeof *args);
    if (args == NULL) {
        return asl_checked(e, NULL);
    }
    for (size_t i = 0; i < x->count; i++) {
        args[i] = value_of(e, x->args[i]);
        if (args[i] == NULL) {
            return NULL;
        }
    }
    return asl_function_call(e, x->function, args, x->count);
}

static const struct asl_expression *parse_for(struct asl_eval *e, struct tt_str text)
{
    const struct asl_expression *x = NULL;
    struct tt_err err;
    tt_err_init(&err);
    if (!asl_spend(e, 1 + text.len / ASL_SCANNED_PER_UNIT)) {
        return NULL;
    }
    if (asl_expression_parse(e->arena, text, &x, &err) != TT_OK) {
        (void)asl_fail(e, ASL_RUNTIME, "%s", tt_err_cause(&err));
        return NULL;
    }
    return x;
}

yyjson_mut_val *asl_evaluate(struct asl_eval *e, struct tt_str text)
{
    const struct asl_expression *x = parse_for(e, text);
    return x != NULL ? value_of(e, x) : NULL;
}

yyjson_mut_val *asl_lookup(struct asl_eval *e, struct tt_str text)
{
    const struct asl_expression *x = parse_for(e, text);
    if (x == NULL) {
        return NULL;
    }
    yyjson_mut_val *val = x->function == NULL ? path_value(e, x) : value_of(e, x);
    if (e->spent != NULL) {
        *e->spent += asl_text_cost(val); /* callers parse it as a number or a timestamp */
    }
    return val;
}

/* ---- templates ---- */

bool asl_is_dynamic(struct tt_str name, struct tt_str *ret_name)
{
    bool is_dynamic = tt_str_ends(name, TT_STR(".$"));
    *ret_name = is_dynamic ? tt_str_head(name, name.len - 2) : name;
    return is_dynamic;
}

static yyjson_mut_val *interpolate_member(struct asl_eval *e, struct tt_str name,
                                          yyjson_mut_val *item)
{
    struct tt_str plain;
    if (!asl_is_dynamic(name, &plain)) {
        return asl_interpolate(e, item);
    }
    e->field = name;
    if (!yyjson_mut_is_str(item)) {
        return asl_fail(e, ASL_RUNTIME, "The value for the field '%.*s' must be a string",
                        TT_STR_ARG(name));
    }
    return asl_evaluate(e, tt_json_mut_str_of(item));
}

/* The recursion is bounded by the depth of the definition. */
yyjson_mut_val *asl_interpolate(struct asl_eval *e, yyjson_mut_val *template)
{
    size_t i, count;
    yyjson_mut_val *key, *item;
    if (e->is_jsonata) {
        return asl_jsonata_interpolate(e, template);
    }
    if (!unsafe_yyjson_is_ctn(template)) {
        return asl_checked(e, tt_json_share(e->doc, template));
    }
    bool is_list = yyjson_mut_is_arr(template);
    yyjson_mut_val *out = asl_checked(e, is_list ? yyjson_mut_arr(e->doc) : yyjson_mut_obj(e->doc));
    yyjson_mut_arr_foreach(template, i, count, item)
    {
        yyjson_mut_val *val = out != NULL ? asl_interpolate(e, item) : NULL;
        if (val == NULL || !yyjson_mut_arr_append(out, val)) {
            return asl_checked(e, NULL);
        }
    }
    yyjson_mut_obj_foreach(template, i, count, key, item)
    {
        struct tt_str name;
        yyjson_mut_val *val =
            out != NULL ? interpolate_member(e, tt_json_mut_str_of(key), item) : NULL;
        (void)asl_is_dynamic(tt_json_mut_str_of(key), &name);
        if (val == NULL ||
            !yyjson_mut_obj_add(out, yyjson_mut_strn(e->doc, name.ptr, name.len), val)) {
            return asl_checked(e, NULL);
        }
    }
    return out;
}
