/* Takes an object from a request to the store: decode, default, prepare, validate, encode.
 *   create:  tt_object_decode → tt_object_prepare_create → tt_object_validate →
 *            tt_object_encode
 *   update:  tt_object_stored (old) + tt_object_decode (new) → tt_object_prepare_update →
 *            tt_object_validate_update → tt_object_equal? → tt_object_encode
 *   patch:   tt_object_stored (old, twice: one is patched) → tt_object_patch → as update
 * The prepare functions apply defaults.
 *
 * Ownership: everything lives in the request's arena.
 * Thread: the arena's.
 * Errors: TT_EBADREQUEST for an undecodable body (400), TT_EINVALID with causes (422),
 * TT_EMEDIATYPE, TT_ETOOLARGE. Messages are meant for the client. */
#ifndef MODEL_OBJECT_OBJECT_H
#define MODEL_OBJECT_OBJECT_H

#include "lib/json/json.h"
#include "model/schema/registry.h"

/* Size limits of stored JSON, in bytes. Clients are held to the first, which leaves the control
 * plane headroom to bind the object, mark it as deleted and report its status. */
enum { TT_OBJECT_SIZE_MAX = 1 << 20, TT_OBJECT_GROWN_MAX = TT_OBJECT_SIZE_MAX + (32 << 10) };

struct tt_object {
    const struct tt_kind *kind; /* from the request's registry snapshot */
    struct tt_arena *arena;     /* borrowed */
    yyjson_mut_doc *doc;        /* in the arena */
    yyjson_mut_val *root;       /* a JSON object */
    yyjson_mut_val *versions;   /* other versions (crd/conversion.h); NULL: unknown */
};

enum tt_field_validation { TT_FIELDS_WARN, TT_FIELDS_STRICT, TT_FIELDS_IGNORE };
/* Parses ?fieldValidation=. As in Kubernetes, "" means Warn. Returns false unless text is "",
 * Ignore, Warn or Strict. */
bool tt_field_validation_parse(struct tt_str text, enum tt_field_validation *ret);

/* Decodes JSON into an object in ret_issues->arena. kind and apiVersion must match `kind` and are
 * filled in if absent. Checks types, normalizes quantities and times, and drops unknown fields.
 * Applies no defaults. With Strict, unknown or duplicate fields cause TT_EBADREQUEST, and
 * ret_issues->rejection lists them, up to the issue limit. With Warn, they remain in ret_issues for
 * Warning headers. With Ignore, they are not reported. */
int tt_object_decode(const struct tt_kind *kind, struct tt_str json,
                     enum tt_field_validation validation, struct tt_issues *ret_issues,
                     struct tt_object *ret_object, struct tt_err *err) TT_MUST_USE;
/* Formats the unknown and duplicate fields in `issues` as a "strict decoding error: ..." message in
 * the arena. Unlike the message in a tt_err, it is not truncated to the size of an error frame. */
struct tt_str tt_object_strict_message(const struct tt_issues *issues, struct tt_arena *arena);
/* Type-checks and normalizes an already parsed object in place, such as the result of a patch, and
 * fills in kind and apiVersion. Drops unknown fields and, except with TT_FIELDS_IGNORE, adds them
 * to ret_issues. Returns TT_EBADREQUEST for a wrong type, kind or apiVersion, and with
 * TT_FIELDS_STRICT if ret_issues is not empty. Applies no defaults. */
int tt_object_adopt(struct tt_object *object, enum tt_field_validation validation,
                    struct tt_issues *ret_issues, struct tt_err *err) TT_MUST_USE;
/* Copies an object whose kind has a storage alias, within its document, and converts the copy to
 * the stored kind. Returns the errors of tt_object_adopt. */
int tt_object_copy_as_stored(const struct tt_object *object, struct tt_object *ret_stored,
                             struct tt_err *err) TT_MUST_USE;
/* Parses stored JSON into a mutable object of `kind` in the arena, without validating or defaulting
 * it. Converts it to the API version of `kind` and to the current field names (renames.h). If
 * revision > 0, sets metadata.resourceVersion. Returns TT_EUNAVAILABLE for a custom resource that
 * its webhook has not converted to that version. */
int tt_object_stored(const struct tt_kind *kind, struct tt_arena *arena, struct tt_str json,
                     uint64_t revision, struct tt_object *ret_object,
                     struct tt_err *err) TT_MUST_USE;
/* Creates a mutable object of `kind` from the already parsed stored JSON `root`, with the same
 * conversions as tt_object_stored. The object borrows strings from `root`, which must outlive it.
 * `root` may already be in the version of a storage alias. If revision > 0, sets
 * metadata.resourceVersion. */
int tt_object_parsed(const struct tt_kind *kind, struct tt_arena *arena, yyjson_val *root,
                     uint64_t revision, struct tt_object *ret_object,
                     struct tt_err *err) TT_MUST_USE;
/* Creates the target of a status patch: a copy of `stored` that has only kind, apiVersion, metadata
 * and status, with `revision` as its resourceVersion. The copy shares the document of `stored`,
 * which must have been read with revision 0. */
int tt_object_without_spec(const struct tt_object *stored, uint64_t revision,
                           struct tt_object *ret_object, struct tt_err *err) TT_MUST_USE;
/* Type-checks and normalizes, in place, the root of `doc`: a request body that is not an object of
 * a kind (DeleteOptions, Scale). Drops unknown fields and reports them as tt_object_decode does.
 * Returns TT_EBADREQUEST for a wrong type. Applies no defaults and does not validate values. */
int tt_type_adopt(const struct tt_type *type, yyjson_mut_doc *doc,
                  enum tt_field_validation validation, struct tt_issues *ret_issues,
                  struct tt_err *err) TT_MUST_USE;

struct tt_object_create {
    struct tt_str ns;        /* from the URL; empty if cluster-scoped */
    uint64_t now_ms;         /* wall clock, for creationTimestamp */
    const char *uid;         /* fresh, 36 characters */
    const char *name_suffix; /* 5 random characters for generateName */
};
/* Prepares a new object: applies generateName, sets the namespace, uid, creationTimestamp and
 * generation 1 (if the kind has one), drops other server-set metadata, drops status if it is a
 * subresource, and applies defaults. Returns TT_EBADREQUEST if the namespace differs from the
 * request's or resourceVersion is set. */
int tt_object_prepare_create(struct tt_object *object, const struct tt_object_create *params,
                             struct tt_err *err) TT_MUST_USE;

enum tt_object_part {
    TT_PART_MAIN,
    TT_PART_STATUS,
    TT_PART_EPHEMERAL, /* a Pod's ephemeral containers */
    TT_PART_RESIZE,    /* the resources and resizePolicy of a Pod's containers */
};
/* Prepares `object` to replace the stored `old`, of the same kind, by copying from old what clients
 * may not change: uid, creationTimestamp, the deletion time and grace period, generation and
 * managedFields. Removes resourceVersion without comparing it. TT_PART_MAIN keeps the old status if
 * it is a subresource. TT_PART_STATUS takes only status and, for some kinds, annotations other than
 * tutti's from `object`; TT_PART_EPHEMERAL takes only spec.ephemeralContainers; TT_PART_RESIZE
 * takes only the containers' resources and resizePolicy (TT_EINVALID if their names differ).
 * Applies defaults, also to `old`, and increments the generation (if
 * the kind has one) when anything outside metadata and status changed, except for the tags of a
 * kind with has_tags. Returns TT_EBADREQUEST if the name or namespace is set and differs, and
 * TT_ECONFLICT if the uid is set and differs. */
int tt_object_prepare_update(struct tt_object *object, const struct tt_object *old,
                             enum tt_object_part part, struct tt_err *err) TT_MUST_USE;
/* Fills in the default values of the object's unset fields. The prepare functions already do this.
 * Returns TT_ETOOLARGE if the arena is full. */
int tt_object_default(struct tt_object *object, struct tt_err *err) TT_MUST_USE;

/* Validates the name, namespace, finalizer names and schema (including a CRD's rules) of a new
 * object, and adds each error to ret_causes. Returns TT_EINVALID if ret_causes is then not empty,
 * with Kubernetes' message: `Deployment.apps "x" is invalid: spec.selector: Required value`. */
int tt_object_validate(const struct tt_object *object, struct tt_issues *ret_causes,
                       struct tt_err *err) TT_MUST_USE;
/* Validates `object`, after tt_object_prepare_update, as an update of `part` of the stored object
 * `old`. For TT_PART_MAIN, also rejects changes to immutable fields, and new finalizers during
 * deletion. Skips the spec's field checks for TT_PART_STATUS, and for a Kubernetes object that is
 * being deleted with its spec unchanged. Adds each error to ret_causes, and returns TT_EINVALID,
 * with Kubernetes' message, if there are any. */
int tt_object_validate_update(const struct tt_object *object, const struct tt_object *old,
                              enum tt_object_part part, struct tt_issues *ret_causes,
                              struct tt_err *err) TT_MUST_USE;
/* Adds a cause to ret_causes for each immutable field that differs between the stored `old` and
 * `object`, and for each change that the kind's update rules forbid. Does not check names,
 * finalizers or the schema. */
void tt_object_check_immutable(const struct tt_object *object, const struct tt_object *old,
                               struct tt_issues *ret_causes);
/* Formats the message of a 422 response from its causes, in the arena. */
struct tt_str tt_object_invalid_message(const struct tt_kind *kind, struct tt_str name,
                                        const struct tt_issues *causes, struct tt_arena *arena);

/* Reports whether two objects are equal except for kind, apiVersion, metadata.resourceVersion and
 * managedFields, so that a write would be a no-op. */
bool tt_object_equal(const struct tt_object *a, const struct tt_object *b);

/* Returns metadata.name, borrowed from the object's document, or an empty string if it is
 * absent. */
struct tt_str tt_object_name(const struct tt_object *object);
/* Returns metadata.namespace, borrowed from the object's document, or an empty string if it is
 * absent. */
struct tt_str tt_object_namespace(const struct tt_object *object);
/* Returns metadata.uid, borrowed from the object's document, or an empty string if it is absent. */
struct tt_str tt_object_uid(const struct tt_object *object);
/* Reads metadata.resourceVersion, or 0 if it is absent. Returns TT_EBADREQUEST if it is not a
 * number. */
int tt_object_resource_version(const struct tt_object *object, uint64_t *ret_revision,
                               struct tt_err *err) TT_MUST_USE;

/* Appends the object's stored form to buf: compact JSON with kind, apiVersion and metadata first,
 * the other members in document order, and no metadata.resourceVersion. *ret_splice receives the
 * offset at which resourceVersion is inserted on reads, just after `"metadata":{`. Renamed fields
 * get their former names (renames.h). Returns TT_ETOOLARGE above tt_object_json_max, and
 * TT_EINVALID if tt_object_check_storable, which may modify the object, rejects it. The object's
 * metadata must not be empty. An object of a storage alias is first converted to its stored kind
 * and validated again, which can fail. */
int tt_object_encode(const struct tt_object *object, struct tt_buf *buf, uint32_t *ret_splice,
                     struct tt_err *err) TT_MUST_USE;
/* Appends the stored form of the non-empty object `stored` to buf, with `status` replacing its
 * status or added as the last member. Does not modify `stored`. The offset at which resourceVersion
 * is inserted is unchanged. The caller checks buf for overflow. */
void tt_object_write_status(struct tt_buf *buf, yyjson_val *stored, yyjson_mut_val *status);
enum { TT_SPLICE_SIZE = 48 };
/* Writes `"resourceVersion":"123",` for `revision` to `out`, without a NUL, and returns its length.
 * The text is for insertion at the start of a stored object's metadata, which is never empty. */
size_t tt_object_splice(uint64_t revision, char out[TT_SPLICE_SIZE]);
/* Reports whether an object that was stored at `revision` may lack defaults of its current CRD. */
static inline bool tt_object_may_lack_defaults(const struct tt_kind *kind, uint64_t revision)
{
    return revision < kind->defined_at && kind->type->has_defaults;
}
/* Returns the JSON to serve as `kind` for an object that was stored at `revision`, still without
 * resourceVersion. That is `stored` itself, or a copy in the arena if it needs another API version,
 * current field names, or the defaults of a newer CRD. *splice is the offset at which
 * resourceVersion is inserted: in `stored` on entry, in the result on return. Returns "" if the
 * arena is full or a conversion fails, or if a webhook has not converted the object to that
 * version. */
struct tt_str tt_object_text(const struct tt_kind *kind, struct tt_arena *arena,
                             struct tt_str stored, uint64_t revision, uint32_t *splice);
/* Reports whether the defaults that a custom resource lacks would make it too large to store. */
bool tt_object_defaults_overflow(const struct tt_object *object);
/* Appends the stored JSON of an object to buf, inserting `revision` as its resourceVersion at the
 * byte offset `splice`. */
void tt_object_write_spliced(struct tt_buf *buf, struct tt_str stored, uint32_t splice,
                             uint64_t revision);

enum tt_patch_type { TT_PATCH_JSON, TT_PATCH_MERGE_JSON, TT_PATCH_STRATEGIC, TT_PATCH_APPLY };
/* Maps the Content-Type of a PATCH request to a patch type. Returns TT_EMEDIATYPE for an unknown
 * type, and for a strategic merge patch of a kind without has_strategic. */
int tt_patch_type_parse(const struct tt_kind *kind, struct tt_str content_type,
                        enum tt_patch_type *ret_type, struct tt_err *err) TT_MUST_USE;
/* Applies the JSON, merge or strategic merge patch in the JSON text `patch` to `original` in place,
 * and type-checks the result as tt_object_adopt does. On failure, `original` may be partly patched.
 * Returns TT_EBADREQUEST for TT_PATCH_APPLY; use model/patch/server_side_apply.h instead. */
int tt_object_patch(struct tt_object *original, enum tt_patch_type type, struct tt_str patch,
                    enum tt_field_validation validation, struct tt_issues *ret_issues,
                    struct tt_err *err) TT_MUST_USE;
/* Sets the annotation `key` to a copy of `value`, or removes it if `value` is empty. Returns
 * TT_ETOOLARGE if the arena is full. */
int tt_object_annotate(struct tt_object *object, struct tt_str key, struct tt_str value,
                       struct tt_err *err) TT_MUST_USE;

#endif
