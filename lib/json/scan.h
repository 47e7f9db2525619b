/* Validates and traverses untrusted JSON text without allocating memory, for large documents of
 * which only a few members are needed. A parsed tree can take eight times the size of its text.
 *
 * Ownership: results borrow from the text.
 * Thread: any.
 * Errors: TT_EBADREQUEST. */
#ifndef LIB_JSON_SCAN_H
#define LIB_JSON_SCAN_H

#include "lib/json/json.h"

/* Checks that `text`, of any size, has the syntax and depth that tt_json_read accepts. */
int tt_json_scan_validate(struct tt_str text, struct tt_err *err) TT_MUST_USE;

/* An iterator over an array or object. */
struct tt_json_scan {
    struct tt_str rest;
    bool is_object;
    struct tt_str key;   /* of the current member, without quotes and not unescaped */
    struct tt_str value; /* JSON text of the current item or member */
};
/* Returns an iterator over the validated JSON `text`. The iterator is empty unless the value starts
 * with `bracket`, which is '[' or '{'. */
struct tt_json_scan tt_json_scan_of(struct tt_str text, char bracket);
/* Advances to the next item or member, or returns false at the end. */
bool tt_json_scan_next(struct tt_json_scan *scan);

#endif
