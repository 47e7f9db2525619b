/* Tests that the DNS server responds independently of the thread that updates its tables, in a
 * network namespace of the test's own. */
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>
#include <net/if.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "agent/network/dns/dns_server.h"
#include "model/kinds/core/service_range.h"

enum { WAIT_MS = 60000, ROUNDS = 200, ANSWER_COUNT_AT = 7 };

static const char query[] = "\0\7\1\0\0\1\0\0\0\0\0\0\3web\2ns\3svc\7cluster\5local\0\0\1\0\1";
static const char service[] = "{\"spec\":{\"clusterIP\":\"None\"}}";
static const char slice[] =
    "{\"metadata\":{\"labels\":{\"kubernetes.io/service-name\":\"web\"}},"
    "\"addressType\":\"IPv4\",\"endpoints\":[{\"addresses\":[\"10.1.2.3\"]}]}";

/* Enters a new network namespace that has the DNS address. Returns a UDP socket that is connected
 * to that address. */
static int open_client(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(TT_SERVICE_DNS)}};
    struct ifreq request = {.ifr_name = "lo", .ifr_flags = IFF_UP};
    if (unshare(CLONE_NEWNET) != 0) {
        print_message("skipped: no network namespace\n");
        skip();
    }
    int fd = socket(AF_INET, SOCK_DGRAM, 0);
    assert_int_equal(ioctl(fd, SIOCSIFFLAGS, &request), 0);
    memcpy(&request.ifr_addr, &address, sizeof address);
    assert_int_equal(ioctl(fd, SIOCSIFADDR, &request), 0);
    address.sin_port = htons(53);
    assert_int_equal(connect(fd, (const struct sockaddr *)&address, sizeof address), 0);
    return fd;
}

static yyjson_val *parse(struct tt_arena *arena, const char *text)
{
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(arena, tt_str_c(text), &doc, NULL), TT_OK);
    return yyjson_doc_get_root(doc);
}

static void responds_while_the_owner_updates_and_blocks(void **state)
{
    struct pollfd client = {.fd = open_client(), .events = POLLIN};
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    yyjson_val *headless = parse(arena, service), *endpoints = parse(arena, slice);
    struct services *services = services_new(NULL);
    struct throttle *throttle = throttle_new(NULL);
    struct dns_server *server = NULL;
    (void)state;
    services_set(services, TT_STR("ns"), TT_STR("web"), headless);
    services_set_slice(services, TT_STR("ns"), TT_STR("web"), endpoints);
    assert_int_equal(dns_server_new(services, throttle, &server, NULL), TT_OK);
    for (int i = 0; i < ROUNDS; i++) {
        char name[32], response[512];
        (void)snprintf(name, sizeof name, "n%d/pod", i);
        /* A new account has its full share, however slow the machine is. */
        throttle_add_pod(throttle, TT_SERVICE_DNS, tt_str_c(name));
        assert_int_equal(send(client.fd, query, sizeof query - 1, 0), sizeof query - 1);
        throttle_add_pod(throttle, (uint32_t)i + 1, tt_str_c(name));
        services_set(services, TT_STR("other"), tt_str_c(name), headless);
        services_set(services, TT_STR("ns"), TT_STR("web"), headless);
        services_set_slice(services, TT_STR("ns"), TT_STR("web"), endpoints);
        assert_int_equal(poll(&client, 1, WAIT_MS), 1);
        assert_true(recv(client.fd, response, sizeof response, 0) > ANSWER_COUNT_AT);
        assert_int_equal(response[ANSWER_COUNT_AT], 1);
    }
    dns_server_free(server);
    throttle_free(throttle);
    services_free(services);
    (void)close(client.fd);
}

static void fails_to_start_until_the_port_is_free(void **state)
{
    int fd = open_client();
    struct services *services = services_new(NULL);
    struct throttle *throttle = throttle_new(NULL);
    struct dns_server *first = NULL, *second = NULL;
    (void)state;
    assert_int_equal(dns_server_new(services, throttle, &first, NULL), TT_OK);
    assert_int_not_equal(dns_server_new(services, throttle, &second, NULL), TT_OK);
    dns_server_free(first);
    assert_int_equal(dns_server_new(services, throttle, &second, NULL), TT_OK);
    dns_server_free(second);
    throttle_free(throttle);
    services_free(services);
    (void)close(fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(responds_while_the_owner_updates_and_blocks),
        cmocka_unit_test(fails_to_start_until_the_port_is_free),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
