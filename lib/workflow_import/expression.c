/* Converts expressions to JSONata. One parser serves both languages, which share literals, calls
 * and selectors; only Google's has operators and bare variables. */
#include "lib/workflow_import/builder.h"

enum { DEPTH_MAX = 48, TEXT_SIZE_MAX = 1 << 20, VARIABLE_SIZE_MAX = 56 };

/* The JSONata functions that converted code calls, and other names that variables must not hide. */
static const char RESERVED[] =
    " abs append base64decode base64encode contains count decodeUrlComponent "
    "encodeUrlComponent error exists filter floor fromMillis join keys length lookup lowercase map "
    "max merge millis min not now number parse power random reduce replace split states string "
    "substring substringAfter toMillis type uppercase uuid ";

struct parser {
    struct import_builder *b;
    yyjson_mut_val *at;
    struct tt_str rest;
    unsigned depth;
    bool has_failed;
};

static bool is_word_character(char c)
{
    return ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || (c >= '0' && c <= '9') || c == '_';
}

static const char *text_of(struct import_builder *b, const struct tt_buf *buf)
{
    b->is_full |= !tt_buf_ok(buf);
    return buf->len > 0 ? import_printf(b, "%s", buf->ptr) : "";
}

const char *import_variable(struct import_builder *b, const char *kind, struct tt_str name)
{
    TT_AUTO_BUF struct tt_buf buf;
    uint32_t hash = 0;
    bool is_changed = name.len == 0 || name.len > VARIABLE_SIZE_MAX;
    tt_buf_init(&buf, TEXT_SIZE_MAX);
    tt_buf_printf(&buf, "%s%s", b->prefix, kind);
    tt_buf_c(&buf, buf.len == 0 && name.len > 0 && name.ptr[0] <= '9' ? "_" : "");
    for (size_t i = 0; i < name.len; i++) {
        hash = hash * 31 + (uint8_t)name.ptr[i];
        is_changed |= !is_word_character(name.ptr[i]);
        tt_buf_append(&buf, is_word_character(name.ptr[i]) ? &name.ptr[i] : "_",
                      i < VARIABLE_SIZE_MAX);
    }
    if (is_changed) {
        tt_buf_printf(&buf, "_%04x", hash & 0xffff); /* keeps similar names distinct */
    }
    const char *variable = text_of(b, &buf);
    return strstr(RESERVED, import_printf(b, " %s ", variable)) != NULL
               ? import_printf(b, "%s_", variable)
               : variable;
}

struct import_code import_quote(struct import_builder *b, struct tt_str text)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TEXT_SIZE_MAX);
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == '\'' || text.ptr[i] == '\\' || (uint8_t)text.ptr[i] < ' ') {
            tt_buf_printf(&buf, "\\u%04x", (unsigned)text.ptr[i]);
        } else {
            tt_buf_char(&buf, text.ptr[i]);
        }
    }
    return (struct import_code){import_printf(b, "'%s'", text_of(b, &buf)), 's'};
}

/* Returns `code` as an item of an array constructor, which would otherwise flatten an array. */
static const char *as_item(struct import_builder *b, struct import_code code)
{
    return code.type != '?' && code.type != 'a'
               ? code.text
               : import_printf(b, "function($v){$type($v) = 'array' ? [[$v]] : $v}(%s)", code.text);
}

static struct import_code expand(struct import_builder *b, const struct import_function *function,
                                 const struct import_code *args, size_t count)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TEXT_SIZE_MAX);
    for (const char *c = function->code; *c != '\0'; c++) {
        if ((*c != '%' && *c != '@') || c[1] < '1' || c[1] > '3') {
            tt_buf_char(&buf, *c);
            continue;
        }
        size_t first = (size_t)(c[1] - '1'), end = function->separator != NULL ? count : first + 1;
        for (size_t i = first; i < end; i++) {
            tt_buf_c(&buf, i > first ? function->separator : "");
            tt_buf_c(&buf, *c == '@' ? as_item(b, args[i]) : args[i].text);
        }
        c++;
    }
    return (struct import_code){text_of(b, &buf), function->type};
}

struct import_code import_call(struct import_builder *b, yyjson_mut_val *at, struct tt_str name,
                               const struct import_code *args, size_t count)
{
    for (const struct import_function *f = b->functions; f->name != NULL; f++) {
        if (tt_str_eq_nocase(name, tt_str_c(f->name)) &&
            (count == f->count || (f->separator != NULL && count > f->count))) {
            return expand(b, f, args, count);
        }
    }
    return import_reject(b, at, "the function %.*s with %zu argument%s has no equivalent",
                         TT_STR_ARG(name), count, count == 1 ? "" : "s");
}

struct import_code import_select(struct import_builder *b, struct import_code container,
                                 struct import_code key)
{
    static const struct import_function forms[] = {
        {"", 2, '?', "$lookup(%1, %2)", NULL},
        {"", 2, '?', "(%1)[%2]", NULL},
        {"", 2, '?', "function($c, $k){$type($k) = 'string' ? $lookup($c, $k) : $c[$k]}(%1, %2)",
         NULL}};
    size_t size = strlen(key.text);
    if (key.text[0] == '\'' && size > 2 && strcspn(key.text + 1, "'\\`") == size - 2) {
        return (struct import_code){
            import_printf(b, "%s.`%.*s`", container.text, (int)size - 2, key.text + 1), '?'};
    }
    return expand(b,
                  &forms[key.type == 's'   ? 0
                         : key.type == 'n' ? 1
                                           : 2],
                  (struct import_code[]){container, key}, 2);
}

/* ---- tokens ---- */

static struct import_code fail(struct parser *p)
{
    p->has_failed = true;
    p->rest = TT_STR("");
    return (struct import_code){"null", '?'};
}

static void skip_spaces(struct parser *p)
{
    while (p->rest.len > 0 && (uint8_t)p->rest.ptr[0] <= ' ') {
        p->rest = tt_str_skip(p->rest, 1);
    }
}

/* Removes `token` and reports whether it was next. A word must be complete. */
static bool take(struct parser *p, const char *token)
{
    size_t size = strlen(token);
    skip_spaces(p);
    if (!tt_str_starts(p->rest, tt_str(token, size)) ||
        (is_word_character(token[0]) && size < p->rest.len &&
         is_word_character(p->rest.ptr[size]))) {
        return false;
    }
    p->rest = tt_str_skip(p->rest, size);
    return true;
}

static struct tt_str take_word(struct parser *p, bool may_have_dots)
{
    size_t size = 0;
    skip_spaces(p);
    while (size < p->rest.len &&
           (is_word_character(p->rest.ptr[size]) || (may_have_dots && p->rest.ptr[size] == '.'))) {
        size++;
    }
    struct tt_str word = tt_str_head(p->rest, size);
    p->rest = tt_str_skip(p->rest, size);
    return word;
}

/* Reads a string after its opening quote. Azure doubles quotes, and Google uses backslashes. */
static struct tt_str take_string(struct parser *p, char quote)
{
    static const char names[] = "nrt\\'\"", characters[] = "\n\r\t\\'\"";
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TEXT_SIZE_MAX);
    for (size_t i = 0; i < p->rest.len; i++) {
        char c = p->rest.ptr[i], next = i + 1 < p->rest.len ? p->rest.ptr[i + 1] : '\0';
        const char *escape = memchr(names, next, sizeof names - 1);
        if (c == quote && !(p->b->is_azure && next == quote)) {
            p->rest = tt_str_skip(p->rest, i + 1);
            return tt_str_c(text_of(p->b, &buf));
        }
        if (c == '\\' && !p->b->is_azure) {
            p->has_failed |= escape == NULL;
            c = escape != NULL ? characters[escape - names] : c;
            i++;
        } else {
            i += c == quote;
        }
        tt_buf_char(&buf, c);
    }
    (void)fail(p);
    return TT_STR("");
}

/* ---- expressions ---- */

static struct import_code parse_above(struct parser *p, int power);

static size_t parse_list(struct parser *p, const char *end, struct import_code *ret)
{
    size_t count = 0;
    if (take(p, end)) {
        return 0;
    }
    do {
        ret[count++] = parse_above(p, 0);
    } while (count < IMPORT_ARGUMENTS_MAX && take(p, ","));
    if (!take(p, end)) {
        (void)fail(p);
    }
    return count;
}

/* Converts those functions of Azure that read a variable, such as outputs('name'). Returns code
 * without text for other functions. */
static struct import_code parse_reference(struct parser *p, struct tt_str function)
{
    static const struct {
        const char *function, *kind, *suffix;
    } forms[] = {{"variables", "", ""},         {"parameters", "parameter_", ""},
                 {"outputs", "outputs_", ""},   {"actionOutputs", "outputs_", ""},
                 {"body", "outputs_", ".body"}, {"actionBody", "outputs_", ".body"},
                 {"items", "item_", ""},        {"iterationIndexes", "index_", ""}};
    struct import_builder *b = p->b;
    if (tt_str_eq_nocase(function, TT_STR("item")) && b->item != NULL && take(p, ")")) {
        return (struct import_code){import_printf(b, "$%s", b->item), '?'};
    }
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        if (tt_str_eq_nocase(function, tt_str_c(forms[i].function)) && take(p, "'")) {
            const char *variable = import_variable(b, forms[i].kind, take_string(p, '\''));
            return take(p, ")")
                       ? (struct import_code){import_printf(b, "$%s%s", variable, forms[i].suffix),
                                              '?'}
                       : fail(p);
        }
    }
    return (struct import_code){NULL, '?'};
}

static struct import_code parse_word(struct parser *p)
{
    struct import_code args[IMPORT_ARGUMENTS_MAX];
    struct tt_str start = p->rest, word = take_word(p, true);
    yyjson_doc *number = NULL;
    if (word.len == 0) {
        return fail(p);
    }
    if (word.ptr[0] <= '9') {
        return tt_json_read(p->b->arena, word, &number, NULL) == TT_OK
                   ? (struct import_code){import_printf(p->b, "%.*s", TT_STR_ARG(word)), 'n'}
                   : fail(p);
    }
    if (take(p, "(")) {
        struct import_code code =
            p->b->is_azure ? parse_reference(p, word) : (struct import_code){0};
        return code.text != NULL ? code
                                 : import_call(p->b, p->at, word, args, parse_list(p, ")", args));
    }
    static const char *const constants[] = {"true", "false", "null"};
    for (size_t i = 0; i < 3; i++) {
        if (tt_str_eq_nocase(word, tt_str_c(constants[i]))) {
            return (struct import_code){constants[i], 'b'};
        }
    }
    p->rest = start;
    const char *variable = import_variable(p->b, "", take_word(p, false));
    return p->b->is_azure ? fail(p)
                          : (struct import_code){import_printf(p->b, "$%s", variable), '?'};
}

static struct import_code parse_operand(struct parser *p)
{
    static const struct import_function list = {"", 0, 'a', "[@1]", ", "};
    struct import_code items[IMPORT_ARGUMENTS_MAX];
    if (take(p, "'") || take(p, "\"")) {
        return import_quote(p->b, take_string(p, p->rest.ptr[-1]));
    }
    if (take(p, "(")) {
        struct import_code inner = parse_above(p, 0);
        return take(p, ")") ? inner : fail(p);
    }
    if (take(p, "[")) {
        return expand(p->b, &list, items, parse_list(p, "]", items));
    }
    if (take(p, "-")) {
        return (struct import_code){import_printf(p->b, "(-%s)", parse_above(p, 6).text), 'n'};
    }
    if (!p->b->is_azure && take(p, "not")) {
        return (struct import_code){import_printf(p->b, "$not(%s)", parse_above(p, 2).text), 'b'};
    }
    return parse_word(p);
}

static struct import_code parse_selectors(struct parser *p, struct import_code code)
{
    bool is_optional = false;
    while (!p->b->is_full) {
        is_optional |= take(p, "?");
        if (take(p, ".")) {
            code = import_select(p->b, code, import_quote(p->b, take_word(p, false)));
        } else if (take(p, "[")) {
            code = import_select(p->b, code, parse_above(p, 0));
            code = take(p, "]") ? code : fail(p);
        } else {
            break;
        }
    }
    code.text = is_optional ? import_printf(p->b, "(%s ?? null)", code.text) : code.text;
    return code;
}

/* Google's "+" adds numbers and concatenates strings. */
static struct import_code add(struct import_builder *b, const struct import_code operands[2])
{
    static const struct import_function forms[] = {
        {"", 2, 's', "(%1 & %2)", NULL},
        {"", 2, 'n', "(%1 + %2)", NULL},
        {"", 2, '?', "function($a, $b){$type($a) = 'string' ? $a & $b : $a + $b}(%1, %2)", NULL}};
    size_t i = 0;
    while (i < 2 && operands[0].type != forms[i].type && operands[1].type != forms[i].type) {
        i++;
    }
    return expand(b, &forms[i], operands, 2);
}

static struct import_code parse_above(struct parser *p, int power)
{
    /* `count` is the operator's binding power. */
    static const struct import_function operators[] = {
        {"or", 1, 'b', "(%1 or %2)", NULL},
        {"and", 2, 'b', "(%1 and %2)", NULL},
        {"==", 3, 'b', "(%1 = %2)", NULL},
        {"!=", 3, 'b', "(%1 != %2)", NULL},
        {"<=", 3, 'b', "(%1 <= %2)", NULL},
        {">=", 3, 'b', "(%1 >= %2)", NULL},
        {"<", 3, 'b', "(%1 < %2)", NULL},
        {">", 3, 'b', "(%1 > %2)", NULL},
        {"in", 3, 'b', "function($k, $c){$k in ($type($c) = 'object' ? $keys($c) : $c)}(%1, %2)",
         NULL},
        {"+", 4, '?', NULL, NULL},
        {"-", 4, 'n', "(%1 - %2)", NULL},
        {"*", 5, 'n', "(%1 * %2)", NULL},
        {"//", 5, 'n', "$floor(%1 / %2)", NULL},
        {"/", 5, 'n', "(%1 / %2)", NULL},
        {"%", 5, 'n', "(%1 % %2)", NULL},
    };
    if (++p->depth > DEPTH_MAX) {
        return fail(p);
    }
    struct import_code code = parse_selectors(p, parse_operand(p));
    for (size_t i = 0; i < sizeof operators / sizeof operators[0] && !p->b->is_azure;) {
        const struct import_function *op = &operators[i++];
        if ((int)op->count > power && take(p, op->name)) {
            struct import_code operands[] = {code, parse_above(p, (int)op->count)};
            code = op->code != NULL ? expand(p->b, op, operands, 2) : add(p->b, operands);
            i = 0;
        }
    }
    p->depth--;
    return code;
}

static struct import_code reject_syntax(struct import_builder *b, yyjson_mut_val *at,
                                        struct tt_str text)
{
    return import_reject(b, at, "the expression has unsupported syntax: %.*s",
                         TT_STR_ARG(tt_utf8_head(text, 80)));
}

struct import_code import_parse(struct import_builder *b, yyjson_mut_val *at, struct tt_str text)
{
    struct parser p = {.b = b, .at = at, .rest = text};
    struct import_code code = parse_above(&p, 0);
    return p.has_failed || tt_str_trim(p.rest).len > 0 ? reject_syntax(b, at, text) : code;
}

/* ---- values ---- */

/* Converts one of Azure's strings in which "@{...}" inserts a value. */
static struct import_code interpolate(struct import_builder *b, yyjson_mut_val *at)
{
    struct parser p = {.b = b, .at = at, .rest = tt_json_mut_str_of(at)};
    const char *code = "''";
    while (p.rest.len > 0 && !b->is_full) {
        ptrdiff_t open = tt_str_find_str(p.rest, TT_STR("@{"));
        struct tt_str plain = open >= 0 ? tt_str_head(p.rest, (size_t)open) : p.rest;
        bool is_escaped = open > 0 && plain.ptr[open - 1] == '@';
        p.rest = tt_str_skip(p.rest, plain.len + (is_escaped ? 1 : 2));
        code =
            plain.len > 0 ? import_printf(b, "%s & %s", code, import_quote(b, plain).text) : code;
        if (open >= 0 && !is_escaped) {
            struct import_code value = parse_above(&p, 0);
            code = import_printf(b, "%s & %s", code,
                                 import_call(b, at, TT_STR("string"), &value, 1).text);
            code = take(&p, "}") ? code : fail(&p).text;
        }
    }
    return p.has_failed ? reject_syntax(b, at, tt_json_mut_str_of(at))
                        : (struct import_code){import_printf(b, "(%s)", code), 's'};
}

/* Converts a string that contains an expression. Returns code without text for other values. */
static struct import_code parse_string(struct import_builder *b, yyjson_mut_val *val)
{
    struct tt_str text = tt_json_mut_str_of(val), trimmed = tt_str_trim(text);
    if (!b->is_azure) {
        return tt_str_starts(trimmed, TT_STR("${")) && tt_str_ends(trimmed, TT_STR("}"))
                   ? import_parse(b, val, tt_str(trimmed.ptr + 2, trimmed.len - 3))
                   : (struct import_code){NULL, 's'};
    }
    if (tt_str_starts(text, TT_STR("@@"))) {
        return import_quote(b, tt_str_skip(text, 1));
    }
    if (text.len > 1 && text.ptr[0] == '@' && text.ptr[1] != '{') {
        return import_parse(b, val, tt_str_skip(text, 1));
    }
    return tt_str_find_str(text, TT_STR("@{")) >= 0 ? interpolate(b, val)
                                                    : (struct import_code){NULL, 's'};
}

struct import_code import_code_of(struct import_builder *b, yyjson_mut_val *val)
{
    size_t i, count;
    yyjson_mut_val *key, *item;
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, TEXT_SIZE_MAX);
    if (yyjson_mut_is_str(val)) {
        struct import_code code = parse_string(b, val);
        return code.text != NULL ? code : import_quote(b, tt_json_mut_str_of(val));
    }
    if (!yyjson_mut_is_ctn(val)) {
        tt_json_mut_write(&buf, val);
        return (struct import_code){text_of(b, &buf), tt_json_is_number(val) ? 'n' : 'b'};
    }
    yyjson_mut_arr_foreach(val, i, count, item)
    {
        struct import_code code = import_code_of(b, item);
        tt_buf_printf(&buf, "%s%s", i > 0 ? ", " : "",
                      yyjson_mut_is_arr(item) ? code.text : as_item(b, code));
    }
    yyjson_mut_obj_foreach(val, i, count, key, item)
    {
        tt_buf_printf(&buf, "%s%s: ", i > 0 ? ", " : "", import_code_of(b, key).text);
        tt_buf_c(&buf, import_code_of(b, item).text);
    }
    return yyjson_mut_is_arr(val)
               ? (struct import_code){import_printf(b, "[%s]", text_of(b, &buf)), 'a'}
               : (struct import_code){import_printf(b, "{%s}", text_of(b, &buf)), 'o'};
}

yyjson_mut_val *import_template(struct import_builder *b, yyjson_mut_val *val)
{
    size_t i, count;
    yyjson_mut_val *key, *item;
    struct tt_str text = tt_json_mut_str_of(val);
    if (!yyjson_mut_is_ctn(val)) {
        struct import_code code = parse_string(b, val);
        if (code.text == NULL &&
            (tt_str_starts(text, TT_STR("{%")) || tt_str_ends(text, TT_STR("%}")))) {
            code = import_quote(b, text);
        }
        return code.text != NULL ? import_expression(b, "%s", code.text)
               : val != NULL     ? tt_json_copy(b->doc, val)
                                 : NULL;
    }
    yyjson_mut_val *out = yyjson_mut_is_arr(val) ? yyjson_mut_arr(b->doc) : yyjson_mut_obj(b->doc);
    yyjson_mut_arr_foreach(val, i, count, item)
    {
        b->is_full |= !yyjson_mut_arr_append(out, import_template(b, item));
    }
    yyjson_mut_obj_foreach(val, i, count, key, item)
    {
        if (parse_string(b, key).text != NULL) { /* a template cannot compute names */
            return import_expression(b, "%s", import_code_of(b, val).text);
        }
        import_put(b, out, import_text(b, key), import_template(b, item));
    }
    return out;
}
