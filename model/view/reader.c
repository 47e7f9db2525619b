/* Resolves the kinds that views refer to. */
#include "model/view/reader.h"

static bool has_name(const struct tt_kind *kind, struct tt_str name)
{
    return tt_str_eq(kind->kind, name) || tt_str_eq(kind->singular, name) ||
           tt_str_eq(kind->plural, name);
}

const struct tt_kind *tt_view_kind(const struct tt_kinds *kinds, const struct tt_object_id *id)
{
    const struct tt_kind *custom = NULL;
    if (id->api_version.len > 0) {
        return tt_kinds_kind(kinds, id->api_version, id->kind);
    }
    for (size_t i = 0; id->kind.len > 0 && i < tt_kinds_count(kinds); i++) {
        const struct tt_kind *kind = tt_kinds_at(kinds, i);
        if (!has_name(kind, id->kind)) {
            continue;
        }
        if (kind->head.len == 0) {
            return kind;
        }
        custom = custom != NULL ? custom : kind;
    }
    return custom;
}

const struct tt_kind *tt_view_list_kind(const struct tt_kinds *kinds,
                                        const struct tt_view_list *list)
{
    ptrdiff_t slash = tt_str_find(list->api_version, '/');
    return tt_kinds_resource(kinds, tt_str_head(list->api_version, slash < 0 ? 0 : (size_t)slash),
                             tt_str_skip(list->api_version, (size_t)(slash + 1)), list->plural);
}

struct tt_object_id tt_view_id(yyjson_val *object)
{
    return (struct tt_object_id){
        tt_json_get_str(object, "apiVersion"), tt_json_get_str(object, "kind"),
        tt_json_get_str(object, "metadata.namespace"), tt_json_get_str(object, "metadata.name")};
}

void tt_view_write_id(struct tt_json_writer *w, const struct tt_kinds *kinds,
                      const struct tt_object_id *id)
{
    const struct tt_kind *kind = tt_view_kind(kinds, id);
    tt_json_str(w, "apiVersion", kind != NULL ? kind->api_version : id->api_version);
    tt_json_str(w, "kind", kind != NULL ? kind->kind : id->kind);
    if (kind != NULL) {
        tt_json_str(w, "resource", kind->plural);
    }
    if (id->ns.len > 0 && (kind == NULL || kind->namespaced)) {
        tt_json_str(w, "namespace", id->ns);
    }
    tt_json_str(w, "name", id->name);
}
