/* The file has a line "NAMESPACE/NAME CLUSTER_IP EXTERNAL_NAME" for each Service, and a trailer. */
#include "agent/network/dns/checkpoint.h"

#include <unistd.h>

#include "agent/network/proxy/owners.h"
#include "agent/network/proxy/table.h"
#include "base/file.h"
#include "base/log.h"

#define TRAILER "end v1"

enum { FILE_SIZE_MAX = 4 << 20 };

bool dns_checkpoint_save(const struct services *services, const char *path, uint64_t *hash)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_err err;
    struct tt_str key;
    void *value;
    tt_err_init(&err);
    tt_buf_init(&text, FILE_SIZE_MAX);
    for (size_t cursor = 0; tt_map_next(services->all, &cursor, &key, &value);) {
        const struct service *service = value;
        const char *alias = service->external_name;
        char address[TT_IPV4_TEXT_SIZE];
        if (service->exists) {
            tt_ipv4_format(service->address, address);
            tt_buf_printf(&text, "%s %s %s\n", service->key, address,
                          alias != NULL && strchr(alias, '\n') == NULL ? alias : "");
        }
    }
    tt_buf_c(&text, TRAILER);
    uint64_t next = tt_str_hash(tt_buf_view(&text));
    int r = tt_buf_ok(&text) ? TT_OK : TT_FAIL(&err, TT_ETOOLARGE, "too many Services");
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
