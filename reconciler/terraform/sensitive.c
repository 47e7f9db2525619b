/* An attribute is hidden if it contains a whole secret value. A message is redacted wherever it
 * shares WINDOW bytes with one, because messages are quoted, wrapped and truncated. Recursion is
 * bounded by the depth of the values.
 *
 * A redaction also confirms a guess. A user who chooses part of a message and knows WINDOW - 1
 * bytes of a value could therefore learn all of it, one byte at a time. Values that the user may be
 * unable to read are matched in aligned blocks instead, so that one block does not help to guess
 * the next. */
#include "reconciler/terraform/sensitive.h"

#include <stdlib.h>

#include "base/elided.h"
#include "base/intmath.h"
#include "lib/redact/redact.h"
#include "model/stack/interpolate.h"

enum {
    WINDOW = TT_REDACT_SUBSTRING_SIZE_MIN,
    RETAINED_SIZE_MAX = 2048,
    NUMBER_SIZE_MAX = 2048,
    MESSAGE_SIZE_MAX = 256 << 10,
    /* The work for all searches of a call's states, and for one message, in bytes scanned. */
    SEARCHED_SIZE_MAX = 512 << 20,
    COMPARISON_SIZE = 32,   /* charged for each comparison */
    COMPARED_PER_BYTE = 64, /* bytes that memcmp compares in the time to scan one */
    MEMBER_SIZE = 8,        /* charged for each member that a path passes */
    LOOKUP_SIZE = 256,      /* charged for each lookup of a window */
    PATH_DEPTH_MAX = 24,
    PATH_SHOWN_MAX = 100,
};
#define TOO_MANY "the resource has too many sensitive values"

/* ---- recording ---- */

static yyjson_mut_val *values_of(struct tf_secrets *secrets, enum tf_origin origin)
{
    yyjson_mut_val **list = &secrets->values[origin];
    *list = *list != NULL ? *list : yyjson_mut_arr(secrets->doc);
    return *list;
}

void tf_secrets_add(struct tf_secrets *secrets, enum tf_origin origin, struct tt_str value)
{
    secrets->is_full |= !tt_redact_add(secrets->doc, values_of(secrets, origin), value);
}

/* Records the strings of `all` that `visible` lacks. */
static void add_missing(struct tf_secrets *secrets, yyjson_mut_val *all, yyjson_mut_val *visible)
{
    yyjson_mut_arr_iter items = yyjson_mut_arr_iter_with(visible);
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(visible);
    yyjson_mut_val *key, *item;
    size_t i, n;
    if (visible == NULL && yyjson_mut_is_str(all)) {
        tf_secrets_add(secrets, TF_FROM_RESULT, tt_json_mut_str_of(all));
    }
    yyjson_mut_arr_foreach(all, i, n, item)
    {
        add_missing(secrets, item, yyjson_mut_arr_iter_next(&items));
    }
    yyjson_mut_obj_foreach(all, i, n, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        add_missing(secrets, item, yyjson_mut_obj_iter_getn(&members, name.ptr, name.len));
    }
}

void tf_secrets_add_results(struct tf_secrets *secrets, const struct tf_type *type,
                            yyjson_mut_val *state)
{
    if (type == NULL || !yyjson_mut_is_obj(state)) {
        return;
    }
    yyjson_mut_val *all = tf_reveal(secrets->doc, type, state);
    yyjson_mut_val *visible = tf_redact(secrets->doc, type, state);
    secrets->is_full |= all == NULL || visible == NULL;
    add_missing(secrets, all, visible);
}

void tf_secrets_restore(struct tf_secrets *secrets, yyjson_val *retained)
{
    yyjson_val *item;
    size_t i, n;
    yyjson_arr_foreach(retained, i, n, item)
    {
        struct tt_str text = tt_json_str_of(item);
        secrets->is_full |= text.len > 0 && !yyjson_mut_arr_add_strncpy(
                                                secrets->doc, values_of(secrets, TF_FROM_ARGUMENT),
                                                text.ptr, text.len);
    }
    secrets->restored_count = yyjson_mut_arr_size(secrets->values[TF_FROM_ARGUMENT]);
}

/* ---- searching ---- */

struct search {
    struct tf_secrets *secrets;
    enum tf_origin last; /* the last origin whose values count */
};

static bool spend(struct search *search, size_t size)
{
    search->secrets->searched_size += size + COMPARISON_SIZE;
    search->secrets->is_full |= search->secrets->searched_size > SEARCHED_SIZE_MAX;
    return !search->secrets->is_full;
}

/* Returns how often the most frequent byte occurs in `text`. */
static size_t max_frequency(struct tt_str text)
{
    uint32_t counts[UINT8_MAX + 1] = {0};
    size_t most = 0;
    for (size_t i = 0; i < text.len; i++) {
        most = tt_size_max(most, ++counts[(uint8_t)text.ptr[i]]);
    }
    return most;
}

/* Estimates the worst-case cost of tt_redact_find in a text with this max_frequency. The result
 * does not depend on the bytes of the secret, which reaching the limit would otherwise reveal. */
static size_t search_size(size_t text_size, size_t frequency, size_t secret_size)
{
    size_t positions = text_size >= secret_size ? text_size - secret_size + 1 : 0;
    return positions +
           tt_size_min(frequency, positions) * (COMPARISON_SIZE + secret_size / COMPARED_PER_BYTE);
}

/* Reports whether `value`, a scalar or a key, contains a secret value. */
static bool is_secret(struct search *search, yyjson_mut_val *value)
{
    TT_AUTO_BUF struct tt_buf number;
    struct tt_str text = tt_json_mut_str_of(value);
    yyjson_mut_val *item;
    size_t i, n, size_min = 1;
    tt_buf_init(&number, NUMBER_SIZE_MAX);
    if (tt_json_is_number(value)) {
        tt_json_mut_write(&number, value);
        text = tt_buf_view(&number);
    }
    size_t frequency = max_frequency(text);
    for (unsigned origin = 0; origin <= search->last; origin++) {
        yyjson_mut_arr_foreach(search->secrets->values[origin], i, n, item)
        {
            struct tt_str secret = tt_json_mut_str_of(item);
            bool is_searched = secret.len >= size_min;
            if (!spend(search, is_searched ? search_size(text.len, frequency, secret.len) : 0) ||
                (is_searched && tt_redact_contains(text, secret))) {
                return true;
            }
        }
        size_min = TT_REDACT_CREDENTIAL_SIZE_MIN;
    }
    return false;
}

/* Removes the members that contain a secret value. Returns true if the caller must remove `value`
 * itself, which includes a list with such an item, so that no index changes its meaning. */
static bool prune(struct search *search, yyjson_mut_val *value)
{
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(value);
    yyjson_mut_val *item;
    size_t i, n;
    for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&members)) != NULL;) {
        /* A short value such as "user" must not hide the attribute user_data. */
        bool is_secret_key = yyjson_mut_get_len(key) >= WINDOW && is_secret(search, key);
        if (is_secret_key || prune(search, yyjson_mut_obj_iter_get_val(key))) {
            (void)yyjson_mut_obj_iter_remove(&members);
        }
    }
    yyjson_mut_arr_foreach(value, i, n, item)
    {
        if (prune(search, item)) {
            return true;
        }
    }
    return !yyjson_mut_is_ctn(value) && is_secret(search, value);
}

/* Removes the argument at `path`, which the provider may have normalized, from every item of the
 * lists on the way, because sets are reordered. Returns true as prune does. */
static bool prune_path(struct search *search, yyjson_mut_val *value, struct tt_str path)
{
    struct tt_str rest = path, name;
    yyjson_mut_val *item;
    uint64_t index;
    size_t i, n;
    size_t size = path.len + yyjson_mut_obj_size(value) * MEMBER_SIZE;
    if (value == NULL || !spend(search, size) || !tt_path_next(&rest, &name)) {
        return value != NULL;
    }
    yyjson_mut_arr_foreach(value, i, n, item)
    {
        if (prune_path(search, item, tt_str_to_u64(name, &index) ? rest : path)) {
            return true;
        }
    }
    if (yyjson_mut_is_obj(value) && prune_path(search, tt_json_member(value, name), rest)) {
        (void)tt_json_remove(value, name);
    }
    return false;
}

bool tf_secrets_split(struct tf_secrets *secrets, const struct tf_type *type, yyjson_mut_val *state,
                      yyjson_val *argument_secrets, struct tf_attributes *ret)
{
    yyjson_mut_val *all = tf_reveal(secrets->doc, type, state);
    struct search paths = {.secrets = secrets};
    yyjson_val *entry;
    size_t i, n;
    *ret = (struct tf_attributes){tf_redact(secrets->doc, type, state), all};
    yyjson_arr_foreach(argument_secrets, i, n, entry)
    {
        (void)prune_path(&paths, all, tt_json_get_str(entry, "argument"));
        (void)prune_path(&paths, ret->visible, tt_json_get_str(entry, "argument"));
    }
    (void)prune(&(struct search){secrets, TF_FROM_PROVIDER}, all);
    (void)prune(&(struct search){secrets, TF_FROM_RESULT}, ret->visible);
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(all);
    for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&members)) != NULL;) {
        if (tt_json_equal(yyjson_mut_obj_iter_get_val(key),
                          tt_json_member(ret->visible, tt_json_mut_str_of(key)))) {
            (void)yyjson_mut_obj_iter_remove(&members);
        }
    }
    return all != NULL && ret->visible != NULL && !secrets->is_full;
}

struct tt_str tf_secrets_find(struct tf_secrets *secrets, yyjson_mut_val *arguments)
{
    struct search search = {secrets, TF_FROM_PROVIDER};
    yyjson_mut_val *key, *item;
    size_t i, n;
    yyjson_mut_obj_foreach(arguments, i, n, key, item)
    {
        yyjson_mut_val *copy = tt_json_copy_values(secrets->doc, item);
        if (prune(&search, copy) || !tt_json_equal(copy, item)) {
            return tt_json_mut_str_of(key);
        }
    }
    return TT_STR("");
}

static bool occurs(struct search *search, yyjson_mut_val *value, struct tt_str secret)
{
    struct tt_str text = tt_json_mut_str_of(value);
    yyjson_mut_val *key, *item;
    size_t i, n;
    size_t size = text.len < secret.len
                      ? 0
                      : text.len + search_size(text.len, max_frequency(text), secret.len);
    bool is_found = !spend(search, size) || tt_redact_contains(text, secret);
    yyjson_mut_arr_foreach(value, i, n, item)
    {
        is_found = is_found || occurs(search, item, secret);
    }
    yyjson_mut_obj_foreach(value, i, n, key, item)
    {
        is_found = is_found || occurs(search, key, secret) || occurs(search, item, secret);
    }
    return is_found;
}

static bool is_listed(struct search *search, yyjson_mut_val *list, struct tt_str text)
{
    yyjson_mut_val *item;
    size_t i, n;
    yyjson_mut_arr_foreach(list, i, n, item)
    {
        if (!spend(search, text.len) || tt_str_eq(tt_json_mut_str_of(item), text)) {
            return true;
        }
    }
    return false;
}

yyjson_mut_val *tf_secrets_retained(struct tf_secrets *secrets, yyjson_mut_val *state)
{
    struct search search = {.secrets = secrets};
    yyjson_mut_val *list = yyjson_mut_arr(secrets->doc), *item;
    size_t i, n;
    yyjson_mut_arr_foreach(secrets->values[TF_FROM_ARGUMENT], i, n, item)
    {
        struct tt_str secret = tt_json_mut_str_of(item);
        struct tt_str head = tt_utf8_head(secret, RETAINED_SIZE_MAX);
        uint64_t number; /* `occurs` searches only strings */
        if (tt_utf8_valid(head) && !is_listed(&search, list, head) &&
            (occurs(&search, state, secret) || tt_str_to_u64(secret, &number)) &&
            !yyjson_mut_arr_add_strn(secrets->doc, list, head.ptr, head.len)) {
            return NULL;
        }
    }
    return list;
}

/* ---- messages ---- */

struct window {
    uint64_t bytes; /* first, so that a pointer to the bytes is a key for bsearch */
    bool is_secret;
};
struct message {
    struct tt_str text;
    struct window *windows; /* its distinct substrings of WINDOW bytes, sorted */
    size_t window_count;
    bool *is_hidden;  /* by position */
    size_t frequency; /* max_frequency of the text */
    struct search search;
};

static int compare_windows(const void *a, const void *b)
{
    return memcmp(a, b, WINDOW);
}

static struct window *find_window(struct message *message, const char *bytes)
{
    return bsearch(bytes, message->windows, message->window_count, sizeof message->windows[0],
                   compare_windows);
}

static void index_windows(struct message *message)
{
    struct window *windows = message->windows;
    size_t count = 0;
    for (; count + WINDOW <= message->text.len; count++) {
        memcpy(&windows[count].bytes, message->text.ptr + count, WINDOW);
    }
    qsort(windows, count, sizeof windows[0], compare_windows);
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || windows[i].bytes != windows[message->window_count - 1].bytes) {
            windows[message->window_count++] = windows[i];
        }
    }
}

static bool spend_on_search(struct message *message, size_t secret_size)
{
    return spend(&message->search, search_size(message->text.len, message->frequency, secret_size));
}

static void mark(struct message *message, struct tt_str secret)
{
    for (size_t i = 0; i + WINDOW <= secret.len && spend(&message->search, LOOKUP_SIZE); i++) {
        struct window *window = find_window(message, secret.ptr + i);
        if (window != NULL) {
            window->is_secret = true;
        }
    }
    ptrdiff_t at = -1;
    bool is_searched = secret.len < WINDOW && spend_on_search(message, secret.len);
    while (is_searched && (at = tt_redact_find(message->text, (size_t)(at + 1), secret)) >= 0) {
        memset(message->is_hidden + at, true, secret.len);
    }
}

/* Hides each aligned block of `secret`, or all of a shorter one. The adjacent bytes, which may be
 * part of another block, are hidden whether or not they match. */
static void mark_blocks(struct message *message, struct tt_str secret)
{
    size_t size = tt_u64_min(secret.len, TT_REDACT_BLOCK_SIZE);
    for (size_t from = 0; from + size <= secret.len && spend_on_search(message, size);
         from += size) {
        size_t after = tt_u64_min(secret.len - from - size, size - 1);
        ptrdiff_t at = -1;
        while ((at = tt_redact_find(message->text, (size_t)(at + 1),
                                    tt_str(secret.ptr + from, size))) >= 0) {
            size_t start = (size_t)at - tt_u64_min(tt_u64_min(from, size - 1), (size_t)at);
            size_t end = tt_u64_min((size_t)at + size + after, message->text.len);
            memset(message->is_hidden + start, true, end - start);
        }
    }
}

static void mark_all(struct message *message, const struct tf_secrets *secrets)
{
    yyjson_mut_val *item;
    size_t i, n;
    for (unsigned origin = 0; origin < TF_ORIGIN_COUNT; origin++) {
        yyjson_mut_arr_foreach(secrets->values[origin], i, n, item)
        {
            bool is_foreign = origin == TF_FROM_PROVIDER ||
                              (origin == TF_FROM_ARGUMENT && i < secrets->restored_count);
            (is_foreign && secrets->has_user_input ? mark_blocks : mark)(message,
                                                                         tt_json_mut_str_of(item));
        }
    }
}

void tf_secrets_redact(const struct tf_secrets *secrets, struct tt_str text, struct tt_buf *buf)
{
    size_t i;
    if (text.len == 0 || secrets->is_full) {
        tt_buf_c(buf, text.len > 0 ? TOO_MANY : "");
        return;
    }
    struct tf_secrets budget = {.searched_size = 0};
    text = tt_utf8_head(text, MESSAGE_SIZE_MAX);
    struct message *message =
        &(struct message){.text = text,
                          .windows = tt_xcalloc(text.len + 1, sizeof(struct window)),
                          .is_hidden = tt_xcalloc(text.len + 1, sizeof(bool)),
                          .frequency = max_frequency(text),
                          .search = {.secrets = &budget}};
    index_windows(message);
    mark_all(message, secrets);
    if (budget.is_full) {
        tt_buf_c(buf, TOO_MANY);
        text.len = 0;
    }
    for (i = 0; i + WINDOW <= text.len; i++) {
        if (find_window(message, text.ptr + i)->is_secret) {
            memset(message->is_hidden + i, true, WINDOW);
        }
    }
    tt_redact_write(text, message->is_hidden, buf);
    tt_free(message->windows);
    tt_free(message->is_hidden);
}

/* ---- arguments ---- */

/* Creates the container in which `path` starts. */
static yyjson_mut_val *new_container(yyjson_mut_doc *doc, struct tt_str path)
{
    struct tt_str name;
    uint64_t index;
    return tt_path_next(&path, &name) && tt_str_to_u64(name, &index) ? yyjson_mut_arr(doc)
                                                                     : yyjson_mut_obj(doc);
}

/* Returns the child `name` of `parent`, or NULL if it cannot have one. Sets the child to `fresh`
 * first if it is missing or `is_last` is set. */
static yyjson_mut_val *descend(yyjson_mut_doc *doc, yyjson_mut_val *parent, struct tt_str name,
                               yyjson_mut_val *fresh, bool is_last)
{
    uint64_t index = 0;
    size_t count = yyjson_mut_arr_size(parent);
    if (yyjson_mut_is_arr(parent) && tt_str_to_u64(name, &index)) {
        if (index >= count) {
            return index == count && yyjson_mut_arr_append(parent, fresh) ? fresh : NULL;
        }
        return !is_last || yyjson_mut_arr_replace(parent, index, fresh) != NULL
                   ? yyjson_mut_arr_get(parent, index)
                   : NULL;
    }
    parent = count == 1 ? yyjson_mut_arr_get_first(parent) : parent;
    yyjson_mut_val *child = is_last ? NULL : tt_json_member(parent, name);
    if (child != NULL && !yyjson_mut_is_null(child)) {
        return child;
    }
    return tt_json_put(doc, parent, name, fresh) ? tt_json_member(parent, name) : NULL;
}

int tf_argument_set(yyjson_mut_doc *doc, yyjson_mut_val *arguments, struct tt_str path,
                    struct tt_str value, struct tt_err *err)
{
    struct tt_str rest = path, name;
    yyjson_mut_val *at = arguments;
    for (unsigned depth = 0; at != NULL && depth < PATH_DEPTH_MAX && tt_path_next(&rest, &name);
         depth++) {
        bool is_last = rest.len == 0;
        at = descend(doc, at, name,
                     is_last ? yyjson_mut_strncpy(doc, value.ptr, value.len)
                             : new_container(doc, rest),
                     is_last);
        /* In a plan, the enclosing value may be known only after apply. */
        if (at != NULL && (is_last || tt_str_starts(tt_json_mut_str_of(at), TT_STR(TT_UNKNOWN)))) {
            return TT_OK;
        }
    }
    return TT_FAIL(err, TT_EINVALID,
                   "%.*s cannot be set from a Secret: use a path such as block[0].name, in which "
                   "an index is at most the length of its list",
                   TT_STR_ARG(TT_ELIDED(path, PATH_SHOWN_MAX)));
}
