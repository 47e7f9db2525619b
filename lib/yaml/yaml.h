/* Converts a YAML stream to JSON documents with line numbers.
 * The input is untrusted, so depth, text and the number of values are limited, with aliases counted
 * as expanded. Constructs that YAML parsers interpret differently (yes/no/on/off, merge keys,
 * custom tags) are rejected with a line number and a remedy.
 *
 * Ownership: documents are allocated in the arena; the owner frees the stream.
 * Thread: one.
 * Errors: TT_EBADREQUEST and TT_ETOOLARGE; messages start with the line number ("7: ...").
 * Source of the number forms: YAML 1.2.2, 10.3, and the octal form of YAML 1.1 (0644). */
#ifndef LIB_YAML_YAML_H
#define LIB_YAML_YAML_H

#include "lib/json/json.h"

enum { TT_YAML_VALUES_MAX = 200000 /* per document, with aliases expanded */ };

struct tt_yaml_mark {
    const yyjson_mut_val *val; /* a value of the document */
    unsigned line;             /* line of its key, or of the sequence item */
};
struct tt_yaml_document {
    unsigned line;              /* first line, 1-based */
    yyjson_mut_doc *doc;        /* in the arena */
    yyjson_mut_val *root;       /* NULL at the end of the stream; null for an empty document */
    struct tt_yaml_mark *marks; /* all values but the root; a container follows its contents */
    size_t mark_count;
};
struct tt_yaml;
/* Creates a reader for the YAML documents in `text`, which is borrowed until tt_yaml_free. */
struct tt_yaml *tt_yaml_new(struct tt_arena *arena, struct tt_str text);
/* Makes the reader resolve the constructs on which parsers disagree as kube-apiserver does, instead
 * of rejecting them: the booleans and numbers of YAML 1.1, merge keys and the standard tags. With
 * `keeps_duplicates`, a duplicate key becomes a duplicate member for the caller to handle. */
void tt_yaml_use_kubernetes_dialect(struct tt_yaml *yaml, bool keeps_duplicates);
/* Reads y, n, yes, no, on and off as strings, as YAML 1.2 does, instead of rejecting them or, in
 * the Kubernetes dialect, reading them as booleans. */
void tt_yaml_read_words_as_text(struct tt_yaml *yaml);
/* Reads a number or boolean as a string unless JSON spells it the same way, so that the caller can
 * recover the text of 0644, 1_000 or True. */
void tt_yaml_keep_spelling(struct tt_yaml *yaml);
void tt_yaml_free(struct tt_yaml *yaml);
TT_DEFINE_AUTO(tt_yaml)
/* Converts the next document into *ret. At the end of the stream, returns TT_OK with a NULL
 * root. */
int tt_yaml_next(struct tt_yaml *yaml, struct tt_yaml_document *ret,
                 struct tt_err *err) TT_MUST_USE;

#endif
