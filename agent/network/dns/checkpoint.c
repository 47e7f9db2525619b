/* The file has a line "NAMESPACE/NAME CLUSTER_IP EXTERNAL_NAME" for each Service, and a trailer. */
#include "agent/network/dns/checkpoint.h"

#include <unistd.h>

#include "agent/network/proxy/owners.h"
#include "agent/network/proxy/table.h"
#include "base/file.h"
#include "base/log.h"

#define TRAILER "end v1"

enum { FILE_SIZE_MAX = 4 << 20 };

/* Appends the Service's line if its namespace stays within `share` bytes. `sizes` maps each
 * namespace to the size of its lines so far, including the omitted ones. */
static void write_service(const struct service *service, struct tt_map *sizes, size_t share,
                          struct tt_buf *text)
{
    const struct tt_str ns = tt_str(service->key, strcspn(service->key, "/"));
    size_t *size = tt_map_get(sizes, ns);
    if (size == NULL) {
        size = TT_NEW(size_t);
        int r = tt_map_set(sizes, ns, size, NULL);
        TT_ASSERT(r == TT_OK); /* the map has room for every Service */
    }
    if (*size > share) {
        return;
    }
    const char *alias = service->external_name;
    char address[TT_IPV4_TEXT_SIZE];
    tt_ipv4_format(service->address, address);
    alias = alias != NULL && strchr(alias, '\n') == NULL ? alias : "";
    *size += strlen(service->key) + strlen(address) + strlen(alias) + strlen("  \n");
    if (*size <= share) {
        tt_buf_printf(text, "%s %s %s\n", service->key, address, alias);
    } else {
        tt_buf_printf(text, "%.*s/" DNS_CHECKPOINT_OMITTED " 0.0.0.0 \n", TT_STR_ARG(ns));
    }
}

/* Replaces `text` with at most `share` bytes of each namespace. Returns false if it overflows. */
static bool write_services(const struct services *services, size_t share, struct tt_buf *text)
{
    struct tt_map *sizes = tt_map_new(tt_map_count(services->all) + 1, tt_free);
    struct tt_str key;
    void *value;
    tt_buf_fini(text);
    tt_buf_init(text, FILE_SIZE_MAX);
    for (size_t cursor = 0; tt_buf_ok(text) && tt_map_next(services->all, &cursor, &key, &value);) {
        const struct service *service = value;
        if (service->exists) {
            write_service(service, sizes, share, text);
        }
    }
    tt_map_free(sizes);
    tt_buf_c(text, TRAILER);
    return tt_buf_ok(text);
}

bool dns_checkpoint_save(const struct services *services, const char *path, uint64_t *hash)
{
    TT_AUTO_BUF struct tt_buf text = {.ptr = NULL};
    struct tt_err err;
    tt_err_init(&err);
    size_t share = FILE_SIZE_MAX;
    while (!write_services(services, share, &text) && share > 0) {
        share /= 2;
    }
    if (share < FILE_SIZE_MAX) {
        TT_LOG(TT_LOG_WARN, "network",
               "the DNS checkpoint omits Services of the largest namespaces",
               TT_F_U64("namespace_size_max", share));
    }
    uint64_t next = tt_str_hash(tt_buf_view(&text));
    int r = tt_buf_ok(&text) ? TT_OK : TT_FAIL(&err, TT_ETOOLARGE, "too many namespaces");
    if (r == TT_OK && next != *hash) {
        r = tt_file_write_atomic(path, tt_buf_view(&text), 0600, &err);
    }
    *hash = r == TT_OK ? next : 0;
    if (r != TT_OK) {
        (void)unlink(path); /* may not exist */
        TT_LOG(TT_LOG_WARN, "network", "failed to write the DNS checkpoint", TT_F_ERR(&err));
    }
    return r == TT_OK || !tt_buf_ok(&text);
}

static bool load_line(struct services *services, struct tt_str line)
{
    struct tt_str key, ns, text;
    uint32_t address;
    if (!tt_str_cut(&line, ' ', &key) || !tt_str_cut(&line, ' ', &text) ||
        !tt_ipv4_parse(text, &address)) {
        return false;
    }
    struct tt_str name = key;
    if (!tt_str_cut(&name, '/', &ns) || name.len == 0) {
        return false;
    }
    services_set(services, ns, name, NULL); /* creates an empty entry */
    struct service *service = tt_map_get(services->all, key);
    if (service != NULL) {
        service->exists = true;
        service->external_name = line.len > 0 ? tt_str_xdup(line) : NULL;
        owners_set_cluster_ip(services, service, address);
    }
    return service != NULL;
}

struct services *dns_checkpoint_load(const char *path)
{
    TT_AUTO_BUF struct tt_buf text = {.ptr = NULL};
    struct services *services = services_new(NULL);
    bool is_valid = tt_file_read(path, FILE_SIZE_MAX, &text, NULL) == TT_OK &&
                    tt_str_ends(tt_buf_view(&text), TT_STR(TRAILER));
    struct tt_str rest = tt_buf_view(&text), line;
    while (is_valid && !tt_str_eq_c(rest, TRAILER)) {
        is_valid = tt_str_cut(&rest, '\n', &line) && load_line(services, line);
    }
    services->lacks_endpoints = true;
    services->lacks_names = !is_valid;
    return services;
}
