/* Scans the text once. String literals, numbers, field names, function names and the variables of
 * macros are copied to the program; every other name starts a reference. A name that the scanner
 * misjudges is undeclared in the program and fails to compile, so it cannot escape the checks. */
#include "model/stack/expression.h"

enum { VARIABLES_MAX = 64, SELECTOR_SIZE_MAX = 256, NAME_SIZE_MAX = 63 };
/* At least as large as the arena of an evaluation, so that whatever is evaluated is visited. */
enum { CHUNK = 4 << 10, ARENA_MAX = 32 << 20 };

/* The variable of a macro, such as `s` in map(s, ...). */
struct variable {
    struct tt_str name;
    unsigned depth; /* of the macro's parentheses */
};
struct scanner {
    struct tt_arena *arena; /* borrowed; NULL while testing for a plain reference */
    struct tt_str text;
    size_t at;
    struct tt_buf *program;           /* borrowed */
    struct tt_expression *expression; /* borrowed */
    struct variable *variables;       /* VARIABLES_MAX items; innermost last */
    size_t variable_count;
    unsigned depth;   /* open parentheses */
    bool is_selector; /* the text is the key of an instance */
    bool has_types;   /* the text calls type(), so `string` and the like are types */
    bool is_full;     /* a limit was exceeded */
};
/* One member of a path. */
struct step {
    struct tt_str name;
    size_t end; /* offset after it */
    bool is_optional, is_quoted;
};

static char at(struct tt_str text, size_t i)
{
    return i < text.len ? text.ptr[i] : '\0';
}

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static bool is_letter(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || (c & 0x80) != 0;
}

static bool is_word(char c)
{
    return (c >= 'a' && c <= 'z') || is_digit(c) || is_letter(c);
}

static bool is_in(char c, const char *set)
{
    return c != '\0' && strchr(set, c) != NULL;
}

static struct tt_str span(struct tt_str text, size_t from, size_t to)
{
    return tt_str(text.ptr + from, to - from);
}

/* Reports whether `word` is in `list`, in which a space follows each word. */
static bool is_one_of(struct tt_str word, const char *list)
{
    struct tt_str rest = tt_str_c(list), item;
    while (rest.len > 0 && tt_str_cut(&rest, ' ', &item)) {
        if (tt_str_eq(word, item)) {
            return true;
        }
    }
    return false;
}

static size_t skip_space(struct tt_str text, size_t i)
{
    while (is_in(at(text, i), " \t\r\n")) {
        i++;
    }
    return i;
}

/* Returns the end of the word at `i`, which may also contain the characters in `more`. */
static size_t word_end(struct tt_str text, size_t i, const char *more)
{
    while (i < text.len && (is_word(text.ptr[i]) || is_in(text.ptr[i], more))) {
        i++;
    }
    return i;
}

static bool is_static_root(struct tt_str text, size_t i)
{
    size_t end = word_end(text, i, "-");
    return at(text, end) == '.' && is_one_of(span(text, i, end), "parameters locals each ");
}

/* Returns the end of the name at `i`. As in Terraform, a hyphen inside a word is part of it. */
static size_t name_end(struct tt_str text, size_t i)
{
    size_t end = word_end(text, i, "-");
    while (end > i && text.ptr[end - 1] == '-') {
        end--;
    }
    return end;
}

static bool is_variable(const struct scanner *scanner, struct tt_str name)
{
    for (size_t i = 0; i < scanner->variable_count; i++) {
        if (tt_str_eq(scanner->variables[i].name, name)) {
            return true;
        }
    }
    return false;
}

/* ---- paths ---- */

/* Reads `.name` or `.?name` at `i`, unless it is a method call. */
static bool read_field(struct tt_str text, size_t i, struct step *ret_step)
{
    bool is_optional = at(text, i + 1) == '?';
    size_t from = i + 1 + is_optional, end = name_end(text, from);
    if (at(text, end) == '/' && is_letter(at(text, end + 1)) && !is_static_root(text, end + 1)) {
        end = name_end(text, end + 1); /* a label such as team/owner */
    }
    *ret_step = (struct step){span(text, from, end), end, is_optional, false};
    return end > from && at(text, end) != '(';
}

/* Reads `['key']`, `[0]` or `[example.com/key]` at `i`, unless the key is an expression. */
static bool read_key(const struct scanner *scanner, size_t i, struct step *ret_step)
{
    struct tt_str text = scanner->text;
    char quote = is_in(at(text, i + 1), "'\"") ? text.ptr[i + 1] : '\0';
    size_t from = i + 1 + (quote != '\0'), end = from;
    if (quote != '\0') {
        while (end < text.len && text.ptr[end] != quote && !is_in(text.ptr[end], "]\\")) {
            end++;
        }
        *ret_step = (struct step){span(text, from, end), end + 2, false, true};
        return end > from && at(text, end) == quote && at(text, end + 1) == ']';
    }
    end = word_end(text, from, "-./@~");
    *ret_step = (struct step){span(text, from, end), end + 1, false, false};
    return end > from && at(text, end) == ']' && !is_static_root(text, from) &&
           !is_variable(scanner, span(text, from, word_end(text, from, "")));
}

static bool read_step(const struct scanner *scanner, size_t i, struct step *ret_step)
{
    char c = at(scanner->text, i);
    return c == '.' ? read_field(scanner->text, i, ret_step)
                    : c == '[' && read_key(scanner, i, ret_step);
}

/* Returns the end of the reference's root at `i`: a name, or KIND/NAME:FIELD. */
static size_t root_end(struct tt_str text, size_t i)
{
    size_t end = name_end(text, i);
    size_t colon = at(text, end) == '/' ? word_end(text, end + 1, "-.@") : 0;
    bool is_object = colon > end + 1 && at(text, colon) == ':' && is_letter(at(text, colon + 1));
    return is_object ? name_end(text, colon + 1) : end;
}

/* Reports whether a name starts at `i`. A resource's name may start with a digit. */
static bool starts_name(struct tt_str text, size_t i)
{
    size_t end = is_digit(at(text, i)) ? name_end(tt_str_head(text, i + NAME_SIZE_MAX), i) : i;
    return is_letter(at(text, i)) ||
           (end > i && at(text, end) == '.' && is_letter(at(text, end + 1)));
}

bool tt_expression_is_plain(struct tt_str text)
{
    const struct scanner scanner = {.text = text};
    struct step step;
    size_t end = starts_name(text, 0) ? root_end(text, 0) : 0;
    while (end > 0 && read_step(&scanner, end, &step) && !step.is_optional && !step.is_quoted) {
        end = step.end;
    }
    return end == text.len && end > name_end(text, 0);
}

/* ---- references ---- */

static int parse(struct scanner scanner, struct tt_expression *ret_expression);

/* Reports whether `text` mentions a variable of the macros around it. */
static bool has_variable(const struct scanner *outer, struct tt_str text)
{
    for (size_t i = 0; outer->variable_count > 0 && i < text.len;) {
        size_t end = word_end(text, i, "");
        if ((i == 0 || text.ptr[i - 1] != '.') && is_variable(outer, span(text, i, end))) {
            return true;
        }
        i = end + 1;
    }
    return false;
}

/* Reports whether `selector` uses only parameters, locals and each. */
static bool is_static(const struct scanner *outer, struct tt_str selector)
{
    struct scanner scanner = {.arena = outer->arena, .text = selector, .is_selector = true};
    struct tt_expression expression = {0};
    bool is = !has_variable(outer, selector) && parse(scanner, &expression) == TT_OK;
    for (size_t i = 0; is && i < expression.operand_count; i++) {
        is = is_static_root(expression.operands[i].text, 0);
    }
    return is;
}

/* Reads `[KEY]` at `i` if KEY is an expression that is known before apply. Returns its end. */
static size_t read_selector(const struct scanner *scanner, size_t i, struct tt_operand *operand)
{
    struct step step;
    if (scanner->is_selector || at(scanner->text, i) != '[' || at(scanner->text, i + 1) == '?' ||
        read_key(scanner, i, &step)) {
        return i;
    }
    struct tt_str rest = tt_str_head(tt_str_skip(scanner->text, i + 1), SELECTOR_SIZE_MAX);
    ptrdiff_t size = tt_find_closing(rest, '[', ']');
    if (size <= 0 || !is_static(scanner, tt_str_head(rest, (size_t)size))) {
        return i;
    }
    operand->selector = tt_str_head(rest, (size_t)size);
    return i + (size_t)size + 2;
}

/* Reads the reference at `from` and returns its end. */
static size_t read_operand(struct scanner *scanner, size_t from, struct tt_operand *ret_operand)
{
    TT_AUTO_BUF struct tt_buf text;
    struct step step;
    size_t end = root_end(scanner->text, from);
    tt_buf_init(&text, 2 * TT_EXPRESSION_SIZE_MAX);
    tt_buf_str(&text, span(scanner->text, from, end));
    *ret_operand = (struct tt_operand){0};
    if (end == name_end(scanner->text, from)) {
        end = read_selector(scanner, end, ret_operand);
        tt_buf_c(&text, ret_operand->selector.len > 0 ? "[*]" : "");
    }
    for (; read_step(scanner, end, &step); end = step.end) {
        tt_buf_printf(&text, scanner->text.ptr[end] == '.' ? ".%.*s" : "[%.*s]",
                      TT_STR_ARG(step.name));
        ret_operand->is_optional |= step.is_optional;
    }
    const char *copy =
        tt_buf_ok(&text) ? tt_arena_strndup(scanner->arena, text.ptr, text.len) : NULL;
    scanner->is_full |= copy == NULL;
    ret_operand->text = copy != NULL ? tt_str(copy, text.len) : TT_STR("");
    ret_operand->written = span(scanner->text, from, end);
    return end;
}

/* Replaces the text up to `end` with the operand's variable, padded so that columns are kept. */
static void add_operand(struct scanner *scanner, const struct tt_operand *operand, size_t end)
{
    struct tt_expression *expression = scanner->expression;
    scanner->is_full |= expression->operand_count == TT_OPERANDS_MAX;
    if (!scanner->is_full) {
        tt_buf_printf(scanner->program, "_%-*zu", (int)(end - scanner->at) - 1,
                      expression->operand_count);
        expression->operands[expression->operand_count++] = *operand;
    }
    scanner->at = end;
}

static void copy_to(struct scanner *scanner, size_t end)
{
    tt_buf_str(scanner->program, span(scanner->text, scanner->at, end));
    scanner->at = end;
}

/* Reads has(REFERENCE) as one operand. `i` is the offset after the parenthesis. */
static bool read_test(struct scanner *scanner, size_t i)
{
    struct tt_str text = scanner->text;
    struct tt_operand operand;
    i = skip_space(text, i);
    if (!starts_name(text, i) || is_variable(scanner, span(text, i, word_end(text, i, "")))) {
        return false;
    }
    size_t end = skip_space(text, read_operand(scanner, i, &operand));
    if (at(text, end) != ')') {
        return false;
    }
    operand.is_test = true;
    add_operand(scanner, &operand, end + 1);
    return true;
}

/* ---- the rest of CEL ---- */

/* Declares the variables at the start of a macro's arguments, which begin at `i`. */
static void declare_variables(struct scanner *scanner, struct tt_str macro, size_t i)
{
    struct tt_str text = scanner->text;
    size_t count = is_one_of(macro, "all exists exists_one existsOne transformList transformMap "
                                    "transformMapEntry ")
                       ? 2
                       : is_one_of(macro, "map filter optMap optFlatMap sortBy bind ");
    scanner->expression->absorbs_errors |= is_one_of(macro, "all exists ");
    for (; count > 0 && !scanner->is_full; count--) {
        size_t from = skip_space(text, i), end = word_end(text, from, "");
        i = skip_space(text, end) + 1;
        if (end == from || at(text, i - 1) != ',') {
            return;
        }
        scanner->variables[scanner->variable_count++] =
            (struct variable){span(text, from, end), scanner->depth + 1};
        scanner->is_full |= scanner->variable_count == VARIABLES_MAX;
    }
}

/* Copies a field selection or the name of a method. */
static void scan_member(struct scanner *scanner)
{
    struct tt_str text = scanner->text;
    size_t from = skip_space(text, scanner->at + 1 + (at(text, scanner->at + 1) == '?'));
    size_t end = word_end(text, from, "");
    if (at(text, end) == '(') {
        declare_variables(scanner, span(text, from, end), end + 1);
    }
    copy_to(scanner, end);
}

/* Reports whether the word that ends at `end` belongs to CEL and is not the name of a resource. */
static bool is_builtin(const struct scanner *scanner, struct tt_str word, size_t end)
{
    struct tt_str text = scanner->text;
    char next = at(text, end);
    if (next == '.') {
        return at(text, word_end(text, end + 1, "")) == '(' &&
               is_one_of(word, "optional cel math sets lists strings base64 ");
    }
    return is_in(next, "('\"") || (next != '-' && is_one_of(word, "true false null in ")) ||
           (is_one_of(word, "bool int uint double string bytes list map null_type ") &&
            scanner->has_types);
}

static void scan_name(struct scanner *scanner)
{
    size_t end = word_end(scanner->text, scanner->at, "");
    struct tt_str word = span(scanner->text, scanner->at, end);
    struct tt_operand operand;
    bool is_call = at(scanner->text, end) == '(';
    if (is_call && tt_str_eq_c(word, "has") && read_test(scanner, end + 1)) {
        return;
    }
    scanner->expression->catches_errors |= is_call && is_one_of(word, "try can ");
    if (is_variable(scanner, word) || is_builtin(scanner, word, end)) {
        copy_to(scanner, end);
        return;
    }
    end = read_operand(scanner, scanner->at, &operand);
    add_operand(scanner, &operand, end);
}

static void scan_punctuation(struct scanner *scanner, char c)
{
    scanner->depth += c == '(';
    scanner->depth -= c == ')' && scanner->depth > 0;
    scanner->expression->absorbs_errors |= c == '&' || c == '|';
    while (scanner->variable_count > 0 &&
           scanner->variables[scanner->variable_count - 1].depth > scanner->depth) {
        scanner->variable_count--;
    }
    copy_to(scanner, scanner->at + 1);
}

static int parse(struct scanner scanner, struct tt_expression *ret_expression)
{
    struct variable variables[VARIABLES_MAX];
    struct tt_str text = scanner.text;
    TT_AUTO_BUF struct tt_buf program;
    size_t capacity = text.len / 2 < TT_OPERANDS_MAX ? text.len / 2 + 1 : TT_OPERANDS_MAX;
    tt_buf_init(&program, 2 * TT_EXPRESSION_SIZE_MAX);
    *ret_expression = (struct tt_expression){
        .operands = tt_arena_alloc(scanner.arena, capacity * sizeof(struct tt_operand))};
    scanner.program = &program;
    scanner.has_types = tt_str_find_str(text, TT_STR("type(")) >= 0;
    scanner.expression = ret_expression;
    scanner.variables = variables;
    scanner.is_full = ret_expression->operands == NULL || text.len > TT_EXPRESSION_SIZE_MAX;
    while (!scanner.is_full && scanner.at < text.len) {
        char c = text.ptr[scanner.at];
        if (c == '\'' || c == '"') {
            copy_to(&scanner, tt_skip_literal(text, scanner.at));
        } else if (c == '.') {
            scan_member(&scanner);
        } else if (starts_name(text, scanner.at)) {
            scanner.is_full = ret_expression->operand_count == capacity;
            scan_name(&scanner);
        } else if (is_digit(c)) {
            copy_to(&scanner, word_end(text, scanner.at, ""));
        } else {
            scan_punctuation(&scanner, c);
        }
    }
    const char *copy =
        tt_arena_strndup(scanner.arena, program.len > 0 ? program.ptr : "", program.len);
    ret_expression->program = tt_str(copy, program.len);
    return scanner.is_full || copy == NULL || !tt_buf_ok(&program) ? TT_EINVALID : TT_OK;
}

int tt_expression_parse(struct tt_arena *arena, struct tt_str text,
                        struct tt_expression *ret_expression, struct tt_err *err)
{
    struct scanner scanner = {.arena = arena, .text = text};
    return parse(scanner, ret_expression) == TT_OK
               ? TT_OK
               : TT_FAIL(err, TT_EINVALID,
                         "the expression exceeds %d KiB or %d references: move parts of it to "
                         "spec.locals",
                         TT_EXPRESSION_SIZE_MAX >> 10, TT_OPERANDS_MAX);
}

static int each_operand(struct tt_arena *arena, struct tt_str text,
                        int (*each)(void *ctx, struct tt_str reference), void *ctx)
{
    struct tt_expression expression;
    int r = 0;
    if (tt_expression_parse(arena, text, &expression, NULL) != TT_OK) {
        return 0; /* it cannot be evaluated either */
    }
    for (size_t i = 0; r == 0 && i < expression.operand_count; i++) {
        const struct tt_operand *operand = &expression.operands[i];
        r = each(ctx, operand->text);
        if (r == 0 && operand->selector.len > 0) {
            r = tt_expression_each(operand->selector, each, ctx);
        }
    }
    return r;
}

int tt_expression_each(struct tt_str text, int (*each)(void *ctx, struct tt_str reference),
                       void *ctx)
{
    if (tt_expression_is_plain(text)) {
        return each(ctx, text);
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(CHUNK, ARENA_MAX);
    int r = each(ctx, TT_STR(""));
    return r != 0 ? r : each_operand(arena, text, each, ctx);
}
