/* Two maps: Events by their deduplication key, and token buckets by object.
 * Events are kept in LRU order. The least recently recorded idle Event is evicted first; queued and
 * taken Events are never evicted. An occurrence of a taken Event requeues it on completion. Each
 * object may cause a burst of BURST writes, then one per REFILL_MS. Namespaces share the queue. */
#include "model/kinds/core/event_aggregator.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/hash.h"
#include "base/json.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/queue.h"
#include "base/share.h"

enum {
    EVENTS_MAX = 1024,
    PENDING_MAX = 704, /* queued or taken; one namespace can have three quarters */
    OBJECTS_MAX = 4096,
    BURST = 25,
    REFILL_MS = 60000,
    TRIES_MAX = 5,
    KEY_SIZE_MAX = 8192,
    NAME_PREFIX_MAX = 236, /* followed by a dot and 16 digits */
};

struct entry {
    struct tt_event event;  /* returned by tt_event_aggregator_take */
    struct tt_list age;     /* in by_age */
    struct tt_list wait;    /* in waiting, or unlinked */
    struct tt_share *share; /* owned; set while it is queued or taken */
    bool is_waiting;        /* queued; never while taken */
    bool is_taken;          /* held by the recorder until completed */
    bool is_dirty;          /* occurred again while taken */
    unsigned tries;         /* consecutive failures; < TRIES_MAX between calls */
    size_t key_size;        /* excluding the NUL */
    char key[];             /* NUL-terminated; backs the event's strings */
};
struct token_bucket {
    struct tt_list age;   /* in objects_by_age */
    uint64_t refilled_ms; /* wall clock time of the last whole refill */
    unsigned left;        /* remaining writes; <= BURST */
    size_t key_size;      /* excluding the NUL */
    char key[];           /* the object part of an entry's key */
};
struct tt_event_aggregator {
    char *host;                    /* owned; "" for none */
    uint64_t seed;                 /* mixed into Event names */
    struct tt_map *events;         /* key -> entry, owned */
    struct tt_map *objects;        /* key -> token_bucket, owned */
    struct tt_list by_age;         /* entries, least recently recorded first */
    struct tt_list waiting;        /* queue of entries */
    struct tt_list objects_by_age; /* token buckets, least recently used first */
    struct tt_share_pool *pending; /* owned; the queued and taken entries of each namespace */
    size_t waiting_count;
    struct tt_event_stats stats;
};

/* ---- rate limiting ---- */

static struct token_bucket *bucket_new(struct tt_event_aggregator *aggregator, struct tt_str key,
                                       uint64_t now_ms)
{
    if (tt_map_count(aggregator->objects) == OBJECTS_MAX) {
        struct tt_list *oldest = tt_list_pop_front(&aggregator->objects_by_age);
        TT_ASSERT(oldest != NULL); /* the list holds every bucket */
        struct token_bucket *evicted = TT_CONTAINER_OF(oldest, struct token_bucket, age);
        (void)tt_map_remove(aggregator->objects, tt_str(evicted->key, evicted->key_size));
    }
    struct token_bucket *token_bucket = tt_xcalloc(1, sizeof *token_bucket + key.len + 1);
    token_bucket->key_size = key.len;
    memcpy(token_bucket->key, key.ptr, key.len);
    token_bucket->left = BURST;
    token_bucket->refilled_ms = now_ms;
    tt_list_push_back(&aggregator->objects_by_age, &token_bucket->age);
    int r = tt_map_set(aggregator->objects, key, token_bucket, NULL);
    TT_ASSERT(r == TT_OK); /* the map is below its limit */
    return token_bucket;
}

/* Takes one token from the object's bucket. Returns false if the bucket is empty. */
static bool take_token(struct tt_event_aggregator *aggregator, struct tt_str object,
                       uint64_t now_ms)
{
    struct token_bucket *token_bucket = tt_map_get(aggregator->objects, object);
    if (token_bucket == NULL) {
        token_bucket = bucket_new(aggregator, object, now_ms);
    }
    tt_list_remove(&token_bucket->age);
    tt_list_push_back(&aggregator->objects_by_age, &token_bucket->age);
    if (token_bucket->refilled_ms > now_ms + REFILL_MS) {
        token_bucket->refilled_ms = now_ms; /* the clock was set back */
    }
    uint64_t passed_ms =
        now_ms > token_bucket->refilled_ms ? now_ms - token_bucket->refilled_ms : 0;
    uint64_t more = passed_ms / REFILL_MS;
    if (more > 0) {
        token_bucket->refilled_ms += more * REFILL_MS;
        token_bucket->left =
            more > BURST - token_bucket->left ? BURST : token_bucket->left + (unsigned)more;
    }
    if (token_bucket->left == 0) {
        return false;
    }
    token_bucket->left--;
    return true;
}

/* ---- entries ---- */

/* Writes the deduplication key. Its first *ret_object_size bytes identify the object. */
static void write_key(struct tt_buf *buf, const struct tt_event_occurrence *occurrence,
                      size_t *ret_object_size)
{
    struct tt_str message = occurrence->message;
    if (message.len > TT_EVENT_MESSAGE_MAX) {
        message.len = TT_EVENT_MESSAGE_MAX;
        while (message.len > 0 &&
               ((uint8_t)occurrence->message.ptr[message.len] & 0xc0u) == 0x80u) {
            message.len--; /* do not split a UTF-8 character */
        }
    }
    tt_buf_printf(buf, "%.*s\n%.*s\n%.*s\n%.*s\n%.*s\n", TT_STR_ARG(occurrence->api_version),
                  TT_STR_ARG(occurrence->kind), TT_STR_ARG(occurrence->ns),
                  TT_STR_ARG(occurrence->name), TT_STR_ARG(occurrence->uid));
    *ret_object_size = buf->len;
    tt_buf_printf(buf, "%.*s\n%s\n%s\n%s\n", TT_STR_ARG(occurrence->field_path),
                  occurrence->component, occurrence->warning ? "Warning" : "Normal",
                  occurrence->reason);
    tt_buf_str(buf, message);
}

static void split_key(struct entry *entry)
{
    struct tt_str rest = tt_str(entry->key, entry->key_size);
    struct tt_event *event = &entry->event;
    struct tt_str *const parts[] = {&event->api_version, &event->kind, &event->object_ns,
                                    &event->object_name, &event->uid,  &event->field_path,
                                    &event->component,   &event->type, &event->reason};
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        bool found = tt_str_cut(&rest, '\n', parts[i]);
        TT_ASSERT(found);
    }
    event->message = rest;
}

/* Starts a new Event with a unique name and a count of 0. */
static void start_event(struct tt_event_aggregator *aggregator, struct entry *entry,
                        uint64_t now_ms)
{
    struct tt_event *event = &entry->event;
    uint64_t hash = tt_fnv1a(TT_FNV_OFFSET_BASIS, entry->key, entry->key_size);
    hash = tt_fnv1a(hash, &aggregator->seed, sizeof aggregator->seed);
    hash = tt_fnv1a(hash, &now_ms, sizeof now_ms);
    struct tt_str prefix = tt_str_head(event->object_name, NAME_PREFIX_MAX);
    while (tt_str_ends(prefix, TT_STR(".")) || tt_str_ends(prefix, TT_STR("-"))) {
        prefix.len--; /* neither may precede the dot */
    }
    (void)snprintf(event->name, sizeof event->name, "%.*s.%016llx", TT_STR_ARG(prefix),
                   (unsigned long long)hash);
    event->count = 0;
    event->first_ms = now_ms;
    event->exists = false;
}

static struct entry *entry_new(struct tt_event_aggregator *aggregator, struct tt_str key)
{
    struct entry *entry = tt_xcalloc(1, sizeof *entry + key.len + 1);
    entry->key_size = key.len;
    memcpy(entry->key, key.ptr, key.len);
    split_key(entry);
    entry->event.ns = entry->event.object_ns.len > 0 ? entry->event.object_ns : TT_STR("default");
    tt_list_init(&entry->wait);
    tt_list_push_back(&aggregator->by_age, &entry->age);
    int r = tt_map_set(aggregator->events, key, entry, NULL);
    TT_ASSERT(r == TT_OK); /* the map is below its limit */
    return entry;
}

/* Makes room for one entry. Pending entries move to the end, so that they are skipped only once. */
static void evict_if_full(struct tt_event_aggregator *aggregator)
{
    _Static_assert(PENDING_MAX < EVENTS_MAX, "some entry must be idle");
    while (tt_map_count(aggregator->events) == EVENTS_MAX) {
        struct tt_list *node = tt_list_pop_front(&aggregator->by_age);
        struct entry *entry = TT_CONTAINER_OF(node, struct entry, age);
        if (entry->share != NULL) {
            tt_list_push_back(&aggregator->by_age, node);
        } else {
            (void)tt_map_remove(aggregator->events, tt_str(entry->key, entry->key_size));
        }
    }
}

static void queue(struct tt_event_aggregator *aggregator, struct entry *entry)
{
    entry->is_waiting = true;
    tt_list_push_back(&aggregator->waiting, &entry->wait);
    aggregator->waiting_count++;
}

static struct entry *entry_of(struct tt_event_aggregator *aggregator, struct tt_str key,
                              uint64_t now_ms)
{
    struct entry *entry = tt_map_get(aggregator->events, key);
    if (entry == NULL) {
        evict_if_full(aggregator);
        entry = entry_new(aggregator, key);
        start_event(aggregator, entry, now_ms);
    } else if (!entry->is_taken && now_ms > entry->event.last_ms &&
               now_ms - entry->event.last_ms >= TT_EVENT_TTL_MS) {
        start_event(aggregator, entry, now_ms); /* the stored Event has expired */
    }
    return entry;
}

void tt_event_aggregator_record(struct tt_event_aggregator *aggregator,
                                const struct tt_event_occurrence *occurrence, uint64_t now_ms)
{
    TT_AUTO_BUF struct tt_buf key;
    size_t object_size = 0;
    tt_buf_init(&key, KEY_SIZE_MAX);
    write_key(&key, occurrence, &object_size);
    struct entry *entry = tt_buf_ok(&key) ? entry_of(aggregator, tt_buf_view(&key), now_ms) : NULL;
    if (entry == NULL) {
        aggregator->stats.dropped++;
        return;
    }
    tt_list_remove(&entry->age);
    tt_list_push_back(&aggregator->by_age, &entry->age);
    entry->event.count++;
    entry->event.last_ms = now_ms;
    if (entry->is_waiting || entry->is_dirty) {
        return;
    }
    if (!take_token(aggregator, tt_str(key.ptr, object_size), now_ms)) {
        aggregator->stats.throttled++;
    } else if (entry->is_taken) {
        entry->is_dirty = true;
    } else if ((entry->share = tt_share_take(aggregator->pending, entry->event.ns)) == NULL) {
        aggregator->stats.dropped++;
    } else {
        queue(aggregator, entry);
    }
}

/* ---- writing ---- */

bool tt_event_aggregator_has_pending(const struct tt_event_aggregator *aggregator)
{
    return aggregator->waiting_count > 0;
}

const struct tt_event *tt_event_aggregator_take(struct tt_event_aggregator *aggregator)
{
    struct tt_list *node = tt_list_pop_front(&aggregator->waiting);
    if (node == NULL) {
        return NULL;
    }
    struct entry *entry = TT_CONTAINER_OF(node, struct entry, wait);
    TT_ASSERT(entry->is_waiting && !entry->is_taken);
    entry->is_waiting = false;
    entry->is_taken = true;
    aggregator->waiting_count--;
    return &entry->event;
}

void tt_event_aggregator_complete(struct tt_event_aggregator *aggregator,
                                  const struct tt_event *event, enum tt_event_outcome outcome)
{
    struct entry *entry = TT_CONTAINER_OF(event, struct entry, event);
    TT_ASSERT(entry->is_taken && !entry->is_waiting);
    bool requeue = entry->is_dirty;
    entry->is_taken = false;
    entry->is_dirty = false;
    switch (outcome) {
    case TT_EVENT_WRITTEN:
        aggregator->stats.written++;
        entry->event.exists = true;
        entry->tries = 0;
        break;
    case TT_EVENT_NOT_FOUND:
        entry->event.exists = false;
        requeue = ++entry->tries < TRIES_MAX || requeue; /* a new occurrence always requeues */
        break;
    case TT_EVENT_RETRY:
        requeue = ++entry->tries < TRIES_MAX || requeue;
        break;
    case TT_EVENT_DROPPED:
        aggregator->stats.dropped++;
        entry->tries = 0;
        break;
    }
    if (entry->tries == TRIES_MAX) {
        aggregator->stats.dropped++;
        entry->tries = 0;
    }
    if (requeue) {
        queue(aggregator, entry);
    } else {
        tt_share_release(TT_TAKE(entry->share));
    }
}

struct tt_event_stats tt_event_aggregator_stats(const struct tt_event_aggregator *aggregator)
{
    return aggregator->stats;
}

static void write_time(struct tt_json_writer *json, const char *key, uint64_t wall_ms)
{
    char text[TT_TIME_TEXT_SIZE];
    (void)tt_time_format(wall_ms, text);
    tt_json_c(json, key, text);
}

static void write_object(struct tt_json_writer *json, const struct tt_event *event)
{
    tt_json_object(json, "involvedObject");
    tt_json_str(json, "kind", event->kind);
    if (event->object_ns.len > 0) {
        tt_json_str(json, "namespace", event->object_ns);
    }
    tt_json_str(json, "name", event->object_name);
    if (event->uid.len > 0) {
        tt_json_str(json, "uid", event->uid);
    }
    tt_json_str(json, "apiVersion", event->api_version);
    if (event->field_path.len > 0) {
        tt_json_str(json, "fieldPath", event->field_path);
    }
    tt_json_object_end(json);
}

void tt_event_write(const struct tt_event_aggregator *aggregator, const struct tt_event *event,
                    struct tt_buf *buf)
{
    struct tt_json_writer json;
    tt_json_begin(&json, buf);
    tt_json_object(&json, NULL);
    tt_json_c(&json, "apiVersion", "v1");
    tt_json_c(&json, "kind", "Event");
    tt_json_object(&json, "metadata");
    tt_json_c(&json, "name", event->name);
    tt_json_str(&json, "namespace", event->ns);
    tt_json_object_end(&json);
    write_object(&json, event);
    tt_json_str(&json, "reason", event->reason);
    tt_json_str(&json, "message", event->message);
    tt_json_object(&json, "source");
    tt_json_str(&json, "component", event->component);
    if (aggregator->host[0] != '\0') {
        tt_json_c(&json, "host", aggregator->host);
    }
    tt_json_object_end(&json);
    write_time(&json, "firstTimestamp", event->first_ms);
    write_time(&json, "lastTimestamp", event->last_ms);
    tt_json_u64(&json, "count", event->count);
    tt_json_str(&json, "type", event->type);
    tt_json_str(&json, "reportingComponent", event->component);
    tt_json_c(&json, "reportingInstance", aggregator->host);
    tt_json_object_end(&json);
}

void tt_event_write_patch(const struct tt_event *event, struct tt_buf *buf)
{
    struct tt_json_writer json;
    tt_json_begin(&json, buf);
    tt_json_object(&json, NULL);
    write_time(&json, "lastTimestamp", event->last_ms);
    tt_json_u64(&json, "count", event->count);
    tt_json_object_end(&json);
}

/* ---- lifecycle ---- */

struct tt_event_aggregator *tt_event_aggregator_new(struct tt_str host, uint64_t seed)
{
    struct tt_event_aggregator *aggregator = TT_NEW(struct tt_event_aggregator);
    aggregator->host = tt_str_xdup(host);
    aggregator->seed = seed;
    aggregator->events = tt_map_new(EVENTS_MAX, tt_free);
    aggregator->objects = tt_map_new(OBJECTS_MAX, tt_free);
    aggregator->pending = tt_share_pool_new(PENDING_MAX);
    tt_list_init(&aggregator->by_age);
    tt_list_init(&aggregator->waiting);
    tt_list_init(&aggregator->objects_by_age);
    return aggregator;
}

void tt_event_aggregator_free(struct tt_event_aggregator *aggregator)
{
    if (aggregator == NULL) {
        return;
    }
    tt_map_free(aggregator->events);
    tt_map_free(aggregator->objects);
    tt_share_pool_free(aggregator->pending); /* also frees the shares of pending entries */
    tt_free(aggregator->host);
    tt_free(aggregator);
}
