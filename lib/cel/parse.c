/* A recursive descent parser for this grammar:
 *   expr    := binary ('?' binary ':' expr)?
 *   binary  := unary (operator binary)*         (by precedence, left-associative)
 *   unary   := ('!' | '-')* member
 *   member  := primary ('.' name | '.' name '(' ... ')' | '[' expr ']')*
 *   primary := literal | name | name '(' ... ')' | '(' expr ')' | '[' ... ']' | '{' ... '}'
 * Names are resolved during parsing: variables to slots, and functions to table entries.
 * Failure modes: an unknown name is rejected with an error that names it. */
#include <stdio.h>

#include "lib/cel/library.h"
#include "lib/cel/token.h"

enum { TEXT_SIZE_MAX = 64 << 10, ARGUMENTS_MAX = 16 };

/* The variable of a comprehension that is being parsed. */
struct scope {
    const struct scope *outer; /* NULL: the outermost loop */
    struct tt_str name;        /* shadows outer and declared variables */
    size_t slot;
};
struct parser {
    struct cel_reader reader;         /* positioned after `token` */
    struct cel_token token;           /* lookahead token */
    struct tt_arena *arena;           /* holds the nodes */
    const struct tt_cel_names *names; /* declared variables */
    const struct scope *scope;        /* NULL: outside any loop */
    size_t loops;                     /* number of loop variables in scope */
    bool has_library;                 /* the functions of library.h are available */
    size_t slot_count;                /* maximum number of slots in use at once */
    unsigned depth;                   /* recursion depth */
    struct tt_err *err;               /* may be NULL */
};

static int read_expr(struct parser *p, struct cel_node **ret);
static int read_field_name(struct parser *p, struct tt_str name, struct tt_str *ret_field);

/* Reports an error with its position in Kubernetes' format: "ERROR: <input>:1:4: ...". */
static int fail_as(struct parser *p, int code, size_t at, const char *reason, struct tt_str what)
{
    size_t line = 1, column = 1;
    for (size_t i = 0; i < at && i < p->reader.text.len; i++) {
        bool is_end = p->reader.text.ptr[i] == '\n';
        line += is_end ? 1 : 0;
        column = is_end ? 1 : column + 1;
    }
    what = tt_str_head(what, 64);
    return TT_FAIL(p->err, code, "ERROR: <input>:%zu:%zu: %s%s%.*s%s", line, column, reason,
                   what.len > 0 ? " '" : "", TT_STR_ARG(what), what.len > 0 ? "'" : "");
}

static int fail_at(struct parser *p, size_t at, const char *reason, struct tt_str what)
{
    return fail_as(p, TT_EINVALID, at, reason, what);
}

static int fail(struct parser *p, const char *reason, struct tt_str what)
{
    return fail_at(p, p->token.at, reason, what);
}

static int unexpected(struct parser *p)
{
    bool is_end = p->token.kind == CEL_TOKEN_END;
    return fail(p, is_end ? "Syntax error: unexpected end" : "Syntax error: unexpected input",
                is_end ? TT_STR("") : p->token.text);
}

static int next(struct parser *p)
{
    int r = cel_token_read(&p->reader, &p->token);
    return r ? fail(p, p->reader.reason, TT_STR("")) : TT_OK;
}

static bool is_punct(const struct parser *p, const char *punct)
{
    return p->token.kind == CEL_TOKEN_PUNCT && tt_str_eq_c(p->token.text, punct);
}

static int expect(struct parser *p, const char *punct)
{
    return is_punct(p, punct) ? next(p) : unexpected(p);
}

/* ---- nodes ---- */

static int node_new(struct parser *p, enum cel_op op, struct cel_node **ret)
{
    *ret = tt_arena_alloc(p->arena, sizeof **ret);
    if (*ret == NULL) {
        return TT_FAIL(p->err, TT_ETOOLARGE, "ERROR: <input>:1:1: the expression is too large");
    }
    **ret = (struct cel_node){.op = op, .depth = 1};
    return TT_OK;
}

static int add(struct parser *p, struct cel_node *parent, struct cel_node *child)
{
    TT_ASSERT(parent != NULL && child != NULL);
    if (parent->last != NULL) {
        parent->last->next = child;
    } else {
        parent->first = child;
    }
    parent->last = child;
    parent->count++;
    parent->depth = child->depth >= parent->depth ? child->depth + 1 : parent->depth;
    return parent->depth <= CEL_DEPTH_MAX
               ? TT_OK
               : fail(p, "expression recursion limit exceeded", TT_STR(""));
}

/* Replaces *node with a new node whose first child is the old one. */
static int wrap(struct parser *p, enum cel_op op, struct cel_node **node)
{
    struct cel_node *child = *node;
    int r = node_new(p, op, node);
    return r ? r : add(p, *node, child);
}

/* Parses an expression and appends it to the children of `parent`. */
static int read_child(struct parser *p, struct cel_node *parent)
{
    struct cel_node *child = NULL;
    if (is_punct(p, "?") && (parent->op == CEL_LIST || parent->op == CEL_MAP)) {
        return fail_as(p, TT_ENOTFOUND, p->token.at, "optional entries are not supported",
                       TT_STR(""));
    }
    int r = read_expr(p, &child);
    return r ? r : add(p, parent, child);
}

/* Parses comma-separated expressions and the closing token `end`. A trailing comma is allowed. */
static int read_children(struct parser *p, struct cel_node *parent, const char *end)
{
    int r = TT_OK;
    bool has_more = !is_punct(p, end);
    while (r == TT_OK && has_more) {
        r = read_child(p, parent);
        has_more = r == TT_OK && is_punct(p, ",");
        r = has_more ? next(p) : r;
        has_more = has_more && !is_punct(p, end);
    }
    return r ? r : expect(p, end);
}

/* ---- names ---- */

static bool find_variable(const struct parser *p, struct tt_str name, size_t *ret_slot)
{
    for (const struct scope *scope = p->scope; scope != NULL; scope = scope->outer) {
        if (tt_str_eq(scope->name, name)) {
            *ret_slot = scope->slot;
            return true;
        }
    }
    for (size_t i = 0; i < p->names->count; i++) {
        if (tt_str_eq(p->names->items[i], name)) {
            *ret_slot = i;
            return true;
        }
    }
    return false;
}

/* Reports whether `name` is a type name, as in type(x) == string. */
static bool is_type_name(struct tt_str name)
{
    for (int type = TT_CEL_NULL; type <= TT_CEL_TYPE; type++) {
        if (tt_str_eq_c(name, cel_type_name((enum tt_cel_type)type))) {
            return true;
        }
    }
    return false;
}

static int unknown(struct parser *p, size_t at, struct tt_str name)
{
    char text[128];
    (void)snprintf(text, sizeof text, "undeclared reference to '%.*s' (in container '')",
                   TT_STR_ARG(tt_str_head(name, 64)));
    return fail_as(p, cel_is_unsupported(name) ? TT_ENOTFOUND : TT_EINVALID, at, text, TT_STR(""));
}

/* Resolves the function of `call`, whose arguments have already been parsed. */
static int resolve(struct parser *p, size_t at, struct tt_str name, bool is_method,
                   struct cel_node *call)
{
    bool is_known = false;
    if (call->count > ARGUMENTS_MAX) {
        return fail_at(p, at, "too many arguments", TT_STR(""));
    }
    call->function = cel_function(name, is_method, call->count, &is_known);
    if (!is_known) {
        return unknown(p, at, name);
    }
    if (call->function == NULL) {
        return fail_at(p, at, "found no matching overload for", name);
    }
    return call->function->call != NULL
               ? TT_OK
               : fail_as(p, TT_ENOTFOUND, at, "this overload is not supported:", name);
}

/* Resolves `call` to a library function, after its arguments have been parsed. */
static int resolve_in_library(struct parser *p, size_t at,
                              const struct cel_library_function *function, struct cel_node *call)
{
    char text[128];
    call->library_function = function;
    call->op = function->call != NULL               ? CEL_LIBRARY_CALL
               : strcmp(function->name, "try") == 0 ? CEL_TRY
                                                    : CEL_CAN;
    if (cel_library_accepts(function, call->count)) {
        return TT_OK;
    }
    (void)snprintf(text, sizeof text, "wrong number of arguments: use %s(%s)", function->name,
                   function->usage);
    return fail_at(p, at, text, TT_STR(""));
}

/* ---- macros ---- */

static int read_has(struct parser *p, struct cel_node **ret)
{
    size_t at = p->token.at;
    int r = next(p);
    r = r ? r : read_expr(p, ret);
    if (r == TT_OK && (*ret)->op != CEL_SELECT) {
        return fail_at(p, at, "invalid argument to has() macro", TT_STR(""));
    }
    if (r == TT_OK) {
        (*ret)->op = CEL_HAS;
    }
    return r ? r : expect(p, ")");
}

struct macro {
    const char *name; /* static */
    enum cel_op op;
    size_t variables_min, variables_max; /* 1 or 2 */
    bool allows_predicate;               /* an optional filter precedes the last argument */
};

static const struct macro *find_loop(struct tt_str name)
{
    static const struct macro loops[] = {
        {"all", CEL_ALL, 1, 2, false},
        {"exists", CEL_EXISTS, 1, 2, false},
        {"exists_one", CEL_EXISTS_ONE, 1, 2, false},
        {"existsOne", CEL_EXISTS_ONE, 1, 2, false},
        {"filter", CEL_FILTER, 1, 1, false},
        {"optMap", CEL_OPT_MAP, 1, 1, false},
        {"optFlatMap", CEL_OPT_FLAT_MAP, 1, 1, false},
        {"map", CEL_MAPPED, 1, 1, true},
        {"transformList", CEL_MAPPED, 2, 2, true},
        {"transformMap", CEL_TRANSFORM_MAP, 2, 2, true},
        {"transformMapEntry", CEL_TRANSFORM_MAP_ENTRY, 2, 2, true},
    };
    for (size_t i = 0; i < sizeof loops / sizeof loops[0]; i++) {
        if (tt_str_eq_c(name, loops[i].name)) {
            return &loops[i];
        }
    }
    return NULL;
}

/* Reports whether the next tokens are a name and a comma. */
static bool is_at_variable(const struct parser *p)
{
    struct cel_reader ahead = p->reader;
    struct cel_token token;
    return p->token.kind == CEL_TOKEN_NAME && cel_token_read(&ahead, &token) == TT_OK &&
           token.kind == CEL_TOKEN_PUNCT && tt_str_eq_c(token.text, ",");
}

/* Parses the variables of a comprehension into `scopes`, and stores their number in *ret_count. */
static int read_variables(struct parser *p, const struct macro *macro, struct scope scopes[2],
                          size_t *ret_count)
{
    size_t count = 0;
    while (count < macro->variables_min || (count < macro->variables_max && is_at_variable(p))) {
        if (p->token.kind != CEL_TOKEN_NAME) {
            return fail(p, "argument must be a simple name", TT_STR(""));
        }
        if (count > 0 && tt_str_eq(scopes[0].name, p->token.text)) {
            return fail(p, "duplicate variable name:", p->token.text);
        }
        scopes[count] = (struct scope){.outer = count > 0 ? &scopes[0] : p->scope,
                                       .name = p->token.text,
                                       .slot = p->names->count + p->loops + count};
        count++;
        int r = next(p);
        r = r ? r : expect(p, ",");
        if (r) {
            return r;
        }
    }
    *ret_count = count;
    return TT_OK;
}

/* Parses the rest of `of.all(NAME, ...)`. *node is `of`, and the current token is NAME. */
static int read_loop(struct parser *p, const struct macro *macro, struct cel_node **node)
{
    size_t at = p->token.at, count = 1;
    struct scope scopes[2] = {0};
    int r = read_variables(p, macro, scopes, &count);
    r = r ? r : wrap(p, macro->op, node);
    if (r) {
        return r;
    }
    (*node)->slot = scopes[0].slot;
    (*node)->has_two_variables = count == 2;
    p->scope = &scopes[count - 1];
    p->loops += count;
    p->slot_count = p->scope->slot >= p->slot_count ? p->scope->slot + 1 : p->slot_count;
    r = read_children(p, *node, ")");
    p->loops -= count;
    p->scope = scopes[0].outer;
    if (r == TT_OK && (*node)->count != 2 && !(macro->allows_predicate && (*node)->count == 3)) {
        return fail_at(p, at, "found no matching overload for this macro", TT_STR(""));
    }
    return r;
}

/* ---- primary ---- */

static int read_literal(struct parser *p, struct tt_cel_value value, struct cel_node **ret)
{
    int r = node_new(p, CEL_LITERAL, ret);
    if (r == TT_OK) {
        (*ret)->literal = value;
    }
    return r ? r : next(p);
}

static int read_int(struct parser *p, bool is_negative, struct cel_node **ret)
{
    uint64_t number = p->token.number;
    if (number > (uint64_t)INT64_MAX + (is_negative ? 1 : 0)) {
        return fail(p, "invalid int literal", TT_STR(""));
    }
    int64_t value = is_negative ? (int64_t)(0 - number) : (int64_t)number;
    return read_literal(p, cel_int(value), ret);
}

static int read_map(struct parser *p, struct cel_node *map)
{
    int r = TT_OK;
    bool has_more = !is_punct(p, "}");
    while (r == TT_OK && has_more) {
        r = read_child(p, map);
        r = r ? r : expect(p, ":");
        r = r ? r : read_child(p, map);
        has_more = r == TT_OK && is_punct(p, ",");
        r = has_more ? next(p) : r;
        has_more = has_more && !is_punct(p, "}");
    }
    return r ? r : expect(p, "}");
}

/* Parses the next part of a qualified name such as optional.of. The prefix has been consumed, and
 * the current token is '.'. */
static int read_prefixed(struct parser *p, struct tt_str prefix, struct tt_str *ret_name)
{
    int r = next(p);
    const char *name = tt_arena_printf(p->arena, "%.*s.%.*s", TT_STR_ARG(prefix),
                                       TT_STR_ARG(tt_str_head(p->token.text, 64)));
    *ret_name = tt_str_c(name ? name : "");
    return r ? r : next(p);
}

/* Parses a function call whose name has been consumed. */
static int read_call(struct parser *p, struct tt_str name, size_t at, struct cel_node **ret)
{
    if (tt_str_eq_c(name, "has")) {
        return read_has(p, ret);
    }
    int r = next(p);
    r = r ? r : node_new(p, CEL_CALL, ret);
    r = r ? r : read_children(p, *ret, ")");
    const struct cel_library_function *function = p->has_library ? cel_library_find(name) : NULL;
    if (r == TT_OK && function != NULL) {
        return resolve_in_library(p, at, function, *ret);
    }
    return r ? r : resolve(p, at, name, false, *ret);
}

/* Resolves a consumed name as a variable or a type name. */
static int read_plain_name(struct parser *p, struct tt_str name, size_t at, struct cel_node **ret)
{
    size_t slot = 0;
    bool is_variable = find_variable(p, name, &slot);
    if (!is_variable && !is_type_name(name)) {
        return unknown(p, at, name);
    }
    int r = node_new(p, is_variable ? CEL_NAME : CEL_LITERAL, ret);
    if (r == TT_OK) {
        (*ret)->slot = slot;
        (*ret)->literal = (struct tt_cel_value){.type = TT_CEL_TYPE, .text = name};
    }
    return r;
}

static int read_field(struct parser *p, struct cel_node *object)
{
    struct cel_node *key = NULL;
    struct tt_str field;
    int r =
        p->token.kind == CEL_TOKEN_NAME ? read_field_name(p, p->token.text, &field) : unexpected(p);
    r = r ? r : read_literal(p, tt_cel_text(field), &key);
    r = r ? r : add(p, object, key);
    r = r ? r : expect(p, ":");
    return r ? r : read_child(p, object);
}

/* Parses `Object.a.b{field: value}` or `JSONPatch{...}`, whose first name has been consumed. The
 * result is a map whose `text` is the type's name. */
static int read_object(struct parser *p, struct tt_str name, struct cel_node **ret)
{
    int r = TT_OK;
    while (r == TT_OK && is_punct(p, ".")) {
        r = read_prefixed(p, name, &name);
    }
    r = r ? r : expect(p, "{");
    r = r ? r : node_new(p, CEL_MAP, ret);
    bool has_more = r == TT_OK && !is_punct(p, "}");
    while (r == TT_OK && has_more) {
        r = read_field(p, *ret);
        has_more = r == TT_OK && is_punct(p, ",");
        r = has_more ? next(p) : r;
        has_more = has_more && !is_punct(p, "}");
    }
    if (r == TT_OK) {
        (*ret)->literal.text = name;
    }
    return r ? r : expect(p, "}");
}

static bool is_one_of(struct tt_str name, const char *a, const char *b)
{
    return tt_str_eq_c(name, a) || tt_str_eq_c(name, b);
}

static int read_name(struct parser *p, struct cel_node **ret)
{
    struct tt_str name = p->token.text;
    size_t at = p->token.at, slot;
    if (tt_str_eq_c(name, "true") || tt_str_eq_c(name, "false")) {
        return read_literal(p, cel_bool(name.len == 4), ret);
    }
    if (tt_str_eq_c(name, "null")) {
        return read_literal(p, tt_cel_json(NULL), ret);
    }
    int r = next(p);
    bool is_free = r == TT_OK && !find_variable(p, name, &slot);
    if (is_free && is_one_of(name, "Object", "JSONPatch")) {
        return read_object(p, name, ret);
    }
    bool has_prefix = is_free && is_one_of(name, "optional", "jsonpatch") && is_punct(p, ".");
    r = has_prefix ? read_prefixed(p, name, &name) : r;
    return r                  ? r
           : is_punct(p, "(") ? read_call(p, name, at, ret)
                              : read_plain_name(p, name, at, ret);
}

static int read_brackets(struct parser *p, struct cel_node **ret)
{
    bool is_list = is_punct(p, "["), is_map = is_punct(p, "{");
    if (!is_list && !is_map && !is_punct(p, "(")) {
        return unexpected(p);
    }
    int r = next(p);
    if (is_list || is_map) {
        r = r ? r : node_new(p, is_list ? CEL_LIST : CEL_MAP, ret);
        return r ? r : is_list ? read_children(p, *ret, "]") : read_map(p, *ret);
    }
    r = r ? r : read_expr(p, ret);
    return r ? r : expect(p, ")");
}

static int read_primary(struct parser *p, struct cel_node **ret)
{
    struct tt_cel_value value = {.text = p->token.text};
    switch (p->token.kind) {
    case CEL_TOKEN_NAME:
        return read_name(p, ret);
    case CEL_TOKEN_INT:
        return read_int(p, false, ret);
    case CEL_TOKEN_UINT:
        value = (struct tt_cel_value){.type = TT_CEL_UINT, .u = p->token.number};
        return read_literal(p, value, ret);
    case CEL_TOKEN_DOUBLE:
        value = (struct tt_cel_value){.type = TT_CEL_DOUBLE, .d = p->token.real};
        return read_literal(p, value, ret);
    case CEL_TOKEN_STRING:
        value.type = TT_CEL_STRING;
        return read_literal(p, value, ret);
    case CEL_TOKEN_BYTES:
        value.type = TT_CEL_BYTES;
        return read_literal(p, value, ret);
    case CEL_TOKEN_PUNCT:
        return read_brackets(p, ret);
    case CEL_TOKEN_END:
        break;
    }
    return unexpected(p);
}

/* ---- member ---- */

static int read_method(struct parser *p, struct tt_str name, size_t at, struct cel_node **node)
{
    const struct macro *loop = find_loop(name);
    int r = next(p);
    if (r == TT_OK && loop != NULL) {
        return read_loop(p, loop, node);
    }
    /* Reject early: its arguments may bind variables. */
    if (r == TT_OK && cel_is_unsupported(name)) {
        return unknown(p, at, name);
    }
    r = r ? r : wrap(p, CEL_CALL, node);
    r = r ? r : read_children(p, *node, ")");
    return r ? r : resolve(p, at, name, true, *node);
}

/* Returns the reserved word in an escaped name "__word__", or "" if `name` is not one. */
static struct tt_str reserved_word(struct tt_str name)
{
    static const char *const words[] = {
        "true",     "false",   "null",      "in",       "as",  "break",  "const",
        "continue", "else",    "for",       "function", "if",  "import", "let",
        "loop",     "package", "namespace", "return",   "var", "void",   "while"};
    struct tt_str word =
        name.len > 4 ? tt_str_head(tt_str_skip(name, 2), name.len - 4) : TT_STR("");
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (tt_str_eq_c(word, words[i]) && tt_str_starts(name, TT_STR("__")) &&
            tt_str_ends(name, TT_STR("__"))) {
            return word;
        }
    }
    return TT_STR("");
}

/* Decodes the escapes that Kubernetes uses for field names that are not CEL identifiers. */
static int read_field_name(struct parser *p, struct tt_str name, struct tt_str *ret_field)
{
    static const struct {
        const char *text; /* escape sequence */
        const char *as;   /* replacement */
    } escapes[] = {
        {"__underscores__", "__"}, {"__dot__", "."}, {"__dash__", "-"}, {"__slash__", "/"}};
    struct tt_str word = reserved_word(name);
    TT_AUTO_BUF struct tt_buf field;
    tt_buf_init(&field, TEXT_SIZE_MAX);
    *ret_field = word.len > 0 ? word : name;
    if (word.len > 0 || tt_str_find_str(name, TT_STR("__")) < 0) {
        return TT_OK;
    }
    while (name.len > 0) {
        size_t i = 0, count = sizeof escapes / sizeof escapes[0];
        while (i < count && !tt_str_starts(name, tt_str_c(escapes[i].text))) {
            i++;
        }
        tt_buf_str(&field, i < count ? tt_str_c(escapes[i].as) : tt_str_head(name, 1));
        name = tt_str_skip(name, i < count ? strlen(escapes[i].text) : 1);
    }
    const char *copy = tt_arena_strndup(p->arena, field.ptr, field.len);
    *ret_field = tt_str(copy, field.len);
    return copy != NULL
               ? TT_OK
               : TT_FAIL(p->err, TT_ETOOLARGE, "ERROR: <input>:1:1: the expression is too large");
}

/* Parses a field selection or method call after the '.'. */
static int read_select(struct parser *p, struct cel_node **node)
{
    bool is_optional = is_punct(p, "?");
    int r = is_optional ? next(p) : TT_OK;
    struct tt_str name = p->token.text;
    size_t at = p->token.at;
    if (r == TT_OK && p->token.kind != CEL_TOKEN_NAME) {
        return unexpected(p);
    }
    r = r ? r : next(p);
    if (r == TT_OK && !is_optional && is_punct(p, "(")) {
        return read_method(p, name, at, node);
    }
    r = r ? r : read_field_name(p, name, &name);
    r = r ? r : wrap(p, is_optional ? CEL_OPT_SELECT : CEL_SELECT, node);
    if (r == TT_OK) {
        (*node)->literal = tt_cel_text(name);
    }
    return r;
}

/* Parses an index after the '['. */
static int read_index(struct parser *p, struct cel_node **node)
{
    bool is_optional = is_punct(p, "?");
    int r = is_optional ? next(p) : TT_OK;
    r = r ? r : wrap(p, is_optional ? CEL_OPT_INDEX : CEL_INDEX, node);
    r = r ? r : read_child(p, *node);
    return r ? r : expect(p, "]");
}

static int read_member(struct parser *p, struct cel_node **ret)
{
    int r = read_primary(p, ret);
    while (r == TT_OK && (is_punct(p, ".") || is_punct(p, "["))) {
        bool is_select = is_punct(p, ".");
        r = next(p);
        r = r ? r : is_select ? read_select(p, ret) : read_index(p, ret);
    }
    return r;
}

/* ---- operators ---- */

static int read_unary(struct parser *p, struct cel_node **ret)
{
    bool is_not = is_punct(p, "!");
    if (!is_not && !is_punct(p, "-")) {
        return read_member(p, ret);
    }
    if (++p->depth > CEL_DEPTH_MAX) {
        return fail(p, "expression recursion limit exceeded", TT_STR(""));
    }
    int r = next(p);
    if (r == TT_OK && !is_not && p->token.kind == CEL_TOKEN_INT) {
        r = read_int(p, true, ret); /* INT64_MIN has no positive counterpart */
    } else {
        r = r ? r : read_unary(p, ret);
        r = r ? r : wrap(p, is_not ? CEL_NOT : CEL_NEGATE, ret);
    }
    p->depth--;
    return r;
}

struct infix {
    const char *text; /* static */
    enum cel_op op;
    unsigned level; /* precedence; higher binds tighter */
};

static const struct infix *find_operator(const struct parser *p, unsigned level)
{
    static const struct infix operators[] = {
        {"||", CEL_OR, 1},        {"&&", CEL_AND, 2},           {"==", CEL_EQUAL, 3},
        {"!=", CEL_NOT_EQUAL, 3}, {"<", CEL_LESS, 3},           {"<=", CEL_LESS_EQUAL, 3},
        {">", CEL_GREATER, 3},    {">=", CEL_GREATER_EQUAL, 3}, {"in", CEL_IN, 3},
        {"+", CEL_ADD, 4},        {"-", CEL_SUBTRACT, 4},       {"*", CEL_MULTIPLY, 5},
        {"/", CEL_DIVIDE, 5},     {"%", CEL_MODULO, 5}};
    bool is_word = p->token.kind == CEL_TOKEN_NAME;
    if (!is_word && p->token.kind != CEL_TOKEN_PUNCT) {
        return NULL;
    }
    for (size_t i = 0; i < sizeof operators / sizeof operators[0]; i++) {
        if (operators[i].level >= level && tt_str_eq_c(p->token.text, operators[i].text)) {
            return &operators[i];
        }
    }
    return NULL;
}

static int read_binary(struct parser *p, unsigned level, struct cel_node **ret)
{
    const struct infix *found;
    int r = read_unary(p, ret);
    while (r == TT_OK && (found = find_operator(p, level)) != NULL) {
        struct cel_node *right = NULL;
        r = next(p);
        r = r ? r : wrap(p, found->op, ret);
        r = r ? r : read_binary(p, found->level + 1, &right);
        r = r ? r : add(p, *ret, right);
    }
    return r;
}

static int read_expr(struct parser *p, struct cel_node **ret)
{
    if (++p->depth > CEL_DEPTH_MAX) {
        return fail(p, "expression recursion limit exceeded", TT_STR(""));
    }
    int r = read_binary(p, 1, ret);
    if (r == TT_OK && is_punct(p, "?")) {
        struct cel_node *right = NULL;
        r = next(p);
        r = r ? r : wrap(p, CEL_IF, ret);
        r = r ? r : read_binary(p, 1, &right);
        r = r ? r : add(p, *ret, right);
        r = r ? r : expect(p, ":");
        r = r ? r : read_child(p, *ret);
    }
    p->depth--;
    return r;
}

static int compile(struct tt_arena *arena, struct tt_str text, const struct tt_cel_names *names,
                   bool has_library, struct tt_cel **ret_cel, struct tt_err *err)
{
    struct parser p = {.reader = {.arena = arena, .text = text},
                       .arena = arena,
                       .names = names,
                       .slot_count = names->count,
                       .has_library = has_library,
                       .err = err};
    struct tt_cel *cel = tt_arena_alloc(arena, sizeof *cel);
    struct cel_node *root = NULL;
    if (text.len > TEXT_SIZE_MAX || cel == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "ERROR: <input>:1:1: the expression is too large");
    }
    int r = next(&p);
    r = r ? r : read_expr(&p, &root);
    if (r == TT_OK && p.token.kind != CEL_TOKEN_END) {
        return unexpected(&p);
    }
    *cel =
        (struct tt_cel){.root = root, .slot_count = p.slot_count, .declared_count = names->count};
    *ret_cel = cel;
    return r;
}

int tt_cel_compile(struct tt_arena *arena, struct tt_str text, const struct tt_cel_names *names,
                   struct tt_cel **ret_cel, struct tt_err *err)
{
    return compile(arena, text, names, false, ret_cel, err);
}

int tt_cel_compile_with_library(struct tt_arena *arena, struct tt_str text,
                                const struct tt_cel_names *names, struct tt_cel **ret_cel,
                                struct tt_err *err)
{
    return compile(arena, text, names, true, ret_cel, err);
}

bool tt_cel_may_be(const struct tt_cel *cel, enum tt_cel_type type)
{
    const struct cel_node *root = cel->root;
    bool is_boolean = (root->op >= CEL_EQUAL && root->op <= CEL_IN) || root->op == CEL_NOT ||
                      root->op == CEL_AND || root->op == CEL_OR || root->op == CEL_HAS ||
                      (root->op >= CEL_ALL && root->op <= CEL_EXISTS_ONE);
    if (is_boolean) {
        return type == TT_CEL_BOOL;
    }
    if (root->op == CEL_CALL && root->function->has_fixed_type) {
        return root->function->returns == type;
    }
    return root->op != CEL_LITERAL || root->literal.type == type;
}
