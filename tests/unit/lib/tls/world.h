/* Provides the setup of most TLS tests: certificates, an acceptor, and server and client contexts.
 *
 * Ownership: world_up and world_down are a test's setup and teardown.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_LIB_TLS_WORLD_H
#define TESTS_UNIT_LIB_TLS_WORLD_H

#include "tests/unit/lib/tls/ends.h"

struct world {
    struct fixture fixture;
    struct tt_tls_context *server_tls;
    struct tt_tls_context *client_tls;
    struct acceptor acceptor;
};

static inline int world_up(void **state)
{
    struct world *world = test_calloc(1, sizeof *world);
    fixture_up(&world->fixture);
    world->server_tls = fixture_context(&world->fixture, true, "server");
    world->client_tls = fixture_context(&world->fixture, false, "user");
    acceptor_open(&world->acceptor, &world->fixture, world->server_tls);
    *state = world;
    return 0;
}

static inline int world_down(void **state)
{
    struct world *world = *state;
    acceptor_close(&world->acceptor);
    tt_tls_context_unref(world->server_tls);
    tt_tls_context_unref(world->client_tls);
    fixture_down(&world->fixture);
    test_free(world);
    return 0;
}

#endif
