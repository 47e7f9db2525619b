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

bool record_set_fits(const struct dns_record_set *set, const struct dns_answer *there,
                     struct tt_arena *arena)
{
    struct dns_answer wanted = {.value_count = 0};
    if (dns_values(set, arena, &wanted, NULL) != TT_OK ||
        wanted.value_count != there->value_count ||
        (there->value_count > 0 && there->ttl != set->ttl)) {
        return false;
    }
    for (size_t i = 0; i < there->value_count; i++) {
        if (!tt_str_eq(there->values[i], wanted.values[i])) {
            return false;
        }
    }
    return true;
}

void record_set_tell(const struct dns_record_set *set, const struct dns_answer *there,
                     struct tt_arena *arena, struct tt_buf *json)
{
    struct tt_json_writer w;
    struct dns_answer wanted = {.value_count = 0};
    tt_json_begin(&w, json);
    tt_json_object(&w, NULL);
    tt_json_strs(&w, "values", there->values, there->value_count);
    tt_json_strs(&w, "rdata", there->rdata, there->rdata_count);
    if (dns_values(set, arena, &wanted, NULL) == TT_OK) {
        tt_json_strs(&w, "wanted", wanted.values, wanted.value_count);
    }
    tt_json_u64(&w, "ttl", there->ttl);
    tt_json_bool(&w, "matches", record_set_fits(set, there, arena));
    tt_json_object_end(&w);
}
