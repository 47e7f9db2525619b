/* Internals of the RBAC index: interned strings, flat arrays and two hash tables. rbac_build.c
 * builds it and rbac.c reads it.
 *
 *   strings   text → ID, with one ID space per use
 *   spans     subject → bindings
 *   chains    (role, resource) → the role's rules that name the resource
 *
 * The cluster's index holds ClusterRoles and ClusterRoleBindings. Each namespace has an index of
 * the same type, which the first query for that namespace builds (ADR 0393).
 *
 * Its size is linear in the size of the rows, because rules are not expanded.
 *
 * Ownership: struct tt_rbac owns everything.
 * Thread: the builder's during construction, then any.
 * Errors: none. */
#ifndef API_AUTH_RBAC_INDEX_H
#define API_AUTH_RBAC_INDEX_H

#include <stdatomic.h>

#include "api/auth/rbac.h"

enum rbac_space {
    RBAC_VERB,
    RBAC_API_GROUP,
    RBAC_RESOURCE, /* "pods", "pods/log", "*" followed by "/scale", "*" */
    RBAC_NAME,
    RBAC_NAMESPACE,
    RBAC_USER, /* a ServiceAccount is the user system:serviceaccount:NS:NAME */
    RBAC_GROUP,
    RBAC_SPACE_COUNT
};
/* An interned string. ID 0 is never assigned and means "occurs in no rule". */
struct rbac_string {
    struct tt_str text; /* in the arena */
    uint64_t hash;      /* of text and space */
    uint32_t id;        /* starts at 1 in each space; 0 for an empty slot */
    enum rbac_space space;
};
struct rbac_strings {
    struct rbac_string *slots; /* owned; open addressing, power-of-two size */
    size_t slot_count;
    size_t count;                       /* slots in use */
    uint32_t last_id[RBAC_SPACE_COUNT]; /* last ID assigned in each space */
};
/* An entry of a hash table with 64-bit keys. The key is never 0. */
struct rbac_pair {
    uint64_t key;   /* two IDs; see rbac_key */
    uint32_t value; /* an index; 0 in a new entry */
    uint32_t count; /* used by spans only */
};
struct rbac_pairs {
    struct rbac_pair *slots; /* owned; open addressing, power-of-two size */
    size_t slot_count;
    size_t count; /* slots in use */
};
static inline uint64_t rbac_key(uint32_t high, uint32_t low)
{
    return (uint64_t)high << 32 | low;
}

/* A range of tt_rbac.ids. */
struct rbac_run {
    uint32_t at, count;
};
#define RBAC_VERB_ANY     (UINT64_C(1) << 63)
#define RBAC_VERB_BIT_MAX 63 /* verb IDs up to this have a bit; others are listed */
struct rbac_rule {
    uint64_t verbs;         /* bit (ID - 1) per verb, plus RBAC_VERB_ANY */
    struct rbac_run rare;   /* verbs without a bit */
    struct rbac_run groups; /* API groups, sorted; without "*" */
    struct rbac_run names;  /* sorted; empty matches any name */
    bool any_group;         /* the groups include "*" */
    bool names_empty;       /* the names include "": matches unnamed requests */
};
/* One resource of one rule, as a node in the chain for a (role, resource). */
struct rbac_link {
    uint32_t rule; /* index in rules */
    uint32_t next; /* index in links; 0 ends the chain */
};
struct rbac_url {
    struct tt_str path; /* may end with '*' */
    uint32_t rule;      /* rule that supplies the verbs */
};
struct rbac_role {
    const struct tt_item *item; /* retained by the cluster's index */
    struct rbac_run parts;      /* constituent roles; itself if not aggregated */
    uint32_t url_at, url_count; /* range in urls */
};
struct rbac_binding {
    uint64_t key;               /* see rbac_subject_id */
    const struct tt_item *item; /* retained by the cluster's index */
    uint32_t role;              /* index in the cluster's roles, followed by the namespace's */
};
struct rbac_namespace {
    struct rbac_run roles, bindings; /* ranges of the cluster's tt_rbac.held */
    _Atomic(struct tt_rbac *) index; /* owned; NULL until it is needed */
};
/* A bit filter over bound subjects. A clear bit rules out a binding with one
 * access to a small array, which ends almost all lookups. */
struct rbac_marks {
    uint64_t *words;   /* owned */
    size_t word_count; /* a power of two */
};
/* A growable array whose elements are addressed by index. */
struct rbac_array {
    void *items;            /* owned */
    size_t count, capacity; /* in elements */
    size_t element_size;    /* bytes */
};

struct tt_rbac {
    atomic_uint refs;              /* freed at 0 */
    uint64_t revision;             /* of the source version */
    struct tt_arena *arena;        /* owned; holds the strings */
    struct rbac_strings strings;   /* every text that a rule or subject names */
    struct rbac_pairs spans;       /* subject → first binding, count */
    struct rbac_marks marks;       /* filter over the keys of spans */
    uint32_t every_resource;       /* ID of "*"; 0 if it occurs in no rule */
    struct rbac_pairs chains;      /* (role + 1, resource) → first link */
    struct rbac_strings role_keys; /* maps a key to its index in roles + 1, in space 0 */
    const struct tt_rbac *cluster; /* borrowed; NULL in the cluster's index */
    /* Held retains all rows. Namespaces are ordered by their ID in strings. */
    struct rbac_array ids, rules, links, urls, roles, bindings, held, namespaces;
};

/* Returns a subject ID that is odd for groups and even for users, so that they never collide. */
static inline uint32_t rbac_subject_id(uint32_t id, bool is_group)
{
    return id * 2 + (is_group ? 1 : 0);
}
/* Returns the ID under which `text` is interned in `space`, or 0 if no rule or binding has it. */
uint32_t rbac_string_find(const struct rbac_strings *strings, enum rbac_space space,
                          struct tt_str text);
/* Returns the hash table entry with this key, or NULL if there is none. */
const struct rbac_pair *rbac_pair_find(const struct rbac_pairs *pairs, uint64_t key);
uint64_t rbac_hash(enum rbac_space space, struct tt_str text);
uint64_t rbac_mix(uint64_t key);
/* Returns the index of a namespace, borrowed from `cluster`, or NULL if it has no rows. Builds the
 * index on first use. */
const struct tt_rbac *rbac_namespace_get(const struct tt_rbac *cluster, struct tt_str ns);
/* Returns the word of the bit filter that holds the bit for `mark`, the rbac_hash of a user or
 * group name. The bit's position in the word is `mark & 63`. */
static inline uint64_t *rbac_mark_word(const struct rbac_marks *marks, uint64_t mark)
{
    return &marks->words[(mark >> 6) & (marks->word_count - 1)];
}

#endif
