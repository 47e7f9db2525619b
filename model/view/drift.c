/* Lists all objects of the kinds that manage external resources, because a drifted object may
 * belong to a Stack indirectly (Stack → ServerPool → Server). A Stack's objects may be in any
 * namespace. If the user may not list across namespaces, those that the Stack names are
 * searched. */
#include "model/view/drift.h"

#include "base/elide.h"
#include "base/map.h"
#include "model/patch/three_way.h"

enum { OBJECTS_MAX = 1 << 20, DEPTH_MAX = 16, NAMESPACES_MAX = 64, ENTRY_SIZE_MAX = 4 << 20 };

struct seen {
    struct seen *next; /* the next node in the order of listing */
    const char *owner; /* UID of its controller; may be empty */
    const char *stack; /* "NAMESPACE/NAME" of its Stack; may be empty */
    const char *key;   /* its own "NAMESPACE/NAME" if it is a Stack; otherwise NULL */
    const char *entry; /* its JSON in `outside`; NULL: no drift */
    bool plans_nested; /* a Stack whose plan includes its nested Stacks */
};
struct search {
    const struct tt_view_reader *reader;
    struct tt_arena *arena;                   /* holds the nodes and their strings */
    struct tt_str ns, stack;                  /* as requested */
    struct tt_str namespaces[NAMESPACES_MAX]; /* the Stack's own and those it names */
    size_t namespace_count;                   /* 0 until they have been determined */
    struct tt_map *known;                     /* owned; by UID, and Stacks by "NAMESPACE/NAME" */
    struct seen *nodes, **last;
    const struct tt_kind *kind; /* being listed */
};

bool tt_kind_may_drift(const struct tt_kind *kind)
{
    bool is_external = false;
    for (size_t i = 0; i < kind->category_count; i++) {
        is_external = is_external || tt_str_eq_c(kind->categories[i], "infrastructure") ||
                      tt_str_eq_c(kind->categories[i], "terraform");
    }
    return is_external && !kind->is_other_version && tt_kind_has_verb(kind, TT_STR("list"));
}

static struct tt_str controller_of(yyjson_val *object)
{
    yyjson_arr_iter iter = yyjson_arr_iter_with(tt_json_get(object, "metadata.ownerReferences"));
    yyjson_val *owner;
    while ((owner = yyjson_arr_iter_next(&iter)) != NULL) {
        if (yyjson_is_true(yyjson_obj_get(owner, "controller"))) {
            return tt_json_get_str(owner, "uid");
        }
    }
    return TT_STR("");
}

/* Returns NULL if the arena is full. */
static const char *entry_of(const struct search *search, yyjson_val *object)
{
    const struct tt_object_id id = tt_view_id(object);
    struct tt_str policy = tt_json_get_str(object, "spec.driftPolicy");
    TT_AUTO_BUF struct tt_buf entry;
    struct tt_json_writer w;
    tt_buf_init(&entry, ENTRY_SIZE_MAX);
    tt_json_begin(&w, &entry);
    tt_json_object(&w, NULL);
    tt_view_write_id(&w, search->reader->kinds, &id);
    if (policy.len > 0) {
        tt_json_str(&w, "driftPolicy", policy);
    }
    tt_json_str(&w, "since", tt_json_get_str(object, "status.drift.since"));
    tt_buf_c(&entry, ",\"differences\":");
    tt_json_write(&entry, tt_json_get(object, "status.drift.differences"));
    tt_json_object_end(&w);
    return tt_buf_ok(&entry) ? tt_arena_strndup(search->arena, entry.ptr, entry.len) : NULL;
}

static int add_object(void *ctx, yyjson_val *object, struct tt_err *err)
{
    struct search *search = ctx;
    struct seen *node = tt_arena_alloc(search->arena, sizeof *node);
    const struct tt_object_id id = tt_view_id(object);
    struct tt_str stack = tt_json_str_of(
        yyjson_obj_get(tt_json_get(object, "metadata.annotations"), TT_STACK_ANNOTATION));
    bool has_drift = tt_json_get(object, "status.drift") != NULL;
    bool is_stack = tt_str_eq_c(id.kind, "Stack");
    const struct seen value = {
        .owner = tt_arena_printf(search->arena, "%.*s", TT_STR_ARG(controller_of(object))),
        .stack = tt_arena_printf(search->arena, "%.*s", TT_STR_ARG(stack)),
        .key = is_stack ? tt_arena_printf(search->arena, "%.*s/%.*s", TT_STR_ARG(id.ns),
                                          TT_STR_ARG(id.name))
                        : NULL,
        .entry = has_drift ? entry_of(search, object) : NULL,
        .plans_nested = !yyjson_is_true(tt_json_get(object, "spec.suspend"))};
    if (node == NULL || value.owner == NULL || value.stack == NULL ||
        is_stack != (value.key != NULL) || has_drift != (value.entry != NULL)) {
        return TT_FAIL(err, TT_ETOOLARGE, "too many objects: check one namespace at a time");
    }
    *node = value;
    *search->last = node;
    search->last = &node->next;
    int r = tt_map_set(search->known, tt_json_get_str(object, "metadata.uid"), node, err);
    return r == TT_OK && is_stack ? tt_map_set(search->known, tt_str_c(node->key), node, err) : r;
}

/* Lists the current kind in `ns`. The objects without drift matter only as owners. */
static int list_in(struct search *search, struct tt_str ns, struct tt_err *err)
{
    bool needs_all = search->stack.len > 0 || tt_str_eq_c(search->kind->kind, "Stack");
    const struct tt_view_list list = {search->kind->api_version, search->kind->plural, ns,
                                      .mentions = tt_str_c(needs_all ? "" : "\"drift\":")};
    tt_err_init(err);
    return search->reader->each(search->reader->ctx, &list, add_object, search, err);
}

static void add_namespace(struct search *search, struct tt_str ns)
{
    bool is_known = ns.len == 0 || search->namespace_count == NAMESPACES_MAX;
    for (size_t i = 0; !is_known && i < search->namespace_count; i++) {
        is_known = tt_str_eq(search->namespaces[i], ns);
    }
    if (!is_known) {
        search->namespaces[search->namespace_count++] = ns;
    }
}

/* Collects the namespaces that the Stack names. Its own is always included, because the user may
 * not be allowed to read the Stack. */
static void find_namespaces(struct search *search)
{
    const struct tt_object_id id = {TT_STR("infra.tutti.dev/v1"), TT_STR("Stack"), search->ns,
                                    search->stack};
    yyjson_val *stack = NULL, *item;
    size_t i, n;
    add_namespace(search, search->ns);
    TT_IGNORE(search->reader->get(search->reader->ctx, &id, &stack, NULL));
    yyjson_arr_foreach(tt_json_get(stack, "spec.resources"), i, n, item)
    {
        struct tt_str ns = tt_json_get_str(item, "object.metadata.namespace");
        add_namespace(search, tt_str_find(ns, '$') < 0 ? ns : search->ns);
    }
    /* Only the status has the namespaces that expressions compute. */
    yyjson_arr_foreach(tt_json_get(stack, "status.resources"), i, n, item)
    {
        struct tt_str object = tt_json_get_str(item, "object");
        ptrdiff_t slash = tt_str_find(object, '/');
        add_namespace(search, slash > 0 ? tt_str_head(object, (size_t)slash) : search->ns);
    }
}

/* Lists the current kind, namespace by namespace if a Stack was requested by a user who may not
 * list all. Returns TT_EFORBIDDEN if any of them is forbidden. */
static int list_kind(struct search *search, struct tt_err *err)
{
    int r = list_in(search, search->stack.len > 0 ? TT_STR("") : search->ns, err);
    if (r != TT_EFORBIDDEN || !search->kind->namespaced || search->stack.len == 0) {
        return r;
    }
    if (search->namespace_count == 0) {
        find_namespaces(search);
    }
    bool is_forbidden = false;
    for (size_t i = 0; i < search->namespace_count; i++) {
        r = list_in(search, search->namespaces[i], err);
        if (r != TT_OK && r != TT_EFORBIDDEN) {
            return r;
        }
        is_forbidden |= r == TT_EFORBIDDEN;
    }
    return is_forbidden ? TT_EFORBIDDEN : TT_OK;
}

/* Lists every kind, and writes `unreadable` and `incomplete`. A forbidden cluster-scoped kind is
 * named only if a Stack was requested. */
static int list_kinds(struct search *search, struct tt_json_writer *w, struct tt_err *err)
{
    TT_AUTO_FREE char *failure = NULL;
    tt_json_array(w, "unreadable");
    for (size_t i = 0; i < tt_kinds_count(search->reader->kinds); i++) {
        const struct tt_kind *kind = search->kind = tt_kinds_at(search->reader->kinds, i);
        int r = tt_kind_may_drift(kind) ? list_kind(search, err) : TT_OK;
        if (r == TT_EFORBIDDEN && search->ns.len == 0 && tt_str_eq_c(kind->kind, "Stack")) {
            return r; /* otherwise a pipeline would pass although nothing was checked */
        }
        if (r == TT_EFORBIDDEN && (kind->namespaced || search->stack.len > 0)) {
            tt_json_str(w, NULL, kind->plural);
        } else if (r != TT_OK && r != TT_EFORBIDDEN && failure == NULL) {
            failure = tt_err_text(err);
        }
    }
    tt_json_array_end(w);
    if (failure != NULL) {
        tt_json_c(w, "incomplete", failure);
    }
    tt_err_init(err);
    return TT_OK;
}

/* Reports whether the node belongs, directly or indirectly, to `stack` ("NAMESPACE/NAME"). Visits
 * a bounded number of owners, because edited references may form cycles. */
static bool is_within(const struct search *search, const struct seen *node, const char *stack)
{
    const struct seen *queue[4 * DEPTH_MAX] = {node};
    size_t count = 1;
    for (size_t i = 0; i < count; i++) {
        const char *const parents[] = {queue[i]->owner, queue[i]->stack};
        if (strcmp(queue[i]->stack, stack) == 0) {
            return true;
        }
        for (size_t p = 0; p < 2 && count < sizeof queue / sizeof queue[0]; p++) {
            queue[count] =
                parents[p][0] != '\0' ? tt_map_get(search->known, tt_str_c(parents[p])) : NULL;
            count += queue[count] != NULL;
        }
    }
    return false;
}

static void write_stack(struct tt_json_writer *w, struct tt_str key)
{
    struct tt_str ns = TT_STR("");
    (void)tt_str_cut(&key, '/', &ns);
    tt_json_object(w, NULL);
    tt_json_str(w, "namespace", ns);
    tt_json_str(w, "name", key);
    tt_json_object_end(w);
}

/* Writes the Stacks to plan, without the nested ones that are planned with their outer Stack. */
static void write_stacks(const struct search *search, struct tt_json_writer *w)
{
    for (const struct seen *node = search->nodes; node != NULL; node = node->next) {
        const struct seen *outer = node->key != NULL && node->stack[0] != '\0'
                                       ? tt_map_get(search->known, tt_str_c(node->stack))
                                       : NULL;
        /* Only an edited annotation can make a Stack contain itself. */
        if (node->key != NULL &&
            (outer == NULL || !outer->plans_nested || is_within(search, node, node->key))) {
            write_stack(w, tt_str_c(node->key));
        }
    }
}

int tt_view_drift_write(const struct tt_view_reader *reader, struct tt_arena *arena,
                        struct tt_str ns, struct tt_str stack, struct tt_buf *out,
                        struct tt_err *err)
{
    struct search search = {
        reader, arena, ns, stack, .known = tt_map_new(OBJECTS_MAX, NULL), .last = &search.nodes};
    TT_AUTO_FREE char *key = tt_xasprintf("%.*s/%.*s", TT_STR_ARG(ns), TT_STR_ARG(stack));
    struct tt_json_writer w;
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "kind", "Drift");
    int r = list_kinds(&search, &w, err);
    if (r != TT_OK) {
        tt_map_free(search.known);
        return r;
    }
    tt_json_strs(&w, "namespaces", search.namespaces, search.namespace_count);
    tt_json_array(&w, "outside");
    for (const struct seen *node = search.nodes; node != NULL; node = node->next) {
        if (node->entry != NULL && (stack.len == 0 || is_within(&search, node, key))) {
            tt_json_raw(&w, NULL, tt_str_c(node->entry));
        }
    }
    tt_json_array_end(&w);
    tt_json_array(&w, "stacks");
    if (stack.len > 0) {
        write_stack(&w, tt_str_c(key));
    } else {
        write_stacks(&search, &w);
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
    tt_map_free(search.known);
    return TT_OK;
}
