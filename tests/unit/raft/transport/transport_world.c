#include "tests/unit/raft/transport/transport_world.h"

static void on_received(void *ctx, uint64_t peer_id, const char *peer_name, uint8_t type,
                        struct tt_bytes *payload)
{
    struct node *node = ctx;
    assert_true(peer_id >= 1 && peer_id <= NODES && peer_id != node->id);
    assert_true(peer_name[0] == 's' && (uint64_t)(peer_name[1] - '0') == peer_id);
    if (type == TEXT) {
        assert_true(payload->size >= 8);
        uint64_t value = tt_le64_get(payload->ptr);
        node->in_order = node->in_order && value > node->last_value;
        node->last_value = value;
        node->text_count++;
        node->blobs_before_text = node->blob_count;
    } else {
        node->blob_count++;
        node->blob_size += payload->size;
    }
    tt_bytes_unref(payload);
}

static void on_reach(void *ctx, uint64_t peer_id, enum tt_transport_reach reach)
{
    struct node *node = ctx;
    node->reachable[peer_id] = reach == TT_TRANSPORT_CONNECTED;
    node->absent[peer_id] = reach == TT_TRANSPORT_ABSENT;
}

static void on_removed(void *ctx, uint64_t peer_id, uint64_t index)
{
    (void)peer_id;
    ((struct node *)ctx)->removed_index = index;
}

static void on_disowned(void *ctx, uint64_t peer_id)
{
    ((struct node *)ctx)->disowned_by = peer_id;
}

static void on_stats(void *ctx, const struct tt_transport_stats *stats)
{
    ((struct node *)ctx)->stats = *stats;
}

static void on_stopped(void *ctx)
{
    struct node *node = ctx;
    tt_transport_free(node->transport);
    tt_peer_directory_free(node->directory);
    node->transport = NULL;
    node->stopped = true;
}

struct tt_member member_of(const struct world *world, uint64_t id)
{
    struct tt_member member = {.id = id, .role = TT_ROLE_VOTER};
    (void)snprintf(member.name, sizeof member.name, "s%u", (unsigned)id);
    (void)snprintf(member.peer_address, sizeof member.peer_address, "127.0.0.1:%u",
                   (unsigned)world->nodes[id].port);
    return member;
}

void node_up_as(struct world *world, uint64_t id, uint64_t claimed_id)
{
    struct node *node = &world->nodes[id];
    struct tt_err err;
    tt_err_init(&err);
    struct tt_mailbox *box = node->box;
    *node = (struct node){.id = id, .box = box, .in_order = true};
    if (node->box == NULL) {
        node->box = tt_mailbox_new(1024, NULL, NULL);
    }
    struct tt_transport_config config = world->overrides;
    config.self_id = claimed_id;
    config.cluster = "test";
    config.cluster_id = CLUSTER_ID;
    config.incarnation = config.incarnation != 0 ? config.incarnation : 100 + id;
    fixture_must(tt_peer_directory_open(tt_disk_memory_disk(world->disks[id]), "member", CLUSTER_ID,
                                        &node->directory, &err),
                 &err);
    config.peer_directory = node->directory;
    config.incarnation_mismatch = on_disowned;
    config.removed = on_removed;
    config.host = "127.0.0.1";
    config.port = world->ports[id];
    config.server_tls = world->server_tls[id];
    config.client_tls = world->client_tls[id];
    config.deliver_to = node->box;
    config.received = on_received;
    config.reach = on_reach;
    config.stats = on_stats;
    config.ctx = node;
    config.backoff_ms_min = config.backoff_ms_min != 0 ? config.backoff_ms_min : 10;
    config.backoff_ms_max = config.backoff_ms_max != 0 ? config.backoff_ms_max : 100;
    fixture_must(tt_transport_new(&config, &node->transport, &err), &err);
    node->port = tt_transport_port(node->transport);
    fixture_must(tt_transport_start(node->transport, &err), &err);
}

void node_up(struct world *world, uint64_t id)
{
    node_up_as(world, id, id);
}

void node_set_peers(struct world *world, uint64_t id, size_t count)
{
    struct tt_member members[NODES];
    for (size_t i = 0; i < count; i++) {
        members[i] = member_of(world, i + 1);
    }
    tt_transport_set_peers(world->nodes[id].transport, members, count);
}

void drain(struct world *world)
{
    for (uint64_t id = 1; id <= NODES; id++) {
        if (world->nodes[id].box != NULL) {
            (void)tt_mailbox_drain(world->nodes[id].box);
        }
    }
}

void node_down(struct world *world, uint64_t id)
{
    struct node *node = &world->nodes[id];
    if (node->transport != NULL) {
        tt_transport_stop(node->transport, on_stopped, node);
        WAIT_UNTIL(world, node->stopped);
    }
}

void send_text(struct world *world, uint64_t from, uint64_t to, uint64_t value)
{
    uint8_t text[16];
    tt_le64_put(text, value);
    tt_le64_put(text + 8, ~value);
    struct tt_bytes *parts[2] = {tt_bytes_new(text, 8), tt_bytes_new(text + 8, 8)};
    tt_transport_send(world->nodes[from].transport, to, TT_TRANSPORT_FAST, TEXT, parts, 2);
    tt_bytes_unref(parts[0]);
    tt_bytes_unref(parts[1]);
}

void send_blob(struct world *world, uint64_t from, uint64_t to, enum tt_transport_channel channel,
               size_t size)
{
    uint8_t *data = NULL;
    struct tt_bytes *part = tt_bytes_new_uninit(size, &data);
    memset(data, 'b', size);
    tt_transport_send(world->nodes[from].transport, to, channel, BLOB, &part, 1);
    tt_bytes_unref(part);
}

int world_up(void **state)
{
    struct world *world = test_calloc(1, sizeof *world);
    fixture_up(&world->fixture);
    for (unsigned id = 1; id <= NODES; id++) {
        char name[16];
        char paths[3][FIXTURE_PATH_SIZE];
        struct tt_err err;
        (void)snprintf(name, sizeof name, "s%u", id);
        world->port_fds[id] = kept_port(&world->ports[id]);
        world->disks[id] = tt_disk_memory_new();
        assert_int_equal(tt_disk_mkdir(tt_disk_memory_disk(world->disks[id]), "member", NULL), 0);
        fixture_issue(&world->fixture, world->fixture.ca,
                      &(struct tt_pki_subject){.role = TT_IDENTITY_SERVER, .name = name}, name);
        for (int server = 0; server < 2; server++) {
            struct tt_tls_config config = fixture_config(server == 1, paths, &world->fixture, name);
            config.alpn = TT_TRANSPORT_ALPN;
            tt_err_init(&err);
            fixture_must(
                tt_tls_context_new(
                    &config, server == 1 ? &world->server_tls[id] : &world->client_tls[id], &err),
                &err);
        }
    }
    *state = world;
    return 0;
}

/* Lets revoked peers complete the TLS handshake with server `id`, as in production. */
void world_defer_revocation(struct world *world, unsigned id)
{
    char name[16];
    char paths[3][FIXTURE_PATH_SIZE];
    struct tt_err err;
    tt_err_init(&err);
    (void)snprintf(name, sizeof name, "s%u", id);
    struct tt_tls_config config = fixture_config(true, paths, &world->fixture, name);
    config.alpn = TT_TRANSPORT_ALPN;
    config.client_auth = TT_TLS_CLIENT_OWNER_CHECKS;
    tt_tls_context_unref(world->server_tls[id]);
    fixture_must(tt_tls_context_new(&config, &world->server_tls[id], &err), &err);
}

int world_down(void **state)
{
    struct world *world = *state;
    for (uint64_t id = 1; id <= NODES; id++) {
        node_down(world, id);
        if (world->nodes[id].box != NULL) {
            tt_mailbox_close(world->nodes[id].box);
            (void)tt_mailbox_drain(world->nodes[id].box);
            tt_mailbox_free(world->nodes[id].box);
            world->nodes[id].box = NULL;
        }
        tt_tls_context_unref(world->server_tls[id]);
        tt_tls_context_unref(world->client_tls[id]);
        tt_disk_memory_free(world->disks[id]);
        (void)close(world->port_fds[id]);
    }
    fixture_down(&world->fixture);
    test_free(world);
    return 0;
}

bool all_reachable(const struct world *world, size_t count)
{
    bool all = true;
    for (uint64_t id = 1; id <= count; id++) {
        for (uint64_t peer = 1; peer <= count; peer++) {
            all = all && (peer == id || world->nodes[id].reachable[peer]);
        }
    }
    return all;
}

/* Starts nodes 1 to `count` and waits until all of them are connected to each other. */
void cluster_up(struct world *world, size_t count)
{
    for (uint64_t id = 1; id <= count; id++) {
        node_up(world, id);
    }
    for (uint64_t id = 1; id <= count; id++) {
        node_set_peers(world, id, count);
    }
    WAIT_UNTIL(world, all_reachable(world, count));
}

void raw_connect(struct world *world, struct end *end, uint64_t id)
{
    struct tt_err err;
    tt_err_init(&err);
    *end = (struct end){.fixture = &world->fixture};
    struct tt_tls_stream_config config = end_config(end, world->client_tls[id]);
    fixture_must(
        tt_tls_stream_connect(&config, "127.0.0.1", world->nodes[1].port, &end->stream, &err),
        &err);
}

void raw_frame(struct end *end, uint8_t type, struct tt_bytes *payload, bool corrupt)
{
    uint8_t header[TT_FRAME_HEADER_SIZE];
    tt_frame_header(header, type, &payload, 1);
    header[11] ^= corrupt ? 1 : 0;
    assert_int_equal(tt_tls_stream_write(end->stream, tt_str((char *)header, sizeof header)), 0);
    assert_int_equal(
        tt_tls_stream_write(end->stream, tt_str((const char *)payload->ptr, payload->size)), 0);
    tt_tls_stream_flush(end->stream);
    tt_bytes_unref(payload);
}

struct tt_bytes *raw_hello(uint64_t from, uint64_t to)
{
    struct tt_hello hello = {.from = from, .to = to, .channel = TT_TRANSPORT_FAST};
    hello.from_incarnation = 100 + from;
    (void)snprintf(hello.cluster_id, sizeof hello.cluster_id, "%s", CLUSTER_ID);
    return tt_hello_encode(&hello);
}

bool end_is_closed(void *ctx)
{
    return ((struct end *)ctx)->closed;
}

bool end_has_data(void *ctx)
{
    return ((struct end *)ctx)->received_size > 0 || ((struct end *)ctx)->closed;
}

void raw_world(struct world *world)
{
    node_up(world, 1);
    world->nodes[2].port = 1; /* closed port: only incoming connections matter */
    node_set_peers(world, 1, 2);
    world->nodes[2].port = 0;
}
