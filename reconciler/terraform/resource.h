/* The state of one pass over a managed resource (an object that represents a provider's resource),
 * and the request for its provider. Shared by the controller (resource_controller.c) and by
 * previews (preview.c).
 *
 * Ownership: values are allocated in the object's document.
 * Thread: the document's.
 * Errors: NULL if the arena is full. */
#ifndef RECONCILER_TERRAFORM_RESOURCE_H
#define RECONCILER_TERRAFORM_RESOURCE_H

#include "reconciler/engine/cost/scheduled_field.h"
#include "reconciler/engine/effects/effect.h"
#include "reconciler/engine/effects/effector.h"
#include "reconciler/terraform/resource_decide.h"

#define TF_RUN "run" /* the effect used for all operations */

struct resource_pass {
    struct tt_pass *pass;  /* borrowed; NULL in a preview */
    struct tt_rbac **rbac; /* borrowed; the controller's RBAC index; NULL in a preview */
    struct tt_view view;
    struct tt_object object;             /* mutable copy; its document also holds requests */
    struct tt_view provider;             /* its Provider */
    struct tt_effect_row run;            /* latest run */
    yyjson_mut_val *request;             /* the next request, without `do` */
    struct tt_scheduled_field scheduled; /* the argument that a Schedule sets, if any */
    struct tt_str tf_state;              /* encrypted; empty if the resource does not exist */
    struct tt_str lost_state;            /* the state before a refresh found nothing */
    struct tt_str taint;                 /* error of a partial create; see taint_of */
    struct tt_str secret_problem;        /* why the connection Secret cannot be written, or "" */
    struct resource_state state;
    int64_t applies;          /* of this spec since the last refresh that found no difference */
    bool is_provider_changed; /* a change of its Provider blocks the next action */
    bool is_waiting;          /* waiting for a repair slot */
};

/* Reports whether the Provider's spec.namespaces lists the object's namespace or "*". Returns false
 * if the list is empty or the Provider does not exist. */
bool resource_is_allowed(const struct resource_pass *res);
/* Reports whether the Provider allows imports in the object's namespace (ADR 0705). */
bool resource_may_import(const struct resource_pass *res);
/* Reports whether the next run would import a resource although the Provider does not allow it. */
bool resource_is_import_denied(const struct resource_pass *res);
/* Reports whether the Provider's spec.resources lists `type`, such as "time_static", or is empty.
 * A kind exists as soon as any Provider lists its type. */
bool resource_is_exposed(const struct resource_pass *res, struct tt_str type);
/* Returns the name of the Provider that handles the object: spec.provider or, for an object that is
 * being deleted, the Provider of the last operation, if any. */
struct tt_str resource_provider_name(const struct resource_pass *res);
/* Builds the `provider` member of an effect request from the object's Provider. If the Provider
 * does not exist, returns that of the last request for an object being deleted, and otherwise NULL.
 * Also returns NULL if the Provider has no version selected yet, or the arena is full. */
yyjson_mut_val *resource_provider(const struct resource_pass *res);
/* Returns the value of the object's `field` ("spec.import" or "spec.importSecret"), which
 * identifies an existing resource to import. Returns "" if it is unset, or if that import is done:
 * the value equals status.imported or the annotation TT_IMPORTED. */
struct tt_str resource_import(const struct resource_pass *res, const char *field);
/* Returns resource_import for spec.importSecret, or "" if spec.import is set, which has
 * precedence. */
struct tt_str resource_import_secret(const struct resource_pass *res);
/* Returns the encrypted Terraform state from `run`, the record of the last provider operation: from
 * its result or, if it has none, from its request. Returns "" if the resource does not exist. */
struct tt_str resource_state(const struct tt_effect_row *run);
/* Builds the JSON request for the Terraform effector from the object's spec and `provider`.
 * res->scheduled overrides its argument if the spec has arguments. The caller adds `do` (the
 * operation) and the previous `state`. Returns NULL if the arena is full. */
yyjson_mut_val *resource_request(const struct resource_pass *res, yyjson_mut_val *provider);
/* Reports whether a previous leader was interrupted during this create, so that the resource may
 * exist. */
bool resource_create_was_interrupted(const struct tt_effect_call *call);

/* Reports whether `run` is a refresh that looks for the original resource after a failed create. */
bool resource_verifies_lost_state(const struct tt_effect_row *run);
/* Returns the previous state of a resource that a refresh did not find and that no create has
 * replaced, or "". The absence may be transient, so the next refresh or deletion uses this state.
 * After a failed create, only a refresh does. Requires res->tf_state. */
struct tt_str resource_lost_state(const struct resource_pass *res, enum resource_run last);
/* Records two hashes of the Provider's settings and Secret revisions in res->request: the current
 * one, and the one with which a run last found the resource. Requires res->pass. Returns false if
 * the arena is full. */
bool resource_record_provider(struct resource_pass *res) TT_MUST_USE;
/* Reports whether the call must verify the resource's identity, because the Provider has changed
 * since the resource was last found, or its Secrets have changed since the request. */
bool resource_needs_verification(const struct tt_effect_call *call);
/* Reports whether the last run failed that verification. */
bool resource_is_mismatched(const struct resource_pass *res);
/* Reports a failed verification or a management conflict as drift. Does nothing after other
 * failures. Returns false if the arena is full. */
bool resource_record_identity(struct resource_pass *res) TT_MUST_USE;
/* Reports whether the last run used the Provider's current settings and Secrets. Requires
 * res->pass. */
bool resource_has_same_provider(const struct resource_pass *res);
/* Reports whether the object is being deleted, and its Provider has both changed since the last run
 * and stopped allowing its namespace or type, which its deletion also does. Requires res->state. */
bool resource_is_cleanup_denied(const struct resource_pass *res);
/* Reports whether the object has a state from a Provider other than the one that it now names. */
bool resource_is_moving(const struct resource_pass *res);
/* Reports whether that move counts as an import, which the Provider does not allow (ADR 0705).
 * Requires res->pass. */
bool resource_is_move_denied(const struct resource_pass *res);
/* Sets res->is_provider_changed, and adjusts res->state to block the next action, if the resource
 * is missing, may be another one or would be replaced, or a data source has another result, since
 * its Provider changed. Requires res->pass. */
void resource_check_provider(struct resource_pass *res);
/* Reports whether the object represents a data source. */
bool resource_is_data(const struct resource_pass *res);
/* Reports whether the object has been in sync with its current spec, and has therefore published
 * attributes for it. */
bool resource_is_published(const struct resource_pass *res);
/* Reports whether a data source keeps its published attributes in spite of the last read. */
bool resource_keeps_attributes(const struct resource_pass *res);
/* Records the Provider of a data source's successful read in the status, or reports a held result
 * as drift. Returns false if the arena is full. */
bool resource_record_read(struct resource_pass *res) TT_MUST_USE;
/* Returns the explanation for res->is_provider_changed. */
struct tt_str resource_provider_message(const struct resource_pass *res);
/* Reports a missing, disallowed or changed Provider in the status. `creator` is the Provider that
 * created the resource if the spec now names another one, and otherwise has no item. */
int resource_report_no_provider(struct resource_pass *res, const struct tt_view *creator,
                                struct tt_err *err) TT_MUST_USE;
/* Sets or removes the condition Paused, depending on whether TT_SECRETS_AUTHOR may get the Secrets.
 * Sets *ret_waits if the pass must not call the provider. Never pauses a deletion. */
int resource_check_author(struct resource_pass *res, bool *ret_waits,
                          struct tt_err *err) TT_MUST_USE;

/* Updates status.created for res->request, which is about to run. Call it after status.imported is
 * recorded. Returns false if the arena is full. */
bool resource_record_origin(struct resource_pass *res) TT_MUST_USE;
/* Searches the namespace of a deleted object for another object that manages the same resource
 * through an import (ADR 0706). Sets res->state.is_shared if there is one. Otherwise, if an import
 * of the resource is pending, reports that in the status and sets *ret_waits. Also sets is_shared
 * for a superseded object (claim.h). */
int resource_check_shared(struct resource_pass *res, bool *ret_waits,
                          struct tt_err *err) TT_MUST_USE;

/* Returns the parsed annotation TT_PLAN_REQUEST, in which a Stack requests a provider's plan.
 * Returns NULL if it is absent or malformed, the annotation TT_PLAN_RESPONSE has the same ID, or
 * the object is being deleted. Requires res->pass. */
yyjson_val *resource_plan_request(const struct resource_pass *res);
/* Copies the ID (as `proposal`), arguments and mayReplace of `request`, a Stack's request for a
 * plan, into res->request. Returns false if the arena is full. */
bool resource_propose(struct resource_pass *res, yyjson_val *request) TT_MUST_USE;
/* Adds the update of the object's annotation TT_PLAN_RESPONSE to the pass. The response to
 * `request` has `error`, unless it is "", and the plan of the last run, if that served the
 * request. A replacement that res->is_provider_changed blocks becomes an error. */
int resource_respond(struct resource_pass *res, yyjson_val *request, struct tt_str error,
                     struct tt_err *err) TT_MUST_USE;
/* Reports whether the object belongs to an existing Stack, which then performs its replacements. */
bool resource_has_stack(const struct resource_pass *res);

/* Builds, in *query, the request that asks a Terraform provider to plan the change to `subject`
 * without applying it. Builds none for a data source, if the Provider cannot be used, or if another
 * Provider wrote the state. Implements tt_effector.prepare_preview. */
int resource_preview(struct tt_effector *self, const struct tt_preview_subject *subject,
                     struct tt_effect_preview_request *query, struct tt_err *err);

#endif
