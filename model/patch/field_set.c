/* A value and its field set are trees of the same shape, so each function walks two or three such
 * trees in parallel. Items of non-atomic lists are matched by their keys, in FieldsV1 notation. */
#include "model/patch/field_set.h"

#include "base/elided.h"
#include "lib/json/members.h"

enum { STEPS_MAX = 64 << 20, KEY_SIZE_MAX = 64 << 10, SHOWN_SIZE_MAX = 200 };
enum { SORT_STEPS = 64 }; /* cost of sorting, per name */

struct item {
    struct tt_str key;   /* FieldsV1 key; "" if a key field is missing */
    yyjson_mut_val *val; /* borrowed */
    bool is_matched;     /* an item of another list was compared with it */
};
struct items {
    struct item *at; /* in the arena; NULL while count is 0 */
    size_t count;
    size_t next; /* start of the next search; order rarely changes */
};

/* ---- schema positions ---- */

static bool has_members(struct kinds_place at, yyjson_mut_val *val)
{
    bool is_atomic =
        (at.field != NULL && at.field->atomic_map) || (at.type != NULL && at.type->is_atomic);
    return yyjson_mut_is_obj(val) && !is_atomic;
}

static bool has_items(struct kinds_place at, yyjson_mut_val *val)
{
    return yyjson_mut_is_arr(val) && at.field != NULL && at.field->list_type != TT_LIST_ATOMIC;
}

static const struct tt_field *declared(struct kinds_place at, struct tt_str name)
{
    return at.type != NULL && at.type->kind == TT_TYPE_OBJECT ? tt_type_field(at.type, name) : NULL;
}

static struct kinds_place member_of(struct kinds_place at, struct tt_str name)
{
    const struct tt_field *field = declared(at, name);
    if (field != NULL) {
        return (struct kinds_place){field->type, field};
    }
    bool is_map = at.type != NULL && at.type->kind == TT_TYPE_MAP;
    return (struct kinds_place){is_map ? at.type->item : NULL, NULL};
}

static struct kinds_place item_of(struct kinds_place at)
{
    return (struct kinds_place){at.type != NULL ? at.type->item : NULL, NULL};
}

/* Charges the quadratic cost of looking up count names among count names, so that one object cannot
 * stall the server. Returns false if the budget is exhausted. */
static bool charge(struct kinds_fields *ctx, size_t count)
{
    if (count > STEPS_MAX / (count + 1) || ctx->steps + count * count > STEPS_MAX) {
        ctx->is_full = true;
        return false;
    }
    ctx->steps += count * count;
    return true;
}

/* Charges the lookup of `count` names among `among` names, as far as it exceeds the square of
 * `count`, which charge covers. The excess has its own budget, because a later comparison charges
 * for the larger object again. Returns false if a budget is exhausted. */
static bool charge_excess(struct kinds_fields *ctx, size_t count, size_t among)
{
    ctx->excess_steps += among > count ? count * (among - count) : 0;
    ctx->is_full = ctx->is_full || ctx->excess_steps > STEPS_MAX;
    return !ctx->is_full;
}

/* Returns the cost of sorting all names in `val` and comparing its text. */
static size_t weight_of(yyjson_mut_val *val)
{
    size_t i, n, weight = SORT_STEPS + (yyjson_mut_is_ctn(val) ? 0 : yyjson_mut_get_len(val));
    yyjson_mut_val *key, *below;
    yyjson_mut_arr_foreach(val, i, n, below)
    {
        weight += weight_of(below);
    }
    yyjson_mut_obj_foreach(val, i, n, key, below)
    {
        weight += yyjson_mut_get_len(key) + weight_of(below);
    }
    return weight;
}

/* Charges for another visit of `val`, which may be NULL. List items can have the same key, and
 * each of them then visits the same counterpart. Returns false if a budget is exhausted. */
static bool charge_revisit(struct kinds_fields *ctx, yyjson_mut_val *val)
{
    return charge_excess(ctx, 1, weight_of(val));
}

/* ---- keys ---- */

static struct tt_str keep_text(struct kinds_fields *ctx, const char *prefix, yyjson_mut_val *val)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, KEY_SIZE_MAX);
    tt_buf_c(&buf, prefix);
    if (val != NULL) {
        tt_json_mut_write(&buf, val);
    }
    char *copy =
        val != NULL && tt_buf_ok(&buf) ? tt_arena_strndup(ctx->arena, buf.ptr, buf.len) : NULL;
    ctx->is_full = ctx->is_full || copy == NULL;
    return copy != NULL ? tt_str(copy, buf.len) : TT_STR("");
}

/* Returns the list key that follows last in name order, or NULL if there is none. */
static const struct tt_str *next_key(const struct tt_field *field, const struct tt_str *last)
{
    const struct tt_str *next = NULL;
    for (uint16_t i = 0; i < field->list_key_count; i++) {
        const struct tt_str *key = &field->list_keys[i];
        if ((last == NULL || tt_str_cmp(*key, *last) > 0) &&
            (next == NULL || tt_str_cmp(*key, *next) < 0)) {
            next = key;
        }
    }
    return next;
}

/* Returns the FieldsV1 key of a list item. A missing key field uses its default, because defaulting
 * runs later. */
static struct tt_str key_of(struct kinds_fields *ctx, struct kinds_place at, yyjson_mut_val *item)
{
    if (at.field->list_type == TT_LIST_SET) {
        return keep_text(ctx, "v:", item);
    }
    yyjson_mut_val *keys = yyjson_mut_obj(ctx->doc);
    const struct tt_str *name = NULL;
    while ((name = next_key(at.field, name)) != NULL) {
        yyjson_mut_val *val = tt_json_member(item, *name);
        const struct tt_field *field = declared(item_of(at), *name);
        if (val != NULL) {
            val = tt_json_copy(ctx->doc, val);
        } else if (field != NULL && field->default_value != NULL) {
            val = yyjson_val_mut_copy(ctx->doc, field->default_value);
        } else {
            return TT_STR("");
        }
        if (val == NULL || !tt_json_put(ctx->doc, keys, *name, val)) {
            ctx->is_full = true;
        }
    }
    return keep_text(ctx, "k:", keys);
}

static struct items items_of(struct kinds_fields *ctx, struct kinds_place at, yyjson_mut_val *arr)
{
    struct items items = {.count = yyjson_mut_arr_size(arr)};
    if (items.count == 0) {
        return items;
    }
    items.at = charge(ctx, items.count) ? tt_arena_alloc(ctx->arena, items.count * sizeof *items.at)
                                        : NULL;
    if (items.at == NULL) {
        ctx->is_full = true;
        return (struct items){0};
    }
    size_t i, n;
    yyjson_mut_val *item;
    yyjson_mut_arr_foreach(arr, i, n, item)
    {
        items.at[i] = (struct item){.key = key_of(ctx, at, item), .val = item};
    }
    return items;
}

static struct item *find(struct items *items, struct tt_str key)
{
    for (size_t i = 0; key.len > 0 && i < items->count; i++) {
        size_t place = (items->next + i) % items->count;
        if (tt_str_eq(items->at[place].key, key)) {
            items->next = place + 1;
            return &items->at[place];
        }
    }
    return NULL;
}

/* ---- sets ---- */

static void put(struct kinds_fields *ctx, yyjson_mut_val *obj, struct tt_str name,
                yyjson_mut_val *val)
{
    if (val == NULL || !tt_json_put(ctx->doc, obj, name, val)) {
        ctx->is_full = true;
    }
}

/* Appends an entry without checking for duplicates. The names come from one object, so they are
 * distinct. */
static void add(struct kinds_fields *ctx, yyjson_mut_val *set, struct tt_str key,
                yyjson_mut_val *children)
{
    yyjson_mut_val *name = yyjson_mut_strncpy(ctx->doc, key.ptr, key.len);
    if (name == NULL || children == NULL || !yyjson_mut_obj_add(set, name, children)) {
        ctx->is_full = true;
    }
}

static void add_member(struct kinds_fields *ctx, yyjson_mut_val *set, struct tt_str name,
                       yyjson_mut_val *children)
{
    const char *key = tt_arena_printf(ctx->arena, "f:%.*s", TT_STR_ARG(name));
    if (key == NULL) {
        ctx->is_full = true;
        return;
    }
    add(ctx, set, tt_str(key, name.len + 2), children);
}

/* Adds the field itself to its set of children. */
static void include(struct kinds_fields *ctx, yyjson_mut_val *set)
{
    if (yyjson_mut_obj_size(set) > 0) {
        put(ctx, set, TT_STR("."), yyjson_mut_obj(ctx->doc));
    }
}

static bool includes_itself(yyjson_mut_val *set)
{
    return set != NULL &&
           (yyjson_mut_obj_size(set) == 0 || tt_json_member(set, TT_STR(".")) != NULL);
}

void kinds_fields_union(struct kinds_fields *ctx, yyjson_mut_val *set, yyjson_mut_val *more)
{
    if (yyjson_mut_obj_size(more) == 0 ||
        !charge_excess(ctx, SORT_STEPS, yyjson_mut_obj_size(set))) {
        return;
    }
    struct tt_json_members mine = tt_json_members_of(set);
    size_t i, n;
    yyjson_mut_val *key, *theirs;
    yyjson_mut_obj_foreach(more, i, n, key, theirs)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        yyjson_mut_val *same = tt_json_members_get(&mine, name);
        if (same == NULL) {
            add(ctx, set, name, tt_json_copy(ctx->doc, theirs));
            continue;
        }
        bool both = includes_itself(same) || includes_itself(theirs);
        kinds_fields_union(ctx, same, theirs);
        if (both) {
            include(ctx, same);
        }
    }
    tt_json_members_fini(&mine);
}

void kinds_fields_subtract(yyjson_mut_val *set, yyjson_mut_val *less)
{
    if (less == NULL) {
        return;
    }
    struct tt_json_members removed = tt_json_members_of(less);
    yyjson_mut_obj_iter it = yyjson_mut_obj_iter_with(set);
    for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&it)) != NULL;) {
        yyjson_mut_val *mine = yyjson_mut_obj_iter_get_val(key);
        yyjson_mut_val *theirs = tt_json_members_get(&removed, tt_json_mut_str_of(key));
        bool has_children = yyjson_mut_obj_size(mine) > 0 && yyjson_mut_obj_size(theirs) > 0;
        if (has_children) {
            kinds_fields_subtract(mine, theirs);
        }
        if (has_children ? yyjson_mut_obj_size(mine) == 0 : includes_itself(theirs)) {
            (void)yyjson_mut_obj_iter_remove(&it); /* the removed value is not needed */
        }
    }
    tt_json_members_fini(&removed);
}

/* ---- values to sets ---- */

static yyjson_mut_val *fields_of_list(struct kinds_fields *ctx, struct kinds_place at,
                                      yyjson_mut_val *list)
{
    struct items items = items_of(ctx, at, list);
    yyjson_mut_val *set = yyjson_mut_obj(ctx->doc);
    for (size_t i = 0; i < items.count && !ctx->is_full; i++) {
        struct item *item = &items.at[i];
        items.next = 0;
        if (item->key.len == 0) {
            ctx->error = tt_arena_printf(ctx->arena, "an item of %.*s is missing a list key",
                                         TT_STR_ARG(at.field->name));
        } else if (find(&items, item->key) != item) {
            ctx->error =
                tt_arena_printf(ctx->arena, "duplicate entries for key %.*s of %.*s",
                                TT_STR_ARG(TT_ELIDED(tt_str_skip(item->key, 2), SHOWN_SIZE_MAX)),
                                TT_STR_ARG(at.field->name));
        } else {
            yyjson_mut_val *children = kinds_fields_of(ctx, item_of(at), item->val);
            include(ctx, children);
            add(ctx, set, item->key, children);
        }
    }
    return items.count > 0 ? set : NULL;
}

yyjson_mut_val *kinds_fields_of(struct kinds_fields *ctx, struct kinds_place at,
                                yyjson_mut_val *val)
{
    if (has_items(at, val)) {
        return fields_of_list(ctx, at, val);
    }
    yyjson_mut_val *set = yyjson_mut_obj(ctx->doc);
    ctx->is_full = ctx->is_full || set == NULL;
    if (!has_members(at, val) || ctx->is_full || !charge(ctx, yyjson_mut_obj_size(val))) {
        return set;
    }
    size_t i, n;
    yyjson_mut_val *key, *member;
    yyjson_mut_obj_foreach(val, i, n, key, member)
    {
        yyjson_mut_val *children =
            kinds_fields_of(ctx, member_of(at, tt_json_mut_str_of(key)), member);
        if (children != NULL) {
            if (declared(at, tt_json_mut_str_of(key)) == NULL) {
                include(ctx, children);
            }
            add_member(ctx, set, tt_json_mut_str_of(key), children);
        }
    }
    return set;
}

static yyjson_mut_val *differ_child(struct kinds_fields *ctx, struct kinds_place at,
                                    yyjson_mut_val *const both[2], unsigned differences)
{
    if (both[0] != NULL) {
        return kinds_fields_differ(ctx, at, both, differences);
    }
    return (differences & KINDS_ADDED) != 0 ? kinds_fields_of(ctx, at, both[1]) : NULL;
}

static void differ_lists(struct kinds_fields *ctx, struct kinds_place at,
                         yyjson_mut_val *const was_now[2], unsigned differences,
                         yyjson_mut_val *set)
{
    struct items was = items_of(ctx, at, was_now[0]);
    struct items now = items_of(ctx, at, was_now[1]);
    for (size_t i = 0; i < now.count && !ctx->is_full; i++) {
        struct item *old = find(&was, now.at[i].key);
        if (old != NULL) {
            if (old->is_matched && !charge_revisit(ctx, old->val)) {
                return;
            }
            old->is_matched = true;
        }
        yyjson_mut_val *const both[2] = {old != NULL ? old->val : NULL, now.at[i].val};
        yyjson_mut_val *children = differ_child(ctx, item_of(at), both, differences);
        if (children != NULL && old == NULL) {
            include(ctx, children);
        }
        if (children != NULL && now.at[i].key.len > 0) {
            put(ctx, set, now.at[i].key, children);
        }
    }
}

static void differ_members(struct kinds_fields *ctx, struct kinds_place at,
                           yyjson_mut_val *const was_now[2], unsigned differences,
                           yyjson_mut_val *set)
{
    struct tt_json_members was = tt_json_members_of(was_now[0]);
    size_t i, n;
    yyjson_mut_val *key, *now;
    yyjson_mut_obj_foreach(was_now[1], i, n, key, now)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        yyjson_mut_val *const both[2] = {tt_json_members_get(&was, name), now};
        yyjson_mut_val *children = differ_child(ctx, member_of(at, name), both, differences);
        if (children != NULL) {
            add_member(ctx, set, name, children);
        }
    }
    tt_json_members_fini(&was);
}

yyjson_mut_val *kinds_fields_differ(struct kinds_fields *ctx, struct kinds_place at,
                                    yyjson_mut_val *const was_now[2], unsigned differences)
{
    yyjson_mut_val *set = yyjson_mut_obj(ctx->doc);
    ctx->is_full = ctx->is_full || set == NULL;
    if (ctx->is_full) {
        return NULL;
    }
    if (has_members(at, was_now[0]) && has_members(at, was_now[1])) {
        if (charge(ctx, yyjson_mut_obj_size(was_now[1]))) {
            differ_members(ctx, at, was_now, differences, set);
        }
    } else if (has_items(at, was_now[0]) && has_items(at, was_now[1])) {
        differ_lists(ctx, at, was_now, differences, set);
    } else {
        bool has_changed =
            (differences & KINDS_CHANGED) != 0 && !tt_json_equal(was_now[0], was_now[1]);
        return has_changed ? set : NULL;
    }
    return yyjson_mut_obj_size(set) > 0 ? set : NULL;
}

/* ---- merging ---- */

static yyjson_mut_val *merged(struct kinds_fields *ctx, struct kinds_place at, yyjson_mut_val *live,
                              yyjson_mut_val *desired);

static void append(struct kinds_fields *ctx, yyjson_mut_val *arr, yyjson_mut_val *val)
{
    if (val == NULL || !yyjson_mut_arr_append(arr, val)) {
        ctx->is_full = true;
    }
}

/* Merges two lists. The desired items fill the positions of their live counterparts in the desired
 * order. Other items keep their positions, so that alternating appliers do not reorder each other's
 * items. */
static yyjson_mut_val *merge_lists(struct kinds_fields *ctx, struct kinds_place at,
                                   yyjson_mut_val *live, yyjson_mut_val *desired)
{
    struct items old = items_of(ctx, at, live);
    struct items desired_items = items_of(ctx, at, desired);
    yyjson_mut_val *result = yyjson_mut_arr(ctx->doc);
    struct items slots = desired_items;
    size_t taken = 0;
    for (size_t i = 0; i < old.count + desired_items.count && !ctx->is_full; i++) {
        bool is_slot = i >= old.count || find(&slots, old.at[i].key) != NULL;
        if (is_slot && taken < desired_items.count) {
            const struct item *item = &desired_items.at[taken++];
            struct item *same = find(&old, item->key);
            append(ctx, result,
                   same != NULL
                       ? merged(ctx, item_of(at), tt_json_copy(ctx->doc, same->val), item->val)
                       : tt_json_copy(ctx->doc, item->val));
        } else if (i < old.count) {
            append(ctx, result, tt_json_copy(ctx->doc, old.at[i].val));
        }
    }
    return result;
}

/* Returns live after merging desired into it, or the value that replaces live. */
static yyjson_mut_val *merged(struct kinds_fields *ctx, struct kinds_place at, yyjson_mut_val *live,
                              yyjson_mut_val *desired)
{
    if (has_members(at, live) && has_members(at, desired)) {
        kinds_fields_merge(ctx, at, live, desired);
        return live;
    }
    if (has_items(at, live) && has_items(at, desired)) {
        return merge_lists(ctx, at, live, desired);
    }
    return tt_json_equal(live, desired) ? live : tt_json_copy(ctx->doc, desired);
}

struct tt_str kinds_fields_atomic(struct kinds_place at, yyjson_mut_val *val)
{
    struct tt_str found = TT_STR("");
    yyjson_mut_val *key, *below;
    size_t i, n;
    yyjson_mut_arr_foreach(val, i, n, below)
    {
        found = found.len > 0 ? found : kinds_fields_atomic(item_of(at), below);
    }
    yyjson_mut_obj_foreach(val, i, n, key, below)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        struct kinds_place place = member_of(at, name);
        bool is_atomic =
            yyjson_mut_is_ctn(below) && !has_members(place, below) && !has_items(place, below);
        found = found.len > 0 ? found : is_atomic ? name : kinds_fields_atomic(place, below);
    }
    return found;
}

void kinds_fields_merge(struct kinds_fields *ctx, struct kinds_place at, yyjson_mut_val *live,
                        yyjson_mut_val *desired)
{
    size_t i, n;
    yyjson_mut_val *key, *val;
    if (!charge_excess(ctx, yyjson_mut_obj_size(desired), yyjson_mut_obj_size(live))) {
        return; /* the objects may be too large for the lookups below */
    }
    yyjson_mut_obj_foreach(desired, i, n, key, val)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        yyjson_mut_val *current = tt_json_member(live, name);
        yyjson_mut_val *result = current != NULL ? merged(ctx, member_of(at, name), current, val)
                                                 : tt_json_copy(ctx->doc, val);
        if (result != current || result == NULL) {
            put(ctx, live, name, result);
        }
    }
}

/* ---- pruning ---- */

static void prune_list(struct kinds_fields *ctx, struct kinds_place at, yyjson_mut_val *live,
                       yyjson_mut_val *const dropped_kept[2])
{
    struct items items = items_of(ctx, at, live);
    struct tt_json_members kept = tt_json_members_of(dropped_kept[1]);
    yyjson_mut_arr_clear(live);
    for (size_t i = 0; i < items.count; i++) {
        struct tt_str key = items.at[i].key;
        yyjson_mut_val *const both[2] = {tt_json_member(dropped_kept[0], key),
                                         tt_json_members_get(&kept, key)};
        items.next = 0;
        bool is_repeated = both[0] != NULL && find(&items, key) != &items.at[i];
        if (is_repeated && !(charge_revisit(ctx, both[0]) && charge_revisit(ctx, both[1]))) {
            break;
        }
        /* An item is kept while any manager owns it, because a partial item would be invalid. */
        if (both[0] == NULL || !includes_itself(both[0]) || includes_itself(both[1])) {
            kinds_fields_prune(ctx, item_of(at), items.at[i].val, both);
            append(ctx, live, items.at[i].val);
        }
    }
    tt_json_members_fini(&kept);
}

/* Reports whether an unowned value is removed whole, including its defaulted fields. Maps and
 * non-atomic lists (labels, finalizers) are pruned entry by entry, because the control plane also
 * writes them. So are the top-level members of an object. */
static bool is_pruned_whole(struct kinds_place parent, struct kinds_place at, yyjson_mut_val *val)
{
    bool is_top_level = parent.field == NULL && declared(parent, TT_STR("metadata")) != NULL;
    bool is_map = has_members(at, val) && (at.type == NULL || at.type->kind != TT_TYPE_OBJECT);
    return !is_top_level && !is_map && !has_items(at, val);
}

static void prune_members(struct kinds_fields *ctx, struct kinds_place at, yyjson_mut_val *live,
                          yyjson_mut_val *const dropped_kept[2])
{
    size_t i, n;
    yyjson_mut_val *key, *dropped;
    struct tt_json_members kept = tt_json_members_of(dropped_kept[1]);
    yyjson_mut_obj_foreach(dropped_kept[0], i, n, key, dropped)
    {
        struct tt_str name = tt_str_skip(tt_json_mut_str_of(key), 2);
        yyjson_mut_val *const both[2] = {dropped,
                                         tt_json_members_get(&kept, tt_json_mut_str_of(key))};
        if (!tt_str_starts(tt_json_mut_str_of(key), TT_STR("f:"))) {
            continue; /* "." */
        }
        yyjson_mut_val *val = tt_json_member(live, name);
        bool is_whole = both[1] == NULL && is_pruned_whole(at, member_of(at, name), val);
        if (!is_whole) {
            kinds_fields_prune(ctx, member_of(at, name), val, both);
        }
        if (is_whole || (both[1] == NULL && yyjson_mut_get_len(val) == 0)) {
            (void)tt_json_remove(live, name); /* may already be removed */
        }
    }
    tt_json_members_fini(&kept);
}

void kinds_fields_prune(struct kinds_fields *ctx, struct kinds_place at, yyjson_mut_val *live,
                        yyjson_mut_val *const dropped_kept[2])
{
    if (dropped_kept[0] == NULL ||
        !charge_excess(ctx, yyjson_mut_get_len(yyjson_mut_is_ctn(live) ? live : NULL),
                       yyjson_mut_obj_size(dropped_kept[0]))) {
        return;
    }
    if (has_items(at, live)) {
        prune_list(ctx, at, live, dropped_kept);
    } else if (has_members(at, live)) {
        prune_members(ctx, at, live, dropped_kept);
    }
}
