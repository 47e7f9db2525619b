/* What a play's user declares: the stack "shop" as plain values, drawn by chance, and its JSON
 * text.
 *
 * Each object carries the text "t", its own or that of a resource before it, where it cannot be
 * changed: another text is another object. Objects m0, m1 … are the stack's, n00, n01 … those of
 * the inner stack m0. What is protected stays listed until it has been protected no more, as
 * admission would have it.
 *
 * Ownership: plain values. Thread: the test's. Errors: assertions of cmocka. */
#ifndef TESTS_UNIT_RECONCILER_INFRASTRUCTURE_STACK_STACK_DESIRED_H
#define TESTS_UNIT_RECONCILER_INFRASTRUCTURE_STACK_STACK_DESIRED_H

#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

enum { PARTS = 5, INNERS = 2, TEXTS = 4, BAD = 3, SPEC_SIZE_MAX = 16 << 10, NAME_SIZE = 32 };
/* A map; a workload that becomes ready some time or, with the text BAD, never; work that ends, with
 * BAD as a failure; a stack of maps. */
enum part_kind { PART_MAP, PART_WEB, PART_JOB, PART_STACK, PART_KINDS };
static const char *const plurals[PART_KINDS] = {"configmaps", "deployments", "jobs", "stacks"};

struct manner {
    bool is_listed;     /* in the spec */
    bool is_made_first; /* its successors are */
    bool is_protected;
    bool is_retained;
    bool may_adopt;
};
struct part {
    struct manner is;
    enum part_kind kind;
    char alias;    /* how its resource's name begins: the object may be listed under another */
    int source;    /* the resource whose text it has; -1: its own */
    int need;      /* the resource that it names in dependsOn; -1: none */
    unsigned text; /* its own */
    struct manner inner[INNERS];
};
struct wish {
    struct part parts[PARTS];
    bool goes_back; /* when it cannot be brought up */
};

/* How much a wish asks for, in percent. */
struct mood {
    unsigned listed, guarded, adopting, texts;
};
static const struct mood any_mood = {80, 15, 50, TEXTS};
static const struct mood good_mood = {80, 0, 100, BAD}; /* nothing stands in its way */

static inline struct manner draw_manner(struct tt_rng *rng, const struct mood *mood,
                                        const struct manner *before)
{
    bool must_stay = before->is_listed && before->is_protected;
    return (struct manner){.is_listed = must_stay || tt_rng_below(rng, 100) < mood->listed,
                           .is_made_first = tt_rng_below(rng, 2) == 0,
                           .is_protected = tt_rng_below(rng, 100) < mood->guarded,
                           .is_retained = tt_rng_below(rng, 100) < mood->guarded,
                           .may_adopt = tt_rng_below(rng, 100) < mood->adopting};
}

static inline bool holds_protected(const struct part *part)
{
    bool is_any = part->is.is_listed && part->is.is_protected;
    for (int j = 0; part->is.is_listed && part->kind == PART_STACK && j < INNERS; j++) {
        is_any |= part->inner[j].is_listed && part->inner[j].is_protected;
    }
    return is_any;
}

static inline int draw_other(struct tt_rng *rng, const struct wish *wish, int below)
{
    int other =
        below > 0 && tt_rng_below(rng, 2) == 0 ? (int)tt_rng_below(rng, (uint64_t)below) : -1;
    return other >= 0 && wish->parts[other].is.is_listed ? other : -1;
}

static inline void draw_wish(struct tt_rng *rng, const struct mood *mood, struct wish *wish)
{
    const struct wish before = *wish;
    wish->goes_back = tt_rng_below(rng, 3) > 0;
    for (int i = 0; i < PARTS; i++) {
        const struct part *old = &before.parts[i];
        struct part *part = &wish->parts[i];
        bool must_stay = holds_protected(old);
        part->is = draw_manner(rng, mood, &old->is);
        part->is.is_listed |= must_stay;
        part->kind = must_stay ? old->kind : (enum part_kind)tt_rng_below(rng, PART_KINDS);
        part->alias = must_stay ? old->alias : "ab"[tt_rng_below(rng, 8) == 0];
        part->source = draw_other(rng, wish, i);
        part->need = draw_other(rng, wish, i);
        part->text = (unsigned)tt_rng_below(rng, mood->texts);
        for (int j = 0; j < INNERS; j++) {
            static const struct manner none;
            bool was_there = old->is.is_listed && old->kind == PART_STACK;
            part->inner[j] = draw_manner(rng, mood, was_there ? &old->inner[j] : &none);
        }
    }
}

static inline unsigned text_of(const struct wish *wish, int part)
{
    while (wish->parts[part].source >= 0) {
        part = wish->parts[part].source;
    }
    return wish->parts[part].text;
}

/* What the wish says of an object, by kind and name ("m1", or its successor "m1-2"); NULL: nothing.
 */
static inline const struct manner *manner_of(const struct wish *wish, struct tt_str plural,
                                             struct tt_str name)
{
    const struct part *part = &wish->parts[name.ptr[1] - '0'];
    const struct manner *is = name.ptr[0] == 'm' ? &part->is : &part->inner[name.ptr[2] - '0'];
    bool is_kind = name.ptr[0] == 'm'
                       ? tt_str_eq_c(plural, plurals[part->kind])
                       : part->kind == PART_STACK && tt_str_eq_c(plural, plurals[PART_MAP]);
    return part->is.is_listed && is_kind && is->is_listed ? is : NULL;
}

/* ---- as JSON ---- */

static inline void write_manner(struct tt_buf *to, const struct manner *is)
{
    tt_buf_printf(to, "%s%s%s%s", is->is_made_first ? "\"replacementPolicy\":\"CreateFirst\"," : "",
                  is->is_protected ? "\"protect\":true," : "",
                  is->is_retained ? "\"deletionPolicy\":\"Retain\"," : "",
                  is->may_adopt ? "\"adopt\":true," : "");
}

static inline void write_map(struct tt_buf *to, const char *name, const char *text)
{
    tt_buf_printf(to,
                  "\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"immutable\":true,"
                  "\"metadata\":{\"name\":\"%s\",\"annotations\":{\"t\":\"%s\"}},"
                  "\"data\":{\"t\":\"%s\"}}}",
                  name, text, text);
}

#define POD "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]"

static inline void write_inner(struct tt_buf *to, const struct wish *wish, int i, const char *text)
{
    const struct part *part = &wish->parts[i];
    bool is_first = true;
    tt_buf_printf(to,
                  "\"object\":{\"apiVersion\":\"" STACK "\",\"kind\":\"Stack\",\"metadata\":{"
                  "\"name\":\"m%d\",\"annotations\":{\"t\":\"%s\"}},\"spec\":{\"parameters\":{"
                  "\"t\":\"%s\"},\"failurePolicy\":\"%s\",\"progressDeadlineSeconds\":20,"
                  "\"resources\":[",
                  i, text, text, wish->goes_back ? "Rollback" : "Keep");
    for (int j = 0; j < INNERS; j++) {
        char name[NAME_SIZE];
        (void)snprintf(name, sizeof name, "n%d%d", i, j);
        if (part->inner[j].is_listed) {
            tt_buf_printf(to, "%s{\"name\":\"%s\",", is_first ? "" : ",", name);
            write_manner(to, &part->inner[j]);
            write_map(to, name, "${parameters.t}");
            is_first = false;
        }
    }
    tt_buf_c(to, "]}}}");
}

static inline void write_part(struct tt_buf *to, const struct wish *wish, int i)
{
    const struct part *part = &wish->parts[i];
    char name[NAME_SIZE], text[64];
    (void)snprintf(name, sizeof name, "m%d", i);
    (void)snprintf(text, sizeof text, "%u", part->text);
    if (part->source >= 0) {
        (void)snprintf(text, sizeof text, "${%c%d.metadata.annotations.t}",
                       wish->parts[part->source].alias, part->source);
    }
    tt_buf_printf(to, "{\"name\":\"%c%d\",", part->alias, i);
    if (part->need >= 0) {
        tt_buf_printf(to, "\"dependsOn\":[\"%c%d\"],", wish->parts[part->need].alias, part->need);
    }
    write_manner(to, &part->is);
    if (part->kind == PART_MAP) {
        write_map(to, name, text);
    } else if (part->kind == PART_STACK) {
        write_inner(to, wish, i, text);
    } else if (part->kind == PART_WEB) {
        tt_buf_printf(
            to,
            "\"object\":{\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\",\"metadata\":{"
            "\"name\":\"%s\",\"annotations\":{\"t\":\"%s\"}},\"spec\":{\"selector\":{"
            "\"matchLabels\":{\"t\":\"%s\"}},\"template\":{\"metadata\":{\"labels\":{"
            "\"t\":\"%s\"}}," POD "}}}}}",
            name, text, text, text);
    } else {
        tt_buf_printf(to,
                      "\"object\":{\"apiVersion\":\"batch/v1\",\"kind\":\"Job\",\"metadata\":{"
                      "\"name\":\"%s\",\"annotations\":{\"t\":\"%s\"}},\"spec\":{\"template\":{"
                      "\"metadata\":{\"annotations\":{\"t\":\"%s\"}}," POD
                      ",\"restartPolicy\":\"Never\"}}}}}",
                      name, text, text);
    }
}

static inline void write_wish(struct tt_buf *to, const struct wish *wish)
{
    bool is_first = true;
    tt_buf_printf(to,
                  "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"failurePolicy\":\"%s\","
                  "\"progressDeadlineSeconds\":30,\"driftLimit\":2,\"resources\":[",
                  wish->goes_back ? "Rollback" : "Keep");
    for (int i = 0; i < PARTS; i++) {
        if (wish->parts[i].is.is_listed) {
            tt_buf_c(to, is_first ? "" : ",");
            write_part(to, wish, i);
            is_first = false;
        }
    }
    tt_buf_c(to, "]}}");
    assert_true(tt_buf_ok(to));
}

/* ---- small things that are about all of it ---- */

/* Whether the wish is about the object that a row of that name is about, also while another object
 * has its place: "m1-2" is what a1 calls it, b1 means "m1". row: "" if there is none. */
static inline bool is_meant(const struct wish *wish, const char *name, struct tt_str row,
                            bool is_replaced)
{
    if (row.len == 0 || name[0] != 'm') {
        return !is_replaced;
    }
    bool is_alias = row.ptr[0] == wish->parts[name[1] - '0'].alias;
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
