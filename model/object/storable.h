/* Ensures that every client can decode an object before it is stored. A Go client decodes a list as
 * a whole, so one object that it cannot decode hides all the others. tt_object_encode runs the
 * check for every writer; the JSON writer itself guarantees valid UTF-8.
 *
 * Ownership: changes the tree in place; new strings are in the object's arena.
 * Thread: the arena's.
 * Errors: TT_EINVALID, with the path of the value. */
#ifndef MODEL_OBJECT_STORABLE_H
#define MODEL_OBJECT_STORABLE_H

#include "model/object/object.h"

/* Limits on the number of JSON values and keys, so that a request has the memory to patch any
 * object and thereby remove its finalizers. Clients are held to the first. The second applies to
 * every writer of a custom resource, such as a Stack that repeats a parameter. */
enum { TT_OBJECT_VALUES_MAX = 200000, TT_CUSTOM_VALUES_MAX = 300000 };

/* Bytes of the maximum size that only an object that is being deleted may use. They fit the
 * deletion's metadata and a condition, so that no status can make an object undeletable. */
enum { TT_DELETION_RESERVE_SIZE = 1 << 10 };

/* Checks the nesting depth (TT_JSON_STORED_DEPTH_MAX), that each number fits in a float64, and that
 * each known field has the type of its schema, unless that is a CRD's. Rewrites values that have an
 * equivalent which Go accepts, such as 3.0 in any integer field. An object that is being deleted is
 * repaired instead of rejected, to the same depth, so that this check never blocks a deletion. */
int tt_object_check_storable(const struct tt_object *object, struct tt_err *err) TT_MUST_USE;
/* Replaces with null, which decodes as unset, each value that has the wrong type, does not fit in a
 * float64, or is nested beyond the parser's limit (TT_JSON_DEPTH_MAX). Also rewrites values to the
 * form that Go accepts, such as 3.0 in an integer field. Returns whether it changed anything. */
bool tt_object_repair(const struct tt_object *object);
/* Completes a sentence about a value that tt_value_is_storable rejects. */
#define TT_NOT_STORABLE "is nested too deeply or has a number beyond the range of a 64-bit float"
/* Reports whether every number in `val` fits in a float64 and its nesting stays within
 * TT_JSON_STORED_DEPTH_MAX when it is stored inside `depth` containers, such as 2 for
 * status.output. Checks no types. Returns true for NULL. */
bool tt_value_is_storable(yyjson_mut_val *val, unsigned depth);

#endif
