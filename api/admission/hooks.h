/* The functions behind enum tt_admission_hook (model/object/strategy.h): what becomes of an object of
 * a kind with more to it than its schema says. object.c calls them by its table.
 *
 * Ownership: as of tt_admission. Thread: any. Errors: worded for the client. */
#ifndef API_ADMISSION_HOOKS_H
#define API_ADMISSION_HOOKS_H

#include "api/admission/object.h"

struct tt_review;
struct tt_stack_edit;

/* namespace.c: the finalizer, the phase and the label with its name, which stays. */
int admission_namespace_create(struct tt_admission *admission, struct tt_object *ns,
                               struct tt_err *err) TT_MUST_USE;
int admission_namespace_update(struct tt_admission *admission, struct tt_object *ns,
                               const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* pod.c: a new pod gets what it has of its ServiceAccount (model/kinds/core/pod_account.h). */
int admission_pod_create(struct tt_admission *admission, struct tt_object *pod,
                         struct tt_err *err) TT_MUST_USE;
/* What is added to one that runs. */
int admission_pod_update(struct tt_admission *admission, struct tt_object *pod,
                         const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* pod_security.c: what its namespace lets pods ask of their nodes. */
int admission_pod_security(struct tt_admission *admission, const struct tt_object *pod,
                           struct tt_err *err) TT_MUST_USE;
/* node.c: what a node agent may write on its own Node; others pass. */
int admission_node_create(struct tt_admission *admission, struct tt_object *node,
                          struct tt_err *err) TT_MUST_USE;
int admission_node_update(struct tt_admission *admission, struct tt_object *node,
                          const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* roles.c: roles and bindings give away only what the subject has; the cluster's own come without
 * a subject. */
int admission_rights_create(struct tt_admission *admission, struct tt_object *object,
                            struct tt_err *err) TT_MUST_USE;
int admission_rights_update(struct tt_admission *admission, struct tt_object *object,
                            const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* stack.c: a Stack makes only what whoever writes it may make; inner ones come without a subject.
 */
int admission_stack_create(struct tt_admission *admission, struct tt_object *stack,
                           struct tt_err *err) TT_MUST_USE;
int admission_stack_update(struct tt_admission *admission, struct tt_object *stack,
                           const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* Either of these for whoever has read the graph already; what the stack lists is judged even if it
 * is as before. Resources that are the same in stack and old may be missing there. */
int admission_stack_edit(struct tt_admission *admission, struct tt_object *stack,
                         const struct tt_object *old, const struct tt_stack_edit *edit,
                         struct tt_err *err) TT_MUST_USE;
/* What it would delete may be deleted, and is not protected. is_orphan: it is to leave its objects
 * in place, which is written into its spec. */
int admission_stack_delete(struct tt_admission *admission, struct tt_object *stack, bool is_orphan,
                           struct tt_err *err) TT_MUST_USE;
/* definition.c: the finalizer that keeps a CustomResourceDefinition until its objects are gone. */
int admission_definition_create(struct tt_admission *admission, struct tt_object *definition,
                                struct tt_err *err) TT_MUST_USE;
/* machine.c: a StateMachine makes only objects that whoever writes it may make. */
int admission_machine_create(struct tt_admission *admission, struct tt_object *machine,
                             struct tt_err *err) TT_MUST_USE;
int admission_machine_update(struct tt_admission *admission, struct tt_object *machine,
                             const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* version.c: a StateMachine as it is now. */
int admission_version_create(struct tt_admission *admission, struct tt_object *version,
                             struct tt_err *err) TT_MUST_USE;
/* Whoever replaces a version or an alias by the manifest that it was made from does not name the
 * StateMachine as its owner: it is that all the same. */
int admission_stay_owned(struct tt_admission *admission, struct tt_object *object,
                         const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* alias.c: leads to versions that are there; those stay as long as it does. */
int admission_alias_create(struct tt_admission *admission, struct tt_object *alias,
                           struct tt_err *err) TT_MUST_USE;
int admission_alias_update(struct tt_admission *admission, struct tt_object *alias,
                           const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* No alias leads to the version of this name, and none will; else TT_ECONFLICT. */
int admission_version_delete(struct tt_admission *admission, struct tt_str ns, struct tt_str name,
                             struct tt_err *err) TT_MUST_USE;
/* execution.c: what needs nothing from outside ends with the write that creates it. */
int admission_execution_create(struct tt_admission *admission, struct tt_object *execution,
                               struct tt_err *err) TT_MUST_USE;
/* It keeps the time that it stays. */
int admission_execution_update(struct tt_admission *admission, struct tt_object *execution,
                               const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* Which rows are its own is not for clients to say. */
int admission_execution_status(struct tt_admission *admission, struct tt_object *execution,
                               const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* approval.c: an assignee decides, once. */
int admission_approval_status(struct tt_admission *admission, struct tt_object *approval,
                              const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* access_key.c: who makes one may act as its ServiceAccount; other Secrets pass. */
int admission_secret_create(struct tt_admission *admission, struct tt_object *secret,
                            struct tt_err *err) TT_MUST_USE;
/* service.c: an address, and ports on nodes, that no other Service has. */
int admission_service_create(struct tt_admission *admission, struct tt_object *service,
                             struct tt_err *err) TT_MUST_USE;
int admission_service_update(struct tt_admission *admission, struct tt_object *service,
                             const struct tt_object *old, struct tt_err *err) TT_MUST_USE;

/* priority.c: what its PriorityClass says of a pod. */
int admission_priority(struct tt_admission *admission, struct tt_object *pod,
                       struct tt_err *err) TT_MUST_USE;
/* limits.c: what LimitRanges add to a pod, and what they demand of it. */
int admission_limits(struct tt_admission *admission, struct tt_object *pod,
                     struct tt_err *err) TT_MUST_USE;
/* runtime_class.c: what its RuntimeClass says of a pod. */
int admission_runtime_class(struct tt_admission *admission, struct tt_object *pod,
                            struct tt_err *err) TT_MUST_USE;
/* ingress.c: one without a class gets the default class. */
int admission_ingress_create(struct tt_admission *admission, struct tt_object *ingress,
                             struct tt_err *err) TT_MUST_USE;
/* storage.c: a claim without a class gets the default class; claims and volumes are kept while they
 * are in use. */
int admission_claim_create(struct tt_admission *admission, struct tt_object *claim,
                           struct tt_err *err) TT_MUST_USE;
int admission_volume_create(struct tt_admission *admission, struct tt_object *volume,
                            struct tt_err *err) TT_MUST_USE;
/* job.c: how it selects its pods. */
int admission_job_create(struct tt_admission *admission, struct tt_object *job,
                         struct tt_err *err) TT_MUST_USE;

/* signing.c: a CertificateSigningRequest says who asks. Who decides on it must be allowed to
 * approve for its signer, who puts the certificate into it to sign as that. */
int admission_signing_create(struct tt_admission *admission, struct tt_object *request,
                             struct tt_err *err) TT_MUST_USE;
int admission_signing_status(struct tt_admission *admission, struct tt_object *request,
                             const struct tt_object *old, struct tt_err *err) TT_MUST_USE;

/* webhooks.c: every server keeps all configurations at hand, so there is a limit for all of them.
 */
int admission_webhooks_create(struct tt_admission *admission, struct tt_object *object,
                              struct tt_err *err) TT_MUST_USE;
int admission_webhooks_update(struct tt_admission *admission, struct tt_object *object,
                              const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* Once the schema has nothing against it: every server will be able to read it. */
int admission_webhooks_try(const struct tt_admission *admission, const struct tt_object *object,
                           struct tt_err *err) TT_MUST_USE;

/* policies.c: what ValidatingAdmissionPolicies say of a request. */
int admission_policies(struct tt_admission *admission, const struct tt_review *review,
                       struct tt_err *err) TT_MUST_USE;
/* Whoever has a policy or a binding look at parameters may read them himself. */
int admission_policy_rights(struct tt_admission *admission, const struct tt_object *object,
                            struct tt_err *err) TT_MUST_USE;
/* review.c: text goes beside the error, which may have to cut it; NULL: the arena is full. */
int admission_refuse(struct tt_admission *admission, int code, const char *text,
                     struct tt_err *err) TT_MUST_USE;

/* placement.c: who places objects at sites may do so, and may read what goes along. */
int admission_placement_create(struct tt_admission *admission, struct tt_object *placement,
                               struct tt_err *err) TT_MUST_USE;
int admission_placement_update(struct tt_admission *admission, struct tt_object *placement,
                               const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
int admission_placement_delete(struct tt_admission *admission, const struct tt_object *placement,
                               struct tt_err *err) TT_MUST_USE;
/* delivery.c: what a site says gets the time of this cluster. */
int admission_delivery_status(struct tt_admission *admission, struct tt_object *delivery,
                              const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* provider.c: who names a Secret in one may read it. */
int admission_provider_create(struct tt_admission *admission, struct tt_object *provider,
                              struct tt_err *err) TT_MUST_USE;
int admission_provider_update(struct tt_admission *admission, struct tt_object *provider,
                              const struct tt_object *old, struct tt_err *err) TT_MUST_USE;

/* What hooks share. */
/* object.c: the key of an object, in the arena; empty: there can be none. */
struct tt_str admission_key(const struct tt_admission *admission, const struct tt_object_ref *ref);
/* Calls each for the stored objects below a list prefix; what is not TT_OK ends it. */
int admission_each(const struct tt_admission *admission, const struct tt_object_ref *prefix,
                   int (*each)(void *ctx, const struct tt_item *item, struct tt_err *err),
                   void *ctx, struct tt_err *err) TT_MUST_USE;
/* A stored object, whose row becomes a compare. It is not sealed. */
int admission_read(struct tt_admission *admission, const struct tt_item *item,
                   yyjson_val **ret_root, struct tt_err *err) TT_MUST_USE;
/* The same by its parts; *ret_root is NULL when there is none. */
int admission_find(struct tt_admission *admission, const struct tt_object_ref *ref,
                   yyjson_val **ret_root, struct tt_err *err) TT_MUST_USE;
/* version.c, of StateMachines: the object whose spec is run (version 0: the StateMachine), or which
 * has this alias; NULL: there is none. */
const struct tt_item *admission_machine(const struct tt_admission *admission, struct tt_str ns,
                                        struct tt_str machine, int64_t version);
const struct tt_item *admission_alias(const struct tt_admission *admission, struct tt_str ns,
                                      struct tt_str machine, struct tt_str alias);
/* What an Execution is to run was looked for in a store that may lag behind: what was found, and
 * what was not there, becomes compares. */
int admission_rely_on_choice(struct tt_admission *admission, const struct tt_object *execution,
                             struct tt_err *err) TT_MUST_USE;
/* The StateMachine that a version or alias is of; its row becomes a compare. */
int admission_machine_read(struct tt_admission *admission, const struct tt_object *object,
                           const struct tt_item **ret_item, yyjson_val **ret_machine,
                           struct tt_err *err) TT_MUST_USE;
/* Calls each for all versions or aliases (prefix->resource) of the StateMachine prefix->name. */
int admission_each_of_machine(const struct tt_admission *admission,
                              const struct tt_object_ref *prefix,
                              int (*each)(void *ctx, const struct tt_item *item,
                                          struct tt_err *err),
                              void *ctx, struct tt_err *err) TT_MUST_USE;
/* TT_ETOOLARGE when there are so many of them already, or so many bytes. */
int admission_count(const struct tt_admission *admission, const struct tt_object_ref *prefix,
                    size_t max, struct tt_err *err) TT_MUST_USE;
/* It ends with its StateMachine; false: no room. */
bool admission_own(const struct tt_object *object, yyjson_val *machine);
/* alias.c: an execution that is started by an alias gets its version; false: no room. */
bool admission_alias_choose(const struct tt_admission *admission,
                            const struct tt_object *execution);
/* default_class.c: the name of the class that is annotated with mark: "true"; "": there is none. */
int admission_default_class(struct tt_admission *admission, const struct tt_object_ref *classes,
                            const char *mark, struct tt_str *ret_name,
                            struct tt_err *err) TT_MUST_USE;
/* roles.c: the subject may do whatever there is; false without one. */
bool admission_may_do_everything(struct tt_admission *admission);
/* A copy as stored objects are read; NULL: the arena is full. */
yyjson_val *admission_frozen(const struct tt_admission *admission, yyjson_mut_val *value);
/* `pods "web"`, as refusals begin. */
const char *admission_title(const struct tt_object *object, struct tt_arena *arena);

#endif
