/* A precedence-climbing parser. After an error, the remaining input is empty, so that every
 * function returns without checks of its own. */
#include "lib/jsonata/function.h"

enum { POWER_NEGATE = 70, POWER_POSTFIX = 80 };

static struct jn_node *parse_above(struct jn_parser *p, int power);

/* Returns the binding power of an infix or postfix operator, or 0 for other tokens. */
static int power_of(int token)
{
    static const uint8_t powers[JN_TOKEN_LITERAL + 1] = {['['] = 80,
                                                         ['('] = 80,
                                                         ['@'] = 80,
                                                         ['#'] = 80,
                                                         ['.'] = 75,
                                                         ['{'] = 70,
                                                         ['*'] = 60,
                                                         ['/'] = 60,
                                                         ['%'] = 60,
                                                         ['+'] = 50,
                                                         ['-'] = 50,
                                                         ['&'] = 50,
                                                         ['='] = 40,
                                                         ['<'] = 40,
                                                         ['>'] = 40,
                                                         ['^'] = 40,
                                                         [JN_TOKEN_NOT_EQUAL] = 40,
                                                         [JN_TOKEN_AT_LEAST] = 40,
                                                         [JN_TOKEN_AT_MOST] = 40,
                                                         [JN_TOKEN_APPLY] = 40,
                                                         [JN_TOKEN_DEFAULT] = 40,
                                                         [JN_TOKEN_COALESCE] = 40,
                                                         [JN_TOKEN_IN] = 40,
                                                         [JN_TOKEN_AND] = 30,
                                                         [JN_TOKEN_OR] = 25,
                                                         ['?'] = 20,
                                                         [JN_TOKEN_BIND] = 10};
    return powers[token];
}

static bool accept(struct jn_parser *p, int token)
{
    if (p->token != token) {
        return false;
    }
    jn_advance(p);
    return true;
}

static void expect(struct jn_parser *p, char token)
{
    char message[32];
    if (!accept(p, token)) {
        (void)snprintf(message, sizeof message, "%s: Expected \"%c\"",
                       p->token == JN_TOKEN_END ? "S0203" : "S0202", token);
        jn_reject(p, message);
    }
}

/* Parses an operand of `node` that is evaluated with the same input. */
static struct jn_node *parse_child(struct jn_parser *p, struct jn_node *node, int power)
{
    return jn_adopt(p, node, parse_above(p, power));
}

/* Returns the name of the variable that `node` declares, or reports `message`. */
static struct tt_str declare(struct jn_parser *p, const struct jn_node *node, const char *message)
{
    if (node->kind != JN_NODE_VARIABLE || node->filters.count > 0) {
        jn_reject(p, message);
        return TT_STR("");
    }
    jn_put(p->run, p->bound, node->text, jn_boolean(true));
    return node->text;
}

/* ---- operands ---- */

static void parse_block(struct jn_parser *p, struct jn_node *node)
{
    while (p->token != ')') {
        struct jn_node *part = parse_child(p, node, 0);
        node->is_constructor |=
            (part->kind == JN_NODE_PATH ? part->items.at[0] : part)->is_constructor;
        jn_nodes_add(p, &node->items, part);
        if (!accept(p, ';')) {
            break;
        }
    }
    expect(p, ')');
}

static void parse_array(struct jn_parser *p, struct jn_node *node)
{
    for (bool has_more = p->token != ']'; has_more; has_more = accept(p, ',')) {
        struct jn_node *item = parse_child(p, node, 0);
        if (accept(p, JN_TOKEN_RANGE)) {
            struct jn_node *range = jn_node_new(p, JN_NODE_RANGE);
            range->left = item;
            range->right = parse_child(p, node, 0);
            item = range;
        }
        jn_nodes_add(p, &node->items, item);
    }
    expect(p, ']');
}

static void parse_object(struct jn_parser *p, struct jn_node *node)
{
    for (bool has_more = p->token != '}'; has_more; has_more = accept(p, ',')) {
        jn_nodes_add(p, &node->items, parse_child(p, node, 0));
        expect(p, ':');
        jn_nodes_add(p, &node->items, parse_child(p, node, 0));
    }
    expect(p, '}');
}

static void parse_transform(struct jn_parser *p, struct jn_node *node)
{
    node->left = parse_above(p, 0);
    expect(p, '|');
    node->right = parse_above(p, 0);
    node->third = accept(p, ',') ? parse_above(p, 0) : NULL;
    expect(p, '|');
}

static void parse_negation(struct jn_parser *p, struct jn_node *node)
{
    node->left = parse_child(p, node, POWER_NEGATE);
    if (node->left->kind == JN_NODE_LITERAL && node->left->value.type == JN_NUMBER) {
        *node = *node->left;
        node->value.number = -node->value.number;
    }
}

static void parse_parent(struct jn_parser *p, struct jn_node *node)
{
    char label[1 + TT_U64_DIGITS_MAX] = "!"; /* no variable can have such a name */
    size_t size = 1 + tt_u64_digits(p->parent_count++, label + 1);
    node->text = jn_text(jn_string_copy(p->run, tt_str(label, size)));
    node->level = 1;
    jn_nodes_add(p, &node->unresolved, node);
}

static void parse_variable(struct jn_parser *p, struct jn_node *node)
{
    jn_nodes_add(p, &p->variables, node);
}

static struct jn_node *parse_operand(struct jn_parser *p)
{
    static const struct {
        int token;
        enum jn_kind kind;
        void (*parse)(struct jn_parser *p, struct jn_node *node); /* NULL: the token is all */
    } forms[] = {
        {JN_TOKEN_NAME, JN_NODE_NAME, NULL},
        {JN_TOKEN_VARIABLE, JN_NODE_VARIABLE, parse_variable},
        {JN_TOKEN_LITERAL, JN_NODE_LITERAL, NULL},
        {JN_TOKEN_AND, JN_NODE_NAME, NULL},
        {JN_TOKEN_OR, JN_NODE_NAME, NULL},
        {JN_TOKEN_IN, JN_NODE_NAME, NULL},
        {JN_TOKEN_DESCENDANTS, JN_NODE_DESCENDANTS, NULL},
        {'*', JN_NODE_WILDCARD, NULL},
        {'/', JN_NODE_REGEX, NULL},
        {'%', JN_NODE_PARENT, parse_parent},
        {'-', JN_NODE_NEGATE, parse_negation},
        {'(', JN_NODE_BLOCK, parse_block},
        {'[', JN_NODE_ARRAY, parse_array},
        {'{', JN_NODE_OBJECT, parse_object},
        {'|', JN_NODE_TRANSFORM, parse_transform},
    };
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        if (p->token == forms[i].token) {
            struct jn_node *node = jn_node_new(p, forms[i].kind);
            node->text = p->text;
            node->value = p->token == '/' ? jn_read_regex(p) : p->value;
            jn_advance(p);
            if (forms[i].parse != NULL) {
                forms[i].parse(p, node);
            }
            return node->kind == JN_NODE_NAME ? jn_path_of(p, node) : node;
        }
    }
    jn_reject(p, p->token == JN_TOKEN_END ? "S0207: Unexpected end of the expression"
                                          : "S0211: Expected an operand");
    return jn_node_new(p, JN_NODE_BLOCK);
}

/* ---- functions ---- */

/* Marks the calls whose result is the result of `node`. The parser has bounded the depth. */
static void mark_tail_calls(struct jn_node *node)
{
    if (node == NULL || node->filters.count > 0 || node->group != NULL || node->keeps_array) {
        return;
    }
    node->is_tail = node->kind == JN_NODE_CALL;
    if (node->kind == JN_NODE_CONDITION) {
        mark_tail_calls(node->right);
        mark_tail_calls(node->third);
    } else if (node->kind == JN_NODE_BLOCK && node->items.count > 0) {
        mark_tail_calls(node->items.at[node->items.count - 1]);
    }
}

static struct tt_str parse_signature(struct jn_parser *p)
{
    struct jn_signature signature;
    size_t size = 0;
    for (int depth = 1; size < p->rest.len && p->rest.ptr[size] != '{'; size++) {
        depth += (p->rest.ptr[size] == '<') - (p->rest.ptr[size] == '>');
        if (depth == 0) {
            break;
        }
    }
    struct tt_str text = tt_str_head(p->rest, size);
    jn_signature_parse(p->run, text, &signature);
    p->rest = tt_str_skip(p->rest, size);
    jn_advance(p);
    expect(p, '>');
    return text;
}

static struct jn_node *parse_lambda(struct jn_parser *p, struct jn_node *node)
{
    node->kind = JN_NODE_LAMBDA;
    for (size_t i = 0; i < node->items.count; i++) {
        (void)declare(p, node->items.at[i], "S0208: A parameter must be a variable, such as $x");
    }
    node->text = p->token == '<' ? parse_signature(p) : TT_STR_NONE;
    expect(p, '{');
    node->right = parse_above(p, 0);
    expect(p, '}');
    mark_tail_calls(node->right);
    return node;
}

static struct jn_node *parse_call(struct jn_parser *p, struct jn_node *left)
{
    struct jn_node *node = jn_node_new(p, JN_NODE_CALL);
    for (bool has_more = p->token != ')'; has_more; has_more = accept(p, ',')) {
        bool is_placeholder = accept(p, '?');
        node->kind = is_placeholder ? JN_NODE_PARTIAL : node->kind;
        jn_nodes_add(p, &node->items,
                     is_placeholder ? jn_node_new(p, JN_NODE_PLACEHOLDER)
                                    : parse_child(p, node, 0));
    }
    expect(p, ')');
    struct tt_str name = left->kind == JN_NODE_PATH ? left->items.at[0]->text : TT_STR_NONE;
    if (tt_str_eq_c(name, "function") || tt_str_eq_c(name, "\u03bb")) {
        return parse_lambda(p, node);
    }
    left->is_called = true;
    node->left = left;
    return node;
}

/* ---- operators ---- */

static struct jn_node *parse_filter(struct jn_parser *p, struct jn_node *left)
{
    if (accept(p, ']')) {
        left->keeps_array = true;
        if (left->kind == JN_NODE_PATH && left->items.count == 1) {
            left->keeps_singleton = left->items.at[0]->keeps_array = true;
        }
        return left;
    }
    struct jn_node *filter = parse_above(p, 0);
    expect(p, ']');
    return jn_add_filter(p, left, filter);
}

static struct jn_node *parse_sort(struct jn_parser *p, struct jn_node *left)
{
    struct jn_node *sort = jn_node_new(p, JN_NODE_SORT);
    expect(p, '(');
    do {
        bool is_descending = !accept(p, '<') && accept(p, '>');
        struct jn_node *key = parse_child(p, sort, 0);
        key->is_descending = is_descending;
        jn_nodes_add(p, &sort->items, key);
    } while (accept(p, ','));
    expect(p, ')');
    return jn_add_step(p, left, sort);
}

static struct jn_node *parse_group(struct jn_parser *p, struct jn_node *left)
{
    if (left->group != NULL) {
        jn_reject(p, "S0210: A step can have only one grouping expression");
    }
    left->group = jn_node_new(p, JN_NODE_OBJECT);
    parse_object(p, left->group);
    return left;
}

static struct jn_node *parse_binary(struct jn_parser *p, struct jn_node *left, int op)
{
    struct jn_node *node = jn_node_new(p, JN_NODE_BINARY);
    node->op = op;
    node->left = jn_adopt(p, node, left);
    if (op == '?') {
        node->kind = JN_NODE_CONDITION;
        node->right = parse_child(p, node, 0);
        node->third = accept(p, ':') ? parse_child(p, node, 0) : NULL;
    } else if (op == JN_TOKEN_BIND) {
        node->kind = JN_NODE_BIND;
        node->text = declare(p, left, "S0212: The left side of := must be a variable, such as $x");
        node->right = parse_child(p, node, 0);
    } else if (op == JN_TOKEN_APPLY) {
        node->kind = JN_NODE_APPLY;
        node->right = parse_child(p, node, power_of(op));
        node->keeps_array = left->keeps_array || node->right->keeps_array;
    } else {
        bool is_fallback = op == JN_TOKEN_DEFAULT || op == JN_TOKEN_COALESCE;
        node->right = parse_child(p, node, is_fallback ? 0 : power_of(op));
    }
    return node;
}

static struct jn_node *parse_operator(struct jn_parser *p, struct jn_node *left)
{
    static const char not_variable[] = "S0214: @ and # must be followed by a variable, such as $x";
    int op = p->token;
    jn_advance(p);
    switch (op) {
    case '.':
        return jn_add_step(p, left, parse_above(p, power_of(op)));
    case '[':
        return parse_filter(p, left);
    case '(':
        return parse_call(p, left);
    case '{':
        return parse_group(p, left);
    case '^':
        return parse_sort(p, left);
    case '@':
        return jn_add_focus(p, left, declare(p, parse_above(p, POWER_POSTFIX), not_variable));
    case '#':
        return jn_add_index(p, left, declare(p, parse_above(p, POWER_POSTFIX), not_variable));
    default:
        return parse_binary(p, left, op);
    }
}

/* Parses an expression whose operators bind more tightly than `power`. */
static struct jn_node *parse_above(struct jn_parser *p, int power)
{
    if (!jn_enter(p->run)) {
        p->token = JN_TOKEN_END;
        return jn_node_new(p, JN_NODE_BLOCK);
    }
    struct jn_node *node = parse_operand(p);
    while (power_of(p->token) > power) {
        node = parse_operator(p, node);
    }
    jn_leave(p->run);
    return node;
}

struct jn_node *jn_parse(struct jn_parser *p)
{
    p->rest = p->source;
    p->bound = jn_object(p->run);
    (void)jn_scan(p->run, 8 * p->source.len);
    jn_advance(p);
    struct jn_node *root = parse_above(p, 0);
    if (p->token != JN_TOKEN_END) {
        jn_reject(p, "S0201: Syntax error");
    }
    if (p->has_literal_step) {
        (void)jn_fail(p->run, "S0213: A number, a boolean or null cannot be a step of a path");
    }
    for (size_t i = 0; i < root->unresolved.count; i++) {
        if (root->unresolved.at[i]->level > 0) {
            jn_reject(p, "S0217: The parent operator has no step to refer to");
        }
    }
    return root;
}
