/* A recursive descent parser for this grammar:
 *   expr    := binary ('?' binary ':' expr)?
 *   binary  := unary (operator binary)*         (by precedence, left-associative)
 *   unary   := ('!' | '-')* member
 *   member  := primary ('.' name | '.' name '(' ... ')' | '[' expr ']')*
 *   primary := literal | name | name '(' ... ')' | '(' expr ')' | '[' ... ']' | '{' ... '}'
 * Names are resolved during parsing: variables to slots, and functions to table entries.
 * Failure modes: an unknown name is rejected with an error that names it. */
#include "lib/cel/parser.h"

static int read_expr(struct parser *p, struct cel_node **ret);

static int fail(struct parser *p, const char *reason, struct tt_str what)
{
    return parser_fail_at(p, p->token.at, reason, what);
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
        return parser_too_large(p);
    }
    **ret = (struct cel_node){.op = op, .depth = 1, .at = (uint32_t)p->token.at};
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
    int r = read_expr(p, &child);
    return r ? r : add(p, parent, child);
}

/* Parses an item of a list, or the value of an entry or a field. */
static int read_value(struct parser *p, struct cel_node *parent, bool is_optional)
{
    struct cel_node *child = NULL;
    int r = read_expr(p, &child);
    r = r || !is_optional ? r : wrap(p, CEL_OPT_ENTRY, &child);
    return r ? r : add(p, parent, child);
}

/* Parses comma-separated expressions and the closing token `end`. A trailing comma is allowed. */
static int read_children(struct parser *p, struct cel_node *parent, const char *end)
{
    int r = TT_OK;
    bool has_more = !is_punct(p, end);
    while (r == TT_OK && has_more) {
        bool is_optional = parent->op == CEL_LIST && is_punct(p, "?");
        r = is_optional ? next(p) : TT_OK;
        r = r ? r : read_value(p, parent, is_optional);
        has_more = r == TT_OK && is_punct(p, ",");
        r = has_more ? next(p) : r;
        has_more = has_more && !is_punct(p, end);
    }
    return r ? r : expect(p, end);
}

/* ---- macros ---- */

static int read_has(struct parser *p, struct cel_node **ret)
{
    size_t at = p->token.at;
    int r = next(p);
    r = r ? r : read_expr(p, ret);
    if (r == TT_OK && (*ret)->op != CEL_SELECT) {
        return parser_fail_at(p, at, "invalid argument to has() macro", TT_STR(""));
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
        {"sortBy", CEL_SORT_BY, 1, 1, false},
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
        return parser_fail_at(p, at, "found no matching overload for this macro", TT_STR(""));
    }
    return r;
}

/* Parses the arguments of cel.bind(NAME, value, result). The current token is '('. */
static int read_bind(struct parser *p, struct cel_node **ret)
{
    static const struct macro macro = {"bind", CEL_BIND, 1, 1, false};
    struct scope scopes[2] = {0};
    size_t count;
    int r = next(p);
    r = r ? r : read_variables(p, &macro, scopes, &count);
    r = r ? r : read_expr(p, ret);
    r = r ? r : expect(p, ",");
    r = r ? r : wrap(p, CEL_BIND, ret);
    if (r) {
        return r;
    }
    (*ret)->slot = scopes[0].slot;
    p->scope = &scopes[0];
    p->loops++;
    p->slot_count = p->scope->slot >= p->slot_count ? p->scope->slot + 1 : p->slot_count;
    r = read_child(p, *ret);
    p->loops--;
    p->scope = scopes[0].outer;
    return r ? r : expect(p, ")");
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

/* Parses the name of a field in `Object{name: value}` as a string literal. */
static int read_field(struct parser *p, struct cel_node *object)
{
    struct cel_node *key = NULL;
    struct tt_str field;
    int r = parser_field_name(p, &p->token, &field);
    r = r ? r : read_literal(p, tt_cel_text(field), &key);
    return r ? r : add(p, object, key);
}

/* Parses the entries of a map or the fields of an object, and the closing brace. */
static int read_map(struct parser *p, struct cel_node *map)
{
    int r = TT_OK;
    bool has_more = !is_punct(p, "}");
    while (r == TT_OK && has_more) {
        bool is_optional = is_punct(p, "?");
        r = is_optional ? next(p) : TT_OK;
        r = r ? r : map->literal.text.len > 0 ? read_field(p, map) : read_child(p, map);
        r = r ? r : expect(p, ":");
        r = r ? r : read_value(p, map, is_optional);
        has_more = r == TT_OK && is_punct(p, ",");
        r = has_more ? next(p) : r;
        has_more = has_more && !is_punct(p, "}");
    }
    return r ? r : expect(p, "}");
}

/* Replaces a list of literals with one literal, which is not rebuilt on each evaluation. */
static int fold_list(struct parser *p, struct cel_node *list)
{
    size_t count = 0;
    for (const struct cel_node *item = list->first; item != NULL; item = item->next) {
        if (item->op != CEL_LITERAL) {
            return TT_OK;
        }
    }
    struct tt_cel_value *items = tt_arena_alloc(p->arena, (list->count + 1) * sizeof *items);
    if (items == NULL) {
        return parser_too_large(p);
    }
    for (const struct cel_node *item = list->first; item != NULL; item = item->next) {
        items[count++] = item->literal;
    }
    list->op = CEL_LITERAL;
    list->literal = (struct tt_cel_value){.type = TT_CEL_LIST, .items = items, .count = count};
    return TT_OK;
}

/* Parses the next part of a qualified name such as optional.of. The prefix has been consumed, and
 * the current token is '.'. */
static int read_prefixed(struct parser *p, struct tt_str prefix, struct tt_str *ret_name)
{
    int r = next(p);
    const char *name = tt_arena_printf(p->arena, "%.*s.%.*s", TT_STR_ARG(prefix),
                                       TT_STR_ARG(tt_str_head(p->token.text, 64)));
    *ret_name = tt_str_c(name);
    return r                                 ? r
           : name == NULL                    ? parser_too_large(p)
           : p->token.kind != CEL_TOKEN_NAME ? unexpected(p)
                                             : next(p);
}

/* Parses a function call whose name has been consumed. */
static int read_call(struct parser *p, struct tt_str name, size_t at, struct cel_node **ret)
{
    if (tt_str_eq_c(name, "has")) {
        return read_has(p, ret);
    }
    if (tt_str_eq_c(name, "cel.bind")) {
        return read_bind(p, ret);
    }
    int r = next(p);
    r = r ? r : node_new(p, CEL_CALL, ret);
    r = r ? r : read_children(p, *ret, ")");
    const struct cel_library_function *function = p->has_library ? cel_library_find(name) : NULL;
    if (r == TT_OK && function != NULL) {
        return parser_resolve_in_library(p, at, function, *ret);
    }
    return r ? r : parser_resolve(p, at, name, false, *ret);
}

/* Resolves a consumed name as a variable or a type name. */
static int read_plain_name(struct parser *p, struct tt_str name, size_t at, struct cel_node **ret)
{
    size_t slot = 0;
    bool is_variable = parser_find_variable(p, name, &slot);
    if (!is_variable && !parser_is_type_name(name)) {
        return parser_undeclared(p, at, name);
    }
    int r = node_new(p, is_variable ? CEL_NAME : CEL_LITERAL, ret);
    if (r == TT_OK) {
        p->used |= is_variable && slot < p->names->count && slot < 32 ? 1u << slot : 0;
        (*ret)->slot = slot;
        (*ret)->literal = (struct tt_cel_value){.type = TT_CEL_TYPE, .text = name};
    }
    return r;
}

/* Parses the fields of `Object.a.b{field: value}` or `JSONPatch{...}`. The result is a map whose
 * `text` is the name of the type. */
static int read_object(struct parser *p, struct tt_str name, size_t at, struct cel_node **ret)
{
    if (!tt_str_eq_c(name, "JSONPatch") && !tt_str_eq_c(name, "Object") &&
        !tt_str_starts(name, TT_STR("Object."))) {
        return parser_undeclared(p, at, name);
    }
    int r = next(p);
    r = r ? r : node_new(p, CEL_MAP, ret);
    if (r) {
        return r;
    }
    (*ret)->literal.text = name;
    return read_map(p, *ret);
}

static int read_name(struct parser *p, struct cel_node **ret)
{
    enum { PARTS_MAX = 32 };
    struct tt_str name = p->token.text;
    size_t at = p->token.at;
    if (tt_str_eq_c(name, "true") || tt_str_eq_c(name, "false")) {
        return read_literal(p, cel_bool(name.len == 4), ret);
    }
    if (tt_str_eq_c(name, "null")) {
        return read_literal(p, tt_cel_json(NULL), ret);
    }
    int r = next(p);
    for (int left = parser_is_namespace(p, name) ? PARTS_MAX : 0;
         r == TT_OK && left > 0 && is_punct(p, "."); left--) {
        r = read_prefixed(p, name, &name);
    }
    return r                  ? r
           : is_punct(p, "(") ? read_call(p, name, at, ret)
           : is_punct(p, "{") ? read_object(p, name, at, ret)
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
        r = r ? r : is_list ? read_children(p, *ret, "]") : read_map(p, *ret);
        return r || is_map ? r : fold_list(p, *ret);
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
    case CEL_TOKEN_QUOTED_NAME:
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
    r = r ? r : wrap(p, CEL_CALL, node);
    r = r ? r : read_children(p, *node, ")");
    return r ? r : parser_resolve(p, at, name, true, *node);
}

/* Parses a field selection or method call after the '.'. */
static int read_select(struct parser *p, struct cel_node **node)
{
    bool is_optional = is_punct(p, "?");
    int r = is_optional ? next(p) : TT_OK;
    struct tt_str name = p->token.text;
    size_t at = p->token.at;
    struct tt_str field = name;
    r = r ? r : parser_field_name(p, &p->token, &field);
    r = r ? r : next(p);
    if (r == TT_OK && !is_optional && is_punct(p, "(")) {
        return read_method(p, name, at, node);
    }
    r = r ? r : wrap(p, is_optional ? CEL_OPT_SELECT : CEL_SELECT, node);
    if (r == TT_OK) {
        (*node)->literal = tt_cel_text(field);
        (*node)->at = (uint32_t)at - 1;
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
        r = wrap(p, found->op, ret);
        r = r ? r : next(p);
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

static int compile(struct parser *p, struct tt_str text, struct tt_cel **ret_cel)
{
    struct tt_cel *cel = tt_arena_alloc(p->arena, sizeof *cel);
    struct cel_node *root = NULL;
    if (text.len > TEXT_SIZE_MAX || cel == NULL) {
        return parser_too_large(p);
    }
    p->reader = (struct cel_reader){.arena = p->arena, .text = text};
    p->slot_count = p->names->count;
    int r = next(p);
    r = r ? r : read_expr(p, &root);
    if (r == TT_OK && p->token.kind != CEL_TOKEN_END) {
        return unexpected(p);
    }
    *cel = (struct tt_cel){.root = root,
                           .used = p->used,
                           .text = text,
                           .slot_count = p->slot_count,
                           .declared_count = p->names->count};
    *ret_cel = cel;
    return r;
}

int cel_compile_with(struct tt_arena *arena, struct tt_str text, const struct tt_cel_names *names,
                     const struct cel_function *functions, struct tt_cel **ret_cel,
                     struct tt_err *err)
{
    struct parser p = {.arena = arena, .names = names, .functions = functions, .err = err};
    return compile(&p, text, ret_cel);
}

int tt_cel_compile(struct tt_arena *arena, struct tt_str text, const struct tt_cel_names *names,
                   struct tt_cel **ret_cel, struct tt_err *err)
{
    return cel_compile_with(arena, text, names, NULL, ret_cel, err);
}

int tt_cel_compile_with_library(struct tt_arena *arena, struct tt_str text,
                                const struct tt_cel_names *names, struct tt_cel **ret_cel,
                                struct tt_err *err)
{
    struct parser p = {.arena = arena, .names = names, .has_library = true, .err = err};
    return compile(&p, text, ret_cel);
}

uint32_t tt_cel_variables(const struct tt_cel *cel)
{
    return cel->used;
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
    for (const struct cel_overload *o = root->overloads; o != NULL; o = o->next) {
        enum tt_cel_type result = cel_type_of_letter(strchr(o->function->signature, ':')[1]);
        if (result == type || result == TT_CEL_FAILED || o->next == NULL) {
            return result == type || result == TT_CEL_FAILED;
        }
    }
    return root->op != CEL_LITERAL || root->literal.type == type;
}
