/* Counts Deliveries by key prefix. A Delivery's name starts with its source namespace and a dot. */
#include "reconciler/sites/delivery_share.h"

#include "base/share.h"
#include "model/object/keys.h"

enum {
    DELIVERIES_MAX = 100000, /* per site, as its agent holds */
    RETRY_MS = 60000,        /* withdrawals of other namespaces do not trigger a pass */
};

/* Counts the keys with a prefix, the new Delivery and, as an upper bound, all earlier writes. */
static uint64_t count_with_new(const struct tt_pass *pass, struct tt_str prefix)
{
    TT_AUTO_BUF struct tt_buf end;
    tt_buf_init(&end, TT_OBJECT_KEY_SIZE_MAX);
    tt_key_prefix_end(prefix, &end);
    return tt_version_count_range(pass->version, prefix, tt_buf_view(&end)) + pass->write_count + 1;
}

bool delivery_share_admit(struct tt_pass *pass, struct tt_str key, const struct tt_view *placement,
                          bool *is_reported)
{
    struct tt_object_ref ref;
    if (!tt_key_parse(key, &ref)) {
        return true; /* the creation reports the invalid name */
    }
    size_t site_len = key.len - ref.name.len;
    size_t own_len = site_len + placement->ref.ns.len + 1;
    if (tt_share_fits(count_with_new(pass, tt_str_head(key, own_len)),
                      count_with_new(pass, tt_str_head(key, site_len)), DELIVERIES_MAX)) {
        return true;
    }
    if (!*is_reported) {
        tt_pass_event(pass, placement, TT_EVENT_WARNING, "FailedDelivery",
                      "The namespace has used its share of the Deliveries in %.*s; place fewer "
                      "objects at that site",
                      TT_STR_ARG(ref.ns));
    }
    *is_reported = true;
    if (pass->requeue_after_ms == 0 || pass->requeue_after_ms > RETRY_MS) {
        pass->requeue_after_ms = RETRY_MS;
    }
    return false;
}
