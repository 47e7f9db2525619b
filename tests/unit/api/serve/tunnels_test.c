/* Tests the limits on tunnels to agents, in total and per client. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/serve/worker.h"

enum { MAX = 8, REQUESTS = 12 };

static void one_client_cannot_take_all_tunnels(void **state)
{
    struct tt_api_worker *worker = TT_NEW(struct tt_api_worker);
    struct api_request *all = tt_xcalloc(REQUESTS, sizeof *all);
    (void)state;
    tt_list_init(&worker->tunnels.requests);
    tt_list_init(&worker->tunnels.lingering);
    worker->tunnels.max = MAX;
    for (size_t i = 0; i < REQUESTS; i++) {
        all[i].worker = worker;
        all[i].subject.actor = i < 5 ? TT_STR("ann") : i < 9 ? TT_STR("bob") : TT_STR("eve");
        tt_list_init(&all[i].tunnel);
        bool fits = i < 4 || i == 5 || i == 6 || i == 9; /* each client gets half of the rest */
        assert_int_equal(api_tunnel_acquire(&all[i], NULL), fits ? TT_OK : TT_EBUSY);
    }
    void *reservation = api_tunnel_linger(&all[9]);
    api_tunnel_release(&all[9]);
    assert_int_equal(api_tunnel_acquire(&all[9], NULL), TT_EBUSY); /* it still counts for eve */
    api_tunnel_closed(reservation);
    assert_int_equal(api_tunnel_acquire(&all[9], NULL), TT_OK);
    api_tunnel_release(&all[0]);
    api_tunnel_release(&all[0]); /* a second release is a no-op */
    assert_int_equal(worker->tunnels.count, MAX - 2);
    assert_int_equal(api_tunnel_acquire(&all[10], NULL), TT_OK);
    for (size_t i = 0; i < REQUESTS; i++) {
        api_tunnel_release(&all[i]);
    }
    assert_int_equal(worker->tunnels.count, 0);
    tt_free(all);
    tt_free(worker);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(one_client_cannot_take_all_tunnels)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
