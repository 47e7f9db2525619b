/* An object that stands for a resource of a provider, and what its provider is asked for it: shared
 * by the plan that acts (resource_plan.c) and by forecasts, which only ask (forecast.c).
 *
 * Ownership: values live in the object's document. Thread: that of the document. Errors: NULL, the
 * arena is full. */
#ifndef RECONCILER_TERRAFORM_RESOURCE_H
#define RECONCILER_TERRAFORM_RESOURCE_H

#include "reconciler/engine/effects/effect.h"
#include "reconciler/engine/effects/effector.h"
#include "reconciler/terraform/resource_decide.h"

#define TF_RUN "run" /* the effect that all is done by */

struct resource_plan {
    struct tt_pass *pass;     /* borrowed; of forecasts NULL */
    struct tt_view view;      /* the object */
    struct tt_object object;  /* its copy, for status and finalizers; requests live in it, too */
    struct tt_view provider;  /* its Provider */
    struct tt_effect_row run; /* the newest */
    yyjson_mut_val *wish;     /* the next request, but for what is to be done */
    struct tt_str state;      /* sealed; empty: nothing is there */
    struct tt_str lost;       /* what state was before looks found nothing; they may be wrong */
    struct tt_str flaw;       /* see flaw_of */
    struct resource_situation is; /* see there */
    bool is_waiting;              /* others are put back before it */
};

/* Its namespace is one of those that the Provider is for. */
bool resource_is_allowed(const struct resource_plan *plan);
/* Of the Provider that is asked. */
struct tt_str resource_provider_name(const struct resource_plan *plan);
/* What the program is and is told, as the effector reads it; NULL also: no such Provider. */
yyjson_mut_val *resource_provider(const struct resource_plan *plan);
/* Of the object's two ways to name what is there already ("spec.import", "spec.importSecret"):
 * empty once it was taken over. */
struct tt_str resource_import(const struct resource_plan *plan, const char *field);
struct tt_str resource_import_secret(const struct resource_plan *plan);
/* What is remembered of it, sealed; empty: nothing is there. */
struct tt_str resource_state(const struct tt_effect_row *run);
/* The request, but for what is to be done. */
yyjson_mut_val *resource_wish(const struct resource_plan *plan, yyjson_mut_val *provider);

/* As effectors foresee (engine/effector.h). */
int resource_foresee(struct tt_effector *self, const struct tt_forecast_subject *about,
                     struct tt_effect_question *question, struct tt_err *err);

#endif
