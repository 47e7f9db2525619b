/* Tracks the configurations in the node's log. The newest one is active, committed ones are
 * reported to the core (rule 9), and a truncation can roll back uncommitted ones.
 * A commit must be reported before any other input, because the core loses a committed
 * configuration if a newer one arrives before it has learned of that commit. */
#include "raft/node/node_parts.h"

static struct tt_str view(const struct tt_bytes *bytes)
{
    return tt_str((const char *)bytes->ptr, bytes->size);
}

/* Sets `membership` to the newest configuration. */
static void refresh(struct tt_node *node)
{
    const struct node_config_entry *newest =
        node->config_count > 0 ? &node->configs[node->config_count - 1] : &node->config_committed;
    node->config_index = newest->index;
    node->membership.count = 0;
    if (newest->bytes) {
        int r = tt_membership_decode(view(newest->bytes), &node->membership, NULL);
        TT_ASSERT(r == 0); /* validated when received or loaded */
    }
    node_members_changed(node);
}

/* Publishes the committed configuration. Frames from servers that it excludes are dropped from now
 * on. */
static void publish_committed(struct tt_node *node)
{
    const struct node_config_entry *committed = &node->config_committed;
    if (committed->bytes &&
        node_members_committed(node, committed->index, view(committed->bytes))) {
        node_members_changed(node);
    }
}

void tt_node_report_removed(struct tt_node *node, uint64_t index)
{
    bool is_stale =
        index <= node->known_index && tt_membership_get(&node->known, node->config.id) != NULL;
    if (node->removed_index != 0 || index == 0 || is_stale) {
        return;
    }
    node->removed_index = index;
    if (node->config.io.removed != NULL) {
        node->config.io.removed(node->config.io.ctx, index);
    }
}

void node_config_push(struct tt_node *node, uint64_t index, struct tt_bytes *payload)
{
    struct tt_str config = {NULL, 0};
    struct tt_str command;
    int r = tt_membership_split(view(payload), &config, &command, NULL);
    TT_ASSERT(r == 0); /* validated when received or loaded */
    /* At most one configuration is uncommitted at a time, so the oldest in a full array is
     * committed. */
    if (node->config_count == NODE_CONFIGS_MAX) {
        tt_bytes_unref(node->config_committed.bytes);
        node->config_committed = node->configs[0];
        memmove(&node->configs[0], &node->configs[1],
                (NODE_CONFIGS_MAX - 1) * sizeof node->configs[0]);
        node->config_count--;
        publish_committed(node);
    }
    node->configs[node->config_count++] =
        (struct node_config_entry){.index = index, .bytes = tt_bytes_slice(payload, 0, config.len)};
    refresh(node);
}

void node_config_truncate(struct tt_node *node, uint64_t from_index)
{
    bool changed = false;
    while (node->config_count > 0 && node->configs[node->config_count - 1].index >= from_index) {
        tt_bytes_unref(node->configs[--node->config_count].bytes);
        changed = true;
    }
    if (changed) {
        refresh(node);
    }
}

void node_config_set(struct tt_node *node, uint64_t index, struct tt_bytes *bytes)
{
    for (size_t i = 0; i < node->config_count; i++) {
        tt_bytes_unref(node->configs[i].bytes);
    }
    node->config_count = 0;
    tt_bytes_unref(node->config_committed.bytes);
    node->config_committed =
        (struct node_config_entry){.index = index, .bytes = bytes ? tt_bytes_ref(bytes) : NULL};
    refresh(node);
    publish_committed(node);
}

void node_config_fini(struct tt_node *node)
{
    for (size_t i = 0; i < node->config_count; i++) {
        tt_bytes_unref(node->configs[i].bytes);
    }
    node->config_count = 0;
    tt_bytes_unref(node->config_committed.bytes);
    node->config_committed.bytes = NULL;
}

void node_config_commit(struct tt_node *node, uint64_t index)
{
    while (node->config_count > 0 && node->configs[0].index <= index) {
        tt_bytes_unref(node->config_committed.bytes);
        node->config_committed = node->configs[0];
        node->config_count--;
        memmove(&node->configs[0], &node->configs[1], node->config_count * sizeof node->configs[0]);
        publish_committed(node);
        if (NODE_FAULT(node, config_not_fed)) {
            continue;
        }
        struct raft_event event = {.type = RAFT_CONFIGURATION};
        event.configuration.index = node->config_committed.index;
        int r = tt_membership_to_raft(view(node->config_committed.bytes), &event.configuration.conf,
                                      NULL);
        TT_ASSERT(r == 0);
        if (!node_step(node, &event, NULL)) {
            return;
        }
    }
}
