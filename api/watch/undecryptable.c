/* Builds the placeholder from the store key, the only part of a Secret that is not encrypted. */
#include "api/watch/undecryptable.h"

#include "model/object/keys.h"

struct tt_str tt_item_placeholder(const struct tt_item *item, const struct tt_sealer *sealer,
                                  struct tt_arena *arena)
{
    struct tt_object_ref ref;
    if (sealer == NULL || !tt_str_starts(item->key, TT_STR("o/core/secrets/")) ||
        !tt_key_parse(item->key, &ref)) {
        return TT_STR("");
    }
    /* Both names are DNS names, which need no escaping. */
    const char *text =
        tt_arena_printf(arena,
                        TT_PLACEHOLDER_HEAD "\"name\":\"%.*s\",\"namespace\":\"%.*s\"},"
                                            "\"type\":\"tutti.dev/undecryptable\"}",
                        TT_STR_ARG(ref.name), TT_STR_ARG(ref.ns));
    return tt_str_c(text != NULL ? text : "");
}
