/* "$$" yields a dollar sign. A reference to an unknown name, or one that is never closed, is left
 * unchanged. The text is scanned once from left to right; the absence of a closing ")" is
 * remembered, which keeps the scan linear. */
#include "agent/pod/expand.h"

#include "base/buf.h"

void expander_init(struct expander *expander, struct tt_arena *arena)
{
    *expander = (struct expander){
        .arena = arena, .newest = tt_map_new(EXPAND_VARIABLES_MAX, NULL), .left = EXPAND_TOTAL_MAX};
}

void expander_fini(struct expander *expander)
{
    tt_map_free(expander->newest);
}

static int charge(struct expander *expander, size_t size, struct tt_err *err)
{
    if (size > expander->left) {
        return TT_FAIL(
            err, TT_ETOOLARGE,
            "environment, command and arguments together exceed the exec limit of %d KiB",
            EXPAND_TOTAL_MAX >> 10);
    }
    expander->left -= size;
    return TT_OK;
}

int expander_add(struct expander *expander, const struct rt_env *variable, struct tt_err *err)
{
    struct tt_str name = tt_str_c(variable->name);
    size_t size = name.len + strlen(variable->value) + 2; /* '=' and NUL */
    if (size > EXPAND_TEXT_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "variable %.*s exceeds the exec limit of %d KiB",
                       TT_STR_ARG(tt_utf8_head(name, 64)), EXPAND_TEXT_MAX >> 10);
    }
    int r = charge(expander, size, err);
    if (r == TT_OK &&
        tt_map_set(expander->newest, name, (void *)(uintptr_t)variable, err) != TT_OK) {
        r = TT_FAIL(err, TT_ETOOLARGE, "a container may have at most %d variables",
                    EXPAND_VARIABLES_MAX);
    }
    return r;
}

bool expander_is_newest(const struct expander *expander, const struct rt_env *variable)
{
    return tt_map_get(expander->newest, tt_str_c(variable->name)) == variable;
}

/* Expands the text after a '$' and returns the number of bytes consumed. *may_close is cleared once
 * no ")" remains. */
static size_t expand_one(const struct expander *expander, struct tt_str text, bool *may_close,
                         struct tt_buf *out)
{
    if (text.len > 0 && text.ptr[0] == '$') {
        tt_buf_char(out, '$');
        return 1;
    }
    ptrdiff_t end = -1;
    if (*may_close && text.len > 0 && text.ptr[0] == '(') {
        end = tt_str_find(text, ')');
        *may_close = end >= 0;
    }
    if (end < 0) {
        tt_buf_char(out, '$');
        return 0;
    }
    const struct rt_env *variable =
        tt_map_get(expander->newest, tt_str(text.ptr + 1, (size_t)end - 1));
    if (variable != NULL) {
        tt_buf_c(out, variable->value);
    } else {
        tt_buf_char(out, '$');
        tt_buf_append(out, text.ptr, (size_t)end + 1);
    }
    return (size_t)end + 1;
}

int expander_value(const struct expander *expander, struct tt_str text, const char **ret_text,
                   struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf out;
    bool may_close = true;
    tt_buf_init(&out, EXPAND_TEXT_MAX - 1);
    while (text.len > 0 && tt_buf_ok(&out)) {
        ptrdiff_t dollar = tt_str_find(text, '$');
        size_t plain = dollar < 0 ? text.len : (size_t)dollar;
        tt_buf_append(&out, text.ptr, plain);
        text = tt_str_skip(text, plain);
        if (dollar >= 0) {
            text = tt_str_skip(text, 1);
            text = tt_str_skip(text, expand_one(expander, text, &may_close, &out));
        }
    }
    const char *copy =
        tt_buf_ok(&out) ? tt_arena_strndup(expander->arena, out.ptr ? out.ptr : "", out.len) : NULL;
    if (copy == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "a value exceeds the exec limit of %d KiB after $(NAME) expansion",
                       EXPAND_TEXT_MAX >> 10);
    }
    *ret_text = copy;
    return TT_OK;
}

int expander_word(struct expander *expander, struct tt_str text, const char **ret_text,
                  struct tt_err *err)
{
    int r = expander_value(expander, text, ret_text, err);
    return r == TT_OK ? charge(expander, strlen(*ret_text) + 1, err) : r;
}
