/* Loads the PriceBooks of a store version, and reloads them when one changes. */
#include "reconciler/engine/cost/prices.h"

static struct tt_scan *scan_books(struct tt_version *version)
{
    TT_AUTO_BUF struct tt_buf end;
    tt_buf_init(&end, sizeof TT_PRICE_BOOKS_PREFIX);
    tt_key_prefix_end(TT_STR(TT_PRICE_BOOKS_PREFIX), &end);
    struct tt_scan *scan;
    struct tt_err err = {0};
    int r = tt_scan_new(version, TT_STR(TT_PRICE_BOOKS_PREFIX), tt_buf_view(&end), 0, &scan, &err);
    TT_ASSERT(r == TT_OK); /* only a scan of another revision can fail */
    return scan;
}

const struct tt_prices *tt_price_cache_get(struct tt_price_cache *cache, struct tt_version *version)
{
    struct tt_price_cache now = {0};
    TT_AUTO(tt_scan) scan = scan_books(version);
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL; now.book_count++) {
        if (item->mod_revision > now.newest_revision) {
            now.newest_revision = item->mod_revision;
        }
    }
    if (cache->prices == NULL || cache->book_count != now.book_count ||
        cache->newest_revision != now.newest_revision) {
        now.prices = tt_prices_new();
        TT_AUTO(tt_scan) books = scan_books(version);
        for (const struct tt_item *item; (item = tt_scan_next(books)) != NULL;) {
            tt_prices_add(now.prices, item->value.bytes);
        }
        tt_prices_free(cache->prices);
        *cache = now;
    }
    return cache->prices;
}

void tt_price_cache_fini(struct tt_price_cache *cache)
{
    tt_prices_free(cache->prices);
    *cache = (struct tt_price_cache){0};
}
