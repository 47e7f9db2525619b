/* The decoder checks every length against the remaining input before it allocates. Recursion is
 * bounded by the depth of the type (type.c) and, for dynamic values, by DEPTH_MAX. The encoder
 * needs the type mainly to recognize numbers and dynamic values. */
#include "reconciler/terraform/value.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/json/build.h"
#include "model/stack/interpolate.h"

enum {
    DEPTH_MAX = 32,
    NUMBER_SIZE = 40,
    DIGITS_MIN = 15, /* digits that every double preserves */
    DIGITS_MAX = 17, /* digits that distinguish all doubles */
    TYPE_CHUNK = 4 << 10,
    TYPE_SIZE_MAX = 1 << 20, /* of a dynamic value's type */
};
/* The marker is a raw value that is valid JSON. Numbers, the only other raw values, have no
 * quotes. */
#define UNKNOWN "\"(known after apply)\""

/* MessagePack format bytes. */
enum {
    FIX_MAP = 0x80,
    FIX_ARRAY = 0x90,
    FIX_STR = 0xa0,
    NIL = 0xc0,
    NO = 0xc2,
    YES = 0xc3,
    BIN_8 = 0xc4,
    BIN_32 = 0xc6,
    EXT_8 = 0xc7,
    EXT_32 = 0xc9,
    FLOAT_32 = 0xca,
    FLOAT_64 = 0xcb,
    UINT_8 = 0xcc,
    UINT_64 = 0xcf,
    INT_8 = 0xd0,
    INT_64 = 0xd3,
    FIX_EXT_1 = 0xd4,
    FIX_EXT_16 = 0xd8,
    STR_8 = 0xd9,
    STR_32 = 0xdb,
    ARRAY_16 = 0xdc,
    ARRAY_32 = 0xdd,
    MAP_16 = 0xde,
    MAP_32 = 0xdf,
    FIX_INT_NEGATIVE = 0xe0,
};

yyjson_mut_val *tf_unknown(yyjson_mut_doc *doc)
{
    return yyjson_mut_raw(doc, UNKNOWN);
}

bool tf_is_unknown(yyjson_mut_val *value)
{
    return yyjson_mut_is_raw(value) && yyjson_mut_get_len(value) > 0 &&
           yyjson_mut_get_raw(value)[0] == '"';
}

void tf_mark_unknown(yyjson_mut_val *value)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    if (tt_str_find_str(tt_json_mut_str_of(value), TT_STR(TT_UNKNOWN)) >= 0) {
        (void)yyjson_mut_set_raw(value, UNKNOWN, sizeof UNKNOWN - 1); /* fails only for NULL */
        return;
    }
    yyjson_mut_arr_foreach(value, i, n, item)
    {
        tf_mark_unknown(item);
    }
    yyjson_mut_obj_foreach(value, i, n, key, item)
    {
        tf_mark_unknown(item);
    }
}

/* ---- reading ---- */

struct reader {
    struct tt_str left; /* not read yet */
    yyjson_mut_doc *doc;
    unsigned depth; /* nesting of dynamic values */
};

enum shape {
    SHAPE_BAD,
    SHAPE_NIL,
    SHAPE_BOOL,
    SHAPE_INT,
    SHAPE_FLOAT,
    SHAPE_STR,
    SHAPE_ARRAY,
    SHAPE_MAP,
    SHAPE_UNKNOWN
};
struct head {
    enum shape shape;
    uint64_t number;  /* the value's bits, or its length in bytes, items or pairs */
    bool is_negative; /* `number` is a negative int64 */
    bool is_single;   /* float32 */
};

static yyjson_mut_val *read_value(struct reader *in, const struct tf_type *type);

static bool take(struct reader *in, size_t size, struct tt_str *ret)
{
    if (in->left.len < size) {
        return false;
    }
    *ret = tt_str_head(in->left, size);
    in->left = tt_str_skip(in->left, size);
    return true;
}

static bool take_number(struct reader *in, size_t size, uint64_t *ret)
{
    struct tt_str bytes;
    *ret = 0;
    if (!take(in, size, &bytes)) {
        return false;
    }
    for (size_t i = 0; i < size; i++) {
        *ret = *ret << 8 | (uint8_t)bytes.ptr[i];
    }
    return true;
}

static void extend_sign(struct head *head, size_t size)
{
    unsigned shift = (unsigned)(64 - 8 * size);
    head->number = (uint64_t)((int64_t)(head->number << shift) >> shift);
    head->is_negative = (int64_t)head->number < 0;
}

/* Reads the header of a format whose length or value follows the first byte. */
static bool read_sized(struct reader *in, uint8_t first, struct head *head)
{
    static const struct {
        uint8_t from, to; /* format bytes; the size doubles with each */
        uint8_t size;     /* bytes that follow `from` */
        enum shape shape;
    } rows[] = {{BIN_8, BIN_32, 1, SHAPE_STR},        {EXT_8, EXT_32, 1, SHAPE_UNKNOWN},
                {FLOAT_32, FLOAT_64, 4, SHAPE_FLOAT}, {UINT_8, UINT_64, 1, SHAPE_INT},
                {INT_8, INT_64, 1, SHAPE_INT},        {STR_8, STR_32, 1, SHAPE_STR},
                {ARRAY_16, ARRAY_32, 2, SHAPE_ARRAY}, {MAP_16, MAP_32, 2, SHAPE_MAP}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        if (first < rows[i].from || first > rows[i].to) {
            continue;
        }
        size_t size = (size_t)rows[i].size << (first - rows[i].from);
        head->shape = rows[i].shape;
        head->is_single = first == FLOAT_32;
        if (!take_number(in, size, &head->number)) {
            return false;
        }
        if (first >= INT_8 && first <= INT_64) {
            extend_sign(head, size);
        }
        return true;
    }
    return false;
}

/* Skips an extension's payload. Every extension represents an unknown value. */
static bool skip_extension(struct reader *in, uint64_t size)
{
    struct tt_str unused;
    return size < in->left.len && take(in, (size_t)size + 1, &unused); /* plus the type byte */
}

static bool read_head(struct reader *in, struct head *head)
{
    uint64_t byte;
    *head = (struct head){.shape = SHAPE_BAD};
    if (!take_number(in, 1, &byte)) {
        return false;
    }
    uint8_t first = (uint8_t)byte;
    if (first < FIX_MAP) {
        *head = (struct head){.shape = SHAPE_INT, .number = first};
    } else if (first >= FIX_INT_NEGATIVE) {
        *head = (struct head){.shape = SHAPE_INT, .number = first};
        extend_sign(head, 1);
    } else if (first < FIX_ARRAY) {
        *head = (struct head){.shape = SHAPE_MAP, .number = first & 0x0f};
    } else if (first < FIX_STR) {
        *head = (struct head){.shape = SHAPE_ARRAY, .number = first & 0x0f};
    } else if (first < NIL) {
        *head = (struct head){.shape = SHAPE_STR, .number = first & 0x1f};
    } else if (first == NIL) {
        head->shape = SHAPE_NIL;
    } else if (first == NO || first == YES) {
        *head = (struct head){.shape = SHAPE_BOOL, .number = first == YES};
    } else if (first >= FIX_EXT_1 && first <= FIX_EXT_16) {
        head->shape = SHAPE_UNKNOWN;
        return skip_extension(in, UINT64_C(1) << (first - FIX_EXT_1));
    } else if (!read_sized(in, first, head)) {
        return false;
    }
    return first < EXT_8 || first > EXT_32 || skip_extension(in, head->number);
}

/* Reports whether `text` is a JSON number, as decimal strings must be. */
static bool is_number(struct tt_str text)
{
    yyjson_doc *doc = yyjson_read(text.ptr, text.len, 0);
    bool ok = yyjson_is_num(yyjson_doc_get_root(doc));
    yyjson_doc_free(doc);
    return ok;
}

/* Formats a float as the shortest text that round-trips. Returns NULL if it is not finite. */
static yyjson_mut_val *decode_float(struct reader *in, const struct head *head)
{
    char text[NUMBER_SIZE];
    double value;
    if (head->is_single) {
        uint32_t bits = (uint32_t)head->number;
        float single;
        memcpy(&single, &bits, sizeof single);
        value = (double)single;
    } else {
        memcpy(&value, &head->number, sizeof value);
    }
    for (int digits = DIGITS_MIN; digits <= DIGITS_MAX; digits++) {
        (void)snprintf(text, sizeof text, "%.*g", digits, value);
        if (strtod(text, NULL) == value) {
            break;
        }
    }
    return isfinite(value) ? yyjson_mut_rawcpy(in->doc, text) : NULL;
}

/* Converts an integer. One that exceeds int64 becomes a raw decimal value. */
static yyjson_mut_val *decode_integer(struct reader *in, const struct head *head)
{
    char text[NUMBER_SIZE];
    if (!head->is_negative && head->number > INT64_MAX) {
        (void)snprintf(text, sizeof text, "%" PRIu64, head->number);
        return yyjson_mut_rawcpy(in->doc, text);
    }
    return yyjson_mut_sint(in->doc, (int64_t)head->number);
}

static yyjson_mut_val *read_text(struct reader *in, const struct tf_type *type, uint64_t size)
{
    struct tt_str text;
    if (size > in->left.len || !take(in, (size_t)size, &text) || !tt_utf8_valid(text)) {
        return NULL;
    }
    if (type->kind == TF_NUMBER && is_number(text)) {
        return yyjson_mut_rawncpy(in->doc, text.ptr, text.len);
    }
    return type->kind == TF_STRING ? yyjson_mut_strncpy(in->doc, text.ptr, text.len) : NULL;
}

static yyjson_mut_val *read_scalar(struct reader *in, const struct tf_type *type,
                                   const struct head *head)
{
    if (head->shape == SHAPE_STR) {
        return read_text(in, type, head->number);
    }
    if (head->shape == SHAPE_BOOL) {
        return type->kind == TF_BOOL ? yyjson_mut_bool(in->doc, head->number != 0) : NULL;
    }
    if (type->kind != TF_NUMBER || (head->shape != SHAPE_INT && head->shape != SHAPE_FLOAT)) {
        return NULL;
    }
    if (head->shape == SHAPE_FLOAT) {
        return decode_float(in, head);
    }
    return decode_integer(in, head);
}

/* ---- canonical set order ---- */

struct sorted {
    struct tt_buf text; /* the sort key */
    yyjson_mut_val *value;
};

static int by_text(const void *a, const void *b)
{
    const struct sorted *left = a, *right = b;
    return tt_str_cmp(tt_buf_view(&left->text), tt_buf_view(&right->text));
}

yyjson_mut_val *tf_set_sorted(yyjson_mut_doc *doc, yyjson_mut_val *set)
{
    size_t count = yyjson_mut_arr_size(set), i, n;
    yyjson_mut_val *item, *result = yyjson_mut_arr(doc);
    TT_AUTO_FREE struct sorted *items = tt_xcalloc(count + 1, sizeof *items);
    bool ok = result != NULL;
    yyjson_mut_arr_foreach(set, i, n, item)
    {
        items[i].value = item;
        tt_buf_init(&items[i].text, TF_VALUE_SIZE_MAX);
        tt_json_mut_write(&items[i].text, item);
    }
    qsort(items, count, sizeof *items, by_text);
    for (size_t k = 0; k < count; k++) {
        ok = ok && tt_buf_ok(&items[k].text) && yyjson_mut_arr_append(result, items[k].value);
        tt_buf_fini(&items[k].text);
    }
    return ok ? result : NULL;
}

/* ---- collections ---- */

/* Reads a dynamic value, [TYPE as JSON, VALUE], into Terraform's JSON form {type, value}. */
static yyjson_mut_val *read_any(struct reader *in)
{
    static const struct tf_type text = {.kind = TF_STRING};
    yyjson_mut_val *type_text = read_value(in, &text), *value = NULL;
    const struct tf_type *type = NULL;
    yyjson_doc *parsed = NULL;
    if (in->depth == DEPTH_MAX || !yyjson_mut_is_str(type_text)) {
        return NULL;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(TYPE_CHUNK, TYPE_SIZE_MAX);
    in->depth++;
    if (tt_json_read(arena, tt_json_mut_str_of(type_text), &parsed, NULL) == TT_OK &&
        tf_type_parse(arena, yyjson_doc_get_root(parsed), &type, NULL) == TT_OK) {
        value = read_value(in, type);
    }
    in->depth--;
    if (value == NULL) {
        return NULL;
    }
    return TT_JSON_BUILD(in->doc, "{type: %, value: %}", TT_IN(yyjson_doc_get_root(parsed)),
                         TT_IN(value));
}

static yyjson_mut_val *read_array(struct reader *in, const struct tf_type *type, uint64_t count)
{
    if (type->kind == TF_ANY) {
        return count == 2 ? read_any(in) : NULL;
    }
    bool is_tuple = type->kind == TF_TUPLE;
    yyjson_mut_val *list = yyjson_mut_arr(in->doc);
    if (count > in->left.len || (is_tuple && count != type->field_count) ||
        (!is_tuple && type->kind != TF_LIST && type->kind != TF_SET)) {
        return NULL;
    }
    for (uint64_t i = 0; i < count; i++) {
        yyjson_mut_val *item = read_value(in, is_tuple ? type->fields[i].type : type->item);
        if (item == NULL || !yyjson_mut_arr_append(list, item)) {
            return NULL;
        }
    }
    return type->kind == TF_SET && count > 1 ? tf_set_sorted(in->doc, list) : list;
}

static yyjson_mut_val *read_map(struct reader *in, const struct tf_type *type, uint64_t count)
{
    static const struct tf_type text = {.kind = TF_STRING};
    yyjson_mut_val *map = yyjson_mut_obj(in->doc);
    if (count > in->left.len || (type->kind != TF_MAP && type->kind != TF_OBJECT)) {
        return NULL;
    }
    for (uint64_t i = 0; i < count; i++) {
        yyjson_mut_val *key = read_value(in, &text);
        const struct tf_field *field = type->kind == TF_OBJECT && yyjson_mut_is_str(key)
                                           ? tf_type_field(type, tt_json_mut_str_of(key))
                                           : NULL;
        if (!yyjson_mut_is_str(key) || (type->kind == TF_OBJECT && field == NULL)) {
            return NULL;
        }
        yyjson_mut_val *value = read_value(in, field != NULL ? field->type : type->item);
        if (value == NULL || !yyjson_mut_obj_add(map, key, value)) {
            return NULL;
        }
    }
    return map;
}

static yyjson_mut_val *read_value(struct reader *in, const struct tf_type *type)
{
    struct head head;
    if (!read_head(in, &head)) {
        return NULL;
    }
    if (head.shape == SHAPE_NIL) {
        return yyjson_mut_null(in->doc);
    }
    if (head.shape == SHAPE_UNKNOWN) {
        return tf_unknown(in->doc);
    }
    if (head.shape == SHAPE_ARRAY) {
        return read_array(in, type, head.number);
    }
    return head.shape == SHAPE_MAP ? read_map(in, type, head.number) : read_scalar(in, type, &head);
}

int tf_value_read(yyjson_mut_doc *doc, const struct tf_type *type, struct tt_str bytes,
                  yyjson_mut_val **ret_value, struct tt_err *err)
{
    struct reader in = {.left = bytes, .doc = doc};
    yyjson_mut_val *value = bytes.len <= TF_VALUE_SIZE_MAX ? read_value(&in, type) : NULL;
    if (value == NULL || in.left.len > 0) {
        return TT_FAIL(err, TT_EPROTO,
                       "the provider returned a value that does not match its schema");
    }
    *ret_value = value;
    return TT_OK;
}

/* ---- writing ---- */

/* Appends `byte`, followed by `value` in `size` big-endian bytes. */
static void put(struct tt_buf *buf, uint8_t byte, uint64_t value, size_t size)
{
    tt_buf_char(buf, (char)byte);
    for (size_t i = size; i > 0; i--) {
        tt_buf_char(buf, (char)(uint8_t)(value >> (8 * (i - 1))));
    }
}

static void put_text(struct tt_buf *buf, struct tt_str text)
{
    put(buf, STR_32, text.len, sizeof(uint32_t));
    tt_buf_str(buf, text);
}

/* Encodes integers natively and other numbers as decimal strings, which keep every digit. */
static void put_number(struct tt_buf *buf, yyjson_mut_val *value)
{
    int64_t number;
    if (tt_json_mut_to_i64(value, &number)) {
        put(buf, INT_64, (uint64_t)number, sizeof(uint64_t));
    } else if (yyjson_mut_is_uint(value)) {
        put(buf, UINT_64, yyjson_mut_get_uint(value), sizeof(uint64_t));
    } else if (yyjson_mut_is_raw(value)) {
        put_text(buf, tt_str(yyjson_mut_get_raw(value), yyjson_mut_get_len(value)));
    } else {
        buf->failed = true;
    }
}

static void put_any(struct tt_buf *buf, yyjson_mut_val *value)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(TYPE_CHUNK, TYPE_SIZE_MAX);
    const struct tf_type *type = NULL;
    yyjson_doc *parsed = NULL;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TYPE_SIZE_MAX);
    tt_json_mut_write(&text, yyjson_mut_obj_get(value, "type"));
    if (!tt_buf_ok(&text) || tt_json_read(arena, tt_buf_view(&text), &parsed, NULL) != TT_OK ||
        tf_type_parse(arena, yyjson_doc_get_root(parsed), &type, NULL) != TT_OK) {
        buf->failed = true;
        return;
    }
    put(buf, FIX_ARRAY | 2, 0, 0);
    put(buf, BIN_32, text.len, sizeof(uint32_t));
    tt_buf_str(buf, tt_buf_view(&text));
    tf_value_write(buf, type, yyjson_mut_obj_get(value, "value"));
}

static void put_list(struct tt_buf *buf, const struct tf_type *type, yyjson_mut_val *list)
{
    size_t i, n;
    yyjson_mut_val *item;
    buf->failed |= type->kind == TF_TUPLE && yyjson_mut_arr_size(list) != type->field_count;
    put(buf, ARRAY_32, yyjson_mut_arr_size(list), sizeof(uint32_t));
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        if (!tt_buf_ok(buf)) {
            return;
        }
        tf_value_write(buf, type->kind == TF_TUPLE ? type->fields[i].type : type->item, item);
    }
}

static void put_map(struct tt_buf *buf, const struct tf_type *type, yyjson_mut_val *map)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    put(buf, MAP_32, yyjson_mut_obj_size(map), sizeof(uint32_t));
    yyjson_mut_obj_foreach(map, i, n, key, item)
    {
        put_text(buf, tt_json_mut_str_of(key));
        tf_value_write(buf, type->item, item);
    }
}

/* Encodes an object with all of its fields, including absent ones. */
static void put_object(struct tt_buf *buf, const struct tf_type *type, yyjson_mut_val *object)
{
    put(buf, MAP_32, type->field_count, sizeof(uint32_t));
    for (size_t i = 0; i < type->field_count; i++) {
        put_text(buf, type->fields[i].name);
        tf_value_write(buf, type->fields[i].type, tt_json_member(object, type->fields[i].name));
    }
}

/* Reports whether the value has the JSON shape that its type requires. */
static bool matches_type(const struct tf_type *type, yyjson_mut_val *value)
{
    switch (type->kind) {
    case TF_STRING:
        return yyjson_mut_is_str(value);
    case TF_NUMBER:
        return tt_json_is_number(value);
    case TF_BOOL:
        return yyjson_mut_is_bool(value);
    case TF_LIST:
    case TF_SET:
    case TF_TUPLE:
        return yyjson_mut_is_arr(value);
    case TF_ANY:
    case TF_MAP:
    case TF_OBJECT:
        break;
    }
    return yyjson_mut_is_obj(value);
}

static void put_typed(struct tt_buf *buf, const struct tf_type *type, yyjson_mut_val *value)
{
    switch (type->kind) {
    case TF_STRING:
        put_text(buf, tt_json_mut_str_of(value));
        break;
    case TF_NUMBER:
        put_number(buf, value);
        break;
    case TF_BOOL:
        put(buf, yyjson_mut_is_true(value) ? YES : NO, 0, 0);
        break;
    case TF_ANY:
        put_any(buf, value);
        break;
    case TF_LIST:
    case TF_SET:
    case TF_TUPLE:
        put_list(buf, type, value);
        break;
    case TF_MAP:
        put_map(buf, type, value);
        break;
    case TF_OBJECT:
        put_object(buf, type, value);
        break;
    }
}

void tf_value_write(struct tt_buf *buf, const struct tf_type *type, yyjson_mut_val *value)
{
    if (value == NULL || yyjson_mut_is_null(value)) {
        put(buf, NIL, 0, 0);
    } else if (tf_is_unknown(value)) {
        put(buf, FIX_EXT_1, 0, 2);
    } else if (matches_type(type, value)) {
        put_typed(buf, type, value);
    } else {
        buf->failed = true;
    }
}
