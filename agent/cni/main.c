/* The CNI plugin that the container runtime executes. It forwards the runtime's request to the node
 * agent and prints the response. The agent owns all addresses and rules.
 *
 * The binary is installed as "tutti", and also as "loopback" if the runtime needs a plugin of that
 * name and has none. If the agent is not running, the plugin returns an error and the runtime
 * retries.
 * Source: CNI specification 1.0.0. */
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/json.h"
#include "lib/json/json.h"

enum { CONFIG_MAX = 128 << 10, REQUEST_MAX = 192 << 10, RESPONSE_MAX = 64 << 10 };

static int fail(const struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf out;
    struct tt_json_writer json;
    char text[512];
    (void)tt_err_format(err, text, sizeof text); /* truncation is acceptable */
    tt_buf_init(&out, RESPONSE_MAX);
    tt_json_begin(&json, &out);
    tt_json_object(&json, NULL);
    tt_json_c(&json, "cniVersion", "1.0.0");
    tt_json_u64(&json, "code", 11); /* "try again later" */
    tt_json_c(&json, "msg", text);
    tt_json_object_end(&json);
    (void)puts(out.ptr); /* the exit code also reports failure */
    return EXIT_FAILURE;
}

static const char *env_or_empty(const char *name)
{
    const char *value = getenv(name);
    return value != NULL ? value : "";
}

static int read_all(int fd, struct tt_buf *in, struct tt_err *err)
{
    for (;;) {
        char *at = tt_buf_reserve(in, 4096);
        ssize_t size = at != NULL ? read(fd, at, 4096) : 0;
        if (at == NULL) {
            return TT_FAIL(err, TT_ETOOLARGE, "input exceeds %zu bytes", in->size_max);
        }
        if (size <= 0) {
            return size == 0 ? TT_OK : TT_FAIL_ERRNO(err, errno, "read");
        }
        in->len += (size_t)size;
    }
}

/* ---- "loopback" ---- */

static int set_loopback_up(struct tt_err *err)
{
    struct ifreq request = {.ifr_name = "lo", .ifr_flags = IFF_UP | IFF_RUNNING};
    int namespace = open(env_or_empty("CNI_NETNS"), O_RDONLY | O_CLOEXEC);
    if (namespace < 0 || setns(namespace, CLONE_NEWNET) != 0) {
        return TT_FAIL_ERRNO(err, errno, "enter the network namespace %s",
                             env_or_empty("CNI_NETNS"));
    }
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    return fd >= 0 && ioctl(fd, SIOCSIFFLAGS, &request) == 0
               ? TT_OK
               : TT_FAIL_ERRNO(err, errno, "set the loopback interface up");
}

static int run_loopback(const char *command)
{
    struct tt_err err;
    tt_err_init(&err);
    if (strcmp(command, "ADD") != 0) {
        return EXIT_SUCCESS; /* lo is removed with its namespace */
    }
    if (set_loopback_up(&err) != TT_OK) {
        return fail(&err);
    }
    (void)puts("{\"cniVersion\":\"0.3.1\",\"interfaces\":[{\"name\":\"lo\"}],"
               "\"ips\":[{\"version\":\"4\",\"address\":\"127.0.0.1/8\",\"interface\":0}]}");
    return EXIT_SUCCESS;
}

/* ---- "tutti" ---- */

static int connect_agent(struct tt_str path, struct tt_err *err)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (path.len == 0 || path.len >= sizeof address.sun_path) {
        return TT_FAIL(err, TT_EBADREQUEST, "the CNI configuration has no valid socket path");
    }
    memcpy(address.sun_path, path.ptr, path.len);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || connect(fd, (const struct sockaddr *)&address, sizeof address) != 0) {
        return TT_FAIL_ERRNO(err, errno, "connect to the node agent at %s", address.sun_path);
    }
    return fd;
}

static int call_agent(int fd, struct tt_str request, struct tt_buf *response, struct tt_err *err)
{
    while (request.len > 0) {
        ssize_t size = write(fd, request.ptr, request.len);
        if (size <= 0) {
            return TT_FAIL_ERRNO(err, errno, "write to the node agent");
        }
        request = tt_str_skip(request, (size_t)size);
    }
    if (shutdown(fd, SHUT_WR) != 0) {
        return TT_FAIL_ERRNO(err, errno, "write to the node agent");
    }
    int r = read_all(fd, response, err);
    return r != TT_OK || response->len > 0
               ? r
               : TT_FAIL(err, TT_ECLOSED, "the node agent exited before responding");
}

static void write_request(struct tt_buf *out, const char *command, struct tt_str config)
{
    struct tt_json_writer json;
    tt_json_begin(&json, out);
    tt_json_object(&json, NULL);
    tt_json_c(&json, "command", command);
    tt_json_c(&json, "sandbox", env_or_empty("CNI_CONTAINERID"));
    tt_json_c(&json, "namespace", env_or_empty("CNI_NETNS"));
    tt_json_c(&json, "interface", env_or_empty("CNI_IFNAME"));
    tt_json_c(&json, "args", env_or_empty("CNI_ARGS"));
    tt_json_raw(&json, "config", config);
    tt_json_object_end(&json);
}

static int run_tutti(const char *command, struct tt_buf *response, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, 16 * CONFIG_MAX);
    TT_AUTO_BUF struct tt_buf config;
    TT_AUTO_BUF struct tt_buf request;
    yyjson_doc *doc = NULL;
    tt_buf_init(&config, CONFIG_MAX);
    tt_buf_init(&request, REQUEST_MAX);
    int r = read_all(STDIN_FILENO, &config, err);
    if (r == TT_OK) {
        r = tt_json_read(arena, tt_buf_view(&config), &doc, err);
    }
    if (r != TT_OK) {
        return TT_WRAP(err, r, "read the CNI configuration");
    }
    write_request(&request, command, tt_buf_view(&config));
    int fd = connect_agent(tt_json_get_str(yyjson_doc_get_root(doc), "socket"), err);
    return fd < 0 ? fd : call_agent(fd, tt_buf_view(&request), response, err);
}

int main(int argc, char **argv)
{
    const char *command = env_or_empty("CNI_COMMAND");
    TT_AUTO_BUF struct tt_buf response = {0};
    struct tt_err err;
    tt_err_init(&err);
    if (strcmp(command, "VERSION") == 0) {
        (void)puts("{\"cniVersion\":\"1.0.0\",\"supportedVersions\":[\"0.3.0\",\"0.3.1\","
                   "\"0.4.0\",\"1.0.0\"]}");
        return EXIT_SUCCESS;
    }
    if (argc > 0 && tt_str_ends(tt_str_c(argv[0]), TT_STR("loopback"))) {
        return run_loopback(command);
    }
    tt_buf_init(&response, RESPONSE_MAX);
    if (run_tutti(command, &response, &err) != TT_OK) {
        return fail(&err);
    }
    /* The exit code also reports the result. */
    (void)fwrite(response.ptr + 1, 1, response.len - 1, stdout);
    return response.ptr[0] == '0' ? EXIT_SUCCESS : EXIT_FAILURE;
}
