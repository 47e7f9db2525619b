/* Renames members in place and calls the conversion functions of the alias. */
#include "model/object/storage_alias.h"

static void rename_members(const struct tt_home *home, yyjson_mut_val *root, bool is_entering)
{
    size_t i, n;
    yyjson_mut_val *key, *value;
    yyjson_mut_obj_foreach(root, i, n, key, value)
    {
        const struct tt_home_word *word = home->words;
        while (word->here != NULL &&
               !tt_str_eq_c(tt_json_mut_str_of(key), is_entering ? word->here : word->stored)) {
            word++;
        }
        if (word->here != NULL) {
            (void)yyjson_mut_set_str(key, is_entering ? word->stored : word->here);
        }
    }
}

bool tt_home_enter(const struct tt_home *home, yyjson_mut_doc *doc, yyjson_mut_val *root)
{
    rename_members(home, root, true);
    return (home->enter == NULL || home->enter(doc, root)) &&
           tt_json_put_str(doc, root, TT_STR("apiVersion"), home->stored_version);
}

bool tt_home_leave(const struct tt_home *home, yyjson_mut_doc *doc, yyjson_mut_val *root)
{
    rename_members(home, root, false);
    return home->leave == NULL || home->leave(doc, root);
}

const char *tt_home_path(const struct tt_home *home, struct tt_arena *arena, struct tt_str path)
{
    struct tt_str rest = path, first;
    const struct tt_home_word *word = home->words;
    (void)tt_str_cut(&rest, '.', &first); /* path is never NULL */
    while (word->here != NULL && !tt_str_eq_c(first, word->here)) {
        word++;
    }
    return word->here != NULL ? tt_arena_printf(arena, "%s%.*s", word->stored,
                                                TT_STR_ARG(tt_str_skip(path, first.len)))
                              : tt_arena_strndup(arena, path.ptr, path.len);
}
