/* Every publish request looks up its Topic, so the fields are found without parsing the object. The
 * limits are checked before an append is proposed; requests in flight can exceed them slightly. */
#include "model/events/topic.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/duration.h"
#include "base/intmath.h"
#include "base/share.h"
#include "lib/json/find.h"
#include "model/events/offsets.h"
#include "model/lookup/item.h"
#include "model/schema/quantity.h"
#include "store/usage.h"

enum { DEAD_LETTERS_SIZE_MAX = 16 << 20, TOPIC_SIZE_MIN = 1 << 20 };
#define CLUSTER_SIZE_MAX (UINT64_C(2) << 30)
/* The disk holds each event in the cold file and in up to three snapshots, and the log can grow to
 * three times a snapshot's size. Those seven copies may take less than half of the disk. */
enum { DISK_DIVISOR = 16 };

struct tt_topic tt_topic_of(const struct tt_item *item)
{
    struct tt_topic topic = {.item = item, .size_max = DEAD_LETTERS_SIZE_MAX, .drops_oldest = true};
    struct tt_str json = item->value.bytes, spec = TT_STR("spec");
    struct tt_str uid = tt_json_find_str(json, TT_STR("metadata"), TT_STR("uid"));
    (void)tt_key_parse(item->key, &topic.ref); /* it is an object */
    /* Names are DNS labels, so the text fits. */
    (void)snprintf(topic.stream, sizeof topic.stream, "%.*s:%.*s:%.*s:%.*s",
                   TT_STR_ARG(topic.ref.ns), TT_STR_ARG(topic.ref.resource),
                   TT_STR_ARG(topic.ref.name), TT_STR_ARG(uid));
    if (!tt_str_eq_c(topic.ref.resource, "topics")) {
        return topic;
    }
    struct tt_quantity quantity;
    int64_t size = 0, retention_ns = 0;
    bool has_size = tt_quantity_parse(tt_json_find_str(json, spec, TT_STR("maxSize")), &quantity) &&
                    tt_quantity_value(&quantity, &size);
    topic.size_max = has_size ? (uint64_t)size : TOPIC_SIZE_MIN;
    topic.retention_ms =
        tt_duration_parse(tt_json_find_str(json, spec, TT_STR("retention")), &retention_ns)
            ? (uint64_t)retention_ns / 1000000
            : UINT32_MAX;
    topic.drops_oldest =
        tt_str_eq_c(tt_json_find_str(json, spec, TT_STR("whenFull")), "DropOldest");
    return topic;
}

int tt_topic_find(const struct tt_version *version, struct tt_str ns, struct tt_str name,
                  struct tt_topic *ret_topic, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(TT_EVENTS_GROUP), TT_STR("topics"), ns, name};
    const struct tt_item *item = tt_object_item(version, &ref);
    *ret_topic = item != NULL ? tt_topic_of(item) : (struct tt_topic){.item = NULL};
    return item != NULL
               ? TT_OK
               : TT_FAIL(err, TT_ENOTFOUND, "topics." TT_EVENTS_GROUP " \"%.*s\" not found",
                         TT_STR_ARG(name));
}

bool tt_topic_stream_parse(struct tt_str stream, struct tt_object_ref *ret_ref,
                           struct tt_str *ret_uid)
{
    *ret_ref = (struct tt_object_ref){.group = TT_STR(TT_EVENTS_GROUP)};
    *ret_uid = stream;
    return tt_str_cut(ret_uid, ':', &ret_ref->ns) && tt_str_cut(ret_uid, ':', &ret_ref->resource) &&
           tt_str_cut(ret_uid, ':', &ret_ref->name);
}

bool tt_topic_stream_has_owner(const struct tt_version *version, struct tt_str stream)
{
    struct tt_object_ref ref;
    struct tt_str uid;
    if (!tt_topic_stream_parse(stream, &ref, &uid)) {
        return true; /* not a stream of this module */
    }
    const struct tt_item *item = tt_object_item(version, &ref);
    return item != NULL &&
           tt_str_eq(uid, tt_json_find_str(item->value.bytes, TT_STR("metadata"), TT_STR("uid")));
}

static uint64_t cluster_limit(const struct tt_version *version)
{
    uint64_t store = tt_usage_limits(version).total, disk = tt_usage_disk_size(version);
    uint64_t limit = store > 0 ? tt_u64_min(store / 2, CLUSTER_SIZE_MAX) : CLUSTER_SIZE_MAX;
    return disk > 0 ? tt_u64_min(limit, disk / DISK_DIVISOR) : limit;
}

bool tt_topic_space_is_scarce(const struct tt_version *version)
{
    return tt_stream_group_size(version, TT_STR("")) > cluster_limit(version) / 4;
}

/* A namespace may use the largest size for which tt_share_fits holds. */
uint64_t tt_topic_capacity(const struct tt_version *version, const struct tt_topic *topic)
{
    uint64_t limit = cluster_limit(version);
    uint64_t own = tt_stream_group_size(version, topic->ref.ns);
    uint64_t others = tt_u64_min(tt_stream_group_size(version, TT_STR("")) - own, limit);
    uint64_t share = (limit - others) / (TT_SHARE_FACTOR + 1) * TT_SHARE_FACTOR;
    if (!tt_str_eq_c(topic->ref.resource, "topics")) {
        share += share / 8; /* dead letters must fit, or a full Topic could never drain */
    } else if (topic->is_forwarded_to) {
        share += share / 16; /* so must forwarded events, which leave half of that reserve */
    }
    uint64_t siblings = own - tt_stream_info(version, tt_str_c(topic->stream)).size;
    return tt_u64_min(topic->size_max, share - tt_u64_min(share, siblings));
}

static int fail_full(const struct tt_topic *topic, uint64_t capacity, struct tt_err *err)
{
    return capacity < topic->size_max
               ? TT_FAIL(err, TT_EBUSY,
                         "namespace \"%.*s\" has used its share of the space for events; repair or "
                         "delete the Subscriptions that lag, or delete Topics",
                         TT_STR_ARG(topic->ref.ns))
               : TT_FAIL(err, TT_EBUSY,
                         "topic \"%.*s\" is full of undelivered events; repair or delete the "
                         "Subscriptions that lag, or raise spec.maxSize",
                         TT_STR_ARG(topic->ref.name));
}

int tt_topic_plan_append(const struct tt_version *version, const struct tt_topic *topic,
                         struct tt_str records, struct tt_topic_write *ret_write,
                         struct tt_err *err)
{
    struct tt_str stream = tt_str_c(topic->stream);
    uint64_t size = records.len + TT_STREAM_BATCH_OVERHEAD;
    ret_write->op_count = 0;
    if (!tt_stream_is_enabled(version)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "events cannot be published until an administrator finalizes the upgrade "
                       "with \"tuttictl cluster finalize-upgrade\"");
    }
    if (size > topic->size_max / 2) {
        return TT_FAIL(err, TT_ETOOLARGE,
                       "the batch exceeds half of spec.maxSize of topic \"%.*s\"; publish fewer "
                       "events at once",
                       TT_STR_ARG(topic->ref.name));
    }
    uint64_t capacity = tt_topic_capacity(version, topic);
    struct tt_stream_info info = tt_stream_info(version, stream);
    if (info.size + size > capacity) {
        if (!topic->drops_oldest || size > capacity) {
            return fail_full(topic, capacity, err);
        }
        info = tt_stream_plan_trim(version, stream, info.next, capacity - size);
        ret_write->ops[ret_write->op_count++] =
            tt_stream_trim_op(stream, info.first, ret_write->trim);
    }
    ret_write->ops[ret_write->op_count++] = tt_stream_append_op(stream, records);
    return TT_OK;
}

int tt_topic_position(const struct tt_version *version, const struct tt_topic *topic,
                      struct tt_str text, uint64_t *ret_offset, struct tt_err *err)
{
    struct tt_stream_info info = tt_stream_info(version, tt_str_c(topic->stream));
    uint64_t offset = 0, time_ms = 0;
    if (tt_time_parse(text, &time_ms)) {
        offset = tt_stream_find_time(version, tt_str_c(topic->stream), time_ms);
    } else if (tt_str_eq_c(text, "latest")) {
        offset = info.next;
    } else if (tt_str_to_u64(text, &offset)) {
        offset = tt_offset_to_stored(version, tt_str_c(topic->stream), offset);
    } else if (!tt_str_eq_c(text, "earliest")) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "from: \"%.*s\" must be earliest, latest, an offset or an RFC 3339 time",
                       TT_STR_ARG(tt_utf8_head(text, 64)));
    }
    *ret_offset = tt_u64_min(tt_u64_max(offset, info.first), info.next);
    return TT_OK;
}
