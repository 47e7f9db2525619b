/* Recursion follows the manifest and is bounded by the depth limit of documents (64 levels).
 * Lists and objects are searched through sorted indexes, because one request or pass can merge many
 * unvalidated manifests. */
#include "model/patch/three_way.h"

#include "lib/json/members.h"
#include "model/kinds/core/normalize.h"
#include "model/object/renames.h"

#include <stdlib.h>

#include <openssl/evp.h>

enum {
    CONFIG_SIZE_MAX = 4 << 20,
    CONFIG_KEPT_MAX = 256 << 10, /* Kubernetes' limit for all annotations */
    RETAINED_MAX = 64,
    FEW_MEMBERS_MAX = 12, /* insertion sort limit; covers most objects */
    HASH_SIZE = 32,
};
#define HASH_NAME "sha256"

struct merge {
    yyjson_mut_doc *doc; /* owns live */
    bool is_full;        /* the arena is full */
};

static void merge_objects(struct merge *m, const struct tt_type *type, yyjson_mut_val *live,
                          yyjson_mut_val *last, yyjson_mut_val *next);

static struct tt_str key_of(yyjson_mut_val *key)
{
    return tt_str(yyjson_mut_get_str(key), yyjson_mut_get_len(key));
}

static yyjson_mut_val *copy(struct merge *m, yyjson_mut_val *val)
{
    yyjson_mut_val *result = tt_json_copy_values(m->doc, val);
    m->is_full = m->is_full || result == NULL;
    return result;
}

/* Replaces the value of the member whose key is `key`, without searching for it. */
static void replace(struct merge *m, yyjson_mut_val *key, yyjson_mut_val *val)
{
    if (val == NULL) {
        m->is_full = true;
        return;
    }
    val->next = key->next->next; /* keys and values alternate in one circular list */
    key->next = val;
}

/* ---- lists ---- */

/* A list item with its merge key, which is found and parsed only once. The last applied manifest is
 * not validated, so its items can have any number of members, and keys of any type. */
struct keyed_item {
    yyjson_mut_val *val; /* borrowed */
    struct tt_str text;  /* the key, if it is a string */
    int64_t number;      /* the key, if is_number */
    bool is_number;
    struct tt_str qualifier; /* the second list-map key, such as the protocol of a port, or "" */
};
struct keyed_list {
    struct keyed_item *items;         /* owned; in the order of the list */
    const struct keyed_item **sorted; /* owned; those with a key, in the order of `enum depth` */
    size_t count, sorted_count;
};
/* How much of two items is compared. Each level includes the previous ones. */
enum depth { BY_KEY, BY_QUALIFIER, BY_POSITION };

/* Reports whether the key is a string or an integer. Any other key matches no item. */
static bool has_key(const struct keyed_item *item)
{
    return item->is_number || item->text.ptr != NULL;
}

/* Orders two items that have keys. BY_POSITION requires items of the same list. */
static int compare_items(const struct keyed_item *a, const struct keyed_item *b, enum depth depth)
{
    int order = a->is_number != b->is_number ? a->is_number - b->is_number
                : a->is_number               ? (a->number > b->number) - (a->number < b->number)
                                             : tt_str_cmp(a->text, b->text);
    if (order == 0 && depth >= BY_QUALIFIER) {
        order = tt_str_cmp(a->qualifier, b->qualifier);
    }
    return order == 0 && depth == BY_POSITION ? (a > b) - (a < b) : order;
}

static int by_position(const void *a, const void *b)
{
    const struct keyed_item *const *first = a, *const *second = b;
    return compare_items(*first, *second, BY_POSITION);
}

/* Indexes a list by its items' member `name`, or by the items themselves if `name` is empty. The
 * key can repeat if the schema has a `second` list-map key, a string field, which may be NULL. */
static struct keyed_list read_keys(yyjson_mut_val *arr, struct tt_str name,
                                   const struct tt_field *second)
{
    size_t size = yyjson_mut_arr_size(arr) + 1;
    struct keyed_list list = {.items = tt_xcalloc(size, sizeof *list.items),
                              .sorted = tt_xcalloc(size, sizeof(const struct keyed_item *))};
    yyjson_mut_arr_iter iter = yyjson_mut_arr_iter_with(arr);
    for (yyjson_mut_val *val; (val = yyjson_mut_arr_iter_next(&iter)) != NULL;) {
        struct keyed_item *item = &list.items[list.count++];
        yyjson_mut_val *key = name.len > 0 ? tt_json_member(val, name) : val;
        *item = (struct keyed_item){.val = val, .text = tt_json_mut_str_of(key)};
        item->is_number = tt_json_mut_to_i64(key, &item->number);
        if (second != NULL) {
            struct tt_str text = tt_json_mut_str_of(tt_json_member(val, second->name));
            item->qualifier = text.len > 0 ? text : tt_json_str_of(second->default_value);
        }
        if (has_key(item)) {
            list.sorted[list.sorted_count++] = item;
        }
    }
    qsort(list.sorted, list.sorted_count, sizeof(const struct keyed_item *), by_position);
    return list;
}

/* Indexes the list `field`, which may be a set. */
static struct keyed_list read_items(yyjson_mut_val *arr, const struct tt_field *field)
{
    const struct tt_field *second =
        field->list_key_count > 1 ? tt_type_field(field->type->item, field->list_keys[1]) : NULL;
    return read_keys(arr, field->merge_key, second);
}

static void keyed_list_fini(struct keyed_list *list)
{
    tt_free(list->items);
    tt_free(list->sorted);
}

/* Counts the sorted items that precede `like`, and with `or_equal` also those that equal it. */
static size_t count_before(const struct keyed_list *list, const struct keyed_item *like,
                           enum depth depth, bool or_equal)
{
    size_t low = 0, high = has_key(like) ? list->sorted_count : 0;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        int order = compare_items(list->sorted[middle], like, depth);
        if (order < 0 || (order == 0 && or_equal)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static size_t count_same_key(const struct keyed_list *list, const struct keyed_item *like)
{
    return count_before(list, like, BY_KEY, true) - count_before(list, like, BY_KEY, false);
}

/* Counts the duplicates that precede `item`, which belongs to `list`. */
static size_t count_earlier(const struct keyed_list *list, const struct keyed_item *item)
{
    return count_before(list, item, BY_POSITION, false) -
           count_before(list, item, BY_QUALIFIER, false);
}

/* Returns the item of `list` that corresponds to `like`, an item of `desired`, or NULL. If the
 * merge key repeats in either list, the qualifier must match too. Duplicates match in order. */
static yyjson_mut_val *same_item(const struct keyed_list *list, const struct keyed_list *desired,
                                 const struct keyed_item *like)
{
    bool is_unique = like->qualifier.len == 0 ||
                     (count_same_key(list, like) == 1 && count_same_key(desired, like) == 1);
    enum depth depth = is_unique ? BY_KEY : BY_QUALIFIER;
    size_t at = count_before(list, like, depth, false) + count_earlier(desired, like);
    return at < count_before(list, like, depth, true) ? list->sorted[at]->val : NULL;
}

static void append(struct merge *m, yyjson_mut_val *arr, yyjson_mut_val *val)
{
    if (val == NULL || !yyjson_mut_arr_append(arr, val)) {
        m->is_full = true;
    }
}

static bool all_have(yyjson_mut_val *arr, struct tt_str key)
{
    yyjson_mut_arr_iter iter = yyjson_mut_arr_iter_with(arr);
    yyjson_mut_val *item;
    while ((item = yyjson_mut_arr_iter_next(&iter)) != NULL) {
        if (tt_json_member(item, key) == NULL) {
            return false;
        }
    }
    return true;
}

static void retain_keys(yyjson_mut_val *live, yyjson_mut_val *next)
{
    struct tt_str names[RETAINED_MAX];
    size_t count = 0;
    struct tt_json_members listed = tt_json_members_of(next);
    yyjson_mut_obj_iter iter = yyjson_mut_obj_iter_with(live);
    yyjson_mut_val *key;
    while ((key = yyjson_mut_obj_iter_next(&iter)) != NULL && count < RETAINED_MAX) {
        if (tt_json_members_key(&listed, key_of(key)) == NULL) {
            names[count++] = key_of(key);
        }
    }
    tt_json_members_fini(&listed);
    for (size_t i = 0; i < count; i++) {
        (void)tt_json_remove(live, names[i]); /* known to exist */
    }
}

/* Merges one object. With retainKeys, any change removes the members that the manifest does not
 * list. */
static void merge_member(struct merge *m, const struct tt_field *field, const struct tt_type *type,
                         yyjson_mut_val *live, yyjson_mut_val *const both[2])
{
    bool retains = field != NULL && (field->patch_strategy & TT_PATCH_RETAIN_KEYS) != 0;
    yyjson_mut_val *before = retains ? copy(m, live) : NULL;
    merge_objects(m, type, live, both[0], both[1]);
    if (before != NULL && !tt_json_equal(before, live)) {
        retain_keys(live, both[1]);
    }
}

/* Reports whether `item` is a port that cannot be valid beside the ports with `names`. Ports merge
 * by number, but their names must be unique, and only a Service's sole port may be unnamed. The
 * schema expresses neither rule. */
static bool is_conflicting_port(const struct tt_type *type, const struct keyed_list *names,
                                yyjson_mut_val *item)
{
    bool is_service = tt_str_eq_c(type->name, "io.k8s.api.core.v1.ServicePort");
    if (!is_service && !tt_str_eq_c(type->name, "io.k8s.api.core.v1.ContainerPort")) {
        return false;
    }
    const struct keyed_item name = {.text = tt_json_mut_get_str(item, "name")};
    if (is_service && names->count > 0 && (name.text.len == 0 || names->items[0].text.len == 0)) {
        return true;
    }
    return name.text.len > 0 && count_same_key(names, &name) > 0;
}

/* Merges lists by key. The manifest's items come first, in its order, followed by the items of
 * other writers. */
static yyjson_mut_val *merge_keyed(struct merge *m, const struct tt_field *field,
                                   yyjson_mut_val *live, yyjson_mut_val *last, yyjson_mut_val *next)
{
    struct keyed_list stored = read_items(live, field);
    struct keyed_list applied = read_items(last, field);
    struct keyed_list desired = read_items(next, field);
    yyjson_mut_val *result = yyjson_mut_arr(m->doc);
    for (size_t i = 0; i < desired.count; i++) {
        const struct keyed_item *item = &desired.items[i];
        yyjson_mut_val *current = same_item(&stored, &desired, item);
        yyjson_mut_val *merged = copy(m, current != NULL ? current : item->val);
        if (current != NULL && merged != NULL) {
            yyjson_mut_val *const both[2] = {same_item(&applied, &desired, item), item->val};
            merge_member(m, field, field->type->item, merged, both);
        }
        append(m, result, merged);
    }
    struct keyed_list names = read_keys(result, TT_STR("name"), NULL);
    for (size_t i = 0; i < stored.count; i++) {
        const struct keyed_item *item = &stored.items[i];
        if (count_same_key(&desired, item) == 0 && count_same_key(&applied, item) == 0 &&
            !is_conflicting_port(field->type->item, &names, item->val)) {
            append(m, result, copy(m, item->val));
        }
    }
    keyed_list_fini(&names);
    keyed_list_fini(&stored);
    keyed_list_fini(&applied);
    keyed_list_fini(&desired);
    return result;
}

/* Merges sets of scalars. The items that remain keep their order, and new ones follow. */
static yyjson_mut_val *merge_set(struct merge *m, const struct tt_field *field,
                                 yyjson_mut_val *live, yyjson_mut_val *last, yyjson_mut_val *next)
{
    struct keyed_list stored = read_items(live, field);
    struct keyed_list applied = read_items(last, field);
    struct keyed_list desired = read_items(next, field);
    yyjson_mut_val *result = yyjson_mut_arr(m->doc);
    for (size_t i = 0; i < stored.count; i++) {
        const struct keyed_item *item = &stored.items[i];
        if (count_same_key(&desired, item) > 0 || count_same_key(&applied, item) == 0) {
            append(m, result, copy(m, item->val));
        }
    }
    for (size_t i = 0; i < desired.count; i++) {
        const struct keyed_item *item = &desired.items[i];
        if (count_same_key(&stored, item) == 0 && count_earlier(&desired, item) == 0) {
            append(m, result, copy(m, item->val));
        }
    }
    keyed_list_fini(&stored);
    keyed_list_fini(&applied);
    keyed_list_fini(&desired);
    return result;
}

static yyjson_mut_val *merge_lists(struct merge *m, const struct tt_field *field,
                                   yyjson_mut_val *live, yyjson_mut_val *last, yyjson_mut_val *next)
{
    bool merges = field != NULL && (field->patch_strategy & TT_PATCH_MERGE) != 0;
    if (!merges) {
        return copy(m, next);
    }
    if (field->merge_key.len == 0) {
        return merge_set(m, field, live, last, next);
    }
    return all_have(next, field->merge_key) ? merge_keyed(m, field, live, last, next)
                                            : copy(m, next);
}

/* ---- objects ---- */

static void merge_field(struct merge *m, const struct tt_type *type,
                        const struct tt_json_members *live, yyjson_mut_val *was,
                        yyjson_mut_val *named)
{
    struct tt_str name = key_of(named);
    bool is_object = type != NULL && type->kind == TT_TYPE_OBJECT;
    const struct tt_field *field = is_object ? tt_type_field(type, name) : NULL;
    const struct tt_type *below = field != NULL ? field->type : NULL;
    if (type != NULL && type->kind == TT_TYPE_MAP) {
        below = type->item;
    }
    yyjson_mut_val *next = yyjson_mut_obj_iter_get_val(named);
    yyjson_mut_val *key = tt_json_members_key(live, name);
    yyjson_mut_val *current = yyjson_mut_obj_iter_get_val(key);
    if (current == NULL) {
        m->is_full |= !yyjson_mut_obj_add(
            live->object, yyjson_mut_strncpy(m->doc, name.ptr, name.len), copy(m, next));
    } else if (yyjson_mut_is_obj(current) && yyjson_mut_is_obj(next)) {
        yyjson_mut_val *const both[2] = {was, next};
        merge_member(m, field, below, current, both);
    } else if (yyjson_mut_is_arr(current) && yyjson_mut_is_arr(next)) {
        replace(m, key, merge_lists(m, field, current, was, next));
    } else if (!tt_json_equal(current, next)) {
        replace(m, key, copy(m, next));
    }
}

/* Removes the members that the manifest sets to null or no longer lists, in one traversal. */
static void remove_dropped(struct merge *m, yyjson_mut_val *live,
                           const struct tt_json_members *last, yyjson_mut_val *next)
{
    struct tt_json_members listed = tt_json_members_of(next);
    yyjson_mut_obj_iter iter = yyjson_mut_obj_iter_with(live);
    yyjson_mut_val *key = yyjson_mut_obj_iter_next(&iter);
    size_t count = yyjson_mut_obj_size(live);
    (void)yyjson_mut_obj_clear(live); /* the retained members are linked again */
    for (size_t i = 0; i < count; i++) {
        yyjson_mut_val *val = key->next, *following = val->next;
        yyjson_mut_val *desired = tt_json_members_get(&listed, key_of(key));
        if (desired != NULL ? !yyjson_mut_is_null(desired)
                            : tt_json_members_key(last, key_of(key)) == NULL) {
            m->is_full |= !yyjson_mut_obj_add(live, key, val);
        }
        key = following;
    }
    tt_json_members_fini(&listed);
}

static void merge_objects(struct merge *m, const struct tt_type *type, yyjson_mut_val *live,
                          yyjson_mut_val *last, yyjson_mut_val *next)
{
    struct tt_json_members applied = tt_json_members_of(last);
    remove_dropped(m, live, &applied, next);
    struct tt_json_members current = tt_json_members_of(live);
    yyjson_mut_obj_iter iter = yyjson_mut_obj_iter_with(next);
    yyjson_mut_val *key;
    while ((key = yyjson_mut_obj_iter_next(&iter)) != NULL) {
        if (!yyjson_mut_is_null(yyjson_mut_obj_iter_get_val(key))) {
            merge_field(m, type, &current, tt_json_members_get(&applied, key_of(key)), key);
        }
    }
    tt_json_members_fini(&current);
    tt_json_members_fini(&applied);
}

/* Merges a Pod, and keeps the tolerations that admission or another writer has added. Replacing the
 * atomic list would remove them, which the API rejects. */
static void merge_pod(struct merge *m, const struct tt_type *type, yyjson_mut_val *live,
                      yyjson_mut_val *last, yyjson_mut_val *next)
{
    static const char path[] = "spec.tolerations";
    yyjson_mut_val *added =
        tt_tolerations_without(m->doc, tt_json_mut_get(live, path), tt_json_mut_get(last, path));
    merge_objects(m, type, live, last, next);
    yyjson_mut_val *list = tt_json_mut_get(live, path);
    yyjson_mut_val *lost = added != NULL ? tt_tolerations_without(m->doc, added, list) : NULL;
    m->is_full |= lost == NULL;
    if (list == NULL && yyjson_mut_arr_size(lost) > 0) {
        m->is_full |= !tt_json_set(m->doc, live, path, lost);
    }
    while (yyjson_mut_is_arr(list) && yyjson_mut_arr_size(lost) > 0) {
        (void)yyjson_mut_arr_append(list, yyjson_mut_arr_remove_first(lost)); /* cannot fail */
    }
}

int tt_applied_merge(const struct tt_type *type, yyjson_mut_doc *doc, yyjson_mut_val *live,
                     yyjson_mut_val *last, yyjson_mut_val *next, struct tt_err *err)
{
    struct merge m = {.doc = doc};
    bool is_pod = type != NULL && tt_str_eq_c(type->name, "io.k8s.api.core.v1.Pod");
    (is_pod ? merge_pod : merge_objects)(&m, type, live, last, next);
    return m.is_full ? TT_FAIL(err, TT_ETOOLARGE, "the object is too large to merge") : TT_OK;
}

/* ---- the annotation ---- */

static bool is_plain(char c)
{
    const uint64_t escaped = UINT32_MAX | 1ULL << '"' | 1ULL << '<' | 1ULL << '>' | 1ULL << '&';
    unsigned char byte = (unsigned char)c;
    return byte < 64 ? (escaped >> byte & 1) == 0 : c != '\\';
}

static void write_escaped(struct tt_buf *buf, char c)
{
    if (c == '"' || c == '\\') {
        tt_buf_char(buf, '\\');
        tt_buf_char(buf, c);
    } else if (c == '\n') {
        tt_buf_c(buf, "\\n");
    } else if (c == '\t') {
        tt_buf_c(buf, "\\t");
    } else if (c == '\r') {
        tt_buf_c(buf, "\\r");
    } else {
        char text[] = "\\u00XX"; /* printf is too slow for strings that consist of these */
        (void)tt_hex_encode(&c, 1, text + 4); /* fixed size */
        tt_buf_str(buf, tt_str(text, sizeof text - 1));
    }
}

/* Writes a JSON string as Go's encoder does, which also escapes <, > and &. Optimized for strings
 * without escapes. */
static void write_text(struct tt_buf *buf, struct tt_str s)
{
    char *out = tt_buf_reserve(buf, s.len + 2);
    size_t plain = 0;
    if (out == NULL) {
        return;
    }
    *out++ = '"';
    for (; plain < s.len && is_plain(s.ptr[plain]); plain++) {
        out[plain] = s.ptr[plain];
    }
    buf->len += 1 + plain;
    for (size_t i = plain; i < s.len; i++) {
        if (is_plain(s.ptr[i])) {
            tt_buf_char(buf, s.ptr[i]);
        } else {
            write_escaped(buf, s.ptr[i]);
        }
    }
    tt_buf_char(buf, '"');
}

struct member {
    struct tt_str name;  /* borrowed */
    yyjson_mut_val *val; /* borrowed */
};

static int by_name(const void *a, const void *b)
{
    const struct member *first = a;
    const struct member *second = b;
    return tt_str_cmp(first->name, second->name);
}

static void sort_members(struct member *members, size_t count)
{
    if (count > FEW_MEMBERS_MAX) {
        qsort(members, count, sizeof *members, by_name);
        return;
    }
    for (size_t i = 1; i < count; i++) {
        struct member next = members[i];
        size_t at = i;
        for (; at > 0 && by_name(&members[at - 1], &next) > 0; at--) {
            members[at] = members[at - 1];
        }
        members[at] = next;
    }
}

static void write_sorted(struct tt_buf *buf, yyjson_mut_val *val);

static void write_sorted_object(struct tt_buf *buf, yyjson_mut_val *obj)
{
    size_t count = yyjson_mut_obj_size(obj);
    struct member few[FEW_MEMBERS_MAX];
    TT_AUTO_FREE struct member *many =
        count > FEW_MEMBERS_MAX ? tt_xcalloc(count, sizeof *many) : NULL;
    struct member *members = many != NULL ? many : few;
    yyjson_mut_obj_iter iter = yyjson_mut_obj_iter_with(obj);
    for (size_t i = 0; i < count; i++) {
        yyjson_mut_val *key = yyjson_mut_obj_iter_next(&iter);
        members[i] = (struct member){key_of(key), yyjson_mut_obj_iter_get_val(key)};
    }
    sort_members(members, count);
    tt_buf_char(buf, '{');
    for (size_t i = 0; i < count; i++) {
        if (i > 0) {
            tt_buf_char(buf, ',');
        }
        write_text(buf, members[i].name);
        tt_buf_char(buf, ':');
        write_sorted(buf, members[i].val);
    }
    tt_buf_char(buf, '}');
}

static void write_sorted(struct tt_buf *buf, yyjson_mut_val *val)
{
    if (yyjson_mut_is_obj(val)) {
        write_sorted_object(buf, val);
    } else if (yyjson_mut_is_str(val)) {
        write_text(buf, tt_json_mut_str_of(val));
    } else if (yyjson_mut_is_arr(val)) {
        yyjson_mut_arr_iter iter = yyjson_mut_arr_iter_with(val);
        yyjson_mut_val *item;
        char before = '[';
        while ((item = yyjson_mut_arr_iter_next(&iter)) != NULL) {
            tt_buf_char(buf, before);
            write_sorted(buf, item);
            before = ',';
        }
        tt_buf_c(buf, before == '[' ? "[]" : "]");
    } else {
        tt_json_mut_write(buf, val);
    }
}

/* Replaces a manifest with its hash. An object cannot hold a large manifest twice, and the hash
 * still detects changes. */
static bool replace_with_hash(struct tt_buf *text)
{
    uint8_t hash[HASH_SIZE];
    char hex[2 * HASH_SIZE + 1];
    unsigned size = 0;
    if (EVP_Digest(text->ptr, text->len, hash, &size, EVP_sha256(), NULL) != 1) {
        return false;
    }
    TT_ASSERT(size == HASH_SIZE);
    (void)tt_hex_encode(hash, HASH_SIZE, hex); /* fixed size */
    tt_buf_reset(text);
    tt_buf_printf(text, "{\"" HASH_NAME "\":\"%s\"}\n", hex);
    return true;
}

int tt_applied_set(yyjson_mut_doc *doc, yyjson_mut_val *object, struct tt_err *err)
{
    yyjson_mut_val *annotations = tt_json_mut_get(object, "metadata.annotations");
    if (!yyjson_mut_is_obj(annotations)) {
        annotations = yyjson_mut_obj(doc);
        if (annotations == NULL || !tt_json_set(doc, object, "metadata.annotations", annotations)) {
            return TT_FAIL(err, TT_EBADREQUEST, "metadata is not an object");
        }
    }
    (void)tt_json_remove(annotations, TT_STR(TT_LAST_APPLIED)); /* usually absent */
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, CONFIG_SIZE_MAX);
    tt_renames_convert(object, TT_SPELLING_STORED);
    write_sorted(&text, object);
    tt_renames_convert(object, TT_SPELLING_CURRENT);
    tt_buf_char(&text, '\n');
    if (!tt_buf_ok(&text) || (text.len > CONFIG_KEPT_MAX && !replace_with_hash(&text)) ||
        !tt_json_put_str(doc, annotations, TT_STR(TT_LAST_APPLIED), tt_buf_view(&text))) {
        return TT_FAIL(err, TT_ETOOLARGE, "the object is too large");
    }
    return TT_OK;
}

/* Returns the assumed content of a manifest that was stored as a hash: the live object without
 * metadata and status. */
static yyjson_mut_val *assumed_manifest(struct tt_arena *arena, yyjson_mut_val *live)
{
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_mut_val *all = doc != NULL ? tt_json_copy_values(doc, live) : NULL;
    (void)tt_json_remove(all, TT_STR("metadata")); /* either may be absent */
    (void)tt_json_remove(all, TT_STR("status"));
    return all;
}

void tt_applied_get(struct tt_arena *arena, yyjson_mut_val *live, yyjson_mut_val **ret)
{
    yyjson_mut_val *annotations = tt_json_mut_get(live, "metadata.annotations");
    struct tt_str text = tt_json_mut_str_of(tt_json_member(annotations, TT_STR(TT_LAST_APPLIED)));
    yyjson_mut_doc *doc = NULL;
    *ret = NULL;
    if (text.len > 0 &&
        tt_json_parse(arena, text, TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL) == TT_OK) {
        yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
        tt_renames_convert(root, TT_SPELLING_CURRENT);
        bool is_hash =
            yyjson_mut_obj_size(root) == 1 && yyjson_mut_obj_get(root, HASH_NAME) != NULL;
        *ret = is_hash ? assumed_manifest(arena, live) : root;
    }
}
