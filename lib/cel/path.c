/* Finds the field paths of a variable that an expression references statically. */
#include "lib/cel/node.h"

struct walk {
    size_t variable; /* slot of the variable */
    bool (*callback)(void *ctx, const struct tt_str *names, size_t count);
    void *ctx;
    struct tt_str names[CEL_DEPTH_MAX]; /* the current path */
    size_t count;
};

/* Reports whether `node` is the variable or a chain of selections on it, and collects the names. */
static bool read_path(struct walk *walk, const struct cel_node *node)
{
    bool is_select = node->op == CEL_SELECT || node->op == CEL_HAS || node->op == CEL_OPT_SELECT;
    if (node->op == CEL_NAME) {
        walk->count = 0;
        return node->slot == walk->variable;
    }
    if (!is_select || !read_path(walk, node->first)) {
        return false;
    }
    TT_ASSERT(walk->count < CEL_DEPTH_MAX);
    walk->names[walk->count++] = node->literal.text;
    return true;
}

static bool visit(struct walk *walk, const struct cel_node *node)
{
    if (read_path(walk, node)) {
        return walk->callback(walk->ctx, walk->names, walk->count);
    }
    for (const struct cel_node *child = node->first; child != NULL; child = child->next) {
        if (!visit(walk, child)) {
            return false;
        }
    }
    return true;
}

bool tt_cel_each_path(const struct tt_cel *cel, size_t variable,
                      bool (*callback)(void *ctx, const struct tt_str *names, size_t count),
                      void *ctx)
{
    struct walk walk = {.variable = variable, .callback = callback, .ctx = ctx};
    return visit(&walk, cel->root);
}
