/* Registers the controllers of this folder. */
#include "reconciler/events/events.h"

static const struct tt_controller_entry controllers[] = {
    {TT_ENGINE_EVENTS, .create = tt_object_source_controller_new},
    {TT_ENGINE_EVENTS, .create_with_env = tt_subscription_controller_new},
    {TT_ENGINE_EVENTS, .create = tt_topic_controller_new},
    {TT_ENGINE_EVENTS, .create = tt_stream_collector_new},
    {TT_ENGINE_EVENTS, .create = tt_workflow_schedule_controller_new},
};

const struct tt_domain tt_events_domain = {TT_DOMAIN_CONTROLLERS(controllers)};
