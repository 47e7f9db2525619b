/* Builds the placeholder from the store key, the only part of an object that is not encrypted. */
#include "api/watch/undecryptable.h"

#include "model/kinds/area.h"
#include "model/object/keys.h"
#include "model/object/placeholder.h"

struct tt_str tt_item_placeholder(const struct tt_item *item, const struct tt_sealer *sealer,
                                  struct tt_arena *arena, uint32_t *ret_splice)
{
    struct tt_object_ref ref;
    if (sealer == NULL || !tt_key_parse(item->key, &ref)) {
        return TT_STR("");
    }
    const struct tt_kind_hooks *hooks = tt_hooks_by_resource(ref.group, ref.resource);
    if (!hooks->strategy.is_encrypted) {
        return TT_STR("");
    }
    /* Every encrypted kind is namespaced and has only the version v1. Both names are DNS names,
     * which need no escaping. */
    bool is_secret = tt_str_eq_c(hooks->kind, "Secret");
    const char *head =
        tt_arena_printf(arena, "{\"kind\":\"%.*s\",\"apiVersion\":\"%.*s%sv1\",\"metadata\":{",
                        TT_STR_ARG(hooks->kind), TT_STR_ARG(ref.group), ref.group.len ? "/" : "");
    if (head == NULL) {
        return TT_STR("");
    }
    const char *text = tt_arena_printf(arena,
                                       "%s\"name\":\"%.*s\",\"namespace\":\"%.*s\","
                                       "\"annotations\":{\"" TT_UNDECRYPTABLE "\":\"true\"}}%s}",
                                       head, TT_STR_ARG(ref.name), TT_STR_ARG(ref.ns),
                                       is_secret ? ",\"type\":\"" TT_UNDECRYPTABLE "\"" : "");
    *ret_splice = (uint32_t)strlen(head);
    return tt_str_c(text != NULL ? text : "");
}
