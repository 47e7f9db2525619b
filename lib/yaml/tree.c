/* Each event of libyaml is checked against the limits before the next one is requested. libyaml
 * looks ahead by at most 1,024 characters and one token, so its own memory and its work for each
 * token, which grows with the depth, are bounded too. */
#include "lib/yaml/tree.h"

#include <yaml.h>

#include "base/intmath.h"
#include "base/map.h"
#include "lib/yaml/input.h"
#include "lib/yaml/yaml.h"

enum {
    NODES_INITIAL = 64,
    NODES_MAX = 2 * TT_YAML_VALUES_MAX, /* each value has at most one key */
    ANCHORS_MAX = 1000,
    TAG_SIZE_MAX = 256, /* libyaml copies the prefix of a %TAG directive into each tag */
    TEXT_SIZE_MAX = 1 << 30,
    EVENT_SIZE_MAX = 4 << 20, /* input for one event; libyaml needs several times as much memory */
    /* Keys grow by less than half in a translation of JSON. This is for escaped characters. */
    ESCAPES_SIZE_MAX = 2 << 20,
};

struct yaml_tree {
    yaml_parser_t parser;
    struct tt_str source;    /* what the parser reads: the caller's text, or `json` */
    size_t read_size;        /* bytes that the parser has read */
    size_t event_start;      /* read_size when the current event was requested */
    struct tt_buf json;      /* the translation of JSON text */
    struct tt_buf text;      /* of all scalars */
    struct tree_node *nodes; /* owned */
    uint32_t count, capacity;
    struct tt_map *anchors; /* owned; name → index of the node (uint32_t); NULL without anchors */
    size_t anchor_count;    /* including redefinitions */
    uint32_t open[TT_JSON_DEPTH_MAX]; /* indexes of the collections that have not ended */
    size_t depth;
    int status; /* of the stream; `error` describes it */
    struct tt_err error;
};

static bool is_event_too_large(const struct yaml_tree *tree)
{
    return tree->read_size - tree->event_start > EVENT_SIZE_MAX;
}

/* Feeds libyaml and returns 0 on failure. Like kubectl, ends the last line if necessary,
 * which affects a final block scalar. */
static int read_source(void *data, unsigned char *buffer, size_t size, size_t *ret_size)
{
    struct yaml_tree *tree = data;
    struct tt_str rest = tt_str_skip(tree->source, tree->read_size);
    if (tree->read_size == tree->source.len && !tt_str_ends(tree->source, TT_STR("\n"))) {
        rest = TT_STR("\n");
    }
    *ret_size = tt_size_min(rest.len, size);
    memcpy(buffer, rest.ptr, *ret_size);
    tree->read_size += *ret_size;
    return !is_event_too_large(tree);
}

struct yaml_tree *yaml_tree_new(struct tt_str text)
{
    struct yaml_tree *tree = TT_NEW(struct yaml_tree);
    tt_err_init(&tree->error);
    tt_buf_init(&tree->json, text.len + text.len / 2 + ESCAPES_SIZE_MAX);
    tt_buf_init(&tree->text, 2 * text.len + 1); /* the escape \L grows the most */
    tree->status = text.len <= TEXT_SIZE_MAX
                       ? yaml_input_check(text, &tree->error)
                       : TT_FAIL(&tree->error, TT_ETOOLARGE, "1: the text is too large");
    tree->source = text.len > 0 ? text : TT_STR("");
    if (tree->status == TT_OK && yaml_input_from_json(&tree->json, text)) {
        tree->source = tt_buf_view(&tree->json);
    } else {
        if (!tt_buf_ok(&tree->json)) {
            tree->status =
                TT_FAIL(&tree->error, TT_ETOOLARGE, "1: the text has too many control characters");
        }
        tt_buf_fini(&tree->json);
    }
    int is_ready = yaml_parser_initialize(&tree->parser);
    TT_ASSERT(is_ready);
    yaml_parser_set_input(&tree->parser, read_source, tree);
    return tree;
}

void yaml_tree_free(struct yaml_tree *tree)
{
    if (tree != NULL) {
        yaml_parser_delete(&tree->parser);
        tt_buf_fini(&tree->json);
        tt_buf_fini(&tree->text);
        tt_map_free(tree->anchors);
        tt_free(tree->nodes);
        tt_free(tree);
    }
}

static int reject(struct yaml_tree *tree, const yaml_event_t *event, const char *what)
{
    return TT_FAIL(&tree->error, TT_EBADREQUEST, "%zu: %s", event->start_mark.line + 1, what);
}

/* Returns the 1-based line of the byte at `offset`, or the last line if the text ends before it. */
static size_t line_at(struct tt_str text, size_t offset)
{
    size_t line = 1;
    for (size_t i = 0; i < offset && i + 1 < text.len; i++) {
        line += text.ptr[i] == '\n' || (text.ptr[i] == '\r' && text.ptr[i + 1] != '\n');
    }
    return line;
}

/* Reports whether the syntax error is a colon at either end of a plain scalar in a flow collection,
 * as in [::1] or [done:]. */
static bool is_unquoted_colon(const yaml_parser_t *parser)
{
    return strcmp(parser->problem, "found unexpected ':'") == 0 ||
           (tt_str_eq_c(tt_str_c(parser->context), "while parsing a flow node") &&
            parser->tokens.head != parser->tokens.tail &&
            parser->tokens.head->type == YAML_VALUE_TOKEN);
}

static int fail_syntax(struct yaml_tree *tree)
{
    const yaml_parser_t *parser = &tree->parser;
    if (is_event_too_large(tree)) {
        return TT_FAIL(&tree->error, TT_ETOOLARGE, "%zu: a value or comment is larger than %d MiB",
                       parser->mark.line + 1, EVENT_SIZE_MAX >> 20);
    }
    if (parser->problem == NULL) {
        return TT_FAIL(&tree->error, TT_ETOOLARGE, "1: the document is too large");
    }
    /* libyaml places the end of the stream on a line after the last one. */
    size_t line = parser->error == YAML_READER_ERROR
                      ? line_at(tree->source, parser->problem_offset)
                      : tt_size_min(parser->problem_mark.line + 1, line_at(tree->source, SIZE_MAX));
    if (is_unquoted_colon(parser)) {
        return TT_FAIL(&tree->error, TT_EBADREQUEST,
                       "%zu: found unexpected ':' inside [] or {}: quote the value, as in "
                       "[\"::/0\", \"done:\"], or add a space after the colon of a key",
                       line);
    }
    if (parser->context != NULL && parser->context_mark.line + 1 < line) {
        return TT_FAIL(&tree->error, TT_EBADREQUEST, "%zu: %s %s that starts on line %zu", line,
                       parser->problem, parser->context, parser->context_mark.line + 1);
    }
    return TT_FAIL(&tree->error, TT_EBADREQUEST, "%zu: %s", line, parser->problem);
}

static enum tree_tag classify_tag(struct tt_str tag)
{
    static const struct {
        const char *name;
        enum tree_tag tag;
    } known[] = {
        {YAML_STR_TAG, TREE_TAG_STR},        {YAML_MAP_TAG, TREE_TAG_COLLECTION},
        {YAML_SEQ_TAG, TREE_TAG_COLLECTION}, {YAML_INT_TAG, TREE_TAG_TYPED},
        {YAML_FLOAT_TAG, TREE_TAG_TYPED},    {YAML_BOOL_TAG, TREE_TAG_TYPED},
        {YAML_NULL_TAG, TREE_TAG_TYPED},     {"tag:yaml.org,2002:binary", TREE_TAG_BINARY}};
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (tt_str_eq_c(tag, known[i].name)) {
            return known[i].tag;
        }
    }
    return TREE_TAG_OTHER;
}

/* Applies the tag and the anchor of the last node. Either may be NULL. */
static int add_properties(struct yaml_tree *tree, const yaml_event_t *event, const yaml_char_t *tag,
                          const yaml_char_t *anchor, bool allows_tags)
{
    uint32_t index = tree->count - 1;
    struct tree_node *node = &tree->nodes[index];
    struct tt_str name = tt_str_c((const char *)tag);
    if (name.len > TAG_SIZE_MAX) {
        return reject(tree, event, "a tag must not exceed 256 bytes");
    }
    node->tag = (uint8_t)(tag != NULL ? classify_tag(name) : TREE_TAG_NONE);
    if (!allows_tags && node->tag > TREE_TAG_COLLECTION) {
        return TT_FAIL(&tree->error, TT_EBADREQUEST,
                       "%zu: the tag %.*s is not supported: remove it", event->start_mark.line + 1,
                       TT_STR_ARG(tt_str_head(name, 60)));
    }
    if (anchor == NULL) {
        return TT_OK;
    }
    if (++tree->anchor_count > ANCHORS_MAX) {
        return reject(tree, event, "a document has more than 1,000 anchors");
    }
    if (tree->anchors == NULL) {
        tree->anchors = tt_map_new(ANCHORS_MAX, tt_free);
    }
    int r = tt_map_set(tree->anchors, tt_str_c((const char *)anchor),
                       tt_xmemdup(&index, sizeof index), NULL);
    TT_ASSERT(r == TT_OK);
    return TT_OK;
}

static int add_scalar(struct yaml_tree *tree, const yaml_event_t *event, bool allows_tags)
{
    struct tree_node *node = &tree->nodes[tree->count - 1];
    bool is_plain = event->data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
    node->kind = is_plain ? TREE_PLAIN : TREE_QUOTED;
    node->start = (uint32_t)tree->text.len;
    node->size = (uint32_t)event->data.scalar.length;
    node->line = is_plain && node->size == 0 ? 0 : node->line;
    tt_buf_append(&tree->text, event->data.scalar.value, event->data.scalar.length);
    if (!tt_buf_ok(&tree->text)) {
        return TT_FAIL(&tree->error, TT_ETOOLARGE, "%u: the document is too large", node->line);
    }
    return add_properties(tree, event, event->data.scalar.tag, event->data.scalar.anchor,
                          allows_tags);
}

/* Adds the node that `event` starts. */
static int add_node(struct yaml_tree *tree, const yaml_event_t *event, bool allows_tags)
{
    if (tree->count == NODES_MAX) {
        return reject(tree, event, YAML_TOO_MANY_VALUES);
    }
    if (tree->count == tree->capacity) {
        tree->capacity = (uint32_t)tt_size_min(2 * tree->capacity + NODES_INITIAL, NODES_MAX);
        tree->nodes = tt_xrealloc(tree->nodes, tree->capacity * sizeof *tree->nodes);
    }
    struct tree_node *node = &tree->nodes[tree->count++];
    *node = (struct tree_node){.line = (uint32_t)event->start_mark.line + 1};
    if (event->type == YAML_SCALAR_EVENT) {
        return add_scalar(tree, event, allows_tags);
    }
    if (event->type == YAML_ALIAS_EVENT) {
        struct tt_str name = tt_str_c((const char *)event->data.alias.anchor);
        const uint32_t *index = tree->anchors != NULL ? tt_map_get(tree->anchors, name) : NULL;
        if (index == NULL) {
            return reject(tree, event, "an alias refers to an undefined anchor");
        }
        node->kind = TREE_ALIAS;
        node->start = *index;
        return TT_OK;
    }
    if (tree->depth == TT_JSON_DEPTH_MAX) {
        return reject(tree, event, YAML_TOO_DEEP);
    }
    tree->open[tree->depth++] = tree->count - 1;
    if (event->type == YAML_MAPPING_START_EVENT) {
        node->kind = TREE_MAPPING;
        return add_properties(tree, event, event->data.mapping_start.tag,
                              event->data.mapping_start.anchor, allows_tags);
    }
    node->kind = TREE_SEQUENCE;
    return add_properties(tree, event, event->data.sequence_start.tag,
                          event->data.sequence_start.anchor, allows_tags);
}

/* Ends the innermost collection. Verifies what readers of the tree rely on: that the event matches
 * the collection, and that each key has a value. */
static int end_collection(struct yaml_tree *tree, const yaml_event_t *event)
{
    enum tree_kind kind = event->type == YAML_MAPPING_END_EVENT ? TREE_MAPPING : TREE_SEQUENCE;
    struct tree_node *node = tree->depth > 0 ? &tree->nodes[tree->open[--tree->depth]] : NULL;
    if (node == NULL || node->kind != kind) {
        return reject(tree, event, "unexpected end of a collection");
    }
    const struct tree_node *end = tree->nodes + tree->count;
    size_t count = 0;
    for (const struct tree_node *item = node + 1; item < end; item = yaml_tree_skip(item)) {
        count++;
    }
    node->size = (uint32_t)(end - node - 1);
    return kind == TREE_MAPPING && count % 2 != 0 ? reject(tree, event, "a key has no value")
                                                  : TT_OK;
}

static int load_document(struct yaml_tree *tree, bool allows_tags)
{
    int r = TT_OK;
    for (bool is_done = false; r == TT_OK && !is_done;) {
        yaml_event_t event;
        tree->event_start = tree->read_size;
        if (!yaml_parser_parse(&tree->parser, &event)) {
            return fail_syntax(tree);
        }
        switch (event.type) {
        case YAML_STREAM_START_EVENT:
        case YAML_DOCUMENT_START_EVENT:
            break;
        case YAML_SCALAR_EVENT:
        case YAML_ALIAS_EVENT:
        case YAML_SEQUENCE_START_EVENT:
        case YAML_MAPPING_START_EVENT:
            r = add_node(tree, &event, allows_tags);
            break;
        case YAML_SEQUENCE_END_EVENT:
        case YAML_MAPPING_END_EVENT:
            r = end_collection(tree, &event);
            break;
        case YAML_DOCUMENT_END_EVENT:
        case YAML_STREAM_END_EVENT:
        case YAML_NO_EVENT: /* after the end of the stream */
            is_done = true;
            r = tree->depth > 0 ? reject(tree, &event, "unexpected end of the document") : TT_OK;
            break;
        }
        yaml_event_delete(&event);
    }
    return r;
}

int yaml_tree_load(struct yaml_tree *tree, bool allows_tags, const struct tree_node **ret_root,
                   struct tt_err *err)
{
    tree->count = 0;
    tree->anchor_count = 0;
    tt_map_free(TT_TAKE(tree->anchors));
    tt_buf_reset(&tree->text);
    if (tree->status == TT_OK) {
        tree->status = load_document(tree, allows_tags);
    }
    if (tree->status != TT_OK) {
        return TT_FAIL(err, tree->status, "%s", tt_err_cause(&tree->error));
    }
    *ret_root = tree->count > 0 ? tree->nodes : NULL;
    return TT_OK;
}

struct tt_str yaml_tree_text(const struct yaml_tree *tree, const struct tree_node *scalar)
{
    return scalar->size > 0 ? tt_str(tree->text.ptr + scalar->start, scalar->size) : TT_STR("");
}

size_t yaml_tree_text_size(const struct yaml_tree *tree)
{
    return tree->text.len;
}

const struct tree_node *yaml_tree_target(const struct yaml_tree *tree,
                                         const struct tree_node *alias)
{
    return &tree->nodes[alias->start];
}

const struct tree_node *yaml_tree_skip(const struct tree_node *node)
{
    return node + 1 + (node->kind >= TREE_SEQUENCE ? node->size : 0);
}
