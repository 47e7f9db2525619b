/* Finds the Secrets and Providers that the finalizers of pruned objects need (ADR 0736). A nested
 * Stack stands for all of its objects.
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
    const char *target;         /* plural of the referenced kind */
} references[] = {
    {"dns.tutti.dev", "dnsrecordsets", "spec.tsigSecretRef", "name", "secrets"},
    {"dns.tutti.dev", "dnsrecordsets", "spec." AWS_SECRET, "name", "secrets"},
    {INFRA, "loadbalancers", "spec." AWS_SECRET, "name", "secrets"},
    {INFRA, "providers", "spec.secrets", "secret", "secrets"},
    {INFRA, "s3buckets", "spec.credentialsSecretRef", "name", "secrets"},
    {INFRA, "serverpools", "spec.additionalLocations", AWS_SECRET ".name", "secrets"},
    {INFRA, "serverpools", "spec.records.tsigSecretRef", "name", "secrets"},
    {INFRA, "serverpools", "spec.records." AWS_SECRET, "name", "secrets"},
    {INFRA, "serverpools", "spec.server." AWS_SECRET, "name", "secrets"},
    {INFRA, "servers", "spec." AWS_SECRET, "name", "secrets"},
    {"secrets.tutti.dev", "credentialsources", "spec.secretRef", "name", "secrets"},
    {TT_MANAGED_GROUP, NULL, "spec.argumentSecrets", "secret", "secrets"},
    {TT_MANAGED_GROUP, NULL, "spec", "provider", "providers"},
};

struct search {
    struct stack_pass *stack;
    void (*visit)(struct search *search, const struct tt_object_ref *ref);
    struct tt_inventory_entry *entry; /* whose objects are being visited */
    struct tt_map *holders;           /* the entries, by the key of a Secret or Provider in them */
    struct tt_map *visited;           /* the keys of nested Stacks */
    struct tt_map *needs;             /* the names of the entries that `entry` needs */
};

static char *format_key(struct tt_str plural, struct tt_str ns, struct tt_str name)
{
    return tt_xasprintf("%.*s/%.*s/%.*s", TT_STR_ARG(plural), TT_STR_ARG(ns), TT_STR_ARG(name));
}

/* Maps the object to the current entry. Returns false if it is present or does not fit. */
static bool insert(struct search *search, struct tt_map *map, const struct tt_object_ref *ref)
{
    TT_AUTO_FREE char *key = format_key(ref->resource, ref->ns, ref->name);
    return tt_map_get(map, tt_str_c(key)) == NULL &&
           tt_map_set(map, tt_str_c(key), search->entry, NULL) == TT_OK;
}

/* Visits the object or, for a Stack, the objects in it. */
static void walk(struct search *search, const struct tt_object_ref *ref, unsigned depth)
{
    if (!stack_is_stack(ref)) {
        search->visit(search, ref);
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

static void visit_credential(struct search *search, const struct tt_object_ref *ref)
{
    if ((ref->group.len == 0 && tt_str_eq_c(ref->resource, "secrets")) ||
        (tt_str_eq_c(ref->group, INFRA) && tt_str_eq_c(ref->resource, "providers"))) {
        (void)insert(search, search->holders, ref); /* two rows can list one object */
    }
}

static void follow(struct search *search, const struct reference *reference, struct tt_str ns,
                   yyjson_val *value)
{
    bool is_local = ns.len > 0 && strcmp(reference->target, "secrets") == 0;
    TT_AUTO_FREE char *key =
        format_key(tt_str_c(reference->target), is_local ? ns : tt_json_get_str(value, "namespace"),
                   tt_json_get_str(value, reference->name));
    struct tt_inventory_entry *holder = tt_map_get(search->holders, tt_str_c(key));
    if (holder != NULL && holder != search->entry) {
        TT_IGNORE(tt_map_set(search->needs, holder->name, holder, NULL)); /* all fit */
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

/* Appends search->needs to the dependencies of the current entry. */
static int extend_needs(struct search *search, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_json_writer w;
    struct tt_str name;
    void *holder;
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    tt_json_begin(&w, &text);
    tt_json_array(&w, NULL);
    yyjson_arr_iter recorded = yyjson_arr_iter_with(search->entry->needs);
    for (yyjson_val *need; (need = yyjson_arr_iter_next(&recorded)) != NULL;) {
        tt_json_str(&w, NULL, tt_json_str_of(need));
        (void)tt_map_remove(search->needs, tt_json_str_of(need)); /* may be absent */
    }
    for (size_t cursor = 0; tt_map_next(search->needs, &cursor, &name, &holder);) {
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

int stack_add_credential_needs(struct stack_pass *stack, struct tt_inventory *inventory,
                               struct tt_err *err)
{
    struct search search = {
        .stack = stack, .visit = visit_credential, .holders = tt_map_new(OBJECTS_MAX, NULL)};
    int r = walk_pruned(&search, inventory, err);
    if (r == TT_OK && tt_map_count(search.holders) > 0) {
        search.visit = visit_referrer;
        r = walk_pruned(&search, inventory, err);
    }
    tt_map_free(search.holders);
    return r;
}
