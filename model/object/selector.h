/* Label selectors and field selectors: parse once, match many.
 *
 * Labels: =, ==, !=, in (…), notin (…), key, !key, joined by commas. Fields: path=value,
 * path==value, path!=value with backslash escapes; which paths a kind allows is checked apart.
 * Ownership: a selector lives in the arena it was parsed into; an empty text gives a selector that
 * matches everything. Thread: any once built. Errors: TT_EBADREQUEST, worded for the client. */
#ifndef MODEL_OBJECT_SELECTOR_H
#define MODEL_OBJECT_SELECTOR_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

enum { TT_SELECTOR_SIZE_MAX = 16 << 10, TT_SELECTOR_TERMS_MAX = 256 };

struct tt_label_selector;
struct tt_field_selector;

int tt_label_selector_parse(struct tt_arena *arena, struct tt_str text,
                            const struct tt_label_selector **ret_selector,
                            struct tt_err *err) TT_MUST_USE;
/* From a LabelSelector value ({matchLabels, matchExpressions}). NULL or null matches nothing. */
int tt_label_selector_from(struct tt_arena *arena, yyjson_mut_val *value,
                           const struct tt_label_selector **ret_selector,
                           struct tt_err *err) TT_MUST_USE;
int tt_label_selector_ifrom(struct tt_arena *arena, yyjson_val *value,
                            const struct tt_label_selector **ret_selector,
                            struct tt_err *err) TT_MUST_USE;
bool tt_label_selector_empty(const struct tt_label_selector *selector); /* matches everything */
/* labels: the object's metadata.labels, NULL when it has none. */
bool tt_label_selector_match(const struct tt_label_selector *selector, yyjson_mut_val *labels);
bool tt_label_selector_imatch(const struct tt_label_selector *selector, yyjson_val *labels);

int tt_field_selector_parse(struct tt_arena *arena, struct tt_str text,
                            const struct tt_field_selector **ret_selector,
                            struct tt_err *err) TT_MUST_USE;
/* TT_EBADREQUEST: a path that the kind does not list. */
int tt_field_selector_check(const struct tt_field_selector *selector, const struct tt_kind *kind,
                            struct tt_err *err) TT_MUST_USE;
/* All of selector, and path=value. path is static; value lives as long as the arena.
 * TT_ETOOLARGE: no memory. */
int tt_field_selector_demand(struct tt_arena *arena, const struct tt_field_selector *selector,
                             const char *path, struct tt_str value,
                             const struct tt_field_selector **ret_selector) TT_MUST_USE;
/* Of a dialect: the same selector, with paths as they are in stored objects. */
int tt_field_selector_stored(struct tt_arena *arena, const struct tt_field_selector *selector,
                             const struct tt_home *home,
                             const struct tt_field_selector **ret_selector,
                             struct tt_err *err) TT_MUST_USE;
bool tt_field_selector_empty(const struct tt_field_selector *selector);
/* A missing field counts as "". */
bool tt_field_selector_match(const struct tt_field_selector *selector, yyjson_val *root);
/* True when the selector demands path=value exactly once: *ret_value borrows from the arena (lists
 * by metadata.name and watches of one object become a lookup). */
bool tt_field_selector_exact(const struct tt_field_selector *selector, const char *path,
                             struct tt_str *ret_value);
/* The same, and it demands nothing else. */
bool tt_field_selector_only(const struct tt_field_selector *selector, const char *path,
                            struct tt_str *ret_value);

#endif
