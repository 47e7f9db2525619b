/* libfyaml builds one document at a time, with aliases unresolved, and the tree is copied into a
 * JSON document. The copy is limited in depth and in the number of values, so an alias bomb or a
 * cycle fails as soon as it reaches a limit. Plain scalars become numbers, booleans or null
 * according to scalar.h; quoted scalars are strings. */
#include "lib/yaml/yaml.h"

#include <libfyaml.h>

#include "base/map.h"
#include "lib/yaml/hazard.h"
#include "lib/yaml/scalar.h"

enum { MARKS_INITIAL = 64, KEY_SIZE_MAX = 4096, ANCHORS_MAX = 1000, DIRECTIVES_MAX = 16 };
enum { NAME_SIZE_MAX = 256 /* of an alias */ };

struct tt_yaml {
    struct tt_arena *arena;     /* borrowed; holds the documents and their marks */
    struct fy_diag *diag;       /* owned; collects syntax errors */
    struct fy_parser *parser;   /* owned; borrows the caller's text */
    struct tt_buf text;         /* of the last scalar that was not plain */
    struct tt_map *decoded;     /* owned; node → struct decoded; NULL without anchors */
    yyjson_mut_doc *doc;        /* document under construction */
    struct tt_yaml_mark *marks; /* grows in the arena */
    size_t mark_count;          /* in the current document */
    size_t mark_capacity;
    size_t value_count;  /* in the current document */
    size_t anchor_count; /* in the current document */
    unsigned line;       /* line of the node being copied */
    bool is_kubernetes;  /* see tt_yaml_use_kubernetes_dialect */
    bool keeps_duplicates;
    const char *hazard; /* why libfyaml must not read the text, found at `line`; NULL: it may */
    bool reads_words;   /* see tt_yaml_read_words_as_text */
};

/* The text of a scalar that aliases may repeat. */
struct decoded {
    size_t size;
    char bytes[];
};

/* Creates a sink that collects errors instead of printing them. */
static struct fy_diag *new_diag(void)
{
    struct fy_diag_cfg config;
    fy_diag_cfg_default(&config);
    config.fp = NULL;
    struct fy_diag *diag = fy_diag_create(&config);
    TT_ASSERT(diag != NULL);
    fy_diag_set_collect_errors(diag, true);
    return diag;
}

static size_t count_of(struct tt_str text, struct tt_str needle)
{
    size_t count = 0;
    for (ptrdiff_t at; (at = tt_str_find_str(text, needle)) >= 0; count++) {
        text = tt_str_skip(text, (size_t)at + needle.len);
    }
    return count;
}

/* Reports whether a document has too many anchors or %TAG directives. libfyaml loads both in
 * quadratic time, so they are counted first, with its scanner. */
static bool has_too_many_definitions(struct tt_str text)
{
    if (count_of(text, TT_STR("&")) <= ANCHORS_MAX &&
        count_of(text, TT_STR("%TAG")) <= DIRECTIVES_MAX) {
        return false;
    }
    struct fy_diag *diag = new_diag(); /* syntax errors are reported when the text is loaded */
    const struct fy_parse_cfg config = {.flags = FYPCF_QUIET | FYPCF_COLLECT_DIAG, .diag = diag};
    struct fy_parser *scanner = fy_parser_create(&config);
    TT_ASSERT(scanner != NULL);
    int r = fy_parser_set_string(scanner, text.ptr, text.len);
    TT_ASSERT(r == 0);
    size_t anchors = 0, directives = 0;
    int depth = 0; /* loading fails at a smaller depth, so the rest does not matter */
    struct fy_token *token;
    while (anchors <= ANCHORS_MAX && directives <= DIRECTIVES_MAX &&
           depth <= 2 * TT_JSON_DEPTH_MAX && (token = fy_scan(scanner)) != NULL) {
        enum fy_token_type type = fy_token_get_type(token);
        fy_scan_token_free(scanner, token);
        if (type == FYTT_STREAM_END) {
            break;
        }
        anchors = type == FYTT_DOCUMENT_START ? 0 : anchors + (type == FYTT_ANCHOR);
        directives = type == FYTT_DOCUMENT_START ? 0 : directives + (type == FYTT_TAG_DIRECTIVE);
        depth += type == FYTT_FLOW_SEQUENCE_START || type == FYTT_FLOW_MAPPING_START;
        depth -= type == FYTT_FLOW_SEQUENCE_END || type == FYTT_FLOW_MAPPING_END;
    }
    fy_parser_destroy(scanner);
    fy_diag_destroy(diag);
    return anchors > ANCHORS_MAX || directives > DIRECTIVES_MAX;
}

/* Returns why libfyaml must not read `text` and stores the line, or returns NULL. */
static const char *find_hazard(struct tt_str text, unsigned *ret_line)
{
    const char *hazard = yaml_hazard_find(text, ret_line);
    if (hazard != NULL) {
        return hazard;
    }
    *ret_line = 1;
    return has_too_many_definitions(text) /* comes last, because it runs the scanner */
               ? "a document has more than 1,000 anchors or 16 %TAG directives"
               : NULL;
}

struct tt_yaml *tt_yaml_new(struct tt_arena *arena, struct tt_str text)
{
    struct tt_yaml *yaml = TT_NEW(struct tt_yaml);
    yaml->arena = arena;
    tt_buf_init(&yaml->text, 2 * text.len + 1); /* the escape \L grows the most */
    yaml->hazard = find_hazard(text, &yaml->line);
    yaml->diag = new_diag();
    /* copy_member reports duplicates. */
    const struct fy_parse_cfg config = {
        .flags = FYPCF_QUIET | FYPCF_COLLECT_DIAG | FYPCF_ALLOW_DUPLICATE_KEYS, .diag = yaml->diag};
    yaml->parser = fy_parser_create(&config);
    TT_ASSERT(yaml->parser != NULL);
    int r = fy_parser_set_string(yaml->parser, text.ptr, text.len);
    TT_ASSERT(r == 0);
    return yaml;
}

void tt_yaml_use_kubernetes_dialect(struct tt_yaml *yaml, bool keeps_duplicates)
{
    yaml->is_kubernetes = true;
    yaml->keeps_duplicates = keeps_duplicates;
}

void tt_yaml_read_words_as_text(struct tt_yaml *yaml)
{
    yaml->reads_words = true;
}

void tt_yaml_free(struct tt_yaml *yaml)
{
    if (yaml != NULL) {
        fy_parser_destroy(yaml->parser);
        fy_diag_destroy(yaml->diag);
        tt_buf_fini(&yaml->text);
        tt_free(yaml);
    }
}

static int reject(const struct tt_yaml *yaml, struct tt_err *err, const char *what)
{
    return TT_FAIL(err, TT_EBADREQUEST, "%u: %s", yaml->line, what);
}

static int arena_full(const struct tt_yaml *yaml, struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "%u: the document is too large", yaml->line);
}

static void track_line(struct tt_yaml *yaml, struct fy_token *token)
{
    const struct fy_mark *mark = token != NULL ? fy_token_start_mark(token) : NULL;
    if (mark != NULL && mark->line >= 0) {
        yaml->line = (unsigned)mark->line + 1;
    }
}

static int add_mark(struct tt_yaml *yaml, const yyjson_mut_val *val, unsigned line,
                    struct tt_err *err)
{
    if (yaml->mark_count == yaml->mark_capacity) {
        size_t capacity = yaml->mark_capacity > 0 ? yaml->mark_capacity * 2 : MARKS_INITIAL;
        struct tt_yaml_mark *marks = tt_arena_alloc(yaml->arena, capacity * sizeof *marks);
        if (marks == NULL) {
            return arena_full(yaml, err);
        }
        if (yaml->mark_count > 0) {
            memcpy(marks, yaml->marks, yaml->mark_count * sizeof *marks);
        }
        yaml->marks = marks;
        yaml->mark_capacity = capacity;
    }
    yaml->marks[yaml->mark_count++] = (struct tt_yaml_mark){val, line};
    return TT_OK;
}

/* ---- scalars ---- */

static int fail_ambiguous(const struct tt_yaml *yaml, struct tt_str s, struct tt_err *err)
{
    return TT_FAIL(err, TT_EBADREQUEST, "%u: %.*s is %s: %s, or quote it", yaml->line,
                   TT_STR_ARG(tt_str_head(s, 60)),
                   yaml_scalar_is_bool_word(s)
                       ? "a boolean to some YAML parsers and a string to others"
                       : "a different number, or a string, to other YAML parsers",
                   yaml_scalar_is_bool_word(s) ? "write true or false" : "write it in decimal");
}

/* Returns the value that Kubernetes reads for an ambiguous scalar, or NULL if the arena is full. */
static yyjson_mut_val *resolve_ambiguous(struct tt_yaml *yaml, struct tt_str s)
{
    char json[YAML_SCALAR_NUMBER_SIZE];
    if (!yaml_scalar_resolve(s, json)) {
        return yyjson_mut_strncpy(yaml->doc, s.ptr, s.len);
    }
    return yaml_scalar_is_bool_word(s) ? yyjson_mut_bool(yaml->doc, json[0] == 't')
                                       : yyjson_mut_rawcpy(yaml->doc, json);
}

static int plain_scalar(struct tt_yaml *yaml, struct tt_str s, yyjson_mut_val **ret,
                        struct tt_err *err)
{
    char number[YAML_SCALAR_NUMBER_SIZE];
    bool is_word = yaml->reads_words && yaml_scalar_is_bool_word(s);
    switch (is_word ? YAML_SCALAR_TEXT : yaml_scalar_read(s, number)) {
    case YAML_SCALAR_AMBIGUOUS:
        if (!yaml->is_kubernetes) {
            return fail_ambiguous(yaml, s, err);
        }
        *ret = resolve_ambiguous(yaml, s);
        break;
    case YAML_SCALAR_NON_FINITE:
        return reject(yaml, err, "infinity and NaN cannot be represented in JSON");
    case YAML_SCALAR_NULL:
        *ret = yyjson_mut_null(yaml->doc);
        break;
    case YAML_SCALAR_BOOL:
        *ret = yyjson_mut_bool(yaml->doc, s.ptr[0] == 't' || s.ptr[0] == 'T');
        break;
    case YAML_SCALAR_JSON_NUMBER:
        *ret = yyjson_mut_rawncpy(yaml->doc, s.ptr, s.len);
        break;
    case YAML_SCALAR_NUMBER:
        *ret = yyjson_mut_rawcpy(yaml->doc, number);
        break;
    case YAML_SCALAR_TEXT:
        *ret = yyjson_mut_strncpy(yaml->doc, s.ptr, s.len);
        break;
    }
    return *ret != NULL ? TT_OK : arena_full(yaml, err);
}

/* Corrects a scalar that libfyaml 0.7 has decoded to more than the `size` that it has scanned: n
 * adjacent escaped quotes yield 2n - 1, and a final block scalar can gain a line break. */
static struct tt_str remove_excess(struct tt_buf *text, enum fy_node_style style, size_t size)
{
    if (style != FYNS_SINGLE_QUOTED) {
        return tt_str(text->ptr, style == FYNS_DOUBLE_QUOTED ? text->len : size);
    }
    size_t kept = 0, quote_count = 0;
    for (size_t i = 0; i < text->len; i++) {
        quote_count = text->ptr[i] == '\'' ? quote_count + 1 : 0;
        text->ptr[kept] = text->ptr[i];
        kept += quote_count == 0 || quote_count % 2 == 1;
    }
    return tt_str(text->ptr, kept);
}

/* Decodes a quoted or block scalar into yaml->text. fy_node_get_scalar would truncate a scalar with
 * excess, and leak up to 32 times its size. */
static struct tt_str decode_scalar(struct tt_yaml *yaml, struct fy_node *node)
{
    struct fy_token *token = fy_node_get_scalar_token(node);
    struct fy_token_iter *chunks = fy_token_iter_create(token);
    const struct fy_iter_chunk *chunk = NULL;
    int failure = 0;
    tt_buf_reset(&yaml->text);
    while (chunks != NULL && (chunk = fy_token_iter_chunk_next(chunks, chunk, &failure)) != NULL) {
        tt_buf_append(&yaml->text, chunk->str, chunk->len);
    }
    fy_token_iter_destroy(chunks);
    size_t size = fy_token_get_text_length(token);
    if (failure != 0 || !tt_buf_ok(&yaml->text) || yaml->text.len < size) {
        return tt_str("", 1); /* characters were lost; the callers reject a NUL */
    }
    if (yaml->text.len > size) {
        return remove_excess(&yaml->text, fy_node_get_style(node), size);
    }
    return yaml->text.len > 0 ? tt_buf_view(&yaml->text) : TT_STR("");
}

/* Returns the text of a scalar, which is valid until the next call. Decodes each scalar only once:
 * its source can be far longer than its text, so no limit on the result would bound the time that
 * aliases spend on it. libfyaml caches plain scalars itself. */
static struct tt_str scalar_text(struct tt_yaml *yaml, struct fy_node *node)
{
    if (fy_node_get_style(node) == FYNS_PLAIN) {
        size_t size = 0;
        const char *text = fy_node_get_scalar(node, &size);
        return tt_str(text != NULL ? text : "", text != NULL ? size : 0);
    }
    if (yaml->decoded == NULL) {
        return decode_scalar(yaml, node);
    }
    const uintptr_t address = (uintptr_t)node;
    const struct tt_str key = tt_str((const char *)&address, sizeof address);
    struct decoded *decoded = tt_map_get(yaml->decoded, key);
    if (decoded == NULL) {
        struct tt_str text = decode_scalar(yaml, node);
        decoded = tt_xmalloc(sizeof *decoded + text.len);
        decoded->size = text.len;
        memcpy(decoded->bytes, text.ptr, text.len);
        int r = tt_map_set(yaml->decoded, key, decoded, NULL);
        TT_ASSERT(r == TT_OK); /* each counted value has at most one key */
    }
    return tt_str(decoded->bytes, decoded->size);
}

static bool has_tag(struct fy_node *node, const char *name)
{
    const struct tt_str prefix = TT_STR("tag:yaml.org,2002:");
    size_t size = 0;
    const char *tag = fy_node_get_tag(node, &size);
    struct tt_str text = tt_str(tag, tag != NULL ? size : 0);
    return tt_str_starts(text, prefix) && tt_str_eq_c(tt_str_skip(text, prefix.len), name);
}

/* Reports whether the tag makes a scalar a number, a boolean or null even if it is quoted. */
static bool has_typed_tag(struct fy_node *node)
{
    return has_tag(node, "int") || has_tag(node, "float") || has_tag(node, "bool") ||
           has_tag(node, "null");
}

/* Decodes a !!binary scalar, which Kubernetes reads as the string of its bytes. */
static int decode_binary(struct tt_yaml *yaml, struct tt_str *text, struct tt_err *err)
{
    char *flat = tt_arena_alloc(yaml->arena, 2 * text->len + 4);
    size_t len = 0;
    if (flat == NULL) {
        return arena_full(yaml, err);
    }
    for (size_t i = 0; i < text->len; i++) {
        flat[len] = text->ptr[i];
        len += text->ptr[i] != '\n' && text->ptr[i] != '\r';
    }
    ptrdiff_t size = tt_base64_decode(tt_str(flat, len), flat + len, len + 4);
    if (size < 0) {
        return reject(yaml, err, "!!binary value contains invalid base64 data");
    }
    *text = tt_str(flat + len, (size_t)size);
    return TT_OK;
}

/* Rejects all tags except !!str, !!map and !!seq, because JSON cannot represent them. Kubernetes
 * instead reads a scalar with an unknown tag as text. */
static int check_tag(const struct tt_yaml *yaml, struct fy_node *node, bool *ret_is_text,
                     struct tt_err *err)
{
    size_t size = 0;
    const char *tag = fy_node_get_tag(node, &size);
    struct tt_str text = tt_str(tag, tag != NULL ? size : 0);
    if (yaml->is_kubernetes) {
        *ret_is_text = text.len > 0 && !has_typed_tag(node);
        return TT_OK;
    }
    *ret_is_text = has_tag(node, "str");
    if (text.len == 0 || *ret_is_text || has_tag(node, "map") || has_tag(node, "seq")) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EBADREQUEST, "%u: the tag %.*s is not supported: remove it", yaml->line,
                   TT_STR_ARG(tt_str_head(text, 60)));
}

static int copy_scalar(struct tt_yaml *yaml, struct fy_node *node, yyjson_mut_val **ret,
                       struct tt_err *err)
{
    bool is_text = false;
    track_line(yaml, fy_node_get_scalar_token(node));
    struct tt_str text = scalar_text(yaml, node);
    int r = check_tag(yaml, node, &is_text, err);
    if (r == TT_OK && is_text && has_tag(node, "binary")) {
        r = decode_binary(yaml, &text, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (memchr(text.ptr, '\0', text.len) != NULL || !tt_utf8_valid(text)) {
        return reject(yaml, err, "text must be UTF-8 without NUL");
    }
    if (!is_text && (fy_node_get_style(node) == FYNS_PLAIN || has_typed_tag(node))) {
        return plain_scalar(yaml, text, ret, err);
    }
    *ret = yyjson_mut_strncpy(yaml->doc, text.ptr, text.len);
    return *ret != NULL ? TT_OK : arena_full(yaml, err);
}

/* ---- the tree ---- */

static int copy_node(struct tt_yaml *yaml, struct fy_node *node, unsigned depth,
                     yyjson_mut_val **ret, struct tt_err *err);

/* Converts a key as Kubernetes does: to its value, and that back to a string. */
static int resolve_key(struct tt_yaml *yaml, struct fy_node *key, yyjson_mut_val **ret,
                       struct tt_err *err)
{
    int r = copy_scalar(yaml, key, ret, err);
    if (r != TT_OK || yyjson_mut_is_str(*ret)) {
        return r;
    }
    if (yyjson_mut_is_null(*ret)) {
        return reject(yaml, err, "a key must not be null");
    }
    const char *word = yyjson_mut_is_true(*ret) ? "true" : "false";
    *ret = yyjson_mut_is_raw(*ret)
               ? yyjson_mut_strncpy(yaml->doc, yyjson_mut_get_raw(*ret), yyjson_mut_get_len(*ret))
               : yyjson_mut_str(yaml->doc, word);
    return *ret != NULL ? TT_OK : arena_full(yaml, err);
}

static int copy_key(struct tt_yaml *yaml, struct fy_node *key, yyjson_mut_val **ret,
                    struct tt_err *err)
{
    if (key == NULL || !fy_node_is_scalar(key) || fy_node_is_alias(key)) {
        return reject(yaml, err, "a key must be a string");
    }
    track_line(yaml, fy_node_get_scalar_token(key));
    struct tt_str text = scalar_text(yaml, key);
    bool is_plain = fy_node_get_style(key) == FYNS_PLAIN;
    if (is_plain && tt_str_eq_c(text, "<<")) {
        return reject(yaml, err, "merge keys (<<) are not supported: write the fields out");
    }
    if (is_plain && !yaml_scalar_is_key(text) &&
        !(yaml->reads_words && yaml_scalar_is_bool_word(text))) {
        if (yaml->is_kubernetes) {
            return resolve_key(yaml, key, ret, err);
        }
        return TT_FAIL(err, TT_EBADREQUEST,
                       "%u: other YAML parsers read the key %.*s differently: quote it", yaml->line,
                       TT_STR_ARG(tt_str_head(text, 60)));
    }
    if (text.len > KEY_SIZE_MAX || memchr(text.ptr, '\0', text.len) != NULL ||
        !tt_utf8_valid(text)) {
        return reject(yaml, err, "a key must be UTF-8 of at most 4,096 bytes");
    }
    *ret = yyjson_mut_strncpy(yaml->doc, text.ptr, text.len);
    return *ret != NULL ? TT_OK : arena_full(yaml, err);
}

/* The keys of one mapping. Large mappings use a hash map, so that hostile input cannot make
 * duplicate detection quadratic. */
struct keys {
    yyjson_mut_val *obj; /* the mapping's JSON object */
    struct tt_map *seen; /* owned; NULL while there are few keys */
};

static bool is_duplicate(struct keys *keys, struct tt_str key)
{
    enum { FEW = 32 };
    size_t i, n, count = yyjson_mut_obj_size(keys->obj);
    yyjson_mut_val *name, *val;
    if (count < FEW) {
        return tt_json_member(keys->obj, key) != NULL;
    }
    if (keys->seen == NULL) {
        keys->seen = tt_map_new(TT_YAML_VALUES_MAX, NULL);
        yyjson_mut_obj_foreach(keys->obj, i, n, name, val)
        {
            int r = tt_map_set(keys->seen, tt_json_mut_str_of(name), keys->obj, NULL);
            TT_ASSERT(r == TT_OK); /* there are fewer keys than values */
        }
    }
    bool is_seen = tt_map_get(keys->seen, key) != NULL;
    int r = tt_map_set(keys->seen, key, keys->obj, NULL);
    TT_ASSERT(r == TT_OK);
    return is_seen;
}

static int copy_member(struct tt_yaml *yaml, struct fy_node_pair *pair, unsigned depth,
                       struct keys *keys, struct tt_err *err)
{
    yyjson_mut_val *key = NULL, *val = NULL;
    int r = copy_key(yaml, fy_node_pair_key(pair), &key, err);
    unsigned line = yaml->line;
    struct tt_str name = tt_json_mut_str_of(key);
    if (r == TT_OK && is_duplicate(keys, name) && !yaml->keeps_duplicates) {
        return TT_FAIL(err, TT_EBADREQUEST, "%u: key \"%.*s\" already set in map", line,
                       TT_STR_ARG(tt_str_head(name, 60)));
    }
    r = r ? r : copy_node(yaml, fy_node_pair_value(pair), depth + 1, &val, err);
    if (r == TT_OK && !yyjson_mut_obj_add(keys->obj, key, val)) {
        r = arena_full(yaml, err);
    }
    return r ? r : add_mark(yaml, val, line, err);
}

static bool is_merge(struct tt_yaml *yaml, struct fy_node_pair *pair)
{
    struct fy_node *key = fy_node_pair_key(pair);
    return yaml->is_kubernetes && key != NULL && fy_node_is_scalar(key) &&
           fy_node_get_style(key) == FYNS_PLAIN && tt_str_eq_c(scalar_text(yaml, key), "<<");
}

/* Adds the members of `source` that the mapping lacks. */
static int merge_members(struct tt_yaml *yaml, yyjson_mut_val *source, struct keys *keys,
                         struct tt_err *err)
{
    if (!yyjson_mut_is_obj(source)) {
        return reject(yaml, err, "map merge requires map or sequence of maps as the value");
    }
    for (size_t left = yyjson_mut_obj_size(source); left > 0; left--) {
        yyjson_mut_obj_iter it = yyjson_mut_obj_iter_with(source);
        yyjson_mut_val *key = yyjson_mut_obj_iter_next(&it);
        yyjson_mut_val *val = yyjson_mut_obj_iter_remove(&it);
        if (!is_duplicate(keys, tt_json_mut_str_of(key))) {
            (void)yyjson_mut_obj_add(keys->obj, key, val); /* does not allocate */
        }
    }
    return TT_OK;
}

/* Applies a merge key (<<), whose value is a mapping or a sequence of them. The first wins. */
static int copy_merged(struct tt_yaml *yaml, struct fy_node_pair *pair, unsigned depth,
                       struct keys *keys, struct tt_err *err)
{
    yyjson_mut_val *val = NULL, *item;
    size_t i, n;
    int r = copy_node(yaml, fy_node_pair_value(pair), depth + 1, &val, err);
    if (r != TT_OK || !yyjson_mut_is_arr(val)) {
        return r != TT_OK ? r : merge_members(yaml, val, keys, err);
    }
    yyjson_mut_arr_foreach(val, i, n, item)
    {
        r = merge_members(yaml, item, keys, err);
        if (r != TT_OK) {
            break;
        }
    }
    return r;
}

static int copy_mapping(struct tt_yaml *yaml, struct fy_node *node, unsigned depth,
                        yyjson_mut_val **ret, struct tt_err *err)
{
    struct keys keys = {.obj = yyjson_mut_obj(yaml->doc)};
    void *cursor = NULL;
    struct fy_node_pair *pair;
    int r = keys.obj != NULL ? TT_OK : arena_full(yaml, err);
    while (r == TT_OK && (pair = fy_node_mapping_iterate(node, &cursor)) != NULL) {
        r = is_merge(yaml, pair) ? TT_OK : copy_member(yaml, pair, depth, &keys, err);
    }
    cursor = NULL; /* the mapping's own members win over merged ones */
    while (r == TT_OK && yaml->is_kubernetes &&
           (pair = fy_node_mapping_iterate(node, &cursor)) != NULL) {
        r = is_merge(yaml, pair) ? copy_merged(yaml, pair, depth, &keys, err) : TT_OK;
    }
    tt_map_free(keys.seen);
    *ret = keys.obj;
    return r;
}

static int copy_sequence(struct tt_yaml *yaml, struct fy_node *node, unsigned depth,
                         yyjson_mut_val **ret, struct tt_err *err)
{
    yyjson_mut_val *arr = yyjson_mut_arr(yaml->doc);
    void *cursor = NULL;
    struct fy_node *item;
    int r = arr != NULL ? TT_OK : arena_full(yaml, err);
    while (r == TT_OK && (item = fy_node_sequence_iterate(node, &cursor)) != NULL) {
        yyjson_mut_val *val = NULL;
        size_t first = yaml->mark_count;
        r = copy_node(yaml, item, depth + 1, &val, err);
        /* An item starts on the line of its first member. */
        unsigned line = yaml->mark_count > first ? yaml->marks[first].line : yaml->line;
        if (r == TT_OK && !yyjson_mut_arr_append(arr, val)) {
            r = arena_full(yaml, err);
        }
        if (r == TT_OK) {
            r = add_mark(yaml, val, line, err);
        }
    }
    *ret = arr;
    return r;
}

/* Returns the target of an alias, or NULL. libfyaml would evaluate a name with a slash as
 * a path, at a cost that no limit covers. */
static struct fy_node *find_anchor(struct fy_node *alias)
{
    size_t size = 0;
    const char *name = fy_token_get_text(fy_node_get_scalar_token(alias), &size);
    return name != NULL && size <= NAME_SIZE_MAX && memchr(name, '/', size) == NULL
               ? fy_node_resolve_alias(alias)
               : NULL;
}

static int copy_node(struct tt_yaml *yaml, struct fy_node *node, unsigned depth,
                     yyjson_mut_val **ret, struct tt_err *err)
{
    if (depth > TT_JSON_DEPTH_MAX) {
        return reject(yaml, err, "nested too deeply (64 levels), or an alias refers to itself");
    }
    if (++yaml->value_count > TT_YAML_VALUES_MAX) {
        return reject(yaml, err, "more than 200,000 values in one document (counting aliases)");
    }
    if (node != NULL && fy_node_is_alias(node)) {
        track_line(yaml, fy_node_get_scalar_token(node));
        yaml->value_count += yaml->anchor_count / 8; /* resolving may scan all anchors */
        struct fy_node *target = find_anchor(node);
        return target != NULL ? copy_node(yaml, target, depth + 1, ret, err)
                              : reject(yaml, err, "an alias refers to an undefined anchor");
    }
    if (node == NULL) {
        *ret = yyjson_mut_null(yaml->doc);
        return *ret != NULL ? TT_OK : arena_full(yaml, err);
    }
    if (fy_node_is_scalar(node)) {
        return copy_scalar(yaml, node, ret, err);
    }
    bool is_text = false;
    int r = check_tag(yaml, node, &is_text, err);
    if (r == TT_OK) {
        r = fy_node_is_mapping(node) ? copy_mapping(yaml, node, depth, ret, err)
                                     : copy_sequence(yaml, node, depth, ret, err);
    }
    return r;
}

/* ---- documents ---- */

static size_t count_anchors(struct fy_document *document)
{
    void *cursor = NULL;
    size_t count = 0;
    while (fy_document_anchor_iterate(document, &cursor) != NULL) {
        count++;
    }
    return count;
}

static int fail_syntax(const struct tt_yaml *yaml, struct tt_err *err)
{
    void *cursor = NULL;
    const struct fy_diag_error *first = fy_diag_errors_iterate(yaml->diag, &cursor);
    if (first == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "%u: invalid YAML at or after this line", yaml->line);
    }
    return TT_FAIL(err, TT_EBADREQUEST, "%d: %s", first->line > 0 ? first->line : 1, first->msg);
}

/* Reports whether the parser has failed. Some errors, such as the block scalar header "|0", produce
 * no message, and would otherwise pass for the end of the stream. */
static bool has_errors(const struct tt_yaml *yaml)
{
    void *cursor = NULL;
    return fy_parser_get_stream_error(yaml->parser) ||
           fy_diag_errors_iterate(yaml->diag, &cursor) != NULL;
}

int tt_yaml_next(struct tt_yaml *yaml, struct tt_yaml_document *ret, struct tt_err *err)
{
    yaml->marks = NULL;
    yaml->mark_count = 0;
    yaml->mark_capacity = 0;
    yaml->value_count = 0;
    if (yaml->hazard != NULL) {
        return reject(yaml, err, yaml->hazard);
    }
    struct fy_document *document = fy_parse_load_document(yaml->parser);
    if (document == NULL) {
        *ret = (struct tt_yaml_document){.line = yaml->line};
        return has_errors(yaml) ? fail_syntax(yaml, err) : TT_OK;
    }
    yyjson_mut_val *root = NULL;
    yaml->anchor_count = count_anchors(document);
    yaml->decoded =
        yaml->anchor_count > 0 ? tt_map_new((size_t)2 * TT_YAML_VALUES_MAX, tt_free) : NULL;
    yaml->doc = tt_json_new(yaml->arena);
    int r = yaml->doc != NULL ? TT_OK : arena_full(yaml, err);
    if (r == TT_OK) {
        r = copy_node(yaml, fy_document_root(document), 0, &root, err);
    }
    tt_map_free(TT_TAKE(yaml->decoded));
    fy_parse_document_destroy(yaml->parser, document);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_doc_set_root(yaml->doc, root);
    *ret =
        (struct tt_yaml_document){.line = yaml->mark_count > 0 ? yaml->marks[0].line : yaml->line,
                                  .doc = yaml->doc,
                                  .root = root,
                                  .marks = yaml->marks,
                                  .mark_count = yaml->mark_count};
    return TT_OK;
}
