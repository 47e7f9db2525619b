/* Library functions for JSON, YAML, base64 and hashes, and the conversion of values to JSON.
 * Failure modes: malformed input, and values that JSON cannot hold. */
#include <openssl/evp.h>

#include "lib/cel/library.h"

enum { HASH_COST = 20 }; /* the cost of starting a hash */
enum hash { HASH_MD5, HASH_SHA1, HASH_SHA256, HASH_SHA512, HASH_SHA256_BASE64 };

static int encode_base64(struct cel_run *run, struct tt_str bytes, struct tt_cel_value *ret)
{
    size_t size = tt_base64_encoded_size(bytes.len);
    char *text = tt_arena_alloc(run->arena, size + 1);
    if (text == NULL) {
        return cel_out_of_memory(run);
    }
    *ret = tt_cel_text(tt_str(text, tt_base64_encode(bytes.ptr, bytes.len, text)));
    return cel_spend(run, size / CEL_BYTES_PER_STEP);
}

/* Prepares *value for encoding. A container gets `items`, and a map is sorted. Any other value
 * becomes its text, and *ret_is_string tells a string from a literal such as 1 or null. */
static int prepare(struct cel_run *run, unsigned depth, struct tt_cel_value *value,
                   bool *ret_is_string)
{
    while (value->type == TT_CEL_OPTIONAL) {
        int r = cel_spend(run, 1);
        if (r != TT_OK) {
            return r;
        }
        *value = value->count > 0 ? *value->items : tt_cel_json(NULL);
    }
    *ret_is_string = value->type == TT_CEL_STRING || value->type == TT_CEL_BYTES;
    if (depth >= TT_JSON_DEPTH_MAX) {
        return cel_fail(run, "the value is nested too deeply");
    }
    if (value->type == TT_CEL_NULL) {
        *value = tt_cel_text(TT_STR("null"));
        return TT_OK;
    }
    if (value->type == TT_CEL_BYTES) {
        return encode_base64(run, value->text, value);
    }
    if (value->type == TT_CEL_TYPE) {
        return cel_wrong_type(run, "a JSON value", value);
    }
    if (value->type == TT_CEL_LIST) {
        return cel_convert(run, 'l', value);
    }
    return cel_convert(run, value->type == TT_CEL_MAP ? 'm' : 's', value);
}

/* ---- JSON and YAML text ---- */

/* Appends a quoted string. With `escapes_html`, escapes the same characters as Go's encoder. */
static void write_string(struct tt_buf *buf, struct tt_str text, bool escapes_html)
{
    static const char special[] = "\"\\\b\f\n\r\t", letters[] = "\"\\bfnrt";
    tt_buf_char(buf, '"');
    for (size_t i = 0; i < text.len && tt_buf_ok(buf); i++) {
        unsigned char c = (unsigned char)text.ptr[i];
        const char *found = memchr(special, c, sizeof special - 1);
        struct tt_str rest = tt_str_skip(text, i);
        if (found != NULL) {
            tt_buf_char(buf, '\\');
            tt_buf_char(buf, letters[found - special]);
        } else if (c < 0x20 ||
                   (escapes_html ? tt_str_find(TT_STR("<>&"), (char)c) >= 0 : c == 0x7f)) {
            char escape[] = "\\u0000";
            tt_hex_encode(&c, 1, escape + strlen("\\u00"));
            tt_buf_c(buf, escape);
        } else if (c == 0xe2 && (tt_str_starts(rest, TT_STR("\u2028")) ||
                                 tt_str_starts(rest, TT_STR("\u2029")))) {
            tt_buf_c(buf, rest.ptr[2] == '\xa8' ? "\\u2028" : "\\u2029");
            i += 2;
        } else {
            tt_buf_char(buf, (char)c);
        }
    }
    tt_buf_char(buf, '"');
}

static int write_json(struct cel_run *run, struct tt_cel_value value, unsigned depth,
                      struct tt_buf *buf)
{
    bool is_string;
    int r = prepare(run, depth, &value, &is_string);
    bool is_map = value.type == TT_CEL_MAP;
    if (r) {
        return r;
    }
    if (is_string) {
        write_string(buf, value.text, true);
    } else if (value.type == TT_CEL_STRING) {
        tt_buf_str(buf, value.text);
    } else {
        tt_buf_char(buf, is_map ? '{' : '[');
        for (size_t i = 0; r == TT_OK && i < value.count; i++) {
            tt_buf_c(buf, i == 0 ? "" : is_map && i % 2 == 1 ? ":" : ",");
            r = write_json(run, value.items[i], depth + 1, buf);
        }
        tt_buf_char(buf, is_map ? '}' : ']');
    }
    return r;
}

int cel_write_json(struct cel_run *run, struct tt_cel_value value, struct tt_buf *buf)
{
    return write_json(run, value, 0, buf);
}

struct yaml_position {
    unsigned depth;
    int indent;     /* column of the enclosing block's entries */
    bool after_key; /* the line ends with "key:"; otherwise it is empty or ends with "- " */
};

/* Appends a prepared scalar or empty container, and ends the line. */
static void write_yaml_leaf(struct tt_buf *buf, const struct tt_cel_value *value, bool is_string)
{
    if (is_string) {
        write_string(buf, value->text, false);
    } else if (value->type == TT_CEL_STRING) {
        tt_buf_str(buf, value->text);
    } else {
        tt_buf_c(buf, value->type == TT_CEL_MAP ? "{}" : "[]");
    }
    tt_buf_char(buf, '\n');
}

static int write_yaml(struct cel_run *run, struct tt_cel_value value, struct yaml_position at,
                      struct tt_buf *buf)
{
    bool is_string;
    int r = prepare(run, at.depth, &value, &is_string);
    bool is_map = value.type == TT_CEL_MAP;
    if (r) {
        return r;
    }
    if (value.type == TT_CEL_STRING || value.count == 0) {
        tt_buf_c(buf, at.after_key ? " " : "");
        write_yaml_leaf(buf, &value, is_string);
        return TT_OK;
    }
    tt_buf_c(buf, at.after_key ? "\n" : "");
    /* A list is not indented below its key. */
    struct yaml_position inner = {at.depth + 1, at.indent + (at.after_key && !is_map ? 0 : 2),
                                  is_map};
    for (size_t i = 0; r == TT_OK && i < value.count; i++) {
        tt_buf_printf(buf, "%*s", i > 0 || at.after_key ? inner.indent : 0, "");
        if (is_map) {
            write_string(buf, value.items[i++].text, false);
        }
        tt_buf_c(buf, is_map ? ":" : "- ");
        r = write_yaml(run, value.items[i], inner, buf);
    }
    return r;
}

/* Implements jsonencode (variant 0) and yamlencode (1). */
static int fn_encode(const struct cel_call *call, struct tt_cel_value *ret)
{
    TT_AUTO_BUF struct tt_buf buf;
    cel_text_begin(call->run, &buf);
    int r = call->variant
                ? write_yaml(call->run, call->args[0], (struct yaml_position){.indent = -2}, &buf)
                : write_json(call->run, call->args[0], 0, &buf);
    return cel_text_end(call->run, r, &buf, ret);
}

static int fn_jsondecode(const struct cel_call *call, struct tt_cel_value *ret)
{
    yyjson_mut_doc *doc = NULL;
    int r = cel_spend(call->run, call->args[0].text.len / 2);
    if (r) {
        return r;
    }
    r = tt_json_parse(call->run->arena, call->args[0].text, TT_JSON_DUPLICATES_REJECT, NULL, &doc,
                      NULL);
    if (r) {
        return r == TT_ETOOLARGE ? cel_out_of_memory(call->run)
                                 : cel_fail(call->run, "the string is not valid JSON");
    }
    *ret = tt_cel_json(yyjson_mut_doc_get_root(doc));
    return TT_OK;
}

/* ---- JSON documents ---- */

static int new_scalar(struct cel_run *run, struct tt_str text, bool is_string, yyjson_mut_doc *doc,
                      yyjson_mut_val **ret)
{
    int64_t number = 0;
    if (is_string && (tt_str_find(text, '\0') >= 0 || !tt_utf8_valid(text))) {
        return cel_fail(run, "a string contains a NUL character or invalid UTF-8");
    }
    if (is_string) {
        *ret = yyjson_mut_strncpy(doc, text.len > 0 ? text.ptr : "", text.len);
    } else if (tt_str_eq_c(text, "null")) {
        *ret = yyjson_mut_null(doc);
    } else if (tt_str_eq_c(text, "true") || tt_str_eq_c(text, "false")) {
        *ret = yyjson_mut_bool(doc, text.len == 4);
    } else if (tt_str_to_i64(text, &number)) {
        *ret = yyjson_mut_sint(doc, number);
    } else {
        *ret = yyjson_mut_rawncpy(doc, text.ptr, text.len);
    }
    return *ret != NULL ? TT_OK : cel_out_of_memory(run);
}

/* Copies a container that is backed by JSON, which keeps its member order and exact numbers. */
static int copy_json(struct cel_run *run, yyjson_mut_val *json, yyjson_mut_doc *doc,
                     yyjson_mut_val **ret)
{
    size_t used = tt_arena_used(run->arena);
    *ret = tt_json_copy(doc, json);
    return *ret != NULL ? cel_spend(run, (tt_arena_used(run->arena) - used) / 64)
                        : cel_out_of_memory(run);
}

static int new_json(struct cel_run *run, struct tt_cel_value value, unsigned depth,
                    yyjson_mut_doc *doc, yyjson_mut_val **ret)
{
    bool is_string;
    if (value.json != NULL) {
        return copy_json(run, value.json, doc, ret);
    }
    int r = prepare(run, depth, &value, &is_string);
    if (r || value.type == TT_CEL_STRING) {
        return r ? r : new_scalar(run, value.text, is_string, doc, ret);
    }
    *ret = value.type == TT_CEL_MAP ? yyjson_mut_obj(doc) : yyjson_mut_arr(doc);
    yyjson_mut_val *previous = NULL;
    for (size_t i = 0; *ret != NULL && i < value.count; i++) {
        yyjson_mut_val *item = NULL;
        r = new_json(run, value.items[i], depth + 1, doc, &item);
        if (r) {
            return r;
        }
        if (value.type == TT_CEL_LIST) {
            (void)yyjson_mut_arr_append(*ret, item); /* fails only for NULL */
        } else if (i % 2 == 1) {
            (void)yyjson_mut_obj_add(*ret, previous, item);
        }
        previous = item;
    }
    return *ret != NULL ? TT_OK : cel_out_of_memory(run);
}

int tt_cel_to_json(const struct tt_cel_run *params, const struct tt_cel_value *value,
                   yyjson_mut_doc *doc, yyjson_mut_val **ret_json, struct tt_err *err)
{
    struct cel_run run = {.arena = params->arena, .budget = params->budget};
    int r = new_json(&run, *value, 0, doc, ret_json);
    return r ? TT_FAIL(err, r, "%s", tt_err_cause(&run.err))
             : tt_json_check(*ret_json, SIZE_MAX, err);
}

/* ---- base64 and hashes ---- */

static int fn_base64encode(const struct cel_call *call, struct tt_cel_value *ret)
{
    return encode_base64(call->run, call->args[0].text, ret);
}

static int fn_base64decode(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str text = call->args[0].text;
    char *bytes = tt_arena_alloc(call->run->arena, 2 * text.len + 1);
    size_t count = 0;
    if (bytes == NULL) {
        return cel_out_of_memory(call->run);
    }
    char *digits = bytes + text.len;
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] != '\n' && text.ptr[i] != '\r') {
            digits[count++] = text.ptr[i];
        }
    }
    ptrdiff_t size = tt_base64_decode(tt_str(digits, count), bytes, text.len);
    if (size < 0) {
        return cel_fail(call->run, "the string is not valid base64");
    }
    *ret = tt_cel_text(tt_str(bytes, (size_t)size));
    return tt_utf8_valid(ret->text) ? TT_OK : cel_fail(call->run, "the result is not valid UTF-8");
}

static int fn_hash(const struct cel_call *call, struct tt_cel_value *ret)
{
    static const EVP_MD *(*const digests[])(void) = {[HASH_MD5] = EVP_md5,
                                                     [HASH_SHA1] = EVP_sha1,
                                                     [HASH_SHA256] = EVP_sha256,
                                                     [HASH_SHA512] = EVP_sha512,
                                                     [HASH_SHA256_BASE64] = EVP_sha256};
    struct tt_str text = call->args[0].text;
    unsigned char digest[EVP_MAX_MD_SIZE];
    char hex[2 * EVP_MAX_MD_SIZE + 1];
    unsigned size = 0;
    int r = cel_spend(call->run, HASH_COST);
    if (r) {
        return r;
    }
    if (EVP_Digest(text.ptr, text.len, digest, &size, digests[call->variant](), NULL) != 1) {
        return cel_fail(call->run, "OpenSSL does not provide this hash");
    }
    return call->variant == HASH_SHA256_BASE64
               ? encode_base64(call->run, tt_str((const char *)digest, size), ret)
               : cel_text_copy(call->run, tt_str(hex, tt_hex_encode(digest, size, hex)), ret);
}

const struct cel_library_function cel_encoding_functions[] = {
    {"jsonencode", "value", "a", fn_encode, 0},
    {"yamlencode", "value", "a", fn_encode, 1},
    {"jsondecode", "string", "s", fn_jsondecode, 0},
    {"base64encode", "string", "s", fn_base64encode, 0},
    {"base64decode", "string", "s", fn_base64decode, 0},
    {"md5", "string", "s", fn_hash, HASH_MD5},
    {"sha1", "string", "s", fn_hash, HASH_SHA1},
    {"sha256", "string", "s", fn_hash, HASH_SHA256},
    {"sha512", "string", "s", fn_hash, HASH_SHA512},
    {"base64sha256", "string", "s", fn_hash, HASH_SHA256_BASE64},
    {0},
};
