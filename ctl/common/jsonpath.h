/* Paths and templates as kubectl writes them, over the JSONPath of lib/json/path.h:
 * {.a.b[0]['key.with.dots'].c} with or without the braces; in templates also text around the
 * braces, {"\n"} and {range .items[*]}…{end}.
 *
 * Ownership: borrows. Thread: any. Errors: TT_EBADREQUEST for a path or template that is none. */
#ifndef CTL_COMMON_JSONPATH_H
#define CTL_COMMON_JSONPATH_H

#include <yyjson.h>

#include "base/buf.h"

/* Appends the one value that path leads to, a string without its quotes; *ret_is_there is false
 * when it leads nowhere. Without a root (NULL) it only looks for mistakes. */
int ctl_jsonpath(yyjson_val *root, struct tt_str path, struct tt_buf *buf, bool *ret_is_there,
                 struct tt_err *err) TT_MUST_USE;
/* Appends the template filled from root, as kubectl's -o jsonpath does: several values of one path
 * with a space between them, objects and lists as JSON, nothing for what is not there. Without a
 * root (NULL) it only looks for mistakes. */
int ctl_template(yyjson_val *root, struct tt_str text, struct tt_buf *buf,
                 struct tt_err *err) TT_MUST_USE;

#endif
