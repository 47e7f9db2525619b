/* JSON Merge Patch (RFC 7386) and JSON Patch (RFC 6902), with resource limits. Both modify
 * `target`, a value of `doc`, or return a new root in the same document. An error may leave the
 * target partly modified, so callers patch a copy.
 *
 * Ownership: values live in the document's arena.
 * Thread: one.
 * Errors: TT_EBADREQUEST for a malformed patch; TT_EINVALID for a patch that does not apply, such
 * as a missing path or a failed test (422 in Kubernetes); TT_ETOOLARGE for an exceeded limit. The
 * first two name the operation's index. */
#ifndef LIB_JSON_PATCH_H
#define LIB_JSON_PATCH_H

#include "lib/json/json.h"

/* The end of the message for a `test` operation whose value differs. */
#define TT_JSON_PATCH_TEST_FAILED "the test failed"

enum {
    TT_JSON_PATCH_OPS_MAX = 10000,
    TT_JSON_PATCH_VALUES_MAX = 200000, /* values in the result; bounds copy amplification */
};

/* Applies a JSON Merge Patch (RFC 7386) to `target` in place, copying values from `patch` into
 * `doc`. *ret_root receives the result: `target` itself if both `target` and `patch` are objects,
 * and a new value otherwise. */
int tt_json_merge_patch(yyjson_mut_doc *doc, yyjson_mut_val *target, yyjson_mut_val *patch,
                        yyjson_mut_val **ret_root, struct tt_err *err) TT_MUST_USE;
/* Applies the operations of a JSON Patch (RFC 6902) to `target` in place, copying values from
 * `patch` into `doc`. *ret_root receives `target`, unless an operation replaced or removed the
 * root. Operations before a failing one are not rolled back. */
int tt_json_patch(yyjson_mut_doc *doc, yyjson_mut_val *target, yyjson_mut_val *patch,
                  yyjson_mut_val **ret_root, struct tt_err *err) TT_MUST_USE;

#endif
