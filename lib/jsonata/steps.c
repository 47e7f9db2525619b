/* Builds paths from steps, filters and bindings. Each parent operator ("%") is resolved here, to
 * the step whose input it denotes; that step then binds its input to a hidden variable. */
#include "lib/jsonata/node.h"

struct jn_node *jn_node_new(struct jn_parser *p, enum jn_kind kind)
{
    struct jn_node *node = jn_new(p->run, sizeof *node);
    node->kind = kind;
    return node;
}

void jn_nodes_add(struct jn_parser *p, struct jn_nodes *nodes, struct jn_node *node)
{
    if (nodes->count == nodes->capacity) {
        uint32_t capacity = 2 * nodes->capacity + 2;
        size_t size = capacity * sizeof(struct jn_node *);
        /* The first allocation cannot fail, so a path always has a step. */
        struct jn_node **at = nodes->count == 0 ? jn_new(p->run, size) : jn_alloc(p->run, size);
        if (at == NULL) {
            return;
        }
        for (uint32_t i = 0; i < nodes->count; i++) {
            at[i] = nodes->at[i];
        }
        nodes->at = at;
        nodes->capacity = capacity;
    }
    nodes->at[nodes->count++] = node;
}

struct jn_node *jn_adopt(struct jn_parser *p, struct jn_node *node, struct jn_node *child)
{
    for (size_t i = 0; i < child->unresolved.count && jn_spend(p->run, 1); i++) {
        jn_nodes_add(p, &node->unresolved, child->unresolved.at[i]);
    }
    return child;
}

struct jn_node *jn_path_of(struct jn_parser *p, struct jn_node *node)
{
    if (node->kind == JN_NODE_PATH) {
        return node;
    }
    struct jn_node *path = jn_node_new(p, JN_NODE_PATH);
    jn_nodes_add(p, &path->items, jn_adopt(p, path, node));
    return path;
}

static struct jn_node *last_step(struct jn_node *node)
{
    return node->kind == JN_NODE_PATH ? node->items.at[node->items.count - 1] : node;
}

/* Moves the search for `parent` back over `step`. */
static void seek_parent(struct jn_parser *p, struct jn_node *step, struct jn_node *parent)
{
    if (!jn_enter(p->run)) {
        return;
    }
    if (step->kind == JN_NODE_NAME || step->kind == JN_NODE_WILDCARD) {
        if (--parent->level == 0) {
            step->ancestor = step->ancestor.ptr != NULL ? step->ancestor : parent->text;
            parent->text = step->ancestor;
            step->has_tuples = true;
        }
    } else if (step->kind == JN_NODE_PARENT) {
        parent->level++;
    } else if (step->kind == JN_NODE_BLOCK || step->kind == JN_NODE_PATH) {
        size_t first = step->kind == JN_NODE_BLOCK ? step->items.count : 1;
        for (size_t i = step->items.count; i > 0 && i >= first && parent->level > 0; i--) {
            step->has_tuples = true;
            seek_parent(p, step->items.at[i - 1], parent);
        }
    } else {
        jn_reject(p, "S0217: The parent operator has no step to refer to");
    }
    jn_leave(p->run);
}

/* Resolves the parent references of the path's last step against the earlier steps. */
static void resolve_parents(struct jn_parser *p, struct jn_node *path)
{
    struct jn_node **steps = path->items.at;
    const struct jn_nodes *parents = &last_step(path)->unresolved;
    for (size_t i = 0; i < parents->count; i++) {
        struct jn_node *parent = parents->at[i];
        size_t at = path->items.count - 1;
        while (parent->level > 0 && at > 0 && jn_spend(p->run, 1)) {
            at--;
            /* Consecutive steps with a focus variable have the same input. */
            if (at == 0 || steps[at]->focus.ptr == NULL || steps[at - 1]->focus.ptr == NULL) {
                seek_parent(p, steps[at], parent);
            }
        }
        if (parent->level > 0) {
            jn_nodes_add(p, &path->unresolved, parent);
        }
    }
}

static void prepare_step(struct jn_parser *p, struct jn_node *path, struct jn_node *step)
{
    if (step->kind == JN_NODE_LITERAL && step->value.type != JN_STRING) {
        p->has_literal_step = true;
    } else if (step->kind == JN_NODE_LITERAL) {
        step->kind = JN_NODE_NAME;
        step->text = jn_text(step->value);
    }
    path->keeps_singleton |= step->keeps_array;
    step->is_constructor |= step->kind == JN_NODE_ARRAY;
}

struct jn_node *jn_add_step(struct jn_parser *p, struct jn_node *left, struct jn_node *right)
{
    struct jn_node *path = jn_path_of(p, left);
    struct jn_node *previous = last_step(path);
    const struct jn_nodes *steps =
        right->kind == JN_NODE_PATH ? &right->items : &(struct jn_nodes){&right, 1, 1};
    if (right->kind != JN_NODE_PATH) {
        right->stages = right->filters;
        right->filters = (struct jn_nodes){0};
    }
    for (size_t i = 0; i < steps->count && jn_spend(p->run, 1); i++) {
        prepare_step(p, path, steps->at[i]);
        jn_nodes_add(p, &path->items, steps->at[i]);
    }
    if (right->kind != JN_NODE_SORT) {
        prepare_step(p, path, path->items.at[0]);
    }
    if (previous->kind == JN_NODE_VARIABLE && steps->at[0]->kind == JN_NODE_NAME) {
        previous->member = steps->at[0]->text;
    }
    resolve_parents(p, path);
    return path;
}

struct jn_node *jn_add_filter(struct jn_parser *p, struct jn_node *left, struct jn_node *filter)
{
    struct jn_node *step = last_step(left);
    if (step->group != NULL) {
        jn_reject(p, "S0209: A filter cannot follow a grouping expression");
    }
    for (size_t i = 0; i < filter->unresolved.count; i++) {
        struct jn_node *parent = filter->unresolved.at[i];
        if (parent->level == 1) {
            seek_parent(p, step, parent);
        } else {
            parent->level--;
        }
    }
    jn_nodes_add(p, step != left ? &step->stages : &step->filters, jn_adopt(p, step, filter));
    return left;
}

struct jn_node *jn_add_focus(struct jn_parser *p, struct jn_node *left, struct tt_str variable)
{
    struct jn_node *step = last_step(left);
    if (step->stages.count + step->filters.count > 0) {
        jn_reject(p, "S0215: A focus variable must precede the filters of its step");
    } else if (step->kind == JN_NODE_SORT) {
        jn_reject(p, "S0216: A focus variable must precede the order-by clause");
    }
    step->focus = variable;
    step->has_tuples = true;
    return left;
}

struct jn_node *jn_add_index(struct jn_parser *p, struct jn_node *left, struct tt_str variable)
{
    struct jn_node *step = last_step(left);
    if (step == left) {
        step->stages = step->filters;
        step->filters = (struct jn_nodes){0};
    }
    if (step->stages.count == 0) {
        step->index = variable;
    } else {
        struct jn_node *stage = jn_node_new(p, JN_NODE_INDEX);
        stage->text = variable;
        jn_nodes_add(p, &step->stages, stage);
    }
    step->has_tuples = true;
    return jn_path_of(p, left);
}
