/* Either side may be created first: a new selector count is matched against the cohorts of its
 * namespaces, and a new cohort against the counts of its namespace. The pods of a linked cohort are
 * counted. */
#include "reconciler/containers/scheduler/selector_counts.h"

#include "base/intmath.h"
#include "base/map.h"
#include "model/object/selector.h"

enum {
    COHORTS_MAX = 1 << 22, /* at most one per pod */
    HEADCOUNTS_MAX = 1 << 15,
    HEADCOUNTS_SHARE = HEADCOUNTS_MAX / 8, /* per namespace */
    SCRATCH_SIZE_MAX = 16 << 20,
};

struct census_scope {
    yyjson_val *in;                     /* namespace names */
    const struct tt_label_selector *by; /* namespace selector; NULL: none */
    const struct tt_label_selector *of; /* pod selector */
};
struct census_space {
    struct census *census;        /* borrowed */
    struct tt_str name;           /* borrowed from the map */
    struct tt_arena *arena;       /* owned; holds `labels`; NULL: no such Namespace */
    yyjson_val *labels;           /* NULL: none */
    struct tt_list cohorts;       /* struct cohort by link */
    struct headcounts headcounts; /* those whose only_ns it is */
    size_t asked_count;           /* selector counts charged to it */
};
struct census {
    struct tt_map *spaces;     /* owned; name to struct ns_counts */
    struct tt_map *cohorts;    /* owned; namespace, '\n', labels to struct cohort */
    struct tt_map *headcounts; /* owned; text to struct selector_count */
    struct headcounts wide;    /* those without only_ns */
    struct tt_buf key;         /* scratch */
    struct tt_arena *scratch;  /* owned; reset after each use */
};

static void add(struct headcounts *list, struct headcount *headcount)
{
    list->items = tt_xrealloc(list->items, (list->count + 1) * sizeof(struct headcount *));
    list->items[list->count++] = headcount;
}

static bool drop(struct headcounts *list, const struct headcount *headcount)
{
    for (size_t i = 0; i < list->count; i++) {
        if (list->items[i] == headcount) {
            list->items[i] = list->items[--list->count];
            return true;
        }
    }
    return false;
}

static void free_space(void *value)
{
    struct census_space *space = value;
    tt_arena_free(space->arena);
    tt_free(space->headcounts.items);
    tt_free(space);
}

static void free_cohort(void *value)
{
    struct cohort *cohort = value;
    tt_free(cohort->choosers.items);
    tt_free(cohort);
}

static void free_headcount(void *value)
{
    struct headcount *headcount = value;
    tt_arena_free(headcount->arena);
    tt_free(headcount->places);
    tt_free(headcount);
}

struct census *census_new(void)
{
    struct census *census = TT_NEW(struct census);
    census->spaces = tt_map_new(COHORTS_MAX, free_space);
    census->cohorts = tt_map_new(COHORTS_MAX, free_cohort);
    census->headcounts = tt_map_new(HEADCOUNTS_MAX, free_headcount);
    census->scratch = tt_arena_new(4 << 10, SCRATCH_SIZE_MAX);
    tt_buf_init(&census->key, TT_JSON_SIZE_MAX);
    return census;
}

void census_free(struct census *census)
{
    if (census != NULL) {
        TT_ASSERT(tt_map_count(census->cohorts) == 0);
        tt_map_free(census->headcounts);
        tt_map_free(census->cohorts);
        tt_map_free(census->spaces);
        tt_free(census->wide.items);
        tt_buf_fini(&census->key);
        tt_arena_free(census->scratch);
        tt_free(census);
    }
}

/* ---- namespaces ---- */

static struct census_space *space_of(struct census *census, struct tt_str name)
{
    struct census_space *space = tt_map_get(census->spaces, name);
    if (space == NULL) {
        space = TT_NEW(struct census_space);
        space->census = census;
        tt_list_init(&space->cohorts);
        int r = tt_map_set(census->spaces, name, space, NULL);
        TT_ASSERT(r == TT_OK); /* memory runs out before the limit */
        space->name = tt_map_key(census->spaces, name);
    }
    return space;
}

static void drop_unused(struct census_space *space)
{
    if (space->arena == NULL && tt_list_empty(&space->cohorts) && space->headcounts.count == 0 &&
        space->asked_count == 0) {
        (void)tt_map_remove(space->census->spaces, space->name); /* always present */
    }
}

/* ---- counting ---- */

static void count(struct headcount *headcount, const struct resident *resident, int32_t sign)
{
    if (resident->place >= headcount->place_count) {
        size_t room = tt_size_max((size_t)resident->place + 1, 2 * headcount->place_count);
        headcount->places = tt_xrealloc(headcount->places, room * sizeof *headcount->places);
        memset(headcount->places + headcount->place_count, 0,
               (room - headcount->place_count) * sizeof *headcount->places);
        headcount->place_count = room;
    }
    headcount->places[resident->place].pods += sign;
    headcount->places[resident->place].ending += resident->is_ending ? sign : 0;
    headcount->changes++;
}

/* Adds or subtracts a pod in every count that includes it: those that match it and those of its own
 * anti-affinity terms. */
static void count_all(const struct resident *resident, int32_t sign)
{
    const struct headcounts *choosers = &resident->cohort->choosers, *holds = &resident->holds;
    if (resident->place == CENSUS_NOWHERE) {
        return;
    }
    for (size_t i = 0; i < choosers->count; i++) {
        if (choosers->items[i]->topology_key.len == 0) {
            count(choosers->items[i], resident, sign);
        }
    }
    for (size_t i = 0; i < holds->count; i++) {
        if (holds->items[i]->topology_key.len > 0) {
            count(holds->items[i], resident, sign);
        }
    }
}

static void count_cohort(struct headcount *headcount, const struct cohort *cohort, int32_t sign)
{
    const struct tt_list *at = cohort->residents.next;
    for (; headcount->topology_key.len == 0 && at != &cohort->residents; at = at->next) {
        const struct resident *resident = TT_CONTAINER_OF(at, struct resident, link);
        if (resident->place != CENSUS_NOWHERE) {
            count(headcount, resident, sign);
        }
    }
}

static void link(struct headcount *headcount, struct cohort *cohort)
{
    add(&cohort->choosers, headcount);
    cohort->refuser_count += headcount->topology_key.len > 0;
    count_cohort(headcount, cohort, 1);
}

static void unlink(struct headcount *headcount, struct cohort *cohort)
{
    if (drop(&cohort->choosers, headcount)) {
        cohort->refuser_count -= headcount->topology_key.len > 0;
        count_cohort(headcount, cohort, -1);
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

static bool chooses(const struct headcount *headcount, const struct census_space *space,
                    yyjson_val *labels)
{
    bool all = headcount->scope_count > 0;
    for (size_t i = 0; all && i < headcount->scope_count; i++) {
        const struct census_scope *scope = &headcount->scopes[i];
        bool is_here = has_name(scope->in, space->name) ||
                       (scope->by != NULL && tt_label_selector_imatch(scope->by, space->labels));
        all = is_here && tt_label_selector_imatch(scope->of, labels);
    }
    return all;
}

/* Parses a cohort's labels. The result is valid until the scratch arena is reset. */
static yyjson_val *read_labels(const struct cohort *cohort)
{
    yyjson_doc *doc;
    return cohort->labels.len > 0 &&
                   tt_json_read(cohort->space->census->scratch, cohort->labels, &doc, NULL) == TT_OK
               ? yyjson_doc_get_root(doc)
               : NULL;
}

static void offer(struct headcount *headcount, struct cohort *cohort)
{
    if (chooses(headcount, cohort->space, read_labels(cohort))) {
        link(headcount, cohort);
    }
    tt_arena_reset(cohort->space->census->scratch);
}

static void each_in(struct headcount *headcount, const struct census_space *space,
                    void (*act)(struct headcount *headcount, struct cohort *cohort))
{
    for (struct tt_list *at = space->cohorts.next; at != &space->cohorts; at = at->next) {
        act(headcount, TT_CONTAINER_OF(at, struct cohort, link));
    }
}

/* Calls `act` for every cohort that the count may match. */
static void each_cohort(const struct census *census, struct headcount *headcount,
                        void (*act)(struct headcount *headcount, struct cohort *cohort))
{
    struct tt_str name;
    void *space;
    if (headcount->home != NULL) {
        each_in(headcount, headcount->home, act);
        return;
    }
    for (size_t i = 0; tt_map_next(census->spaces, &i, &name, &space);) {
        each_in(headcount, space, act);
    }
}

static void find_choosers(struct cohort *cohort, yyjson_val *labels)
{
    const struct headcounts *lists[] = {&cohort->space->headcounts, &cohort->space->census->wide};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        for (size_t k = 0; k < lists[i]->count; k++) {
            if (chooses(lists[i]->items[k], cohort->space, labels)) {
                link(lists[i]->items[k], cohort);
            }
        }
    }
}

bool census_see_namespace(struct census *census, struct tt_str name, yyjson_val *root)
{
    struct census_space *space = space_of(census, name);
    yyjson_val *labels = tt_json_get(root, "metadata.labels");
    struct tt_arena *old = space->arena;
    bool is_same = old != NULL && root != NULL &&
                   (labels == space->labels || yyjson_equals(labels, space->labels));
    if (is_same) {
        return false;
    }
    space->arena = root != NULL ? tt_arena_new(512, SCRATCH_SIZE_MAX) : NULL;
    space->labels = NULL;
    if (labels != NULL) {
        yyjson_doc *doc;
        tt_buf_reset(&census->key);
        tt_json_write(&census->key, labels);
        space->labels = tt_json_read(space->arena, tt_buf_view(&census->key), &doc, NULL) == TT_OK
                            ? yyjson_doc_get_root(doc)
                            : NULL;
    }
    tt_arena_free(old);
    for (struct tt_list *at = space->cohorts.next; at != &space->cohorts; at = at->next) {
        struct cohort *cohort = TT_CONTAINER_OF(at, struct cohort, link);
        while (cohort->choosers.count > 0) {
            unlink(cohort->choosers.items[0], cohort);
        }
        find_choosers(cohort, read_labels(cohort));
        tt_arena_reset(census->scratch);
    }
    bool matters = census->wide.count > 0 && space->cohorts.next != &space->cohorts;
    drop_unused(space);
    return matters;
}

/* ---- pods ---- */

static struct cohort *cohort_of(struct census *census, const struct tt_view *pod)
{
    yyjson_val *labels = tt_json_get(pod->root, "metadata.labels");
    tt_buf_reset(&census->key);
    tt_buf_str(&census->key, pod->ref.ns);
    tt_buf_char(&census->key, '\n');
    if (labels != NULL) {
        tt_json_write(&census->key, labels);
    }
    struct tt_str key = tt_buf_view(&census->key);
    struct cohort *cohort = tt_map_get(census->cohorts, key);
    if (cohort == NULL) {
        cohort = TT_NEW(struct cohort);
        int r = tt_map_set(census->cohorts, key, cohort, NULL);
        TT_ASSERT(r == TT_OK); /* there are never more cohorts than pods */
        cohort->key = tt_map_key(census->cohorts, key);
        cohort->labels = tt_str_skip(cohort->key, pod->ref.ns.len + 1);
        cohort->space = space_of(census, pod->ref.ns);
        tt_list_init(&cohort->residents);
        tt_list_push_back(&cohort->space->cohorts, &cohort->link);
        find_choosers(cohort, labels);
    }
    return cohort;
}

void resident_come(struct resident *resident, struct census *census, const struct tt_view *pod)
{
    TT_ASSERT(resident->cohort == NULL);
    resident->cohort = cohort_of(census, pod);
    resident->place = CENSUS_NOWHERE;
    resident->is_ending = tt_view_is_deleting(pod);
    tt_list_push_back(&resident->cohort->residents, &resident->link);
}

void resident_move(struct resident *resident, uint32_t place)
{
    count_all(resident, -1);
    resident->place = place;
    count_all(resident, 1);
}

void resident_end(struct resident *resident, bool is_ending)
{
    if (resident->is_ending != is_ending) {
        count_all(resident, -1);
        resident->is_ending = is_ending;
        count_all(resident, 1);
    }
}

static void let_go(struct census *census, struct headcount *headcount)
{
    struct census_space *home = headcount->home, *asker = headcount->asker;
    if (--headcount->uses > 0) {
        return;
    }
    each_cohort(census, headcount, unlink);
    (void)drop(home != NULL ? &home->headcounts : &census->wide, headcount); /* always present */
    (void)tt_map_remove(census->headcounts, headcount->text);                /* always present */
    if (home != NULL && home != asker) {
        drop_unused(home);
    }
    asker->asked_count--;
    drop_unused(asker);
}

void resident_leave(struct resident *resident)
{
    struct cohort *cohort = resident->cohort;
    if (cohort == NULL) {
        return;
    }
    struct census_space *space = cohort->space;
    resident_move(resident, CENSUS_NOWHERE);
    tt_list_remove(&resident->link);
    resident->cohort = NULL;
    if (tt_list_empty(&cohort->residents)) {
        tt_list_remove(&cohort->link);
        (void)tt_map_remove(space->census->cohorts, cohort->key); /* always present */
    }
    struct census *census = space->census;
    drop_unused(space);
    for (size_t i = 0; i < resident->holds.count; i++) {
        let_go(census, resident->holds.items[i]);
    }
    tt_free(resident->holds.items);
    resident->holds = (struct headcounts){.count = 0};
}

/* ---- selector counts ---- */

static const struct tt_label_selector *read_selector(struct tt_arena *arena, yyjson_val *value)
{
    const struct tt_label_selector *selector;
    return tt_label_selector_ifrom(arena, value, &selector, NULL) == TT_OK ? selector : NULL;
}

/* Parses the count's text into scopes. Invalid text matches no pod. */
static void read_scopes(struct headcount *headcount, struct census *census)
{
    yyjson_doc *doc;
    yyjson_val *scope;
    size_t i, n;
    if (tt_json_read(headcount->arena, headcount->text, &doc, NULL) != TT_OK) {
        return;
    }
    yyjson_val *root = yyjson_doc_get_root(doc), *all = yyjson_obj_get(root, "all");
    headcount->topology_key = tt_json_get_str(root, "key");
    headcount->scopes =
        tt_arena_alloc(headcount->arena, yyjson_arr_size(all) * sizeof *headcount->scopes);
    yyjson_arr_foreach(all, i, n, scope)
    {
        yyjson_val *in = yyjson_obj_get(scope, "in"), *by = yyjson_obj_get(scope, "by");
        const struct census_scope read = {
            .in = in,
            .by = yyjson_is_null(by) ? NULL : read_selector(headcount->arena, by),
            .of = read_selector(headcount->arena, yyjson_obj_get(scope, "of"))};
        if (headcount->scopes == NULL || read.of == NULL) {
            headcount->scope_count = 0;
            return;
        }
        headcount->scopes[headcount->scope_count++] = read;
        if (headcount->home == NULL && read.by == NULL && yyjson_arr_size(in) == 1) {
            headcount->home = space_of(census, tt_json_str_of(yyjson_arr_get_first(in)));
        }
    }
}

size_t resident_room(const struct resident *resident)
{
    const struct census_space *asker = resident->cohort->space;
    size_t all = HEADCOUNTS_MAX - tt_map_count(asker->census->headcounts);
    size_t share = HEADCOUNTS_SHARE - asker->asked_count;
    return all < share ? all : share;
}

/* Returns the selector count for `text`, creating it if necessary. Returns NULL at the limit. */
static struct headcount *headcount_of(const struct resident *resident, struct tt_str text)
{
    struct census_space *asker = resident->cohort->space;
    struct census *census = asker->census;
    struct headcount *headcount = tt_map_get(census->headcounts, text);
    if (headcount != NULL || resident_room(resident) == 0) {
        return headcount;
    }
    headcount = TT_NEW(struct headcount);
    int r = tt_map_set(census->headcounts, text, headcount, NULL);
    TT_ASSERT(r == TT_OK); /* the quota was checked above */
    headcount->asker = asker;
    asker->asked_count++;
    headcount->text = tt_map_key(census->headcounts, text);
    headcount->arena = tt_arena_new(1 << 10, SCRATCH_SIZE_MAX);
    read_scopes(headcount, census);
    add(headcount->home != NULL ? &headcount->home->headcounts : &census->wide, headcount);
    each_cohort(census, headcount, offer);
    return headcount;
}

bool resident_hold(struct resident *resident, struct tt_str text)
{
    TT_ASSERT(resident->cohort != NULL && resident->place == CENSUS_NOWHERE);
    struct headcount *headcount = headcount_of(resident, text);
    if (headcount != NULL) {
        headcount->uses++;
        add(&resident->holds, headcount);
    }
    return headcount != NULL;
}

const struct headcount *census_find(const struct census *census, struct tt_str text)
{
    return tt_map_get(census->headcounts, text);
}

bool headcount_chooses(const struct headcount *headcount, const struct cohort *cohort)
{
    for (size_t i = 0; i < cohort->choosers.count; i++) {
        if (cohort->choosers.items[i] == headcount) {
            return true;
        }
    }
    return false;
}
