/* Converts objects between the current and the former spelling of renamed fields, enum values,
 * condition reasons and annotations. renames_table.c lists every rename.
 *
 *   request, either spelling ─▶ current ─▶ controllers, responses
 *                               │     ▲
 *                        encode ▼     │ read
 *                               stored (the former spelling)
 *
 * The store keeps the former spelling, like a Kubernetes storage version, so the previous release
 * can still read the data and stored hashes stay valid. A conversion covers embedded manifests and
 * metadata.managedFields, is idempotent, and preserves the order of members. An object is
 * recognised by its apiVersion and kind; objects of other kinds are left unchanged.
 *
 * Ownership: trees are changed in place and then point to static strings.
 * Thread: any; the caller must own the tree.
 * Errors: converting a tree cannot fail; other functions document their errors. */
#ifndef MODEL_OBJECT_RENAMES_H
#define MODEL_OBJECT_RENAMES_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

enum tt_spelling { TT_SPELLING_CURRENT, TT_SPELLING_STORED };

/* Converts the renamed fields and values of an object, in place, to their current or stored
 * (former) spelling. `object` may be NULL. If a field is present under both names, the former one
 * wins unless it is null: only the client can have set it. */
void tt_renames_convert(yyjson_mut_val *object, enum tt_spelling to);
/* Converts the renamed fields and values of a yyjson_val object, in place, to their current or
 * stored (former) spelling. `object` may be NULL. Unlike tt_renames_convert, keeps both if a field
 * is present under both names. */
void tt_renames_convert_parsed(yyjson_val *object, enum tt_spelling to);
/* Converts the renamed fields and values in `spec`, which has the layout of the spec of the given
 * kind, to their current or stored (former) spelling in place. `spec` may be NULL. The kind must be
 * listed in renames_table.c. */
void tt_renames_convert_spec(const char *api_version, const char *kind, yyjson_mut_val *spec,
                             enum tt_spelling to);
/* Replaces former field names and values with the current ones in an object of `kind`, which may
 * lack apiVersion and kind. */
void tt_renames_convert_as(const struct tt_kind *kind, yyjson_mut_val *object);
/* Replaces former field names and values with the current ones in a merge patch for an object of
 * `kind`. Also drops a null for a renamed field that the patch's last-applied-configuration
 * annotation still sets, so that client-side apply does not delete the field. */
void tt_renames_convert_patch(const struct tt_kind *kind, struct tt_arena *arena,
                              yyjson_mut_val *patch);

/* Parses a stored object into the arena with tt_json_read_stored, whose errors it returns, and
 * replaces former field names and values with the current ones. */
int tt_renames_read(struct tt_arena *arena, struct tt_str stored, yyjson_doc **ret_doc,
                    struct tt_err *err) TT_MUST_USE;
/* Rewrites the JSON object that fills `buf` from offset `start` to use the former names of renamed
 * fields and values, which the store keeps. The object must begin with kind and then apiVersion, as
 * tt_object_encode writes it; otherwise it is unchanged. Marks the buffer as failed on error. */
void tt_renames_store(struct tt_buf *buf, size_t start);
/* Returns a stored object's JSON with the current names of renamed fields and values, as the API
 * serves it. That is `stored` itself if nothing changes or it is a Delivery, and otherwise a copy
 * in the arena. Does not insert resourceVersion; its offset stays valid. Returns "" if the JSON
 * cannot be parsed or the arena is full. */
struct tt_str tt_renames_serve(struct tt_arena *arena, struct tt_str stored);

/* Reports whether objects of the kind can contain a field or value that has been renamed. */
bool tt_renames_affect(const struct tt_kind *kind);
/* Returns the spelling `to` of the field `name` below `parent`, or `name` itself if it was not
 * renamed or `kind` is CustomResourceDefinition. `parent` is a dotted path of current names with
 * "*" for each list index. */
struct tt_str tt_renames_field(const struct tt_kind *kind, struct tt_str parent, struct tt_str name,
                               enum tt_spelling to);
/* Adds one deprecation warning for each distinct former name of a renamed field or value in the
 * JSON body of a request. Adds none for a Delivery or a body that cannot be parsed. */
void tt_renames_warn(const struct tt_kind *kind, struct tt_str body, struct tt_issues *warnings);

#endif
