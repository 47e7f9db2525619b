/* Watches are grouped into buckets by scope, and history is scanned once per published version.
 *   new ──run──▶ listing ──▶ catching ◀──▶ live ──▶ (freed)
 * An agent's watch of its own pods uses a per-node bucket, so a thousand such watches cost no more
 * than one. A live watch gets each change in its scope as one shared line. A full sink (TT_EBUSY)
 * returns the watch to catching and blocks it until drained; missed events are reread from history.
 * Listing and catching take bounded steps from a work list, so that a thousand resuming clients do
 * not stall the loop.
 * Compacted history ends a watch with ERROR 410, as does the expired scan (store/scan.h) of a
 * tenant's slow listing, unless the watch cache has the collection's changes (ADR 0622).
 * Being blocked for STALL_MS ends it with a final BOOKMARK. A watch that is
 * cancelled during a list traversal is freed afterwards. */
#include "api/watch/broadcaster.h"

#include "api/watch/event.h"
#include "api/watch/scope.h"
#include "api/watch/shares.h"
#include "base/cpu_share.h"
#include "base/intmath.h"
#include "base/map.h"
#include "model/object/keys.h"
#include "model/object/object.h"
#include "store/cache/watch_cache.h"
#include "store/scan.h"

enum {
    BUCKETS_MAX = 1 << 20,
    WATCHES_PER_CLIENT = 1000,
    STEP_CHANGES = 4096, /* changes or objects per step of one watch */
    STEP_SIZE = 1 << 20, /* bytes of objects per step, which a selector may parse */
    STEPS_PER_WORK = 16,
    LIVE_SLICE_MS = 50, /* per account and version; generous, as catching up shares no lines */
    WORK_SLICE_MS = 2,  /* per account and tt_broadcaster_work */
    STALL_MS = 4500,    /* plus one tick: closed within 5 s */
    SLOW_LISTING_MS = 5000,
    BOOKMARK_MS = 1000,
    BOOKMARK_SELDOM_MS = 10000, /* sparse interval, after MANY_CHANGES */
    BOOKMARK_RARE_MS = 60000,   /* sparse interval otherwise */
    MANY_CHANGES = 1000,        /* fewer changes are cheap to skip on resume */
};
enum watch_state { STATE_NEW, STATE_LISTING, STATE_CATCHING, STATE_LIVE, STATE_DEAD };

struct bucket {
    struct tt_list watches; /* by in_bucket; only live ones, as no account pays for skipping one */
    size_t count;           /* of watches in any state; freed at 0 */
    struct tt_str scope;    /* map key; stored after the struct */
    struct tt_str keys;     /* key prefix: scope without the node name */
};
struct tt_watch {
    struct tt_list in_bucket;           /* in bucket->watches; unlinked until it is live */
    struct tt_list in_all;              /* in the `all` or `dead` list */
    struct watch_member member;         /* runnable while listing or catching, unless blocked */
    struct tt_broadcaster *broadcaster; /* owner */
    struct bucket *bucket;              /* set by join */
    enum watch_state state;             /* NEW until run; DEAD until freed */
    struct tt_kinds *kinds;             /* a reference; keeps kind alive */
    const struct tt_kind *kind;         /* borrowed from kinds */
    struct watch_filter filter;         /* the caller's selectors; unused when DEAD */
    struct watch_form form;             /* columns is set until the first line */
    struct tt_watch_sink sink;          /* the caller's; unused when DEAD */
    struct tt_scan *scan;               /* while listing */
    const struct tt_item *pending;      /* listed item that the sink rejected; borrowed */
    uint64_t list_revision;             /* revision of the listed version */
    uint64_t sent;                      /* changes up to here were sent or filtered out */
    size_t uncharged_size;              /* bytes sent since the last charge */
    uint64_t blocked_ms;                /* when the sink became full; valid if blocked */
    uint64_t deadline_ms;               /* 0: none */
    uint64_t slow_ms;                   /* from then on, an expired scan ends the listing */
    uint64_t bookmark_ms;               /* when the next bookmark is due */
    uint64_t resume_revision;           /* newest revision sent; the client resumes there */
    uint64_t last_bookmark_ms;          /* when the last bookmark was sent */
    /* initial_end: the initial-events-end bookmark is still due. */
    bool blocked, bookmarks, sparse_bookmarks, initial_end;
};
struct tt_broadcaster {
    struct tt_store *store;       /* borrowed; read when catching up */
    const struct tt_clock *clock; /* borrowed; times stalls and bookmarks */
    struct tt_map *buckets;       /* scope -> struct bucket */
    struct watch_shares *shares;  /* owned; clients, accounts and runnable watches */
    struct tt_list all;           /* by in_all; watches that are not dead */
    struct tt_list dead;          /* by in_all; freed by sweep */
    struct watch_context shared;  /* for the change being published */
    struct watch_context private; /* for listing and catching watches */
    uint64_t revision;            /* live watches have seen all changes up to here */
    uint64_t compacted;           /* compaction revision at the last publish */
    size_t count;                 /* length of `all` */
    size_t node_buckets;          /* number of per-node buckets */
    struct tt_buf scope;          /* scratch key for per-node lookups */
    unsigned walking;             /* > 0: a traversal defers freeing */
};

struct tt_broadcaster *tt_broadcaster_new(struct tt_store *store, const struct tt_sealer *sealer,
                                          const struct tt_clock *clock, struct tt_cpu_share *cpu,
                                          uint32_t watches_per_client_max)
{
    struct tt_broadcaster *broadcaster = TT_NEW(struct tt_broadcaster);
    broadcaster->store = store;
    broadcaster->clock = clock;
    broadcaster->buckets = tt_map_new(BUCKETS_MAX, NULL);
    broadcaster->shares = watch_shares_new(
        clock, cpu, watches_per_client_max ? watches_per_client_max : WATCHES_PER_CLIENT);
    tt_list_init(&broadcaster->all);
    tt_list_init(&broadcaster->dead);
    tt_buf_init(&broadcaster->scope, 2 * TT_OBJECT_KEY_SIZE_MAX);
    watch_context_init(&broadcaster->shared, sealer, clock);
    watch_context_init(&broadcaster->private, sealer, clock);
    struct tt_version *version = tt_store_version(store);
    broadcaster->revision = tt_version_revision(version);
    tt_version_unref(version);
    return broadcaster;
}

static void bucket_leave(struct tt_watch *watch)
{
    struct bucket *bucket = watch->bucket;
    tt_list_remove(&watch->in_bucket);
    if (--bucket->count == 0) {
        watch->broadcaster->node_buckets -= bucket->keys.len < bucket->scope.len ? 1 : 0;
        (void)tt_map_remove(watch->broadcaster->buckets, bucket->scope); /* known to exist */
        tt_free(bucket);
    }
    watch->bucket = NULL;
}

static void watch_free(struct tt_watch *watch)
{
    tt_list_remove(&watch->in_all);
    watch_shares_leave(watch->broadcaster->shares, &watch->member);
    if (watch->bucket) {
        bucket_leave(watch);
    }
    tt_scan_free(watch->scan);
    tt_kinds_unref(watch->kinds);
    tt_free(watch);
}

static void watch_kill(struct tt_watch *watch)
{
    struct tt_broadcaster *broadcaster = watch->broadcaster;
    TT_ASSERT(watch->state != STATE_DEAD);
    watch->state = STATE_DEAD;
    tt_list_remove(&watch->in_all);
    tt_list_remove(&watch->member.in_work);
    tt_list_push_back(&broadcaster->dead, &watch->in_all);
    broadcaster->count--;
}

static void sweep(struct tt_broadcaster *broadcaster)
{
    while (broadcaster->walking == 0 && !tt_list_empty(&broadcaster->dead)) {
        watch_free(TT_CONTAINER_OF(broadcaster->dead.next, struct tt_watch, in_all));
    }
}

static void watch_end(struct tt_watch *watch)
{
    void (*ended)(void *ctx) = watch->sink.ended;
    void *ctx = watch->sink.ctx;
    watch_kill(watch);
    ended(ctx);
}

void tt_broadcaster_close(struct tt_broadcaster *broadcaster)
{
    while (!tt_list_empty(&broadcaster->all)) {
        watch_end(TT_CONTAINER_OF(broadcaster->all.next, struct tt_watch, in_all));
    }
    sweep(broadcaster);
}

void tt_broadcaster_free(struct tt_broadcaster *broadcaster)
{
    if (!broadcaster) {
        return;
    }
    TT_ASSERT(broadcaster->walking == 0);
    while (!tt_list_empty(&broadcaster->all)) {
        watch_kill(TT_CONTAINER_OF(broadcaster->all.next, struct tt_watch, in_all));
    }
    sweep(broadcaster);
    watch_context_fini(&broadcaster->shared);
    watch_context_fini(&broadcaster->private);
    tt_buf_fini(&broadcaster->scope);
    tt_map_free(broadcaster->buckets);
    watch_shares_free(broadcaster->shares);
    tt_free(broadcaster);
}

size_t tt_broadcaster_count(const struct tt_broadcaster *broadcaster)
{
    return broadcaster->count;
}

/* ---- sending ---- */

static void release_bytes(const void *owner)
{
    tt_bytes_unref((struct tt_bytes *)(uintptr_t)owner);
}

/* Sends a line and consumes the reference to it. */
static int send_line(struct tt_watch *watch, struct tt_bytes *line, enum tt_watch_line_type type)
{
    struct tt_http_part part = {.bytes = tt_str((const char *)line->ptr, line->size),
                                .owner = line,
                                .release = release_bytes};
    int r = watch->sink.write(watch->sink.ctx, &part, type);
    if (r) {
        tt_bytes_unref(line); /* the sink did not take it */
        watch->deadline_ms = r == TT_EFORBIDDEN ? 1 : watch->deadline_ms;
    }
    return r;
}

static void block(struct tt_watch *watch)
{
    if (!watch->blocked) {
        watch->blocked = true;
        watch->blocked_ms = tt_clock_ms(watch->broadcaster->clock);
    }
    tt_list_remove(&watch->member.in_work);
}

/* Sends an ERROR event and ends the watch at the next tick, outside any traversal. */
static void fail(struct tt_watch *watch, const struct tt_err *err)
{
    struct tt_bytes *line = watch_line_error(err);
    if (line != NULL) {
        (void)send_line(watch, line, TT_WATCH_LINE_LAST); /* best effort */
    }
    watch->deadline_ms = 1;
}

/* Makes the change sendable, which may replace *context. Returns an error if it is not. */
static int prepare_change(struct tt_watch *watch, struct watch_context **context)
{
    struct watch_context *from = *context;
    /* An object that is missing from the initial events counts as deleted. */
    bool is_lost =
        watch->state == STATE_LISTING && watch_context_is_unreadable(from, &watch->filter);
    if (!is_lost && !watch_context_needs_webhook(from, &watch->filter)) {
        return TT_OK;
    }
    struct tt_err err;
    tt_err_init(&err);
    *context = &watch->broadcaster->private;
    int r = is_lost ? TT_FAIL(&err, TT_ECORRUPT, "an object cannot be decrypted")
                    : watch_context_convert(*context, from, &watch->filter, &watch->sink, &err);
    if (r != TT_OK && r != TT_EPENDING) {
        fail(watch, &err);
    }
    return r;
}

/* Sends the current change to a watch. Returns 0 if it was sent or filtered out. */
static int send_change(struct tt_watch *watch, struct watch_context *context)
{
    const struct tt_item *item =
        context->now.item != NULL ? context->now.item : context->before.item;
    if (item != NULL && tt_field_selector_excludes_key(watch->filter.fields, item->key)) {
        return TT_OK;
    }
    int r = prepare_change(watch, &context);
    if (r) {
        return r;
    }
    enum watch_event event = watch_context_event(context, &watch->filter);
    if (event == WATCH_NONE) {
        return TT_OK;
    }
    struct tt_bytes *line = watch_context_line(context, event, &watch->form);
    if (!line) {
        struct tt_err err;
        tt_err_init(&err);
        r = TT_FAIL(&err, TT_ETOOLARGE, "an object cannot be encoded in the requested format");
        fail(watch, &err);
        return r;
    }
    size_t size = line->size;
    r = send_line(watch, line, TT_WATCH_LINE_EVENT);
    if (r == TT_OK) {
        watch->uncharged_size += size;
        watch->form.columns = false;
        watch->resume_revision = context->revision;
    }
    return r;
}

/* Calls send_change for a watch that watch_shares_admit has admitted, and charges its account. */
static int send_charged(struct tt_watch *watch, struct watch_context *context)
{
    int r = send_change(watch, context);
    watch_shares_charge(watch->broadcaster->shares, &watch->member, watch->uncharged_size);
    watch->uncharged_size = 0;
    return r;
}

/* Reports whether a watch that lists or catches up may continue in this turn. */
static bool admit(const struct tt_watch *watch)
{
    return watch_shares_admit(watch->broadcaster->shares, &watch->member, true);
}

static bool needs_defaults(const struct tt_watch *watch, const struct tt_item *item)
{
    return item != NULL && tt_object_may_lack_defaults(watch->kind, item->mod_revision);
}

/* Reports whether a live watch may receive the current change. Applying the defaults of a CRD can
 * cost far more than the write did, such as a deletion. */
static bool admit_live(const struct tt_watch *watch)
{
    const struct watch_context *change = &watch->broadcaster->shared;
    return watch_shares_admit(watch->broadcaster->shares, &watch->member,
                              needs_defaults(watch, change->now.item) ||
                                  needs_defaults(watch, change->before.item));
}

static void make_runnable(struct tt_watch *watch)
{
    watch_shares_enqueue(watch->broadcaster->shares, &watch->member);
}

/* ---- live ---- */

static void fall_behind(struct tt_watch *watch, uint64_t sent)
{
    watch->state = STATE_CATCHING;
    watch->sent = sent;
    tt_list_remove(&watch->in_bucket);
}

static void feed_bucket(struct tt_broadcaster *broadcaster, struct tt_str scope)
{
    struct bucket *bucket = tt_map_get(broadcaster->buckets, scope);
    if (!bucket) {
        return;
    }
    uint64_t revision = broadcaster->shared.revision;
    struct tt_list *next;
    for (struct tt_list *node = bucket->watches.next; node != &bucket->watches; node = next) {
        next = node->next;
        struct tt_watch *watch = TT_CONTAINER_OF(node, struct tt_watch, in_bucket);
        if (watch->state != STATE_LIVE || revision <= watch->sent) {
            continue;
        }
        bool is_admitted = admit_live(watch);
        if (is_admitted && send_charged(watch, &broadcaster->shared) == TT_OK) {
            watch->sent = revision;
            continue;
        }
        fall_behind(watch, revision - 1);
        if (is_admitted) {
            block(watch);
        } else {
            make_runnable(watch);
        }
    }
}

/* Feeds the buckets of the pod's current and previous node, which rarely differ. */
static void feed_nodes(struct tt_broadcaster *broadcaster, struct tt_str pods)
{
    struct tt_str now = watch_context_node(&broadcaster->shared);
    struct tt_str before = watch_context_node_before(&broadcaster->shared);
    const struct tt_str nodes[] = {now, tt_str_eq(now, before) ? TT_STR("") : before};
    for (size_t i = 0; i < sizeof nodes / sizeof nodes[0]; i++) {
        tt_buf_reset(&broadcaster->scope);
        tt_buf_str(&broadcaster->scope, pods);
        watch_scope_add_node(&broadcaster->scope, nodes[i]);
        if (nodes[i].len > 0 && tt_buf_ok(&broadcaster->scope)) {
            feed_bucket(broadcaster, tt_buf_view(&broadcaster->scope));
        }
    }
}

static void feed(struct tt_broadcaster *broadcaster, const struct tt_change *change)
{
    struct tt_str key = change->item ? change->item->key : change->prev->key;
    struct tt_object_ref ref;
    if (!tt_key_parse(key, &ref)) {
        return;
    }
    watch_context_set(&broadcaster->shared, change);
    watch_shares_skip(broadcaster->shares);
    size_t name_at = key.len - ref.name.len;
    size_t resource_end = name_at - ref.ns.len - 1;
    feed_bucket(broadcaster, tt_str_head(key, resource_end));
    if (ref.ns.len > 0) {
        feed_bucket(broadcaster, tt_str_head(key, name_at));
    }
    feed_bucket(broadcaster, key);
    if (broadcaster->node_buckets > 0 && tt_str_eq(ref.resource, TT_STR("pods"))) {
        feed_nodes(broadcaster, tt_str_head(key, resource_end));
    }
}

/* Returns all live watches to catching after history was truncated past the broadcaster's revision
 * (a snapshot was installed). */
static void all_catch_up(struct tt_broadcaster *broadcaster)
{
    for (struct tt_list *node = broadcaster->all.next; node != &broadcaster->all;
         node = node->next) {
        struct tt_watch *watch = TT_CONTAINER_OF(node, struct tt_watch, in_all);
        if (watch->state == STATE_LIVE) {
            fall_behind(watch, tt_u64_max(watch->sent, broadcaster->revision));
            make_runnable(watch);
        }
    }
}

void tt_broadcaster_publish(struct tt_broadcaster *broadcaster, struct tt_version *version)
{
    uint64_t revision = tt_version_revision(version);
    if (revision <= broadcaster->revision) {
        return;
    }
    broadcaster->walking++;
    struct tt_history_cursor cursor;
    if (broadcaster->count == 0) {
        /* no watches */
    } else if (broadcaster->revision < tt_version_compacted(version) ||
               tt_history_seek(version, broadcaster->revision, &cursor, NULL) != TT_OK) {
        all_catch_up(broadcaster);
    } else {
        struct tt_change change;
        watch_shares_turn(broadcaster->shares, LIVE_SLICE_MS);
        while (tt_history_next(version, &cursor, &change)) {
            feed(broadcaster, &change);
        }
        watch_context_clear(&broadcaster->shared);
    }
    broadcaster->revision = revision;
    broadcaster->compacted = tt_version_compacted(version);
    broadcaster->walking--;
    sweep(broadcaster);
}

/* ---- catching up ---- */

static void expire(struct tt_watch *watch, uint64_t compacted)
{
    struct tt_bytes *line = watch_line_expired(watch->sent, compacted);
    /* Best effort; the client also relists when the stream ends. */
    (void)send_line(watch, line, TT_WATCH_LINE_LAST);
    watch_end(watch);
}

static void go_live(struct tt_watch *watch)
{
    watch->state = STATE_LIVE;
    tt_list_push_back(&watch->bucket->watches, &watch->in_bucket);
    tt_list_remove(&watch->member.in_work);
}

static void send_changes(struct tt_watch *watch, struct tt_change_reader *reader)
{
    struct tt_broadcaster *broadcaster = watch->broadcaster;
    struct tt_str scope = watch->bucket->keys;
    bool exact = !tt_str_ends(scope, TT_STR("/"));
    struct tt_change change;
    for (size_t i = 0, size = 0; i < STEP_CHANGES && size < STEP_SIZE; i++) {
        if (!tt_change_reader_next(reader, &change)) {
            watch->sent = reader->revision;
            if (watch->sent >= broadcaster->revision) {
                go_live(watch);
            }
            return;
        }
        struct tt_str key = change.item ? change.item->key : change.prev->key;
        if (!tt_str_starts(key, scope) || (exact && key.len != scope.len)) {
            continue;
        }
        if (!admit(watch)) {
            watch->sent = change.revision - 1;
            return;
        }
        size += change.item ? change.item->value.bytes.len : 0;
        size += change.prev ? change.prev->value.bytes.len : 0;
        watch_context_set(&broadcaster->private, &change);
        if (send_charged(watch, &broadcaster->private)) {
            watch->sent = change.revision - 1;
            block(watch);
            return;
        }
    }
    watch->sent = change.revision;
}

/* Catches up by one bounded step. The watch stays on the work list while changes remain. */
static void step_catching(struct tt_watch *watch, struct tt_version *version)
{
    struct tt_change_reader reader;
    if (tt_change_reader_init(&reader, version, watch->bucket->keys, watch->sent, NULL) == TT_OK) {
        send_changes(watch, &reader);
    } else {
        expire(watch, tt_version_compacted(version));
    }
    tt_change_reader_fini(&reader);
}

/* ---- listing ---- */

static void finish_listing(struct tt_watch *watch)
{
    if (watch->initial_end) {
        struct tt_bytes *line =
            watch_line_bookmark(watch->kind, watch->form.form, watch->list_revision, true);
        if (send_line(watch, line, TT_WATCH_LINE_EVENT)) {
            block(watch);
            return;
        }
        watch->initial_end = false;
    }
    tt_scan_free(watch->scan);
    watch->scan = NULL;
    watch->state = STATE_CATCHING;
}

static void step_listing(struct tt_watch *watch)
{
    struct tt_broadcaster *broadcaster = watch->broadcaster;
    for (size_t i = 0, size = 0; i < STEP_CHANGES / 16 && size < STEP_SIZE && admit(watch); i++) {
        const struct tt_item *item = watch->pending ? watch->pending : tt_scan_next(watch->scan);
        watch->pending = NULL;
        if (!item) {
            finish_listing(watch);
            return;
        }
        size += item->value.bytes.len;
        struct tt_change change = {.revision = item->mod_revision, .item = item};
        watch_context_set(&broadcaster->private, &change);
        if (send_charged(watch, &broadcaster->private)) {
            watch->pending = item;
            block(watch);
            return;
        }
    }
}

static void step(struct tt_watch *watch, struct tt_version *version)
{
    (void)admit(watch); /* its account has time left; the charge includes scanning history */
    if (watch->state == STATE_LISTING) {
        step_listing(watch);
    }
    if (watch->state == STATE_CATCHING && !watch->blocked) {
        step_catching(watch, version);
    }
    watch_shares_charge(watch->broadcaster->shares, &watch->member, 0);
}

bool tt_broadcaster_has_work(const struct tt_broadcaster *broadcaster)
{
    return watch_shares_has_work(broadcaster->shares);
}

bool tt_broadcaster_work(struct tt_broadcaster *broadcaster)
{
    if (!tt_broadcaster_has_work(broadcaster)) {
        return false;
    }
    struct tt_version *version = tt_store_version(broadcaster->store);
    broadcaster->walking++;
    watch_shares_turn(broadcaster->shares, WORK_SLICE_MS);
    struct watch_member *next;
    for (unsigned i = 0; i < STEPS_PER_WORK && (next = watch_shares_next(broadcaster->shares));
         i++) {
        step(TT_CONTAINER_OF(next, struct tt_watch, member), version);
    }
    watch_context_clear(&broadcaster->private);
    broadcaster->walking--;
    tt_version_unref(version);
    sweep(broadcaster);
    return tt_broadcaster_has_work(broadcaster);
}

/* ---- watch lifecycle ---- */

static int bucket_join(struct tt_watch *watch, struct tt_str scope, struct tt_err *err)
{
    struct tt_broadcaster *broadcaster = watch->broadcaster;
    struct bucket *bucket = tt_map_get(broadcaster->buckets, scope);
    if (!bucket) {
        bucket = tt_xmalloc(sizeof *bucket + scope.len);
        char *text = (char *)(bucket + 1);
        memcpy(text, scope.ptr, scope.len);
        bucket->scope = tt_str(text, scope.len);
        ptrdiff_t end = tt_str_find(scope, '\0');
        bucket->keys = end >= 0 ? tt_str_head(bucket->scope, (size_t)end) : bucket->scope;
        bucket->count = 0;
        tt_list_init(&bucket->watches);
        int r = tt_map_set(broadcaster->buckets, bucket->scope, bucket, err);
        if (r) {
            tt_free(bucket);
            return r;
        }
        broadcaster->node_buckets += end >= 0 ? 1 : 0;
    }
    bucket->count++;
    watch->bucket = bucket;
    return TT_OK;
}

static int seek_start(struct tt_watch *watch, const struct tt_watch_config *config,
                      struct tt_err *err)
{
    if (config->start == TT_WATCH_RESUME) {
        struct tt_version *version = tt_store_version(watch->broadcaster->store);
        struct tt_change_reader reader;
        watch->sent = config->revision;
        int r = tt_change_reader_init(&reader, version, watch->bucket->keys, watch->sent, err);
        tt_change_reader_fini(&reader);
        tt_version_unref(version);
        return r;
    }
    struct tt_str keys = watch->bucket->keys;
    watch->sent = watch->list_revision = tt_version_revision(config->version);
    return watch_scope_scan(keys, config->version, &watch->scan, err);
}

static int join(struct tt_watch *watch, const struct tt_watch_config *config, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf scope;
    tt_buf_init(&scope, TT_OBJECT_KEY_SIZE_MAX);
    int r = watch_scope_build(watch->kind, &watch->filter, config->ns, &scope, err);
    if (r == TT_OK) {
        r = watch_shares_join(watch->broadcaster->shares, &watch->member, config, err);
    }
    if (r == TT_OK) {
        r = bucket_join(watch, tt_buf_view(&scope), err);
    }
    return r ? r : seek_start(watch, config, err);
}

int tt_watch_start(struct tt_broadcaster *broadcaster, const struct tt_watch_config *config,
                   struct tt_watch **ret_watch, struct tt_err *err)
{
    TT_ASSERT(config->sink.write && config->sink.ended);
    TT_ASSERT(config->start == TT_WATCH_RESUME || config->version);
    struct tt_watch *watch = TT_NEW(struct tt_watch);
    watch->broadcaster = broadcaster;
    watch->kinds = tt_kinds_ref(config->kinds);
    watch->kind = config->kind;
    watch->form = (struct watch_form){.kind = config->kind,
                                      .form = config->form,
                                      .include = config->include,
                                      .columns = config->form == TT_WATCH_TABLE};
    watch->filter = watch_filter_of(config);
    watch->sink = config->sink;
    watch->bookmarks = config->bookmarks;
    watch->sparse_bookmarks = config->sparse_bookmarks;
    watch->resume_revision = config->start == TT_WATCH_RESUME ? config->revision : 0;
    watch->initial_end = config->initial_end_bookmark;
    watch->deadline_ms = config->deadline_ms;
    watch->last_bookmark_ms = tt_clock_ms(broadcaster->clock);
    watch->bookmark_ms = watch->last_bookmark_ms + BOOKMARK_MS;
    watch->slow_ms = config->account != TT_CPU_EXEMPT
                         ? tt_clock_ms(broadcaster->clock) + SLOW_LISTING_MS
                         : UINT64_MAX;
    tt_list_init(&watch->in_all);
    tt_list_init(&watch->in_bucket);
    int r = join(watch, config, err);
    if (r) {
        watch_free(watch);
        return r;
    }
    tt_list_push_back(&broadcaster->all, &watch->in_all);
    broadcaster->count++;
    *ret_watch = watch;
    return TT_OK;
}

bool tt_watch_is_visited(const struct tt_watch *watch)
{
    return !tt_list_empty(&watch->in_bucket);
}

void tt_watch_run(struct tt_watch *watch)
{
    TT_ASSERT(watch->state == STATE_NEW);
    watch->state = watch->scan ? STATE_LISTING : STATE_CATCHING;
    make_runnable(watch);
}

void tt_watch_drained(struct tt_watch *watch)
{
    if (!watch->blocked || watch->state == STATE_DEAD) {
        return;
    }
    watch->blocked = false;
    make_runnable(watch);
}

void tt_watch_cancel(struct tt_watch *watch)
{
    struct tt_broadcaster *broadcaster = watch->broadcaster;
    if (watch->state != STATE_DEAD) {
        watch_kill(watch);
    }
    sweep(broadcaster);
}

/* ---- timers ---- */

static uint64_t delivered_revision(const struct tt_watch *watch)
{
    uint64_t published = watch->broadcaster->revision;
    return watch->state == STATE_LIVE && published > watch->sent ? published : watch->sent;
}

static void send_bookmark(struct tt_watch *watch, enum tt_watch_line_type type)
{
    struct tt_bytes *line =
        watch_line_bookmark(watch->kind, watch->form.form, delivered_revision(watch), false);
    if (send_line(watch, line, type) == TT_OK) { /* on failure, the next bookmark supersedes it */
        watch->resume_revision = delivered_revision(watch);
    }
}

/* Reports whether to send a bookmark. One per second to each of a thousand agents would cost more
 * than their pod events. But no watch may fall behind compaction, or all agents would relist at the
 * same time. */
static bool is_bookmark_due(const struct tt_watch *watch, uint64_t now_ms)
{
    const struct tt_broadcaster *broadcaster = watch->broadcaster;
    uint64_t interval_ms = broadcaster->revision > watch->resume_revision + MANY_CHANGES
                               ? BOOKMARK_SELDOM_MS
                               : BOOKMARK_RARE_MS;
    return !watch->sparse_bookmarks || now_ms - watch->last_bookmark_ms >= interval_ms ||
           watch->resume_revision <= broadcaster->compacted ||
           broadcaster->revision - watch->resume_revision >
               watch->resume_revision - broadcaster->compacted;
}

/* Continues the listing in `version`, and releases the previous one. Returns false on failure. */
static bool reopen_scan(struct tt_watch *watch, struct tt_version *version)
{
    TT_AUTO(tt_scan) previous = TT_TAKE(watch->scan);
    const struct tt_item *next = watch->pending ? TT_TAKE(watch->pending) : tt_scan_next(previous);
    struct tt_str from = next != NULL ? next->key : TT_STR("");
    watch->scan = watch_scope_reopen(watch->bucket->keys, version, from, watch->list_revision);
    return watch->scan != NULL;
}

static bool should_end(const struct tt_watch *watch, uint64_t now_ms)
{
    return (watch->deadline_ms > 0 && now_ms >= watch->deadline_ms) ||
           (watch->sink.is_obsolete != NULL && watch->state != STATE_LISTING &&
            watch->sink.is_obsolete(watch->sink.ctx, delivered_revision(watch)));
}

static void tick_watch(struct tt_watch *watch, uint64_t now_ms)
{
    if (watch->state == STATE_LISTING && now_ms >= watch->slow_ms) {
        TT_AUTO(tt_version) newest = tt_store_version(watch->broadcaster->store);
        if (tt_scan_is_expired(watch->scan, newest) && !reopen_scan(watch, newest)) {
            expire(watch, tt_version_compacted(newest));
            return;
        }
    }
    if (watch->blocked && now_ms - watch->blocked_ms >= STALL_MS) {
        if (watch->state == STATE_CATCHING) {
            send_bookmark(watch, TT_WATCH_LINE_LAST);
        }
        watch_end(watch);
        return;
    }
    if (should_end(watch, now_ms)) {
        watch_end(watch);
        return;
    }
    if (watch->bookmarks && watch->state == STATE_LIVE && now_ms >= watch->bookmark_ms) {
        watch->bookmark_ms = now_ms + BOOKMARK_MS;
        if (is_bookmark_due(watch, now_ms)) {
            watch->last_bookmark_ms = now_ms;
            send_bookmark(watch, TT_WATCH_LINE_BOOKMARK);
        }
    }
}

void tt_broadcaster_tick(struct tt_broadcaster *broadcaster, uint64_t now_ms)
{
    watch_shares_tick(broadcaster->shares);
    broadcaster->walking++;
    struct tt_list *next;
    for (struct tt_list *node = broadcaster->all.next; node != &broadcaster->all; node = next) {
        next = node->next;
        tick_watch(TT_CONTAINER_OF(node, struct tt_watch, in_all), now_ms);
    }
    broadcaster->walking--;
    sweep(broadcaster);
}
