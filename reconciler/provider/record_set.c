#include "reconciler/provider/record_set.h"

#include "base/json.h"

static const char *text_of(struct tt_effect_call *call, const char *field)
{
    struct tt_str text = tt_json_get_str(call->request, field);
    const char *copy = tt_arena_strndup(call->arena, text.ptr != NULL ? text.ptr : "", text.len);
    return copy != NULL ? copy : "";
}

int record_set_read(struct tt_effect_call *call, const char *values, struct dns_record_set *ret,
                    struct tt_err *err)
{
    yyjson_val *list = tt_json_get(call->request, values), *item;
    size_t i, n, count = yyjson_arr_size(list);
    struct tt_str *copies = tt_arena_alloc(call->arena, (count + 1) * sizeof *copies);
    if (copies == NULL || count > DNS_VALUES_MAX) {
        return TT_FAIL(err, TT_EINVALID, "more than %d values", DNS_VALUES_MAX);
    }
    yyjson_arr_foreach(list, i, n, item)
    {
        copies[i] = tt_json_str_of(item);
    }
    *ret = (struct dns_record_set){.zone = text_of(call, "zone"),
                                   .name = text_of(call, "name"),
                                   .type = text_of(call, "type"),
                                   .ttl = (uint32_t)tt_json_get_i64(call->request, "ttl", 300),
                                   .values = copies,
                                   .value_count = count};
    return TT_OK;
}

bool record_set_matches(const struct dns_record_set *set, const struct dns_response *observed,
                        struct tt_arena *arena)
{
    struct dns_response desired = {.value_count = 0};
    if (dns_values(set, arena, &desired, NULL) != TT_OK ||
        desired.value_count != observed->value_count ||
        (observed->value_count > 0 && observed->ttl != set->ttl)) {
        return false;
    }
    for (size_t i = 0; i < observed->value_count; i++) {
        if (!tt_str_eq(observed->values[i], desired.values[i])) {
            return false;
        }
    }
    return true;
}

void record_set_write_result(const struct dns_record_set *set, const struct dns_response *observed,
                             struct tt_arena *arena, struct tt_buf *json)
{
    struct tt_json_writer w;
    struct dns_response desired = {.value_count = 0};
    tt_json_begin(&w, json);
    tt_json_object(&w, NULL);
    tt_json_strs(&w, "values", observed->values, observed->value_count);
    tt_json_strs(&w, "rdata", observed->rdata, observed->rdata_count);
    if (dns_values(set, arena, &desired, NULL) == TT_OK) {
        tt_json_strs(&w, "wanted", desired.values, desired.value_count);
    }
    tt_json_u64(&w, "ttl", observed->ttl);
    tt_json_bool(&w, "matches", record_set_matches(set, observed, arena));
    tt_json_object_end(&w);
}
