/* Evaluates requests against an index.
 *
 * Happy path: the user and each of their groups have one run of cluster-wide bindings and one for
 * the namespace. Most have none, which a bit filter detects immediately. At the first run found,
 * the request's strings are converted to IDs. Then, for each bound role, the rules that name the
 * resource are checked. Only the first query for a namespace allocates. A string that occurs in no
 * rule has no ID and can match only "*". */
#include "api/auth/rbac_index.h"

#include "base/siphash.h"
#include "model/object/keys.h"

#include <stdio.h>

enum { RESOURCE_SIZE = 640 }; /* fits any "resource/subresource" from a valid path */

uint64_t rbac_mix(uint64_t key)
{
    key = (key ^ key >> 32) * UINT64_C(0x9e3779b97f4a7c15);
    return key ^ key >> 29;
}

uint64_t rbac_hash(enum rbac_space space, struct tt_str text)
{
    return rbac_mix(tt_keyed_hash(text) + space);
}

uint32_t rbac_string_find(const struct rbac_strings *strings, enum rbac_space space,
                          struct tt_str text)
{
    uint64_t hash = rbac_hash(space, text);
    size_t mask = strings->slot_count - 1;
    for (size_t at = (size_t)hash & mask;; at = (at + 1) & mask) {
        const struct rbac_string *slot = &strings->slots[at];
        if (slot->id == 0 ||
            (slot->hash == hash && slot->space == space && tt_str_eq(slot->text, text))) {
            return slot->id;
        }
    }
}

const struct rbac_pair *rbac_pair_find(const struct rbac_pairs *pairs, uint64_t key)
{
    if (pairs->slot_count == 0) {
        return NULL;
    }
    size_t mask = pairs->slot_count - 1;
    for (size_t at = (size_t)rbac_mix(key) & mask;; at = (at + 1) & mask) {
        if (pairs->slots[at].key == key) {
            return &pairs->slots[at];
        }
        if (pairs->slots[at].key == 0) {
            return NULL;
        }
    }
}

struct tt_rbac *tt_rbac_ref(struct tt_rbac *rbac)
{
    atomic_fetch_add_explicit(&rbac->refs, 1, memory_order_relaxed);
    return rbac;
}

void tt_rbac_unref(struct tt_rbac *rbac)
{
    if (!rbac || atomic_fetch_sub_explicit(&rbac->refs, 1, memory_order_acq_rel) != 1) {
        return;
    }
    struct rbac_namespace *namespaces = rbac->namespaces.items;
    for (size_t i = 0; i < rbac->namespaces.count; i++) {
        tt_rbac_unref(atomic_load(&namespaces[i].index));
    }
    const struct tt_item *const *held = rbac->held.items;
    for (size_t i = 0; i < rbac->held.count; i++) {
        tt_item_unref(held[i]);
    }
    struct rbac_array *const arrays[] = {&rbac->ids,  &rbac->rules,     &rbac->links,
                                         &rbac->urls, &rbac->roles,     &rbac->bindings,
                                         &rbac->held, &rbac->namespaces};
    for (size_t i = 0; i < sizeof arrays / sizeof arrays[0]; i++) {
        tt_free(arrays[i]->items);
    }
    tt_free(rbac->strings.slots);
    tt_free(rbac->role_keys.slots);
    tt_free(rbac->spans.slots);
    tt_free(rbac->marks.words);
    tt_free(rbac->chains.slots);
    tt_arena_free(rbac->arena);
    tt_free(rbac);
}

uint64_t tt_rbac_revision(const struct tt_rbac *rbac)
{
    return rbac->revision;
}

/* A request with its strings converted to IDs. */
struct query {
    const struct tt_rbac_request *request; /* borrowed */
    uint64_t verb_bits;                    /* the verb's bit and RBAC_VERB_ANY */
    uint32_t rare_verb;                    /* ID of a verb without a bit; otherwise 0 */
    uint32_t group;                        /* ID */
    uint32_t resources[3]; /* IDs that match: exact, wildcard with subresource, "*" */
    uint32_t resource_count;
    uint32_t name;   /* ID; looked up lazily */
    bool name_known; /* name has been looked up */
};

static bool run_has(const struct tt_rbac *rbac, struct rbac_run run, uint32_t id)
{
    const uint32_t *ids = (const uint32_t *)rbac->ids.items + run.at;
    uint32_t low = 0, high = id == 0 ? 0 : run.count;
    while (low < high) {
        uint32_t mid = low + (high - low) / 2;
        if (ids[mid] == id) {
            return true;
        }
        low = ids[mid] < id ? mid + 1 : low;
        high = ids[mid] < id ? high : mid;
    }
    return false;
}

static bool names_match(const struct tt_rbac *rbac, const struct rbac_rule *rule, struct query *q)
{
    if (rule->names.count == 0 && !rule->names_empty) {
        return true;
    }
    if (q->request->every_name) {
        return false;
    }
    if (q->request->name.len == 0) {
        return rule->names_empty;
    }
    if (!q->name_known) {
        q->name = rbac_string_find(&rbac->strings, RBAC_NAME, q->request->name);
        q->name_known = true;
    }
    return run_has(rbac, rule->names, q->name);
}

static bool verb_matches(const struct tt_rbac *rbac, const struct rbac_rule *rule,
                         const struct query *q)
{
    return (rule->verbs & q->verb_bits) != 0 || run_has(rbac, rule->rare, q->rare_verb);
}

static bool part_allows(const struct tt_rbac *rbac, uint32_t role, struct query *q)
{
    const struct rbac_rule *rules = rbac->rules.items;
    const struct rbac_link *links = rbac->links.items;
    for (uint32_t i = 0; i < q->resource_count; i++) {
        const struct rbac_pair *chain =
            rbac_pair_find(&rbac->chains, rbac_key(role + 1, q->resources[i]));
        for (uint32_t at = chain ? chain->value : 0; at != 0; at = links[at].next) {
            const struct rbac_rule *rule = &rules[links[at].rule];
            if (verb_matches(rbac, rule, q) &&
                (rule->any_group || run_has(rbac, rule->groups, q->group)) &&
                names_match(rbac, rule, q)) {
                return true;
            }
        }
    }
    return false;
}

static bool url_matches(struct tt_str rule, struct tt_str path)
{
    if (rule.len > 0 && rule.ptr[rule.len - 1] == '*') {
        while (rule.len > 0 && rule.ptr[rule.len - 1] == '*') {
            rule.len--;
        }
        return tt_str_starts(path, rule);
    }
    return tt_str_eq(path, rule);
}

static bool part_allows_path(const struct tt_rbac *rbac, uint32_t role, const struct query *q)
{
    const struct rbac_role *at = (const struct rbac_role *)rbac->roles.items + role;
    const struct rbac_url *urls = (const struct rbac_url *)rbac->urls.items + at->url_at;
    for (uint32_t i = 0; i < at->url_count; i++) {
        const struct rbac_rule *rule = (const struct rbac_rule *)rbac->rules.items + urls[i].rule;
        if (verb_matches(rbac, rule, q) && url_matches(urls[i].path, q->request->path)) {
            return true;
        }
    }
    return false;
}

/* Returns the index that holds the role of a binding in `rbac`, and sets *ret_role to its position
 * there. */
static const struct tt_rbac *owner_of(const struct tt_rbac *rbac,
                                      const struct rbac_binding *binding, uint32_t *ret_role)
{
    uint32_t first = rbac->cluster != NULL ? (uint32_t)rbac->cluster->roles.count : 0;
    *ret_role = binding->role < first ? binding->role : binding->role - first;
    return binding->role < first ? rbac->cluster : rbac;
}

static bool role_allows(const struct tt_rbac *rbac, uint32_t index, struct query *q,
                        struct tt_rbac_grant *ret_grant)
{
    const struct rbac_role *roles = rbac->roles.items;
    const struct rbac_role *role = &roles[index];
    const uint32_t *parts = (const uint32_t *)rbac->ids.items + role->parts.at;
    for (uint32_t i = 0; i < role->parts.count; i++) {
        if (q->request->path.len > 0 ? part_allows_path(rbac, parts[i], q)
                                     : part_allows(rbac, parts[i], q)) {
            *ret_grant = (struct tt_rbac_grant){NULL, role->item,
                                                parts[i] != index ? roles[parts[i]].item : NULL};
            return true;
        }
    }
    return false;
}

static uint32_t resource_id(const struct tt_rbac *rbac, struct tt_str resource, struct tt_str sub)
{
    char text[RESOURCE_SIZE];
    if (sub.len == 0) {
        return rbac_string_find(&rbac->strings, RBAC_RESOURCE, resource);
    }
    if (resource.len + sub.len + 1 > sizeof text) {
        return 0;
    }
    memcpy(text, resource.ptr, resource.len);
    text[resource.len] = '/';
    memcpy(text + resource.len + 1, sub.ptr, sub.len);
    return rbac_string_find(&rbac->strings, RBAC_RESOURCE,
                            tt_str(text, resource.len + sub.len + 1));
}

static struct query compile_query(const struct tt_rbac *rbac, const struct tt_rbac_request *request)
{
    struct query q = {.request = request, .verb_bits = RBAC_VERB_ANY};
    uint32_t verb = rbac_string_find(&rbac->strings, RBAC_VERB, request->verb);
    if (verb > RBAC_VERB_BIT_MAX) {
        q.rare_verb = verb;
    } else if (verb > 0) {
        q.verb_bits |= UINT64_C(1) << (verb - 1);
    }
    if (request->path.len > 0) {
        return q;
    }
    q.group = rbac_string_find(&rbac->strings, RBAC_API_GROUP, request->group);
    const uint32_t ids[] = {
        resource_id(rbac, request->resource, request->subresource),
        request->subresource.len > 0 ? resource_id(rbac, TT_STR("*"), request->subresource) : 0,
        rbac->every_resource};
    for (size_t i = 0; i < sizeof ids / sizeof ids[0]; i++) {
        if (ids[i] != 0) {
            q.resources[q.resource_count++] = ids[i];
        }
    }
    return q;
}

/* ---- subjects ---- */

/* Returns the bindings of a subject, or NULL. */
static const struct rbac_pair *span_of(const struct tt_rbac *rbac, enum rbac_space space,
                                       struct tt_str name)
{
    uint32_t id = rbac_string_find(&rbac->strings, space, name);
    return id != 0 ? rbac_pair_find(&rbac->spans, rbac_subject_id(id, space == RBAC_GROUP)) : NULL;
}

static bool is_marked(const struct tt_rbac *rbac, uint64_t mark)
{
    return (*rbac_mark_word(&rbac->marks, mark) >> (mark & 63) & 1) != 0;
}

/* Calls `visit` for each of the subject's bindings in one index, until it returns true. */
static bool each_binding(const struct tt_rbac *rbac, const struct tt_subject *subject,
                         bool (*visit)(void *ctx, const struct tt_rbac *rbac,
                                       const struct rbac_binding *binding),
                         void *ctx)
{
    for (uint32_t i = 0; rbac != NULL && i <= subject->group_count; i++) {
        enum rbac_space space = i > 0 ? RBAC_GROUP : RBAC_USER;
        struct tt_str name = i > 0 ? subject->groups[i - 1] : subject->user;
        const struct rbac_pair *span =
            is_marked(rbac, rbac_hash(space, name)) ? span_of(rbac, space, name) : NULL;
        for (uint32_t k = 0; span != NULL && k < span->count; k++) {
            if (visit(ctx, rbac,
                      (const struct rbac_binding *)rbac->bindings.items + span->value + k)) {
                return true;
            }
        }
    }
    return false;
}

struct decision {
    const struct tt_rbac_request *request; /* borrowed */
    struct query queries[2];               /* for the cluster and the namespace; built lazily */
    struct tt_rbac_grant grant;            /* set when allowed */
};

static bool decide(void *ctx, const struct tt_rbac *rbac, const struct rbac_binding *binding)
{
    struct decision *decision = ctx;
    uint32_t role;
    const struct tt_rbac *owner = owner_of(rbac, binding, &role);
    struct query *query = &decision->queries[owner->cluster != NULL];
    if (!query->request) {
        *query = compile_query(owner, decision->request);
    }
    bool is_allowed = role_allows(owner, role, query, &decision->grant);
    decision->grant.binding = binding->item;
    return is_allowed;
}

bool tt_rbac_allows(const struct tt_rbac *rbac, const struct tt_subject *subject,
                    const struct tt_rbac_request *request, struct tt_rbac_grant *ret_grant)
{
    struct decision decision = {.request = request};
    struct tt_str ns = request->path.len > 0 ? TT_STR("") : request->ns;
    if (!each_binding(rbac, subject, decide, &decision) &&
        !each_binding(rbac_namespace_get(rbac, ns), subject, decide, &decision)) {
        return false;
    }
    *ret_grant = decision.grant;
    return true;
}

struct visitor {
    const struct tt_rbac *rbac;                                  /* borrowed */
    bool (*found)(void *ctx, const struct tt_rbac_grant *grant); /* returns false to stop */
    void *ctx;
};

/* Reports each part of a role as a grant through `binding`, which may be NULL. Returns false if the
 * callback stopped the iteration. */
static bool visit_parts(const struct visitor *visitor, const struct tt_item *binding,
                        uint32_t index)
{
    const struct rbac_role *roles = visitor->rbac->roles.items;
    const struct rbac_run run = roles[index].parts;
    const uint32_t *parts = (const uint32_t *)visitor->rbac->ids.items + run.at;
    for (uint32_t i = 0; i < run.count; i++) {
        const struct tt_item *part = parts[i] != index ? roles[parts[i]].item : NULL;
        const struct tt_rbac_grant grant = {binding, roles[index].item, part};
        if (!visitor->found(visitor->ctx, &grant)) {
            return false;
        }
    }
    return true;
}

static bool visit_binding(void *ctx, const struct tt_rbac *rbac, const struct rbac_binding *binding)
{
    struct visitor *visitor = ctx;
    uint32_t role;
    visitor->rbac = owner_of(rbac, binding, &role);
    return !visit_parts(visitor, binding->item, role);
}

void tt_rbac_each(const struct tt_rbac *rbac, const struct tt_subject *subject, struct tt_str ns,
                  bool (*found)(void *ctx, const struct tt_rbac_grant *grant), void *ctx)
{
    struct visitor visitor = {rbac, found, ctx};
    if (!each_binding(rbac, subject, visit_binding, &visitor)) {
        /* True only means stopped early. */
        (void)each_binding(rbac_namespace_get(rbac, ns), subject, visit_binding, &visitor);
    }
}

bool tt_rbac_parts(const struct tt_rbac *rbac, struct tt_str role_key,
                   bool (*found)(void *ctx, const struct tt_rbac_grant *grant), void *ctx)
{
    struct tt_object_ref ref;
    if (!tt_key_parse(role_key, &ref)) {
        return false;
    }
    const struct visitor visitor = {ref.ns.len > 0 ? rbac_namespace_get(rbac, ref.ns) : rbac, found,
                                    ctx};
    uint32_t id =
        visitor.rbac != NULL ? rbac_string_find(&visitor.rbac->role_keys, 0, role_key) : 0;
    if (id != 0) {
        (void)visit_parts(&visitor, NULL, id - 1); /* false only means stopped early */
    }
    return id != 0;
}
