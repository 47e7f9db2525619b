/* A YAML stream as JSON documents that know their lines.
 *
 * It is outside input: depth and values are bounded, aliases count as what they stand for, and what
 * YAML readers understand differently (yes/no/on/off, merge keys, own tags) is refused with a line
 * and a way out. Ownership: documents live in the arena; a stream is freed by its owner. Thread:
 * one. Errors: TT_EBADREQUEST and TT_ETOOLARGE, beginning with the line: "7: what". Source of the
 * number forms: YAML 1.2.2, 10.3, and the octal form of YAML 1.1 (0644). */
#ifndef LIB_YAML_YAML_H
#define LIB_YAML_YAML_H

#include "lib/json/json.h"

enum { TT_YAML_VALUES_MAX = 200000 /* of one document, aliases resolved */ };

struct tt_yaml_mark {
    const yyjson_mut_val *val; /* a value of the document */
    unsigned line;             /* of its key, or of the item */
};
struct tt_yaml_document {
    unsigned line;              /* where it begins; from 1 */
    yyjson_mut_doc *doc;        /* in the arena */
    yyjson_mut_val *root;       /* NULL at the end of the stream; null for an empty document */
    struct tt_yaml_mark *marks; /* of the whole document, in its order */
    size_t mark_count;          /* of marks */
};
struct tt_yaml;
/* text is borrowed until free. */
struct tt_yaml *tt_yaml_new(struct tt_arena *arena, struct tt_str text);
void tt_yaml_free(struct tt_yaml *yaml);
TT_DEFINE_AUTO(tt_yaml)
int tt_yaml_next(struct tt_yaml *yaml, struct tt_yaml_document *ret,
                 struct tt_err *err) TT_MUST_USE;

#endif
