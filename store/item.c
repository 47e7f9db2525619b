/* Each item is one allocation, with its value in memory or on disk:
 *   struct store_item | key | key ID | bytes
 *   struct store_item | key | key ID | pointer to the extent
 * The digest is computed once, at creation, because the content hash needs it again when the item
 * is replaced, long after its bytes have left the CPU cache. */
#include "store/item.h"

#include "store/hash.h"

static uint64_t item_digest(const struct tt_item *item)
{
    uint64_t h = store_digest(1, item->key);
    h = store_fold(h, item->create_revision);
    h = store_fold(h, item->mod_revision);
    h = store_fold(h, (uint64_t)item->value.codec << 32 | item->value.splice);
    if (item->value.key_id.len > 0) {
        h = store_fold(h, store_digest(2, item->value.key_id));
    }
    return store_fold(h, store_digest(3, item->value.bytes));
}

struct store_item *store_item_new(struct tt_str key, const struct tt_value *value, uint64_t batch,
                                  struct tt_cold *cold, struct tt_str ns)
{
    TT_ASSERT(key.len <= UINT32_MAX && value->bytes.len <= UINT32_MAX);
    struct tt_cold_extent *extent = NULL;
    const char *bytes = cold ? tt_cold_put(cold, ns, value->bytes, &extent) : NULL;
    size_t size = sizeof(struct store_item) + key.len + value->key_id.len;
    struct store_item *item = tt_xmalloc(size + (bytes ? sizeof extent : value->bytes.len));
    char *key_bytes = (char *)item + sizeof *item;
    char *last = (char *)item + size;
    *item = (struct store_item){
        .node = {.birth = batch & ((UINT64_C(1) << 56) - 1), .kind = STORE_NODE_ITEM},
        .is_cold = bytes != NULL,
        .item = {.key = {key_bytes, key.len},
                 .value = {.codec = value->codec,
                           .splice = value->splice,
                           .key_id = {key_bytes + key.len, value->key_id.len},
                           .bytes = {bytes ? bytes : last, value->bytes.len}}},
    };
    atomic_init(&item->refs, 1);
    atomic_init(&item->note, 0);
    memcpy(key_bytes, key.ptr, key.len);
    if (value->key_id.len > 0) {
        memcpy(key_bytes + key.len, value->key_id.ptr, value->key_id.len);
    }
    if (bytes) {
        memcpy(last, &extent, sizeof extent);
    } else if (value->bytes.len > 0) {
        memcpy(last, value->bytes.ptr, value->bytes.len);
    }
    return item;
}

static void item_free(struct store_item *item)
{
    if (item->is_cold) {
        struct tt_cold_extent *extent;
        const struct tt_str *key_id = &item->item.value.key_id;
        memcpy(&extent, key_id->ptr + key_id->len, sizeof extent);
        tt_cold_drop(extent);
    }
    tt_free(item);
}

void store_item_seal(struct store_item *item, uint64_t create_revision, uint64_t mod_revision)
{
    item->item.create_revision = create_revision;
    item->item.mod_revision = mod_revision;
    item->digest = item_digest(&item->item);
}

const struct tt_item *tt_item_ref(const struct tt_item *item)
{
    unsigned before =
        atomic_fetch_add_explicit(&store_item_of(item)->refs, 1, memory_order_relaxed);
    TT_ASSERT(before > 0);
    return item;
}

void tt_item_unref(const struct tt_item *item)
{
    if (!item) {
        return;
    }
    struct store_item *in = store_item_of(item);
    unsigned before = atomic_fetch_sub_explicit(&in->refs, 1, memory_order_acq_rel);
    TT_ASSERT(before > 0);
    if (before == 1) {
        item_free(in);
    }
}

struct tt_change store_change_ref(const struct tt_change *change)
{
    return (struct tt_change){.revision = change->revision,
                              .item = change->item != NULL ? tt_item_ref(change->item) : NULL,
                              .prev = change->prev != NULL ? tt_item_ref(change->prev) : NULL};
}

void store_change_unref(const struct tt_change *change)
{
    tt_item_unref(change->item);
    tt_item_unref(change->prev);
}

/* All writers store the same value, so relaxed ordering suffices. */
unsigned tt_item_note(const struct tt_item *item)
{
    return atomic_load_explicit(&store_item_of(item)->note, memory_order_relaxed);
}

void tt_item_set_note(const struct tt_item *item, unsigned note)
{
    TT_ASSERT(note <= TT_ITEM_NOTE_MAX);
    atomic_store_explicit(&store_item_of(item)->note, (unsigned short)note, memory_order_relaxed);
}

void store_garbage_join(struct store_garbage_list *to, struct store_garbage_list *from)
{
    if (!from->first) {
        return;
    }
    if (to->last) {
        to->last->next = from->first;
    } else {
        to->first = from->first;
    }
    to->last = from->last;
    to->count += from->count;
    *from = (struct store_garbage_list){0};
}
