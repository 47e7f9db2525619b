/* Any client can set the Stack annotation, so only the inventory proves that a Stack manages an
 * object. Otherwise nothing would ever remove the row. */
#include "model/stack/expired.h"

enum { SCRATCH_CHUNK = 4 << 10, SCRATCH_MAX = 64 << 20 };

void tt_expired_id(const struct tt_stack_id *stack, const struct tt_object_ref *ref,
                   struct tt_buf *id)
{
    tt_buf_printf(id, "%.*s.%.*s.%.*s.%.*s.%.*s", TT_STR_ARG(stack->ns), TT_STR_ARG(stack->name),
                  TT_STR_ARG(ref->resource), TT_STR_ARG(ref->ns), TT_STR_ARG(ref->name));
}

const struct tt_item *tt_expired_get(const struct tt_version *version,
                                     const struct tt_stack_id *stack,
                                     const struct tt_object_ref *ref)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_c(&key, "t/" TT_EXPIRED_TABLE "/");
    tt_expired_id(stack, ref, &key);
    return tt_buf_ok(&key) ? tt_version_get(version, tt_buf_view(&key)) : NULL;
}

int tt_expired_find_stack(struct tt_version *version, const struct tt_object_ref *ref,
                          yyjson_val *object, uint64_t *scanned_size, struct tt_stack_id *ret_stack,
                          struct tt_err *err)
{
    struct tt_stack_id stack = {.name = tt_stack_mark(object)};
    *ret_stack = (struct tt_stack_id){TT_STR(""), TT_STR("")};
    if (stack.name.len == 0 || !tt_str_cut(&stack.name, '/', &stack.ns) || stack.name.len == 0) {
        return TT_OK;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct tt_inventory inventory = {0};
    int r = tt_inventory_read(version, scratch, &stack, &inventory, err);
    for (size_t i = 0; r == TT_OK && i < inventory.count; i++) {
        *scanned_size += inventory.items[i].item->value.bytes.len;
        if (tt_is_same_object(&inventory.items[i].ref, ref)) {
            *ret_stack = stack;
        }
    }
    return r;
}
