/* Evaluates kubectl-style JSONPath expressions and templates, using lib/json/path.h. A path is
 * {.a.b[0]['key.with.dots'].c}, with or without the braces. A template may also contain literal
 * text, {"\n"} and {range .items[*]}...{end}.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: TT_EBADREQUEST for a malformed path or template. */
#ifndef CTL_COMMON_JSONPATH_H
#define CTL_COMMON_JSONPATH_H

#include <yyjson.h>

#include "base/buf.h"

/* Evaluates the JSONPath `path` against `root` and appends the single selected value to `buf`;
 * strings are written without quotes. Sets *ret_exists to false if nothing matches. Returns
 * TT_EBADREQUEST if the path is empty or could match several values. If `root` is NULL, only
 * validates the path. */
int ctl_jsonpath(yyjson_val *root, struct tt_str path, struct tt_buf *buf, bool *ret_exists,
                 struct tt_err *err) TT_MUST_USE;
/* Renders the template `text` against `root` and appends the result to `buf`, as kubectl's -o
 * jsonpath does: multiple matches are separated by spaces, objects and lists are written as JSON,
 * and missing values produce no output. Returns TT_ETOOLARGE if `buf` overflows. If `root` is NULL,
 * validates the template, but still appends its literal text. */
int ctl_template(yyjson_val *root, struct tt_str text, struct tt_buf *buf,
                 struct tt_err *err) TT_MUST_USE;

#endif
