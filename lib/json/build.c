/* Walks the template once. Each container is attached to its parent before it is filled, so closing
 * it needs no work. */
#include "lib/json/build.h"

enum { DEPTH_MAX = 8 };

struct builder {
    yyjson_mut_doc *doc;             /* borrowed */
    yyjson_mut_val *root;            /* NULL: nothing was built yet */
    yyjson_mut_val *open[DEPTH_MAX]; /* open containers, outermost first */
    size_t depth;
    struct tt_str name;          /* name of the next member */
    const struct tt_json_in *in; /* borrowed; argument for the next placeholder */
    size_t left;                 /* arguments remaining */
};

static bool put(struct builder *builder, yyjson_mut_val *value)
{
    yyjson_mut_val *parent = builder->depth > 0 ? builder->open[builder->depth - 1] : NULL;
    if (value == NULL) {
        return false;
    }
    if (parent == NULL) {
        TT_ASSERT(builder->root == NULL);
        builder->root = value;
        return true;
    }
    if (yyjson_mut_is_arr(parent)) {
        return yyjson_mut_arr_append(parent, value);
    }
    struct tt_str name = builder->name;
    TT_ASSERT(name.len > 0);
    builder->name = TT_STR("");
    return yyjson_mut_obj_add(parent, yyjson_mut_strn(builder->doc, name.ptr, name.len), value);
}

static bool begin(struct builder *builder, yyjson_mut_val *container)
{
    TT_ASSERT(builder->depth < DEPTH_MAX);
    if (!put(builder, container)) {
        return false;
    }
    builder->open[builder->depth++] = container;
    return true;
}

static bool is_empty(const struct tt_json_in *in)
{
    switch (in->type) {
    case TT_JSON_IN_TEXT:
        return in->text.len == 0;
    case TT_JSON_IN_NUMBER:
    case TT_JSON_IN_BOOL:
        return in->number == 0;
    case TT_JSON_IN_OWN:
        return false;
    case TT_JSON_IN_COPY:
        return in->copy == NULL;
    }
    return false;
}

static yyjson_mut_val *value_of(yyjson_mut_doc *doc, const struct tt_json_in *in)
{
    switch (in->type) {
    case TT_JSON_IN_TEXT:
        return yyjson_mut_strncpy(doc, in->text.len > 0 ? in->text.ptr : "", in->text.len);
    case TT_JSON_IN_NUMBER:
        return yyjson_mut_sint(doc, in->number);
    case TT_JSON_IN_BOOL:
        return yyjson_mut_bool(doc, in->number != 0);
    case TT_JSON_IN_OWN:
        return in->own;
    case TT_JSON_IN_COPY:
        return yyjson_val_mut_copy(doc, in->copy);
    }
    return NULL;
}

static bool interpolate(struct builder *builder, bool is_optional)
{
    TT_ASSERT(builder->left > 0);
    const struct tt_json_in *in = builder->in++;
    builder->left--;
    if (is_optional && is_empty(in)) {
        builder->name = TT_STR("");
        return true;
    }
    return put(builder, value_of(builder->doc, in));
}

/* Processes the non-name token at `at` and returns its length in *ret_size. */
static bool step(struct builder *builder, const char *at, size_t *ret_size)
{
    yyjson_mut_doc *doc = builder->doc;
    *ret_size = 1;
    switch (*at) {
    case '{':
        return begin(builder, yyjson_mut_obj(doc));
    case '[':
        return begin(builder, yyjson_mut_arr(doc));
    case '}':
    case ']':
        TT_ASSERT(builder->depth > 0);
        builder->depth--;
        return true;
    case '%':
        *ret_size += at[1] == '?' ? 1 : 0;
        return interpolate(builder, at[1] == '?');
    case 't':
        TT_ASSERT(strncmp(at, "true", 4) == 0);
        *ret_size = sizeof "true" - 1;
        return put(builder, yyjson_mut_bool(doc, true));
    default:
        TT_ASSERT(*at == ' ' || *at == ',');
        return true;
    }
}

yyjson_mut_val *tt_json_build_from(yyjson_mut_doc *doc, const char *template,
                                   const struct tt_json_in *in, size_t count)
{
    struct builder builder = {.doc = doc, .in = in, .left = count};
    bool ok = doc != NULL;
    for (const char *at = template; ok && *at != '\0';) {
        size_t size = strcspn(at, " ,:{}[]%");
        if (size > 0 && at[size] == ':') {
            builder.name = tt_str(at, size++);
        } else {
            ok = step(&builder, at, &size);
        }
        at += size;
    }
    TT_ASSERT(!ok || (builder.left == 0 && builder.depth == 0));
    return ok ? builder.root : NULL;
}
