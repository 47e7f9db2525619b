/* An APIService is named VERSION.GROUP, so a lookup reads one key. */
#include "api/serve/aggregation/api_service.h"

#include "lib/json/find.h"
#include "model/object/keys.h"

const struct tt_item *api_service_find(const struct tt_version *version, struct tt_str group,
                                       struct tt_str group_version)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_printf(&key, API_SERVICE_PREFIX "%.*s.%.*s", TT_STR_ARG(group_version),
                  TT_STR_ARG(group));
    const struct tt_item *item =
        tt_buf_ok(&key) ? tt_version_get(version, tt_buf_view(&key)) : NULL;
    if (item == NULL || group.len == 0) {
        return NULL;
    }
    /* A version with a dot would name the APIService of another group. */
    struct tt_str text = item->value.bytes, spec = tt_json_find_value(text, TT_STR("spec"));
    bool matches = tt_str_eq(tt_json_find_str(text, TT_STR("spec"), TT_STR("group")), group);
    return matches && tt_json_find_str(spec, TT_STR("service"), TT_STR("name")).len > 0 ? item
                                                                                        : NULL;
}
