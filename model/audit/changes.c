/* Walks both texts in step, and descends only into members whose bytes differ. Members are usually
 * in the same order, so the search for one starts after the previous match.
 *
 * Failure: a container with too many changes, too long a path or too costly a search is reported
 * as one change. Padding a write therefore makes its history coarser, but hides nothing. */
#include "model/audit/changes.h"

#include "lib/json/find.h"
#include "model/patch/three_way.h"

enum {
    PATH_SIZE_MAX = 256,
    VALUE_SIZE_MAX = 200,
    PART_SIZE_MAX = 1536, /* of the changes in one container */
    DEPTH_MAX = 16,
    WORK_FACTOR = 32, /* bytes that may be scanned per byte of input */
};
/* The values that may be shown below a field. */
enum exposure { SHOW_NONE, SHOW_LISTED, SHOW_ALL };

struct walk {
    struct tt_buf *out;
    size_t start; /* of the list in `out` */
    bool includes_status;
    int64_t work; /* bytes that may still be scanned */
    unsigned depth;
    size_t path_size;
    char path[PATH_SIZE_MAX]; /* escaped for JSON, like the names that it consists of */
};
/* A member of an object or an item of a list. */
struct entry {
    struct tt_str name;  /* escaped; "" for an item without a name */
    size_t index;        /* in its container */
    struct tt_str value; /* JSON; "" if the entry is absent */
};
struct cursor {
    struct tt_str text; /* a container, or "" */
    size_t at, index;   /* of the next entry */
};

static bool is_container(struct tt_str value)
{
    return value.len > 2 && (value.ptr[0] == '{' || value.ptr[0] == '[');
}

static struct tt_str unquote(struct tt_str value)
{
    return value.len >= 2 && value.ptr[0] == '"' ? tt_str(value.ptr + 1, value.len - 2)
                                                 : TT_STR("");
}

static struct cursor cursor_of(struct tt_str text)
{
    return (struct cursor){.text = is_container(text) ? text : TT_STR(""), .at = 1};
}

static bool next_entry(struct walk *walk, struct cursor *cursor, struct entry *ret)
{
    struct tt_str text = cursor->text;
    size_t at = cursor->at;
    if (at + 1 >= text.len) {
        return false;
    }
    bool is_member = text.ptr[0] == '{';
    struct tt_str name = is_member ? tt_json_find_first(tt_str_skip(text, at)) : TT_STR("");
    at += is_member ? name.len + 1 : 0;
    ret->value = tt_json_find_first(tt_str_skip(text, at));
    if (!is_member && tt_str_starts(ret->value, TT_STR("{"))) {
        name = tt_json_find_value(ret->value, TT_STR("name"));
    }
    ret->name = unquote(name);
    ret->index = cursor->index++;
    at += ret->value.len + 1;
    walk->work -= (int64_t)(at - cursor->at);
    cursor->at = at;
    return true;
}

/* Returns the value of the entry that corresponds to `target`, or "" if there is none. */
static struct tt_str find_entry(struct walk *walk, struct cursor *cursor,
                                const struct entry *target)
{
    struct cursor search = *cursor;
    struct entry entry;
    for (unsigned round = 0; round < 2; round++) {
        while ((round == 0 || search.at < cursor->at) && next_entry(walk, &search, &entry)) {
            if (tt_str_eq(entry.name, target->name) &&
                (entry.name.len > 0 || entry.index == target->index)) {
                *cursor = search;
                return entry.value;
            }
        }
        search = cursor_of(cursor->text);
    }
    return TT_STR("");
}

/* Advances `other` if its next entry has the same bytes and index as the one that `own` has just
 * read from offset `start`. Most entries are unchanged, and are then scanned only once. */
static bool skip_same_entry(const struct cursor *own, size_t start, struct cursor *other)
{
    struct tt_str bytes = tt_str_skip(tt_str_head(own->text, own->at), start);
    if (other->index + 1 != own->index ||
        !tt_str_starts(tt_str_skip(other->text, other->at), bytes)) {
        return false;
    }
    other->at += bytes.len;
    other->index++;
    return true;
}

/* ---- redaction ---- */

/* Reports whether `name` is one of the `words`, each of which is enclosed in spaces. */
static bool is_one_of(struct tt_str name, const char *words)
{
    char word[32] = " ";
    if (name.len == 0 || name.len > sizeof word - 3 || tt_str_find(name, ' ') >= 0) {
        return false;
    }
    memcpy(word + 1, name.ptr, name.len);
    word[name.len + 1] = ' ';
    return strstr(words, word) != NULL;
}

static bool suggests_credential(struct tt_str name)
{
    static const char *const words[] = {"pass", "secret", "token", "cred", "key", "auth", "pin"};
    char lower[PATH_SIZE_MAX + 1];
    TT_ASSERT(name.len <= PATH_SIZE_MAX);
    for (size_t i = 0; i < name.len; i++) {
        lower[i] = (char)(name.ptr[i] | 0x20);
    }
    lower[name.len] = '\0';
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (strstr(lower, words[i]) != NULL) {
            return true;
        }
    }
    return false;
}

static enum exposure exposure_of(const struct walk *walk, struct tt_str name, enum exposure outer)
{
    if (outer == SHOW_NONE ||
        is_one_of(name, " data binaryData stringData annotations env input output parameters ") ||
        suggests_credential(name)) {
        return SHOW_NONE;
    }
    struct tt_str path = tt_str(walk->path, walk->path_size);
    return tt_str_ends(path, TT_STR("metadata.labels")) ||
                   is_one_of(name, " matchLabels nodeSelector finalizers verbs apiGroups ")
               ? SHOW_ALL
               : outer;
}

static bool may_show(struct tt_str name, struct tt_str value, enum exposure exposure)
{
    if (exposure == SHOW_NONE || value.len == 0 || value.len > VALUE_SIZE_MAX ||
        is_container(value) || tt_str_find_str(value, TT_STR("://")) >= 0) {
        return false;
    }
    return value.ptr[0] != '"' || exposure == SHOW_ALL ||
           is_one_of(name, " image imagePullPolicy cpu memory storage storageClassName name kind "
                           "namespace type protocol schedule timeZone nodeName serviceAccountName "
                           "priorityClassName deletionTimestamp deletionPolicy decision effect "
                           "instanceType instance_type region acl ");
}

static bool is_omitted(const struct walk *walk)
{
    struct tt_str path = tt_str(walk->path, walk->path_size);
    return walk->depth == 0
               ? !walk->includes_status && tt_str_eq(path, TT_STR("status"))
               : tt_str_eq(path, TT_STR("metadata.managedFields")) ||
                     tt_str_eq(path, TT_STR("metadata.generation")) ||
                     tt_str_eq(path, TT_STR("metadata.annotations[" TT_LAST_APPLIED "]"));
}

/* ---- comparing ---- */

static void write_change(const struct walk *walk, struct tt_str name, const struct tt_str values[2],
                         enum exposure exposure)
{
    struct tt_buf *out = walk->out;
    tt_buf_char(out, out->len == walk->start ? '[' : ',');
    tt_buf_str(out, TT_STR("{\"path\":\""));
    tt_buf_str(out, walk->path_size > 0 ? tt_str(walk->path, walk->path_size) : TT_STR("*"));
    tt_buf_c(out, values[0].len == 0   ? "\",\"op\":\"add\""
                  : values[1].len == 0 ? "\",\"op\":\"remove\""
                                       : "\",\"op\":\"replace\"");
    for (unsigned i = 0; i < 2; i++) {
        if (may_show(name, values[i], exposure)) {
            tt_buf_c(out, i == 0 ? ",\"before\":" : ",\"after\":");
            tt_buf_str(out, values[i]);
        }
    }
    tt_buf_char(out, '}');
}

/* Appends the entry to the path. Returns false if it does not fit. */
static bool push(struct walk *walk, const struct entry *entry, bool is_item)
{
    char digits[TT_U64_DIGITS_MAX];
    struct tt_str name =
        entry->name.len > 0 ? entry->name : tt_str(digits, tt_u64_digits(entry->index, digits));
    bool has_brackets = is_item || tt_str_find(name, '.') >= 0;
    if (walk->path_size + name.len + 2 > PATH_SIZE_MAX) {
        return false;
    }
    if (has_brackets || walk->path_size > 0) {
        walk->path[walk->path_size++] = has_brackets ? '[' : '.';
    }
    memcpy(walk->path + walk->path_size, name.ptr, name.len);
    walk->path_size += name.len;
    if (has_brackets) {
        walk->path[walk->path_size++] = ']';
    }
    return true;
}

static void compare(struct walk *walk, struct tt_str name, const struct tt_str values[2],
                    enum exposure exposure);

static bool is_over_limit(const struct walk *walk)
{
    return walk->work < 0 || walk->out->len - walk->start >= TT_CHANGES_SIZE_MAX;
}

/* Compares the entries of values[side] with those of the other side. Side 1 finds additions and
 * replacements, and side 0 removals. Returns false if a limit was exceeded. Clears *is_in_step
 * unless both sides have the same entries in the same order. */
static bool compare_side(struct walk *walk, const struct tt_str values[2], unsigned side,
                         enum exposure exposure, bool *is_in_step)
{
    struct cursor own = cursor_of(values[side]), other = cursor_of(values[!side]);
    size_t path_size = walk->path_size;
    struct entry entry;
    for (size_t start = own.at; next_entry(walk, &own, &entry); start = own.at) {
        if (!is_over_limit(walk) && skip_same_entry(&own, start, &other)) {
            continue;
        }
        struct tt_str pair[2];
        bool is_item = own.text.ptr[0] == '[';
        pair[side] = entry.value;
        pair[!side] = find_entry(walk, &other, &entry);
        *is_in_step = *is_in_step && other.index == own.index;
        bool differs = side == 1 ? !tt_str_eq(pair[0], pair[1]) : pair[1].len == 0;
        if (is_over_limit(walk) || (differs && !push(walk, &entry, is_item))) {
            return false;
        }
        if (differs && !is_omitted(walk)) {
            walk->depth++;
            compare(walk, is_item ? TT_STR("") : entry.name, pair,
                    exposure_of(walk, entry.name, exposure));
            walk->depth--;
        }
        walk->path_size = path_size;
    }
    *is_in_step = *is_in_step && other.at + 1 >= other.text.len;
    return true;
}

/* Reports whether the values are containers of one type, or one is and the other is absent. */
static bool can_descend(const struct tt_str values[2])
{
    return (is_container(values[0]) || is_container(values[1])) &&
           (values[0].len == 0 || values[1].len == 0 || values[0].ptr[0] == values[1].ptr[0]);
}

/* Writes the changes between two values that differ. DEPTH_MAX bounds the recursion. */
static void compare(struct walk *walk, struct tt_str name, const struct tt_str values[2],
                    enum exposure exposure)
{
    struct tt_buf *out = walk->out;
    size_t mark = out->len, size_max = walk->depth > 0 ? PART_SIZE_MAX : TT_CHANGES_SIZE_MAX - 1;
    bool is_in_step = true;
    if (walk->depth < DEPTH_MAX && can_descend(values) &&
        compare_side(walk, values, 1, exposure, &is_in_step) &&
        (is_in_step || compare_side(walk, values, 0, exposure, &is_in_step))) {
        bool is_reordered =
            out->len == mark && tt_str_starts(values[0], TT_STR("[")) && !is_in_step;
        if (out->len - mark <= size_max && !is_reordered) {
            return;
        }
    }
    out->len = mark;
    write_change(walk, name, values, exposure);
}

void tt_changes_write(struct tt_buf *out, const struct tt_changes_input *input)
{
    const struct tt_str values[2] = {input->before, input->after};
    struct walk walk = {.out = out,
                        .start = out->len,
                        .includes_status = input->includes_status,
                        .work = (int64_t)(values[0].len + values[1].len) * WORK_FACTOR};
    if (!tt_str_eq(values[0], values[1])) {
        compare(&walk, TT_STR(""), values, input->hides_values ? SHOW_NONE : SHOW_LISTED);
    }
    if (out->len > walk.start) {
        tt_buf_char(out, ']');
    }
}
