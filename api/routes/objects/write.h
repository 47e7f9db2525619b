/* The write path: admit against a version, propose with compares, and admit again if a compare
 * fails.
 *
 *   admit (local version) ─ok─▶ propose ─applied─▶ respond
 *      │ rejected                 └─compare failed─▶ admit on the newest (up to 256 times)
 *      └─▶ read index ─▶ admit on an up-to-date version ─▶ reject
 *
 * A rejection or conflict is therefore never based on a stale version, and the common case costs
 * one proposal. If a request's key was already applied, the response comes from history (exactly
 * once).
 *
 * Ownership: everything lives in the request's arena.
 * Thread: the worker's.
 * Errors: returned to the client as a Status. */
#ifndef API_ROUTES_OBJECTS_WRITE_H
#define API_ROUTES_OBJECTS_WRITE_H

#include "api/admission/object.h"
#include "api/serve/worker.h"
#include "base/rng.h"
#include "model/patch/server_side_apply.h"

/* Attempt limit for a write without a resourceVersion that competes for one object. Some writer
 * wins each round, but not fairly: clients of the leader often beat those of other servers, whose
 * attempts take longer. */
enum { API_WRITE_ATTEMPTS = 256 };

enum api_write_action {
    API_WRITE_PUT,
    API_WRITE_DELETE,
    API_WRITE_NOTHING, /* respond with the unchanged object */
};
struct api_write {
    /* Admits the write against op->admission.version. Sets action, key, text (unless the object is
     * removed and only its uid is returned), splice and old_revision, and adds compares. */
    int (*admit)(struct api_request *rq, struct api_write *op, struct tt_err *err);
    struct tt_admission admission; /* its version is borrowed; NULL between attempts */
    enum api_write_action action;  /* of the latest attempt */
    struct tt_str key;             /* of the row written; in the arena */
    struct tt_str text;            /* the object's JSON without resourceVersion; in the arena */
    uint32_t splice;               /* offset of resourceVersion in text */
    struct tt_str response_text;   /* response instead of text (a Scale), or "" */
    uint32_t response_splice;      /* offset of resourceVersion in response_text */
    uint64_t old_revision;         /* of the existing row; 0 if absent */
    struct tt_str name, uid;       /* of a deleted object, for the Status */
    int http_status;               /* on success: 200 or 201 */
    bool returns_status;           /* respond with a Status instead of the object */
    bool is_system;                /* the server, not the client, produces the content */
    bool is_migration;             /* changes only the storage version and its defaults */
    bool confirmed;                /* the version is known to be up to date */
    uint64_t seen_revision;        /* version of the latest attempt */
    unsigned attempts;             /* proposals so far */
    /* Randomness for a new object's uid and generated name. It is reused across attempts, so that
     * webhooks are called only once. */
    uint8_t random[24];
    bool has_random;
    struct tt_str body;                      /* request body as JSON */
    enum tt_field_validation validation;     /* handling of unknown fields */
    struct tt_delete_options delete_options; /* set only for a deletion or eviction */
    enum tt_patch_type patch_type;           /* set only for a patch */
    struct tt_err rejection;                 /* saved while probing for an earlier result */
};
/* Allocates a write operation, stores it in rq->op and *ret_op, and parses the fieldValidation
 * parameter (else TT_EBADREQUEST). The caller must set op->admit and then call api_write_start. */
int api_write_new(struct api_request *rq, struct api_write **ret_op,
                  struct tt_err *err) TT_MUST_USE;
/* Allocates the write operation like api_write_new, converts the request body to JSON in op->body,
 * and sets `admit`. */
int api_write_new_json(struct api_request *rq,
                       int (*admit)(struct api_request *rq, struct api_write *op,
                                    struct tt_err *err),
                       struct api_write **ret_op, struct tt_err *err) TT_MUST_USE;
/* Starts the write, which usually completes after this function returns: calls op->admit, possibly
 * several times, proposes the result and responds to the client. A dry run or API_WRITE_NOTHING
 * proposes nothing. The handler must return the result of this function. */
int api_write_start(struct api_request *rq, struct api_write *op, struct tt_err *err) TT_MUST_USE;

/* ---- helpers for admit functions ---- */
/* Decoded and loaded objects live in the worker's scratch arena, for one attempt only. */
/* Decodes op->body as an object of the route's kind. Adds warnings to rq->warnings. */
int api_write_decode(struct api_request *rq, struct api_write *op, struct tt_object *ret_object,
                     struct tt_err *err) TT_MUST_USE;
/* Decrypts and parses a stored item of the route's kind into *ret_object, including its
 * resourceVersion. Does not make the write conditional on the item. Returns TT_EPENDING if a
 * conversion webhook must be called first. */
int api_write_stored(struct api_request *rq, const struct tt_item *item,
                     struct tt_object *ret_object, struct tt_err *err) TT_MUST_USE;
/* Copies `text` into the request's arena. Returns "" if the arena is full. */
struct tt_str api_write_copy_str(struct api_request *rq, struct tt_str text);
/* Loads the stored object that the request names into *ret_old, without its resourceVersion. Sets
 * op->key and op->old_revision, and makes the write conditional on the object staying unchanged.
 * Returns TT_ENOTFOUND if it does not exist, or TT_EPENDING if a conversion webhook must be called
 * first. Call it only from op->admit. */
int api_write_load(struct api_request *rq, struct api_write *op, struct tt_object *ret_old,
                   struct tt_err *err) TT_MUST_USE;
/* Encodes `object` as the JSON to be stored, into op->text and op->splice. Unless
 * op->admission.version is NULL, includes a custom resource's other API versions
 * (tt_admit_convert), and returns TT_EPENDING if the conversion webhook must be called first. */
int api_write_encode(struct api_request *rq, struct api_write *op, const struct tt_object *object,
                     struct tt_err *err) TT_MUST_USE;
/* Determines the patch type from the request's content type. Returns TT_EINVALID for an apply patch
 * without fieldManager, or another patch with force. */
int api_patch_type(struct api_request *rq, enum tt_patch_type *ret_type,
                   struct tt_err *err) TT_MUST_USE;
/* Authorizes the request for an additional verb, and makes the write conditional on the granting
 * roles and bindings staying unchanged. Replaces op->admission.grant with the constraints for that
 * verb. */
int api_write_authorize(struct api_request *rq, struct api_write *op, enum tt_verb verb,
                        struct tt_err *err) TT_MUST_USE;
/* Determines the field manager for metadata.managedFields: the fieldManager parameter, or else the
 * user's name, or "unknown" if that is empty or too long. Returns TT_EINVALID if fieldManager is
 * too long. */
int api_write_manager(const struct api_request *rq, const struct api_write *op,
                      struct tt_manager *ret_manager, struct tt_err *err) TT_MUST_USE;
/* Runs admission for a decoded new object and sets up `op` to store it, conditional on the name
 * being unused, with status 201. `managed` is its managedFields, in the same document, or NULL.
 * Returns TT_EEXISTS if the name is taken, or TT_EPENDING if webhooks must be called first. */
int api_write_new_object(struct api_request *rq, struct api_write *op, struct tt_object *object,
                         yyjson_mut_val *managed, struct tt_err *err) TT_MUST_USE;
/* Recomputes the plan for op->body and returns TT_ECONFLICT if an object that it reads has changed
 * since the revision in ?plannedAt=, or if that revision is too old to check. Makes the write
 * conditional on those objects staying unchanged, up to TT_ADMISSION_COMPARES_MAX. Returns
 * TT_EBADREQUEST unless the request is a POST or PUT of a whole object. */
int api_write_check_plan(struct api_request *rq, struct api_write *op, struct tt_version *version,
                         struct tt_err *err) TT_MUST_USE;
/* Writes a new random uid (a version 4 UUID) to `ret_uid`, for an additional object of the same
 * write. Unlike the main object's uid, it differs in each attempt. */
void api_write_new_uid(struct api_request *rq, char ret_uid[TT_UUID_TEXT_SIZE]);
/* Runs the admission webhooks and policies on the JSON `body` of a subresource that has its own
 * kind, such as Scale. They can reject it but not mutate it. `old` is the state before an update,
 * or "" for a create. Returns TT_EPENDING if webhooks must be called first. */
int api_write_review(struct api_request *rq, struct api_write *op, struct tt_str body,
                     struct tt_str old, struct tt_err *err) TT_MUST_USE;
/* Adds a warning to the response if the object has the TT_PLACED_BY annotation: a hub placed it in
 * this cluster and will revert the change or deletion. */
void api_write_warn_placed(struct api_request *rq, const struct tt_object *object);
/* Adds the warnings about an admitted object, other than a status, to the response. */
void api_write_warn(struct api_request *rq, struct api_write *op, const struct tt_object *object);
/* Sets `err` to the Kubernetes message for an update of a concurrently modified object (HTTP 409),
 * and returns its error code. */
int api_write_conflict(struct api_request *rq, struct tt_err *err);
/* Reports whether the request's essential writes are exempt from the rate limits for low disk space
 * (TT_LOW_SPACE_EXEMPT_KEY). A ServiceAccount's are not, because it may act for a tenant. */
bool api_write_is_unmetered(const struct api_request *rq, struct tt_version *version,
                            struct tt_arena *arena);
/* Checks the puts and deletes in `changes` against the store's limits. Sets *ret_is_essential to
 * whether the write must also succeed when disk space is low. */
int api_write_check_capacity(const struct api_request *rq, struct tt_version *version,
                             struct tt_txn_op *changes, bool *ret_is_essential,
                             struct tt_err *err) TT_MUST_USE;

#endif
