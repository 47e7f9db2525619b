/* Builds an index from stored rows.
 *
 * Happy path: ClusterRoles and Roles become rules, aggregated ClusterRoles become lists of roles,
 * and bindings become one entry per subject. Entries are sorted by subject, so that a
 * lookup finds a contiguous run. Failure: an unreadable row, a binding to a missing role and an
 * invalid selector grant nothing. Memory use is linear in the size of the rows, whatever their
 * content. */
#include <stdlib.h>

#include "api/auth/rbac_index.h"
#include "base/log.h"
#include "lib/json/json.h"
#include "model/object/keys.h"
#include "model/object/selector.h"

enum { CHUNK_SIZE = 16 << 10, TEXT_CHUNK_SIZE = 1 << 10, SLOTS_INITIAL = 16 };
#define ARENA_MAX (SIZE_MAX / 2) /* the store's content fits in memory */

struct builder {
    struct tt_rbac *rbac;         /* under construction */
    struct tt_arena *scratch;     /* owned; reset for each row */
    struct tt_arena *kept;        /* owned: labels and selectors of ClusterRoles */
    struct rbac_array labels;     /* yyjson_val * per role; NULL if none */
    struct rbac_array aggregated; /* struct aggregated */
    struct rbac_array marks;      /* uint64_t per entry of bindings */
};
struct aggregated {
    uint32_t role;         /* index in roles */
    yyjson_val *selectors; /* allocated in kept */
};

/* ---- arrays and tables ---- */

static void *push(struct rbac_array *array)
{
    if (array->count == array->capacity) {
        array->capacity = array->capacity > 0 ? array->capacity * 2 : 8;
        array->items = tt_xrealloc(array->items, array->capacity * array->element_size);
    }
    void *element = (char *)array->items + array->count++ * array->element_size;
    memset(element, 0, array->element_size);
    return element;
}

static uint32_t count_of(const struct rbac_array *array)
{
    TT_ASSERT(array->count < UINT32_MAX);
    return (uint32_t)array->count;
}

static struct rbac_string *string_slot(const struct rbac_strings *strings, uint64_t hash,
                                       enum rbac_space space, struct tt_str text)
{
    size_t at = (size_t)hash & (strings->slot_count - 1);
    struct rbac_string *slot;
    while ((slot = &strings->slots[at])->id != 0 &&
           (slot->hash != hash || slot->space != space || !tt_str_eq(slot->text, text))) {
        at = (at + 1) & (strings->slot_count - 1);
    }
    return slot;
}

static void strings_grow(struct rbac_strings *strings)
{
    struct rbac_strings old = *strings;
    strings->slot_count = old.slot_count > 0 ? old.slot_count * 2 : SLOTS_INITIAL;
    strings->slots = tt_xcalloc(strings->slot_count, sizeof *strings->slots);
    for (size_t i = 0; i < old.slot_count; i++) {
        const struct rbac_string *slot = &old.slots[i];
        if (slot->id != 0) {
            *string_slot(strings, slot->hash, slot->space, slot->text) = *slot;
        }
    }
    tt_free(old.slots);
}

/* Returns the ID of `text`, assigning a new one if necessary. */
static uint32_t intern(struct rbac_strings *strings, struct tt_arena *arena, enum rbac_space space,
                       struct tt_str text)
{
    if (strings->count * 2 >= strings->slot_count) {
        strings_grow(strings);
    }
    uint64_t hash = rbac_hash(space, text);
    struct rbac_string *slot = string_slot(strings, hash, space, text);
    if (slot->id == 0) {
        char *copy = tt_arena_strndup(arena, text.len > 0 ? text.ptr : "", text.len);
        TT_ASSERT(copy != NULL);
        *slot =
            (struct rbac_string){tt_str(copy, text.len), hash, ++strings->last_id[space], space};
        strings->count++;
    }
    return slot->id;
}

static struct rbac_pair *pair_slot(const struct rbac_pairs *pairs, uint64_t key)
{
    size_t at = (size_t)rbac_mix(key) & (pairs->slot_count - 1);
    while (pairs->slots[at].key != 0 && pairs->slots[at].key != key) {
        at = (at + 1) & (pairs->slot_count - 1);
    }
    return &pairs->slots[at];
}

/* Returns the pair for `key`, inserting one with value 0 if necessary. */
static struct rbac_pair *pair_at(struct rbac_pairs *pairs, uint64_t key)
{
    TT_ASSERT(key != 0);
    if (pairs->count * 2 >= pairs->slot_count) {
        struct rbac_pairs old = *pairs;
        pairs->slot_count = old.slot_count > 0 ? old.slot_count * 2 : SLOTS_INITIAL;
        pairs->slots = tt_xcalloc(pairs->slot_count, sizeof *pairs->slots);
        for (size_t i = 0; i < old.slot_count; i++) {
            if (old.slots[i].key != 0) {
                *pair_slot(pairs, old.slots[i].key) = old.slots[i];
            }
        }
        tt_free(old.slots);
    }
    struct rbac_pair *pair = pair_slot(pairs, key);
    if (pair->key == 0) {
        pair->key = key;
        pairs->count++;
    }
    return pair;
}

/* ---- roles ---- */

static int cmp_id(const void *a, const void *b)
{
    const uint32_t *x = a, *y = b;
    return *x < *y ? -1 : *x > *y;
}

/* Interns an array of strings as a sorted run. A "*" (for names, "") sets *ret_special instead. */
static struct rbac_run run_of(struct builder *b, enum rbac_space space, yyjson_val *texts,
                              bool *ret_special)
{
    struct rbac_array *ids = &b->rbac->ids;
    struct rbac_run run = {count_of(ids), 0};
    struct tt_str special = space == RBAC_NAME ? TT_STR("") : TT_STR("*");
    size_t i, n;
    yyjson_val *text;
    yyjson_arr_foreach(texts, i, n, text)
    {
        struct tt_str at = tt_json_str_of(text);
        if (tt_str_eq(at, special)) {
            *ret_special = true;
        } else {
            uint32_t id = intern(&b->rbac->strings, b->rbac->arena, space, at);
            *(uint32_t *)push(ids) = id;
            run.count++;
        }
    }
    if (run.count > 1) {
        qsort((uint32_t *)ids->items + run.at, run.count, sizeof(uint32_t), cmp_id);
    }
    return run;
}

static void add_verbs(struct builder *b, yyjson_val *verbs, struct rbac_rule *rule)
{
    bool any = false;
    struct rbac_run run = run_of(b, RBAC_VERB, verbs, &any);
    const uint32_t *ids = (const uint32_t *)b->rbac->ids.items + run.at;
    rule->verbs = any ? RBAC_VERB_ANY : 0;
    rule->rare = (struct rbac_run){run.at + run.count, 0};
    for (uint32_t i = run.count; i > 0; i--) { /* sorted, so verbs without a bit come last */
        if (ids[i - 1] <= RBAC_VERB_BIT_MAX) {
            rule->verbs |= UINT64_C(1) << (ids[i - 1] - 1);
        } else {
            rule->rare = (struct rbac_run){run.at + i - 1, rule->rare.count + 1};
        }
    }
}

static void add_rule(struct builder *b, uint32_t role, yyjson_val *from)
{
    struct tt_rbac *rbac = b->rbac;
    uint32_t index = count_of(&rbac->rules);
    struct rbac_rule rule = {0};
    add_verbs(b, yyjson_obj_get(from, "verbs"), &rule);
    rule.groups = run_of(b, RBAC_API_GROUP, yyjson_obj_get(from, "apiGroups"), &rule.any_group);
    rule.names = run_of(b, RBAC_NAME, yyjson_obj_get(from, "resourceNames"), &rule.names_empty);
    *(struct rbac_rule *)push(&rbac->rules) = rule;
    size_t i, n;
    yyjson_val *text;
    yyjson_arr_foreach(yyjson_obj_get(from, "resources"), i, n, text)
    {
        uint32_t id = intern(&rbac->strings, rbac->arena, RBAC_RESOURCE, tt_json_str_of(text));
        struct rbac_pair *chain = pair_at(&rbac->chains, rbac_key(role + 1, id));
        uint32_t link = count_of(&rbac->links);
        if (chain->value != 0 &&
            ((const struct rbac_link *)rbac->links.items)[chain->value].rule == index) {
            continue; /* the rule repeats the resource */
        }
        *(struct rbac_link *)push(&rbac->links) = (struct rbac_link){index, chain->value};
        chain->value = link;
    }
    yyjson_arr_foreach(yyjson_obj_get(from, "nonResourceURLs"), i, n, text)
    {
        struct tt_str path = tt_json_str_of(text);
        char *copy = tt_arena_strndup(rbac->arena, path.len > 0 ? path.ptr : "", path.len);
        TT_ASSERT(copy != NULL);
        *(struct rbac_url *)push(&rbac->urls) = (struct rbac_url){tt_str(copy, path.len), index};
    }
}

/* Returns NULL if the row is unreadable. */
static yyjson_val *read_row(struct tt_arena *arena, const struct tt_item *item)
{
    yyjson_doc *doc = NULL;
    struct tt_err err;
    tt_err_init(&err);
    if (item->value.codec != TT_CODEC_JSON || tt_json_read(arena, item->value.bytes, &doc, &err)) {
        TT_LOG(TT_LOG_WARN, "auth", "ignoring an unreadable role or binding",
               TT_F_STR("key", item->key), TT_F_ERR(&err));
        return NULL;
    }
    return yyjson_doc_get_root(doc);
}

/* Reports whether a Role or RoleBinding is being deleted, and so grants nothing. A namespace's
 * administrator could otherwise keep its permissions with a finalizer (ADR 0561). */
static bool is_revoked(const struct builder *b, yyjson_val *root)
{
    return b->rbac->cluster != NULL && tt_json_get(root, "metadata.deletionTimestamp") != NULL;
}

static bool has_members(yyjson_val *val)
{
    return yyjson_is_obj(val) && yyjson_obj_size(val) > 0;
}

static void add_role(struct builder *b, const struct tt_item *item)
{
    struct tt_rbac *rbac = b->rbac;
    yyjson_val *root = read_row(b->scratch, item);
    uint32_t index = count_of(&rbac->roles);
    yyjson_val *rule;
    size_t i, n;
    struct rbac_role role = {.item = item, .url_at = count_of(&rbac->urls)};
    uint32_t id = intern(&rbac->role_keys, rbac->arena, 0, item->key);
    TT_ASSERT(id == index + 1);
    yyjson_val **labels = push(&b->labels);
    if (rbac->cluster == NULL && (has_members(tt_json_get(root, "metadata.labels")) ||
                                  has_members(yyjson_obj_get(root, "aggregationRule")))) {
        root = read_row(b->kept, item);
        *labels = tt_json_get(root, "metadata.labels");
    }
    if (has_members(yyjson_obj_get(root, "aggregationRule"))) {
        *(struct aggregated *)push(&b->aggregated) =
            (struct aggregated){index, tt_json_get(root, "aggregationRule.clusterRoleSelectors")};
    } else if (!is_revoked(b, root)) {
        yyjson_arr_foreach(yyjson_obj_get(root, "rules"), i, n, rule)
        {
            add_rule(b, index, rule);
        }
        role.parts = (struct rbac_run){count_of(&rbac->ids), 1};
        *(uint32_t *)push(&rbac->ids) = index;
    }
    role.url_count = count_of(&rbac->urls) - role.url_at;
    *(struct rbac_role *)push(&rbac->roles) = role;
}

/* ---- aggregation ---- */

static const struct aggregated *aggregated_of(const struct builder *b, uint32_t role)
{
    const struct aggregated *all = b->aggregated.items;
    for (size_t i = 0; i < b->aggregated.count; i++) {
        if (all[i].role == role) {
            return &all[i];
        }
    }
    return NULL;
}

/* Marks the ClusterRoles that match the selectors. */
static void select_roles(struct builder *b, yyjson_val *selectors, uint8_t *marks)
{
    yyjson_val *const *labels = b->labels.items;
    size_t i, n;
    yyjson_val *value;
    yyjson_arr_foreach(selectors, i, n, value)
    {
        const struct tt_label_selector *selector = NULL;
        if (tt_label_selector_ifrom(b->kept, value, &selector, NULL) != TT_OK) {
            continue;
        }
        for (size_t role = 0; role < b->labels.count; role++) {
            if (marks[role] == 0 && tt_label_selector_imatch(selector, labels[role])) {
                marks[role] = 1;
            }
        }
    }
}

/* Expands an aggregated role transitively, since it may select other aggregated roles. Marks: 0 not
 * selected, 1 selected, 2 expanded. */
static void aggregate(struct builder *b, const struct aggregated *from)
{
    struct tt_rbac *rbac = b->rbac;
    TT_AUTO_FREE uint8_t *marks = tt_xcalloc(b->labels.count, 1);
    struct rbac_run parts = {count_of(&rbac->ids), 0};
    marks[from->role] = 2;
    select_roles(b, from->selectors, marks);
    for (bool more = true; more;) {
        more = false;
        for (uint32_t role = 0; role < b->labels.count; role++) {
            if (marks[role] != 1) {
                continue;
            }
            marks[role] = 2;
            const struct aggregated *inner = aggregated_of(b, role);
            if (inner) {
                select_roles(b, inner->selectors, marks);
                more = true;
            } else {
                *(uint32_t *)push(&rbac->ids) = role;
                parts.count++;
            }
        }
    }
    ((struct rbac_role *)rbac->roles.items)[from->role].parts = parts;
}

/* ---- bindings ---- */

/* Returns false for an invalid subject. The name lives as long as the parsed row. */
static bool subject_of(struct builder *b, yyjson_val *subject, struct tt_str binding_ns,
                       enum rbac_space *ret_space, struct tt_str *ret_name)
{
    struct tt_str kind = tt_json_get_str(subject, "kind");
    struct tt_str name = tt_json_get_str(subject, "name");
    struct tt_str ns = tt_json_get_str(subject, "namespace");
    *ret_space = tt_str_eq_c(kind, "Group") ? RBAC_GROUP : RBAC_USER;
    *ret_name = name;
    if (!tt_str_eq_c(kind, "ServiceAccount")) {
        return tt_str_eq_c(kind, "Group") || tt_str_eq_c(kind, "User");
    }
    ns = ns.len > 0 ? ns : binding_ns;
    char *user = tt_arena_printf(b->scratch, "system:serviceaccount:%.*s:%.*s", TT_STR_ARG(ns),
                                 TT_STR_ARG(name));
    TT_ASSERT(user != NULL);
    *ret_name = tt_str_c(user);
    return ns.len > 0;
}

/* Returns the number by which bindings refer to the first role of an index. */
static uint32_t first_role(const struct tt_rbac *rbac)
{
    return rbac->cluster != NULL ? count_of(&rbac->cluster->roles) : 0;
}

static bool role_of(struct builder *b, yyjson_val *root, struct tt_str ns, uint32_t *ret_role)
{
    bool is_role = tt_str_eq_c(tt_json_get_str(root, "roleRef.kind"), "Role");
    const struct tt_object_ref ref = {
        TT_STR(TT_RBAC_GROUP), is_role ? TT_STR("roles") : TT_STR("clusterroles"),
        is_role ? ns : TT_STR(""), tt_json_get_str(root, "roleRef.name")};
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    if ((is_role && ns.len == 0) || tt_key_object(&key, &ref, NULL) != TT_OK) {
        return false;
    }
    const struct tt_rbac *owner = is_role || b->rbac->cluster == NULL ? b->rbac : b->rbac->cluster;
    uint32_t id = rbac_string_find(&owner->role_keys, 0, tt_buf_view(&key));
    *ret_role = first_role(owner) + id - 1;
    return id != 0;
}

static void add_binding(struct builder *b, const struct tt_item *item)
{
    struct tt_rbac *rbac = b->rbac;
    struct tt_object_ref ref;
    uint32_t role;
    yyjson_val *root = read_row(b->scratch, item);
    if (!tt_key_parse(item->key, &ref) || is_revoked(b, root) || !role_of(b, root, ref.ns, &role)) {
        return;
    }
    size_t i, n;
    yyjson_val *value;
    yyjson_arr_foreach(yyjson_obj_get(root, "subjects"), i, n, value)
    {
        enum rbac_space space;
        struct tt_str name;
        if (subject_of(b, value, ref.ns, &space, &name)) {
            uint32_t id = intern(&rbac->strings, rbac->arena, space, name);
            uint32_t subject = rbac_subject_id(id, space == RBAC_GROUP);
            *(struct rbac_binding *)push(&rbac->bindings) =
                (struct rbac_binding){subject, item, role};
            *(uint64_t *)push(&b->marks) = rbac_hash(space, name);
        }
    }
}

static int cmp_binding(const void *a, const void *b)
{
    const struct rbac_binding *x = a, *y = b;
    if (x->key != y->key) {
        return x->key < y->key ? -1 : 1;
    }
    return tt_str_cmp(x->item->key, y->item->key);
}

/* Sorts the entries and keeps the first one for each subject and role, so that the cost
 * of a lookup does not grow with repeated bindings of a role. */
static void index_bindings(struct tt_rbac *rbac)
{
    struct rbac_binding *all = rbac->bindings.items;
    TT_AUTO_FREE uint64_t *last_keys =
        tt_xcalloc(first_role(rbac) + rbac->roles.count + 1, sizeof *last_keys);
    uint32_t kept = 0;
    if (rbac->bindings.count > 0) {
        qsort(all, rbac->bindings.count, sizeof *all, cmp_binding);
    }
    for (uint32_t i = 0; i < rbac->bindings.count; i++) {
        if (last_keys[all[i].role] == all[i].key) {
            continue;
        }
        last_keys[all[i].role] = all[i].key;
        struct rbac_pair *span = pair_at(&rbac->spans, all[i].key);
        span->value = span->count++ == 0 ? kept : span->value;
        all[kept++] = all[i];
    }
    rbac->bindings.count = kept;
}

/* Allocates at least 32 bits per binding, for a false positive rate of about 1 in 30. */
static void mark_bindings(struct tt_rbac *rbac, const struct rbac_array *from)
{
    struct rbac_marks *marks = &rbac->marks;
    const uint64_t *all = from->items;
    marks->word_count = 1;
    while (marks->word_count < from->count / 2) {
        marks->word_count *= 2;
    }
    marks->words = tt_xcalloc(marks->word_count, sizeof *marks->words);
    for (size_t i = 0; i < from->count; i++) {
        *rbac_mark_word(marks, all[i]) |= UINT64_C(1) << (all[i] & 63);
    }
}

/* ---- construction ---- */

/* Retains the rows of a resource and returns their range in rbac->held. */
static struct rbac_run hold_rows(struct tt_rbac *rbac, struct tt_version *version,
                                 const char *resource)
{
    const struct tt_object_ref ref = {TT_STR(TT_RBAC_GROUP), tt_str_c(resource), TT_STR(""),
                                      TT_STR("")};
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_list_prefix(&from, &ref, NULL);
    TT_ASSERT(r == TT_OK);
    tt_key_prefix_end(tt_buf_view(&from), &to);
    struct tt_scan *scan = NULL;
    r = tt_scan_new(version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, NULL);
    TT_ASSERT(r == TT_OK); /* a version's own revision is never compacted */
    struct rbac_run run = {count_of(&rbac->held), 0};
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL; run.count++) {
        *(const struct tt_item **)push(&rbac->held) = tt_item_ref(item);
    }
    tt_scan_free(scan);
    return run;
}

/* Assigns a range of held rows to their namespaces. The rows of a namespace are adjacent. */
static void divide_rows(struct tt_rbac *rbac, struct rbac_run rows, bool are_roles)
{
    const struct tt_item *const *held = rbac->held.items;
    for (uint32_t i = rows.at; i < rows.at + rows.count; i++) {
        struct tt_object_ref ref;
        if (!tt_key_parse(held[i]->key, &ref) || ref.ns.len == 0) {
            continue;
        }
        uint32_t id = intern(&rbac->strings, rbac->arena, RBAC_NAMESPACE, ref.ns);
        if (id > rbac->namespaces.count) {
            (void)push(&rbac->namespaces); /* zeroed */
        }
        struct rbac_namespace *ns = (struct rbac_namespace *)rbac->namespaces.items + id - 1;
        struct rbac_run *run = are_roles ? &ns->roles : &ns->bindings;
        run->at = run->count == 0 ? i : run->at;
        run->count = i + 1 - run->at;
    }
}

static struct tt_rbac *rbac_alloc(void)
{
    struct tt_rbac *rbac = TT_NEW(struct tt_rbac);
    atomic_init(&rbac->refs, 1);
    rbac->arena = tt_arena_new(TEXT_CHUNK_SIZE, ARENA_MAX);
    rbac->namespaces.element_size = sizeof(struct rbac_namespace);
    rbac->ids.element_size = sizeof(uint32_t);
    rbac->rules.element_size = sizeof(struct rbac_rule);
    rbac->links.element_size = sizeof(struct rbac_link);
    rbac->urls.element_size = sizeof(struct rbac_url);
    rbac->roles.element_size = sizeof(struct rbac_role);
    rbac->bindings.element_size = sizeof(struct rbac_binding);
    rbac->held.element_size = sizeof(const struct tt_item *);
    (void)push(&rbac->links); /* index 0 terminates a chain */
    strings_grow(&rbac->strings);
    strings_grow(&rbac->role_keys);
    return rbac;
}

/* Compiles two ranges of the cluster's held rows into `rbac`. */
static void compile(struct tt_rbac *rbac, struct rbac_run roles, struct rbac_run bindings)
{
    const struct tt_item *const *held = (rbac->cluster != NULL ? rbac->cluster : rbac)->held.items;
    struct builder b = {.rbac = rbac,
                        .scratch = tt_arena_new(CHUNK_SIZE, ARENA_MAX),
                        .kept = tt_arena_new(CHUNK_SIZE, ARENA_MAX),
                        .labels.element_size = sizeof(yyjson_val *),
                        .aggregated.element_size = sizeof(struct aggregated),
                        .marks.element_size = sizeof(uint64_t)};
    for (uint32_t i = 0; i < roles.count; i++) {
        tt_arena_reset(b.scratch);
        add_role(&b, held[roles.at + i]);
    }
    for (size_t i = 0; i < b.aggregated.count; i++) {
        aggregate(&b, (const struct aggregated *)b.aggregated.items + i);
    }
    for (uint32_t i = 0; i < bindings.count; i++) {
        tt_arena_reset(b.scratch);
        add_binding(&b, held[bindings.at + i]);
    }
    index_bindings(rbac);
    mark_bindings(rbac, &b.marks);
    rbac->every_resource = rbac_string_find(&rbac->strings, RBAC_RESOURCE, TT_STR("*"));
    tt_free(b.labels.items);
    tt_free(b.aggregated.items);
    tt_free(b.marks.items);
    tt_arena_free(b.scratch);
    tt_arena_free(b.kept);
}

struct tt_rbac *tt_rbac_new(struct tt_version *version)
{
    struct tt_rbac *rbac = rbac_alloc();
    rbac->revision = tt_version_revision(version);
    struct rbac_run roles = hold_rows(rbac, version, "clusterroles");
    compile(rbac, roles, hold_rows(rbac, version, "clusterrolebindings"));
    divide_rows(rbac, hold_rows(rbac, version, "roles"), true);
    divide_rows(rbac, hold_rows(rbac, version, "rolebindings"), false);
    return rbac;
}

const struct tt_rbac *rbac_namespace_get(const struct tt_rbac *cluster, struct tt_str ns)
{
    uint32_t id = ns.len > 0 ? rbac_string_find(&cluster->strings, RBAC_NAMESPACE, ns) : 0;
    if (id == 0) {
        return NULL;
    }
    struct rbac_namespace *entry = (struct rbac_namespace *)cluster->namespaces.items + id - 1;
    struct tt_rbac *published = atomic_load_explicit(&entry->index, memory_order_acquire);
    if (published != NULL) {
        return published;
    }
    struct tt_rbac *built = rbac_alloc(); /* without a lock, so that no thread waits for another */
    built->cluster = cluster;
    compile(built, entry->roles, entry->bindings);
    if (atomic_compare_exchange_strong(&entry->index, &published, built)) {
        return built;
    }
    tt_rbac_unref(built);
    return published;
}
