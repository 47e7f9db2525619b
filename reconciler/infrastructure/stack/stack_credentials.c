/* Finds the Secrets that the finalizers of pruned objects need (ADR 0736). Only a Secret for which
 * no other deletion waits gets such dependents, so they form no cycle and delay nothing else.
 *
 * Failure: an unreadable object or nested inventory adds no dependency, because its writer could
 * otherwise stop all pruning. */
#include "base/json.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/infrastructure/stack/stack_nested.h"

enum { SCRATCH_CHUNK = 16 << 10, SCRATCH_MAX = 64 << 20, OBJECTS_MAX = 1 << 18 };
#define INFRA      TT_STACK_GROUP
#define AWS_SECRET "aws.credentialsSecretRef"

static const struct reference {
    const char *group, *plural; /* of the referrer; plural NULL: the whole group */
    const char *path;           /* of an object or a list of objects, which may have a namespace */
    const char *name;           /* path of the name in each of those */
} references[] = {
    {"dns.tutti.dev", "dnsrecordsets", "spec.tsigSecretRef", "name"},
    {"dns.tutti.dev", "dnsrecordsets", "spec." AWS_SECRET, "name"},
    {INFRA, "loadbalancers", "spec." AWS_SECRET, "name"},
    {INFRA, "providers", "spec.secrets", "secret"},
    {INFRA, "s3buckets", "spec.credentialsSecretRef", "name"},
    {INFRA, "serverpools", "spec.additionalLocations", AWS_SECRET ".name"},
    {INFRA, "serverpools", "spec.records.tsigSecretRef", "name"},
    {INFRA, "serverpools", "spec.records." AWS_SECRET, "name"},
    {INFRA, "serverpools", "spec.server." AWS_SECRET, "name"},
    {INFRA, "servers", "spec." AWS_SECRET, "name"},
    {"secrets.tutti.dev", "credentialsources", "spec.secretRef", "name"},
    {TT_MANAGED_GROUP, NULL, "spec.argumentSecrets", "secret"},
};

struct search {
    struct stack_pass *stack;
    struct tt_inventory_entry *entry; /* whose objects are being visited */
    struct tt_map *secrets;           /* the entries of the Secrets that may wait, by key */
    struct tt_map *visited;           /* the keys of nested Stacks */
    struct tt_map *needs;             /* the names of the entries that `entry` needs */
};

static char *format_key(struct tt_str ns, struct tt_str name)
{
    return tt_xasprintf("%.*s/%.*s", TT_STR_ARG(ns), TT_STR_ARG(name));
}

/* Maps the object to the current entry. Returns false if it is present or does not fit. */
static bool insert(struct search *search, struct tt_map *map, const struct tt_object_ref *ref)
{
    TT_AUTO_FREE char *key = format_key(ref->ns, ref->name);
    return tt_map_get(map, tt_str_c(key)) == NULL &&
           tt_map_set(map, tt_str_c(key), search->entry, NULL) == TT_OK;
}

static void follow(struct search *search, const struct reference *reference, struct tt_str ns,
                   yyjson_val *value)
{
    TT_AUTO_FREE char *key = format_key(ns.len > 0 ? ns : tt_json_get_str(value, "namespace"),
                                        tt_json_get_str(value, reference->name));
    struct tt_inventory_entry *secret = tt_map_get(search->secrets, tt_str_c(key));
    if (secret != NULL) {
        TT_IGNORE(tt_map_set(search->needs, secret->name, secret, NULL)); /* all fit */
    }
}

static void visit_referrer(struct search *search, const struct tt_object_ref *ref)
{
    struct tt_view view = {.item = NULL};
    for (size_t i = 0; i < sizeof references / sizeof references[0]; i++) {
        const struct reference *reference = &references[i];
        if (!tt_str_eq_c(ref->group, reference->group) ||
            (reference->plural != NULL && !tt_str_eq_c(ref->resource, reference->plural))) {
            continue;
        }
        if (view.item == NULL && tt_pass_peek_object(search->stack->pass, ref, &view, NULL) != 0) {
            return;
        }
        yyjson_val *value = tt_json_get(view.root, reference->path);
        if (yyjson_is_obj(value)) {
            follow(search, reference, ref->ns, value);
        }
        yyjson_arr_iter items = yyjson_arr_iter_with(value);
        while ((value = yyjson_arr_iter_next(&items)) != NULL) {
            follow(search, reference, ref->ns, value);
        }
    }
}

/* Visits the object or, for a Stack, the objects in it. */
static void walk(struct search *search, const struct tt_object_ref *ref, unsigned depth)
{
    if (!stack_is_stack(ref)) {
        visit_referrer(search, ref);
        return;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    const struct tt_stack_id id = {ref->ns, ref->name};
    struct tt_inventory rows = {0};
    if (depth == STACK_NESTING_MAX || !insert(search, search->visited, ref) ||
        tt_inventory_read(search->stack->pass->version, scratch, &id, &rows, NULL) != TT_OK) {
        return;
    }
    for (size_t i = 0; i < rows.count; i++) {
        search->stack->pass->scanned_size += rows.items[i].item->value.bytes.len;
        walk(search, &rows.items[i].ref, depth + 1);
    }
}

/* Appends search->needs to the dependencies of the current entry. */
static int extend_needs(struct search *search, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_json_writer w;
    struct tt_str name;
    void *secret;
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    tt_json_begin(&w, &text);
    tt_json_array(&w, NULL);
    yyjson_arr_iter recorded = yyjson_arr_iter_with(search->entry->needs);
    for (yyjson_val *need; (need = yyjson_arr_iter_next(&recorded)) != NULL;) {
        tt_json_str(&w, NULL, tt_json_str_of(need));
        (void)tt_map_remove(search->needs, tt_json_str_of(need)); /* may be absent */
    }
    for (size_t cursor = 0; tt_map_next(search->needs, &cursor, &name, &secret);) {
        tt_json_str(&w, NULL, name);
    }
    tt_json_array_end(&w);
    int r = tt_buf_ok(&text) ? tt_json_read(search->stack->arena, tt_buf_view(&text), &doc, err)
                             : TT_TOO_LARGE(err, "the stack");
    search->entry->needs = yyjson_doc_get_root(doc);
    return r;
}

/* Visits the objects of the entries that the spec does not list. */
static int walk_pruned(struct search *search, const struct tt_inventory *inventory,
                       struct tt_err *err)
{
    int r = TT_OK;
    search->visited = tt_map_new(OBJECTS_MAX, NULL);
    for (size_t i = 0; r == TT_OK && i < inventory->count; i++) {
        search->entry = &inventory->items[i];
        if (tt_graph_find_object(&search->stack->graph, &search->entry->ref) == NULL) {
            search->needs = tt_map_new(inventory->count, NULL);
            walk(search, &search->entry->ref, 0);
            r = tt_map_count(search->needs) > 0 ? extend_needs(search, err) : TT_OK;
            tt_map_free(search->needs);
        }
    }
    tt_map_free(search->visited);
    return r;
}

static bool has_any(const struct tt_map *map, yyjson_val *names)
{
    yyjson_arr_iter items = yyjson_arr_iter_with(names);
    for (yyjson_val *name; (name = yyjson_arr_iter_next(&items)) != NULL;) {
        if (tt_map_get(map, tt_json_str_of(name)) != NULL) {
            return true;
        }
    }
    return false;
}

/* Fills search->secrets with the pruned Secrets that have no pruned dependency. Omits the current
 * object of a resource with former objects, because its dependents would also delay those. */
static void find_secrets(struct search *search, const struct tt_inventory *inventory)
{
    const struct tt_graph *graph = &search->stack->graph;
    struct tt_map *pruned = tt_map_new(inventory->count + 1, NULL); /* last entry, by resource */
    for (size_t i = 0; i < inventory->count; i++) { /* "NAME@OBJECT" sorts after "NAME" */
        struct tt_inventory_entry *entry = &inventory->items[i];
        const struct tt_stack_resource *listed = tt_graph_find_object(graph, &entry->ref);
        struct tt_str former = stack_former_of(entry->name);
        struct tt_str name = former.len > 0 ? former : entry->name;
        if (listed == NULL || !tt_str_eq(listed->name, entry->name)) {
            TT_IGNORE(tt_map_set(pruned, name, entry, NULL)); /* all fit */
        }
    }
    struct tt_str name;
    void *entry;
    for (size_t cursor = 0; tt_map_next(pruned, &cursor, &name, &entry);) {
        search->entry = entry;
        const struct tt_object_ref *ref = &search->entry->ref;
        if (ref->group.len == 0 && tt_str_eq_c(ref->resource, "secrets") &&
            tt_graph_find_object(graph, ref) == NULL && !has_any(pruned, search->entry->needs)) {
            (void)insert(search, search->secrets, ref); /* two rows can list one object */
        }
    }
    tt_map_free(pruned);
}

int stack_add_credential_needs(struct stack_pass *stack, struct tt_inventory *inventory,
                               struct tt_err *err)
{
    struct search search = {.stack = stack, .secrets = tt_map_new(OBJECTS_MAX, NULL)};
    find_secrets(&search, inventory);
    int r = tt_map_count(search.secrets) > 0 ? walk_pruned(&search, inventory, err) : TT_OK;
    tt_map_free(search.secrets);
    return r;
}
