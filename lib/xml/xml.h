/* Parses XML responses into a tree, using libexpat. Keeps elements, their attributes and their
 * text; comments are dropped. A DOCTYPE is rejected because it could define entities.
 *
 * Ownership: the tree is allocated in the arena.
 * Thread: any.
 * Errors: TT_EPROTO for malformed XML; TT_ETOOLARGE if the arena is full, the nesting is too deep
 * or there is a DOCTYPE. */
#ifndef LIB_XML_XML_H
#define LIB_XML_XML_H

#include "base/buf.h"
#include "base/mem.h"

enum { XML_DEPTH_MAX = 32 };

struct xml_node {
    struct tt_str name;
    struct tt_str text;          /* trimmed; empty if the element has children */
    struct tt_str content;       /* the text before trimming */
    struct xml_node *attributes; /* linked through `next`; NULL: none */
    struct xml_node *first;      /* first child; NULL: none */
    struct xml_node *next;       /* next sibling; NULL: none */
};
int xml_read(struct tt_arena *arena, struct tt_str text, const struct xml_node **ret_root,
             struct tt_err *err) TT_MUST_USE;

/* Returns the element at the path `dotted` ("a.b") below `node`, following only the first child
 * with each name. The path "" yields `node`. Returns NULL if there is none or `node` is NULL. */
const struct xml_node *xml_get(const struct xml_node *node, const char *dotted);
/* Returns the trimmed text of the element at the path `dotted` ("a.b") below `node`, or "" if the
 * element is missing or has child elements. */
struct tt_str xml_text(const struct xml_node *node, const char *dotted);
/* Returns the first child of the element at the path `dotted`, or NULL. Use it to iterate a
 * list. */
const struct xml_node *xml_first(const struct xml_node *node, const char *dotted);

/* Appends `text` with &, < and > escaped, for use as element content. Quotes are not escaped. */
void xml_escape(struct tt_buf *buf, struct tt_str text);

#endif
