/* Maps "<namespace>/<resource>" to Task names. The first call starts listing all Tasks in steps,
 * and the store's history supplies the changes during and after that. History is read only on a
 * poll, also in steps. If it has been compacted, all Tasks are relisted. */
#include "api/stepfunctions/work.h"

#include "base/map.h"
#include "lib/json/find.h"
#include "lib/json/json.h"

enum { NAMES_MAX = 1 << 20, LIST_STEP = 1024, FOLLOW_STEP = 4096 };
/* Bytes of Tasks that end a step. This is well above what clients can write between two steps, so
 * that the index catches up. */
enum { STEP_SIZE = 16 << 20 };
enum { RESOURCE_SIZE_MAX = 4 * 256 }; /* a poll's activityArn has at most 256 characters */
#define TASKS "o/workflow.tutti.dev/tasks/"

struct entry {
    uint64_t reserved_until_ms; /* 0: the Task has not been offered to a poll */
};

struct states_work {
    struct tt_map *by_resource; /* values are owned maps from names to owned entries */
    uint64_t revision;          /* changes are processed up to here */
    struct tt_buf list_key;     /* next key to list; "": listing is complete */
    bool needs_relist;          /* the index must be rebuilt */
    bool has_overflowed;        /* a name was dropped */
};

static void free_names(void *names)
{
    tt_map_free(names);
}

struct states_work *states_work_new(void)
{
    struct states_work *work = TT_NEW(struct states_work);
    work->by_resource = tt_map_new(NAMES_MAX, free_names);
    work->needs_relist = true;
    tt_buf_init(&work->list_key, 2048);
    return work;
}

void states_work_free(struct states_work *work)
{
    if (work != NULL) {
        tt_map_free(work->by_resource);
        tt_buf_fini(&work->list_key);
        tt_free(work);
    }
}

static void add(struct states_work *work, struct tt_str term, struct tt_str name)
{
    struct tt_map *names = tt_map_get(work->by_resource, term);
    if (names == NULL) {
        names = tt_map_new(NAMES_MAX, tt_free);
        if (tt_map_set(work->by_resource, term, names, NULL) != TT_OK) {
            tt_map_free(names);
            work->has_overflowed = true;
            return;
        }
    }
    if (tt_map_get(names, name) != NULL) {
        return;
    }
    struct entry *entry = TT_NEW(struct entry);
    if (tt_map_set(names, name, entry, NULL) != TT_OK) {
        tt_free(entry);
        work->has_overflowed = true;
    }
}

static void drop(struct states_work *work, struct tt_str term, struct tt_str name)
{
    struct tt_map *names = tt_map_get(work->by_resource, term);
    if (names != NULL && tt_map_remove(names, name) && tt_map_count(names) == 0) {
        (void)tt_map_remove(work->by_resource, term); /* known to exist */
    }
}

/* Adds a Task to the index or removes it. For a deleted Task, item is its last state. */
static void index_task(struct states_work *work, const struct tt_item *item, bool is_deleted,
                       struct tt_arena *scratch)
{
    struct tt_str name = tt_str_skip(item->key, sizeof TASKS - 1), ns;
    yyjson_doc *doc = NULL;
    tt_arena_reset(scratch);
    if (!tt_str_cut(&name, '/', &ns) ||
        tt_json_read(scratch, item->value.bytes, &doc, NULL) != TT_OK) {
        return;
    }
    yyjson_val *task = yyjson_doc_get_root(doc);
    struct tt_str resource = tt_json_get_str(task, "spec.resource");
    if (resource.len > RESOURCE_SIZE_MAX) { /* each worker would keep a copy outside the share */
        return;
    }
    const char *term = tt_arena_printf(scratch, "%.*s/%.*s", TT_STR_ARG(ns), TT_STR_ARG(resource));
    if (term == NULL) {
        return;
    }
    if (is_deleted || tt_json_get_str(task, "status.phase").len > 0) {
        drop(work, tt_str_c(term), name);
    } else {
        add(work, tt_str_c(term), name);
    }
}

static void begin_listing(struct states_work *work, const struct tt_version *version)
{
    tt_map_free(work->by_resource);
    work->by_resource = tt_map_new(NAMES_MAX, free_names);
    work->revision = tt_version_revision(version);
    work->needs_relist = work->has_overflowed = false;
    tt_buf_reset(&work->list_key);
    tt_buf_c(&work->list_key, TASKS);
}

static void list_step(struct states_work *work, struct tt_version *version,
                      struct tt_arena *scratch)
{
    TT_AUTO(tt_scan) scan = NULL;
    const struct tt_item *item = NULL;
    if (tt_scan_new(version, tt_buf_view(&work->list_key), TT_STR("o/workflow.tutti.dev/tasks0"), 0,
                    &scan, NULL) != TT_OK) {
        return;
    }
    size_t size = 0;
    for (size_t i = 0; i < LIST_STEP && size < STEP_SIZE && (item = tt_scan_next(scan)) != NULL;
         i++) {
        size += item->value.bytes.len;
        index_task(work, item, false, scratch);
        tt_buf_reset(&work->list_key);
        tt_buf_str(&work->list_key, item->key);
        tt_buf_char(&work->list_key, '\0'); /* the smallest following key */
    }
    if (item == NULL) {
        tt_buf_reset(&work->list_key);
    }
}

static bool is_claimed(const struct tt_item *task)
{
    return tt_json_find_str(task->value.bytes, TT_STR("status"), TT_STR("phase")).len > 0;
}

/* Applies one step of changes. Returns false if there may be more. */
static bool follow_step(struct states_work *work, struct tt_version *version,
                        struct tt_history_cursor *cursor, struct tt_arena *scratch)
{
    struct tt_change change;
    size_t size = 0;
    for (size_t i = 0; i < FOLLOW_STEP && size < STEP_SIZE; i++) {
        if (!tt_history_next(version, cursor, &change)) {
            work->revision = tt_version_revision(version);
            return true;
        }
        const struct tt_item *item = change.item != NULL ? change.item : change.prev;
        bool is_task = tt_str_starts(item->key, TT_STR(TASKS));
        size += is_task ? item->value.bytes.len : 0;
        /* A Task that was claimed before and after the change is not in the index. */
        if (is_task && !(change.prev != NULL && is_claimed(change.prev) && is_claimed(item))) {
            index_task(work, item, change.item == NULL, scratch);
        }
        work->revision = change.revision;
    }
    return false;
}

bool states_work_sync(struct states_work *work, struct tt_version *version,
                      struct tt_arena *scratch)
{
    struct tt_history_cursor cursor;
    bool is_behind = false;
    if (!work->needs_relist && tt_version_revision(version) < work->revision) {
        return true; /* the index is already ahead of this version */
    }
    if (work->needs_relist || tt_history_seek(version, work->revision, &cursor, NULL) != TT_OK) {
        begin_listing(work, version);
    } else {
        is_behind = !follow_step(work, version, &cursor, scratch);
    }
    if (work->list_key.len > 0) {
        list_step(work, version, scratch);
    }
    return work->list_key.len == 0 && !is_behind;
}

struct tt_str states_work_find(struct states_work *work, struct tt_str ns, struct tt_str resource,
                               size_t choices, uint64_t now_ms, bool *ret_has_reserved)
{
    TT_AUTO_BUF struct tt_buf term;
    struct tt_str found = TT_STR(""), name;
    struct entry *chosen = NULL;
    void *value;
    *ret_has_reserved = false;
    tt_buf_init(&term, 64 << 10);
    tt_buf_str(&term, ns);
    tt_buf_char(&term, '/');
    tt_buf_str(&term, resource);
    const struct tt_map *names = tt_map_get(work->by_resource, tt_buf_view(&term));
    for (size_t i = 0; names != NULL && choices > 0 && tt_map_next(names, &i, &name, &value);) {
        struct entry *entry = value;
        if (now_ms < entry->reserved_until_ms) {
            *ret_has_reserved = true;
            continue;
        }
        chosen = entry;
        found = name;
        choices--;
    }
    if (chosen != NULL && chosen->reserved_until_ms == 0) {
        chosen->reserved_until_ms = now_ms + STATES_RESERVATION_MS;
    }
    work->needs_relist = work->needs_relist || (found.len == 0 && work->has_overflowed);
    return found;
}
