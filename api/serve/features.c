/* Calls each hook of a worker's features, in the order of the feature list. Their states are stored
 * in the same order. */
#include "api/serve/worker.h"

void *api_state(const struct tt_api_worker *worker, const struct api_feature *feature)
{
    const struct api_routing *routing = &worker->api->routing;
    size_t i = 0;
    while (i < routing->feature_count && routing->features[i] != feature) {
        i++;
    }
    TT_ASSERT(i < routing->feature_count); /* only a registered feature calls this */
    return worker->states[i];
}

int api_features_open(struct tt_api_worker *worker, struct tt_err *err)
{
    const struct api_routing *routing = &worker->api->routing;
    for (size_t i = 0; i < routing->feature_count; i++) {
        const struct api_feature *feature = routing->features[i];
        int r = feature->open ? feature->open(worker, &worker->states[i], err) : TT_OK;
        if (r) {
            return TT_WRAP(err, r, "open %s", feature->name);
        }
    }
    return TT_OK;
}

void api_features_publish(struct tt_api_worker *worker, struct tt_version *version)
{
    const struct api_routing *routing = &worker->api->routing;
    for (size_t i = 0; i < routing->feature_count; i++) {
        if (routing->features[i]->publish) {
            routing->features[i]->publish(worker->states[i], version);
        }
    }
}

void api_features_tick(struct tt_api_worker *worker, struct tt_version *version)
{
    const struct api_routing *routing = &worker->api->routing;
    for (size_t i = 0; i < routing->feature_count; i++) {
        if (routing->features[i]->tick) {
            routing->features[i]->tick(worker->states[i], version);
        }
    }
}

void api_features_drain(struct tt_api_worker *worker)
{
    const struct api_routing *routing = &worker->api->routing;
    for (size_t i = 0; i < routing->feature_count; i++) {
        if (routing->features[i]->drain) {
            routing->features[i]->drain(worker->states[i]);
        }
    }
}

void api_features_close(struct tt_api_worker *worker)
{
    const struct api_routing *routing = &worker->api->routing;
    for (size_t i = 0; i < routing->feature_count; i++) {
        if (routing->features[i]->close) {
            routing->features[i]->close(worker->states[i]);
        }
    }
}

void api_features_free(struct tt_api_worker *worker)
{
    const struct api_routing *routing = &worker->api->routing;
    for (size_t i = 0; i < routing->feature_count; i++) {
        if (routing->features[i]->free) {
            routing->features[i]->free(worker->states[i]);
        }
    }
}
