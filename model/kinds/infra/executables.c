/* The specs of the three kinds share one list of paths, because none uses a path differently. */
#include "model/kinds/infra/executables.h"

bool tt_kind_has_executables(struct tt_str group, struct tt_str kind)
{
    return tt_str_eq_c(group, "infra.tutti.dev") &&
           (tt_str_eq_c(kind, "Server") || tt_str_eq_c(kind, "Software") ||
            tt_str_eq_c(kind, "ServerPool"));
}

static bool is_changed(yyjson_mut_val *spec, yyjson_mut_val *stored, const char *path)
{
    struct tt_str name = tt_json_mut_get_str(spec, path);
    return name.len > 0 && !tt_str_eq(name, tt_json_mut_get_str(stored, path));
}

/* Reports whether a pool's stored spec has a location with this server provider. */
static bool has_provider(yyjson_mut_val *stored, struct tt_str name)
{
    bool is_found = tt_str_eq(name, tt_json_mut_get_str(stored, "server.provider"));
    yyjson_mut_arr_iter all =
        yyjson_mut_arr_iter_with(yyjson_mut_obj_get(stored, "additionalLocations"));
    for (yyjson_mut_val *one; !is_found && (one = yyjson_mut_arr_iter_next(&all)) != NULL;) {
        is_found = tt_str_eq(name, tt_json_mut_get_str(one, "provider"));
    }
    return is_found;
}

bool tt_names_new_executable(yyjson_mut_val *spec, yyjson_mut_val *stored)
{
    static const char *const paths[] = {"playbook", "provider", "software.playbook",
                                        "software.provider", "server.provider"};
    bool is_new = false;
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        is_new |= is_changed(spec, stored, paths[i]);
    }
    yyjson_mut_arr_iter all =
        yyjson_mut_arr_iter_with(yyjson_mut_obj_get(spec, "additionalLocations"));
    for (yyjson_mut_val *one; !is_new && (one = yyjson_mut_arr_iter_next(&all)) != NULL;) {
        struct tt_str name = tt_json_mut_get_str(one, "provider");
        is_new = name.len > 0 && !has_provider(stored, name);
    }
    return is_new;
}
