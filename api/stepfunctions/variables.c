/* Finds the variables that each state reads, for the response member variableReferences.
 *
 * The values of a parsed document are contiguous, with each key before its value, so a subtree is
 * searched as a range. A JSONata expression also has functions and local variables, so only the
 * names that the definition assigns count there. */
#include "api/stepfunctions/request.h"

#include <ctype.h>
#include <stdlib.h>

struct names {
    struct tt_str *items;
    size_t count;
};

struct search {
    const struct states_call *call;
    struct names assigned; /* sorted */
    struct names found;    /* in the current state */
    yyjson_val **machines; /* the definition, its branches and its item processors */
    size_t machine_count;
};

static int compare(const void *a, const void *b)
{
    return tt_str_cmp(*(const struct tt_str *)a, *(const struct tt_str *)b);
}

static bool is_among(yyjson_val *key, const char *words)
{
    struct tt_str rest = tt_str_c(words), word;
    while (tt_str_cut(&rest, ' ', &word)) {
        if (tt_str_eq(word, tt_json_str_of(key))) {
            return true;
        }
    }
    return false;
}

static void find_assigned(struct names *names, yyjson_val *root)
{
    for (yyjson_val *at = root, *end = unsafe_yyjson_get_next(root); at + 1 < end; at++) {
        size_t i, count;
        yyjson_val *key, *value;
        yyjson_val *assign = yyjson_equals_str(at, "Assign") ? at + 1 : NULL;
        yyjson_obj_foreach(assign, i, count, key, value)
        {
            struct tt_str name = tt_json_str_of(key);
            name.len -= tt_str_ends(name, TT_STR(".$")) ? 2 : 0;
            names->items[names->count++] = name;
        }
    }
    qsort(names->items, names->count, sizeof *names->items, compare);
}

/* Returns the identifier at the start of `text`. */
static struct tt_str identifier(struct tt_str text)
{
    size_t size = 0;
    while (size < text.len && (isalnum((unsigned char)text.ptr[size]) || text.ptr[size] == '_' ||
                               (unsigned char)text.ptr[size] >= 0x80)) {
        size++;
    }
    return tt_str_head(text, size);
}

/* Adds each $name outside the string literals of an expression. */
static void scan(struct search *search, struct tt_str text, bool is_jsonata)
{
    char quote = '\0';
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (quote != '\0') {
            i += c == '\\';
            quote = c == quote ? '\0' : quote;
        } else if (c == '\'' || c == '"') {
            quote = c;
        } else if (c == '$') {
            struct tt_str name = identifier(tt_str_skip(text, i + 1));
            if (name.len > 0 &&
                (!is_jsonata || bsearch(&name, search->assigned.items, search->assigned.count,
                                        sizeof name, compare) != NULL)) {
                search->found.items[search->found.count++] = name;
            }
        }
    }
}

/* Searches the field of a state that begins at `key`. */
static void scan_field(struct search *search, yyjson_val *key)
{
    bool is_template =
        is_among(key, "Parameters ItemSelector ResultSelector Assign Arguments Output");
    for (yyjson_val *at = key + 1, *end = unsafe_yyjson_get_next(at); at < end; at++) {
        struct tt_str text = tt_json_str_of(at), name = tt_json_str_of(at - 1);
        bool is_path = tt_str_ends(name, TT_STR("Path")) || tt_str_eq_c(name, "Variable");
        if (tt_str_starts(text, TT_STR("{%")) && tt_str_ends(text, TT_STR("%}"))) {
            scan(search, text, true);
        } else if (tt_str_ends(name, TT_STR(".$")) || (is_path && !is_template)) {
            scan(search, text, false);
        }
    }
}

/* Fills search->found for one state, and queues the state machines inside it. */
static void scan_state(struct search *search, yyjson_val *state)
{
    size_t i, count, b, branch_count;
    yyjson_val *key, *value, *branch;
    search->found.count = 0;
    yyjson_obj_foreach(state, i, count, key, value)
    {
        if (is_among(key, "ItemProcessor Iterator")) {
            search->machines[search->machine_count++] = value;
        } else if (is_among(key, "Branches")) {
            yyjson_arr_foreach(value, b, branch_count, branch)
            {
                search->machines[search->machine_count++] = branch;
            }
        } else if (!is_among(key, "Comment Result")) {
            scan_field(search, key);
        }
    }
    qsort(search->found.items, search->found.count, sizeof *search->found.items, compare);
}

static bool add_found(const struct search *search, yyjson_mut_val *references, yyjson_val *state)
{
    yyjson_mut_doc *doc = search->call->doc;
    const struct tt_str *names = search->found.items;
    if (search->found.count == 0) {
        return true;
    }
    yyjson_mut_val *list = yyjson_mut_arr(doc);
    bool ok = yyjson_mut_obj_add(references, yyjson_val_mut_copy(doc, state), list);
    for (size_t i = 0; ok && i < search->found.count; i++) {
        ok = (i > 0 && tt_str_eq(names[i], names[i - 1])) ||
             yyjson_mut_arr_add_strncpy(doc, list, names[i].ptr, names[i].len);
    }
    return ok;
}

bool states_add_variable_references(const struct states_call *call, yyjson_mut_val *response,
                                    struct tt_str definition)
{
    yyjson_doc *doc = NULL;
    if (tt_str_find_str(definition, TT_STR("\"Assign\"")) < 0 ||
        tt_json_read(call->arena, definition, &doc, NULL) != TT_OK) {
        return true;
    }
    /* An assignment or a machine is at least one value, and a reference starts with a '$', which
     * may be escaped. */
    size_t value_count = yyjson_doc_get_val_count(doc), reference_count = 1, i, count;
    for (i = 0; i < definition.len; i++) {
        reference_count += definition.ptr[i] == '$' || definition.ptr[i] == '\\';
    }
    struct search search = {
        .call = call,
        .assigned.items = tt_arena_alloc(call->arena, value_count * sizeof(struct tt_str)),
        .found.items = tt_arena_alloc(call->arena, reference_count * sizeof(struct tt_str)),
        .machines = tt_arena_alloc(call->arena, value_count * sizeof(yyjson_val *))};
    yyjson_mut_val *references = yyjson_mut_obj(call->doc);
    yyjson_val *name, *state;
    if (search.assigned.items == NULL || search.found.items == NULL || search.machines == NULL) {
        return false;
    }
    search.machines[search.machine_count++] = yyjson_doc_get_root(doc);
    find_assigned(&search.assigned, search.machines[0]);
    for (size_t m = 0; m < search.machine_count; m++) {
        yyjson_obj_foreach(yyjson_obj_get(search.machines[m], "States"), i, count, name, state)
        {
            scan_state(&search, state);
            if (!add_found(&search, references, name)) {
                return false;
            }
        }
    }
    return yyjson_mut_obj_size(references) == 0 ||
           tt_json_put(call->doc, response, TT_STR("variableReferences"), references);
}
