/* Each Delivery has a task. Tasks run concurrently, but each has at most one run at a time. A task
 * is due immediately when its Delivery has a new generation, shortly after its local object
 * changes, RESYNC_MS after a successful run, and sooner after a failed one or while the object is
 * not ready. In each namespace, changed Secrets, ConfigMaps and Roles are applied before other
 * changes, so that restarted pods read the new data, and RoleBindings find their Roles.
 *
 * The informer caches the Deliveries, so reconciliation continues while the hub is unreachable. A
 * task is removed with its Delivery, without touching the local object. */
#include "agent/site/deliver.h"

#include "agent/site/deliver_decide.h"
#include "agent/site/deliver_run.h"
#include "api/client/informer.h"
#include "base/intmath.h"
#include "base/log.h"
#include "base/map.h"
#include "base/share.h"
#include "model/kinds/site/placed.h"
#include "model/object/strategy.h"

enum {
    TASKS_MAX = 100000,
    RUNNING_MAX = 22,   /* of which one namespace gets 16 (base/share.h) */
    DEBOUNCE_MS = 1000, /* between runs of a task; batches pod status changes */
    RETRY_MS = 2000,
    REJECTED_MS = 30000,
    PROGRESSING_MS = 30000, /* in case the object is not watched */
    CONFIG_WAIT_MS = 10000, /* the longest wait for Secrets, ConfigMaps and Roles */
    WATCHES_MAX = 256,
    ORPHANS_MAX = 1000, /* per watch */
    ORPHANS_NAMED_MAX = 3,
    ARENA_CHUNK = 32 << 10,
    ARENA_MAX = 32 << 20,
    RESYNC_MS = 300000,
    LIVE_SIZE_MAX = 4096, /* limit for a cached object */
    LIVE_COUNT_MAX = 1024,
};

struct task {
    struct deliver *deliver;         /* borrowed */
    char *name;                      /* Delivery name; owned */
    struct kind_watch *watch;        /* referenced; NULL = none */
    struct tt_share *slot;           /* owned, while it runs */
    int64_t generation;              /* latest observed */
    uint64_t uid_hash;               /* detects a recreated Delivery */
    uint64_t due_ms;                 /* monotonic time of the next run */
    uint64_t began_ms;               /* monotonic start of the last run; 0 = none */
    uint64_t changed_ms;             /* monotonic time at which is_urgent was set */
    struct tt_buf live;              /* owned; see deliver_order.live */
    uint64_t reported;               /* see deliver_order.reported */
    struct tt_contention contention; /* see deliver_order.contention */
    char *annotation_rejection;      /* owned; why the site rejects the agent's annotations */
    bool is_config;                  /* it delivers a Secret, ConfigMap or Role */
    bool is_running;
    bool is_updating; /* the current run applies a new desired state */
    bool is_dirty;    /* something changed since the run started */
    bool is_urgent;   /* the desired state changed */
    bool is_paused;   /* the last run ended with DELIVER_PAUSED */
    bool is_deleted;  /* Delivery deleted; freed when the run ends */
};
/* The watch on the delivered objects of one kind in one namespace, which is all that the site may
 * have granted. It lasts as long as a task refers to it. */
struct kind_watch {
    struct deliver *deliver;        /* borrowed */
    char *key;                      /* owned; in deliver->watches */
    char *group, *version, *plural; /* owned */
    size_t task_count;
    struct tt_map *orphans; /* owned; Delivery names of the objects last seen without a task */
    struct tt_informer *informer; /* owned */
};
struct deliver {
    struct deliver_config config;   /* copy; its pointers are borrowed */
    struct tt_kinds *kinds;         /* owned reference; for merging */
    struct tt_informer *deliveries; /* owned; the Deliveries on the hub */
    struct tt_map *watches;         /* owned; at most WATCHES_MAX */
    struct tt_map *tasks;           /* owned; by Delivery name */
    struct tt_share_pool *slots;    /* owned; divides the runs among namespaces */
    struct tt_cpu_share *cpu;       /* owned; divides the loop's time among namespaces */
    struct tenants *tenants;        /* owned reference */
    size_t running;                 /* running tasks, including deleted ones */
    struct tt_timer timer;          /* fires when the next task is due */
    uint64_t timer_ms;              /* monotonic deadline; UINT64_MAX = not armed */
    unsigned open;                  /* timer and informers not yet closed */
    void (*closed)(void *ctx);      /* NULL until deliver_close */
    void *closed_ctx;
};

static uint64_t now_ms(const struct deliver *deliver)
{
    return tt_clock_ms(deliver->config.clock);
}

/* Ensures that the timer fires no later than `at_ms`. */
static void arm_timer(struct deliver *deliver, uint64_t at_ms)
{
    uint64_t now = now_ms(deliver);
    if (deliver->closed == NULL && at_ms < deliver->timer_ms) {
        deliver->timer_ms = at_ms;
        tt_timer_start(&deliver->timer, at_ms > now ? at_ms - now : 0, 0);
    }
}

static void task_free(struct task *task)
{
    tt_buf_fini(&task->live);
    tt_free(task->annotation_rejection);
    tt_free(task->name);
    tt_free(task);
}

/* ---- runs ---- */

static void free_when_done(struct deliver *deliver)
{
    if (deliver->closed == NULL || deliver->open > 0 || deliver->running > 0) {
        return;
    }
    void (*closed)(void *) = deliver->closed;
    void *closed_ctx = deliver->closed_ctx;
    struct tt_str name;
    void *task;
    for (size_t i = 0; tt_map_next(deliver->tasks, &i, &name, &task);) {
        task_free(task);
    }
    tt_map_free(deliver->tasks);
    tt_map_free(deliver->watches);
    tt_share_pool_free(deliver->slots);
    tt_cpu_share_free(deliver->cpu);
    tenants_unref(deliver->tenants);
    tt_kinds_unref(deliver->kinds);
    tt_free(deliver);
    closed(closed_ctx);
}

static void run_done(void *ctx, enum deliver_result result)
{
    static const uint64_t delays_ms[] = {[DELIVER_DONE] = RESYNC_MS,
                                         [DELIVER_PROGRESSING] = PROGRESSING_MS,
                                         [DELIVER_REJECTED] = REJECTED_MS,
                                         [DELIVER_RETRY] = RETRY_MS,
                                         [DELIVER_PAUSED] = RETRY_MS};
    struct task *task = ctx;
    struct deliver *deliver = task->deliver;
    task->is_running = false;
    task->is_paused = result == DELIVER_PAUSED;
    task->is_updating = false;
    task->due_ms = task->is_urgent  ? task->began_ms
                   : task->is_dirty ? task->began_ms + DEBOUNCE_MS
                                    : now_ms(deliver) + delays_ms[result];
    if (tt_contention_wait_ms(&task->contention, task->began_ms) > 0) {
        task->due_ms = tt_u64_min(task->due_ms, task->contention.allowed_ms);
    }
    deliver->running--;
    tt_share_release(TT_TAKE(task->slot));
    if (tt_map_count(deliver->tasks) > LIVE_COUNT_MAX) {
        tt_buf_fini(&task->live); /* too many tasks to cache objects */
    }
    if (task->is_deleted) {
        task_free(task);
    }
    arm_timer(deliver, now_ms(deliver)); /* another task may start */
    free_when_done(deliver);
}

static void watch_kind(void *ctx, const struct tt_api_resource *resource, struct tt_str ns);

/* Returns the namespace of the task's object, which prefixes the Delivery's name. */
static struct tt_str namespace_of(const struct task *task)
{
    return tt_str(task->name, strcspn(task->name, "."));
}

/* Starts a run. The task's namespace must have room in deliver->slots. */
static void run(struct deliver *deliver, struct task *task)
{
    TT_AUTO_FREE char *ns = tt_xasprintf(TT_SITE_NAMESPACE "%s", deliver->config.name);
    struct tt_informer_object object;
    if (!tt_informer_get(deliver->deliveries, tt_str_c(ns), tt_str_c(task->name), &object)) {
        return; /* its deletion event is pending */
    }
    if (!task->is_urgent) {
        tt_buf_reset(&task->live); /* the local object may have changed */
    } else {
        task->contention = (struct tt_contention){0};
    }
    const struct deliver_order order = {.config = &deliver->config,
                                        .kinds = deliver->kinds,
                                        .json = object.json,
                                        .live = &task->live,
                                        .report_done = &task->reported,
                                        .contention = &task->contention,
                                        .cpu = deliver->cpu,
                                        .tenants = deliver->tenants,
                                        .annotation_rejection = &task->annotation_rejection,
                                        .account = tt_cpu_account(namespace_of(task)),
                                        .is_recent =
                                            now_ms(deliver) < task->changed_ms + CONFIG_WAIT_MS,
                                        .watch = watch_kind,
                                        .done = run_done,
                                        .ctx = task};
    task->is_running = true;
    task->is_updating = task->is_urgent;
    task->is_dirty = false;
    task->is_urgent = false;
    task->began_ms = now_ms(deliver);
    task->slot = tt_share_take(deliver->slots, namespace_of(task));
    deliver->running++;
    deliver_run(&order);
}

/* Reports whether the namespace may start a run. If it has exceeded its share of CPU time, lowers
 * *next_ms to the end of its wait. */
static bool may_start(const struct deliver *deliver, struct tt_str ns, uint64_t *next_ms)
{
    uint64_t now = now_ms(deliver);
    uint64_t wait_ms = tt_cpu_share_wait_ms(deliver->cpu, tt_cpu_account(ns), 0, now);
    if (wait_ms > 0) {
        *next_ms = tt_u64_min(*next_ms, now + wait_ms);
    }
    return wait_ms == 0 && tt_share_has_room(deliver->slots, ns);
}

/* Returns the set of namespaces that have a changed Secret, ConfigMap or Role to apply. The caller
 * frees it. */
static struct tt_map *find_pending_config(const struct deliver *deliver)
{
    struct tt_map *namespaces = tt_map_new(TASKS_MAX, NULL);
    struct tt_str name, last_ns = TT_STR(""); /* saves a lookup for consecutive tasks */
    void *value;
    for (size_t i = 0; tt_map_next(deliver->tasks, &i, &name, &value);) {
        struct task *task = value;
        if (task->is_config && (task->is_urgent || task->is_updating) &&
            !tt_str_eq(namespace_of(task), last_ns)) {
            last_ns = namespace_of(task);
            TT_IGNORE(tt_map_set(namespaces, last_ns, task, NULL)); /* all tasks fit */
        }
    }
    return namespaces;
}

/* Returns the monotonic time at which the task may start. */
static uint64_t start_ms(const struct task *task, const struct tt_map *pending_config)
{
    bool waits = task->is_urgent && !task->is_config &&
                 tt_map_get(pending_config, namespace_of(task)) != NULL;
    return waits ? task->changed_ms + CONFIG_WAIT_MS : task->due_ms;
}

/* Starts the tasks that are due. Those beyond their namespace's share start when another run
 * finishes, so a namespace whose tasks are always due cannot starve the later ones. */
static void timer_fired(struct tt_timer *timer)
{
    struct deliver *deliver = TT_CONTAINER_OF(timer, struct deliver, timer);
    uint64_t now = now_ms(deliver), next_ms = UINT64_MAX;
    struct tt_str name, full_ns = TT_STR(""); /* saves a lookup for consecutive tasks */
    void *value;
    struct tt_map *pending_config = find_pending_config(deliver);
    deliver->timer_ms = UINT64_MAX;
    for (size_t i = 0; tt_map_next(deliver->tasks, &i, &name, &value);) {
        struct task *task = value;
        if (task->is_running) {
            continue;
        }
        uint64_t due_ms = start_ms(task, pending_config);
        if (now < due_ms) {
            next_ms = tt_u64_min(next_ms, due_ms);
        } else if (!tt_str_eq(namespace_of(task), full_ns) &&
                   may_start(deliver, namespace_of(task), &next_ms)) {
            run(deliver, task);
        } else {
            full_ns = namespace_of(task);
        }
    }
    tt_map_free(pending_config);
    arm_timer(deliver, next_ms);
}

/* ---- watch events ---- */

static void wake(struct task *task, bool is_urgent)
{
    uint64_t soon_ms = is_urgent ? task->began_ms : task->began_ms + DEBOUNCE_MS;
    if (is_urgent && !task->is_urgent) {
        task->changed_ms = now_ms(task->deliver);
    }
    task->is_dirty = true;
    task->is_urgent |= is_urgent;
    task->due_ms = soon_ms < task->due_ms ? soon_ms : task->due_ms;
    if (!task->is_running) {
        arm_timer(task->deliver, task->due_ms);
    }
}

static struct task *task_new(struct deliver *deliver, struct tt_str name)
{
    struct tt_err err;
    struct task *task = TT_NEW(struct task);
    tt_err_init(&err);
    task->deliver = deliver;
    task->name = tt_str_xdup(name);
    struct tt_str rest = tt_str_skip(name, namespace_of(task).len);
    task->is_config = tt_str_starts(rest, TT_STR(".secrets.")) ||
                      tt_str_starts(rest, TT_STR(".configmaps.")) ||
                      tt_str_starts(rest, TT_STR(".roles."));
    tt_buf_init(&task->live, LIVE_SIZE_MAX);
    if (tt_map_set(deliver->tasks, name, task, &err) != TT_OK) {
        TT_LOG(TT_LOG_ERROR, "site", "the hub has too many Deliveries for this site",
               TT_F_ERR(&err));
        task_free(task);
        return NULL;
    }
    return task;
}

static void watch_free(struct kind_watch *watch)
{
    tt_map_free(watch->orphans);
    tt_free(watch->key);
    tt_free(watch->group);
    tt_free(watch->version);
    tt_free(watch->plural);
    tt_free(watch);
}

static void watch_closed(void *ctx)
{
    struct deliver *deliver = ((struct kind_watch *)ctx)->deliver;
    watch_free(ctx);
    deliver->open--;
    free_when_done(deliver);
}

static void release_watch(struct task *task)
{
    struct kind_watch *watch = task->watch;
    task->watch = NULL;
    if (watch != NULL && --watch->task_count == 0) {
        (void)tt_map_remove(task->deliver->watches, tt_str_c(watch->key)); /* always present */
        task->deliver->open++;
        tt_informer_close(watch->informer, watch_closed, watch);
    }
}

static void remove_task(struct deliver *deliver, struct task *task)
{
    release_watch(task);
    (void)tt_map_remove(deliver->tasks, tt_str_c(task->name)); /* always present */
    if (task->is_running) {
        task->is_deleted = true;
    } else {
        task_free(task);
    }
}

/* Handles a Delivery event. Status-only changes are this agent's own and do not trigger a run. */
static void delivery_changed(void *ctx, enum tt_informer_change change,
                             const struct tt_informer_object *object)
{
    struct deliver *deliver = ctx;
    struct task *task = tt_map_get(deliver->tasks, object->name);
    if (change == TT_INFORMER_DELETED) {
        if (task != NULL) {
            remove_task(deliver, task);
        }
        return;
    }
    task = task != NULL ? task : task_new(deliver, object->name);
    uint64_t uid_hash = tt_str_hash(object->uid);
    if (task != NULL) {
        task->reported = 0; /* compare with the Delivery's status again */
    }
    if (task != NULL && (task->generation != object->generation || task->uid_hash != uid_hash)) {
        task->generation = object->generation;
        task->uid_hash = uid_hash;
        wake(task, true);
    }
}

/* Makes all tasks run and compare with their Delivery's status again. After a relist, the hub may
 * have been restored from a backup, so that it has lost reports and reuses generations. */
static void deliveries_listed(void *ctx)
{
    const struct deliver *deliver = ctx;
    struct tt_str name;
    void *task;
    for (size_t i = 0; tt_map_next(deliver->tasks, &i, &name, &task);) {
        ((struct task *)task)->reported = 0;
        wake(task, false);
    }
}

/* Reports whether the agent would delete the local object if the hub requested its removal.
 * Returns false while its namespace is beyond its share of CPU time. */
static bool is_removable(const struct deliver *deliver, const struct tt_informer_object *object)
{
    uint64_t account = tt_cpu_account(object->namespace);
    if (tt_cpu_share_wait_ms(deliver->cpu, account, 0, now_ms(deliver)) > 0) {
        return false;
    }
    struct tt_cpu_step step = tt_cpu_share_begin(deliver->cpu, account);
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    const struct deliver_input input = {.arena = arena,
                                        .owner = tt_str_c(deliver->config.owner),
                                        .live = object->json,
                                        .is_removal = true};
    enum deliver_action action = DELIVER_NOTHING;
    yyjson_mut_val *body = NULL;
    int r = deliver_decide(&input, &action, &body, NULL);
    tt_cpu_share_end(deliver->cpu, step);
    return r == TT_OK && action == DELIVER_DELETE;
}

static void workload_changed(void *ctx, enum tt_informer_change change,
                             const struct tt_informer_object *object)
{
    const struct kind_watch *watch = ctx;
    char type[TT_PLACED_NAME_SIZE], name[TT_PLACED_NAME_SIZE];
    tt_placed_type(tt_str_c(watch->group), tt_str_c(watch->plural), type);
    tt_delivery_name(object->namespace, type, object->name, name);
    struct task *task = tt_map_get(watch->deliver->tasks, tt_str_c(name));
    (void)tt_map_remove(watch->orphans, tt_str_c(name)); /* may be absent */
    if (task != NULL) {
        wake(task, false);
    } else if (change != TT_INFORMER_DELETED && is_removable(watch->deliver, object)) {
        TT_IGNORE(
            tt_map_set(watch->orphans, tt_str_c(name), ctx, NULL)); /* a full map under-reports */
    }
}

static void describe_pause(const struct deliver *deliver, struct tt_buf *text)
{
    struct tt_str name;
    void *value;
    for (size_t i = 0; tt_map_next(deliver->tasks, &i, &name, &value);) {
        const struct task *task = value;
        if (task->is_paused) {
            tt_buf_c(text, "the site is paused after a restore, so Deliveries are not applied and "
                           "their status is outdated");
            return;
        }
    }
}

static void describe_annotation_rejection(const struct deliver *deliver, struct tt_buf *text)
{
    struct tt_str name;
    void *value;
    for (size_t i = 0; tt_map_next(deliver->tasks, &i, &name, &value);) {
        const struct task *task = value;
        if (task->annotation_rejection != NULL) {
            /* The reason may end in the middle of a character. */
            struct tt_str why =
                tt_utf8_head(tt_str_c(task->annotation_rejection), TT_ERR_MSG_SIZE - 5);
            tt_buf_printf(text, "%sthe site rejects the agent's annotations of %s: %.*s",
                          text->len > 0 ? "; " : "", task->name, TT_STR_ARG(why));
            return;
        }
    }
}

void deliver_describe_problems(const struct deliver *deliver, struct tt_buf *text)
{
    struct tt_str key, name;
    void *value, *unused;
    size_t count = 0;
    if (deliver == NULL || deliver->deliveries == NULL ||
        !tt_informer_is_synced(deliver->deliveries)) {
        return;
    }
    describe_pause(deliver, text);
    tenants_describe_failure(deliver->tenants, text);
    describe_annotation_rejection(deliver, text);
    for (size_t i = 0; tt_map_next(deliver->watches, &i, &key, &value);) {
        const struct kind_watch *watch = value;
        for (size_t j = 0; tt_map_next(watch->orphans, &j, &name, &unused);) {
            if (tt_map_get(deliver->tasks, name) == NULL && count++ < ORPHANS_NAMED_MAX) {
                tt_buf_c(text, count == 1 && text->len > 0 ? "; " : "");
                tt_buf_c(text, count == 1 ? "placed objects at the site have no Delivery: " : ", ");
                tt_buf_str(text, name);
            }
        }
    }
    if (count > ORPHANS_NAMED_MAX) {
        tt_buf_printf(text, " and %s%zu more", count >= ORPHANS_MAX ? "at least " : "",
                      count - ORPHANS_NAMED_MAX);
    }
}

static void hub_watch_failed(void *ctx, const struct tt_err *err)
{
    (void)ctx; /* the informer retries by itself */
    TT_LOG(TT_LOG_WARN, "site", "failed to watch Deliveries on the hub; workloads keep running",
           TT_F_ERR(err));
}

static void local_watch_failed(void *ctx, const struct tt_err *err)
{
    (void)ctx; /* the informer retries; the error names the kind */
    TT_LOG(TT_LOG_WARN, "site", "failed to watch delivered objects in the local cluster",
           TT_F_ERR(err));
}

/* Starts a watch, or returns NULL if that fails. */
static struct kind_watch *watch_new(struct deliver *deliver, const char *key,
                                    const struct tt_api_resource *resource, struct tt_str ns)
{
    struct tt_err err;
    struct kind_watch *watch = TT_NEW(struct kind_watch);
    tt_err_init(&err);
    *watch = (struct kind_watch){.deliver = deliver,
                                 .key = tt_str_xdup(tt_str_c(key)),
                                 .orphans = tt_map_new(ORPHANS_MAX, NULL),
                                 .group = tt_str_xdup(tt_str_c(resource->group)),
                                 .version = tt_str_xdup(tt_str_c(resource->version)),
                                 .plural = tt_str_xdup(tt_str_c(resource->resource))};
    const struct tt_informer_config config = {
        .loop = deliver->config.loop,
        .client = deliver->config.local,
        .resource = {watch->group, watch->version, watch->plural},
        .namespace = ns,
        .label_selector = TT_STR(DELIVER_LABEL),
        .changed = workload_changed,
        .on_error = local_watch_failed,
        .ctx = watch};
    if (tt_map_set(deliver->watches, tt_str_c(key), watch, &err) != TT_OK ||
        tt_informer_new(&config, &watch->informer, &err) != TT_OK) {
        (void)tt_map_remove(deliver->watches, tt_str_c(key)); /* may be absent */
        local_watch_failed(watch, &err);
        watch_free(watch);
        return NULL;
    }
    return watch;
}

/* Watches the kind of a task's object once it exists, so that the site agent needs no permissions
 * for other kinds or namespaces. */
static void watch_kind(void *ctx, const struct tt_api_resource *resource, struct tt_str ns)
{
    struct task *task = ctx;
    struct deliver *deliver = task->deliver;
    if (task->watch != NULL || task->is_deleted || deliver->closed != NULL) {
        return;
    }
    TT_AUTO_FREE char *key = tt_xasprintf("%.*s/%s/%s/%s", TT_STR_ARG(ns), resource->group,
                                          resource->version, resource->resource);
    struct kind_watch *watch = tt_map_get(deliver->watches, tt_str_c(key));
    task->watch = watch != NULL ? watch : watch_new(deliver, key, resource, ns);
    if (task->watch != NULL) {
        task->watch->task_count++;
    }
}

/* ---- lifecycle ---- */

int deliver_start(struct deliver *deliver, struct tt_err *err)
{
    TT_AUTO_FREE char *ns = tt_xasprintf(TT_SITE_NAMESPACE "%s", deliver->config.name);
    const struct tt_informer_config deliveries = {.loop = deliver->config.loop,
                                                  .client = deliver->config.hub,
                                                  .resource = deliver_resource,
                                                  .namespace = tt_str_c(ns),
                                                  .object_count_max = TASKS_MAX,
                                                  .omit_status = true,
                                                  .keep_json = true,
                                                  .changed = delivery_changed,
                                                  .synced = deliveries_listed,
                                                  .on_error = hub_watch_failed,
                                                  .ctx = deliver};
    return tt_informer_new(&deliveries, &deliver->deliveries, err);
}

struct deliver *deliver_new(const struct deliver_config *config)
{
    struct deliver *deliver = TT_NEW(struct deliver);
    deliver->config = *config;
    /* A relist adds new Deliveries before it removes the deleted ones. */
    deliver->tasks = tt_map_new(4 * (size_t)TASKS_MAX, NULL);
    deliver->watches = tt_map_new(WATCHES_MAX, NULL);
    deliver->slots = tt_share_pool_new(RUNNING_MAX);
    /* Heartbeats and proxied requests need the loop too. */
    deliver->cpu = tt_cpu_share_new(config->clock, TT_CPU_ALWAYS_CONTENDED);
    deliver->tenants = tenants_new(config->local, config->clock);
    deliver->kinds = tt_registry_get(config->registry);
    deliver->timer_ms = UINT64_MAX;
    tt_timer_init(&deliver->timer, config->loop, timer_fired);
    return deliver;
}

static void part_closed(void *ctx)
{
    struct deliver *deliver = ctx;
    deliver->open--;
    free_when_done(deliver);
}

static void timer_closed(struct tt_timer *timer)
{
    part_closed(TT_CONTAINER_OF(timer, struct deliver, timer));
}

void deliver_close(struct deliver *deliver, void (*closed)(void *ctx), void *ctx)
{
    TT_ASSERT(deliver->closed == NULL);
    deliver->closed = closed;
    deliver->closed_ctx = ctx;
    deliver->open += 1U + (deliver->deliveries != NULL);
    tt_timer_close(&deliver->timer, timer_closed);
    struct tt_str name;
    void *task;
    for (size_t i = 0; tt_map_next(deliver->tasks, &i, &name, &task);) {
        release_watch(task);
    }
    if (deliver->deliveries != NULL) {
        tt_informer_close(deliver->deliveries, part_closed, deliver);
    }
}
