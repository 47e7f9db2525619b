/* Runs up to three peer transports on loopback with real certificates, and provides raw peers that
 * send hand-built frames.
 *
 * Ownership: world_up and world_down are a test's setup and teardown.
 * Thread: the test's thread, which acts as the core of every node.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RAFT_TRANSPORT_TRANSPORT_WORLD_H
#define TESTS_UNIT_RAFT_TRANSPORT_TRANSPORT_WORLD_H

#include "base/intmath.h"
#include "raft/storage/disk_memory.h"
#include "raft/transport/transport.h"
#include "raft/transport/transport_frame.h"
#include "tests/support/kept_port.h"
#include "tests/unit/lib/tls/ends.h"

#define CLUSTER_ID "11111111-2222-3333-4444-555555555555"
/* WAIT_MS exists only so that a broken test fails instead of hanging. */
enum { NODES = 3, PART_SIZE = 65536, WAIT_MS = 30000, TEXT = 8, BLOB = 9 };

struct node {
    struct tt_transport *transport; /* NULL: stopped */
    struct tt_mailbox *box;         /* the core's mailbox, drained by the test */
    uint64_t id;
    uint16_t port;
    bool reachable[NODES + 1]; /* by id */
    bool absent[NODES + 1];    /* by peer id: its port is closed */
    bool stopped;
    struct tt_peer_directory *directory;
    uint64_t disowned_by;       /* peer that knows another incarnation of this id */
    uint64_t removed_index;     /* index from the removal notice */
    uint64_t text_count;        /* frames of type TEXT */
    uint64_t blob_count;        /* frames of type BLOB */
    uint64_t blob_size;         /* total bytes in BLOB frames */
    uint64_t last_value;        /* the number in the newest TEXT frame */
    bool in_order;              /* TEXT numbers were strictly increasing */
    uint64_t blobs_before_text; /* blob_count at the newest TEXT frame */
    struct tt_transport_stats stats;
};

struct world {
    struct fixture fixture;
    struct tt_tls_context *server_tls[NODES + 1]; /* by id */
    struct tt_tls_context *client_tls[NODES + 1];
    struct node nodes[NODES + 1];
    struct tt_disk_memory *disks[NODES + 1]; /* disks for the peer directories */
    uint16_t ports[NODES + 1];               /* by id; reserved while a node is down */
    int port_fds[NODES + 1];                 /* sockets that reserve the ports */
    struct tt_transport_config overrides;    /* limits for the next node_up */
};

struct tt_member member_of(const struct world *world, uint64_t id);
void node_up_as(struct world *world, uint64_t id, uint64_t claimed_id);
void node_up(struct world *world, uint64_t id);
void node_set_peers(struct world *world, uint64_t id, size_t count);
void drain(struct world *world);
void node_down(struct world *world, uint64_t id);
void send_text(struct world *world, uint64_t from, uint64_t to, uint64_t value);
void send_blob(struct world *world, uint64_t from, uint64_t to, enum tt_transport_channel channel,
               size_t size);
int world_up(void **state);
void world_defer_revocation(struct world *world, unsigned id);
int world_down(void **state);
bool all_reachable(const struct world *world, size_t count);
void cluster_up(struct world *world, size_t count);
void raw_connect(struct world *world, struct end *end, uint64_t id);
void raw_frame(struct end *end, uint8_t type, struct tt_bytes *payload, bool corrupt);
struct tt_bytes *raw_hello(uint64_t from, uint64_t to);
bool end_is_closed(void *ctx);
bool end_has_data(void *ctx);
void raw_world(struct world *world);

#define WAIT_UNTIL(world, condition)                                                               \
    do {                                                                                           \
        uint64_t end_ms_ = tt_clock_ms(tt_clock_real()) + WAIT_MS;                                 \
        while (!(condition) && tt_clock_ms(tt_clock_real()) < end_ms_) {                           \
            drain(world);                                                                          \
            uv_sleep(1);                                                                           \
        }                                                                                          \
        assert_true(condition);                                                                    \
    } while (0)

#define TRANSPORT_TEST(name) cmocka_unit_test_setup_teardown(name, world_up, world_down)

#endif
