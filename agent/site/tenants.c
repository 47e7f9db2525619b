/* The agent cannot read Namespaces, and a restore can revert them, so it repeats the request.
 * Kubernetes and older tutti servers lack the endpoint; such a response suspends all requests for
 * one interval. */
#include "agent/site/tenants.h"

#include "agent/request.h"
#include "base/elide.h"
#include "base/json.h"
#include "base/map.h"
#include "model/kinds/core/system_namespace.h"
#include "model/kinds/site/tenants.h"

enum {
    INTERVAL_MS = 240000, /* less than the resync interval of a Delivery */
    EXPIRY_MS = 600000,   /* of an entry whose namespace is no longer resynchronized */
    NAMESPACES_MAX = 100000,
    BODY_MAX = 4096,
};

struct tenants {
    struct tt_api_client *local;
    const struct tt_clock *clock;
    struct tt_map *entries; /* owned; by namespace */
    uint64_t resume_ms;     /* monotonic end of the suspension */
    uint64_t prune_ms;      /* monotonic time of the next removal of expired entries */
    size_t ref_count;
};
struct entry {
    struct tenants *tenants;
    uint64_t sent_ms;
    bool is_sending;
    char failure[TT_ERR_MSG_SIZE]; /* of the last request; may be "" */
};

struct tenants *tenants_new(struct tt_api_client *local, const struct tt_clock *clock)
{
    struct tenants *tenants = TT_NEW(struct tenants);
    *tenants = (struct tenants){.local = local,
                                .clock = clock,
                                .entries = tt_map_new(NAMESPACES_MAX, tt_free),
                                .ref_count = 1};
    return tenants;
}

static void marked(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct entry *entry = ctx;
    const char *cause = err != NULL ? tt_err_cause(err) : "";
    (void)response; /* unused */
    /* Kubernetes authorizes an unknown path before it routes the request. */
    if (status == 404 || status == 405 ||
        (status == 403 && strstr(cause, TT_TENANTS_ANNOTATION) == NULL)) {
        entry->tenants->resume_ms = entry->sent_ms + INTERVAL_MS;
        cause = "";
    }
    (void)tt_elide(tt_str_c(cause), entry->failure, sizeof entry->failure);
    entry->is_sending = false;
    tenants_unref(entry->tenants);
}

static void prune(struct tenants *tenants, uint64_t now_ms)
{
    struct tt_str ns;
    void *value;
    tenants->prune_ms = now_ms + EXPIRY_MS;
    for (size_t i = 0; tt_map_next(tenants->entries, &i, &ns, &value);) {
        const struct entry *entry = value;
        if (!entry->is_sending && now_ms >= entry->sent_ms + EXPIRY_MS) {
            (void)tt_map_remove(tenants->entries, ns); /* always present */
        }
    }
}

/* Returns the entry of a namespace whose request is due, or NULL. */
static struct entry *find_due(struct tenants *tenants, struct tt_str ns, uint64_t now_ms)
{
    if (now_ms >= tenants->prune_ms) {
        prune(tenants, now_ms);
    }
    struct entry *entry = tt_map_get(tenants->entries, ns);
    if (entry != NULL) {
        return entry->is_sending || now_ms < entry->sent_ms + INTERVAL_MS ? NULL : entry;
    }
    entry = TT_NEW(struct entry);
    entry->tenants = tenants;
    if (tt_map_set(tenants->entries, ns, entry, NULL) != TT_OK) {
        tt_free(entry);
        return NULL;
    }
    return entry;
}

void tenants_mark(struct tenants *tenants, const struct tt_api_resource *resource, struct tt_str ns,
                  struct tt_str name)
{
    uint64_t now_ms = tt_clock_ms(tenants->clock);
    struct entry *entry = now_ms >= tenants->resume_ms ? find_due(tenants, ns, now_ms) : NULL;
    if (entry == NULL) {
        return;
    }
    TT_AUTO_BUF struct tt_buf body;
    struct tt_json_writer json;
    tt_buf_init(&body, BODY_MAX);
    tt_json_begin(&json, &body);
    tt_json_object(&json, NULL);
    tt_json_c(&json, "group", resource->group);
    tt_json_c(&json, "resource", resource->resource);
    tt_json_str(&json, "namespace", ns);
    tt_json_str(&json, "name", name);
    tt_json_object_end(&json);
    const struct request request = {.method = "POST",
                                    .path = TT_STR(TT_HUB_TENANTS_PATH),
                                    .body = tt_buf_view(&body),
                                    .done = marked,
                                    .ctx = entry};
    entry->sent_ms = now_ms;
    entry->is_sending = request_send(tenants->local, &request, NULL) == TT_OK;
    tenants->ref_count += entry->is_sending;
}

void tenants_describe_failure(const struct tenants *tenants, struct tt_buf *text)
{
    struct tt_str ns;
    void *value;
    for (size_t i = 0; tt_map_next(tenants->entries, &i, &ns, &value);) {
        const struct entry *entry = value;
        if (entry->failure[0] != '\0' && tt_clock_ms(tenants->clock) < entry->sent_ms + EXPIRY_MS) {
            tt_buf_printf(text, "%scannot enable the tenant restrictions in the namespace %.*s: %s",
                          text->len > 0 ? "; " : "", TT_STR_ARG(ns), entry->failure);
            return;
        }
    }
}

void tenants_unref(struct tenants *tenants)
{
    if (--tenants->ref_count == 0) {
        tt_map_free(tenants->entries);
        tt_free(tenants);
    }
}
