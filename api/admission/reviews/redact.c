/* Collects the secret values of the reviewed object in a scratch arena, and searches the message
 * for them. A value that the policy or webhook has transformed is not recognized. The
 * requester controls the values and often the message, so the cost of each call is limited. */
#include "api/admission/reviews/redact.h"

#include "api/admission/context.h"
#include "lib/json/members.h"
#include "lib/redact/redact.h"

enum {
    ARENA_CHUNK = 16 << 10,
    ARENA_MAX = 32 << 20,
    /* The unit of cost is one byte of the message that is searched for one value. */
    COST_MAX = 8 << 20,
    VALUE_COST = 64,        /* of storing a value */
    ENCODED_BYTE_COST = 64, /* of encoding one byte of a value */
    WORD_COST_FACTOR = 16,  /* the search for a whole word restarts after each other match */
};

struct values {
    struct tt_arena *arena;
    yyjson_mut_doc *doc;
    yyjson_mut_val *list;
    size_t message_size;
    uint64_t cost; /* of encoding, and of the restarted searches for whole words */
    bool is_complete;
};

static bool is_affordable(const struct values *values)
{
    uint64_t count = yyjson_mut_arr_size(values->list);
    return values->is_complete &&
           values->cost + count * (values->message_size + VALUE_COST) <= COST_MAX;
}

static void add_text(struct values *values, struct tt_str text)
{
    size_t size = tt_str_trim(text).len;
    if (size <= values->message_size) { /* otherwise only its blocks can occur in the message */
        bool is_word = size > 0 && size < TT_REDACT_SUBSTRING_SIZE_MIN;
        values->cost += VALUE_COST + text.len * ENCODED_BYTE_COST +
                        (is_word ? values->message_size * WORD_COST_FACTOR : 0);
        values->is_complete =
            is_affordable(values) && tt_redact_add(values->doc, values->list, text);
    }
    values->is_complete =
        is_affordable(values) && tt_redact_add_blocks(values->doc, values->list, text);
}

/* Adds the strings and numbers in `value`. The parser's depth limit bounds the recursion. */
static void add_scalars(struct values *values, yyjson_mut_val *value)
{
    yyjson_mut_val *key, *item;
    size_t i, count;
    if (!values->is_complete) {
        return;
    }
    if (yyjson_mut_is_num(value) || yyjson_mut_is_raw(value)) {
        TT_AUTO_BUF struct tt_buf number;
        tt_buf_init(&number, ARENA_CHUNK);
        tt_json_mut_write(&number, value);
        add_text(values, tt_buf_view(&number));
    } else if (yyjson_mut_is_str(value)) {
        add_text(values, tt_json_mut_str_of(value));
    }
    yyjson_mut_arr_foreach(value, i, count, item)
    {
        add_scalars(values, item);
    }
    yyjson_mut_obj_foreach(value, i, count, key, item)
    {
        add_scalars(values, item);
    }
}

static void add_secret(struct values *values, yyjson_mut_val *secret)
{
    yyjson_mut_val *data = yyjson_mut_obj_get(secret, "data"), *key, *value;
    size_t i, count;
    add_scalars(values, yyjson_mut_obj_get(secret, "stringData"));
    yyjson_mut_obj_foreach(data, i, count, key, value)
    {
        if (!values->is_complete) {
            return;
        }
        struct tt_str base64 = tt_json_mut_str_of(value);
        char *bytes = tt_arena_alloc(values->arena, base64.len + 1);
        ptrdiff_t size = bytes != NULL ? tt_base64_decode(base64, bytes, base64.len) : -1;
        values->is_complete =
            bytes != NULL && tt_redact_add_blocks(values->doc, values->list, base64);
        add_text(values, size >= 0 ? tt_str(bytes, (size_t)size) : base64);
    }
}

static void add_parameters(struct values *values, yyjson_mut_val *stack)
{
    yyjson_mut_val *definitions = tt_json_mut_get(stack, "spec.parameterDefinitions");
    yyjson_mut_val *name, *definition;
    struct tt_json_members parameters =
        tt_json_members_of(tt_json_mut_get(stack, "spec.parameters"));
    size_t i, count;
    yyjson_mut_obj_foreach(definitions, i, count, name, definition)
    {
        if (yyjson_mut_is_true(yyjson_mut_obj_get(definition, "sensitive"))) {
            add_scalars(values, tt_json_members_get(&parameters, tt_json_mut_str_of(name)));
        }
    }
    tt_json_members_fini(&parameters);
}

static void add_delivered(struct values *values, yyjson_mut_val *delivery)
{
    yyjson_mut_val *object = tt_json_mut_get(delivery, "spec.object");
    struct tt_str kind = tt_json_mut_get_str(object, "kind");
    if (tt_str_eq_c(kind, "Secret")) {
        add_secret(values, object);
    } else if (tt_str_eq_c(kind, "Stack")) {
        add_parameters(values, object);
    }
}

static bool is_kind(const struct tt_kind *kind, const char *group, const char *plural)
{
    return tt_str_eq_c(kind->group, group) && tt_str_eq_c(kind->plural, plural);
}

struct tt_str admission_redact(const struct tt_admission *admission, const struct tt_review *review,
                               struct tt_str message)
{
    void (*add)(struct values *, yyjson_mut_val *) = NULL;
    if (is_kind(review->kind, "", "secrets")) {
        add = add_secret;
    } else if (is_kind(review->kind, "infra.tutti.dev", "stacks")) {
        add = add_parameters;
    } else if (is_kind(review->kind, "site.tutti.dev", "deliveries")) {
        add = add_delivered;
    }
    if (message.len == 0 || add == NULL) {
        return message;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    tt_arena_hold_secret(scratch);
    struct values values = {
        .arena = scratch, .doc = tt_json_new(scratch), .message_size = message.len};
    values.list = yyjson_mut_arr(values.doc);
    values.is_complete = values.list != NULL;
    add(&values, review->object);
    add(&values, review->old);
    if (!is_affordable(&values)) {
        return TT_STR("(the message is omitted because it may contain sensitive values)");
    }
    return tt_redact_text(admission->arena, values.list, message);
}
