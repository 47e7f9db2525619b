/* Either side may be created first: a new selector count is matched against the cohorts of its
 * namespaces, and a new cohort against the counts of its namespace. The pods of a linked cohort are
 * counted. */
#include "reconciler/containers/scheduler/selector_counts.h"

#include "base/intmath.h"
#include "base/map.h"
#include "model/object/selector.h"

enum {
    COHORTS_MAX = 1 << 22, /* at most one per pod */
    COUNTERS_MAX = 1 << 15,
    COUNTERS_PER_NS = COUNTERS_MAX / 8, /* per namespace */
    LINKS_PER_NS = 1 << 20,             /* 8 MiB of matchers */
    TEXT_SIZE_PER_COST = 512,
    SCRATCH_SIZE_MAX = 16 << 20,
};

struct selector_scope {
    yyjson_val *in;                     /* namespace names */
    const struct tt_label_selector *by; /* namespace selector; NULL: none */
    const struct tt_label_selector *of; /* pod selector */
};
struct ns_counts {
    struct selector_counts *counts; /* borrowed */
    struct tt_str name;             /* borrowed from the map */
    struct tt_arena *arena;         /* owned; holds `labels`; NULL: no such Namespace */
    yyjson_val *labels;             /* NULL: none */
    struct tt_list cohorts;         /* struct cohort by link */
    struct counter_list counters;   /* those whose only_ns it is */
    size_t quota_used;              /* cost of the selector counts charged to it */
    size_t link_count;              /* matches between its cohorts and `counters` */
};
struct selector_counts {
    struct tt_map *spaces;    /* owned; name to struct ns_counts */
    struct tt_map *cohorts;   /* owned; namespace, '\n', labels to struct cohort */
    struct tt_map *counters;  /* owned; text to struct selector_count */
    struct counter_list wide; /* those without only_ns */
    size_t quota_used;        /* cost of all selector counts */
    struct tt_buf key;        /* scratch */
    struct tt_arena *scratch; /* owned; reset after each use */
};

static void add(struct counter_list *list, struct selector_count *counter)
{
    list->items = tt_xrealloc(list->items, (list->count + 1) * sizeof(struct selector_count *));
    list->items[list->count++] = counter;
}

static bool drop(struct counter_list *list, const struct selector_count *counter)
{
    for (size_t i = 0; i < list->count; i++) {
        if (list->items[i] == counter) {
            list->items[i] = list->items[--list->count];
            return true;
        }
    }
    return false;
}

static void free_space(void *value)
{
    struct ns_counts *space = value;
    tt_arena_free(space->arena);
    tt_free(space->counters.items);
    tt_free(space);
}

static void free_cohort(void *value)
{
    struct cohort *cohort = value;
    tt_free(cohort->matchers.items);
    tt_free(cohort);
}

static void free_counter(void *value)
{
    struct selector_count *counter = value;
    tt_arena_free(counter->arena);
    tt_free(counter->slots);
    tt_free(counter);
}

struct selector_counts *selector_counts_new(void)
{
    struct selector_counts *counts = TT_NEW(struct selector_counts);
    counts->spaces = tt_map_new(COHORTS_MAX, free_space);
    counts->cohorts = tt_map_new(COHORTS_MAX, free_cohort);
    counts->counters = tt_map_new(COUNTERS_MAX, free_counter);
    counts->scratch = tt_arena_new(4 << 10, SCRATCH_SIZE_MAX);
    tt_buf_init(&counts->key, TT_JSON_SIZE_MAX);
    return counts;
}

void selector_counts_free(struct selector_counts *counts)
{
    if (counts != NULL) {
        TT_ASSERT(tt_map_count(counts->cohorts) == 0);
        tt_map_free(counts->counters);
        tt_map_free(counts->cohorts);
        tt_map_free(counts->spaces);
        tt_free(counts->wide.items);
        tt_buf_fini(&counts->key);
        tt_arena_free(counts->scratch);
        tt_free(counts);
    }
}

/* ---- namespaces ---- */

static struct ns_counts *space_of(struct selector_counts *counts, struct tt_str name)
{
    struct ns_counts *space = tt_map_get(counts->spaces, name);
    if (space == NULL) {
        space = TT_NEW(struct ns_counts);
        space->counts = counts;
        tt_list_init(&space->cohorts);
        int r = tt_map_set(counts->spaces, name, space, NULL);
        TT_ASSERT(r == TT_OK); /* memory runs out before the limit */
        space->name = tt_map_key(counts->spaces, name);
    }
    return space;
}

static void drop_unused(struct ns_counts *space)
{
    if (space->arena == NULL && tt_list_empty(&space->cohorts) && space->counters.count == 0 &&
        space->quota_used == 0) {
        (void)tt_map_remove(space->counts->spaces, space->name); /* always present */
    }
}

/* ---- counting ---- */

static void count(struct selector_count *counter, const struct counted_pod *counted, int32_t sign)
{
    if (counted->slot >= counter->slot_count) {
        size_t capacity = tt_size_max((size_t)counted->slot + 1, 2 * counter->slot_count);
        counter->slots = tt_xrealloc(counter->slots, capacity * sizeof *counter->slots);
        memset(counter->slots + counter->slot_count, 0,
               (capacity - counter->slot_count) * sizeof *counter->slots);
        counter->slot_count = capacity;
    }
    counter->slots[counted->slot].pods += sign;
    counter->slots[counted->slot].deleting += counted->is_deleting ? sign : 0;
    counter->changes++;
}

/* Adds or subtracts a pod in every count that includes it: those that match it and those of its own
 * anti-affinity terms. */
static void count_all(const struct counted_pod *counted, int32_t sign)
{
    const struct counter_list *matchers = &counted->cohort->matchers, *holds = &counted->holds;
    if (counted->slot == NO_SLOT) {
        return;
    }
    for (size_t i = 0; i < matchers->count; i++) {
        if (matchers->items[i]->topology_key.len == 0) {
            count(matchers->items[i], counted, sign);
        }
    }
    for (size_t i = 0; i < holds->count; i++) {
        if (holds->items[i]->topology_key.len > 0) {
            count(holds->items[i], counted, sign);
        }
    }
}

static void count_cohort(struct selector_count *counter, const struct cohort *cohort, int32_t sign)
{
    const struct tt_list *at = cohort->pods.next;
    for (; counter->topology_key.len == 0 && at != &cohort->pods; at = at->next) {
        const struct counted_pod *counted = TT_CONTAINER_OF(at, struct counted_pod, link);
        if (counted->slot != NO_SLOT) {
            count(counter, counted, sign);
        }
    }
}

static void link(struct selector_count *counter, struct cohort *cohort)
{
    if (counter->only_ns != NULL && cohort->space->link_count >= LINKS_PER_NS) {
        counter->is_incomplete = true;
        return;
    }
    cohort->space->link_count += counter->only_ns != NULL;
    add(&cohort->matchers, counter);
    cohort->anti_affinity_count += counter->topology_key.len > 0;
    count_cohort(counter, cohort, 1);
}

static void unlink(struct selector_count *counter, struct cohort *cohort)
{
    if (drop(&cohort->matchers, counter)) {
        cohort->space->link_count -= counter->only_ns != NULL;
        cohort->anti_affinity_count -= counter->topology_key.len > 0;
        count_cohort(counter, cohort, -1);
    }
}

static bool has_name(yyjson_val *names, struct tt_str name)
{
    size_t i, n;
    yyjson_val *value;
    yyjson_arr_foreach(names, i, n, value)
    {
        if (tt_str_eq(tt_json_str_of(value), name)) {
            return true;
        }
    }
    return false;
}

static bool matches(const struct selector_count *counter, const struct ns_counts *space,
                    yyjson_val *labels)
{
    bool all = counter->scope_count > 0;
    for (size_t i = 0; all && i < counter->scope_count; i++) {
        const struct selector_scope *scope = &counter->scopes[i];
        bool matches_ns = has_name(scope->in, space->name) ||
                          (scope->by != NULL && tt_label_selector_imatch(scope->by, space->labels));
        all = matches_ns && tt_label_selector_imatch(scope->of, labels);
    }
    return all;
}

/* Parses a cohort's labels. The result is valid until the scratch arena is reset. */
static yyjson_val *read_labels(const struct cohort *cohort)
{
    yyjson_doc *doc;
    return cohort->labels.len > 0 &&
                   tt_json_read(cohort->space->counts->scratch, cohort->labels, &doc, NULL) == TT_OK
               ? yyjson_doc_get_root(doc)
               : NULL;
}

static void link_if_matching(struct selector_count *counter, struct cohort *cohort)
{
    if (matches(counter, cohort->space, read_labels(cohort))) {
        link(counter, cohort);
    }
    tt_arena_reset(cohort->space->counts->scratch);
}

static void each_in(struct selector_count *counter, const struct ns_counts *space,
                    void (*act)(struct selector_count *selector_count, struct cohort *cohort))
{
    for (struct tt_list *at = space->cohorts.next; at != &space->cohorts; at = at->next) {
        act(counter, TT_CONTAINER_OF(at, struct cohort, link));
    }
}

/* Calls `act` for every cohort that the count may match. */
static void each_cohort(const struct selector_counts *counts, struct selector_count *counter,
                        void (*act)(struct selector_count *selector_count, struct cohort *cohort))
{
    struct tt_str name;
    void *space;
    if (counter->only_ns != NULL) {
        each_in(counter, counter->only_ns, act);
        return;
    }
    for (size_t i = 0; tt_map_next(counts->spaces, &i, &name, &space);) {
        each_in(counter, space, act);
    }
}

static void find_matchers(struct cohort *cohort, yyjson_val *labels)
{
    const struct counter_list *lists[] = {&cohort->space->counters, &cohort->space->counts->wide};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        for (size_t k = 0; k < lists[i]->count; k++) {
            if (matches(lists[i]->items[k], cohort->space, labels)) {
                link(lists[i]->items[k], cohort);
            }
        }
    }
}

bool selector_counts_update_namespace(struct selector_counts *counts, struct tt_str name,
                                      yyjson_val *root)
{
    struct ns_counts *space = space_of(counts, name);
    yyjson_val *labels = tt_json_get(root, "metadata.labels");
    struct tt_arena *old = space->arena;
    bool is_same = old != NULL && root != NULL &&
                   (labels == space->labels || tt_json_iequal(labels, space->labels));
    if (is_same) {
        return false;
    }
    space->arena = root != NULL ? tt_arena_new(512, SCRATCH_SIZE_MAX) : NULL;
    space->labels = NULL;
    if (labels != NULL) {
        yyjson_doc *doc;
        tt_buf_reset(&counts->key);
        tt_json_write(&counts->key, labels);
        space->labels = tt_json_read(space->arena, tt_buf_view(&counts->key), &doc, NULL) == TT_OK
                            ? yyjson_doc_get_root(doc)
                            : NULL;
    }
    tt_arena_free(old);
    for (struct tt_list *at = space->cohorts.next; at != &space->cohorts; at = at->next) {
        struct cohort *cohort = TT_CONTAINER_OF(at, struct cohort, link);
        while (cohort->matchers.count > 0) {
            unlink(cohort->matchers.items[0], cohort);
        }
        find_matchers(cohort, read_labels(cohort));
        tt_arena_reset(counts->scratch);
    }
    bool matters = counts->wide.count > 0 && space->cohorts.next != &space->cohorts;
    drop_unused(space);
    return matters;
}

/* ---- pods ---- */

static struct cohort *cohort_of(struct selector_counts *counts, const struct tt_view *pod)
{
    yyjson_val *labels = tt_json_get(pod->root, "metadata.labels");
    tt_buf_reset(&counts->key);
    tt_buf_str(&counts->key, pod->ref.ns);
    tt_buf_char(&counts->key, '\n');
    if (labels != NULL) {
        tt_json_write(&counts->key, labels);
    }
    struct tt_str key = tt_buf_view(&counts->key);
    struct cohort *cohort = tt_map_get(counts->cohorts, key);
    if (cohort == NULL) {
        cohort = TT_NEW(struct cohort);
        int r = tt_map_set(counts->cohorts, key, cohort, NULL);
        TT_ASSERT(r == TT_OK); /* there are never more cohorts than pods */
        cohort->key = tt_map_key(counts->cohorts, key);
        cohort->labels = tt_str_skip(cohort->key, pod->ref.ns.len + 1);
        cohort->space = space_of(counts, pod->ref.ns);
        tt_list_init(&cohort->pods);
        tt_list_push_back(&cohort->space->cohorts, &cohort->link);
        find_matchers(cohort, labels);
    }
    return cohort;
}

void counted_pod_add(struct counted_pod *counted, struct selector_counts *counts,
                     const struct tt_view *pod)
{
    TT_ASSERT(counted->cohort == NULL);
    counted->cohort = cohort_of(counts, pod);
    counted->slot = NO_SLOT;
    counted->is_deleting = tt_view_is_deleting(pod);
    tt_list_push_back(&counted->cohort->pods, &counted->link);
}

void counted_pod_move(struct counted_pod *counted, uint32_t slot)
{
    count_all(counted, -1);
    counted->slot = slot;
    count_all(counted, 1);
}

void counted_pod_set_deleting(struct counted_pod *counted, bool is_deleting)
{
    if (counted->is_deleting != is_deleting) {
        count_all(counted, -1);
        counted->is_deleting = is_deleting;
        count_all(counted, 1);
    }
}

static void release_counter(struct selector_counts *counts, struct selector_count *counter)
{
    struct ns_counts *only_ns = counter->only_ns, *quota_ns = counter->quota_ns;
    if (--counter->uses > 0) {
        return;
    }
    size_t cost = selector_count_cost(counter->text);
    each_cohort(counts, counter, unlink);
    (void)drop(only_ns != NULL ? &only_ns->counters : &counts->wide, counter); /* always present */
    (void)tt_map_remove(counts->counters, counter->text);                      /* always present */
    if (only_ns != NULL && only_ns != quota_ns) {
        drop_unused(only_ns);
    }
    quota_ns->quota_used -= cost;
    counts->quota_used -= cost;
    drop_unused(quota_ns);
}

void counted_pod_remove(struct counted_pod *counted)
{
    struct cohort *cohort = counted->cohort;
    if (cohort == NULL) {
        return;
    }
    struct ns_counts *space = cohort->space;
    counted_pod_move(counted, NO_SLOT);
    tt_list_remove(&counted->link);
    counted->cohort = NULL;
    if (tt_list_empty(&cohort->pods)) {
        while (cohort->matchers.count > 0) {
            unlink(cohort->matchers.items[0], cohort);
        }
        tt_list_remove(&cohort->link);
        (void)tt_map_remove(space->counts->cohorts, cohort->key); /* always present */
    }
    struct selector_counts *counts = space->counts;
    drop_unused(space);
    for (size_t i = 0; i < counted->holds.count; i++) {
        release_counter(counts, counted->holds.items[i]);
    }
    tt_free(counted->holds.items);
    counted->holds = (struct counter_list){.count = 0};
}

/* ---- selector counts ---- */

static const struct tt_label_selector *read_selector(struct tt_arena *arena, yyjson_val *value)
{
    const struct tt_label_selector *selector;
    return tt_label_selector_ifrom(arena, value, &selector, NULL) == TT_OK ? selector : NULL;
}

/* Parses the count's text into scopes. Invalid text matches no pod. */
static void read_scopes(struct selector_count *counter, struct selector_counts *counts)
{
    yyjson_doc *doc;
    yyjson_val *scope;
    size_t i, n;
    if (tt_json_read(counter->arena, counter->text, &doc, NULL) != TT_OK) {
        return;
    }
    yyjson_val *root = yyjson_doc_get_root(doc), *all = yyjson_obj_get(root, "all");
    counter->topology_key = tt_json_get_str(root, "key");
    counter->scopes =
        tt_arena_alloc(counter->arena, yyjson_arr_size(all) * sizeof *counter->scopes);
    yyjson_arr_foreach(all, i, n, scope)
    {
        yyjson_val *in = yyjson_obj_get(scope, "in"), *by = yyjson_obj_get(scope, "by");
        const struct selector_scope read = {
            .in = in,
            .by = yyjson_is_null(by) ? NULL : read_selector(counter->arena, by),
            .of = read_selector(counter->arena, yyjson_obj_get(scope, "of"))};
        if (counter->only_ns == NULL && read.by == NULL && yyjson_arr_size(in) == 1) {
            counter->only_ns = space_of(counts, tt_json_str_of(yyjson_arr_get_first(in)));
        }
        if (counter->scopes == NULL || read.of == NULL) {
            counter->scope_count = 0;
            return;
        }
        counter->scopes[counter->scope_count++] = read;
    }
}

size_t selector_count_cost(struct tt_str text)
{
    return 1 + text.len / TEXT_SIZE_PER_COST;
}

size_t counted_pod_quota_left(const struct counted_pod *counted)
{
    const struct ns_counts *quota_ns = counted->cohort->space;
    size_t all = COUNTERS_MAX - quota_ns->counts->quota_used;
    size_t share = COUNTERS_PER_NS - quota_ns->quota_used;
    return all < share ? all : share;
}

/* Returns the selector count for `text`, creating it if necessary. Returns NULL at the limit. */
static struct selector_count *counter_of(const struct counted_pod *counted, struct tt_str text)
{
    struct ns_counts *quota_ns = counted->cohort->space;
    struct selector_counts *counts = quota_ns->counts;
    struct selector_count *counter = tt_map_get(counts->counters, text);
    size_t cost = selector_count_cost(text);
    if (counter != NULL || counted_pod_quota_left(counted) < cost) {
        return counter;
    }
    counter = TT_NEW(struct selector_count);
    int r = tt_map_set(counts->counters, text, counter, NULL);
    TT_ASSERT(r == TT_OK); /* the quota was checked above */
    counter->quota_ns = quota_ns;
    quota_ns->quota_used += cost;
    counts->quota_used += cost;
    counter->text = tt_map_key(counts->counters, text);
    counter->arena = tt_arena_new(1 << 10, SCRATCH_SIZE_MAX);
    read_scopes(counter, counts);
    add(counter->only_ns != NULL ? &counter->only_ns->counters : &counts->wide, counter);
    each_cohort(counts, counter, link_if_matching);
    return counter;
}

bool counted_pod_hold(struct counted_pod *counted, struct tt_str text)
{
    TT_ASSERT(counted->cohort != NULL && counted->slot == NO_SLOT);
    struct selector_count *counter = counter_of(counted, text);
    if (counter != NULL) {
        counter->uses++;
        add(&counted->holds, counter);
    }
    return counter != NULL;
}

const struct selector_count *selector_counts_find(const struct selector_counts *counts,
                                                  struct tt_str text)
{
    const struct selector_count *counter = tt_map_get(counts->counters, text);
    return counter != NULL && !counter->is_incomplete ? counter : NULL;
}

bool selector_count_matches(const struct selector_count *counter, const struct cohort *cohort)
{
    for (size_t i = 0; i < cohort->matchers.count; i++) {
        if (cohort->matchers.items[i] == counter) {
            return true;
        }
    }
    return false;
}
