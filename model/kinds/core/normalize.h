/* Older and shorter ways to say something, turned into the one that is stored: a Secret's
 * stringData into data, a pod's serviceAccount into serviceAccountName. Whoever compares two
 * versions of an object (apply, diff) folds both first, or what is left out of one of them seems to
 * stay.
 *
 * Ownership: changes the given tree; new values lie in doc's arena. Thread: that of the arena.
 * Errors: false when the arena is full. */
#ifndef MODEL_KINDS_CORE_NORMALIZE_H
#define MODEL_KINDS_CORE_NORMALIZE_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

/* root: an object of this kind, complete or not, also one that no server has checked: what is not
 * as it should be is left alone, for the server to refuse. NULL is fine. */
bool tt_object_fold(const struct tt_kind *kind, yyjson_mut_doc *doc, yyjson_mut_val *root);

/* The parts of it, for behaviour.c; a Secret's also for its defaulter. */
bool kinds_fold_secret(yyjson_mut_doc *doc, yyjson_mut_val *secret);
bool kinds_fold_pod(yyjson_mut_doc *doc, yyjson_mut_val *pod);

#endif
