#include "agent/site/node_sizes.h"

static bool fits(struct node_size request, struct node_size node)
{
    return request.cpu <= node.cpu && request.memory <= node.memory;
}

void node_sizes_add(struct node_sizes *sizes, struct node_size node)
{
    size_t count = 0;
    if (node_sizes_fit(sizes, node)) {
        return;
    }
    for (size_t i = 0; i < sizes->count; i++) {
        if (!fits(sizes->items[i], node)) {
            sizes->items[count++] = sizes->items[i];
        }
    }
    if (count == NODE_SIZES_MAX) {
        struct node_size last = sizes->items[--count];
        node.cpu = last.cpu > node.cpu ? last.cpu : node.cpu;
        node.memory = last.memory > node.memory ? last.memory : node.memory;
    }
    sizes->items[count] = node;
    sizes->count = count + 1;
}

bool node_sizes_fit(const struct node_sizes *sizes, struct node_size request)
{
    for (size_t i = 0; i < sizes->count; i++) {
        if (fits(request, sizes->items[i])) {
            return true;
        }
    }
    return false;
}
