/* Tests notification of the service manager over file system and abstract sockets. */
#include "base/service.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static void assert_notified_at(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    char text[32] = "";
    size_t size = strlen(path);
    memcpy(address.sun_path, path, size);
    if (path[0] == '@') {
        address.sun_path[0] = '\0';
    }
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    socklen_t length = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + size);
    assert_int_equal(bind(fd, (struct sockaddr *)&address, length), 0);
    assert_int_equal(setenv("NOTIFY_SOCKET", path, 1), 0);
    tt_service_notify("READY=1");
    assert_int_equal(recv(fd, text, sizeof text - 1, MSG_DONTWAIT), 7);
    assert_string_equal(text, "READY=1");
    assert_int_equal(close(fd), 0);
}

static void service_manager_is_notified(void **state)
{
    char path[64];
    (void)state;
    (void)snprintf(path, sizeof path, "/tmp/tutti-notify-%ld", (long)getpid());
    assert_notified_at(path);
    assert_int_equal(unlink(path), 0);
    (void)snprintf(path, sizeof path, "@tutti-notify-%ld", (long)getpid());
    assert_notified_at(path);
}

static void without_a_manager_nothing_happens(void **state)
{
    (void)state;
    assert_int_equal(unsetenv("NOTIFY_SOCKET"), 0);
    tt_service_notify("READY=1");
    assert_int_equal(setenv("NOTIFY_SOCKET", "/tmp/tutti-no-listener", 1), 0);
    tt_service_notify("READY=1");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(service_manager_is_notified),
        cmocka_unit_test(without_a_manager_nothing_happens),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
