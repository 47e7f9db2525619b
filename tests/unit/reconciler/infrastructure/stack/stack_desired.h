/* Models the desired state in a randomized scenario: the Stack "shop" as randomly generated plain
 * values.
 *
 * Each object carries a text "t" in an immutable field, either its own or that of an earlier
 * resource, so changing the text replaces the object. Objects m0, m1, ... belong to the Stack; n00,
 * n01, ... belong to the nested Stack m0. A protected resource stays listed until its protection is
 * removed, as admission requires.
 *
 * Ownership: plain values.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RECONCILER_INFRASTRUCTURE_STACK_STACK_DESIRED_H
#define TESTS_UNIT_RECONCILER_INFRASTRUCTURE_STACK_STACK_DESIRED_H

#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

enum { RESOURCES = 5, INNERS = 2, TEXTS = 4, BAD = 3, SPEC_SIZE_MAX = 16 << 10, NAME_SIZE = 32 };
/* The kinds of resources: a ConfigMap; a Deployment that eventually becomes ready, or never if its
 * text is BAD; a Job that finishes, and fails if its text is BAD; a nested Stack of ConfigMaps. */
enum resource_kind { KIND_MAP, KIND_WEB, KIND_JOB, KIND_STACK, KIND_COUNT };
static const char *const plurals[KIND_COUNT] = {"configmaps", "deployments", "jobs", "stacks"};

struct lifecycle {
    bool is_listed;     /* in the spec */
    bool creates_first; /* replacementPolicy: CreateFirst */
    bool is_protected;
    bool is_retained;
    bool may_adopt;
};
struct desired_resource {
    struct lifecycle lifecycle;
    enum resource_kind kind;
    /* First letter of the resource name. The same object may be listed under another name. */
    char alias;
    int source;     /* resource whose text it uses; -1: its own */
    int dependency; /* resource in dependsOn; -1: none */
    unsigned text;  /* its own text */
    struct lifecycle inner[INNERS];
};
struct desired_stack {
    struct desired_resource resources[RESOURCES];
    bool rolls_back; /* failurePolicy is rollback */
};

/* Probabilities, in percent, for generating a desired state, and the number of texts to choose
 * from. */
struct profile {
    unsigned listed, guarded, adopting, texts;
};
static const struct profile any_profile = {80, 15, 50, TEXTS};
static const struct profile good_profile = {80, 0, 100, BAD}; /* always able to become ready */

static inline struct lifecycle draw_lifecycle(struct tt_rng *rng, const struct profile *profile,
                                              const struct lifecycle *before)
{
    bool must_keep = before->is_listed && before->is_protected;
    return (struct lifecycle){.is_listed = must_keep || tt_rng_below(rng, 100) < profile->listed,
                              .creates_first = tt_rng_below(rng, 2) == 0,
                              .is_protected = tt_rng_below(rng, 100) < profile->guarded,
                              .is_retained = tt_rng_below(rng, 100) < profile->guarded,
                              .may_adopt = tt_rng_below(rng, 100) < profile->adopting};
}

static inline bool holds_protected(const struct desired_resource *resource)
{
    bool is_any = resource->lifecycle.is_listed && resource->lifecycle.is_protected;
    for (int j = 0; resource->lifecycle.is_listed && resource->kind == KIND_STACK && j < INNERS;
         j++) {
        is_any |= resource->inner[j].is_listed && resource->inner[j].is_protected;
    }
    return is_any;
}

static inline int draw_other(struct tt_rng *rng, const struct desired_stack *desired, int below)
{
    int other =
        below > 0 && tt_rng_below(rng, 2) == 0 ? (int)tt_rng_below(rng, (uint64_t)below) : -1;
    return other >= 0 && desired->resources[other].lifecycle.is_listed ? other : -1;
}

static inline void draw_desired(struct tt_rng *rng, const struct profile *profile,
                                struct desired_stack *desired)
{
    const struct desired_stack before = *desired;
    desired->rolls_back = tt_rng_below(rng, 3) > 0;
    for (int i = 0; i < RESOURCES; i++) {
        const struct desired_resource *old = &before.resources[i];
        struct desired_resource *resource = &desired->resources[i];
        bool must_keep = holds_protected(old);
        resource->lifecycle = draw_lifecycle(rng, profile, &old->lifecycle);
        resource->lifecycle.is_listed |= must_keep;
        resource->kind = must_keep ? old->kind : (enum resource_kind)tt_rng_below(rng, KIND_COUNT);
        resource->alias = must_keep ? old->alias : "ab"[tt_rng_below(rng, 8) == 0];
        resource->source = draw_other(rng, desired, i);
        resource->dependency = draw_other(rng, desired, i);
        resource->text = (unsigned)tt_rng_below(rng, profile->texts);
        for (int j = 0; j < INNERS; j++) {
            static const struct lifecycle none;
            bool existed = old->lifecycle.is_listed && old->kind == KIND_STACK;
            resource->inner[j] = draw_lifecycle(rng, profile, existed ? &old->inner[j] : &none);
        }
    }
}

static inline unsigned text_of(const struct desired_stack *desired, int resource)
{
    while (desired->resources[resource].source >= 0) {
        resource = desired->resources[resource].source;
    }
    return desired->resources[resource].text;
}

/* Returns the lifecycle settings of an object, given its resource and name ("m1", or its
 * replacement "m1-2"). Returns NULL if the desired state does not list it. */
static inline const struct lifecycle *lifecycle_of(const struct desired_stack *desired,
                                                   struct tt_str plural, struct tt_str name)
{
    const struct desired_resource *resource = &desired->resources[name.ptr[1] - '0'];
    const struct lifecycle *lifecycle =
        name.ptr[0] == 'm' ? &resource->lifecycle : &resource->inner[name.ptr[2] - '0'];
    bool is_kind = name.ptr[0] == 'm'
                       ? tt_str_eq_c(plural, plurals[resource->kind])
                       : resource->kind == KIND_STACK && tt_str_eq_c(plural, plurals[KIND_MAP]);
    return resource->lifecycle.is_listed && is_kind && lifecycle->is_listed ? lifecycle : NULL;
}

/* ---- helpers ---- */

/* Reports whether the desired state refers to the object of the inventory row named `row` ("" if
 * there is none), even while the object is being replaced. For example, resource a1 may refer to
 * "m1-2" while b1 refers to "m1". */
static inline bool refers_to(const struct desired_stack *desired, const char *name,
                             struct tt_str row, bool is_replaced)
{
    if (row.len == 0 || name[0] != 'm') {
        return !is_replaced;
    }
    bool is_alias = row.ptr[0] == desired->resources[name[1] - '0'].alias;
    return is_replaced ? is_alias && tt_str_find(row, '@') < 0
                       : is_alias || strchr(name, '-') == NULL;
}

static inline void copy_text(char *to, size_t size, struct tt_str from)
{
    (void)snprintf(to, size, "%.*s", (int)from.len, from.len > 0 ? from.ptr : "");
}

static inline yyjson_val *root_of(struct tt_arena *arena, const struct tt_item *item)
{
    yyjson_doc *doc = NULL;
    if (item != NULL) {
        assert_int_equal(tt_json_read(arena, item->value.bytes, &doc, NULL), 0);
    }
    return doc != NULL ? yyjson_doc_get_root(doc) : NULL;
}

#endif
