/* Every read goes through note_result, so that an incomplete graph always says that it is. */
#include "model/view/graph/builder.h"

enum {
    NODES_MAX = 12000,
    EDGES_MAX = 50000,
    LISTS_MAX = 1000,
    OWNERS_MAX = 100000,
    STEPS_MAX = 500000,
    KEY_SIZE_MAX = 2048,
    /* Up to this many nodes, searching a collection for each owner is cheaper than parsing it. */
    SEARCH_NODES_MAX = 8,
};

void graph_builder_init(struct graph_builder *builder, const struct tt_view_graph_source *source)
{
    *builder = (struct graph_builder){.source = source,
                                      .nodes = tt_map_new(NODES_MAX, NULL),
                                      .edges = tt_map_new(EDGES_MAX, NULL),
                                      .lists = tt_map_new(LISTS_MAX, NULL),
                                      .dependents = tt_map_new(OWNERS_MAX, NULL),
                                      .forbidden = tt_map_new(LISTS_MAX, NULL)};
}

void graph_builder_fini(struct graph_builder *builder)
{
    tt_map_free(builder->nodes);
    tt_map_free(builder->edges);
    tt_map_free(builder->lists);
    tt_map_free(builder->dependents);
    tt_map_free(builder->forbidden);
}

bool graph_step(struct graph_builder *builder)
{
    const struct tt_view_reader *reader = builder->source->reader;
    bool ok = ++builder->steps <= STEPS_MAX && !reader->is_exhausted(reader->ctx);
    builder->is_truncated |= !ok;
    return ok;
}

/* Stores `value`, which is NULL if its allocation failed. Returns false at a limit. */
static bool remember(struct graph_builder *builder, struct tt_map *map, struct tt_str key,
                     void *value)
{
    bool ok = value != NULL && tt_map_set(map, key, value, NULL) == TT_OK;
    builder->is_truncated |= !ok;
    return ok;
}

static void note_result(struct graph_builder *builder, int r, struct tt_str plural)
{
    if (r == TT_EFORBIDDEN) {
        remember(builder, builder->forbidden, plural, builder);
    } else if (r != TT_OK && r != TT_ENOTFOUND) {
        builder->is_truncated = true;
    }
}

/* Reads an object. Returns whether it is known to exist or not to exist. */
static bool read_object(struct graph_builder *builder, const struct tt_object_id *id,
                        yyjson_val **ret_object)
{
    const struct tt_view_reader *reader = builder->source->reader;
    const struct tt_kind *kind = tt_view_kind(reader->kinds, id);
    *ret_object = NULL;
    if (kind == NULL || !graph_step(builder)) {
        return kind == NULL;
    }
    int r = reader->get(reader->ctx, id, ret_object, NULL);
    note_result(builder, r, kind->plural);
    return r == TT_OK;
}

yyjson_val *graph_get(struct graph_builder *builder, const struct tt_object_id *id)
{
    yyjson_val *object;
    return read_object(builder, id, &object) ? object : NULL;
}

static void write_list_key(struct tt_buf *key, const struct tt_view_list *list, struct tt_str uid)
{
    tt_buf_reset(key);
    tt_buf_printf(key, "%.*s/%.*s/%.*s/%.*s", TT_STR_ARG(list->plural), TT_STR_ARG(list->ns),
                  TT_STR_ARG(list->mentions), TT_STR_ARG(uid));
}

/* Indexes the objects of a list by their owners. */
static void index_owners(struct graph_builder *builder, const struct tt_view_list *list,
                         yyjson_val *items)
{
    struct tt_arena *arena = builder->source->arena;
    size_t i, n, count = yyjson_arr_size(items);
    struct graph_dependent *entries = tt_arena_alloc(arena, (count + 1) * sizeof *entries);
    TT_AUTO_BUF struct tt_buf key;
    yyjson_val *item;
    tt_buf_init(&key, KEY_SIZE_MAX);
    if (entries == NULL) {
        builder->is_truncated = true;
        return;
    }
    yyjson_arr_foreach(items, i, n, item)
    {
        entries[i].object = item;
    }
    while (count-- > 0) {
        yyjson_val *owners = tt_json_get(entries[count].object, "metadata.ownerReferences");
        struct tt_str uid = tt_json_get_str(yyjson_arr_get_first(owners), "uid");
        if (uid.len > 0) {
            write_list_key(&key, list, uid);
            entries[count].next = tt_map_get(builder->dependents, tt_buf_view(&key));
            remember(builder, builder->dependents, tt_buf_view(&key), &entries[count]);
        }
    }
}

yyjson_val *graph_list(struct graph_builder *builder, const struct tt_view_list *list)
{
    const struct tt_view_reader *reader = builder->source->reader;
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, KEY_SIZE_MAX);
    write_list_key(&key, list, TT_STR(""));
    void *known = tt_map_get(builder->lists, tt_buf_view(&key));
    /* The builder stands for a list that could not be read. */
    if (known != NULL || !remember(builder, builder->lists, tt_buf_view(&key), builder)) {
        return known == builder ? NULL : known;
    }
    yyjson_val *items = NULL;
    int r = reader->list(reader->ctx, list, &items, NULL);
    note_result(builder, r, list->plural);
    if (r != TT_OK) {
        return NULL;
    }
    remember(builder, builder->lists, tt_buf_view(&key), items);
    index_owners(builder, list, items);
    return items;
}

const struct graph_dependent *graph_dependents(struct graph_builder *builder,
                                               const struct tt_view_list *list, struct tt_str uid)
{
    TT_AUTO_BUF struct tt_buf key;
    struct tt_view_list narrowed = *list;
    narrowed.mentions = tt_map_count(builder->nodes) <= SEARCH_NODES_MAX ? uid : TT_STR("");
    tt_buf_init(&key, KEY_SIZE_MAX);
    write_list_key(&key, &narrowed, uid);
    return graph_list(builder, &narrowed) != NULL
               ? tt_map_get(builder->dependents, tt_buf_view(&key))
               : NULL;
}

static struct tt_str group_of(struct tt_str api_version)
{
    const char *slash = api_version.len > 0 ? memchr(api_version.ptr, '/', api_version.len) : NULL;
    return slash != NULL ? tt_str(api_version.ptr, (size_t)(slash - api_version.ptr)) : TT_STR("");
}

static void observe(struct graph_builder *builder, struct graph_node *node)
{
    char message[TT_MISSING_SIZE] = "";
    if (node->object == NULL && read_object(builder, &node->id, &node->object)) {
        node->is_missing = node->object == NULL;
    }
    node->has_state = node->object != NULL || node->is_missing;
    if (node->is_missing) {
        node->state = TT_VIEW_WARNING;
        node->message = TT_STR("does not exist");
    } else if (node->object != NULL) {
        node->state =
            tt_view_state_of(group_of(node->id.api_version), node->id.kind, node->object, message);
        const char *copy = tt_arena_strndup(builder->source->arena, message, strlen(message));
        node->message = tt_str_c(copy != NULL ? copy : "");
    }
}

static struct graph_node *create_node(struct graph_builder *builder, struct tt_str key)
{
    struct graph_node *node = tt_arena_alloc(builder->source->arena, sizeof *node);
    if (!remember(builder, builder->nodes, key, node)) {
        return NULL;
    }
    *node = (struct graph_node){.key = tt_map_key(builder->nodes, key)};
    *(builder->last != NULL ? &builder->last->next : &builder->first) = node;
    builder->last = node;
    return node;
}

static void raise_role(struct graph_builder *builder, struct graph_node *node, enum graph_role role)
{
    if (node->role == GRAPH_RELATED && role != GRAPH_RELATED) {
        if (builder->last_queued != NULL) {
            builder->last_queued->next_queued = node;
        }
        builder->last_queued = node;
    }
    node->role = role > node->role ? role : node->role;
}

struct graph_node *graph_add(struct graph_builder *builder, struct tt_object_id id,
                             yyjson_val *object, enum graph_role role)
{
    const struct tt_kind *kind = tt_view_kind(builder->source->reader->kinds, &id);
    TT_AUTO_BUF struct tt_buf key;
    if (kind != NULL) {
        id.api_version = kind->api_version;
        id.ns = kind->namespaced ? id.ns : TT_STR("");
    }
    struct tt_str group = group_of(id.api_version);
    tt_buf_init(&key, KEY_SIZE_MAX);
    tt_buf_printf(&key, "%.*s%s%.*s/%.*s/%.*s", TT_STR_ARG(id.kind), group.len > 0 ? "." : "",
                  TT_STR_ARG(group), TT_STR_ARG(id.ns), TT_STR_ARG(id.name));
    struct graph_node *node = tt_map_get(builder->nodes, tt_buf_view(&key));
    if (node == NULL && (node = create_node(builder, tt_buf_view(&key))) != NULL) {
        node->id = id;
        node->object = object;
        observe(builder, node);
    }
    if (node != NULL) {
        raise_role(builder, node, role);
    }
    return node;
}

struct graph_edge *graph_link(struct graph_builder *builder, struct graph_node *from,
                              enum graph_relation relation, struct graph_node *to)
{
    const uintptr_t parts[] = {(uintptr_t)from, (uintptr_t)to, relation};
    struct tt_str key = tt_str((const char *)parts, sizeof parts);
    if (from == NULL || to == NULL || from == to || tt_map_get(builder->edges, key) != NULL) {
        return NULL;
    }
    struct graph_edge *edge = tt_arena_alloc(builder->source->arena, sizeof *edge);
    if (!remember(builder, builder->edges, key, edge)) {
        return NULL;
    }
    *edge = (struct graph_edge){.from = from, .to = to, .relation = relation};
    *(builder->last_edge != NULL ? &builder->last_edge->next : &builder->first_edge) = edge;
    builder->last_edge = edge;
    return edge;
}
