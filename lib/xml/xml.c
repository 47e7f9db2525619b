#include "lib/xml/xml.h"

#include <expat.h>

struct reader {
    struct tt_arena *arena; /* holds the tree */
    XML_Parser parser;
    struct xml_node *root;                /* NULL before the first tag */
    struct xml_node *open[XML_DEPTH_MAX]; /* open elements, root first */
    struct xml_node *last[XML_DEPTH_MAX]; /* last child of each open element */
    size_t depth;                         /* number of open elements */
    struct tt_buf text;                   /* since the last tag */
    const char *rejection;                /* why parsing was aborted; static; NULL: no error */
};

static void reject(struct reader *in, const char *reason)
{
    in->rejection = reason;
    (void)XML_StopParser(in->parser, XML_FALSE); /* fails only if already stopped */
}

static struct tt_str copy(struct reader *in, struct tt_str text)
{
    const char *to = tt_arena_strndup(in->arena, text.ptr != NULL ? text.ptr : "", text.len);
    if (to == NULL) {
        reject(in, "the document exceeds the size limit");
    }
    return tt_str(to, to != NULL ? text.len : 0);
}

static void read_attributes(struct reader *in, struct xml_node *node, const char **attributes)
{
    for (; attributes[0] != NULL; attributes += 2) {
        struct xml_node *one = tt_arena_alloc(in->arena, sizeof *one);
        if (one == NULL) {
            reject(in, "the document exceeds the size limit");
            return;
        }
        struct tt_str value = copy(in, tt_str_c(attributes[1]));
        *one = (struct xml_node){.name = copy(in, tt_str_c(attributes[0])),
                                 .text = value,
                                 .content = value,
                                 .next = node->attributes};
        node->attributes = one;
    }
}

static void on_begin(void *ctx, const char *name, const char **attributes)
{
    struct reader *in = ctx;
    struct xml_node *node = tt_arena_alloc(in->arena, sizeof *node);
    if (in->depth == XML_DEPTH_MAX || node == NULL) {
        reject(in, "the document exceeds the size or depth limit");
        return;
    }
    *node = (struct xml_node){.name = copy(in, tt_str_c(name))};
    read_attributes(in, node, attributes);
    if (in->depth == 0) {
        in->root = node;
    } else if (in->last[in->depth - 1] != NULL) {
        in->last[in->depth - 1]->next = node;
    } else {
        in->open[in->depth - 1]->first = node;
    }
    if (in->depth > 0) {
        in->last[in->depth - 1] = node;
    }
    in->last[in->depth] = NULL;
    in->open[in->depth++] = node;
    tt_buf_reset(&in->text);
}

static void on_end(void *ctx, const char *name)
{
    struct reader *in = ctx;
    (void)name;
    if (in->rejection != NULL) {
        return; /* Expat ends an empty element even if its start stopped the parser */
    }
    struct xml_node *node = in->open[--in->depth];
    if (node->first == NULL) {
        node->content = copy(in, tt_buf_view(&in->text));
        node->text = tt_str_trim(node->content);
    }
    tt_buf_reset(&in->text);
}

static void on_text(void *ctx, const char *text, int size)
{
    tt_buf_append(&((struct reader *)ctx)->text, text, (size_t)size);
}

static void on_doctype(void *ctx, const char *name, const char *system, const char *public, int has)
{
    (void)name;
    (void)system;
    (void)public;
    (void)has;
    reject(ctx, "a DOCTYPE is not allowed");
}

int xml_read(struct tt_arena *arena, struct tt_str text, const struct xml_node **ret_root,
             struct tt_err *err)
{
    struct reader in = {.arena = arena, .parser = XML_ParserCreate(NULL)};
    if (in.parser == NULL || text.len > INT32_MAX) {
        XML_ParserFree(in.parser);
        return TT_FAIL(err, TT_ETOOLARGE, "the XML document exceeds the size limit");
    }
    tt_buf_init(&in.text, text.len);
    XML_SetUserData(in.parser, &in);
    XML_SetElementHandler(in.parser, on_begin, on_end);
    XML_SetCharacterDataHandler(in.parser, on_text);
    XML_SetStartDoctypeDeclHandler(in.parser, on_doctype);
    enum XML_Status status = XML_Parse(in.parser, text.ptr, (int)text.len, 1);
    int r = TT_OK;
    if (in.rejection != NULL) {
        r = TT_FAIL(err, TT_ETOOLARGE, "XML: %s", in.rejection);
    } else if (status != XML_STATUS_OK) {
        r = TT_FAIL(err, TT_EPROTO, "invalid XML: %s",
                    XML_ErrorString(XML_GetErrorCode(in.parser)));
    } else {
        *ret_root = in.root;
    }
    XML_ParserFree(in.parser);
    tt_buf_fini(&in.text);
    return r;
}

static const struct xml_node *child(const struct xml_node *node, struct tt_str name)
{
    const struct xml_node *one = node->first;
    while (one != NULL && !tt_str_eq(one->name, name)) {
        one = one->next;
    }
    return one;
}

const struct xml_node *xml_get(const struct xml_node *node, const char *dotted)
{
    struct tt_str rest = tt_str_c(dotted), name;
    while (node != NULL && rest.len > 0) {
        (void)tt_str_cut(&rest, '.', &name); /* the last segment has no trailing dot */
        node = child(node, name);
    }
    return node;
}

struct tt_str xml_text(const struct xml_node *node, const char *dotted)
{
    const struct xml_node *found = xml_get(node, dotted);
    return found != NULL ? found->text : TT_STR("");
}

const struct xml_node *xml_first(const struct xml_node *node, const char *dotted)
{
    const struct xml_node *found = xml_get(node, dotted);
    return found != NULL ? found->first : NULL;
}

void xml_escape(struct tt_buf *buf, struct tt_str text)
{
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (c == '&' || c == '<' || c == '>') {
            tt_buf_c(buf, c == '&' ? "&amp;" : c == '<' ? "&lt;" : "&gt;");
        } else {
            tt_buf_char(buf, c);
        }
    }
}
