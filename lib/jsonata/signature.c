/* Parses function signatures and matches arguments to them. The syntax is described at
 * docs.jsonata.org/programming#function-signatures. */
#include "lib/jsonata/function.h"

static const char SYMBOLS[] = "mlbnsaof"; /* by enum jn_type */

/* Returns the set of types that a parameter of the type `symbol` accepts, or 0. */
static uint8_t types_of(char symbol)
{
    const char *found = memchr(SYMBOLS, symbol, sizeof SYMBOLS - 1);
    if (symbol == 'x' || symbol == 'j') {
        return symbol == 'x' ? 0xff : 0xff & ~(1 << JN_FUNCTION);
    }
    return (uint8_t)(found != NULL ? 1U << (found - SYMBOLS) : 0U);
}

/* Removes and returns the text up to the bracket that closes one that has been removed. */
static struct tt_str take_bracketed(struct tt_str *text, char open, char close)
{
    size_t size = 0;
    for (int depth = 1; size < text->len; size++) {
        depth += (text->ptr[size] == open) - (text->ptr[size] == close);
        if (depth == 0) {
            break;
        }
    }
    struct tt_str inner = tt_str_head(*text, size);
    *text = tt_str_skip(*text, size + 1);
    return inner;
}

static struct jn_parameter read_parameter(struct jn_run *run, char symbol, struct tt_str *rest)
{
    struct jn_parameter parameter = {.symbol = symbol, .types = symbol != 'f'};
    struct tt_str choice = symbol == '(' ? take_bracketed(rest, '(', ')') : tt_str(&symbol, 1);
    for (size_t i = 0; i < choice.len; i++) {
        parameter.types |= symbol == 'a' ? 0xff : types_of(choice.ptr[i]);
    }
    if (tt_str_find(choice, '<') >= 0) {
        (void)jn_fail(run, "S0402: A choice of types cannot contain a type parameter");
    }
    if (jn_take(rest, "<")) {
        struct tt_str inner = take_bracketed(rest, '<', '>');
        parameter.item_symbol = inner.len > 0 ? inner.ptr[0] : 0;
        if (symbol != 'a' && symbol != 'f') {
            (void)jn_fail(run, "S0401: Only arrays and functions can have a type parameter");
        }
    }
    return parameter;
}

void jn_signature_parse(struct jn_run *run, struct tt_str text, struct jn_signature *ret)
{
    ret->count = 0;
    (void)jn_scan(run, 8 * text.len);
    while (text.len > 0 && text.ptr[0] != ':') {
        char symbol = text.ptr[0];
        text = tt_str_skip(text, 1);
        if (symbol == '(' || types_of(symbol) != 0) {
            if (ret->count == JN_PARAMETERS_MAX) {
                jn_exceed(run, "limit on the parameters of a signature");
                return;
            }
            ret->parameters[ret->count++] = read_parameter(run, symbol, &text);
        } else if (ret->count > 0) {
            struct jn_parameter *last = &ret->parameters[ret->count - 1];
            last->is_context |= symbol == '-';
            last->is_optional |= symbol == '-' || symbol == '?';
            last->is_repeated |= symbol == '+';
        }
    }
}

struct matching {
    struct jn_run *run;
    struct tt_str name; /* of the function */
    struct jn_signature signature;
    struct jn_value args;
    uint32_t counts[JN_PARAMETERS_MAX]; /* arguments that each parameter takes */
    size_t matched;                     /* the most arguments that any attempt accepted */
};

static bool accepts(const struct jn_parameter *parameter, struct jn_value value)
{
    return parameter->types >> value.type & 1;
}

/* Distributes the arguments from `first` on over the parameters from `index` on. */
static bool distribute(struct matching *m, size_t index, size_t first)
{
    size_t left = jn_count(m->args) - first, count = 0;
    m->matched = first > m->matched ? first : m->matched;
    if (index == m->signature.count) {
        return left == 0;
    }
    const struct jn_parameter *parameter = &m->signature.parameters[index];
    while (count < left && (count == 0 || parameter->is_repeated) && jn_scan(m->run, 8) &&
           accepts(parameter, jn_item(m->run, m->args, first + count))) {
        count++;
    }
    for (count++; count-- > !parameter->is_optional && jn_scan(m->run, 8);) {
        m->counts[index] = (uint32_t)count;
        if (distribute(m, index + 1, first + count)) {
            return true;
        }
    }
    return false;
}

static struct jn_value convert(struct matching *m, const struct jn_parameter *parameter, size_t at)
{
    struct jn_value value = jn_item(m->run, m->args, at);
    if (parameter->symbol != 'a' || !jn_is_defined(value)) {
        return value;
    }
    uint8_t types = types_of(parameter->item_symbol);
    for (size_t i = 0; types != 0 && i < jn_count(value) && jn_scan(m->run, 8); i++) {
        if (!(types >> jn_item(m->run, value, i).type & 1)) {
            return jn_fail(m->run, "T0412: An item of argument %zu of $%.*s has the wrong type",
                           at + 1, TT_STR_ARG(m->name));
        }
    }
    return value.type == JN_ARRAY ? value : jn_array_of(m->run, value, 0);
}

struct jn_value jn_signature_apply(struct jn_run *run, struct tt_str text, struct tt_str name,
                                   struct jn_value args, struct jn_value input)
{
    struct matching m = {.run = run, .name = name, .args = args};
    jn_signature_parse(run, text, &m.signature);
    if (!distribute(&m, 0, 0)) {
        return jn_fail(run, "T0410: Argument %zu of $%.*s does not match the signature <%.*s>",
                       m.matched + 1, TT_STR_ARG(name), TT_STR_ARG(tt_utf8_head(text, 80)));
    }
    struct jn_value valid = jn_array(run, 0);
    (void)jn_reserve(run, valid, m.signature.count);
    for (size_t i = 0, at = 0; i < m.signature.count; i++) {
        const struct jn_parameter *parameter = &m.signature.parameters[i];
        if (m.counts[i] == 0 && parameter->is_context && !accepts(parameter, input)) {
            return jn_fail(run, "T0411: The context value cannot be argument %zu of $%.*s", at + 1,
                           TT_STR_ARG(name));
        }
        if (m.counts[i] == 0) {
            /* An omitted parameter does not shift the arguments that follow it. */
            jn_push(run, valid, parameter->is_context ? input : jn_item(run, args, at++));
        }
        for (size_t k = 0; k < m.counts[i]; k++) {
            jn_push(run, valid, convert(&m, parameter, at++));
        }
    }
    return valid;
}
