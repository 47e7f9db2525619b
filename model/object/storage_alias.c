/* Renames members in place and calls the conversion functions of the alias. */
#include "model/object/storage_alias.h"

static void rename_members(const struct tt_storage_alias *alias, yyjson_mut_val *root,
                           bool to_stored)
{
    size_t i, n;
    yyjson_mut_val *key, *value;
    yyjson_mut_obj_foreach(root, i, n, key, value)
    {
        const struct tt_field_alias *field = alias->fields;
        while (field->alias != NULL &&
               !tt_str_eq_c(tt_json_mut_str_of(key), to_stored ? field->alias : field->stored)) {
            field++;
        }
        if (field->alias != NULL) {
            (void)yyjson_mut_set_str(key, to_stored ? field->stored : field->alias);
        }
    }
}

bool tt_storage_alias_to_stored(const struct tt_storage_alias *alias, yyjson_mut_doc *doc,
                                yyjson_mut_val *root)
{
    rename_members(alias, root, true);
    return (alias->to_stored == NULL || alias->to_stored(doc, root)) &&
           tt_json_put_str(doc, root, TT_STR("apiVersion"), alias->stored_version);
}

bool tt_storage_alias_from_stored(const struct tt_storage_alias *alias, yyjson_mut_doc *doc,
                                  yyjson_mut_val *root)
{
    rename_members(alias, root, false);
    return alias->from_stored == NULL || alias->from_stored(doc, root);
}

const char *tt_storage_alias_path(const struct tt_storage_alias *alias, struct tt_arena *arena,
                                  struct tt_str path)
{
    struct tt_str rest = path, first;
    const struct tt_field_alias *field = alias->fields;
    (void)tt_str_cut(&rest, '.', &first); /* path is never NULL */
    while (field->alias != NULL && !tt_str_eq_c(first, field->alias)) {
        field++;
    }
    return field->alias != NULL ? tt_arena_printf(arena, "%s%.*s", field->stored,
                                                  TT_STR_ARG(tt_str_skip(path, first.len)))
                                : tt_arena_strndup(arena, path.ptr, path.len);
}
