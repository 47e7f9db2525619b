/* Tests pod address allocation: no duplicates, no leaks, and an error when the range is
 * exhausted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "agent/network/attachments.h"
#include "base/clock.h"
#include "base/file.h"

struct fixture {
    char directory[64];
    struct attachments *attachments;
    struct tt_arena *arena;
};

static int set_up(void **state)
{
    struct fixture *fixture = TT_NEW(struct fixture);
    struct tt_cidr range;
    (void)snprintf(fixture->directory, sizeof fixture->directory, "/tmp/tutti-book-XXXXXX");
    assert_non_null(mkdtemp(fixture->directory));
    assert_int_equal(attachments_new(fixture->directory, &fixture->attachments, NULL), 0);
    assert_true(tt_cidr_parse(TT_STR("10.244.3.0/29"), &range));
    attachments_set_range(fixture->attachments, range);
    fixture->arena = tt_arena_new(4096, 1 << 20);
    *state = fixture;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *fixture = *state;
    attachments_free(fixture->attachments);
    tt_arena_free(fixture->arena);
    assert_int_equal(tt_dir_remove_tree(fixture->directory, NULL), 0);
    tt_free(fixture);
    return 0;
}

static int add(struct fixture *fixture, const char *sandbox, const char *ports, uint32_t *address)
{
    const struct attachment *entry = NULL;
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(fixture->arena, tt_str_c(ports), &doc, NULL), 0);
    const struct attachment_pod pod = {TT_STR("default/web"), TT_STR(""), 0};
    int r = attachments_add(fixture->attachments, tt_str_c(sandbox), &pod, yyjson_doc_get_root(doc),
                            &entry, NULL);
    *address = r == 0 ? entry->address : 0;
    return r;
}

static void addresses_are_allocated_until_exhausted(void **state)
{
    struct fixture *fixture = *state;
    static const char *const names[] = {"a", "b", "c", "d", "e"};
    uint32_t address = 0;
    for (uint32_t i = 0; i < 5; i++) { /* 8 minus the network, node and last addresses */
        assert_int_equal(add(fixture, names[i], "[]", &address), 0);
        assert_int_equal(address, 0x0af40302 + i);
    }
    assert_int_equal(add(fixture, "f", "[]", &address), TT_EBUSY);
    assert_int_equal(add(fixture, "c", "[]", &address), 0);
    assert_int_equal(address, 0x0af40304); /* its existing address */
    attachments_remove(fixture->attachments, TT_STR("b"));
    assert_int_equal(add(fixture, "f", "[]", &address), 0);
    assert_int_equal(address, 0x0af40303);
}

static void host_port_maps_to_one_pod(void **state)
{
    struct fixture *fixture = *state;
    static const char web[] = "[{\"hostPort\":8080,\"containerPort\":80,\"protocol\":\"tcp\"}]";
    static const char one[] = "[{\"HostPort\":8080,\"ContainerPort\":80,\"Protocol\":\"TCP\","
                              "\"HostIP\":\"10.0.0.1\"}]";
    static const char dns[] = "[{\"hostPort\":8080,\"containerPort\":53,\"protocol\":\"UDP\"}]";
    uint32_t address;
    assert_int_equal(add(fixture, "a", web, &address), 0);
    assert_int_equal(add(fixture, "b", web, &address), TT_EEXISTS);
    assert_int_equal(add(fixture, "b", one, &address), TT_EEXISTS);
    assert_int_equal(add(fixture, "b", dns, &address), 0);
    attachments_remove(fixture->attachments, TT_STR("a"));
    assert_int_equal(add(fixture, "c", one, &address), 0);
}

static void repeated_host_port_has_the_last_mapping(void **state)
{
    struct fixture *fixture = *state;
    static const char ports[] =
        "[{\"hostPort\":8080,\"containerPort\":80,\"protocol\":\"tcp\"},"
        "{\"hostPort\":8080,\"containerPort\":81,\"protocol\":\"udp\"},"
        "{\"hostPort\":8080,\"containerPort\":82,\"protocol\":\"tcp\",\"hostIP\":\"10.0.0.1\"},"
        "{\"hostPort\":8080,\"containerPort\":83,\"protocol\":\"tcp\",\"hostIP\":\"0.0.0.0\"}]";
    uint32_t address;
    assert_int_equal(add(fixture, "a", ports, &address), 0);
    const struct attachment *entry = attachments_get(fixture->attachments, TT_STR("a"));
    assert_int_equal(entry->port_count, 3);
    assert_int_equal(entry->ports[0].port, 83);
}

static void an_address_without_a_link_is_free_after_a_restart(void **state)
{
    struct fixture *fixture = *state;
    uint32_t address;
    size_t cursor = 0;
    assert_int_equal(add(fixture, "a", "[]", &address), 0);
    attachments_free(fixture->attachments);
    assert_int_equal(attachments_new(fixture->directory, &fixture->attachments, NULL), 0);
    assert_null(attachments_next(fixture->attachments, &cursor));
}

static void new_allocation_is_not_stale(void **state)
{
    struct fixture *fixture = *state;
    uint32_t address;
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    assert_int_equal(add(fixture, "a", "[]", &address), 0);
    assert_false(attachments_check_stale(fixture->attachments, TT_STR("a"), now_ms));
    assert_true(attachments_check_stale(fixture->attachments, TT_STR("a"), now_ms + 600000));
}

static void invalid_sandbox_ids_are_rejected(void **state)
{
    struct fixture *fixture = *state;
    uint32_t address;
    assert_int_equal(add(fixture, "../a", "[]", &address), TT_EBADREQUEST);
    assert_int_equal(add(fixture, "", "[]", &address), TT_EBADREQUEST);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(addresses_are_allocated_until_exhausted, set_up, tear_down),
        cmocka_unit_test_setup_teardown(repeated_host_port_has_the_last_mapping, set_up, tear_down),
        cmocka_unit_test_setup_teardown(host_port_maps_to_one_pod, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_address_without_a_link_is_free_after_a_restart, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(new_allocation_is_not_stale, set_up, tear_down),
        cmocka_unit_test_setup_teardown(invalid_sandbox_ids_are_rejected, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
