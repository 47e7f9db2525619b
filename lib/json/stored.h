/* Parses stored JSON, which an earlier release may have written with defects that tt_json_read
 * rejects: invalid UTF-8, NUL characters, non-finite numbers or excessive nesting.
 *
 * Ownership: documents live in the arena.
 * Thread: the arena's.
 * Errors: those of tt_json_read. */
#ifndef LIB_JSON_STORED_H
#define LIB_JSON_STORED_H

#include "lib/json/json.h"

/* The nesting limit of a stored object. The remaining levels are for the envelopes that carry it;
 * the deepest is a table row in a watch event. */
enum { TT_JSON_STORED_DEPTH_MAX = TT_JSON_DEPTH_MAX - 4 };

/* Parses `text` like tt_json_read. If that fails, parses a repaired copy, in which invalid
 * characters are U+FFFD, non-finite numbers are 0, and containers nested deeper than
 * TT_JSON_STORED_DEPTH_MAX are null. Never use it for external input. */
int tt_json_read_stored(struct tt_arena *arena, struct tt_str text, yyjson_doc **ret_doc,
                        struct tt_err *err) TT_MUST_USE;

#endif
