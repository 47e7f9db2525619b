/* Each sync writes the files if something changed, and reloads HAProxy if it could not apply them
 * at runtime. Until the Node, all VirtualHosts and all Services are known, HAProxy runs with the
 * stored files.
 *
 * A certificate's file is named after the UID of its VirtualHost. It therefore survives an invalid
 * update of the Secret, and is never passed on to the next owner of the host. */
#include "agent/ingress/ingress.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "agent/ingress/config.h"
#include "agent/ingress/haproxy.h"
#include "agent/ingress/overload.h"
#include "agent/metrics/counters.h"
#include "agent/network/peers.h"
#include "agent/network/proxy/owners.h"
#include "agent/request.h"
#include "api/client/informer.h"
#include "base/file.h"
#include "base/intmath.h"
#include "base/log.h"
#include "base/loop.h"
#include "base/map.h"
#include "lib/tls/pem/key_pair.h"
#include "lib/tls/pem/reader.h"
#include "lib/tls/pki.h"
#include "model/kinds/network/virtual_host.h"

enum {
    HOSTS_MAX = 1 << 20,
    UID_MAX = 64,
    NAMESPACE_SIZE = 64,
    FILE_NAME_SIZE = UID_MAX + 8,
    ARENA_CHUNK_SIZE = 2 << 10,
    ARENA_SIZE_MAX = 32 << 20,
    BATCH_MS = 100,
    TICK_MS = 1000,
    RETRY_MS = 2000,
    DEFERRED_RETRY_MS = 60000,
    DRAINING_FREE = 4,       /* each further draining process delays the next reload by a tick */
    ENTITLEMENT_DIVISOR = 8, /* of the node's memory */
    STALL_MS = 10000,
    INFORMERS = 2
};

struct host {
    struct tt_arena *arena; /* owned; holds `spec` */
    yyjson_val *spec;
    char file[FILE_NAME_SIZE]; /* "UID.tls"; the runtime API reads no key from "*.crt" */
    bool is_served;            /* as of the last sync */
    bool is_fetched;           /* the current revision of the Secret has been processed */
    bool is_omitted;           /* its certificate does not fit into the certificate list */
    bool is_refused;           /* the last fetch failed for a reason specific to this host */
    size_t memory;             /* of the stored certificate in HAProxy; 0: unknown */
    uint64_t retry_at_ms;
};
struct ingress {
    const struct agent_options *options;
    struct tt_tls_context *tls;
    const struct services *services;
    struct peers *peers;
    struct overload *overload;           /* owned */
    struct ingress_source_limits limits; /* at the last sync */
    uint64_t tables_version;             /* of `services` and `peers` at the last sync */
    char dir[HAPROXY_PATH_SIZE - FILE_NAME_SIZE - 1];
    struct tt_loop *loop; /* owned */
    struct tt_api_client *client;
    struct tt_informer *informers[INFORMERS];
    size_t informer_count;
    struct tt_timer timer;
    struct tt_map *hosts;        /* owned; struct host by file */
    struct tt_arena *node_arena; /* owned; holds `node` */
    yyjson_val *node;            /* the last known Node, or NULL */
    size_t served_count;
    char fetching[FILE_NAME_SIZE];       /* host whose Secret is being read; "": none */
    char stored[FILE_NAME_SIZE];         /* the last certificate, which other hosts may share */
    char last_namespace[NAMESPACE_SIZE]; /* of the last Secret that was requested */
    uint64_t reload_at_ms;               /* earliest time of the next reload */
    uint64_t wait_until_ms;              /* for certificates; 0: not waiting */
    uint64_t sync_at_ms;                 /* when the timer fires */
    struct tt_err failure;               /* of the last write or reload */
    bool has_config; /* haproxy.cfg has been written and was not found missing */
    bool is_dirty, is_fetch_stale, is_reporting, is_stopping;
};

static void schedule(struct ingress *ingress, uint64_t delay_ms)
{
    uint64_t at_ms = tt_loop_now_ms(ingress->loop) + delay_ms;
    if (!ingress->is_stopping && at_ms < ingress->sync_at_ms) {
        ingress->sync_at_ms = at_ms;
        tt_timer_start(&ingress->timer, delay_ms, 0);
    }
}

/* Returns the root of a JSON text, copied into the arena, or NULL. */
static yyjson_val *parse(struct tt_arena *arena, struct tt_str json)
{
    yyjson_doc *doc;
    return tt_json_read(arena, json, &doc, NULL) == TT_OK ? yyjson_doc_get_root(doc) : NULL;
}

/* ---- certificates ---- */

static size_t excess_of(size_t memory)
{
    return memory - tt_size_min(memory, TT_CERTIFICATE_ALLOWANCE);
}

/* Returns the memory of the host's stored certificate, which can outlive its Secret. */
static size_t stored_memory(const struct ingress *ingress, struct host *host)
{
    if (host->memory == 0) {
        host->memory = haproxy_certificate_memory(ingress->dir, host->file);
    }
    return host->memory;
}

/* Checks that the host's namespace has room for a new certificate that needs this much memory. */
static int check_memory(const struct ingress *ingress, struct host *host, size_t memory,
                        struct tt_err *err)
{
    struct tt_str key, namespace = tt_json_get_str(host->spec, "namespace");
    size_t excess = excess_of(memory);
    void *value;
    if (excess == 0) {
        return TT_OK;
    }
    for (size_t cursor = 0; tt_map_next(ingress->hosts, &cursor, &key, &value);) {
        struct host *other = value;
        if (other != host && tt_str_eq(tt_json_get_str(other->spec, "namespace"), namespace)) {
            excess += excess_of(stored_memory(ingress, other));
        }
    }
    /* A renewed certificate can be slightly larger, and must not be refused at the limit. */
    size_t before = stored_memory(ingress, host), limit = TT_CERTIFICATE_EXCESS_MAX;
    return memory <= before || excess <= limit + (excess_of(before) > 0 ? limit / 4 : 0)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE,
                         "the certificates of namespace %.*s exceed their memory limit; use "
                         "certificates with fewer names",
                         TT_STR_ARG(namespace));
}

static int store_certificate(struct ingress *ingress, struct host *host, struct tt_str secret,
                             struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK_SIZE, ARENA_SIZE_MAX);
    yyjson_val *data = tt_json_get(parse(arena, secret), "data");
    struct tt_buf pem;
    tt_buf_init(&pem, TT_KEY_PAIR_SIZE_MAX);
    int r = tt_key_pair_read(tt_json_str_of(yyjson_obj_get(data, "tls.crt")),
                             tt_json_str_of(yyjson_obj_get(data, "tls.key")), &pem, err);
    if (r == TT_OK) {
        r = check_memory(ingress, host, tt_pem_chain_memory(tt_buf_view(&pem)), err);
    }
    if (r == TT_OK) {
        host->memory = 0;
        r = haproxy_prepare(ingress->dir, err);
    }
    if (r == TT_OK) {
        r = haproxy_put_certificate(ingress->dir, host->file, tt_buf_view(&pem), ingress->stored,
                                    err);
    }
    if (r == TT_OK) {
        memcpy(ingress->stored, host->file, FILE_NAME_SIZE);
    }
    tt_pki_buf_wipe(&pem);
    return r;
}

static void secret_fetched(void *ctx, int status, struct tt_str response,
                           const struct tt_err *cause)
{
    struct ingress *ingress = ctx;
    struct host *host = tt_map_get(ingress->hosts, tt_str_c(ingress->fetching));
    struct tt_err err;
    (void)cause; /* the status is logged */
    tt_err_init(&err);
    ingress->fetching[0] = '\0';
    schedule(ingress, 0);
    if (ingress->is_stopping || ingress->is_fetch_stale || host == NULL || !host->is_served) {
        return;
    }
    int r = status == 200 ? store_certificate(ingress, host, response, &err)
                          : TT_FAIL(&err, TT_EUNAVAILABLE, "get the Secret: status %d", status);
    host->is_fetched = r == TT_OK || r == TT_EINVALID;
    host->is_refused = status == 403 || status == 404 || r == TT_ETOOLARGE;
    ingress->is_dirty |= r == TT_OK;
    if (r != TT_OK && (host->retry_at_ms == 0 || host->is_fetched)) {
        TT_LOG(TT_LOG_WARN, "ingress", "failed to load a certificate",
               TT_F_STR("name", tt_json_get_str(host->spec, "host")), TT_F_ERR(&err));
    }
    host->retry_at_ms =
        tt_loop_now_ms(ingress->loop) + (r == TT_ETOOLARGE ? DEFERRED_RETRY_MS : RETRY_MS);
}

/* Reports whether the certificate of `a` is fetched before that of `b`. The order is round robin
 * among namespaces, so that one with many hosts cannot delay the others, and then among hosts. */
static bool precedes(const struct ingress *ingress, const struct host *a, const struct host *b)
{
    struct tt_str last = tt_str_c(ingress->last_namespace);
    struct tt_str a_namespace = tt_json_get_str(a->spec, "namespace");
    struct tt_str b_namespace = tt_json_get_str(b->spec, "namespace");
    bool is_a_after_last = tt_str_cmp(a_namespace, last) > 0;
    if (is_a_after_last != (tt_str_cmp(b_namespace, last) > 0)) {
        return is_a_after_last;
    }
    int order = tt_str_cmp(a_namespace, b_namespace);
    return order != 0 ? order < 0 : a->retry_at_ms < b->retry_at_ms;
}

/* Requests the next missing certificate, unless a request is in progress. */
static void fetch_next(struct ingress *ingress)
{
    static const struct tt_api_resource secrets = {"", "v1", "secrets"};
    const struct host *next = NULL;
    struct tt_str key;
    void *value;
    for (size_t cursor = 0;
         ingress->fetching[0] == '\0' && tt_map_next(ingress->hosts, &cursor, &key, &value);) {
        const struct host *host = value;
        if (host->is_served && !host->is_fetched &&
            host->retry_at_ms <= tt_loop_now_ms(ingress->loop) &&
            tt_json_get_i64(host->spec, "secretRevision", 0) > 0 &&
            (next == NULL || precedes(ingress, host, next))) {
            next = host;
        }
    }
    if (next == NULL) {
        return;
    }
    const struct request request = {.method = "GET",
                                    .resource = &secrets,
                                    .namespace = tt_json_get_str(next->spec, "namespace"),
                                    .name = tt_json_get_str(next->spec, "secretName"),
                                    .is_429_final = true, /* other hosts are waiting */
                                    .done = secret_fetched,
                                    .ctx = ingress};
    (void)snprintf(ingress->last_namespace, NAMESPACE_SIZE, "%.*s", TT_STR_ARG(request.namespace));
    if (request_send(ingress->client, &request, NULL) == TT_OK) {
        memcpy(ingress->fetching, next->file, FILE_NAME_SIZE);
        ingress->is_fetch_stale = false;
    }
}

static bool has_tls(const struct host *host)
{
    return host != NULL && host->is_served && tt_json_get_str(host->spec, "secretName").len > 0;
}

/* Returns the file of the host's certificate, or NULL if it has none. */
static const char *certificate_of(const struct ingress *ingress, const struct host *host)
{
    char path[HAPROXY_PATH_SIZE];
    return has_tls(host) && tt_path_exists(haproxy_path(ingress->dir, host->file, path))
               ? host->file
               : NULL;
}

static void remove_unused_certificates(const struct ingress *ingress)
{
    char pattern[HAPROXY_PATH_SIZE];
    glob_t found = {0};
    (void)glob(haproxy_path(ingress->dir, "*.{tls,crt}", pattern), GLOB_NOSORT | GLOB_BRACE, NULL,
               &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const char *file = found.gl_pathv[i] + strlen(ingress->dir) + 1;
        struct host *host = tt_map_get(ingress->hosts, tt_str_c(file));
        /* The next change retries a failed removal. */
        if (!has_tls(host) && unlink(found.gl_pathv[i]) == 0 && host != NULL) {
            host->memory = 0;
        }
    }
    globfree(&found);
}

/* Links the files "UID.crt" of earlier agents to their current names, so that an upgrade keeps all
 * certificates. The stored configuration needs the old names until it is rewritten. */
static void migrate_certificates(const struct ingress *ingress)
{
    char path[HAPROXY_PATH_SIZE];
    glob_t found = {0};
    (void)glob(haproxy_path(ingress->dir, "*.crt", path), GLOB_NOSORT, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const char *old = found.gl_pathv[i];
        (void)snprintf(path, sizeof path, "%.*stls", (int)(strlen(old) - strlen("crt")), old);
        if (link(old, path) != 0) {
            continue; /* it exists, or the Secret provides it */
        }
    }
    globfree(&found);
}

/* ---- configuration ---- */

static void select_hosts(struct ingress *ingress)
{
    bool is_enabled = strcmp(ingress->options->ingress_listen, "none") != 0;
    struct tt_str key;
    void *value;
    ingress->served_count = 0;
    for (size_t cursor = 0; tt_map_next(ingress->hosts, &cursor, &key, &value);) {
        struct host *host = value;
        host->is_served = is_enabled && tt_virtual_host_is_on_node(host->spec, ingress->node);
        host->is_fetched &= has_tls(host);
        ingress->served_count += host->is_served ? 1 : 0;
    }
}

static int compare_hosts(const void *a, const void *b)
{
    return strcmp((*(const struct host *const *)a)->file, (*(const struct host *const *)b)->file);
}

/* Generates the files in a stable order, so that an agent restart causes no change. Returns the
 * file of the certificate for unknown server names. */
static const char *generate(const struct ingress *ingress, struct ingress_config *ret_config)
{
    TT_AUTO_FREE void **hosts = tt_xcalloc(tt_map_count(ingress->hosts) + 1, sizeof *hosts);
    const char *fallback = NULL;
    struct tt_str key, owner = TT_STR("");
    bool is_shared = false;
    size_t count = 0;
    for (size_t cursor = 0; tt_map_next(ingress->hosts, &cursor, &key, &hosts[count]); count++) {
        const struct host *host = hosts[count];
        if (tt_str_eq_c(tt_json_get_str(host->spec, "host"), "*")) {
            fallback = certificate_of(ingress, host);
        }
        if (host->is_served) {
            struct tt_str namespace = tt_json_get_str(host->spec, "namespace");
            is_shared |= owner.len > 0 && !tt_str_eq(owner, namespace);
            owner = namespace;
        }
    }
    qsort(hosts, count, sizeof *hosts, compare_hosts);
    ingress_config_init(ret_config, ingress->services, ingress->options->ingress_listen, is_shared);
    ingress_config_limit_sources(ret_config, ingress->limits);
    ingress_config_add_peers(ret_config, ingress->peers);
    for (size_t i = 0; i < count; i++) {
        ingress_config_declare(ret_config, ((const struct host *)hosts[i])->spec);
    }
    for (size_t i = 0; i < count; i++) {
        struct host *host = hosts[i];
        bool was_omitted = host->is_omitted;
        host->is_omitted = !ingress_config_add(ret_config, host->spec, host->is_served,
                                               certificate_of(ingress, host));
        if (host->is_omitted && !was_omitted) {
            TT_LOG(TT_LOG_WARN, "ingress",
                   "a certificate is not used: its wildcard covers too many hosts of other "
                   "namespaces",
                   TT_F_STR("name", tt_json_get_str(host->spec, "host")));
        }
    }
    return fallback != NULL ? fallback : INGRESS_SELF_SIGNED_CERTIFICATE;
}

/* Copies a certificate to a fixed name, because only a reload can change the list's first entry. */
static int put_fallback(const struct ingress *ingress, const char *file, struct tt_err *err)
{
    char path[HAPROXY_PATH_SIZE];
    struct tt_buf pem = {0};
    int r = tt_file_read(haproxy_path(ingress->dir, file, path), INGRESS_FILE_SIZE_MAX, &pem, err);
    if (r == TT_OK) {
        r = haproxy_put_file(ingress->dir, INGRESS_FALLBACK_CERTIFICATE, tt_buf_view(&pem), err);
    }
    tt_pki_buf_wipe(&pem);
    return r;
}

static int write_files(struct ingress *ingress, struct tt_err *err)
{
    struct ingress_config config;
    if (ingress->served_count == 0) {
        return haproxy_remove(ingress->dir, err);
    }
    int r = haproxy_prepare(ingress->dir, err);
    const char *fallback = generate(ingress, &config);
    if (r == TT_OK) {
        r = put_fallback(ingress, fallback, err);
    }
    for (size_t i = 0; r == TT_OK && i < INGRESS_FILE_COUNT; i++) {
        r = tt_buf_ok(&config.files[i])
                ? haproxy_put_file(ingress->dir, ingress_file_names[i],
                                   tt_buf_view(&config.files[i]), err)
                : TT_FAIL(err, TT_ETOOLARGE, "the cluster has too many Ingress paths");
    }
    ingress_config_fini(&config);
    if (r == TT_OK) {
        remove_unused_certificates(ingress);
        ingress->has_config = true;
    }
    return r;
}

static void track_processes(struct ingress *ingress, bool has_just_started)
{
    const struct haproxy_processes processes = haproxy_list(ingress->dir);
    overload_track(ingress->overload, &processes, has_just_started, tt_clock_ms(tt_clock_real()));
}

static void update_limits(struct ingress *ingress)
{
    const struct ingress_source_limits limits =
        overload_limits(ingress->overload, tt_clock_ms(tt_clock_real()));
    if (limits.connections == ingress->limits.connections) {
        return;
    }
    ingress->limits = limits;
    ingress->is_dirty = true;
    if (limits.connections > 0) {
        TT_LOG(TT_LOG_WARN, "ingress", "limiting each traffic source after repeated overloads");
    } else {
        TT_LOG(TT_LOG_INFO, "ingress", "the limits on traffic sources have expired");
    }
}

/* Writes the files and reloads HAProxy as needed. A full disk does not prevent a restart. */
static void apply(struct ingress *ingress, bool is_synced)
{
    struct tt_err err;
    size_t draining = 0;
    tt_err_init(&err);
    if (is_synced && ingress->is_dirty) {
        uint64_t start_ms = tt_loop_now_ms(ingress->loop);
        ingress->is_dirty = write_files(ingress, &err) != TT_OK;
        uv_update_time(tt_loop_uv(ingress->loop));
        if (tt_loop_now_ms(ingress->loop) - start_ms > BATCH_MS) { /* limit large updates */
            ingress->reload_at_ms = tt_loop_now_ms(ingress->loop) + TICK_MS;
        }
    }
    if (haproxy_needs_reload(ingress->dir, err.code == TT_OK)) {
        if (haproxy_reload(ingress->dir, &draining, &err) == TT_OK) {
            track_processes(ingress, true);
            TT_LOG(TT_LOG_INFO, "ingress", "HAProxy has loaded its configuration");
        }
        uv_update_time(tt_loop_uv(ingress->loop));
        ingress->reload_at_ms = tt_loop_now_ms(ingress->loop) +
                                TICK_MS * (draining > DRAINING_FREE ? draining - DRAINING_FREE : 1);
    }
    if (err.code != TT_OK && strcmp(tt_err_cause(&err), tt_err_cause(&ingress->failure)) != 0) {
        TT_LOG(TT_LOG_ERROR, "ingress", "failed to configure HAProxy", TT_F_ERR(&err));
    }
    ingress->failure = err;
}

/* ---- reporting ---- */

static void reported(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct ingress *ingress = ctx;
    (void)status, (void)response, (void)err; /* a sync retries while the annotation differs */
    ingress->is_reporting = false;
}

/* Updates the Node's annotation. A node with an outdated configuration withdraws its address. */
static void report(struct ingress *ingress)
{
    const char *state = ingress->served_count == 0       ? ""
                        : ingress->failure.code != TT_OK ? tt_err_cause(&ingress->failure)
                                                         : TT_INGRESS_SERVING;
    yyjson_val *stored = yyjson_obj_get(tt_json_get(ingress->node, "metadata.annotations"),
                                        TT_INGRESS_STATE_ANNOTATION);
    if (ingress->is_reporting || tt_str_eq_c(tt_json_str_of(stored), state)) {
        return;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK_SIZE, ARENA_SIZE_MAX);
    TT_AUTO_BUF struct tt_buf body;
    yyjson_mut_doc *doc = tt_json_new(arena);
    tt_buf_init(&body, ARENA_SIZE_MAX);
    tt_buf_c(&body, "{\"metadata\":{\"annotations\":{\"" TT_INGRESS_STATE_ANNOTATION "\":");
    tt_json_mut_write(&body, state[0] != '\0' ? yyjson_mut_str(doc, state) : yyjson_mut_null(doc));
    tt_buf_c(&body, "}}}");
    const struct request request = {.method = "PATCH",
                                    .resource = &request_nodes,
                                    .name = tt_str_c(ingress->options->name),
                                    .body = tt_buf_view(&body),
                                    .content_type = REQUEST_MERGE_PATCH,
                                    .done = reported,
                                    .ctx = ingress};
    ingress->is_reporting = request_send(ingress->client, &request, NULL) == TT_OK;
}

/* Fetches the certificates again if the directory was removed. Returns true while a running HAProxy
 * must not be replaced, because it may have certificates that the directory still lacks. */
static bool restore_directory(struct ingress *ingress)
{
    char path[HAPROXY_PATH_SIZE];
    bool is_pending = false;
    struct tt_str key;
    void *value;
    if (tt_path_exists(haproxy_path(ingress->dir, "haproxy.cfg", path))) {
        return false;
    }
    for (size_t cursor = 0; tt_map_next(ingress->hosts, &cursor, &key, &value);) {
        struct host *host = value;
        host->is_fetched &= !ingress->has_config;
        is_pending |= host->is_served && !host->is_fetched && !host->is_refused &&
                      tt_json_get_i64(host->spec, "secretRevision", 0) > 0;
    }
    ingress->is_dirty |= ingress->has_config;
    ingress->has_config = false;
    return is_pending && haproxy_is_running(ingress->dir);
}

static void sync_fired(struct tt_timer *timer)
{
    struct ingress *ingress = TT_CONTAINER_OF(timer, struct ingress, timer);
    uint64_t now_ms = tt_loop_now_ms(ingress->loop);
    uint64_t version = owners_version(ingress->services);
    bool is_synced =
        ingress->node != NULL && tt_informer_is_synced(ingress->informers[0]) && version > 0;
    version += peers_version(ingress->peers);
    ingress->is_dirty |= version != ingress->tables_version;
    ingress->tables_version = version;
    ingress->sync_at_ms = UINT64_MAX;
    update_limits(ingress);
    if (is_synced && ingress->is_dirty) {
        select_hosts(ingress);
    }
    bool is_restoring = restore_directory(ingress);
    fetch_next(ingress);
    /* A new host waits briefly for its certificate, but missing ones cannot block other changes. */
    if (ingress->fetching[0] != '\0' && ingress->wait_until_ms == 0) {
        ingress->wait_until_ms = now_ms + TICK_MS;
    }
    bool is_waiting = ingress->fetching[0] != '\0' && now_ms < ingress->wait_until_ms;
    if (now_ms >= ingress->reload_at_ms && !is_waiting && !is_restoring) {
        ingress->wait_until_ms = 0;
        apply(ingress, is_synced);
        if (is_synced) {
            report(ingress);
        }
    }
    now_ms = tt_loop_now_ms(ingress->loop);
    schedule(ingress, ingress->reload_at_ms > now_ms ? ingress->reload_at_ms - now_ms : TICK_MS);
}

/* ---- watches ---- */

static void free_host(void *value)
{
    struct host *host = value;
    tt_arena_free(host->arena);
    tt_free(host);
}

static void mark_dirty(void *ctx)
{
    struct ingress *ingress = ctx;
    ingress->is_dirty = true;
    schedule(ingress, BATCH_MS);
}

static bool has_same_secret(yyjson_val *a, yyjson_val *b)
{
    return tt_json_get_i64(a, "secretRevision", 0) == tt_json_get_i64(b, "secretRevision", 0) &&
           tt_str_eq(tt_json_get_str(a, "secretName"), tt_json_get_str(b, "secretName"));
}

/* Removes the previous VirtualHost of a host. A relist reports its replacement as a change. */
static void remove_replaced(struct ingress *ingress, struct tt_str name)
{
    struct tt_str key;
    void *value;
    for (size_t cursor = 0; tt_map_next(ingress->hosts, &cursor, &key, &value);) {
        const struct host *host = value;
        if (tt_str_eq(tt_json_get_str(host->spec, "host"), name)) {
            (void)tt_map_remove(ingress->hosts, key);
        }
    }
}

static void host_changed(void *ctx, enum tt_informer_change change,
                         const struct tt_informer_object *object)
{
    struct ingress *ingress = ctx;
    char file[FILE_NAME_SIZE];
    (void)snprintf(file, sizeof file, "%.*s.tls", TT_STR_ARG(object->uid));
    if (object->uid.len > UID_MAX || strspn(file, "0123456789abcdef-") != object->uid.len) {
        return;
    }
    mark_dirty(ingress);
    if (change == TT_INFORMER_DELETED) {
        (void)tt_map_remove(ingress->hosts, tt_str_c(file));
        return;
    }
    const struct host *old = tt_map_get(ingress->hosts, tt_str_c(file));
    struct host *host = TT_NEW(struct host);
    memcpy(host->file, file, sizeof file);
    host->arena = tt_arena_new(ARENA_CHUNK_SIZE, ARENA_SIZE_MAX);
    host->spec = tt_json_get(parse(host->arena, object->json), "spec");
    if (change == TT_INFORMER_MODIFIED && old == NULL) {
        remove_replaced(ingress, tt_json_get_str(host->spec, "host"));
    }
    bool is_same = old != NULL && has_same_secret(old->spec, host->spec);
    host->is_served = old != NULL && old->is_served;
    host->memory = old != NULL ? old->memory : 0;
    host->is_fetched = is_same && old->is_fetched;
    ingress->is_fetch_stale |= !is_same && strcmp(ingress->fetching, file) == 0;
    if (tt_map_set(ingress->hosts, tt_str_c(file), host, NULL) != TT_OK) {
        free_host(host); /* the informer has the same limit, and reports it */
    }
}

static void node_changed(void *ctx, enum tt_informer_change change,
                         const struct tt_informer_object *object)
{
    struct ingress *ingress = ctx;
    if (change != TT_INFORMER_DELETED) { /* the agent recreates a deleted Node */
        tt_arena_reset(ingress->node_arena);
        ingress->node = parse(ingress->node_arena, object->json);
        mark_dirty(ingress);
    }
}

static void watch_failed(void *ctx, const struct tt_err *err)
{
    (void)ctx; /* the informer retries by itself */
    TT_LOG(TT_LOG_WARN, "ingress", "failed to watch VirtualHosts or the Node", TT_F_ERR(err));
}

/* ---- lifecycle ---- */

static int open_watches(struct ingress *ingress, struct tt_err *err)
{
    const struct agent_options *o = ingress->options;
    struct tt_kubeconfig servers = {.endpoint_count = o->endpoint_count};
    char selector[320];
    memcpy(servers.endpoint, o->endpoint, sizeof servers.endpoint);
    (void)snprintf(selector, sizeof selector, "metadata.name=%s", o->name);
    const struct tt_api_client_config client = {.loop = ingress->loop,
                                                .kubeconfig = &servers,
                                                .tls = ingress->tls,
                                                .user_agent = "tuttid-agent",
                                                .connections_max = 2};
    struct tt_informer_config watches[INFORMERS] = {
        {.resource = {"network.tutti.dev", "v1", "virtualhosts"},
         .object_count_max = HOSTS_MAX,
         .changed = host_changed,
         .synced = mark_dirty},
        {.resource = request_nodes, .field_selector = tt_str_c(selector), .changed = node_changed}};
    int r = tt_api_client_new(&client, &ingress->client, err);
    for (size_t i = 0; r == TT_OK && i < INFORMERS; i++) {
        watches[i].loop = ingress->loop;
        watches[i].client = ingress->client;
        watches[i].on_error = watch_failed;
        watches[i].ctx = ingress;
        r = tt_informer_new(&watches[i], &ingress->informers[i], err);
        ingress->informer_count += r == TT_OK ? 1 : 0;
    }
    return r;
}

static void loop_started(void *ctx)
{
    struct ingress *ingress = ctx;
    tt_timer_init(&ingress->timer, ingress->loop, sync_fired);
    migrate_certificates(ingress);
    track_processes(ingress, false);
    if (open_watches(ingress, &ingress->failure) != TT_OK) {
        TT_LOG(TT_LOG_ERROR, "ingress", "failed to start", TT_F_ERR(&ingress->failure));
    }
    schedule(ingress, TICK_MS);
}

static void client_closed(void *ctx)
{
    (void)ctx; /* the loop exits once all handles are closed */
}

static void informer_closed(void *ctx)
{
    struct ingress *ingress = ctx;
    if (--ingress->informer_count == 0) {
        tt_api_client_close(ingress->client, client_closed, ingress);
    }
}

static void loop_stopping(void *ctx)
{
    struct ingress *ingress = ctx;
    size_t count = ingress->informer_count;
    ingress->is_stopping = true;
    tt_timer_close(&ingress->timer, NULL);
    for (size_t i = 0; i < count; i++) {
        tt_informer_close(ingress->informers[i], informer_closed, ingress);
    }
    if (count == 0 && ingress->client != NULL) {
        tt_api_client_close(ingress->client, client_closed, ingress);
    }
}

int ingress_new(const struct agent_options *options, struct tt_tls_context *tls,
                struct network_tables tables, struct ingress **ret_ingress, struct tt_err *err)
{
    struct ingress *ingress = TT_NEW(struct ingress);
    const struct tt_loop_config loop = {.name = "ingress",
                                        .mailbox_max = 16,
                                        .on_start = loop_started,
                                        .on_stop = loop_stopping,
                                        .stall_ms_max = STALL_MS,
                                        .ctx = ingress};
    ingress->options = options;
    ingress->tls = tls;
    ingress->services = tables.services;
    ingress->peers = tables.peers;
    ingress->overload =
        overload_new(tt_u64_max(counters_memory_supply("").capacity / ENTITLEMENT_DIVISOR,
                                (uint64_t)options->eviction.reserved.memory));
    ingress->sync_at_ms = UINT64_MAX;
    ingress->hosts = tt_map_new(HOSTS_MAX, free_host);
    ingress->node_arena = tt_arena_new(ARENA_CHUNK_SIZE, ARENA_SIZE_MAX);
    tt_err_init(&ingress->failure);
    (void)snprintf(ingress->dir, sizeof ingress->dir, "%s/ingress", options->root); /* it fits */
    ingress->loop = tt_loop_new(&loop, err);
    int r = ingress->loop != NULL ? tt_loop_start(ingress->loop, err) : TT_EINTERNAL;
    if (r != TT_OK) {
        ingress_free(ingress);
        return r;
    }
    *ret_ingress = ingress;
    return TT_OK;
}

struct overload *ingress_overload(const struct ingress *ingress)
{
    return ingress != NULL ? ingress->overload : NULL;
}

void ingress_free(struct ingress *ingress)
{
    if (ingress != NULL) {
        tt_loop_free(ingress->loop);
        overload_free(ingress->overload);
        tt_map_free(ingress->hosts);
        tt_arena_free(ingress->node_arena);
        tt_free(ingress);
    }
}
