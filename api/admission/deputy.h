/* Deputies: objects such as Stacks and Schedules, whose controllers act on behalf of an identity.
 * That identity is the ServiceAccount in spec.serviceAccountName or else the object's author, the
 * user who last changed its spec. Admission records the author in status.author, which clients
 * cannot write. See ADR 0316, and takeover.h for writers with more permissions than the author.
 *
 * Ownership: results live in the arena of the struct tt_admission or borrow from the arguments.
 * Thread: any.
 * Errors: TT_EFORBIDDEN names the missing permission. */
#ifndef API_ADMISSION_DEPUTY_H
#define API_ADMISSION_DEPUTY_H

#include "api/admission/object.h"
#include "model/kinds/infra/author.h"

/* The identity on whose behalf a controller writes. */
struct tt_deputy {
    struct tt_subject subject;
    const struct tt_rbac *rbac; /* borrowed; NULL if the subject does not use RBAC */
    /* The Stack that is writing, whose identity the written objects inherit; "" for others. */
    struct tt_str stack_ns, stack_name, stack_uid;
    /* Borrowed; may be NULL. Maps a namespace to a size_t, which it owns: the work that admission
     * has spent on the Stack's Roles and RoleBindings there in this pass. */
    struct tt_map *grant_work;
    struct tt_str applied; /* borrowed; the JSON that a task or a Stack applies, or "" */
    bool
        may_take_over; /* the controller replaces the whole spec, so it may send a takeover token */
};

/* Returns the subject of a ServiceAccount, with its groups, or NULL if the arena is full. */
struct tt_subject *tt_deputy_account(struct tt_arena *arena, struct tt_str ns, struct tt_str name);
/* Returns the subject in a record like status.author, or NULL if the arena is full. */
struct tt_subject *tt_deputy_subject(struct tt_arena *arena, yyjson_val *author);
/* Reports whether `author`, a record in an object of the namespace `ns`, is a ServiceAccount whose
 * own namespace was created later. The name can then belong to another tenant (ADR 0912). For a
 * record without a revision, a new account in another namespace counts. `author` may be NULL. */
bool tt_author_is_former(const struct tt_version *version, struct tt_str ns, yyjson_val *author);
/* Reports the same as tt_author_is_former, for a record in the mutable `object`. */
bool admission_author_is_former(const struct tt_admission *admission,
                                const struct tt_object *object, yyjson_mut_val *author);
/* Reports whether a rollback to a spec of the author `earlier` may run as the author `current`:
 * they are the same user, and the rollback does not lose its scope. Either record may be NULL. */
bool tt_author_may_restore(yyjson_val *current, yyjson_val *earlier);

/* Runs `check` with admission->subject set to the identity that `object` will act as. That is its
 * ServiceAccount, which the writer must be allowed to use (tt_authorize_account), or else the
 * writer. A controller writes as admission->deputy; without one, the subject is NULL. Skips `check`
 * if it is NULL, or if a controller writes an object that names a ServiceAccount. */
int admission_run_as(struct tt_admission *admission, const struct tt_object *object,
                     int (*check)(void *ctx, struct tt_err *err), void *ctx,
                     struct tt_err *err) TT_MUST_USE;
/* Returns the writer, a client or admission->deputy, or NULL for the control plane itself. */
const struct tt_subject *admission_writer(const struct tt_admission *admission);
/* Reports whether the writer is authorized for `request`; see admission_writer_may. */
bool admission_writer_allowed(struct tt_admission *admission,
                              const struct tt_rbac_request *request);
/* Reports whether the writer, a client or admission->deputy, may use `verb` on `ref`. Returns true
 * if the control plane writes on its own behalf. */
bool admission_writer_may(struct tt_admission *admission, const char *verb,
                          const struct tt_object_ref *ref);
/* Sets status.author to the writer, which is admission->subject or else admission->deputy: its user
 * name, UID, groups and scope, the store revision, and the writing Stack, if any. Removes that
 * field if both are NULL. */
int admission_record_author(struct tt_admission *admission, struct tt_object *object,
                            struct tt_err *err) TT_MUST_USE;
/* Acts like admission_record_author for the field `path` of an object that does not run as it. */
int admission_record_writer(struct tt_admission *admission, struct tt_object *object,
                            const char *path, struct tt_err *err) TT_MUST_USE;
/* Returns the JSON of the manifest that an update applies, or "" if it is unknown. Ignores a
 * last-applied-configuration that the update does not change, because any user can forge it. */
struct tt_str admission_applied_text(const struct tt_admission *admission,
                                     const struct tt_object *object, const struct tt_object *old);
/* Reports whether the writer is a Stack that ignores no field of the spec. */
bool admission_is_complete_stack(const struct tt_admission *admission);
/* Returns admission_applied_text or, for such a Stack, the annotation, which it always writes. */
struct tt_str admission_manifest_text(const struct tt_admission *admission,
                                      const struct tt_object *object, const struct tt_object *old);
/* Reports whether an update changes the annotation TT_REAUTHORIZE_ANNOTATION to a value that is not
 * empty. */
bool admission_requests_takeover(const struct tt_object *object, const struct tt_object *old);
/* Reports whether an update sets TT_REAUTHORIZE_ANNOTATION to the tt_takeover_token of `old`. The
 * result is false after admission_check_takeover, which replaces the token. */
bool admission_has_takeover_token(const struct tt_admission *admission,
                                  const struct tt_object *object, const struct tt_object *old);
/* Fails with `code` and `why`, followed by the command that takes over `old`. That command removes
 * the ServiceAccount if `removes_account` is true. */
int admission_advise_takeover(struct tt_arena *arena, const struct tt_object *old,
                              bool removes_account, int code, const char *why,
                              struct tt_err *err) TT_MUST_USE;
/* Reports whether an update requests a takeover, or a client changes TT_STACK_ANNOTATION; it could
 * otherwise attach an object that a Stack has released to that Stack's later identity. */
bool admission_is_reauthorized(const struct tt_admission *admission, const struct tt_object *object,
                               const struct tt_object *old);
/* Reports whether a write keeps the author, because it updates `old` (NULL for a creation) without
 * changing the spec or reauthorizing the object. */
bool admission_keeps_author(const struct tt_admission *admission, const struct tt_object *object,
                            const struct tt_object *old);
/* Reports whether an update of `old`, which has an author, changes only how it operates, such as
 * spec.suspend (ADR 0561). */
bool admission_only_operates(const struct tt_admission *admission, const struct tt_object *object,
                             const struct tt_object *old);
/* Authorizes the spec of `object` for admission->subject. */
typedef int admission_deputy_check(struct tt_admission *admission, const struct tt_object *object,
                                   struct tt_err *err);
/* Runs `check`, which must not be NULL, as the identity that `object` will act as: its
 * ServiceAccount, which the writer must be allowed to use, or else the writer. Skips `check` if a
 * controller writes an object that names a ServiceAccount. See admission_run_as. */
int admission_authorize_deputy(struct tt_admission *admission, const struct tt_object *object,
                               admission_deputy_check *check, struct tt_err *err) TT_MUST_USE;
/* Authorizes the spec of `object` by running `check` as its ServiceAccount or writer
 * (admission_authorize_deputy) and, on success, records the writer in status.author. */
int admission_authorize_author(struct tt_admission *admission, struct tt_object *object,
                               admission_deputy_check *check, struct tt_err *err) TT_MUST_USE;
/* Restores the field at `path` of `object` to its value in `old`, or removes it if `old` lacks
 * it. */
int admission_keep_field(struct tt_object *object, const struct tt_object *old, const char *path,
                         struct tt_err *err) TT_MUST_USE;

/* The following functions repeat an admission decision for admission->subject, so that a
 * controller notices a revoked permission. */
struct tt_graph;
/* Checks that admission->subject may get, create, update and delete each resource of a Stack and
 * its nested Stacks, grant the access that they grant, use the providers and Secrets that they
 * name, and get the external objects that they or `outputs` (may be NULL) reference.
 *
 * Set `is_stored` if the subject is about to apply this stored spec. Its Roles and RoleBindings in
 * other namespaces may then be checked only when they are written (ADR 0881). */
int tt_authorize_stack(struct tt_admission *admission, const struct tt_graph *graph, bool is_stored,
                       yyjson_val *outputs, struct tt_err *err) TT_MUST_USE;
/* Parses the spec of a Stack in the namespace `ns` and checks that admission->subject may manage
 * its resources and read what they and spec.outputs reference (tt_authorize_stack). Returns
 * TT_EINVALID if the spec is invalid. */
int tt_authorize_stack_spec(struct tt_admission *admission, struct tt_str ns, yyjson_val *spec,
                            struct tt_err *err) TT_MUST_USE;
/* Checks that admission->subject may perform each task whose Resource starts with "object:" in the
 * JSON text of a state machine definition (tt_authorize_object_task); "object:run" also requires
 * delete. Rejects such a task unless it names a namespaced kind literally. Ignores other tasks, and
 * returns TT_OK if the text cannot be parsed. */
int tt_authorize_definition(struct tt_admission *admission, struct tt_str ns,
                            struct tt_str definition, struct tt_err *err) TT_MUST_USE;
/* Checks that admission->subject may delete (if `is_delete`), or else get, create and patch, every
 * object of `kind` in `ns`. Always rejects a NULL subject and the kinds that workflows cannot
 * manage, such as roles and Secrets. Requires a superuser for a Stack and for the deletion of a
 * GitRepository. */
int tt_authorize_object_task(struct tt_admission *admission, struct tt_str ns,
                             const struct tt_kind *kind, bool is_delete,
                             struct tt_err *err) TT_MUST_USE;
/* Checks that the writer may get the Secret in `ns` that Authentication.ConnectionArn in the
 * `input` of an HTTP task names. Succeeds if it names none, or if admission->subject and
 * admission->deputy are both NULL. Does not read InvocationConfig. */
int tt_authorize_connection(struct tt_admission *admission, struct tt_str ns, yyjson_mut_val *input,
                            struct tt_err *err) TT_MUST_USE;
/* Checks that the writer has the verb "use" on the AWSAccount `name` in `ns`, which calls to AWS
 * with its credentials require. Succeeds if admission->subject and admission->deputy are both
 * NULL. */
int tt_authorize_aws_account(struct tt_admission *admission, struct tt_str ns, struct tt_str name,
                             struct tt_err *err) TT_MUST_USE;
/* Checks that admission->subject, which must not be NULL, has the verb "place" on each site in
 * spec.siteNames (on all sites if it lists none or more than 64), and may get all Secrets in the
 * namespace, and all Stacks if spec.kinds includes Stack. spec.overrides also requires update on
 * the placed kinds, and the permissions for the serviceAccountName or else the definition that each
 * override sets. Checks neither the resources of a Stack (tt_authorize_delivered) nor read access
 * to other delivered objects. */
int tt_authorize_placement(struct tt_admission *admission, const struct tt_object *placement,
                           struct tt_err *err) TT_MUST_USE;
/* Authorizes acting as the ServiceAccount `name`, which requires permission to impersonate it or to
 * create tokens for it. Always fails if admission->subject is NULL. */
int tt_authorize_account(struct tt_admission *admission, struct tt_str ns, struct tt_str name,
                         struct tt_err *err) TT_MUST_USE;

#endif
