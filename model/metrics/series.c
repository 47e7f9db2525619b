/* Keeps the latest series of each MetricSource. A batch is one allocation, which the next batch of
 * its source replaces or a sweep frees, once no reader references it. A batch that exceeds a limit
 * leaves its source unknown. */
#include <math.h>

#include "model/metrics/store_internal.h"

enum { SOURCES_MAX = 1000 };

struct source {
    uint64_t expires_ms; /* monotonic */
    size_t refs;         /* protected by the store's mutex; the other members never change */
    size_t count;
    struct tt_series series[]; /* followed by their text */
};

static bool is_usable(const struct tt_series *series)
{
    return isfinite(series->value) &&
           series->name.len + series->labels.len <= TT_METRICS_SERIES_SIZE_MAX;
}

static struct tt_str copy_text(char **at, struct tt_str text)
{
    struct tt_str copy = tt_str(*at, text.len);
    if (text.len > 0) {
        memcpy(*at, text.ptr, text.len);
    }
    *at += text.len;
    return copy;
}

static struct source *source_new(const struct tt_series_batch *batch, uint64_t now_ms)
{
    size_t size = sizeof(struct source) + batch->count * sizeof(struct tt_series);
    size_t text_size = 0;
    for (size_t i = 0; i < batch->count; i++) {
        const struct tt_series *series = &batch->series[i];
        text_size += is_usable(series) ? series->name.len + series->labels.len : 0;
    }
    struct source *source = tt_xcalloc(1, size + text_size);
    char *text = (char *)source + size;
    source->refs = 1;
    source->expires_ms = now_ms + batch->ttl_ms;
    for (size_t i = 0; i < batch->count; i++) {
        if (is_usable(&batch->series[i])) {
            struct tt_series *copy = &source->series[source->count++];
            copy->name = copy_text(&text, batch->series[i].name);
            copy->labels = copy_text(&text, batch->series[i].labels);
            copy->value = batch->series[i].value;
        }
    }
    return source;
}

static void source_unref(void *value)
{
    struct source *source = value;
    if (--source->refs == 0) {
        tt_free(source);
    }
}

static void remove_source(struct tt_metric_store *store, struct metrics_namespace *space,
                          struct tt_str name)
{
    const struct source *source = tt_map_get(space->sources, name);
    space->series_count -= source != NULL ? source->count : 0;
    space->revision = ++store->revision;
    tt_map_remove(space->sources, name);
}

static int replace_source(struct tt_metric_store *store, const struct tt_series_batch *batch,
                          struct tt_err *err)
{
    struct metrics_namespace *space = metrics_namespace_open(store, batch->ns);
    if (space == NULL) {
        return TT_FAIL(err, TT_EBUSY, "the metric store holds too many namespaces");
    }
    if (space->sources == NULL) {
        space->sources = tt_map_new(SOURCES_MAX, source_unref);
    }
    remove_source(store, space, batch->source);
    if (batch->count > TT_METRICS_SERIES_MAX - space->series_count) {
        return TT_FAIL(err, TT_EBUSY, "namespace %.*s would have more than %d series",
                       TT_STR_ARG(batch->ns), TT_METRICS_SERIES_MAX);
    }
    struct source *source = source_new(batch, tt_clock_ms(store->clock));
    int r = tt_map_set(space->sources, batch->source, source, err);
    if (r != TT_OK) {
        tt_free(source);
        return TT_WRAP(err, r, "store the series of %.*s", TT_STR_ARG(batch->source));
    }
    space->series_count += source->count;
    return TT_OK;
}

int tt_metric_store_put_series(struct tt_metric_store *store, const struct tt_series_batch *batch,
                               struct tt_err *err)
{
    pthread_mutex_lock(&store->mutex);
    int r = replace_source(store, batch, err);
    pthread_mutex_unlock(&store->mutex);
    return r;
}

/* References the unexpired sources of a namespace, and returns their number. */
static size_t ref_sources(struct tt_metric_store *store, struct tt_str ns,
                          struct source *ret_sources[SOURCES_MAX])
{
    pthread_mutex_lock(&store->mutex);
    const struct metrics_namespace *space = tt_map_get(store->namespaces, ns);
    const struct tt_map *sources = space != NULL ? space->sources : NULL;
    uint64_t now_ms = tt_clock_ms(store->clock);
    size_t count = 0;
    struct tt_str key;
    void *value;
    for (size_t at = 0; sources != NULL && tt_map_next(sources, &at, &key, &value);) {
        struct source *source = value;
        if (now_ms < source->expires_ms) {
            source->refs++;
            ret_sources[count++] = source;
        }
    }
    pthread_mutex_unlock(&store->mutex);
    return count;
}

size_t tt_metric_store_each_series(struct tt_metric_store *store, struct tt_str ns,
                                   struct tt_str name,
                                   void (*each)(void *ctx, const struct tt_series *series),
                                   void *ctx)
{
    /* `each` runs without the mutex, because API workers need it to store the samples of nodes. */
    struct source *sources[SOURCES_MAX];
    size_t source_count = ref_sources(store, ns, sources), count = 0;
    for (size_t k = 0; k < source_count; k++) {
        for (size_t i = 0; i < sources[k]->count; i++) {
            if (tt_str_eq(sources[k]->series[i].name, name)) {
                each(ctx, &sources[k]->series[i]);
                count++;
            }
        }
    }
    pthread_mutex_lock(&store->mutex);
    for (size_t k = 0; k < source_count; k++) {
        source_unref(sources[k]);
    }
    pthread_mutex_unlock(&store->mutex);
    return count;
}

void metrics_series_expire(struct tt_metric_store *store, struct metrics_namespace *space)
{
    uint64_t now_ms = tt_clock_ms(store->clock);
    struct tt_str name;
    void *value;
    for (size_t at = 0;
         space->sources != NULL && tt_map_next(space->sources, &at, &name, &value);) {
        if (now_ms >= ((const struct source *)value)->expires_ms) {
            remove_source(store, space, name);
        }
    }
}
