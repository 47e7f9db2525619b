#include "model/stack/retention.h"

#define RETAIN  "retain"
#define PROTECT "protect"
enum {
    NOTE_SIZE_MAX = 128 << 10, /* half the 256 KiB limit of all annotations */
    SCRATCH_CHUNK = 64 << 10,
    SCRATCH_MAX = 64 << 20,
};

static struct tt_str note_of(const struct tt_object *stack)
{
    return tt_json_mut_str_of(tt_json_member(tt_json_mut_get(stack->root, "metadata.annotations"),
                                             TT_STR(TT_STACK_STAYS)));
}

/* Parses the annotation's next record, such as "retain/configmaps//default/web/". Returns false at
 * the end. Slashes separate the fields because no name contains one, whereas a Role may be named
 * "a, b". */
static bool next_stay(struct tt_str *note, struct tt_str *ret_how, struct tt_object_ref *ret_ref)
{
    return note->len > 0 && tt_str_cut(note, '/', ret_how) &&
           tt_str_cut(note, '/', &ret_ref->resource) && tt_str_cut(note, '/', &ret_ref->group) &&
           tt_str_cut(note, '/', &ret_ref->ns) && tt_str_cut(note, '/', &ret_ref->name);
}

static void add_stay(struct tt_buf *note, const char *how, const struct tt_object_ref *ref)
{
    tt_buf_printf(note, "%s/%.*s/%.*s/%.*s/%.*s/", how, TT_STR_ARG(ref->resource),
                  TT_STR_ARG(ref->group), TT_STR_ARG(ref->ns), TT_STR_ARG(ref->name));
}

/* Reports whether the resource still manages the entry's object. */
static bool goes_on(const struct tt_part *part, const struct tt_holding *holding)
{
    struct tt_part placed;
    if (part == NULL) {
        return false;
    }
    placed = *part;
    tt_graph_place(&placed, &holding->ref, holding->first);
    return tt_is_same_object(&placed.ref, &holding->ref);
}

static bool is_listed(const struct tt_graph *graph, const struct tt_holding *holding)
{
    return goes_on(tt_graph_part(graph, holding->name), holding) ||
           tt_graph_part_of(graph, &holding->ref) != NULL;
}

/* Returns the object's inventory entry, or NULL. */
static const struct tt_holding *row_of(const struct tt_inventory *rows,
                                       const struct tt_object_ref *ref)
{
    for (size_t i = 0; i < rows->count; i++) {
        if (tt_is_same_object(&rows->items[i].ref, ref)) {
            return &rows->items[i];
        }
    }
    return NULL;
}

/* Copies the existing records whose objects are still in the inventory and not listed in the new
 * spec. */
static void keep_stays(const struct tt_stay_edit *edit, const struct tt_inventory *rows,
                       struct tt_str note, struct tt_buf *ret_note)
{
    struct tt_object_ref ref;
    struct tt_str how;
    while (next_stay(&note, &how, &ref)) {
        const struct tt_holding *holding = row_of(rows, &ref);
        if (holding != NULL && !is_listed(edit->after, holding)) {
            add_stay(ret_note, tt_str_eq_c(how, RETAIN) ? RETAIN : PROTECT, &ref);
        }
    }
}

/* Records the settings of an old resource that is being removed. Its object's row may have the name
 * of an earlier resource. */
static int see_part(const struct tt_stay_edit *edit, const struct tt_inventory *rows,
                    const struct tt_part *part, struct tt_buf *note, struct tt_err *err)
{
    struct tt_holding own;
    const struct tt_holding *holding = &own;
    int r = tt_holding_get(edit->version, edit->arena, &edit->stack, part->name, &own, err);
    if (r == TT_OK && (own.item == NULL || !goes_on(part, &own))) {
        holding = row_of(rows, &part->ref);
    }
    if (r != TT_OK || holding == NULL || is_listed(edit->after, holding)) {
        return r;
    }
    if (part->is_protected && edit->is_users) { /* a successor, which no spec names */
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "stacks." TT_STACK_GROUP ": resource %.*s is protected, and this change would delete %.*s: set protect: false first",
                       TT_STR_ARG(part->name), TT_STR_ARG(holding->ref.name));
    }
    if (part->is_retained && !holding->is_retained) {
        add_stay(note, RETAIN, &holding->ref);
    }
    if (part->is_protected && !holding->is_protected) {
        add_stay(note, PROTECT, &holding->ref);
    }
    return TT_OK;
}

static bool put_note(struct tt_object *object, struct tt_str note)
{
    yyjson_mut_val *annotations = tt_json_mut_get(object->root, "metadata.annotations");
    if (note.len == 0) {
        (void)tt_json_remove(annotations, TT_STR(TT_STACK_STAYS)); /* may be absent */
        return true;
    }
    if (!yyjson_mut_is_obj(annotations)) {
        annotations = yyjson_mut_obj(object->doc);
        if (!tt_json_set(object->doc, object->root, "metadata.annotations", annotations)) {
            return false;
        }
    }
    return tt_json_put_str(object->doc, annotations, TT_STR(TT_STACK_STAYS), note);
}

/* Reports whether the Stack has any retention settings. Most have none. */
static bool has_stays(const struct tt_stay_edit *edit, const struct tt_object *old)
{
    bool is_any = note_of(old).len > 0;
    for (uint32_t i = 0; !is_any && i < edit->before->part_count; i++) {
        is_any = edit->before->parts[i].is_retained || edit->before->parts[i].is_protected;
    }
    return is_any;
}

int tt_stay_note(const struct tt_stay_edit *edit, const struct tt_object *old,
                 struct tt_object *object, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf note;
    struct tt_inventory rows = {0};
    tt_buf_init(&note, NOTE_SIZE_MAX);
    int r = has_stays(edit, old)
                ? tt_inventory_read(edit->version, edit->arena, &edit->stack, &rows, err)
                : TT_OK;
    keep_stays(edit, &rows, note_of(old), &note);
    for (uint32_t i = 0; r == TT_OK && rows.count > 0 && i < edit->before->part_count; i++) {
        const struct tt_part *part = &edit->before->parts[i];
        r = part->is_retained || part->is_protected ? see_part(edit, &rows, part, &note, err) : r;
    }
    if (r == TT_OK && (!tt_buf_ok(&note) || !put_note(object, tt_buf_view(&note)))) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "too many retained resources are removed from the stack at once: remove them in several steps");
    }
    return r;
}

int tt_stay_keep(const struct tt_object *old, struct tt_object *object, struct tt_err *err)
{
    return put_note(object, note_of(old)) ? TT_OK
                                          : TT_FAIL(err, TT_ETOOLARGE, "the stack is too large");
}

int tt_stay_note_deletion(struct tt_version *version, const struct tt_kinds *kinds,
                          struct tt_object *stack, struct tt_err *err)
{
    static const struct tt_graph nothing;
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    TT_AUTO_BUF struct tt_buf text;
    struct tt_graph graph = {0};
    struct tt_issues issues;
    yyjson_doc *doc = NULL;
    yyjson_mut_val *spec = yyjson_mut_obj_get(stack->root, "spec");
    tt_arena_hold_secret(scratch);
    tt_issues_init(&issues, scratch);
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    if (spec != NULL) {
        tt_json_mut_write(&text, spec);
    }
    const struct tt_stay_edit edit = {.version = version,
                                      .arena = scratch,
                                      .stack = {tt_object_namespace(stack), tt_object_name(stack)},
                                      .before = &graph,
                                      .after = &nothing};
    int r = tt_json_read(scratch, tt_buf_view(&text), &doc, NULL);
    const struct tt_graph_source source = {.arena = scratch,
                                           .kinds = kinds,
                                           .ns = edit.stack.ns,
                                           .spec = r == TT_OK ? yyjson_doc_get_root(doc) : NULL};
    if (r != TT_OK || tt_graph_read(&source, &issues, &graph, NULL) != TT_OK) {
        return TT_OK;
    }
    return tt_stay_note(&edit, stack, stack, err);
}

void tt_stay_heed(yyjson_val *stack, struct tt_holding *holding)
{
    struct tt_str how, note = tt_json_str_of(yyjson_obj_get(
                           tt_json_get(stack, "metadata.annotations"), TT_STACK_STAYS));
    struct tt_object_ref ref;
    while (next_stay(&note, &how, &ref)) {
        if (tt_is_same_object(&ref, &holding->ref)) {
            holding->is_retained |= tt_str_eq_c(how, RETAIN);
            holding->is_protected |= tt_str_eq_c(how, PROTECT);
        }
    }
}
