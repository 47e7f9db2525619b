/* Each command uses its own connection, and must fit into one buffer of HAProxy. */
#include "agent/ingress/runtime.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "agent/ingress/config.h"
#include "agent/ingress/haproxy.h"
#include "base/file.h"
#include "base/log.h"
#include "base/map.h"
#include "lib/tls/pki.h"

enum { TEXT_SIZE = 1024, TIMEOUT_S = 30 };
enum { LEAK_MAX = 96 << 10 }; /* covers ordinary chains, whose clients must not see a substitute */

static int connect_to(const char *dir)
{
    const struct timeval timeout = {.tv_sec = TIMEOUT_S};
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int dir_fd = open(dir, O_PATH | O_CLOEXEC); /* its path may be too long for an address */
    if (dir_fd < 0) {
        return -1;
    }
    (void)snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/admin.sock",
                   dir_fd);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && (setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) != 0 ||
                    setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) != 0 ||
                    connect(fd, (const struct sockaddr *)&address, sizeof address) != 0)) {
        (void)close(fd);
        fd = -1;
    }
    (void)close(dir_fd);
    return fd;
}

static bool send_text(int fd, struct tt_str text)
{
    return send(fd, text.ptr, text.len, MSG_NOSIGNAL) == (ssize_t)text.len;
}

/* Reports whether HAProxy reads all of a text as one payload, which an empty line terminates. */
static bool is_payload(struct tt_str text)
{
    return text.len <= RUNTIME_PAYLOAD_MAX && text.ptr[0] != '\n' &&
           text.ptr[text.len - 1] == '\n' && memmem(text.ptr, text.len, "\n\n", 2) == NULL &&
           memchr(text.ptr, '\r', text.len) == NULL && memchr(text.ptr, '\0', text.len) == NULL;
}

/* Runs "COMMAND FILE" with an optional payload. Returns the text after `expected` in the response,
 * or NULL. If `expected` is "", the response must be empty. */
static const char *call(const char *dir, const char *command, const char *file,
                        struct tt_str payload, const char *expected, char out[TEXT_SIZE])
{
    size_t size = 0;
    ssize_t count = -1;
    int fd = payload.len == 0 || is_payload(payload) ? connect_to(dir) : -1;
    (void)snprintf(out, TEXT_SIZE, "%s %s%s\n", command, file, payload.len > 0 ? " <<" : "");
    if (fd >= 0 && send_text(fd, tt_str_c(out)) &&
        (payload.len == 0 || (send_text(fd, payload) && send_text(fd, TT_STR("\n"))))) {
        while ((count = read(fd, out + size, TEXT_SIZE - 1 - size)) > 0) {
            size += (size_t)count;
        }
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    out[size] = '\0';
    const char *found = strstr(out, expected);
    if (count == 0 && found != NULL && (expected[0] != '\0' || strspn(out, "\n") == size)) {
        return found + strlen(expected);
    }
    TT_LOG(TT_LOG_WARN, "ingress", "failed to update HAProxy without a reload",
           TT_F_STR("name", tt_str_c(command)), TT_F_STR("reason", tt_str_c(out)));
    return NULL;
}

static bool run(const char *dir, const char *command, const char *file, struct tt_str payload,
                const char *expected)
{
    char response[TEXT_SIZE];
    return call(dir, command, file, payload, expected, response) != NULL;
}

/* Replaces all entries of a map atomically. */
static bool replace_map(const char *dir, const char *name, struct tt_str text)
{
    char response[TEXT_SIZE], command[TEXT_SIZE];
    const char *created = call(dir, "prepare map", name, TT_STR(""), "created: ", response);
    if (created == NULL) {
        return false;
    }
    unsigned long version = strtoul(created, NULL, 10);
    (void)snprintf(command, sizeof command, "add map @%lu", version);
    for (size_t at = 0, size; at < text.len; at += size) {
        size = text.len - at < RUNTIME_PAYLOAD_MAX ? text.len - at : RUNTIME_PAYLOAD_MAX;
        while (size > 1 && text.ptr[at + size - 1] != '\n') {
            size--;
        }
        if (!run(dir, command, name, tt_str(text.ptr + at, size), "")) {
            return false;
        }
    }
    (void)snprintf(command, sizeof command, "commit map @%lu", version);
    return run(dir, command, name, TT_STR(""), "");
}

static bool replace_certificate(const char *dir, const char *name, struct tt_str pem)
{
    return run(dir, "set ssl cert", name, pem, "Transaction ") &&
           run(dir, "commit ssl cert", name, TT_STR(""), "Success!");
}

/* Replaces the loaded certificate `name` with the content of `file`. */
static bool load_certificate(const char *dir, const char *name, const char *file)
{
    char path[HAPROXY_PATH_SIZE];
    struct tt_buf pem = {0};
    bool ok =
        tt_file_read(haproxy_path(dir, file, path), RUNTIME_PAYLOAD_MAX, &pem, NULL) == TT_OK &&
        replace_certificate(dir, name, tt_buf_view(&pem));
    tt_pki_buf_wipe(&pem);
    return ok;
}

static bool add_certificate(const char *dir, const char *name)
{
    return run(dir, "new ssl cert", name, TT_STR(""), "New empty") &&
           load_certificate(dir, name, name);
}

static bool remove_entry(const char *dir, const char *name)
{
    return run(dir, "del ssl crt-list " INGRESS_CERTIFICATE_LIST, name, TT_STR(""), "deleted in");
}

/* Unloads a certificate. HAProxy 2.6.12 leaks it, so a small one first replaces a large one. */
static bool remove_certificate(const char *dir, const char *name)
{
    return (haproxy_certificate_memory(dir, name) <= LEAK_MAX ||
            load_certificate(dir, name, INGRESS_SELF_SIGNED_CERTIFICATE)) &&
           remove_entry(dir, name) && run(dir, "del ssl cert", name, TT_STR(""), "deleted!");
}

/* Removes the first line from a text, and returns it with its newline. */
static struct tt_str take_line(struct tt_str *text)
{
    const char *end = memchr(text->ptr, '\n', text->len);
    struct tt_str line = tt_str(text->ptr, end != NULL ? (size_t)(end - text->ptr) + 1 : text->len);
    *text = tt_str(text->ptr + line.len, text->len - line.len);
    return line;
}

/* Writes the file name that starts a line of the certificate list to `out`, and returns it. */
static struct tt_str file_of(struct tt_str line, char out[HAPROXY_PATH_SIZE])
{
    (void)snprintf(out, HAPROXY_PATH_SIZE, "%.*s", TT_STR_ARG(line));
    out[strcspn(out, " ")] = '\0';
    return tt_str_c(out);
}

/* Returns the set of the lines of a certificate list and of their file names. */
static struct tt_map *index_list(struct tt_str list)
{
    struct tt_map *set = tt_map_new(2 * list.len + 1, NULL);
    char name[HAPROXY_PATH_SIZE];
    while (list.len > 0) {
        struct tt_str line = take_line(&list);
        TT_IGNORE(tt_map_set(set, line, set, NULL)); /* both fit */
        TT_IGNORE(tt_map_set(set, file_of(line, name), set, NULL));
    }
    return set;
}

/* Applies the differences between two certificate lists, in which a file has one line. A file
 * whose server names change stays loaded, because it may be too large for a command. */
static bool update_list(const char *dir, struct tt_str before, struct tt_str after)
{
    struct tt_map *loaded = index_list(before), *desired = index_list(after);
    char name[HAPROXY_PATH_SIZE];
    bool ok = true;
    while (ok && before.len > 0) {
        ok = tt_map_get(desired, file_of(take_line(&before), name)) != NULL ||
             remove_certificate(dir, name);
    }
    while (ok && after.len > 0) {
        struct tt_str line = take_line(&after);
        if (tt_map_get(loaded, line) == NULL) {
            ok = (tt_map_get(loaded, file_of(line, name)) != NULL ? remove_entry(dir, name)
                                                                  : add_certificate(dir, name)) &&
                 run(dir, "add ssl crt-list", INGRESS_CERTIFICATE_LIST, line, "Success!");
        }
    }
    tt_map_free(loaded);
    tt_map_free(desired);
    return ok;
}

bool runtime_update(const char *dir, const char *name, struct tt_str before, struct tt_str after)
{
    char path[HAPROXY_PATH_SIZE];
    TT_AUTO_BUF struct tt_buf list = {0};
    if (strcmp(name, ingress_file_names[INGRESS_MAIN]) == 0) {
        return false;
    }
    if (strcmp(name, ingress_file_names[INGRESS_ROUTES]) == 0) {
        return replace_map(dir, name, after);
    }
    if (strcmp(name, INGRESS_CERTIFICATE_LIST) == 0) {
        return update_list(dir, before, after);
    }
    /* HAProxy uses any other file only if it starts a line of the list, which a host cannot do. */
    TT_AUTO_FREE char *entry = tt_xasprintf("\n%s ", name);
    return tt_file_read(haproxy_path(dir, INGRESS_CERTIFICATE_LIST, path), INGRESS_FILE_SIZE_MAX,
                        &list, NULL) == TT_OK &&
           ((strcmp(name, INGRESS_FALLBACK_CERTIFICATE) != 0 && /* the first line */
             memmem(list.ptr, list.len, entry, strlen(entry)) == NULL) ||
            replace_certificate(dir, name, after));
}
