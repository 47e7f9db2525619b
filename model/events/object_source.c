/* Interprets the spec of an ObjectSource for admission, the controller and the event graph. */
#include "model/events/object_source.h"

#include <ctype.h>

#include "model/events/event.h"

int tt_object_selection_compile(struct tt_arena *arena, const struct tt_kinds *kinds,
                                yyjson_val *spec, struct tt_object_selection *ret_selection,
                                struct tt_err *err)
{
    struct tt_str version = tt_json_get_str(spec, "apiVersion");
    struct tt_str name = tt_json_get_str(spec, "kind");
    const struct tt_kind *kind = tt_kinds_kind(kinds, version, name);
    yyjson_val *labels = yyjson_obj_get(spec, "selector");
    *ret_selection = (struct tt_object_selection){.kind = kind};
    if (kind == NULL || tt_str_find_str(kind->verbs, TT_STR("watch")) < 0) {
        return TT_FAIL(err, TT_EINVALID,
                       "spec.kind: \"%.*s\" has no kind \"%.*s\" that can be watched",
                       TT_STR_ARG(version), TT_STR_ARG(name));
    }
    if (kind->alias != NULL) {
        return TT_FAIL(err, TT_EINVALID, "spec.apiVersion: use \"%.*s\", as which %.*s are stored",
                       TT_STR_ARG(kind->stored->api_version), TT_STR_ARG(kind->plural));
    }
    if (tt_str_eq_c(kind->group, TT_EVENTS_GROUP)) {
        return TT_FAIL(err, TT_EINVALID,
                       "spec.kind: %.*s cannot be watched, because each event would change them",
                       TT_STR_ARG(kind->plural));
    }
    int r = yyjson_is_obj(labels)
                ? tt_label_selector_ifrom(arena, labels, &ret_selection->labels, err)
                : TT_OK;
    if (r != TT_OK) {
        return TT_WRAP(err, r, "spec.selector");
    }
    r = tt_field_selector_parse(arena, tt_json_get_str(spec, "fieldSelector"),
                                &ret_selection->fields, err);
    if (r == TT_OK) {
        r = tt_field_selector_check(ret_selection->fields, kind, err);
    }
    return r == TT_OK ? TT_OK : TT_WRAP(err, r, "spec.fieldSelector");
}

struct tt_str tt_object_event_type(struct tt_arena *arena, struct tt_str kind, const char *change)
{
    char *type = tt_arena_printf(arena, "dev.tutti.%.*s.%s", TT_STR_ARG(kind), change);
    for (char *at = type; at != NULL && *at != '\0'; at++) {
        *at = (char)tolower((unsigned char)*at);
    }
    return tt_str_c(type != NULL ? type : "");
}
