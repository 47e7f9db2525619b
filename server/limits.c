/* The rows are t/store-limits/MEMBER_ID, with the two limits as decimal numbers. A member without a
 * row, such as one that runs an earlier release, does not lower the limits. A server that publishes
 * its row also deletes those of former members. */
#include "server/limits.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "api/admission/capacity.h"
#include "base/file.h"
#include "base/headroom.h"
#include "base/intmath.h"
#include "base/log.h"

#define ROWS_START "t/store-limits/"
#define ROWS_END   "t/store-limits0"
#define CGROUP_V1  "/sys/fs/cgroup/memory"
#define CGROUP_V2  "/sys/fs/cgroup"

enum {
    MIB = 1 << 20,
    BASE_MEMORY = 64 * MIB, /* code, connections and the log's cache */
    /* The other two thirds are for the history, the reserves, and the replaced values that a
     * snapshot or a slow reader retains. */
    MEMORY_DIVISOR = 3,
    LIMIT_MIN = 8 * MIB,
    SHARE_DIVISOR = 4,
    SHARE_MAX = 128 * MIB,
    /* Execution histories count an eighth of their size. The cold file, the log and up to three
     * snapshots contain them, so a full share can take about 64 times its size (ADR 0908). */
    SHARE_DISK_DIVISOR = 128,
    SHARE_DISK_MIN = 32 * MIB,
    WARN_PERCENT = 80,
    MEASURE_MS = 60000,
    FILE_SIZE_MAX = 64 << 10,
    NAMES_SIZE_MAX = 16 * MIB,
    NAMESPACE_SERIES_MAX = 100,
    ROW_TEXT_SIZE = 48,
};

/* ---- memory ---- */

/* Lowers *limit to the smallest number in `file` of the cgroup `group` and its ancestors below
 * `mount`. In a container, only the last of these directories may exist. Returns false if a file
 * exists but cannot be read, or if the cgroup is outside the cgroup namespace. */
static bool read_limits(const char *root, const char *mount, struct tt_str group, const char *file,
                        uint64_t *limit)
{
    bool is_complete = !tt_str_starts(group, TT_STR("/../")) && !tt_str_eq_c(group, "/..");
    for (size_t size = is_complete ? group.len + 1 : 0; size-- > 0;) {
        char path[PATH_MAX];
        TT_AUTO_BUF struct tt_buf text = {.ptr = NULL};
        uint64_t bytes;
        if (size < group.len && group.ptr[size] != '/') {
            continue;
        }
        (void)snprintf(path, sizeof path, "%s%s%.*s/%s", root, mount, (int)size, group.ptr, file);
        int r = tt_file_read(path, FILE_SIZE_MAX, &text, NULL);
        if (r == TT_OK && tt_str_to_u64(tt_str_trim(tt_buf_view(&text)), &bytes)) { /* not "max" */
            *limit = tt_u64_min(*limit, bytes);
        }
        is_complete = is_complete && (r == TT_OK || r == TT_ENOTFOUND);
    }
    return is_complete;
}

static bool is_readable(const char *root, const char *file)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s%s", root, file);
    return access(path, R_OK) == 0;
}

uint64_t server_cgroup_memory(const char *root, bool *ret_is_known)
{
    char path[PATH_MAX];
    TT_AUTO_BUF struct tt_buf text = {.ptr = NULL};
    uint64_t bytes = UINT64_MAX;
    *ret_is_known = false;
    (void)snprintf(path, sizeof path, "%s/proc/self/cgroup", root);
    if (tt_file_read(path, FILE_SIZE_MAX, &text, NULL) != TT_OK) {
        return bytes;
    }
    struct tt_str rest = tt_buf_view(&text), group, id, controllers;
    while (tt_str_cut(&rest, '\n', &group)) { /* ID:CONTROLLERS:PATH */
        if (!tt_str_cut(&group, ':', &id) || !tt_str_cut(&group, ':', &controllers) ||
            group.len == 0) {
            continue;
        }
        if (controllers.len == 0) {
            /* The root cgroup, and one without the memory controller, have neither file. */
            *ret_is_known |= read_limits(root, CGROUP_V2, group, "memory.max", &bytes) &&
                             read_limits(root, CGROUP_V2, group, "memory.high", &bytes) &&
                             is_readable(root, CGROUP_V2 "/cgroup.controllers");
        } else if (tt_str_find_str(controllers, TT_STR("memory")) >= 0) {
            *ret_is_known |= read_limits(root, CGROUP_V1, group, "memory.limit_in_bytes", &bytes) &&
                             is_readable(root, CGROUP_V1 "/memory.limit_in_bytes");
        }
    }
    return bytes;
}

struct tt_store_limits server_limits_for(uint64_t memory, uint64_t disk_size,
                                         struct tt_store_limits configured)
{
    struct tt_store_limits limits = configured;
    if (limits.total == 0) {
        uint64_t usable = (memory - tt_u64_min(memory, BASE_MEMORY)) / MEMORY_DIVISOR;
        limits.total = tt_u64_max(usable / MIB * MIB, LIMIT_MIN);
    }
    if (limits.per_namespace == 0) {
        uint64_t of_disk = tt_u64_max(disk_size / SHARE_DISK_DIVISOR / MIB * MIB, SHARE_DISK_MIN);
        uint64_t share_max = disk_size > 0 ? tt_u64_min(of_disk, SHARE_MAX) : SHARE_MAX;
        limits.per_namespace = tt_u64_min(limits.total / SHARE_DIVISOR, share_max);
    }
    return limits;
}

static uint64_t physical_memory(void)
{
    return (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
}

uint64_t server_memory(const char *root)
{
    bool is_known; /* measure() reports it */
    return tt_u64_min(physical_memory(), server_cgroup_memory(root, &is_known));
}

static void measure(struct server_limits *limits)
{
    bool is_known;
    uint64_t memory = tt_u64_min(physical_memory(), server_cgroup_memory("", &is_known));
    if (!is_known && limits->cgroup_memory > 0) { /* a failed read must not raise the limits */
        memory = tt_u64_min(memory, limits->cgroup_memory);
    }
    limits->cgroup_memory = is_known ? memory : limits->cgroup_memory;
    bool has_usage = tt_headroom_is_measured(limits->headroom);
    bool has_error = !is_known || !has_usage;
    if (!atomic_exchange(&limits->has_memory_error, has_error) && has_error) {
        TT_LOG(TT_LOG_WARN, "server",
               "cannot read the memory limit or usage, so the server may run out of memory",
               TT_F_C("path", has_usage ? CGROUP_V2 : "/proc/self/statm"),
               TT_F_U64("assumed_limit_bytes", memory));
    }
    tt_headroom_set_limit(limits->headroom, memory);
    struct statvfs disk;
    if (statvfs(limits->options->data_dir, &disk) == 0) { /* otherwise the last size applies */
        limits->disk_size = (uint64_t)disk.f_blocks * disk.f_frsize;
    }
    tt_store_set_disk_size(tt_replica_store(limits->replica), limits->disk_size);
    limits->own = server_limits_for(memory, limits->disk_size, limits->options->store_limits);
    limits->measure_ms = tt_clock_ms(tt_clock_real()) + MEASURE_MS;
}

/* Counts the free inodes. The API threads do not, because a network file system can hang. */
static void count_inodes(struct server_limits *limits)
{
    struct statvfs disk;
    bool is_limited = statvfs(limits->options->data_dir, &disk) == 0 && disk.f_files > 0;
    atomic_store(&limits->free_inodes, is_limited ? (uint64_t)disk.f_favail : UINT64_MAX);
}

void server_limits_init(struct server_limits *limits, const struct server_options *options,
                        struct tt_replica *replica)
{
    *limits = (struct server_limits){
        .options = options, .replica = replica, .headroom = tt_headroom_new(0)};
    measure(limits);
    count_inodes(limits);
    tt_store_set_limits(tt_replica_store(replica), limits->own);
    uint64_t safe = server_memory("") / MEMORY_DIVISOR;
    if (options->store_limits.total > safe) {
        TT_LOG(TT_LOG_WARN, "server",
               "--store-limit exceeds a third of the memory, so the server may run out of memory "
               "before the store is full",
               TT_F_U64("recommended_max_bytes", safe));
    }
}

void server_limits_fini(struct server_limits *limits)
{
    tt_headroom_free(TT_TAKE(limits->headroom));
}

/* ---- the members' rows ---- */

static bool is_member(const struct tt_cluster_status *status, uint64_t id)
{
    for (uint32_t i = 0; i < status->member_count; i++) {
        if (status->members[i].id == id) {
            return true;
        }
    }
    return false;
}

static struct tt_store_limits parse_row(struct tt_str text)
{
    struct tt_store_limits limits;
    struct tt_str total;
    bool is_valid = tt_str_cut(&text, ' ', &total) && tt_str_to_u64(total, &limits.total) &&
                    tt_str_to_u64(text, &limits.per_namespace);
    return is_valid ? limits : (struct tt_store_limits){UINT64_MAX, UINT64_MAX};
}

struct survey {
    struct tt_store_limits smallest;
    bool is_published;                    /* this server's row is current */
    struct tt_txn_op ops[TT_MEMBERS_MAX]; /* deletes of former members' rows, and room for a put */
    size_t op_count;
};

static void survey_rows(const struct server_limits *limits, struct tt_version *version,
                        const struct tt_cluster_status *status, struct survey *ret)
{
    *ret = (struct survey){.smallest = limits->own};
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(version, TT_STR(ROWS_START), TT_STR(ROWS_END), 0, &scan, NULL);
    TT_ASSERT(r == TT_OK); /* a version's own revision is always readable */
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL;) {
        struct tt_store_limits row = parse_row(item->value.bytes);
        uint64_t id = 0;
        (void)tt_str_to_u64(tt_str_skip(item->key, sizeof ROWS_START - 1), &id);
        if (id == status->self_id) {
            ret->is_published =
                row.total == limits->own.total && row.per_namespace == limits->own.per_namespace;
        } else if (is_member(status, id)) {
            ret->smallest.total = tt_u64_min(ret->smallest.total, row.total);
            ret->smallest.per_namespace =
                tt_u64_min(ret->smallest.per_namespace, row.per_namespace);
        } else if (ret->op_count + 1 < TT_MEMBERS_MAX) {
            ret->ops[ret->op_count++] = (struct tt_txn_op){.kind = TT_OP_DELETE, .key = item->key};
        }
    }
}

static void published(struct tt_propose_op *op)
{
    TT_CONTAINER_OF(op, struct server_limits, op)->is_proposing = false;
}

static void publish(struct server_limits *limits, uint64_t id, struct survey *survey,
                    struct tt_mailbox *reply)
{
    char key[ROW_TEXT_SIZE], text[ROW_TEXT_SIZE];
    (void)snprintf(key, sizeof key, ROWS_START "%" PRIu64, id);
    (void)snprintf(text, sizeof text, "%" PRIu64 " %" PRIu64, limits->own.total,
                   limits->own.per_namespace);
    survey->ops[survey->op_count++] =
        (struct tt_txn_op){.kind = TT_OP_PUT,
                           .key = tt_str_c(key),
                           .value = {.codec = TT_CODEC_RECORD, .bytes = tt_str_c(text)}};
    const struct tt_txn txn = {
        .ops = survey->ops, .op_count = survey->op_count, .verb = TT_STR(TT_TXN_VERB_ESSENTIAL)};
    struct tt_proposer *proposer = tt_replica_proposer(limits->replica);
    limits->op = (struct tt_propose_op){.reply = reply, .done = published};
    limits->is_proposing = tt_txn_encode(&txn, &limits->op.command, NULL) == TT_OK &&
                           proposer->propose(proposer, &limits->op) == TT_OK;
}

void server_limits_tick(struct server_limits *limits, struct tt_mailbox *reply)
{
    if (tt_clock_ms(tt_clock_real()) >= limits->measure_ms) {
        measure(limits);
    }
    count_inodes(limits);
    struct tt_store *store = tt_replica_store(limits->replica);
    struct tt_cluster *cluster = tt_replica_cluster(limits->replica);
    struct tt_cluster_status status;
    struct survey survey;
    TT_AUTO(tt_version) version = tt_store_version(store);
    cluster->status(cluster, &status);
    survey_rows(limits, version, &status, &survey);
    tt_store_set_limits(store, survey.smallest);
    tt_store_set_excess(store, tt_capacity_excess(version));
    /* An empty store is still being bootstrapped or restored. */
    if (!survey.is_published && !limits->is_proposing && status.leader_id != 0 &&
        is_member(&status, status.self_id) && tt_version_count(version) > 0) {
        publish(limits, status.self_id, &survey, reply);
    }
    bool is_high = tt_usage_total(version) > survey.smallest.total / 100 * WARN_PERCENT;
    if (is_high && !limits->is_warned) {
        TT_LOG(TT_LOG_WARN, "server", "the store is approaching its limit",
               TT_F_U64("usage_bytes", tt_usage_total(version)),
               TT_F_U64("limit_bytes", survey.smallest.total));
    }
    limits->is_warned = is_high;
}

/* ---- metrics ---- */

static void write_head(struct tt_buf *buf, const char *name, const char *help)
{
    tt_buf_printf(buf, "# HELP %s %s\n# TYPE %s gauge\n", name, help, name);
}

static void write_gauge(struct tt_buf *buf, const char *name, const char *help, uint64_t value)
{
    write_head(buf, name, help);
    tt_buf_printf(buf, "%s %" PRIu64 "\n", name, value);
}

struct namespace_series {
    struct tt_str name;
    uint64_t bytes[2]; /* usage and share */
};

/* Writes series only for namespaces that use half of their share, to bound their number, and for
 * "default", so that the metrics are never absent. */
static void write_namespaces(const struct tt_version *version, struct tt_buf *buf)
{
    static const char *const metrics[][2] = {
        {"tutti_namespace_store_usage_bytes", "Store usage of a namespace."},
        {"tutti_namespace_store_limit_bytes", "Share of a namespace in the store."}};
    struct namespace_series series[NAMESPACE_SERIES_MAX];
    size_t count = 0;
    TT_AUTO_BUF struct tt_buf names;
    tt_buf_init(&names, NAMES_SIZE_MAX);
    tt_usage_namespaces(version, &names);
    struct tt_str rest = tt_buf_view(&names), name;
    while (count < NAMESPACE_SERIES_MAX && rest.len > 0 && tt_str_cut(&rest, '\n', &name)) {
        uint64_t usage = tt_usage_in(version, name), share = tt_capacity_share(version, name);
        if (share > 0 && (usage >= share / 2 || tt_str_eq_c(name, "default"))) {
            series[count++] = (struct namespace_series){name, {usage, share}};
        }
    }
    for (size_t m = 0; m < 2; m++) {
        write_head(buf, metrics[m][0], metrics[m][1]);
        for (size_t i = 0; i < count; i++) {
            tt_buf_printf(buf, "%s{namespace=\"%.*s\"} %" PRIu64 "\n", metrics[m][0],
                          TT_STR_ARG(series[i].name), series[i].bytes[m]);
        }
    }
}

static void write_inodes(uint64_t count, struct tt_buf *buf)
{
    write_head(buf, "tutti_disk_free_inodes", "Free inodes in the data directory.");
    if (count != UINT64_MAX) {
        tt_buf_printf(buf, "tutti_disk_free_inodes %" PRIu64 "\n", count);
    }
}

void server_limits_write_metrics(const struct server_limits *limits, struct tt_buf *buf)
{
    write_inodes(atomic_load(&limits->free_inodes), buf);
    write_gauge(buf, "tutti_memory_headroom_bytes", "Free memory beyond the server's reserve.",
                tt_headroom_measure(limits->headroom));
    write_gauge(buf, "tutti_memory_read_error", "1 if the memory limit or usage cannot be read.",
                atomic_load(&limits->has_memory_error));
    tt_buf_printf(buf,
                  "# HELP tutti_memory_waits_total Requests and passes that waited for memory.\n"
                  "# TYPE tutti_memory_waits_total counter\ntutti_memory_waits_total %" PRIu64 "\n",
                  tt_headroom_wait_count(limits->headroom));
    TT_AUTO(tt_version) version = tt_store_version(tt_replica_store(limits->replica));
    write_gauge(buf, "tutti_store_usage_bytes", "Memory that counts towards the store's limit.",
                tt_usage_total(version));
    write_gauge(buf, "tutti_store_limit_bytes", "Usage at which new objects are rejected.",
                tt_usage_limits(version).total);
    write_namespaces(version, buf);
}
