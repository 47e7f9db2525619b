/* The controllers of events.tutti.dev.
 *
 * Ownership: the table is static; the caller owns a new controller.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_EVENTS_EVENTS_H
#define RECONCILER_EVENTS_EVENTS_H

#include "base/clock.h"
#include "reconciler/engine/domain.h"

extern const struct tt_domain tt_events_domain;

struct tt_controller *tt_object_source_controller_new(void);
struct tt_controller *tt_subscription_controller_new(const struct tt_domain_env *env);
/* Creates the controller that delivers the events of Subscriptions, with a borrowed `clock` for the
 * time limit of its passes. */
struct tt_controller *tt_subscription_controller_new_with_clock(const struct tt_domain_env *env,
                                                                const struct tt_clock *clock);
/* Returns the bytes that the Subscription controller holds for rows and pending events. */
size_t tt_subscription_cache_size(struct tt_controller *controller);
struct tt_controller *tt_workflow_schedule_controller_new(void);
struct tt_controller *tt_topic_controller_new(void);
struct tt_controller *tt_stream_collector_new(void);

#endif
