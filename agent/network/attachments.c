/* Entries are searched linearly, since a node has at most a few hundred pods.
 *
 * If an entry's file cannot be written, the sandbox is rejected, because its address would be
 * reallocated after a restart. An unreadable file is logged and skipped. */
#include "agent/network/attachments.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/network/pod_link.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/json.h"
#include "base/log.h"

enum {
    ENTRIES_MAX = 4096,
    FILE_SIZE_MAX = 64 << 10,
    COLLECT_MS = 10000,
    PATH_SIZE = 1024,
    DIRECTORY_MODE = 0700,
    FILE_MODE = 0600,
    GATEWAY_OFFSET = 1, /* offset of the node's own address */
    FIRST_POD = 2       /* offset of the first pod address; the last address is not used */
};

/* The address of a pod whose file was missing at startup. */
struct reservation {
    char link[IFNAMSIZ]; /* the address is in use while this interface exists */
    uint32_t address;
};
struct attachments {
    char directory[512];
    struct attachment **entries;  /* owned, including the entries */
    size_t count;                 /* at most ENTRIES_MAX */
    struct tt_cidr range;         /* CIDR for new allocations */
    bool has_range;               /* range is valid */
    uint64_t next;                /* offset in range of the next candidate */
    struct reservation *reserved; /* owned */
    size_t reserved_count;        /* at most ENTRIES_MAX */
};

static bool is_id(struct tt_str text)
{
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if ((c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && c != '-') {
            return false;
        }
    }
    return text.len > 0 && text.len < ATTACHMENT_ID_SIZE;
}

static void path_of(const struct attachments *table, const char *sandbox, char out[PATH_SIZE])
{
    (void)snprintf(out, PATH_SIZE, "%s/%s", table->directory, sandbox);
}

static void entry_free(struct attachment *entry)
{
    if (entry != NULL) {
        tt_free(entry->ports);
        tt_free(entry->record);
        tt_free(entry);
    }
}

/* ---- ports ---- */

/* Looks up a key case-insensitively, as Go does: CNI specifies "hostPort", but containerd writes
 * "HostPort". */
static yyjson_val *member(yyjson_val *object, const char *name)
{
    size_t index;
    size_t count;
    yyjson_val *key;
    yyjson_val *value;
    yyjson_obj_foreach(object, index, count, key, value)
    {
        if (tt_str_eq_nocase(tt_json_str_of(key), tt_str_c(name))) {
            return value;
        }
    }
    return NULL;
}

static int64_t number(yyjson_val *object, const char *name)
{
    int64_t value = 0;
    TT_IGNORE(tt_json_to_i64(member(object, name), &value)); /* 0 if absent */
    return value;
}

static int read_port(yyjson_val *from, struct attachment_port *ret_port, struct tt_err *err)
{
    static const char *const protocols[] = {"tcp", "udp", "sctp"};
    struct attachment_port port = {.node_address = 0};
    int64_t node_port = number(from, "hostPort");
    int64_t pod_port = number(from, "containerPort");
    struct tt_str protocol = tt_json_str_of(member(from, "protocol"));
    struct tt_str address = tt_json_str_of(member(from, "hostIP"));
    for (size_t i = 0; i < 3; i++) {
        if (tt_str_eq_nocase(protocol, tt_str_c(protocols[i]))) {
            (void)snprintf(port.protocol, sizeof port.protocol, "%s", protocols[i]);
        }
    }
    if (node_port < 1 || node_port > UINT16_MAX || pod_port < 1 || pod_port > UINT16_MAX ||
        port.protocol[0] == '\0') {
        return TT_FAIL(err, TT_EBADREQUEST, "invalid host port mapping");
    }
    if (address.len > 0 && !tt_ipv4_parse(address, &port.node_address)) {
        return TT_FAIL(err, TT_EBADREQUEST, "hostIP %.*s: only IPv4 is supported",
                       TT_STR_ARG(address));
    }
    port.node_port = (uint16_t)node_port;
    port.port = (uint16_t)pod_port;
    *ret_port = port;
    return TT_OK;
}

/* Adds a mapping, or replaces the pod's earlier one for the same port. Validation allows both, for
 * example in an init container and a regular one, but nftables would fail the whole commit. */
static void put_port(struct attachment *entry, const struct attachment_port *port)
{
    size_t i = 0;
    while (i < entry->port_count && (entry->ports[i].node_port != port->node_port ||
                                     entry->ports[i].node_address != port->node_address ||
                                     strcmp(entry->ports[i].protocol, port->protocol) != 0)) {
        i++;
    }
    entry->ports[i] = *port;
    entry->port_count += i == entry->port_count;
}

static int read_ports(struct attachment *entry, yyjson_val *ports, struct tt_err *err)
{
    size_t index;
    size_t count;
    yyjson_val *port;
    if (yyjson_arr_size(ports) > ATTACHMENT_PORTS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "more than %d host ports", ATTACHMENT_PORTS_MAX);
    }
    entry->ports = tt_xcalloc(yyjson_arr_size(ports) + 1, sizeof *entry->ports);
    yyjson_arr_foreach(ports, index, count, port)
    {
        if (number(port, "hostPort") == 0) {
            continue; /* runtimes also list ports without a hostPort */
        }
        struct attachment_port mapping = {.port = 0};
        int r = read_port(port, &mapping, err);
        if (r != TT_OK) {
            return r;
        }
        put_port(entry, &mapping);
    }
    return TT_OK;
}

static bool ports_conflict(const struct attachment_port *a, const struct attachment_port *b)
{
    return a->node_port == b->node_port && strcmp(a->protocol, b->protocol) == 0 &&
           (a->node_address == 0 || b->node_address == 0 || a->node_address == b->node_address);
}

static int check_port(const struct attachments *table, const struct attachment_port *port,
                      struct tt_err *err)
{
    for (size_t i = 0; i < table->count; i++) {
        const struct attachment *other = table->entries[i];
        for (size_t j = 0; j < other->port_count; j++) {
            if (ports_conflict(&other->ports[j], port)) {
                return TT_FAIL(err, TT_EEXISTS, "host port %u/%s is in use by pod %s",
                               port->node_port, port->protocol, other->name);
            }
        }
    }
    return TT_OK;
}

/* ---- addresses ---- */

static bool is_link_gone(const char *name)
{
    return if_nametoindex(name) == 0 && errno == ENODEV;
}

static bool is_taken(const struct attachments *table, uint32_t address)
{
    for (size_t i = 0; i < table->reserved_count; i++) {
        if (table->reserved[i].address == address && !is_link_gone(table->reserved[i].link)) {
            return true;
        }
    }
    for (size_t i = 0; i < table->count; i++) {
        if (table->entries[i]->address == address) {
            return true;
        }
    }
    return false;
}

static int choose_address(struct attachments *table, uint32_t *ret_address, struct tt_err *err)
{
    char range[TT_CIDR_TEXT_SIZE];
    uint64_t end = table->has_range ? tt_cidr_count(table->range) - 1 : 0;
    if (!table->has_range) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "the node has no pod CIDR yet");
    }
    for (uint64_t tried = FIRST_POD; tried < end; tried++) {
        if (table->next < FIRST_POD || table->next >= end) {
            table->next = FIRST_POD;
        }
        uint32_t address = table->range.first + (uint32_t)table->next++;
        if (!is_taken(table, address)) {
            *ret_address = address;
            return TT_OK;
        }
    }
    tt_cidr_format(table->range, range);
    return TT_FAIL(err, TT_EBUSY, "no free address in the node's pod CIDR %s", range);
}

void attachments_set_range(struct attachments *table, struct tt_cidr range)
{
    TT_ASSERT(tt_cidr_count(range) > FIRST_POD + 1);
    table->range = range;
    table->has_range = true;
    for (size_t i = 0; i < table->count; i++) { /* continue after the loaded addresses */
        uint32_t address = table->entries[i]->address;
        if (tt_cidr_has(range, address) && address - range.first >= table->next) {
            table->next = address - range.first + 1;
        }
    }
}

uint32_t attachments_gateway(const struct attachments *table)
{
    return table->has_range ? table->range.first + GATEWAY_OFFSET : 0;
}

/* ---- entries ---- */

static int write_record(const struct attachments *table, const struct attachment *entry,
                        struct tt_err *err)
{
    char path[PATH_SIZE];
    path_of(table, entry->sandbox, path);
    int r = tt_dir_create(table->directory, DIRECTORY_MODE, err);
    return r != TT_OK ? r : tt_file_write_atomic(path, tt_str_c(entry->record), FILE_MODE, err);
}

static int write_entry(const struct attachments *table, struct attachment *entry, yyjson_val *ports,
                       struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    TT_AUTO_BUF struct tt_buf list;
    struct tt_json_writer json;
    char address[TT_IPV4_TEXT_SIZE];
    tt_buf_init(&text, FILE_SIZE_MAX);
    tt_buf_init(&list, FILE_SIZE_MAX);
    tt_ipv4_format(entry->address, address);
    tt_json_begin(&json, &text);
    tt_json_object(&json, NULL);
    tt_json_c(&json, "name", entry->name);
    tt_json_c(&json, "uid", entry->uid);
    tt_json_c(&json, "address", address);
    tt_json_i64(&json, "netns", (int64_t)entry->netns);
    if (entry->port_count > 0) {
        tt_json_write(&list, ports);
        tt_json_raw(&json, "ports", tt_buf_view(&list));
    }
    tt_json_object_end(&json);
    if (!tt_buf_ok(&text) || !tt_buf_ok(&list)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the pod has too many host ports");
    }
    entry->record = tt_xstrndup(tt_buf_view(&text).ptr, text.len);
    return write_record(table, entry, err);
}

static void append_entry(struct attachments *table, struct attachment *entry)
{
    TT_ASSERT(table->count < ENTRIES_MAX);
    table->entries[table->count++] = entry;
}

static struct attachment *entry_new(struct tt_str sandbox, const struct attachment_pod *pod)
{
    struct attachment *entry = TT_NEW(struct attachment);
    (void)snprintf(entry->sandbox, sizeof entry->sandbox, "%.*s", TT_STR_ARG(sandbox));
    (void)snprintf(entry->name, sizeof entry->name, "%.*s", TT_STR_ARG(pod->name));
    (void)snprintf(entry->uid, sizeof entry->uid, "%.*s", TT_STR_ARG(pod->uid));
    entry->netns = pod->netns;
    return entry;
}

int attachments_add(struct attachments *table, struct tt_str sandbox,
                    const struct attachment_pod *pod, yyjson_val *ports,
                    const struct attachment **ret_entry, struct tt_err *err)
{
    const struct attachment *known = attachments_get(table, sandbox);
    if (known != NULL) {
        *ret_entry = known;
        return TT_OK;
    }
    if (!is_id(sandbox)) {
        return TT_FAIL(err, TT_EBADREQUEST, "invalid sandbox ID \"%.*s\"", TT_STR_ARG(sandbox));
    }
    if (table->count == ENTRIES_MAX) {
        return TT_FAIL(err, TT_EBUSY, "more than %d pods on one node", ENTRIES_MAX);
    }
    struct attachment *entry = entry_new(sandbox, pod);
    entry->collect_at_ms = tt_clock_ms(tt_clock_real()) + COLLECT_MS;
    int r = read_ports(entry, ports, err);
    for (size_t i = 0; r == TT_OK && i < entry->port_count; i++) {
        r = check_port(table, &entry->ports[i], err);
    }
    if (r == TT_OK) {
        r = choose_address(table, &entry->address, err);
    }
    if (r == TT_OK) {
        r = write_entry(table, entry, ports, err);
    }
    if (r != TT_OK) {
        entry_free(entry);
        return r;
    }
    append_entry(table, entry);
    *ret_entry = entry;
    return TT_OK;
}

static size_t find(const struct attachments *table, struct tt_str sandbox)
{
    size_t i = 0;
    while (i < table->count && !tt_str_eq_c(sandbox, table->entries[i]->sandbox)) {
        i++;
    }
    return i;
}

const struct attachment *attachments_get(const struct attachments *table, struct tt_str sandbox)
{
    size_t i = find(table, sandbox);
    return i < table->count ? table->entries[i] : NULL;
}

void attachments_remove(struct attachments *table, struct tt_str sandbox)
{
    char path[PATH_SIZE];
    size_t i = find(table, sandbox);
    if (i == table->count) {
        return;
    }
    path_of(table, table->entries[i]->sandbox, path);
    (void)unlink(path); /* a leftover is removed at the next start */
    entry_free(table->entries[i]);
    table->entries[i] = table->entries[--table->count];
}

const struct attachment *attachments_next(const struct attachments *table, size_t *cursor)
{
    return *cursor < table->count ? table->entries[(*cursor)++] : NULL;
}

/* ---- maintenance ---- */

bool attachments_has_unknown(const struct attachments *table)
{
    return table->reserved_count > 0;
}

bool attachments_restore(const struct attachments *table)
{
    bool has_restored = false;
    struct tt_err err;
    tt_err_init(&err);
    for (size_t i = 0; i < table->count; i++) {
        char path[PATH_SIZE];
        path_of(table, table->entries[i]->sandbox, path);
        if (!tt_path_exists(path)) {
            has_restored |= write_record(table, table->entries[i], &err) == TT_OK;
        }
    }
    if (err.code != TT_OK) {
        TT_LOG(TT_LOG_WARN, "network", "failed to restore an address allocation; will retry",
               TT_F_ERR(&err));
    }
    return has_restored;
}

/* Reports whether a network namespace is known to have no process. */
static bool is_netns_empty(uint64_t netns)
{
    glob_t found = {0};
    bool is_empty = netns != 0 && glob("/proc/[0-9]*", GLOB_NOSORT | GLOB_ERR, NULL, &found) == 0;
    for (size_t i = 0; is_empty && i < found.gl_pathc; i++) {
        char path[PATH_SIZE];
        struct stat status;
        (void)snprintf(path, sizeof path, "%s/ns/net", found.gl_pathv[i]);
        /* The link requires ptrace access, which init may deny. Init is never in a pod. */
        is_empty = stat(path, &status) == 0
                       ? status.st_ino != netns
                       : errno == ENOENT || strcmp(path, "/proc/1/ns/net") == 0;
    }
    globfree(&found);
    return is_empty;
}

bool attachments_check_stale(struct attachments *table, struct tt_str sandbox, uint64_t listed_ms)
{
    char link[IFNAMSIZ];
    size_t i = find(table, sandbox);
    if (i == table->count || listed_ms < table->entries[i]->collect_at_ms) {
        return false;
    }
    table->entries[i]->collect_at_ms = listed_ms + COLLECT_MS;
    pod_link_name(sandbox, link);
    return is_link_gone(link) || is_netns_empty(table->entries[i]->netns);
}

/* ---- startup ---- */

static int load_entry(struct attachments *table, const char *path, struct tt_str sandbox,
                      struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(FILE_SIZE_MAX, 16 * FILE_SIZE_MAX);
    TT_AUTO_BUF struct tt_buf text = {.ptr = NULL};
    yyjson_doc *doc = NULL;
    int r = tt_file_read(path, FILE_SIZE_MAX, &text, err);
    if (r == TT_OK) {
        r = tt_json_read(arena, tt_buf_view(&text), &doc, err);
    }
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    const struct attachment_pod pod = {tt_json_get_str(root, "name"), tt_json_get_str(root, "uid"),
                                       (uint64_t)tt_json_get_i64(root, "netns", 0)};
    struct attachment *entry = entry_new(sandbox, &pod);
    entry->record = tt_xstrndup(tt_buf_view(&text).ptr, text.len);
    r = tt_ipv4_parse(tt_json_get_str(root, "address"), &entry->address)
            ? read_ports(entry, yyjson_obj_get(root, "ports"), err)
            : TT_FAIL(err, TT_ECORRUPT, "missing or invalid address");
    if (r != TT_OK) {
        entry_free(entry);
        return r;
    }
    append_entry(table, entry);
    return TT_OK;
}

static void load(struct attachments *table, struct tt_str sandbox)
{
    char path[PATH_SIZE];
    char link[IFNAMSIZ];
    struct tt_err err;
    tt_err_init(&err);
    if (!is_id(sandbox) || table->count == ENTRIES_MAX) {
        return; /* "..", or the remains of an interrupted write */
    }
    (void)snprintf(path, sizeof path, "%s/%.*s", table->directory, TT_STR_ARG(sandbox));
    pod_link_name(sandbox, link);
    if (is_link_gone(link)) {
        (void)unlink(path); /* the interface is gone, so the address is free */
    } else if (load_entry(table, path, sandbox, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "network", "failed to read the address allocation of a sandbox",
               TT_F_STR("name", sandbox), TT_F_ERR(&err));
    }
}

/* Reserves the addresses that are routed to a pod interface but have no entry. */
static void reserve_routed(struct attachments *table)
{
    char line[PATH_SIZE];
    FILE *routes = fopen("/proc/thread-self/net/route", "re");
    if (routes == NULL) {
        return;
    }
    while (table->reserved_count < ENTRIES_MAX && fgets(line, sizeof line, routes) != NULL) {
        struct tt_str link = tt_str(line, strcspn(line, "\t"));
        uint32_t address = ntohl((uint32_t)strtoul(line + link.len, NULL, 16));
        if (tt_str_starts(link, TT_STR(POD_LINK_PREFIX)) && !is_taken(table, address)) {
            struct reservation *reservation = &table->reserved[table->reserved_count++];
            (void)snprintf(reservation->link, IFNAMSIZ, "%.*s", TT_STR_ARG(link));
            reservation->address = address;
            TT_LOG(TT_LOG_WARN, "network", "a pod interface has no allocation; recreate the pod",
                   TT_F_STR("name", link));
        }
    }
    (void)fclose(routes);
}

int attachments_new(const char *directory, struct attachments **ret_table, struct tt_err *err)
{
    struct attachments *table = TT_NEW(struct attachments);
    (void)snprintf(table->directory, sizeof table->directory, "%s", directory);
    table->entries = tt_xcalloc(ENTRIES_MAX, sizeof *table->entries);
    int r = tt_dir_create(directory, DIRECTORY_MODE, err);
    DIR *files = r == TT_OK ? opendir(directory) : NULL;
    if (files == NULL) {
        attachments_free(table);
        return r != TT_OK ? r : TT_FAIL_ERRNO(err, errno, "open %s", directory);
    }
    for (struct dirent *file = readdir(files); file != NULL; file = readdir(files)) {
        load(table, tt_str_c(file->d_name));
    }
    (void)closedir(files);
    table->reserved = tt_xcalloc(ENTRIES_MAX, sizeof *table->reserved);
    reserve_routed(table);
    *ret_table = table;
    return TT_OK;
}

void attachments_free(struct attachments *table)
{
    if (table == NULL) {
        return;
    }
    for (size_t i = 0; i < table->count; i++) {
        entry_free(table->entries[i]);
    }
    tt_free(table->entries);
    tt_free(table->reserved);
    tt_free(table);
}
