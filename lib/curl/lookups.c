#include "lib/curl/lookups.h"

#include "base/mem.h"
#include "lib/tls/address.h"

enum {
    THREADS_MAX = 1024,
    LOOKUP_MS_MAX = 30000, /* by default, glibc tries three name servers twice for 5 s */
};

struct abandoned {
    struct tt_list link;
    struct tt_share *lookup;
    uint64_t end_ms; /* assumed */
};

static void expire(struct lookups *lookups, uint64_t now_ms)
{
    while (!tt_list_empty(&lookups->abandoned) &&
           TT_CONTAINER_OF(lookups->abandoned.next, struct abandoned, link)->end_ms <= now_ms) {
        struct abandoned *oldest =
            TT_CONTAINER_OF(tt_list_pop_front(&lookups->abandoned), struct abandoned, link);
        tt_share_release(oldest->lookup);
        tt_free(oldest);
    }
}

void lookups_init(struct lookups *lookups, size_t tenant_max)
{
    lookups->threads = tt_share_pool_new(THREADS_MAX);
    lookups->tenant_max = tenant_max;
    tt_list_init(&lookups->abandoned);
}

void lookups_fini(struct lookups *lookups)
{
    expire(lookups, UINT64_MAX);
    tt_share_pool_free(lookups->threads);
}

bool lookups_is_needed(const struct curl *curl, CURL *easy)
{
    struct sockaddr_storage address;
    const char *text = NULL;
    char *host = NULL;
    CURLU *url = curl->url();
    bool is_address = curl->easy_getinfo(easy, CURLINFO_EFFECTIVE_URL, &text) == CURLE_OK &&
                      curl->url_set(url, CURLUPART_URL, text, 0) == CURLUE_OK &&
                      curl->url_get(url, CURLUPART_HOST, &host, 0) == CURLUE_OK &&
                      (host[0] == '[' || tt_address_parse(host, 0, &address));
    curl->free(host);
    curl->url_cleanup(url);
    return !is_address;
}

struct tt_share *lookups_begin(struct lookups *lookups, struct tt_str tenant, uint64_t now_ms)
{
    expire(lookups, now_ms);
    struct tt_share *lookup = tt_share_take(lookups->threads, tenant);
    if (lookup != NULL && tenant.len > 0 && tt_share_count(lookup) > lookups->tenant_max) {
        tt_share_release(TT_TAKE(lookup));
    }
    return lookup;
}

void lookups_abandon(struct lookups *lookups, struct tt_share *lookup, uint64_t now_ms)
{
    if (lookup != NULL) {
        struct abandoned *entry = TT_NEW(struct abandoned);
        entry->lookup = lookup;
        entry->end_ms = now_ms + LOOKUP_MS_MAX;
        tt_list_push_back(&lookups->abandoned, &entry->link);
    }
}
