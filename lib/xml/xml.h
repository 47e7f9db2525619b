/* Reading XML answers into a tree (libexpat finds the tags).
 *
 * Only elements and their text: attributes and comments are left out, and a document type, which
 * could define entities, is refused.
 * Ownership: the tree lies in the arena. Thread: any. Errors: TT_EPROTO for what is no XML,
 * TT_ETOOLARGE when the arena is full or elements lie too deep. */
#ifndef LIB_XML_XML_H
#define LIB_XML_XML_H

#include "base/buf.h"
#include "base/mem.h"

enum { XML_DEPTH_MAX = 32 };

struct xml_node {
    struct tt_str name;     /* of the element */
    struct tt_str text;     /* in it, without white space at its ends; empty beside elements */
    struct xml_node *first; /* the first element in it; NULL: none */
    struct xml_node *next;  /* the next one beside it; NULL: it is the last */
};
int xml_read(struct tt_arena *arena, struct tt_str text, const struct xml_node **ret_root,
             struct tt_err *err) TT_MUST_USE;

/* The first element at "a.b" below node, NULL when there is none. NULL in, NULL out. */
const struct xml_node *xml_get(const struct xml_node *node, const char *dotted);
struct tt_str xml_text(const struct xml_node *node, const char *dotted); /* "" when there is none */
/* The first element in the one at "a.b": what a list begins with. */
const struct xml_node *xml_first(const struct xml_node *node, const char *dotted);

/* Appends text as the text of an element. */
void xml_escape(struct tt_buf *buf, struct tt_str text);

#endif
