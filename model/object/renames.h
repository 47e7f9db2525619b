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

/* Converts a whole object; NULL is allowed. If a mutable object has a field under both names, the
 * former one wins unless it is null: only the client can have set it. */
void tt_renames_convert(yyjson_mut_val *object, enum tt_spelling to);
void tt_renames_convert_parsed(yyjson_val *object, enum tt_spelling to);
/* Converts a value that has the layout of the spec of the given kind; NULL is allowed. */
void tt_renames_convert_spec(const char *api_version, const char *kind, yyjson_mut_val *spec,
                             enum tt_spelling to);
/* Converts an object of `kind`, which may lack apiVersion and kind, to the current spelling. */
void tt_renames_convert_as(const struct tt_kind *kind, yyjson_mut_val *object);
/* Converts a merge patch for an object of `kind` to the current spelling. */
void tt_renames_convert_patch(const struct tt_kind *kind, struct tt_arena *arena,
                              yyjson_mut_val *patch);

/* Parses a stored object like tt_json_read and converts it to the current spelling. */
int tt_renames_read(struct tt_arena *arena, struct tt_str stored, yyjson_doc **ret_doc,
                    struct tt_err *err) TT_MUST_USE;
/* Converts the encoded object that fills `buf` from offset `start` to the stored spelling. Marks
 * the buffer as failed if the object cannot be converted. */
void tt_renames_store(struct tt_buf *buf, size_t start);
/* Returns a stored object as the API serves it: `stored` itself, or a copy in the arena with the
 * same splice offset. Returns an empty string if the arena is full. */
struct tt_str tt_renames_serve(struct tt_arena *arena, struct tt_str stored);

/* Reports whether objects of the kind can contain a renamed name. */
bool tt_renames_affect(const struct tt_kind *kind);
/* Returns the current name of the field `name` below `parent`, a dotted path of current names with
 * "*" for each list index. */
struct tt_str tt_renames_field(const struct tt_kind *kind, struct tt_str parent,
                               struct tt_str name);
/* Adds a deprecation warning for each former spelling in the JSON body of a request. */
void tt_renames_warn(const struct tt_kind *kind, struct tt_str body, struct tt_issues *warnings);

#endif
