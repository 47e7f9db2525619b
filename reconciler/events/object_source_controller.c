/* Publishes the changes that ObjectSources select, from the store's history (ADR 0466). The events
 * commit together with status.revision, so each change is published once.
 *
 * A source that has nothing to publish advances only in memory. One checkpoint row records that for
 * all ready sources, so that a new leader does not mistake compacted history for a gap. */
#include "reconciler/events/events.h"

#include <inttypes.h>

#include "api/admission/plugins/events/object_source.h"
#include "base/clock.h"
#include "base/intmath.h"
#include "base/map.h"
#include "lib/json/find.h"
#include "model/object/condition.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/streams/publish.h"
#include "reconciler/events/object_event.h"
#include "store/cache/watch_cache.h"

enum {
    SOURCES_MAX = 1 << 20,
    SCRATCH_SIZE_MAX = 128 << 20,
    BATCH_SIZE = 192 << 10, /* with one more event, it fits into the smallest Topic */
    WORK_MAX = 2 << 20,     /* bytes of objects that one pass reads */
    CHANGE_WORK = 32,       /* the equivalent of skipping a change */
    SLICE_NS = 5000000,     /* the bytes do not reflect the cost of a selector */
    BATCH_DELAY_MS = 10,
    BLOCKED_RETRY_MS = 1000,
    CHECKPOINT_MS = 10000,
};
#define TABLE      "objectsources"
#define CHECKPOINT "checkpoint" /* the row, and the key that writes it */

struct known_source {
    struct tt_buf prefix; /* of the watched keys */
    uint64_t scanned;     /* nothing up to this revision remains to be published */
    uint64_t created;     /* create_revision of the ObjectSource that `scanned` belongs to */
    bool is_blocked;      /* a timer retries it */
};
struct source_controller {
    struct tt_controller base;
    struct tt_map *sources; /* key → struct known_source */
    struct tt_rbac *rbac;
    struct tt_arena *scratch;
    uint64_t revision; /* as of the last poll */
};
/* One pass for a source. */
struct run {
    struct object_batch batch;
    struct known_source *known;
    struct tt_topic topic;
    struct tt_condition ready;
    uint64_t cursor;
    bool has_gap;
};

static struct source_controller *self_of(struct tt_controller *base)
{
    return TT_CONTAINER_OF(base, struct source_controller, base);
}

static bool is_ready(const struct tt_view *view)
{
    return tt_str_eq_c(tt_json_get_str(tt_condition_find(view->root, "Ready"), "status"), "True");
}

/* Returns the revision of the checkpoint, which includes its own write if that came next. */
static uint64_t read_checkpoint(const struct tt_version *version)
{
    const struct tt_item *row = tt_version_get(version, TT_STR("t/" TABLE "/" CHECKPOINT));
    uint64_t revision = 0;
    return row != NULL && tt_str_to_u64(tt_json_find_value(row->value.bytes, TT_STR("revision")),
                                        &revision)
               ? revision + (row->mod_revision == revision + 1)
               : 0;
}

/* Returns the revision after which a source continues. The checkpoint covers only the sources that
 * were ready when it was computed. */
static uint64_t cursor_of(const struct tt_pass *pass, const struct tt_view *view,
                          const struct known_source *known)
{
    uint64_t checkpoint = read_checkpoint(pass->version);
    uint64_t cursor =
        tt_u64_max(view->item->create_revision, (uint64_t)tt_view_i64(view, "status.revision", 0));
    if (is_ready(view) && checkpoint >= view->item->mod_revision) {
        cursor = tt_u64_max(cursor, checkpoint);
    }
    bool is_same = known != NULL && known->created == view->item->create_revision;
    return tt_u64_max(cursor, is_same ? known->scanned : 0);
}

struct checkpoint {
    const struct source_controller *self;
    struct tt_pass *pass;
    uint64_t revision;
};

static int lower_checkpoint(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct checkpoint *checkpoint = ctx;
    TT_AUTO_FREE char *key =
        tt_xasprintf("%.*s/%.*s", TT_STR_ARG(view->ref.ns), TT_STR_ARG(view->ref.name));
    const struct known_source *known = tt_map_get(checkpoint->self->sources, tt_str_c(key));
    (void)err;
    if (is_ready(view) && !tt_view_is_deleting(view)) { /* a deleted source never advances */
        checkpoint->revision =
            tt_u64_min(checkpoint->revision, cursor_of(checkpoint->pass, view, known));
    }
    return TT_OK;
}

static int write_checkpoint(const struct source_controller *self, struct tt_pass *pass,
                            struct tt_err *err)
{
    const struct tt_object_ref all = {TT_STR(TT_EVENTS_GROUP), TT_STR(TABLE), TT_STR(""),
                                      TT_STR("")};
    struct checkpoint checkpoint = {self, pass, tt_version_revision(pass->version)};
    int r = tt_pass_each(pass, &all, lower_checkpoint, &checkpoint, err);
    if (r != TT_OK || checkpoint.revision <= read_checkpoint(pass->version)) {
        return r;
    }
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, 64);
    tt_buf_printf(&row, "{\"revision\":%" PRIu64 "}", checkpoint.revision);
    return tt_pass_put_row(pass, TT_STR(TABLE), TT_STR(CHECKPOINT), &row, err);
}

/* Makes the source wait at its cursor. Returns false. */
static bool block(struct run *run, const char *reason, const char *message)
{
    const char *copy = tt_arena_printf(run->batch.pass->arena, "%s", message);
    run->ready = (struct tt_condition){"Ready", "False", reason, tt_str_c(copy ? copy : "")};
    run->known->is_blocked = true;
    tt_pass_requeue_after(run->batch.pass, BLOCKED_RETRY_MS);
    return false;
}

/* Finds the kind and the Topic, and authorizes their use. Returns false if the source must wait. */
static bool resolve(struct source_controller *self, struct run *run, struct tt_identity *identity)
{
    struct tt_pass *pass = run->batch.pass;
    const struct tt_view *view = run->batch.source;
    struct tt_str topic = tt_view_str(view, "spec.topic");
    struct tt_err cause;
    tt_err_init(&cause);
    if (tt_object_selection_compile(pass->arena, pass->kinds, yyjson_obj_get(view->root, "spec"),
                                    &run->batch.selection, &cause) != TT_OK) {
        return block(run, "KindNotFound", tt_err_cause(&cause));
    }
    const struct tt_kind *kind = run->batch.selection.kind;
    int r = tt_pass_identity(pass, &self->rbac, view->ref.ns, view->root, identity, &cause);
    if (r == TT_OK && identity->is_restricted) {
        r = tt_authorize_object_source(&identity->admission, view->ref.ns, kind, topic, &cause);
    }
    if (r != TT_OK) {
        return block(run, TT_REASON_PAUSED, tt_pass_pause(pass, identity, &cause).ptr);
    }
    run->batch.publisher = identity->deputy != NULL ? identity->deputy->subject.user : TT_STR("");
    const struct tt_object_ref watched = {kind->group, kind->plural,
                                          kind->namespaced ? view->ref.ns : TT_STR(""), TT_STR("")};
    tt_buf_reset(&run->known->prefix);
    if (tt_key_list_prefix(&run->known->prefix, &watched, &cause) != TT_OK) {
        return block(run, "KindNotFound", tt_err_cause(&cause));
    }
    return tt_topic_find(pass->version, view->ref.ns, topic, &run->topic, &cause) == TT_OK ||
           block(run, "TopicNotFound", tt_err_cause(&cause));
}

/* Adds the events for the changes that one pass may read, and stores the last revision of those. */
static int add_changes(struct run *run, struct tt_change_reader *reader, uint64_t *ret_revision,
                       struct tt_err *err)
{
    uint64_t until_ns = tt_clock_ns(tt_clock_real()) + SLICE_NS;
    struct tt_change change;
    int r = TT_OK;
    for (size_t work = 0; r == TT_OK && tt_change_reader_next(reader, &change);) {
        const struct tt_item *item = change.item != NULL ? change.item : change.prev;
        if (tt_str_starts(item->key, tt_buf_view(&run->known->prefix))) {
            r = object_batch_add(&run->batch, &change, err);
            work += item->value.bytes.len;
        }
        work += CHANGE_WORK;
        if (work >= WORK_MAX || run->batch.records.len >= BATCH_SIZE ||
            tt_clock_ns(tt_clock_real()) > until_ns) {
            break;
        }
    }
    *ret_revision = reader->revision;
    if (reader->revision < tt_version_revision(run->batch.pass->version)) {
        tt_pass_requeue_after(run->batch.pass, 1);
    }
    return r;
}

/* Collects the events after the cursor, and stores the last revision that it has read. */
static int collect(struct run *run, uint64_t *ret_revision, bool *ret_has_gap, struct tt_err *err)
{
    const struct tt_version *version = run->batch.pass->version;
    struct tt_str scope = tt_buf_view(&run->known->prefix);
    struct tt_change_reader reader;
    int r = tt_change_reader_init_oldest(&reader, version, scope, run->cursor, err);
    *ret_has_gap = r == TT_OK && reader.revision > run->cursor;
    if (*ret_has_gap) {
        r = object_batch_add_gap(&run->batch, run->cursor, reader.revision, err);
    }
    r = r != TT_OK ? r : add_changes(run, &reader, ret_revision, err);
    tt_change_reader_fini(&reader);
    return r;
}

static int publish(struct run *run, struct tt_err *err)
{
    struct tt_pass *pass = run->batch.pass;
    uint64_t revision = 0;
    bool has_gap;
    struct tt_err cause;
    tt_err_init(&cause);
    int r = collect(run, &revision, &has_gap, err);
    if (r != TT_OK) {
        return r;
    }
    if (run->batch.count == 0) { /* otherwise the commit may still fail */
        run->known->scanned = revision;
    }
    r = tt_pass_publish(pass, &run->topic, tt_buf_view(&run->batch.records), &cause);
    if (r != TT_OK) {
        run->batch.count = 0;
        (void)block(run, r == TT_EFORBIDDEN ? "UpgradeNotFinalized" : "TopicFull",
                    tt_err_cause(&cause));
        return TT_OK;
    }
    run->has_gap = has_gap;
    run->cursor = revision;
    return TT_OK;
}

static bool set_number(struct tt_object *object, const char *path, int64_t number)
{
    return tt_json_set(object->doc, object->root, path, yyjson_mut_sint(object->doc, number));
}

static int report(const struct run *run, struct tt_err *err)
{
    struct tt_pass *pass = run->batch.pass;
    const struct tt_view *view = run->batch.source;
    struct tt_object object;
    int r = tt_pass_edit_status(pass, view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    /* The status write takes a revision itself, so it must not always record the newest one. */
    bool saves_cursor = run->batch.count > 0 || run->known->is_blocked || !is_ready(view);
    bool ok = set_number(&object, "status.observedGeneration",
                         tt_view_i64(view, "metadata.generation", 0)) &&
              set_number(&object, "status.published",
                         tt_view_i64(view, "status.published", 0) + run->batch.count) &&
              (!saves_cursor || set_number(&object, "status.revision", (int64_t)run->cursor)) &&
              (!run->has_gap ||
               set_number(&object, "status.gaps", tt_view_i64(view, "status.gaps", 0) + 1)) &&
              tt_pass_set_condition(pass, view, &object, &run->ready);
    return ok ? tt_pass_put_status(pass, view, &object, err) : TT_TOO_LARGE(err, "the status");
}

static void known_free(void *value)
{
    struct known_source *known = value;
    tt_buf_fini(&known->prefix);
    tt_free(known);
}

static int reconcile_source(struct source_controller *self, struct tt_pass *pass,
                            const struct tt_view *view, struct tt_err *err)
{
    struct known_source *known = tt_map_get(self->sources, pass->key);
    if (known == NULL) {
        known = TT_NEW(struct known_source);
        tt_buf_init(&known->prefix, TT_OBJECT_KEY_SIZE_MAX);
        int r = tt_map_set(self->sources, pass->key, known, err);
        if (r != TT_OK) {
            known_free(known);
            return r;
        }
    }
    struct tt_identity identity = {.deputy = NULL};
    struct run run = {.batch = {.pass = pass, .source = view, .scratch = self->scratch},
                      .known = known,
                      .ready = {"Ready", "True", "Ready", TT_STR("")},
                      .cursor = cursor_of(pass, view, known)};
    known->scanned = run.cursor;
    known->created = view->item->create_revision;
    known->is_blocked = false;
    tt_buf_init(&run.batch.records, TT_STREAM_APPEND_SIZE_MAX);
    int r = resolve(self, &run, &identity) ? publish(&run, err) : TT_OK;
    tt_buf_fini(&run.batch.records);
    tt_arena_reset(self->scratch);
    if (r == TT_OK) {
        r = report(&run, err);
    }
    if (r != TT_OK) {
        tt_pass_truncate(pass, 0); /* no event may commit without the cursor */
    }
    return r;
}

static int reconcile(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                     struct tt_err *err)
{
    struct source_controller *self = self_of(base);
    struct tt_object_ref ref = {.group = TT_STR(TT_EVENTS_GROUP), .resource = TT_STR(TABLE)};
    struct tt_view view;
    if (!tt_object_key_split(key, &ref.ns, &ref.name)) {
        return write_checkpoint(self, pass, err);
    }
    int r = tt_pass_get(pass, &ref, &view, err);
    if (r == TT_OK && (view.item == NULL || tt_view_is_deleting(&view))) {
        (void)tt_map_remove(self->sources, key); /* it may be unknown */
        return TT_OK;
    }
    return r == TT_OK ? reconcile_source(self, pass, &view, err) : r;
}

/* Adds the list prefixes of the objects that have changed since the last poll to `changed`. Returns
 * false if they are unknown. */
static bool find_changes(struct source_controller *self, const struct tt_version *version,
                         struct tt_map *changed)
{
    struct tt_history_cursor history;
    struct tt_change change;
    struct tt_object_ref ref;
    bool ok =
        self->revision > 0 && tt_history_seek(version, self->revision, &history, NULL) == TT_OK;
    while (ok && tt_history_next(version, &history, &change)) {
        const struct tt_item *item = change.item != NULL ? change.item : change.prev;
        if (item != NULL && tt_key_parse(item->key, &ref)) {
            size_t size = item->key.len - ref.name.len - (ref.ns.len == 0);
            ok = tt_map_set(changed, tt_str_head(item->key, size), self, NULL) == TT_OK;
        }
    }
    return ok;
}

/* Reads the new history once for all sources, and enqueues those that it concerns. */
static void poll_sources(struct tt_controller *base, struct tt_version *version,
                         struct tt_observer *observer)
{
    struct source_controller *self = self_of(base);
    uint64_t revision = tt_version_revision(version);
    if (revision == self->revision || tt_map_count(self->sources) == 0) {
        self->revision = revision;
        return;
    }
    struct tt_map *changed = tt_map_new(SOURCES_MAX, NULL);
    bool is_known = find_changes(self, version, changed);
    struct tt_str key;
    void *value;
    for (size_t at = 0; tt_map_next(self->sources, &at, &key, &value);) {
        struct known_source *known = value;
        if (known->is_blocked || known->scanned >= revision) {
            continue;
        }
        if (is_known && known->scanned >= self->revision &&
            tt_map_get(changed, tt_buf_view(&known->prefix)) == NULL) {
            known->scanned = revision;
        } else {
            tt_observe_add(observer, key, BATCH_DELAY_MS);
        }
    }
    tt_map_free(changed);
    tt_observe_add(observer, TT_STR(CHECKPOINT), CHECKPOINT_MS);
    self->revision = revision;
}

static void free_controller(struct tt_controller *base)
{
    struct source_controller *self = self_of(base);
    tt_map_free(self->sources);
    tt_rbac_unref(self->rbac);
    tt_arena_free(self->scratch);
    tt_free(self);
}

/* It has no `reset`, because what it knows about the history stays true. */
static const struct tt_controller declaration = {
    .name = "object-source",
    .component = "event-controller",
    .is_pausable = true,
    .needs_all_kinds = true,
    .resource = {.group = TT_EVENTS_GROUP, .plural = TABLE},
    .watches = {{TT_EVENTS_GROUP, "topics", TT_ENQUEUE_ALL_IN_NAMESPACE,
                 .predicate = tt_predicate_created}},
    .poll = poll_sources,
    .reconcile = reconcile,
    .free = free_controller,
};

struct tt_controller *tt_object_source_controller_new(void)
{
    struct source_controller *self = TT_NEW(struct source_controller);
    tt_controller_init(&self->base, &declaration);
    self->sources = tt_map_new(SOURCES_MAX, known_free);
    self->scratch = tt_arena_new(32 << 10, SCRATCH_SIZE_MAX);
    return &self->base;
}
