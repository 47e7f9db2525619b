/* Label selectors and field selectors, parsed once and matched many times.
 * Labels: =, ==, !=, in (...), notin (...), key and !key, joined by commas. Fields: path=value,
 * path==value and path!=value, with backslash escapes; the paths that a kind allows are checked
 * separately. An empty string matches everything.
 *
 * Ownership: a selector lives in the arena that it was parsed into.
 * Thread: any, once built.
 * Errors: TT_EBADREQUEST with a message for the client. */
#ifndef MODEL_OBJECT_SELECTOR_H
#define MODEL_OBJECT_SELECTOR_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

enum { TT_SELECTOR_SIZE_MAX = 16 << 10, TT_SELECTOR_TERMS_MAX = 256 };

struct tt_label_selector;
struct tt_field_selector;

/* Parses a label selector string, such as "app=web,tier in (a,b)", into the arena; `text` is
 * copied. A blank string matches everything. Returns TT_EBADREQUEST if it is malformed or exceeds
 * the limits above. */
int tt_label_selector_parse(struct tt_arena *arena, struct tt_str text,
                            const struct tt_label_selector **ret_selector,
                            struct tt_err *err) TT_MUST_USE;
/* Builds a selector in the arena from a LabelSelector object ({matchLabels, matchExpressions}), and
 * borrows its strings. A NULL or null value matches nothing, and {} matches everything. Returns
 * TT_EBADREQUEST for an invalid key, value or operator, or more than TT_SELECTOR_TERMS_MAX terms or
 * values. */
int tt_label_selector_from(struct tt_arena *arena, yyjson_mut_val *value,
                           const struct tt_label_selector **ret_selector,
                           struct tt_err *err) TT_MUST_USE;
/* Builds a selector in the arena from an immutable LabelSelector object, and borrows its strings. A
 * NULL or null value matches nothing, and {} matches everything. Returns TT_EBADREQUEST for an
 * invalid key, value or operator, or more than TT_SELECTOR_TERMS_MAX terms or values. */
int tt_label_selector_ifrom(struct tt_arena *arena, yyjson_val *value,
                            const struct tt_label_selector **ret_selector,
                            struct tt_err *err) TT_MUST_USE;
/* Parses a set of labels, such as "pool=shop,disk=ssd", into a new object of `doc`. Such a text is
 * also a label selector, and needs no escaping in JSON. Returns NULL if it is empty or malformed,
 * repeats a key, or exceeds the limits above or the memory of `doc`. */
yyjson_mut_val *tt_label_set_parse(yyjson_mut_doc *doc, struct tt_str text);
/* Reports whether the selector is empty and therefore matches everything. */
bool tt_label_selector_empty(const struct tt_label_selector *selector);
/* Reports whether `labels` (an object's metadata.labels, or NULL for none) match the selector. */
bool tt_label_selector_match(const struct tt_label_selector *selector, yyjson_mut_val *labels);
/* Reports whether the immutable `labels` (metadata.labels, or NULL for none) match the selector. */
bool tt_label_selector_imatch(const struct tt_label_selector *selector, yyjson_val *labels);

/* Parses a field selector string, such as "spec.nodeName=n1", into the arena; `text` is copied.
 * Accepts any path: call tt_field_selector_check to check the paths against a kind. Returns
 * TT_EBADREQUEST if it is malformed or exceeds the limits above. */
int tt_field_selector_parse(struct tt_arena *arena, struct tt_str text,
                            const struct tt_field_selector **ret_selector,
                            struct tt_err *err) TT_MUST_USE;
/* Returns `value` escaped for use in a field selector. The caller frees the result. */
char *tt_field_selector_escape(struct tt_str value) TT_MUST_USE;
/* Returns TT_EBADREQUEST if the selector uses a path that the kind does not support. */
int tt_field_selector_check(const struct tt_field_selector *selector, const struct tt_kind *kind,
                            struct tt_err *err) TT_MUST_USE;
/* Creates a copy of selector with the additional term path=value. path must be static, and value
 * must live as long as the arena. Returns TT_ETOOLARGE if the arena is full. */
int tt_field_selector_require(struct tt_arena *arena, const struct tt_field_selector *selector,
                              const char *path, struct tt_str value,
                              const struct tt_field_selector **ret_selector) TT_MUST_USE;
/* Creates a copy of `selector` whose field paths are translated from an alias API version, such as
 * events.k8s.io/v1, to the kind as which those objects are stored. The copy is in the arena and
 * borrows the values of `selector`. */
int tt_field_selector_stored(struct tt_arena *arena, const struct tt_field_selector *selector,
                             const struct tt_storage_alias *alias,
                             const struct tt_field_selector **ret_selector,
                             struct tt_err *err) TT_MUST_USE;
bool tt_field_selector_empty(const struct tt_field_selector *selector);
/* Reports whether the object `root` matches the field selector. A missing field equals both "" and
 * "false". A path that names a JSON object is compared by its `component` member, and a missing
 * `source` by reportingComponent, as Events require. */
bool tt_field_selector_match(const struct tt_field_selector *selector, yyjson_val *root);
/* Reports whether the selector has exactly one term for `path` and that term is an equality; other
 * paths may have terms too. If so, sets *ret_value to its value, borrowed from the selector. This
 * turns lists and watches by metadata.name into a lookup. */
bool tt_field_selector_exact(const struct tt_field_selector *selector, const char *path,
                             struct tt_str *ret_value);
/* Reports whether the selector, which may be NULL, requires another metadata.name than that of the
 * object with the store key `key`. Lists and watches must not read such an object, because a client
 * that selects one name may lack the permission to learn of others, even from an error. */
bool tt_field_selector_excludes_key(const struct tt_field_selector *selector, struct tt_str key);
/* Reports whether the selector has exactly one term and that term is an equality on `path`. If so,
 * sets *ret_value to its value, borrowed from the selector. */
bool tt_field_selector_only(const struct tt_field_selector *selector, const char *path,
                            struct tt_str *ret_value);

#endif
