/* Resolves variables to slots, functions to overloads, and escaped field names to JSON names.
 * Failure modes: an unknown name is rejected with an error that names it. */
#include <stdio.h>

#include "lib/cel/parser.h"
#include "lib/regex/regex.h"

enum { PATTERN_WORK_MAX = 1024 }; /* per expression, for compiling literal patterns in advance */

int cel_fail_at(struct tt_str text, size_t at, const char *reason, struct tt_err *err)
{
    size_t line = 1, column = 1;
    for (size_t i = 0; i < at && i < text.len; i++) {
        bool is_end = text.ptr[i] == '\n';
        line += is_end ? 1 : 0;
        column = is_end ? 1 : column + 1;
    }
    return TT_FAIL(err, TT_EINVALID, "ERROR: <input>:%zu:%zu: %s", line, column, reason);
}

int parser_fail_at(struct parser *p, size_t at, const char *reason, struct tt_str what)
{
    char text[256];
    (void)snprintf(text, sizeof text, "%s '%.*s'", reason, TT_STR_ARG(tt_str_head(what, 64)));
    return cel_fail_at(p->reader.text, at, what.len > 0 ? text : reason, p->err);
}

bool parser_find_variable(const struct parser *p, struct tt_str name, size_t *ret_slot)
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

bool parser_is_type_name(struct tt_str name)
{
    for (int type = TT_CEL_NULL; type < TT_CEL_FAILED; type++) {
        if (tt_str_eq_c(name, cel_type_name((enum tt_cel_type)type))) {
            return true;
        }
    }
    return false;
}

int parser_undeclared(struct parser *p, size_t at, struct tt_str name)
{
    char text[128];
    (void)snprintf(text, sizeof text, "undeclared reference to '%.*s' (in container '')",
                   TT_STR_ARG(tt_str_head(name, 64)));
    return parser_fail_at(p, at, text, TT_STR(""));
}

/* Adds `function` to the overloads of `call` if it has the same form and number of arguments. */
static int add_overload(struct parser *p, const struct cel_function *function, bool is_method,
                        struct cel_node *call)
{
    struct cel_overload overload = {.next = call->overloads, .function = function};
    const char *type = function->signature + is_method;
    size_t count = 0;
    if ((function->signature[0] == '.') != is_method) {
        return TT_OK;
    }
    for (; *type != ':'; type = cel_skip_type(type)) {
        TT_ASSERT(count < CEL_ARGUMENTS_MAX);
        overload.types[count++] = (uint8_t)cel_type_of_letter(*type);
    }
    if (count != call->count) {
        return TT_OK;
    }
    struct cel_overload *copy = tt_arena_alloc(p->arena, sizeof *copy);
    if (copy == NULL) {
        return parser_too_large(p);
    }
    *copy = overload;
    call->overloads = copy;
    return TT_OK;
}

/* Compiles a literal pattern once. Any other pattern is compiled, or fails, on each evaluation,
 * which pays for it. That includes the patterns of Stacks, whose expressions are compiled for each
 * evaluation. */
static void compile_pattern(struct parser *p, struct cel_node *call)
{
    const struct cel_node *text = call->first->next;
    struct tt_regex *pattern;
    uint64_t cost = 0;
    if (p->has_library || text->op != CEL_LITERAL || text->literal.type != TT_CEL_STRING ||
        p->pattern_work >= PATTERN_WORK_MAX) {
        return;
    }
    bool is_compiled = tt_regex_check(text->literal.text, false, &cost, NULL) == TT_OK &&
                       cost <= PATTERN_WORK_MAX &&
                       tt_regex_new(p->arena, text->literal.text, &pattern, NULL) == TT_OK;
    p->pattern_work += is_compiled ? 1 + cost : PATTERN_WORK_MAX;
    call->pattern = is_compiled ? pattern : NULL;
}

int parser_resolve(struct parser *p, size_t at, struct tt_str name, bool is_method,
                   struct cel_node *call)
{
    const struct cel_function *const tables[] = {
        cel_core_functions,    cel_text_functions,   cel_list_functions,       cel_time_functions,
        cel_address_functions, cel_semver_functions, cel_authorizer_functions, p->functions};
    bool is_known = false;
    int r = TT_OK;
    call->at = (uint32_t)at;
    for (size_t i = 0; i < sizeof tables / sizeof tables[0] && tables[i] != NULL; i++) {
        for (const struct cel_function *f = tables[i]; r == TT_OK && f->name != NULL; f++) {
            if (f->name[0] == name.ptr[0] && tt_str_eq_c(name, f->name)) {
                is_known = true;
                r = add_overload(p, f, is_method, call);
            }
        }
    }
    if (r || !is_known) {
        return r ? r : parser_undeclared(p, at, name);
    }
    if (call->overloads == NULL) {
        return parser_fail_at(p, at, "found no matching overload for", name);
    }
    if (call->overloads->function->cost == CEL_COST_PATTERN) {
        compile_pattern(p, call);
    }
    return TT_OK;
}

int parser_resolve_in_library(struct parser *p, size_t at,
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
    return parser_fail_at(p, at, text, TT_STR(""));
}

bool parser_is_namespace(const struct parser *p, struct tt_str name)
{
    static const char *const names[] = {"Object", "cel",       "format",     "google",
                                        "ip",     "jsonpatch", "kubernetes", "lists",
                                        "net",    "optional",  "sets",       "strings"};
    size_t slot;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (tt_str_eq_c(name, names[i])) {
            return !parser_find_variable(p, name, &slot);
        }
    }
    return false;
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

int parser_field_name(struct parser *p, const struct cel_token *token, struct tt_str *ret_field)
{
    static const struct {
        const char *text; /* escape sequence */
        const char *as;   /* replacement */
    } escapes[] = {
        {"__underscores__", "__"}, {"__dot__", "."}, {"__dash__", "-"}, {"__slash__", "/"}};
    struct tt_str name = token->text, word = reserved_word(name);
    if (token->kind != CEL_TOKEN_NAME) {
        *ret_field = name;
        return token->kind == CEL_TOKEN_QUOTED_NAME
                   ? TT_OK
                   : parser_fail_at(p, token->at, "Syntax error: expected a field name",
                                    TT_STR(""));
    }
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
    return copy != NULL ? TT_OK : parser_too_large(p);
}
