/* Validates events completely before they are proposed, so that every stored event can be parsed,
 * sent as HTTP headers and used as the input of an Execution. */
#include "model/events/event.h"

#include "base/clock.h"
#include "base/json.h"
#include "base/siphash.h"
#include "lib/json/build.h"
#include "lib/json/path.h"

enum { NAME_SIZE_MAX = 64, PUBLISHER_SIZE_MAX = 512 };

#define MALFORMED(err, ...) TT_FAIL(err, TT_EBADREQUEST, __VA_ARGS__)

bool tt_event_is_data(struct tt_str name)
{
    return tt_str_eq(name, TT_STR("data")) || tt_str_eq(name, TT_STR("data_base64"));
}

bool tt_event_is_json_type(struct tt_str media_type)
{
    struct tt_str type = TT_STR("");
    (void)tt_str_cut(&media_type, ';', &type); /* an empty one has no part */
    type = tt_str_trim(type);
    struct tt_str end = tt_str_skip(type, type.len > 5 ? type.len - 5 : 0);
    return type.len == 0 || tt_str_eq_nocase(end, TT_STR("/json")) ||
           tt_str_eq_nocase(end, TT_STR("+json"));
}

static bool is_reserved(struct tt_str name)
{
    return tt_str_starts(name, TT_STR("tutti")) && !tt_str_eq(name, TT_STR(TT_EVENT_HOPS));
}

static bool is_attribute_name(struct tt_str name)
{
    for (size_t i = 0; i < name.len; i++) {
        char c = name.ptr[i];
        if ((c < 'a' || c > 'z') && (c < '0' || c > '9')) {
            return false;
        }
    }
    return name.len > 0 && name.len <= NAME_SIZE_MAX;
}

static bool has_control(struct tt_str text)
{
    for (size_t i = 0; i < text.len; i++) {
        if ((unsigned char)text.ptr[i] < ' ' || text.ptr[i] == 0x7f) {
            return true;
        }
    }
    return false;
}

static int check_attribute(struct tt_str name, yyjson_mut_val *value, struct tt_err *err)
{
    struct tt_str text = tt_json_mut_str_of(value);
    int64_t number = 0;
    if (!is_attribute_name(name)) {
        return MALFORMED(err,
                         "attribute name \"%.*s\" must be 1 to %d lower-case letters and digits",
                         TT_STR_ARG(tt_utf8_head(name, NAME_SIZE_MAX)), NAME_SIZE_MAX);
    }
    if (!yyjson_mut_is_str(value)) {
        return yyjson_mut_is_bool(value) || (tt_json_mut_to_i64(value, &number) &&
                                             number >= INT32_MIN && number <= INT32_MAX)
                   ? TT_OK
                   : MALFORMED(err,
                               "attribute \"%.*s\" must be a string, a boolean or a 32-bit "
                               "integer; put other values in \"data\"",
                               TT_STR_ARG(name));
    }
    return tt_utf8_valid(text) && !has_control(text)
               ? TT_OK
               : MALFORMED(err, "attribute \"%.*s\" must be UTF-8 without control characters",
                           TT_STR_ARG(name));
}

/* Returns a member, or NULL if it is absent or null, which the JSON format treats alike. */
static yyjson_mut_val *member(yyjson_mut_val *event, const char *name)
{
    yyjson_mut_val *value = yyjson_mut_obj_get(event, name);
    return yyjson_mut_is_null(value) ? NULL : value;
}

int64_t tt_event_hops(yyjson_mut_val *event)
{
    yyjson_mut_val *value = member(event, TT_EVENT_HOPS);
    int64_t hops = 0;
    return value == NULL || tt_json_mut_to_i64(value, &hops) ||
                   tt_str_to_i64(tt_json_mut_str_of(value), &hops)
               ? hops
               : -1;
}

static int check_context(yyjson_mut_val *event, struct tt_err *err)
{
    enum { REQUIRED = 4 };
    static const char *const strings[] = {"specversion", "id",   "source",     "type",
                                          "subject",     "time", "dataschema", "datacontenttype"};
    struct tt_time time;
    for (size_t i = 0; i < sizeof strings / sizeof strings[0]; i++) {
        yyjson_mut_val *value = member(event, strings[i]);
        if ((value != NULL || i < REQUIRED) && tt_json_mut_str_of(value).len == 0) {
            return MALFORMED(err, "attribute \"%s\" %s", strings[i],
                             value == NULL ? "is required" : "must be a non-empty string");
        }
    }
    if (!yyjson_mut_equals_str(member(event, "specversion"), "1.0")) {
        return MALFORMED(err, "attribute \"specversion\" must be \"1.0\"");
    }
    if (member(event, "time") && !tt_time_read(tt_json_mut_str_of(member(event, "time")), &time)) {
        return MALFORMED(err, "attribute \"time\" must be an RFC 3339 timestamp");
    }
    return tt_event_hops(event) >= 0 && tt_event_hops(event) <= INT32_MAX
               ? TT_OK
               : MALFORMED(err, "attribute \"" TT_EVENT_HOPS "\" must be a non-negative integer");
}

static int check_base64(yyjson_mut_val *event, struct tt_err *err)
{
    yyjson_mut_val *value = member(event, "data_base64");
    struct tt_str text = tt_json_mut_str_of(value);
    if (value == NULL) {
        return TT_OK;
    }
    if (member(event, "data") != NULL) {
        return MALFORMED(err, "\"data\" and \"data_base64\" are mutually exclusive");
    }
    TT_AUTO_FREE char *bytes = tt_xmalloc(text.len + 1);
    return yyjson_mut_is_str(value) && tt_base64_decode(text, bytes, text.len) >= 0
               ? TT_OK
               : MALFORMED(err, "\"data_base64\" must be a base64 string");
}

/* Reports whether JSON text nests at most TT_EVENT_DEPTH_MAX deep. */
static bool is_shallow(struct tt_str json)
{
    size_t depth = 0;
    bool is_quoted = false;
    for (size_t i = 0; i < json.len && depth <= TT_EVENT_DEPTH_MAX; i++) {
        char c = json.ptr[i];
        i += c == '\\';
        is_quoted ^= c == '"';
        if (!is_quoted) {
            depth += c == '{' || c == '[';
            depth -= c == '}' || c == ']';
        }
    }
    return depth <= TT_EVENT_DEPTH_MAX;
}

/* Writes the members that are stored, each followed by a comma. */
static int write_members(struct tt_buf *text, yyjson_mut_val *event, struct tt_err *err)
{
    size_t count = 0, size = 0;
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(event);
    for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&members)) != NULL;) {
        yyjson_mut_val *value = yyjson_mut_obj_iter_get_val(key);
        struct tt_str name = tt_json_mut_str_of(key);
        if (yyjson_mut_is_null(value) || is_reserved(name)) {
            continue;
        }
        if (!tt_event_is_data(name)) {
            int r = check_attribute(name, value, err);
            if (r != TT_OK) {
                return r;
            }
            count++;
            size += name.len + yyjson_mut_get_len(value);
        }
        tt_json_quote(text, name);
        tt_buf_char(text, ':');
        tt_json_mut_write(text, value);
        tt_buf_char(text, ',');
    }
    return count <= TT_EVENT_ATTRIBUTES_MAX && size <= TT_EVENT_ATTRIBUTES_SIZE_MAX
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE,
                         "an event may have at most %d attributes with %d bytes in total",
                         TT_EVENT_ATTRIBUTES_MAX, TT_EVENT_ATTRIBUTES_SIZE_MAX);
}

/* Stored IDs are compared across versions, so this function must not change. */
static uint64_t record_id(yyjson_mut_val *event)
{
    uint64_t key[2] = {0, 0};
    key[0] = tt_siphash(key, tt_json_mut_str_of(member(event, "source")));
    return tt_siphash(key, tt_json_mut_str_of(member(event, "id"))) | 1;
}

static int encode(struct tt_buf *records, yyjson_mut_val *event, struct tt_str publisher,
                  bool is_derived, struct tt_err *err)
{
    if (!yyjson_mut_is_obj(event)) {
        return MALFORMED(err, "an event must be a JSON object");
    }
    int r = check_context(event, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 2 * TT_EVENT_SIZE_MAX);
    (void)tt_buf_reserve(&text, 1024); /* most events then need one allocation */
    tt_buf_char(&text, '{');
    r = write_members(&text, event, err);
    if (r != TT_OK) {
        return r;
    }
    if (!tt_buf_ok(&text) || text.len > TT_EVENT_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "the event exceeds %d KiB as JSON; store large data elsewhere and publish a "
                       "reference to it",
                       TT_EVENT_SIZE_MAX >> 10);
    }
    if (!is_shallow(tt_buf_view(&text))) {
        return MALFORMED(err, "the event is nested more than %d levels deep", TT_EVENT_DEPTH_MAX);
    }
    r = check_base64(event, err);
    if (r != TT_OK) {
        return r;
    }
    tt_buf_c(&text, "\"" TT_EVENT_PUBLISHER "\":");
    tt_json_quote(&text, tt_utf8_head(publisher, PUBLISHER_SIZE_MAX));
    tt_buf_char(&text, '}');
    uint64_t id = record_id(event);
    tt_stream_encode(records, is_derived ? tt_event_derived_id(id) : id, tt_buf_view(&text));
    return tt_buf_ok(records) ? TT_OK
                              : TT_FAIL(err, TT_ETOOLARGE,
                                        "the batch exceeds %zu KiB; publish fewer events at once",
                                        records->size_max >> 10);
}

int tt_event_encode(struct tt_buf *records, yyjson_mut_val *event, struct tt_str publisher,
                    struct tt_err *err)
{
    return encode(records, event, publisher, false, err);
}

int tt_event_encode_derived(struct tt_buf *records, yyjson_mut_val *event, struct tt_str publisher,
                            struct tt_err *err)
{
    return encode(records, event, publisher, true, err);
}

uint64_t tt_event_derived_id(uint64_t hash)
{
    return hash > 1 ? hash & ~UINT64_C(1) : 2;
}

int tt_event_decode(struct tt_arena *arena, const struct tt_stream_record *record,
                    yyjson_mut_doc **ret_doc, struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    int r = tt_json_read(arena, record->bytes, &doc, err);
    return r == TT_OK ? tt_json_mutable(arena, yyjson_doc_get_root(doc), ret_doc, err) : r;
}

/* Returns the extension attribute `resources`, which is the text of a JSON array, as that array. */
static yyjson_mut_val *resources_of(yyjson_mut_doc *doc, yyjson_mut_val *event)
{
    struct tt_str text = tt_json_mut_get_str(event, "resources");
    yyjson_doc *list =
        text.len > 0 ? yyjson_read_opts((char *)(uintptr_t)text.ptr, text.len, 0, &doc->alc, NULL)
                     : NULL;
    yyjson_mut_val *strings = yyjson_mut_arr(doc);
    yyjson_arr_iter items = yyjson_arr_iter_with(yyjson_doc_get_root(list));
    for (yyjson_val *item; (item = yyjson_arr_iter_next(&items)) != NULL;) {
        if (yyjson_is_str(item) && !yyjson_mut_arr_add_strcpy(doc, strings, yyjson_get_str(item))) {
            return NULL;
        }
    }
    return strings;
}

yyjson_mut_val *tt_event_to_eventbridge(yyjson_mut_doc *doc, yyjson_mut_val *event,
                                        uint64_t time_ms)
{
    char now[TT_TIME_TEXT_SIZE];
    struct tt_str time = tt_json_mut_get_str(event, "time");
    yyjson_mut_val *data = member(event, "data");
    data = data != NULL ? data : member(event, "data_base64");
    if (time.len == 0) {
        time = tt_str(now, tt_time_format(time_ms, now));
    }
    yyjson_mut_val *envelope = TT_JSON_BUILD(
        doc,
        "{version: %, id: %, source: %, account: %, time: %, region: %, resources: %, detail: %}",
        TT_IN("0"), TT_IN(tt_json_mut_get_str(event, "id")),
        TT_IN(tt_json_mut_get_str(event, "source")), TT_IN("111111111111"), TT_IN(time),
        TT_IN("us-east-1"), TT_IN(resources_of(doc, event)),
        TT_IN(data != NULL ? tt_json_share(doc, data) : yyjson_mut_obj(doc)));
    return tt_json_put_str(doc, envelope, TT_STR("detail-type"), tt_json_mut_get_str(event, "type"))
               ? envelope
               : NULL;
}
