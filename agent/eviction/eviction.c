/* About every second, the manager reads the signals and updates the conditions. While a threshold
 * is met, it reclaims the resource in this order, and reads the signals again after each step:
 *
 *   1. kill an overloaded HAProxy (memory only), and the containers of force-deleted pods
 *   2. disk: remove unused images, one at a time
 *   3. disk: remove the containers, volumes and logs of finished pods
 *   4. disk: cancel the image pulls of one namespace
 *   5. evict one pod, and wait until it is gone
 *
 * Disk usage comes from a scan: the pool measures the files and containerd's overlayfs layers, and
 * the runtime reports other writable layers. Without disk pressure, a scan covers only the pods
 * that have storage limits. With it, the scan also covers deleted files, images and provisioned
 * PersistentVolumes. If those volumes are the cause, step 5 stops the pods that write to them and
 * spares all others. On a shared node, steps 4 and 5 start a backoff of the namespace. */
#include "agent/eviction/eviction.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>

#include "agent/eviction/consistent_scan.h"
#include "agent/eviction/eviction_internal.h"
#include "agent/eviction/orphan_inodes.h"
#include "agent/eviction/usage.h"
#include "agent/ingress/overload.h"
#include "agent/metrics/meter.h"
#include "agent/runtime/pod_cgroup.h"
#include "base/intmath.h"
#include "base/log.h"
#include "base/map.h"
#include "base/rng.h"

enum {
    TICK_MS = 1000,
    SCAN_MS = 10000,          /* between scans without disk pressure */
    SCAN_PAUSE_FACTOR = 10,   /* the same, as a multiple of the last scan's duration */
    CLEANUP_MS = 30000,       /* longest wait for an evicted pod to disappear */
    SETTLE_MS = 3000,         /* the runtime frees layers asynchronously */
    LAYERS_MS = 25000,        /* longest wait for the runtime to measure the layers again */
    IMAGES_MS = 30000,        /* between searches that find no unused image */
    FROZEN_MS = 120000,       /* then a scan is stuck, such as on the FUSE server of a frozen pod */
    PULL_PAUSE_MS = 10000,    /* lets the pressure end before a canceled pull returns */
    PULL_CANCELS_MAX = 4,     /* per period of pressure */
    DISK_PERIODS_MAX = 4,     /* see count_disk_period */
    FREEZE_PAUSE_FACTOR = 20, /* between freezes, as a multiple of the last one's duration */
    IMAGE_LAYERS_MAX = 65536,
};

static const enum tt_pressure pressure_of[EVICTION_SIGNALS] = {
    TT_PRESSURE_MEMORY, TT_PRESSURE_PID,  TT_PRESSURE_DISK,
    TT_PRESSURE_DISK,   TT_PRESSURE_DISK, TT_PRESSURE_DISK};
static const char *const resource_of[EVICTION_SIGNALS] = {
    "memory", "pids", "ephemeral-storage", "inodes", "ephemeral-storage", "inodes"};

/* Returns the memory that pods cannot request. The default covers the daemons, a runtime shim for
 * each pod, and the kernel's tables. Unlike a specified amount, it evicts no pod (ADR 0590). */
static int64_t reserved_memory(const struct reserved *reserved, struct sync_limits capacity)
{
    enum { BASE_MIB = 256, POD_MIB = 6, MIB = 1 << 20 };
    int64_t total = capacity.memory / MIB;
    int64_t needed = BASE_MIB + POD_MIB * capacity.pods + total / 100;
    return reserved->has_memory ? reserved->memory
                                : (needed < total / 4 ? needed : total / 4) * MIB;
}

struct sync_limits eviction_allocatable(const struct eviction_options *options,
                                        struct sync_limits capacity)
{
    struct sync_limits left = capacity;
    left.cpu_milli = without(capacity.cpu_milli, options->reserved.cpu_milli);
    left.memory = without(without(capacity.memory, reserved_memory(&options->reserved, capacity)),
                          thresholds_value(&options->hard[EVICTION_MEMORY], capacity.memory));
    left.storage = without(without(capacity.storage, options->reserved.storage),
                           thresholds_value(&options->hard[EVICTION_NODEFS], capacity.storage));
    return left;
}

static struct pod_usage *usages_add(struct usages *usages, struct pod *pod)
{
    usages->items = tt_xrealloc(usages->items, (usages->count + 1) * sizeof *usages->items);
    usages->items[usages->count] = (struct pod_usage){.pod = pod_ref(pod)};
    return &usages->items[usages->count++];
}

static void usages_clear(struct usages *usages)
{
    while (usages->count > 0) {
        usage_fini(&usages->items[--usages->count]);
    }
    tt_free(TT_TAKE(usages->items));
}

/* ---- signals and conditions ---- */

static const char *format_amount(enum eviction_signal signal, int64_t amount, char out[32])
{
    bool is_bytes =
        signal == EVICTION_MEMORY || signal == EVICTION_NODEFS || signal == EVICTION_IMAGEFS;
    (void)snprintf(out, 32, "%" PRId64 "%s", is_bytes ? amount / 1024 : amount,
                   is_bytes ? "Ki" : "");
    return out;
}

static bool is_running(const struct rt_pod *observed)
{
    return observed->sandbox_count > 0 && observed->sandboxes[0].ready;
}

/* Returns the working set of the pod's cgroup, which includes what terminated containers have left
 * in shared memory. Containers of an earlier version of the agent are outside that cgroup. */
static int64_t memory_of(const struct eviction *eviction, const struct pod *pod)
{
    const struct meter *meter = sampler_meter(eviction->config.sampler, pod->uid);
    char cgroup[POD_CGROUP_SIZE];
    struct counters counters;
    uint64_t sum = 0;
    for (size_t i = 0; meter != NULL && i < meter->part_count; i++) {
        sum += meter->parts[i].counters[METER_CURRENT].memory_bytes;
    }
    pod_cgroup_path(pod, cgroup);
    bool is_known = counters_read_cgroup(&eviction->host, cgroup, &counters);
    return (int64_t)tt_u64_max(sum, is_known ? counters.memory_bytes : 0);
}

static void list_running(void *ctx, struct pod *pod, const struct rt_pod *observed)
{
    struct usages *usages = ctx;
    const struct eviction *eviction = usages->eviction;
    const struct meter *meter = sampler_meter(eviction->config.sampler, pod->uid);
    if (!is_running(observed)) {
        return;
    }
    struct pod_usage *usage = usages_add(usages, pod);
    usage->memory = memory_of(eviction, pod);
    char cgroup[POD_CGROUP_SIZE];
    pod_cgroup_path(pod, cgroup);
    usage->pids = (int64_t)meter_read_pids(meter, &eviction->host, cgroup);
}

static void subtract_memory(void *ctx, struct pod *pod, const struct rt_pod *observed)
{
    struct eviction *eviction = ctx;
    int64_t *available = &eviction->observed[EVICTION_MEMORY].available;
    if (is_running(observed)) {
        *available = without(*available, memory_of(eviction, pod));
    }
}

/* Lowers the available memory to what pods have left of the memory that is not reserved. */
static void apply_reservation(struct eviction *eviction)
{
    struct observation *memory = &eviction->observed[EVICTION_MEMORY];
    int64_t reserved = eviction->config.options->reserved.memory, of_node = memory->available;
    if (reserved > 0) {
        memory->available = without(memory->capacity, reserved);
        sync_each_present(eviction->config.sync, subtract_memory, eviction);
        memory->available = of_node < memory->available ? of_node : memory->available;
    }
}

static void update_pressure(struct eviction *eviction, enum tt_pressure kind)
{
    const struct eviction_options *options = eviction->config.options;
    struct pressure *pressure = &eviction->pressures[kind];
    enum eviction_signal signal = 0;
    char cause[128] = "", amount[32];
    while (signal < EVICTION_SIGNALS &&
           (pressure_of[signal] != kind ||
            !thresholds_is_met(&options->hard[signal], eviction->observed[signal]))) {
        signal++;
    }
    if (signal < EVICTION_SIGNALS && kind == TT_PRESSURE_DISK) {
        eviction_track_recurrence(eviction, signal);
    }
    if (signal < EVICTION_SIGNALS && pressure->signal == EVICTION_SIGNALS) {
        pressure->onset_ms = tt_clock_wall_ms(eviction->config.clock);
        pressure->began_ms = now_ms(eviction);
        pressure->cancel_count = 0;
        pressure->has_purged = pressure->needs_freeze = pressure->is_counted = false;
        pressure->hold_ms = UINT64_MAX;
        eviction->images_due_ms = 0;
    }
    pressure->signal = signal;
    if (signal < EVICTION_SIGNALS) {
        /* Brief pressure, which no scan can attribute, must not keep pods away for long. */
        uint64_t now = now_ms(eviction);
        uint64_t hold_ms = pressure->hold_ms != UINT64_MAX ? pressure->hold_ms
                                                           : now - pressure->began_ms + SETTLE_MS;
        pressure->until_ms = now + tt_u64_min(hold_ms, options->transition_ms);
        /* The cause omits the current amount, which would cause a write every second. */
        (void)snprintf(cause, sizeof cause, "%s fell below %s", thresholds_signal_name(signal),
                       format_amount(signal, threshold_of(eviction, signal), amount));
    } else if (now_ms(eviction) < pressure->until_ms) {
        return;
    }
    node_set_pressure(eviction->config.node, kind, cause);
    sync_set_pressure(eviction->config.sync, kind, cause[0] != '\0');
}

static void publish_backoffs(struct eviction *eviction)
{
    TT_AUTO_BUF struct tt_buf list;
    tt_buf_init(&list, (size_t)BACKOFFS_MAX * BACKOFF_NAME_SIZE + 1);
    backoff_write(&eviction->backoffs, now_ms(eviction), &list);
    node_set_backoff(eviction->config.node, tt_buf_view(&list));
    sync_set_backoff(eviction->config.sync, tt_buf_view(&list));
}

void eviction_observe(struct eviction *eviction)
{
    thresholds_observe(eviction->config.root, eviction->storage.image_fs, eviction->observed);
    apply_reservation(eviction);
    for (enum tt_pressure kind = 0; kind < TT_PRESSURES; kind++) {
        update_pressure(eviction, kind);
    }
    bool is_pulling = eviction->config.driver->ops->oldest_pull(eviction->config.driver) != NULL;
    for (enum eviction_signal signal = 0; signal < EVICTION_SIGNALS; signal++) {
        int64_t available = eviction->observed[signal].available;
        int64_t *before = &eviction->before_pulls[signal];
        *before = is_pulling && *before > available ? *before : available;
    }
    publish_backoffs(eviction);
}

/* ---- eviction ---- */

/* Reports whether a threshold is met and the previous step has had time to take effect. */
static bool must_reclaim(struct eviction *eviction, struct pressure *pressure)
{
    uint64_t now = now_ms(eviction);
    if (pressure->awaited[0] != '\0' &&
        !sync_is_present(eviction->config.sync, pressure->awaited)) {
        pressure->awaited[0] = '\0';
        pressure->resume_ms = now + SETTLE_MS;
        eviction->images_due_ms = 0; /* its images may be unused now */
    }
    if (pressure->signal == EVICTION_SIGNALS || now < pressure->resume_ms) {
        return false;
    }
    if (sync_evict_orphans(eviction->config.sync)) {
        pressure->resume_ms = now + SETTLE_MS;
    }
    return now >= pressure->resume_ms;
}

/* Replaces the transition period with a backoff of `ns`, and returns its entry. Returns NULL, and
 * applies the whole transition period, if the node is not shared. */
static struct backoff *back_off(struct eviction *eviction, enum eviction_signal signal,
                                const char *ns, bool escalates)
{
    struct pressure *pressure = &eviction->pressures[pressure_of[signal]];
    uint64_t now = now_ms(eviction), max_ms = eviction->config.options->transition_ms;
    struct backoff *backoff =
        eviction_is_shared(eviction, ns) ? backoff_get(&eviction->backoffs, ns, now, max_ms) : NULL;
    pressure->hold_ms = backoff != NULL ? 0 : max_ms;
    pressure->until_ms = now + pressure->hold_ms;
    /* A namespace's first period of memory pressure must not delay the replacement pods. */
    if (backoff != NULL && (signal != EVICTION_MEMORY || backoff->since_ms < pressure->began_ms)) {
        backoff_start(backoff, escalates, now, max_ms);
        publish_backoffs(eviction);
    }
    return backoff;
}

/* Evicts the pod, and returns the result of back_off. */
static struct backoff *evict(struct eviction *eviction, const struct pod_usage *usage,
                             struct usage_query query)
{
    enum eviction_signal signal = query.signal;
    struct pressure *pressure = &eviction->pressures[pressure_of[signal]];
    char message[USAGE_MESSAGE_SIZE], text[4][32];
    (void)snprintf(message, sizeof message,
                   "The node was low on resource: %s. Threshold quantity: %s, available: %s. The "
                   "pod was using %s, request is %s. ",
                   resource_of[signal],
                   format_amount(signal, threshold_of(eviction, signal), text[0]),
                   format_amount(signal, eviction->observed[signal].available, text[1]),
                   format_amount(signal, usage_of(usage, query), text[2]),
                   format_amount(signal, usage_request(usage->pod, signal), text[3]));
    /* A pod that is already being evicted is awaited too. */
    sync_evict(eviction->config.sync, usage->pod->uid, message, true);
    (void)snprintf(pressure->awaited, sizeof pressure->awaited, "%s", usage->pod->uid);
    pressure->resume_ms = now_ms(eviction) + CLEANUP_MS;
    pressure->has_purged = false;
    bool suffices = usage_of(usage, query) >=
                    threshold_of(eviction, signal) - eviction->observed[signal].available;
    return back_off(eviction, signal, usage->pod->namespace, suffices);
}

/* Kills an overloaded HAProxy under memory pressure. The memory monitor may already have. */
static void reclaim_from_ingress(struct eviction *eviction)
{
    struct pressure *pressure = &eviction->pressures[TT_PRESSURE_MEMORY];
    overload_sample(eviction->config.overload, pressure->signal == EVICTION_MEMORY,
                    now_ms(eviction));
    const struct overload_report report = overload_take_report(eviction->config.overload);
    if (report.has_killed || report.has_exited) {
        node_warn(
            eviction->config.node, "IngressOverloaded",
            "HAProxy exceeded its memory entitlement and ended. Its connections have closed.");
        pressure->resume_ms = tt_u64_max(pressure->resume_ms, now_ms(eviction) + SETTLE_MS);
    }
    if (report.has_limited) {
        node_warn(eviction->config.node, "IngressSourcesLimited",
                  "HAProxy was overloaded repeatedly. Each traffic source is temporarily limited.");
    }
}

static void reclaim_from_running(struct eviction *eviction, enum tt_pressure kind)
{
    const struct usage_query query = {eviction->pressures[kind].signal, false};
    struct usages usages = {.eviction = eviction};
    if (!must_reclaim(eviction, &eviction->pressures[kind])) {
        return;
    }
    sync_each_present(eviction->config.sync, list_running, &usages);
    const struct pod_usage *chosen = usage_choose(usages.items, usages.count, query);
    if (chosen != NULL) {
        (void)evict(eviction, chosen, query);
    }
    usages_clear(&usages);
}

bool eviction_is_one_fs(const struct eviction *eviction)
{
    struct stat node, images;
    return stat(eviction->config.root, &node) == 0 &&
           stat(eviction->storage.image_fs, &images) == 0 && node.st_dev == images.st_dev;
}

/* Reports whether the pressure concerns the file system of images and layers. */
static bool concerns_images(const struct eviction *eviction, enum eviction_signal signal)
{
    return signal < EVICTION_SIGNALS &&
           (signal >= EVICTION_IMAGEFS || eviction_is_one_fs(eviction));
}

/* Removes what finished pods occupy. Returns true if there was anything. */
static bool purge_finished(struct eviction *eviction, struct usage_query query)
{
    bool any = false;
    for (size_t i = 0; i < eviction->scanned.count; i++) {
        const struct pod_usage *usage = &eviction->scanned.items[i];
        if (usage->pod->is_finished && usage_of(usage, query) > 0) {
            sync_evict(eviction->config.sync, usage->pod->uid, "", false);
            any = true;
        }
    }
    return any;
}

/* Stops the growth of the charged volumes. Their data is kept, so this frees no space. If no pod
 * writes to them, evicts a pod of their namespace, which could otherwise hide behind the charge. */
static void stop_writers(struct eviction *eviction, struct volume_charge charge,
                         struct usage_query query)
{
    char message[USAGE_MESSAGE_SIZE], amount[32];
    (void)snprintf(message, sizeof message,
                   "The node was low on resource: %s. The persistent volumes of namespace %s had "
                   "grown by %s%s. ",
                   resource_of[query.signal], charge.namespace,
                   format_amount(query.signal, charge.amount, amount),
                   charge.ignores_capacity ? "" : " beyond their capacity");
    claims_block(eviction->config.claims, charge.namespace);
    const struct pod_usage *largest =
        usage_choose_in(eviction->scanned.items, eviction->scanned.count, query, charge.namespace);
    for (size_t i = 0; i < eviction->scanned.count; i++) {
        const struct pod *pod = eviction->scanned.items[i].pod;
        if (!pod->is_finished && !usage_is_critical(pod) &&
            local_volumes_is_charged(&eviction->volumes, charge, query, pod,
                                     eviction->config.root)) {
            sync_evict(eviction->config.sync, pod->uid, message, true);
            largest = NULL;
        }
    }
    if (largest != NULL) {
        sync_evict(eviction->config.sync, largest->pod->uid, message, true);
    }
    TT_LOG(TT_LOG_WARN, "eviction",
           "persistent volumes cause disk pressure; delete their claims or data",
           TT_F_C("namespace", charge.namespace), TT_F_C("growth", amount));
    eviction->pressures[TT_PRESSURE_DISK].resume_ms = eviction->scan_due_ms;
}

/* Counts this period of pressure against the namespace of the evicted pod, if the pod's own files
 * explain it. Any pod can relieve a slight shortage, so they must amount to the threshold. After
 * several periods, evicts the namespace's pods that exceed their requests. */
static void count_disk_period(struct eviction *eviction, struct backoff *backoff,
                              struct pod_usage evicted, struct usage_query query)
{
    struct pressure *pressure = &eviction->pressures[TT_PRESSURE_DISK];
    evicted.images = (struct disk_usage){0};
    if (backoff == NULL || pressure->is_counted ||
        usage_of(&evicted, query) < threshold_of(eviction, query.signal)) {
        return;
    }
    pressure->is_counted = true;
    backoff->disk_periods++;
    for (size_t i = 0; backoff->disk_periods >= DISK_PERIODS_MAX && i < eviction->scanned.count;
         i++) {
        const struct pod_usage *usage = &eviction->scanned.items[i];
        if (!usage_is_critical(usage->pod) &&
            strcmp(usage->pod->namespace, backoff->namespace) == 0 &&
            usage_of(usage, query) > usage_request(usage->pod, query.signal)) {
            sync_evict(eviction->config.sync, usage->pod->uid,
                       "The pod's namespace has repeatedly caused disk pressure on the node. ",
                       true);
        }
    }
}

/* Cancels the oldest image pulls if the pods cannot explain the growth since pulls began. If all
 * namespaces `are_entitled`, any growth suffices, but starts no backoff. The data of pulls that
 * have ended is removed regardless. Returns true if it did either. */
static bool cancel_pulls(struct eviction *eviction, struct usage_query query, bool are_entitled)
{
    struct rt_driver *driver = eviction->config.driver;
    const char *ns = driver->ops->oldest_pull(driver);
    int64_t unexplained = eviction->pull_growth[query.signal];
    uint64_t now = now_ms(eviction);
    for (size_t i = 0; i < eviction->scanned.count; i++) {
        unexplained = without(unexplained, usage_of(&eviction->scanned.items[i], query));
    }
    bool is_cause = unexplained > threshold_of(eviction, query.signal) / 2;
    bool may_be_cause = are_entitled && eviction->pull_growth[query.signal] > 0;
    if (ns == NULL || !concerns_images(eviction, query.signal) ||
        (ns[0] != '\0' && !is_cause && !may_be_cause)) {
        return false;
    }
    const struct backoff *backoff =
        ns[0] != '\0' && is_cause ? back_off(eviction, query.signal, ns, true) : NULL;
    uint64_t pause_ms = ns[0] != '\0' && !is_cause ? PULL_PAUSE_MS : 0;
    driver->ops->cancel_pulls(driver, ns, backoff != NULL ? backoff->until_ms - now : pause_ms);
    eviction->pressures[TT_PRESSURE_DISK].resume_ms = now + SETTLE_MS;
    eviction->pressures[TT_PRESSURE_DISK].cancel_count++;
    return true;
}

/* Reports whether the scan justifies an eviction. Otherwise may take a milder step. */
static bool is_conclusive(struct eviction *eviction, const struct pod_usage *chosen,
                          struct usage_query query)
{
    struct pressure *pressure = &eviction->pressures[TT_PRESSURE_DISK];
    const struct observation fs = eviction->observed[query.signal];
    bool are_entitled = chosen == NULL || chosen->is_entitled;
    if (!are_entitled && usage_of(chosen, query) > (fs.capacity - fs.available) / 2) {
        return true; /* nothing can hide more */
    }
    /* A stream of new pulls must not shield a pod. */
    if (pressure->cancel_count < PULL_CANCELS_MAX && cancel_pulls(eviction, query, are_entitled)) {
        return false;
    }
    /* The disk could fill up during a long pause between freezes. */
    if (eviction->freezes || eviction->freeze_due_ms > now_ms(eviction) + SCAN_MS) {
        return true;
    }
    pressure->needs_freeze = true; /* this scan has filled the caches, which shortens the freeze */
    pressure->resume_ms = eviction->freeze_due_ms;
    return false;
}

/* Reports whether a usage of `amount` justifies an eviction, although the cause may be a layer that
 * is unknown or has grown since the runtime measured it. */
static bool outweighs_layers(const struct eviction *eviction, int64_t amount, bool is_entitled)
{
    const struct pressure *pressure = &eviction->pressures[TT_PRESSURE_DISK];
    bool is_large = amount >= threshold_of(eviction, pressure->signal);
    if (!concerns_images(eviction, pressure->signal)) {
        return true;
    }
    if (eviction->has_unknown_layer) {
        return is_large && !is_entitled;
    }
    return is_large || eviction->layers_ms >= pressure->onset_ms ||
           tt_clock_wall_ms(eviction->config.clock) - pressure->onset_ms >= LAYERS_MS;
}

static void reclaim_disk(struct eviction *eviction)
{
    struct pressure *pressure = &eviction->pressures[TT_PRESSURE_DISK];
    const struct usage_query query = {pressure->signal, eviction_is_one_fs(eviction)};
    /* Purges do not take turn after turn, or a stream of finished pods would shield a pod. */
    if (purge_finished(eviction, query) && !pressure->has_purged) {
        pressure->has_purged = true;
        pressure->resume_ms = now_ms(eviction) + 2 * SETTLE_MS;
        eviction->images_due_ms = now_ms(eviction) + SETTLE_MS;
        return;
    }
    const struct pod_usage *chosen = eviction_choose_for_disk(eviction, query);
    if (!is_conclusive(eviction, chosen, query)) {
        return;
    }
    const struct observation fs = eviction->observed[query.signal];
    const struct volume_charge charge = local_volumes_find_cause(
        &eviction->volumes, eviction->scanned.items, eviction->scanned.count, query,
        threshold_of(eviction, query.signal), without(fs.capacity, fs.available));
    if (charge.namespace != NULL) {
        if (outweighs_layers(eviction, charge.amount, false)) {
            stop_writers(eviction, charge, query);
        }
    } else if (chosen != NULL &&
               outweighs_layers(eviction, usage_of(chosen, query), chosen->is_entitled)) {
        struct pod_usage usage = *chosen;
        usage_add(&usage.images, usage.is_entitled ? usage.uncharged : (struct disk_usage){0});
        count_disk_period(eviction, evict(eviction, &usage, query), usage, query);
        eviction_evict_image_users(eviction, &usage, query);
    }
}

/* ---- the scan ---- */

static void measure(uv_work_t *work)
{
    struct eviction *eviction = TT_CONTAINER_OF(work, struct eviction, work);
    const struct usage_scan scan = {.root = eviction->config.root,
                                    .image_fs = eviction->storage.image_fs,
                                    .entries_max = USAGE_ENTRIES_MAX,
                                    .cancel = &eviction->is_stopped};
    const struct deleted_files_query query = {.host = &eviction->host,
                                              .root = eviction->config.root,
                                              .image_fs = eviction->storage.image_fs,
                                              .entries_max = DELETED_FILES_ENTRIES_MAX,
                                              .cancel = &eviction->is_stopped};
    struct usages *all = &eviction->scanned;
    eviction_purge_stuck(eviction);
    eviction->result = SCAN_COMPLETE;
    if (eviction->differential.wait_ms > 0) {
        struct differential_scan differential = eviction->differential;
        differential.files = &scan;
        differential.deleted = &query;
        eviction->result =
            consistent_scan_compare(all->items, all->count, &differential, &eviction->frozen_ms);
    } else if (eviction->freezes) {
        bool is_complete = consistent_scan_measure(all->items, all->count, &scan, &query,
                                                   &eviction->config, &eviction->frozen_ms);
        eviction->result = is_complete ? SCAN_COMPLETE : SCAN_INCOMPLETE;
    } else {
        usage_measure(all->items, all->count, &scan);
        deleted_files_measure(all->items, all->count, &query);
    }
    if (eviction->result == SCAN_INCOMPLETE) {
        return;
    }
    if (eviction->scans_all) {
        orphan_inodes_measure(eviction->scanned.items, eviction->scanned.count, &scan);
    }
    local_volumes_measure(&eviction->volumes, &scan);
}

static void enforce_limits(struct eviction *eviction)
{
    char message[USAGE_MESSAGE_SIZE];
    for (size_t i = 0; i < eviction->scanned.count; i++) {
        const struct pod_usage *usage = &eviction->scanned.items[i];
        if (!usage->pod->is_finished && !usage_is_critical(usage->pod) &&
            usage_exceeds_limits(usage, message)) {
            sync_evict(eviction->config.sync, usage->pod->uid, message, false);
        }
    }
}

/* Restores the last observation of disk pressure until the next tick, so that a pod cannot void a
 * differential scan by releasing its space. */
static void restore_pressure(struct eviction *eviction)
{
    struct pressure *pressure = &eviction->pressures[TT_PRESSURE_DISK];
    pressure->signal = eviction->recurrence.signal;
    pressure->has_purged |= eviction->result == SCAN_RELEASED;
    eviction->observed[pressure->signal] = eviction->recurrence.observed;
}

static void measured(uv_work_t *work, int status)
{
    struct eviction *eviction = TT_CONTAINER_OF(work, struct eviction, work);
    uint64_t now = now_ms(eviction);
    TT_ASSERT(status == 0); /* the work is never canceled */
    eviction->is_busy = false;
    eviction->scan_due_ms =
        now + tt_u64_max(SCAN_MS, SCAN_PAUSE_FACTOR * (now - eviction->scan_began_ms));
    if (eviction->freezes) {
        eviction->freeze_due_ms =
            now + tt_u64_max(SETTLE_MS, FREEZE_PAUSE_FACTOR * eviction->frozen_ms);
    }
    if (!eviction->is_stopped && eviction->result != SCAN_INCOMPLETE) {
        enforce_limits(eviction);
        eviction_observe(eviction);
        if (eviction->differential.wait_ms > 0) {
            restore_pressure(eviction);
        }
        if (eviction->scans_all && must_reclaim(eviction, &eviction->pressures[TT_PRESSURE_DISK])) {
            /* A scan reads the inode tables, so it must not repeat at once if nothing helps. */
            uint64_t pause_ms = SCAN_PAUSE_FACTOR * (now - eviction->scan_began_ms);
            eviction->pressures[TT_PRESSURE_DISK].resume_ms = now + tt_u64_min(pause_ms, SCAN_MS);
            reclaim_disk(eviction);
        }
    }
    usages_clear(&eviction->scanned);
    local_volumes_clear(&eviction->volumes);
}

static bool is_scanned(const struct eviction *eviction, const struct pod *pod)
{
    return eviction->scans_all || (!pod->is_finished && usage_has_limits(pod));
}

static void list_scanned(void *ctx, struct pod *pod, const struct rt_pod *observed)
{
    struct eviction *eviction = ctx;
    if (is_scanned(eviction, pod)) {
        struct pod_usage *usage = usages_add(&eviction->scanned, pod);
        usage->is_stuck = eviction->scans_all && eviction_is_imagefs_full(eviction) &&
                          sync_is_evicted(eviction->config.sync, pod->uid);
        eviction_add_layers(eviction, usage, observed);
    }
}

static void clear_storage(struct rt_storage *storage)
{
    tt_map_free(TT_TAKE(storage->layers));
    tt_map_free(TT_TAKE(storage->image_layers));
    tt_map_free(TT_TAKE(storage->removable_images));
}

/* Continues the scan even after a failure, because the files alone may exceed a limit. */
static void storage_read(struct rt_call *call, const struct tt_err *err)
{
    struct eviction *eviction = call->ctx;
    if (err != NULL && !eviction->is_stopped) {
        eviction_warn_unknown(eviction, err);
    }
    eviction->has_unknown_layer = false;
    eviction->layers_ms = UINT64_MAX;
    if (!eviction->is_stopped && eviction->storage.layers != NULL) {
        sync_each_present(eviction->config.sync, list_scanned, eviction);
        usage_finish_images(eviction->scanned.items, eviction->scanned.count, &eviction->storage);
    }
    clear_storage(&eviction->storage);
    eviction->scan_began_ms = now_ms(eviction);
    eviction->is_busy = eviction->scanned.count > 0;
    if (eviction->is_busy && eviction->scans_all) {
        local_volumes_list(&eviction->volumes, eviction->config.claims, eviction->baseline);
        eviction_charge_images(eviction);
    }
    if (eviction->is_busy) {
        int r =
            uv_queue_work(tt_loop_uv(eviction->config.loop), &eviction->work, measure, measured);
        TT_ASSERT(r == 0); /* fails only without a callback */
    }
}

static void prepare_layers(void *ctx, struct pod *pod, const struct rt_pod *observed)
{
    struct eviction *eviction = ctx;
    if (is_scanned(eviction, pod)) {
        eviction_request_layers(eviction, observed);
    }
}

static void start_scan(struct eviction *eviction, bool scans_all)
{
    struct pressure *pressure = &eviction->pressures[TT_PRESSURE_DISK];
    eviction->scans_all = scans_all;
    eviction->freezes =
        scans_all && pressure->needs_freeze && now_ms(eviction) >= eviction->freeze_due_ms;
    pressure->needs_freeze &= !eviction->freezes;
    /* The scan may miss what pods write from now on, which must not count against a pull. */
    for (enum eviction_signal signal = 0; signal < EVICTION_SIGNALS; signal++) {
        eviction->pull_growth[signal] =
            eviction->before_pulls[signal] - eviction->observed[signal].available;
    }
    eviction->scan_due_ms = now_ms(eviction) + SCAN_MS;
    sync_each_present(eviction->config.sync, prepare_layers, eviction);
    if (eviction->storage.layers == NULL && eviction->storage.image_fs[0] != '\0') {
        return;
    }
    eviction->storage.image_layers = scans_all ? tt_map_new(IMAGE_LAYERS_MAX, tt_free) : NULL;
    eviction->storage.removable_images = scans_all ? tt_map_new(IMAGE_LAYERS_MAX, tt_free) : NULL;
    eviction->call = (struct rt_call){
        .verb = RT_STORAGE, .storage = &eviction->storage, .done = storage_read, .ctx = eviction};
    eviction->is_busy = rt_start(eviction->config.driver, &eviction->call, NULL) == TT_OK;
    if (!eviction->is_busy) {
        clear_storage(&eviction->storage);
    }
}

/* ---- images ---- */

static void image_removed(struct rt_call *call, const struct tt_err *err)
{
    struct eviction *eviction = call->ctx;
    eviction->is_busy = false;
    if (eviction->is_stopped) {
        return;
    }
    if (err == NULL) {
        TT_LOG(TT_LOG_INFO, "eviction", "removed an unused image", TT_F_C("name", call->found.id));
        tt_timer_start(&eviction->tick, 1, TICK_MS);
        return;
    }
    eviction->images_due_ms =
        now_ms(eviction) + (err->code == TT_ENOTFOUND ? IMAGES_MS : SETTLE_MS);
    if (err->code != TT_ENOTFOUND) {
        TT_LOG(TT_LOG_WARN, "eviction", "failed to remove an unused image", TT_F_ERR(err));
    } else if (eviction->recurrence.needs_scan) {
        tt_timer_start(&eviction->tick, 1, TICK_MS); /* the pressure may be brief */
    }
}

/* Starts removing an image if space is needed. Returns false if it does not. */
static bool collect_image(struct eviction *eviction)
{
    const struct eviction_options *options = eviction->config.options;
    const struct observation fs = eviction->observed[EVICTION_IMAGEFS];
    uint64_t percent =
        eviction->is_collecting ? options->image_low_percent : options->image_high_percent;
    eviction->is_collecting =
        (tt_i128)(fs.capacity - fs.available) * 100 > (tt_i128)fs.capacity * percent;
    bool is_urgent = concerns_images(eviction, eviction->pressures[TT_PRESSURE_DISK].signal);
    if (now_ms(eviction) < eviction->images_due_ms || !(eviction->is_collecting || is_urgent)) {
        return false;
    }
    /* No pod may be evicted for an image that another pod has pulled and not used. */
    eviction->call = (struct rt_call){.verb = RT_COLLECT_IMAGE,
                                      .image_age_ms = is_urgent ? 0 : options->image_age_ms,
                                      .done = image_removed,
                                      .ctx = eviction};
    eviction->is_busy = rt_start(eviction->config.driver, &eviction->call, NULL) == TT_OK;
    return eviction->is_busy;
}

/* ---- lifecycle ---- */

static bool is_eviction_stuck(const struct eviction *eviction)
{
    return eviction->pressures[TT_PRESSURE_DISK].awaited[0] != '\0' &&
           eviction_is_imagefs_full(eviction) &&
           now_ms(eviction) + SCAN_MS >= eviction->scan_due_ms + SETTLE_MS;
}

static void tick_fired(struct tt_timer *timer)
{
    struct eviction *eviction = TT_CONTAINER_OF(timer, struct eviction, tick);
    /* The jitter keeps a pod from releasing a resource just before each observation. */
    tt_timer_start(timer, TICK_MS / 2 + tt_random_u64() % TICK_MS, TICK_MS);
    eviction_observe(eviction);
    reclaim_from_ingress(eviction);
    reclaim_from_running(eviction, TT_PRESSURE_MEMORY);
    reclaim_from_running(eviction, TT_PRESSURE_PID);
    if (eviction->pressures[TT_PRESSURE_DISK].signal == EVICTION_SIGNALS) {
        claims_unblock(eviction->config.claims);
        eviction_refresh_baseline(eviction);
    }
    if (eviction->scanned.count > 0 && now_ms(eviction) - eviction->scan_began_ms > FROZEN_MS) {
        pod_cgroup_thaw_all(POD_CGROUP_MOUNT);
    }
    if (eviction->is_busy || collect_image(eviction)) {
        return;
    }
    bool lacks_disk = must_reclaim(eviction, &eviction->pressures[TT_PRESSURE_DISK]);
    lacks_disk |= is_eviction_stuck(eviction);
    if (eviction_prepare_differential(eviction)) {
        eviction->pressures[TT_PRESSURE_DISK].needs_freeze = true;
        start_scan(eviction, true);
    } else if (lacks_disk || now_ms(eviction) >= eviction->scan_due_ms) {
        start_scan(eviction, lacks_disk);
    }
}

struct eviction *eviction_new(const struct eviction_config *config)
{
    struct eviction *eviction = TT_NEW(struct eviction);
    eviction->config = *config;
    eviction->host = counters_host("");
    for (size_t i = 0; i < TT_PRESSURES; i++) {
        eviction->pressures[i].signal = EVICTION_SIGNALS;
    }
    pod_cgroup_thaw_all(POD_CGROUP_MOUNT); /* the previous agent may have died during a scan */
    eviction_observe(eviction);
    eviction_refresh_baseline(eviction);
    tt_timer_init(&eviction->tick, config->loop, tick_fired);
    tt_timer_start(&eviction->tick, TICK_MS, TICK_MS);
    return eviction;
}

void eviction_stop(struct eviction *eviction)
{
    if (eviction != NULL) {
        eviction->is_stopped = true;
        tt_timer_close(&eviction->tick, NULL);
    }
}

void eviction_free(struct eviction *eviction)
{
    if (eviction != NULL) {
        tt_map_free(eviction->baseline);
    }
    tt_free(eviction);
}
