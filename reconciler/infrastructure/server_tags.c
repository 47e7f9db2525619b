#include "reconciler/infrastructure/server_tags.h"

bool server_tags_are_applied(const struct tt_view *server, yyjson_val *applied)
{
    yyjson_val *desired = tt_json_get(server->root, "spec.tags");
    return yyjson_obj_size(desired) + yyjson_obj_size(applied) == 0 ||
           tt_json_iequal(desired, applied);
}

bool server_tags_compare(struct tt_pass *pass, yyjson_val *applied, yyjson_val *observed,
                         struct tt_drift *drift)
{
    yyjson_val *key, *value;
    bool ok = true;
    size_t i, count;
    yyjson_obj_foreach(yyjson_is_obj(observed) ? applied : NULL, i, count, key, value)
    {
        struct tt_str name = tt_json_str_of(key);
        yyjson_val *actual = yyjson_obj_getn(observed, name.ptr, name.len);
        if (ok && !tt_json_iequal(value, actual)) {
            const char *field = tt_arena_printf(pass->arena, "tags.%.*s", TT_STR_ARG(name));
            ok = field != NULL && tt_drift_add(drift, tt_str_c(field), tt_json_str_of(value),
                                               tt_drift_text(pass, actual));
        }
    }
    return ok;
}
