/* Snapshots of kinds.
 *
 * A snapshot is a sorted array of kinds plus the units that own them. Readers hold the lock only to
 * take a reference. tt_registry_define builds the next snapshot and swaps the pointer; the old one
 * lives until its last reader releases it.
 *
 * The unit of the built-in schemas is part of every snapshot, because other units refer to its
 * types. Each definition has its own unit, which later snapshots share while its row is unchanged.
 *
 * Failure: a definition that is invalid, too large or has a name conflict is recorded with the
 * reason and serves no kinds. Established definitions take precedence (ADR 0748). */
#include "model/schema/registry.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "base/large.h"
#include "lib/json/find.h"
#include "model/crd/crd.h"
#include "model/object/condition.h"
#include "model/schema/builtin.h"
#include "model/schema/kind_lookup.h"
#include "model/schema/load.h"

/* Concurrent updates can exceed TT_DEFINITIONS_SIZE_MAX together. */
enum { ESTABLISHED_SIZE_MAX = 2 * TT_DEFINITIONS_SIZE_MAX };

/* A kind and the unit that owns it. */
struct entry {
    const struct tt_kind *kind; /* in the unit's arena */
    struct kinds_unit *unit;    /* one reference per entry */
};
/* The name or the plural of a kind. */
struct name {
    struct tt_str text;
    const struct tt_kind *kind;
};
/* The result of loading a definition. */
struct defined {
    char *name;              /* owned; NUL-terminated */
    uint64_t revision;       /* of its row */
    size_t size;             /* of its row; 0 if the cluster's limits exclude it */
    struct kinds_unit *unit; /* a reference; NULL if loading failed */
    char problem[256];       /* why it is not served, or "" */
    bool is_established;     /* according to its stored status */
    bool is_accepted;        /* its names are in use in this snapshot */
};
enum { CACHE_ENTRIES_MAX = 1 << 17 };

struct tt_kinds {
    struct tt_registry *registry; /* its lock guards refs */
    uint32_t refs;                /* one per reader, plus one while current */
    uint64_t generation;          /* starts at 1; incremented on publication */
    size_t count;
    struct kinds_unit *builtin; /* holds one reference */
    struct defined *defined;    /* owned; in the given order */
    size_t defined_count;
    struct name *names;     /* owned; two per entry, sorted by cmp_name */
    struct entry entries[]; /* sorted by group, version, plural */
};
struct tt_registry {
    pthread_mutex_t lock;        /* guards current and all reference counts */
    uint32_t refs;               /* one for the owner and one per snapshot */
    struct tt_kinds *current;    /* one reference; NULL only during teardown */
    _Atomic uint64_t generation; /* of current; read without the lock */
    _Atomic uint64_t revision;   /* of the latest define; read without the lock */
    pthread_mutex_t cache_lock;  /* guards `cache` */
    struct tt_map *cache;        /* owned */
};

/* A parsed API version: "v2beta1" has major 2, stage beta and minor 1. */
struct version {
    unsigned stage;        /* 3: stable, 2: beta, 1: alpha, 0: other format */
    uint64_t major, minor; /* minor is 0 if absent */
};

static struct version version_of(struct tt_str text)
{
    struct version version = {0};
    struct tt_str rest = tt_str_skip(text, 1);
    size_t digits = 0;
    while (digits < rest.len && rest.ptr[digits] >= '0' && rest.ptr[digits] <= '9') {
        digits++;
    }
    struct tt_str stage = tt_str_skip(rest, digits);
    if (!tt_str_starts(text, TT_STR("v")) ||
        !tt_str_to_u64(tt_str_head(rest, digits), &version.major)) {
        return version;
    }
    bool is_beta = tt_str_starts(stage, TT_STR("beta"));
    if (stage.len == 0) {
        version.stage = 3;
    } else if ((is_beta || tt_str_starts(stage, TT_STR("alpha"))) &&
               tt_str_to_u64(tt_str_skip(stage, is_beta ? 4 : 5), &version.minor)) {
        version.stage = is_beta ? 2 : 1;
    }
    return version;
}

/* Orders versions by preference: stable first, then newest first. */
static int cmp_version(struct tt_str left, struct tt_str right)
{
    if (tt_str_eq(left, right)) {
        return 0; /* most comparisons of a lookup, which need no parsing */
    }
    const struct version a = version_of(left), b = version_of(right);
    if (a.stage != b.stage) {
        return a.stage > b.stage ? -1 : 1;
    }
    if (a.stage > 0 && a.major != b.major) {
        return a.major > b.major ? -1 : 1;
    }
    if (a.stage > 0 && a.minor != b.minor) {
        return a.minor > b.minor ? -1 : 1;
    }
    return tt_str_cmp(left, right);
}

static int cmp_kind(const struct tt_kind *a, const struct tt_kind *b)
{
    int c = tt_str_cmp(a->group, b->group);
    c = c != 0 ? c : cmp_version(a->version, b->version);
    return c != 0 ? c : tt_str_cmp(a->plural, b->plural);
}

static int cmp_entry(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    return cmp_kind(x->kind, y->kind);
}

/* Orders names by length, and then without regard to case. */
static int cmp_name(const void *a, const void *b)
{
    const struct tt_str x = ((const struct name *)a)->text, y = ((const struct name *)b)->text;
    if (x.len != y.len) {
        return x.len < y.len ? -1 : 1;
    }
    return x.len > 0 ? strncasecmp(x.ptr, y.ptr, x.len) : 0;
}

/* Sorts the entries of a complete snapshot, and builds the index of their names. */
static void snapshot_sort(struct tt_kinds *kinds)
{
    qsort(kinds->entries, kinds->count, sizeof(struct entry), cmp_entry);
    kinds->names = tt_xcalloc(2 * kinds->count + 1, sizeof *kinds->names);
    for (size_t i = 0; i < kinds->count; i++) {
        const struct tt_kind *kind = kinds->entries[i].kind;
        kinds->names[2 * i] = (struct name){kind->kind, kind};
        kinds->names[2 * i + 1] = (struct name){kind->plural, kind};
    }
    qsort(kinds->names, 2 * kinds->count, sizeof *kinds->names, cmp_name);
}

/* Requires the lock. */
static void unit_drop(struct kinds_unit *unit)
{
    TT_ASSERT(unit->refs > 0);
    if (--unit->refs == 0) {
        kinds_unit_free(unit);
    }
}

static struct tt_kinds *snapshot_new(struct tt_registry *registry, struct kinds_unit *builtin,
                                     size_t count)
{
    struct tt_kinds *kinds = tt_xcalloc(1, sizeof *kinds + count * sizeof(struct entry));
    kinds->registry = registry;
    kinds->refs = 1;
    kinds->builtin = builtin;
    builtin->refs++;
    registry->refs++;
    return kinds;
}

static void snapshot_push(struct tt_kinds *kinds, const struct tt_kind *kind,
                          struct kinds_unit *unit)
{
    kinds->entries[kinds->count++] = (struct entry){kind, unit};
    unit->refs++;
}

/* Requires the lock. Returns true if the caller must destroy the registry. */
static bool snapshot_drop(struct tt_kinds *kinds)
{
    TT_ASSERT(kinds->refs > 0);
    if (--kinds->refs > 0) {
        return false;
    }
    for (size_t i = 0; i < kinds->count; i++) {
        unit_drop(kinds->entries[i].unit);
    }
    for (size_t i = 0; i < kinds->defined_count; i++) {
        if (kinds->defined[i].unit != NULL) {
            unit_drop(kinds->defined[i].unit);
        }
        tt_free(kinds->defined[i].name);
    }
    tt_free(kinds->defined);
    tt_free(kinds->names);
    unit_drop(kinds->builtin);
    bool last = --kinds->registry->refs == 0;
    tt_free(kinds);
    return last;
}

static void registry_destroy(struct tt_registry *registry)
{
    (void)pthread_mutex_destroy(&registry->lock); /* cannot fail: it is unlocked */
    (void)pthread_mutex_destroy(&registry->cache_lock);
    tt_map_free(registry->cache);
    tt_free(registry);
}

int tt_registry_new(struct tt_registry **ret_registry, struct tt_err *err)
{
    int r = kinds_registry_of(kinds_builtin, kinds_builtin_count, ret_registry, err);
    tt_large_trim(); /* the parsed files are larger than the result */
    return r;
}

int kinds_registry_of(const struct tt_embedded_file *files, size_t count,
                      struct tt_registry **ret_registry, struct tt_err *err)
{
    TT_AUTO_FREE struct kinds_source *sources = tt_xcalloc(count, sizeof *sources);
    for (size_t i = 0; i < count; i++) {
        const char *text = (const char *)files[i].bytes;
        sources[i] = (struct kinds_source){files[i].name, tt_str(text, files[i].size)};
    }
    struct kinds_unit *unit = NULL;
    int r = kinds_unit_load(sources, count, NULL, &unit, err);
    if (r < 0) {
        return r;
    }
    struct tt_registry *registry = TT_NEW(struct tt_registry);
    if (pthread_mutex_init(&registry->lock, NULL) != 0 ||
        pthread_mutex_init(&registry->cache_lock, NULL) != 0) {
        tt_free(registry);
        kinds_unit_free(unit);
        return TT_FAIL(err, TT_EINTERNAL, "cannot create the mutex of the kind registry");
    }
    registry->refs = 1;
    registry->cache = tt_map_new(CACHE_ENTRIES_MAX, tt_free);
    struct tt_kinds *kinds = snapshot_new(registry, unit, unit->kind_count);
    for (size_t i = 0; i < unit->kind_count; i++) {
        snapshot_push(kinds, unit->kinds[i], unit);
    }
    snapshot_sort(kinds);
    kinds->generation = 1;
    atomic_init(&registry->generation, kinds->generation);
    unit->refs--; /* the loader's reference; the snapshot has its own */
    registry->current = kinds;
    *ret_registry = registry;
    return TT_OK;
}

void tt_registry_free(struct tt_registry *registry)
{
    if (registry == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&registry->lock);
    bool last = snapshot_drop(TT_TAKE(registry->current));
    TT_ASSERT(!last); /* the owner still holds a reference */
    last = --registry->refs == 0;
    (void)pthread_mutex_unlock(&registry->lock);
    if (last) {
        registry_destroy(registry);
    }
}

/* ---- custom resources ---- */

static bool is_in(const struct tt_str *list, size_t count, struct tt_str name)
{
    bool found = false;
    for (size_t i = 0; i < count; i++) {
        found |= tt_str_eq(list[i], name);
    }
    return found;
}

/* Reports whether the two kinds share a name that clients use. */
static bool is_ambiguous(const struct tt_kind *a, const struct tt_kind *b)
{
    bool same = tt_str_eq(a->kind, b->kind) || tt_str_eq(a->list_kind, b->kind) ||
                tt_str_eq(a->kind, b->list_kind) || tt_str_eq(a->list_kind, b->list_kind) ||
                tt_str_eq(a->plural, b->plural) || tt_str_eq(a->singular, b->singular) ||
                tt_str_eq(a->singular, b->plural) || tt_str_eq(a->plural, b->singular);
    for (size_t i = 0; !same && i < a->short_name_count; i++) {
        struct tt_str name = a->short_names[i];
        same = is_in(b->short_names, b->short_name_count, name) || tt_str_eq(name, b->plural) ||
               tt_str_eq(name, b->singular);
    }
    return same;
}

/* Reports whether `kind`, a form of `own`, shares a name with the accepted definition `other`. */
static bool shares_name(const struct defined *own, const struct tt_kind *kind,
                        const struct defined *other)
{
    if (other == own || !other->is_accepted) {
        return false;
    }
    const struct tt_kind *names = other->unit->names;
    return tt_str_eq(names->group, kind->group) &&
           (other < own ? is_ambiguous(kind, names) : is_ambiguous(names, kind));
}

static bool serve_same_kind(const struct kinds_unit *a, const struct kinds_unit *b)
{
    return a->kind_count > 0 && b->kind_count > 0 && tt_str_eq(a->names->kind, b->names->kind);
}

/* Returns the kind whose names keep `own` from being served, or NULL. The first `base_count`
 * entries do not belong to the snapshot's definitions. */
static const struct tt_kind *find_conflict(const struct tt_kinds *kinds, size_t base_count,
                                           const struct defined *own)
{
    const struct tt_kind *kind = own->unit->names;
    for (size_t i = 0; i < base_count; i++) {
        const struct tt_kind *other = kinds->entries[i].kind;
        if (tt_str_eq(other->group, kind->group) && is_ambiguous(kind, other)) {
            return other;
        }
    }
    for (size_t i = 0; i < kinds->defined_count; i++) {
        const struct defined *other = &kinds->defined[i];
        if (shares_name(own, kind, other) &&
            (!own->is_established || serve_same_kind(own->unit, other->unit))) {
            return other->unit->names;
        }
    }
    return NULL;
}

static const struct defined *find_defined(const struct tt_kinds *kinds, struct tt_str name)
{
    for (size_t i = 0; i < kinds->defined_count; i++) {
        if (tt_str_eq_c(name, kinds->defined[i].name)) {
            return &kinds->defined[i];
        }
    }
    return NULL;
}

static const struct tt_type *metadata_type(const struct tt_kinds *kinds)
{
    return tt_kinds_type(kinds, TT_STR("io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"));
}

static bool is_established(struct tt_str json)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4 << 10, UNIT_SIZE_MAX);
    struct tt_str status = tt_json_find_value(json, TT_STR("status"));
    yyjson_doc *doc = NULL;
    if (status.len == 0 || tt_json_read(arena, status, &doc, NULL) != TT_OK) {
        return false;
    }
    yyjson_val *condition = tt_condition_find_in_status(yyjson_doc_get_root(doc), "Established");
    return yyjson_equals_str(yyjson_obj_get(condition, "status"), "True");
}

/* Loads a definition. `count` and `size` are the totals of it and all older ones. Reads `current`
 * without the lock, because only the single writer changes it. */
static void define_one(struct tt_registry *registry, const struct tt_definition *definition,
                       size_t count, size_t size, struct defined *defined)
{
    struct tt_kinds *current = registry->current;
    const struct defined *previous = find_defined(current, definition->name);
    bool is_unchanged = previous != NULL && previous->revision == definition->revision;
    *defined = (struct defined){.name = tt_str_xdup(definition->name),
                                .revision = definition->revision,
                                .is_established = is_unchanged ? previous->is_established
                                                               : is_established(definition->json)};
    if (count > TT_DEFINITIONS_MAX || size > ESTABLISHED_SIZE_MAX ||
        (size > TT_DEFINITIONS_SIZE_MAX && !defined->is_established)) {
        (void)snprintf(defined->problem, sizeof defined->problem,
                       "a cluster can have at most %d definitions with a total of %d MiB",
                       TT_DEFINITIONS_MAX, TT_DEFINITIONS_SIZE_MAX >> 20);
        return;
    }
    defined->size = definition->json.len;
    if (is_unchanged && previous->unit != NULL) {
        (void)pthread_mutex_lock(&registry->lock);
        defined->unit = previous->unit;
        defined->unit->refs++;
        (void)pthread_mutex_unlock(&registry->lock);
        return;
    }
    struct tt_err err;
    tt_err_init(&err);
    if (kinds_unit_define(definition, metadata_type(current), &defined->unit, &err) != TT_OK) {
        (void)snprintf(defined->problem, sizeof defined->problem, "%s", tt_err_cause(&err));
    }
}

/* Adds the definition's kinds to the snapshot, or records the name conflict. Requires the lock. */
static void accept(struct tt_kinds *next, size_t base_count, struct defined *defined)
{
    struct kinds_unit *unit = defined->unit;
    if (unit == NULL || unit->names == NULL) {
        return;
    }
    const struct tt_kind *conflict = find_conflict(next, base_count, defined);
    defined->is_accepted = conflict == NULL;
    if (conflict != NULL) {
        (void)snprintf(defined->problem, sizeof defined->problem,
                       "one of its names is already in use by %.*s.%.*s",
                       TT_STR_ARG(conflict->plural), TT_STR_ARG(conflict->group));
        return;
    }
    for (size_t i = 0; i < unit->kind_count; i++) {
        snapshot_push(next, unit->kinds[i], unit);
    }
}

/* Accepts the established definitions, and then the others. */
static void accept_all(struct tt_kinds *next)
{
    size_t base_count = next->count;
    for (int round = 0; round < 2; round++) {
        for (size_t i = 0; i < next->defined_count; i++) {
            if (next->defined[i].is_established == (round == 0)) {
                accept(next, base_count, &next->defined[i]);
            }
        }
    }
}

static void publish(struct tt_registry *registry, struct tt_kinds *next)
{
    snapshot_sort(next);
    next->generation = registry->current->generation + 1;
    struct tt_kinds *old = registry->current;
    registry->current = next;
    atomic_store_explicit(&registry->generation, next->generation, memory_order_release);
    (void)snapshot_drop(old); /* never the last reference: the owner holds one */
}

static bool is_same(const struct tt_kinds *kinds, const struct tt_definition *definitions,
                    size_t count)
{
    bool same = kinds->defined_count == count;
    for (size_t i = 0; same && i < count; i++) {
        same = tt_str_eq_c(definitions[i].name, kinds->defined[i].name) &&
               definitions[i].revision == kinds->defined[i].revision;
    }
    return same;
}

static struct defined *define_all(struct tt_registry *registry,
                                  const struct tt_definition *definitions, size_t count)
{
    struct defined *all = tt_xcalloc(count + 1, sizeof *all);
    size_t size = 0;
    for (size_t i = 0; i < count; i++) {
        size += definitions[i].json.len;
        define_one(registry, &definitions[i], i + 1, size, &all[i]);
    }
    return all;
}

void tt_registry_define(struct tt_registry *registry, const struct tt_definition *definitions,
                        size_t count, uint64_t revision)
{
    /* There is a single writer, so the current snapshot is stable without the lock. */
    if (!is_same(registry->current, definitions, count)) {
        struct defined *all = define_all(registry, definitions, count);
        (void)pthread_mutex_lock(&registry->lock);
        struct kinds_unit *builtin = registry->current->builtin;
        size_t kinds = builtin->kind_count;
        for (size_t i = 0; i < count; i++) {
            kinds += all[i].unit != NULL ? all[i].unit->kind_count : 0;
        }
        struct tt_kinds *next = snapshot_new(registry, builtin, kinds);
        next->defined = all;
        next->defined_count = count;
        for (size_t i = 0; i < builtin->kind_count; i++) {
            snapshot_push(next, builtin->kinds[i], builtin);
        }
        accept_all(next);
        publish(registry, next);
        (void)pthread_mutex_unlock(&registry->lock);
    }
    atomic_store_explicit(&registry->revision, revision, memory_order_release);
}

struct tt_kinds *tt_kinds_extend(const struct tt_kinds *kinds,
                                 const struct tt_definition *definitions, size_t count)
{
    struct defined *all = tt_xcalloc(count + 1, sizeof *all);
    size_t total = kinds->count;
    for (size_t i = 0; i < count; i++) {
        all[i].name = tt_str_xdup(definitions[i].name);
        if (kinds_unit_define(&definitions[i], metadata_type(kinds), &all[i].unit, NULL) == TT_OK) {
            total += all[i].unit->kind_count;
        }
    }
    (void)pthread_mutex_lock(&kinds->registry->lock);
    struct tt_kinds *next = snapshot_new(kinds->registry, kinds->builtin, total);
    next->defined = all;
    next->defined_count = count;
    for (size_t i = 0; i < kinds->count; i++) {
        snapshot_push(next, kinds->entries[i].kind, kinds->entries[i].unit);
    }
    (void)pthread_mutex_unlock(&kinds->registry->lock);
    accept_all(next); /* needs no lock, because the units are not shared */
    snapshot_sort(next);
    return next;
}

/* Checks the names of `unit`, the new form of `own`. Allows a conflict that both definitions
 * already have, so that it does not block unrelated updates. */
static int check_names(const struct tt_kinds *kinds, const struct defined *own,
                       const struct kinds_unit *unit, struct tt_err *err)
{
    for (size_t i = 0; i < kinds->defined_count; i++) {
        const struct defined *other = &kinds->defined[i];
        if (!shares_name(own, unit->names, other) ||
            (own->is_accepted && shares_name(own, own->unit->names, other) &&
             !serve_same_kind(unit, other->unit))) {
            continue;
        }
        bool stays_unserved =
            !own->is_accepted && (other < own || (other->is_established && !own->is_established));
        return stays_unserved ? TT_OK
                              : TT_FAIL(err, TT_EINVALID,
                                        "spec.names: a name is already in use by %s; choose "
                                        "another name, or update that definition first",
                                        other->name);
    }
    return TT_OK;
}

int tt_kinds_check_update(const struct tt_kinds *kinds, const struct tt_definition *definition,
                          struct tt_err *err)
{
    const struct defined *own = find_defined(kinds, definition->name);
    if (own == NULL || own->size == 0) {
        return TT_OK;
    }
    size_t size = definition->json.len;
    for (size_t i = 0; i < kinds->defined_count; i++) {
        size += &kinds->defined[i] != own ? kinds->defined[i].size : 0;
    }
    if (size > TT_DEFINITIONS_SIZE_MAX && definition->json.len > own->size) {
        return TT_FAIL(err, TT_EINVALID,
                       "the cluster's definitions would exceed %d MiB; delete unused definitions",
                       TT_DEFINITIONS_SIZE_MAX >> 20);
    }
    struct kinds_unit *unit = NULL;
    int r =
        kinds_unit_define(definition, metadata_type(kinds), &unit, own->unit != NULL ? err : NULL);
    if (r != TT_OK) {
        return own->unit != NULL ? r : TT_OK;
    }
    r = unit->names != NULL ? check_names(kinds, own, unit, err) : TT_OK;
    kinds_unit_free(unit);
    return r;
}

const char *tt_kinds_name_conflict(const struct tt_kinds *kinds, struct tt_str name)
{
    const struct defined *own = find_defined(kinds, name);
    for (size_t i = 0; own != NULL && own->is_accepted && i < kinds->defined_count; i++) {
        if (shares_name(own, own->unit->names, &kinds->defined[i])) {
            return kinds->defined[i].name;
        }
    }
    return NULL;
}

uint64_t tt_registry_revision(const struct tt_registry *registry)
{
    return atomic_load_explicit(&registry->revision, memory_order_acquire);
}

bool tt_kinds_defined(const struct tt_kinds *kinds, struct tt_str name, const char **ret_problem)
{
    const struct defined *defined = find_defined(kinds, name);
    if (defined != NULL) {
        *ret_problem = defined->problem;
    }
    return defined != NULL;
}

struct tt_kinds *tt_registry_get(struct tt_registry *registry)
{
    (void)pthread_mutex_lock(&registry->lock);
    struct tt_kinds *kinds = registry->current;
    kinds->refs++;
    (void)pthread_mutex_unlock(&registry->lock);
    return kinds;
}

uint64_t tt_registry_generation(const struct tt_registry *registry)
{
    return atomic_load_explicit(&registry->generation, memory_order_acquire);
}

struct tt_map *tt_kinds_lock_cache(const struct tt_kinds *kinds)
{
    (void)pthread_mutex_lock(&kinds->registry->cache_lock);
    return kinds->registry->cache;
}

void tt_kinds_unlock_cache(const struct tt_kinds *kinds)
{
    (void)pthread_mutex_unlock(&kinds->registry->cache_lock);
}

struct tt_kinds *tt_kinds_ref(struct tt_kinds *kinds)
{
    (void)pthread_mutex_lock(&kinds->registry->lock);
    kinds->refs++;
    (void)pthread_mutex_unlock(&kinds->registry->lock);
    return kinds;
}

void tt_kinds_unref(struct tt_kinds *kinds)
{
    if (kinds == NULL) {
        return;
    }
    struct tt_registry *registry = kinds->registry;
    (void)pthread_mutex_lock(&registry->lock);
    bool last = snapshot_drop(kinds);
    (void)pthread_mutex_unlock(&registry->lock);
    if (last) {
        registry_destroy(registry);
    }
}

void tt_kinds_free(struct tt_kinds *kinds)
{
    tt_kinds_unref(kinds);
}

uint64_t tt_kinds_generation(const struct tt_kinds *kinds)
{
    return kinds->generation;
}

const struct tt_kind *tt_kinds_resource(const struct tt_kinds *kinds, struct tt_str group,
                                        struct tt_str version, struct tt_str plural)
{
    const struct tt_kind key = {.group = group, .version = version, .plural = plural};
    size_t low = 0, high = kinds->count;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        int c = cmp_kind(kinds->entries[mid].kind, &key);
        if (c == 0) {
            return kinds->entries[mid].kind;
        }
        low = c < 0 ? mid + 1 : low;
        high = c < 0 ? high : mid;
    }
    return NULL;
}

/* Returns the index of the first name that does not sort before `text`. */
static size_t first_name(const struct tt_kinds *kinds, struct tt_str text)
{
    const struct name key = {.text = text};
    size_t low = 0, high = 2 * kinds->count;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (cmp_name(&kinds->names[mid], &key) < 0) {
            low = mid + 1;
        } else {
            high = mid;
        }
    }
    return low;
}

static bool has_name_at(const struct tt_kinds *kinds, size_t index, struct tt_str text)
{
    return index < 2 * kinds->count && tt_str_eq_nocase(kinds->names[index].text, text);
}

const struct tt_kind *tt_kinds_kind(const struct tt_kinds *kinds, struct tt_str api_version,
                                    struct tt_str kind)
{
    for (size_t i = first_name(kinds, kind); has_name_at(kinds, i, kind); i++) {
        const struct tt_kind *at = kinds->names[i].kind;
        if (tt_str_eq(at->kind, kind) && tt_str_eq(at->api_version, api_version)) {
            return at;
        }
    }
    return NULL;
}

const struct tt_kind *tt_kinds_owner(const struct tt_kinds *kinds, struct tt_str api_version,
                                     struct tt_str kind)
{
    const struct tt_kind *exact = tt_kinds_kind(kinds, api_version, kind);
    ptrdiff_t slash = tt_str_find(api_version, '/');
    if (exact != NULL || slash < 0) {
        return exact;
    }
    for (size_t i = first_name(kinds, kind); has_name_at(kinds, i, kind); i++) {
        const struct tt_kind *at = kinds->names[i].kind;
        if (at->schema != NULL && tt_str_eq(at->kind, kind) &&
            tt_str_eq(at->group, tt_str_head(api_version, (size_t)slash))) {
            return at;
        }
    }
    return NULL;
}

const struct tt_kind *tt_kinds_lookup(const struct tt_kinds *kinds, struct tt_str name)
{
    const struct tt_kind *found = NULL;
    for (size_t i = first_name(kinds, name); has_name_at(kinds, i, name); i++) {
        const struct tt_kind *at = kinds->names[i].kind;
        if (at->is_other_version || at == found) { /* the plural of Endpoints equals its name */
            continue;
        }
        if (found != NULL) {
            return NULL;
        }
        found = at;
    }
    return found;
}

const struct tt_type *tt_kinds_type(const struct tt_kinds *kinds, struct tt_str name)
{
    const struct tt_type *type = kinds_unit_type(kinds->builtin, name);
    for (size_t i = 0; type == NULL && i < kinds->count; i++) {
        if (kinds->entries[i].unit != kinds->builtin) {
            type = kinds_unit_type(kinds->entries[i].unit, name);
        }
    }
    return type;
}

size_t tt_kinds_count(const struct tt_kinds *kinds)
{
    return kinds->count;
}

const struct tt_kind *tt_kinds_at(const struct tt_kinds *kinds, size_t index)
{
    TT_ASSERT(index < kinds->count);
    return kinds->entries[index].kind;
}

bool tt_kinds_has_group_version(const struct tt_kinds *kinds, struct tt_str group,
                                struct tt_str version)
{
    for (size_t i = 0; i < kinds->count; i++) {
        const struct tt_kind *at = kinds->entries[i].kind;
        if (tt_str_eq(at->group, group) && tt_str_eq(at->version, version)) {
            return true;
        }
    }
    return false;
}
