/* A selector count is matched against the cohorts of its namespaces in the order of their creation.
 * An anti-affinity count, which counts its holders, is matched from the other side: a cohort visits
 * the counts in the order of their creation. Each side records how far it has come. The pods of a
 * linked cohort are counted. */
#include "reconciler/containers/scheduler/selector_counts.h"

#include "base/intmath.h"
#include "base/map.h"
#include "model/object/selector.h"

enum {
    COHORTS_MAX = 1 << 22, /* at most one per pod */
    COUNTERS_MAX = 1 << 15,
    COUNTERS_PER_NS = COUNTERS_MAX / 8, /* per namespace */
    LINKS_PER_NS = 1 << 20,             /* 28 bytes each */
    TEXT_SIZE_PER_COST = 512,
    ITEMS_PER_COST = 32,  /* a compiled value or requirement takes 16 to 72 bytes */
    MATCH_OVERHEAD = 128, /* of one match, in bytes of labels */
    SCRATCH_SIZE_MAX = 16 << 20,
};

struct selector_scope {
    struct tt_str *in; /* namespace names */
    size_t in_count;
    const struct tt_label_selector *by; /* namespace selector; NULL: none */
    const struct tt_label_selector *of; /* pod selector */
};
struct match {
    struct cohort *cohort; /* borrowed */
    uint32_t position;     /* of the count in the cohort's matchers */
};
struct ns_counts {
    struct selector_counts *counts; /* borrowed */
    struct tt_str name;             /* borrowed from the map */
    struct tt_arena *arena;         /* owned; holds `labels`; NULL: no such Namespace */
    yyjson_val *labels;             /* NULL: none */
    struct tt_list cohorts;         /* struct cohort by link, in order of serial */
    struct counter_list counters;   /* those whose only_ns it is, in order of serial */
    size_t quota_used;              /* cost of the selector counts charged to it */
    size_t link_count;              /* matches between its cohorts and `counters` */
};
struct selector_counts {
    struct tt_map *spaces;    /* owned; name to struct ns_counts */
    struct tt_map *cohorts;   /* owned; namespace, '\n', labels to struct cohort */
    struct tt_map *counters;  /* owned; text to struct selector_count */
    struct counter_list wide; /* those without only_ns, in order of serial */
    struct tt_list all;       /* struct cohort by in_all, in order of serial */
    uint64_t serial;          /* the last one given to a count or a cohort */
    size_t quota_used;        /* cost of all selector counts */
    struct tt_buf key;        /* scratch */
    struct tt_arena *scratch; /* owned; reset after each use */
};

/* Adapts an array to `count` items, which is one more or one less than before. */
static void *resized(void *items, size_t count, size_t item_size)
{
    return (count & (count - 1)) == 0 ? tt_xrealloc(items, (2 * count + 1) * item_size) : items;
}

static void add(struct counter_list *list, struct selector_count *counter)
{
    list->items = resized(list->items, list->count + 1, sizeof(struct selector_count *));
    list->items[list->count++] = counter;
}

/* Returns the index of the first count of an ordered list whose serial exceeds `serial`. */
static size_t index_after(const struct counter_list *list, uint64_t serial)
{
    size_t low = 0, high = list->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (list->items[middle]->serial <= serial) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Removes a count from the ordered list that contains it. */
static void drop(struct counter_list *list, const struct selector_count *counter)
{
    size_t next = index_after(list, counter->serial);
    memmove(&list->items[next - 1], &list->items[next],
            (list->count - next) * sizeof(struct selector_count *));
    list->count--;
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
    tt_free(cohort->positions);
    tt_free(cohort);
}

static void free_counter(void *value)
{
    struct selector_count *counter = value;
    tt_arena_free(counter->arena);
    tt_free(counter->slots);
    tt_free(counter->matches);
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
    tt_list_init(&counts->all);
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

/* Adds or subtracts the cohort's pods. Returns the number of pods that it visited. */
static size_t count_cohort(struct selector_count *counter, const struct cohort *cohort,
                           int32_t sign)
{
    size_t visited = 0;
    const struct tt_list *at = cohort->pods.next;
    for (; counter->topology_key.len == 0 && at != &cohort->pods; at = at->next, visited++) {
        const struct counted_pod *counted = TT_CONTAINER_OF(at, struct counted_pod, link);
        if (counted->slot != NO_SLOT) {
            count(counter, counted, sign);
        }
    }
    return visited;
}

/* Records a match, or returns false at the namespace's limit. */
static bool link(struct selector_count *counter, struct cohort *cohort)
{
    if (counter->only_ns != NULL && cohort->space->link_count >= LINKS_PER_NS) {
        counter->is_incomplete = true;
        return false;
    }
    size_t position = cohort->matchers.count;
    cohort->space->link_count += counter->only_ns != NULL;
    add(&cohort->matchers, counter);
    cohort->positions = resized(cohort->positions, position + 1, sizeof *cohort->positions);
    cohort->positions[position] = (uint32_t)counter->match_count;
    counter->matches =
        resized(counter->matches, counter->match_count + 1, sizeof *counter->matches);
    counter->matches[counter->match_count++] = (struct match){cohort, (uint32_t)position};
    cohort->anti_affinity_count += counter->topology_key.len > 0;
    return true;
}

/* Removes the cohort's matcher at `position` in constant time, by moving the last entry of each
 * side into the gap. Does not subtract the cohort's pods. */
static void unlink(struct cohort *cohort, size_t position)
{
    struct counter_list *matchers = &cohort->matchers;
    struct selector_count *counter = matchers->items[position];
    const struct match moved = counter->matches[--counter->match_count];
    counter->matches[cohort->positions[position]] = moved;
    moved.cohort->positions[moved.position] = cohort->positions[position];
    size_t last = --matchers->count;
    if (position < last) {
        matchers->items[position] = matchers->items[last];
        cohort->positions[position] = cohort->positions[last];
        matchers->items[last]->matches[cohort->positions[last]].position = (uint32_t)position;
    }
    counter->matches = resized(counter->matches, counter->match_count, sizeof *counter->matches);
    matchers->items = resized(matchers->items, last, sizeof(struct selector_count *));
    cohort->positions = resized(cohort->positions, last, sizeof *cohort->positions);
    cohort->space->link_count -= counter->only_ns != NULL;
    cohort->anti_affinity_count -= counter->topology_key.len > 0;
}

static void unlink_cohort(struct cohort *cohort)
{
    while (cohort->matchers.count > 0) {
        size_t last = cohort->matchers.count - 1;
        TT_IGNORE(count_cohort(cohort->matchers.items[last], cohort, -1));
        unlink(cohort, last);
    }
}

/* ---- matching ---- */

static bool has_name(const struct selector_scope *scope, struct tt_str name)
{
    for (size_t i = 0; i < scope->in_count; i++) {
        if (tt_str_eq(scope->in[i], name)) {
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
        bool matches_ns = has_name(scope, space->name) ||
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

/* Links the count and the cohort if they match, and deducts the work from *budget. */
static void match_pair(struct selector_count *counter, struct cohort *cohort, size_t *budget)
{
    size_t work =
        (1 + counter->text.len / TEXT_SIZE_PER_COST) * (cohort->labels.len + MATCH_OVERHEAD);
    if (matches(counter, cohort->space, read_labels(cohort)) && link(counter, cohort)) {
        work += count_cohort(counter, cohort, 1);
    }
    tt_arena_reset(cohort->space->counts->scratch);
    *budget -= tt_size_min(*budget, work);
}

/* Returns the cohort of an entry of the list that the count visits. */
static struct cohort *cohort_at(const struct selector_count *counter, struct tt_list *at)
{
    return counter->only_ns != NULL ? TT_CONTAINER_OF(at, struct cohort, link)
                                    : TT_CONTAINER_OF(at, struct cohort, in_all);
}

static bool match_new_cohorts(struct selector_count *counter, size_t *budget)
{
    struct tt_list *list =
        counter->only_ns != NULL ? &counter->only_ns->cohorts : &counter->quota_ns->counts->all;
    struct tt_list *at = list;
    while (at->prev != list && cohort_at(counter, at->prev)->serial > counter->matched_serial) {
        at = at->prev;
    }
    for (; at != list && *budget > 0; at = at->next) {
        struct cohort *cohort = cohort_at(counter, at);
        match_pair(counter, cohort, budget);
        counter->matched_serial = cohort->serial;
    }
    return at == list;
}

static bool match_new_anti_affinity(struct cohort *cohort, const struct counter_list *list,
                                    uint64_t *matched_serial, size_t *budget)
{
    size_t i = index_after(list, *matched_serial);
    for (; *budget > 0 && i < list->count; i++) {
        if (list->items[i]->topology_key.len > 0) {
            match_pair(list->items[i], cohort, budget);
        }
        *matched_serial = list->items[i]->serial;
    }
    return i == list->count;
}

bool counted_pod_match(struct counted_pod *counted, size_t *budget)
{
    struct cohort *cohort = counted->cohort;
    for (size_t i = 0; i < counted->holds.count; i++) {
        struct selector_count *counter = counted->holds.items[i];
        if (counter->topology_key.len == 0 && !match_new_cohorts(counter, budget)) {
            return false;
        }
    }
    return match_new_anti_affinity(cohort, &cohort->space->counters, &cohort->matched_serials[0],
                                   budget) &&
           match_new_anti_affinity(cohort, &cohort->space->counts->wide,
                                   &cohort->matched_serials[1], budget);
}

bool counted_pod_may_match(const struct counted_pod *counted)
{
    const struct ns_counts *space = counted->cohort->space;
    return space->counters.count + space->counts->wide.count > 0;
}

/* Makes the cohort the newest one, which has not been matched against any count. */
static void append_cohort(struct selector_counts *counts, struct cohort *cohort)
{
    cohort->serial = ++counts->serial;
    cohort->matched_serials[0] = cohort->matched_serials[1] = 0;
    tt_list_push_back(&counts->all, &cohort->in_all);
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
        unlink_cohort(cohort);
        tt_list_remove(&cohort->in_all);
        append_cohort(counts, cohort);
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
        append_cohort(counts, cohort);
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
    while (counter->match_count > 0) {
        const struct match *last = &counter->matches[counter->match_count - 1];
        unlink(last->cohort, last->position);
    }
    drop(only_ns != NULL ? &only_ns->counters : &counts->wide, counter);
    (void)tt_map_remove(counts->counters, counter->text); /* always present */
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
        unlink_cohort(cohort);
        tt_list_remove(&cohort->in_all);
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

static const struct tt_label_selector *read_selector(struct tt_arena *arena, yyjson_mut_val *value)
{
    const struct tt_label_selector *selector;
    return tt_label_selector_from(arena, value, &selector, NULL) == TT_OK ? selector : NULL;
}

/* Moves the strings of `value` to *pool and advances it. They take less space than their JSON. */
static void move_strings(yyjson_mut_val *value, char **pool)
{
    yyjson_mut_val *key, *item;
    size_t i, n;
    if (yyjson_mut_is_str(value)) {
        struct tt_str text = tt_json_mut_str_of(value);
        memcpy(*pool, text.ptr, text.len);
        (*pool)[text.len] = '\0';
        (void)yyjson_mut_set_strn(value, *pool, text.len); /* cannot fail */
        *pool += text.len + 1;
    }
    yyjson_mut_arr_foreach(value, i, n, item)
    {
        move_strings(item, pool);
    }
    yyjson_mut_obj_foreach(value, i, n, key, item)
    {
        move_strings(key, pool);
        move_strings(item, pool);
    }
}

static struct selector_scope read_scope(struct tt_arena *arena, yyjson_mut_val *value)
{
    yyjson_mut_val *in = yyjson_mut_obj_get(value, "in"), *by = yyjson_mut_obj_get(value, "by");
    struct selector_scope scope = {
        .in = tt_arena_alloc(arena, yyjson_mut_arr_size(in) * sizeof *scope.in),
        .by = yyjson_mut_is_null(by) ? NULL : read_selector(arena, by),
        .of = read_selector(arena, yyjson_mut_obj_get(value, "of"))};
    yyjson_mut_arr_iter all = yyjson_mut_arr_iter_with(in);
    for (yyjson_mut_val *name;
         scope.in != NULL && (name = yyjson_mut_arr_iter_next(&all)) != NULL;) {
        scope.in[scope.in_count++] = tt_json_mut_str_of(name);
    }
    return scope;
}

/* Compiles the count's text into scopes. Invalid text matches no pod. The parsed JSON, which can be
 * 25 times as large as the text, stays in the scratch arena. */
static void read_scopes(struct selector_count *counter, struct selector_counts *counts)
{
    yyjson_mut_doc *doc;
    yyjson_mut_val *scope;
    size_t i, n;
    char *pool = tt_arena_alloc(counter->arena, counter->text.len);
    if (pool == NULL || tt_json_parse(counts->scratch, counter->text, TT_JSON_DUPLICATES_REJECT,
                                      NULL, &doc, NULL) != TT_OK) {
        return;
    }
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc), *all = yyjson_mut_obj_get(root, "all");
    move_strings(root, &pool);
    counter->topology_key = tt_json_mut_get_str(root, "key");
    counter->scopes =
        tt_arena_alloc(counter->arena, yyjson_mut_arr_size(all) * sizeof *counter->scopes);
    yyjson_mut_arr_foreach(all, i, n, scope)
    {
        const struct selector_scope read = read_scope(counter->arena, scope);
        if (counter->only_ns == NULL && read.by == NULL && read.in_count == 1) {
            counter->only_ns = space_of(counts, read.in[0]);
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
    size_t item_count = 0;
    for (size_t i = 0; i < text.len; i++) {
        item_count += text.ptr[i] == ',';
    }
    return 1 + tt_size_max(text.len / TEXT_SIZE_PER_COST, item_count / ITEMS_PER_COST);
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
    counter->serial = ++counts->serial;
    counter->quota_ns = quota_ns;
    quota_ns->quota_used += cost;
    counts->quota_used += cost;
    counter->text = tt_map_key(counts->counters, text);
    counter->arena = tt_arena_new(1 << 10, SCRATCH_SIZE_MAX);
    read_scopes(counter, counts);
    tt_arena_reset(counts->scratch);
    add(counter->only_ns != NULL ? &counter->only_ns->counters : &counts->wide, counter);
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
