/* Only whole values match in tt_redact_text. A response is data for later states, and unrelated
 * values often share a part with a credential, such as the header of a JWT. Matching parts would
 * also confirm guesses of single bytes. */
#include "lib/redact/redact.h"

#include <ctype.h>

#include "base/intmath.h"
#include "lib/http/uri.h"

enum {
    WORD_SIZE_MIN = 4, /* shorter values match only a text that equals them */
    BLOCKS_SIZE_MAX = 256,
    ENCODED_SIZE_MAX = 32 << 20,
    NUMBER_SIZE_MAX = 2048,
};
#define REDACTED "(sensitive value)"

/* ---- recording ---- */

static bool add_text(yyjson_mut_doc *doc, yyjson_mut_val *values, struct tt_str text)
{
    return text.len == 0 || yyjson_mut_arr_add_strncpy(doc, values, text.ptr, text.len);
}

bool tt_redact_add(yyjson_mut_doc *doc, yyjson_mut_val *values, struct tt_str value)
{
    struct tt_str text = tt_str_trim(value);
    bool ok = add_text(doc, values, text);
    if (text.len < WORD_SIZE_MIN) {
        return ok;
    }
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, ENCODED_SIZE_MAX);
    tt_uri_encode(&buf, text);
    if (buf.len != text.len) {
        ok &= add_text(doc, values, tt_buf_view(&buf));
    }
    tt_buf_reset(&buf);
    tt_json_mut_write(&buf, yyjson_mut_strn(doc, text.ptr, text.len));
    if (tt_buf_ok(&buf) && buf.len != text.len + 2) { /* without the quotes */
        ok &= add_text(doc, values, tt_str(buf.ptr + 1, buf.len - 2));
    }
    tt_buf_reset(&buf);
    char *base64 = tt_buf_reserve(&buf, tt_base64_encoded_size(value.len) + 1);
    if (base64 != NULL) {
        ok &= add_text(doc, values, tt_str(base64, tt_base64_encode(value.ptr, value.len, base64)));
    }
    return ok;
}

bool tt_redact_add_blocks(yyjson_mut_doc *doc, yyjson_mut_val *values, struct tt_str value)
{
    size_t size = tt_size_min(value.len, BLOCKS_SIZE_MAX);
    for (size_t from = 0; from + TT_REDACT_BLOCK_SIZE <= size; from += TT_REDACT_BLOCK_SIZE) {
        if (!add_text(doc, values, tt_str(value.ptr + from, TT_REDACT_BLOCK_SIZE))) {
            return false;
        }
    }
    return true;
}

yyjson_mut_val *tt_redact_credentials(struct tt_arena *arena, struct tt_str user,
                                      struct tt_str secret, bool is_error)
{
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_mut_val *values = yyjson_mut_arr(doc);
    bool ok = values != NULL && tt_redact_add(doc, values, secret) &&
              (!is_error || tt_redact_add_blocks(doc, values, secret));
    if (ok && user.len > 0) {
        const char *pair =
            tt_arena_printf(arena, "%.*s:%.*s", TT_STR_ARG(user), TT_STR_ARG(secret));
        /* Some APIs expect their key as the user name, with an empty or fixed password. */
        bool is_key = secret.len == 0 ||
                      (user.len >= TT_REDACT_CREDENTIAL_SIZE_MIN && tt_str_find(user, '@') < 0);
        ok = pair != NULL && tt_redact_add(doc, values, tt_str_c(pair)) &&
             (!is_key || (tt_redact_add(doc, values, user) &&
                          (!is_error || tt_redact_add_blocks(doc, values, user))));
    }
    return ok ? values : NULL;
}

/* ---- searching ---- */

ptrdiff_t tt_redact_find(struct tt_str text, size_t from, struct tt_str secret)
{
    while (from + secret.len <= text.len) {
        const char *found = memmem(text.ptr + from, text.len - from, secret.ptr, secret.len);
        if (found == NULL) {
            return -1;
        }
        size_t at = (size_t)(found - text.ptr), end = at + secret.len;
        if (secret.len >= TT_REDACT_SUBSTRING_SIZE_MIN ||
            ((at == 0 || !isalnum((unsigned char)found[-1])) &&
             (end == text.len || !isalnum((unsigned char)text.ptr[end])))) {
            return (ptrdiff_t)at;
        }
        from = at + 1;
    }
    return -1;
}

bool tt_redact_contains(struct tt_str text, struct tt_str secret)
{
    return secret.len < WORD_SIZE_MIN ? tt_str_eq(text, secret)
                                      : tt_redact_find(text, 0, secret) >= 0;
}

/* ---- replacing ---- */

void tt_redact_write(struct tt_str text, const bool *is_hidden, struct tt_buf *buf)
{
    bool was_hidden = false;
    for (size_t i = 0, n; i < text.len;
         i += n) { /* by character, so that the result is valid UTF-8 */
        n = tt_utf8_sequence(tt_str_skip(text, i));
        n = n > 0 ? n : 1;
        bool hides = is_hidden[i] || is_hidden[i + n - 1];
        tt_buf_str(buf, !hides       ? tt_str(text.ptr + i, n)
                        : was_hidden ? TT_STR("")
                                     : TT_STR(REDACTED));
        was_hidden = hides;
    }
}

struct tt_str tt_redact_text(struct tt_arena *arena, yyjson_mut_val *values, struct tt_str text)
{
    TT_AUTO_FREE bool *is_hidden = NULL;
    yyjson_mut_val *item;
    size_t i, n;
    yyjson_mut_arr_foreach(values, i, n, item)
    {
        struct tt_str secret = tt_json_mut_str_of(item);
        if (!tt_redact_contains(text, secret)) {
            continue;
        }
        is_hidden = is_hidden != NULL ? is_hidden : tt_xcalloc(text.len, sizeof(bool));
        /* Searching for overlapping matches would take quadratic time. */
        for (ptrdiff_t at = 0; (at = tt_redact_find(text, (size_t)at, secret)) >= 0;
             at += (ptrdiff_t)secret.len) {
            memset(is_hidden + at, true, secret.len);
        }
    }
    if (is_hidden == NULL) {
        return text;
    }
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, (text.len + 1) * sizeof REDACTED);
    tt_redact_write(text, is_hidden, &buf);
    char *copy = tt_buf_ok(&buf) ? tt_arena_strndup(arena, buf.ptr, buf.len) : NULL;
    return copy != NULL ? tt_str(copy, buf.len) : TT_STR(REDACTED);
}

static void redact_scalar(struct tt_arena *arena, yyjson_mut_val *values, yyjson_val *value)
{
    TT_AUTO_BUF struct tt_buf number;
    struct tt_str text = tt_json_str_of(value);
    tt_buf_init(&number, NUMBER_SIZE_MAX);
    if (yyjson_is_num(value) || yyjson_is_raw(value)) {
        tt_json_write(&number, value);
        text = tt_buf_view(&number);
    }
    struct tt_str redacted = tt_redact_text(arena, values, text);
    if (redacted.ptr != text.ptr) {
        (void)yyjson_set_strn(value, redacted.ptr, redacted.len); /* fails only for a container */
    }
}

/* The parser's depth limit bounds the recursion. */
void tt_redact_json(struct tt_arena *arena, yyjson_mut_val *values, yyjson_val *value)
{
    yyjson_val *key, *item;
    size_t i, n;
    if (yyjson_mut_arr_size(values) == 0) {
        return;
    }
    redact_scalar(arena, values, value);
    yyjson_arr_foreach(value, i, n, item)
    {
        tt_redact_json(arena, values, item);
    }
    yyjson_obj_foreach(value, i, n, key, item)
    {
        if (yyjson_get_len(key) >= TT_REDACT_SUBSTRING_SIZE_MIN) {
            redact_scalar(arena, values, key);
        }
        tt_redact_json(arena, values, item);
    }
}
