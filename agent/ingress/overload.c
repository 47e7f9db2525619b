/* HAProxy does not report the memory of a connection, and a draining process has no runtime API.
 * The agent therefore duplicates the sockets, and estimates their cost from their TCP state. */
#include "agent/ingress/overload.h"

#include <dirent.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "agent/ingress/config.h"
#include "agent/ingress/runtime.h"
#include "base/cidr.h"
#include "base/log.h"

enum {
    HTTP_PORT = 80,
    HTTPS_PORT = 443,
    CLIENTS_MAX = 1 << 17,
    BLOCKED_WEIGHT = 16, /* HTTP/2 queues 512 KiB, and an idle TLS connection needs about 32 KiB */
    UNANSWERED_WEIGHT = 6, /* an incomplete ClientHello can take 170 KiB */
    HOST_BITS = 8,
    LIMITED_MAX = 256, /* addresses for each check */
    CONNECTIONS_MIN = 16,
    TRIM_MS = 100
};

struct client {
    int pidfd, fd;
    uint32_t address, weight;
    uint32_t group, rank; /* sort keys */
};
struct clients {
    struct client items[CLIENTS_MAX];
    size_t count;
    uint64_t weight;
};

/* Duplicates a descriptor and reads its peer. Returns -1 unless it is the socket of a client. */
static int open_client(const struct client *client, uint32_t *ret_address)
{
    struct sockaddr_in local = {0}, peer = {0};
    socklen_t size = sizeof local;
    int fd = (int)syscall(SYS_pidfd_getfd, client->pidfd, client->fd, 0);
    if (fd >= 0 &&
        (getsockname(fd, (struct sockaddr *)&local, &size) != 0 || local.sin_family != AF_INET ||
         (ntohs(local.sin_port) != HTTP_PORT && ntohs(local.sin_port) != HTTPS_PORT) ||
         getpeername(fd, (struct sockaddr *)&peer, &size) != 0)) {
        (void)close(fd);
        return -1;
    }
    *ret_address = ntohl(peer.sin_addr.s_addr);
    return fd;
}

/* Estimates the memory of a connection as a multiple of that of an idle TLS connection. */
static uint32_t weight_of(int fd)
{
    struct tcp_info info = {0};
    socklen_t size = sizeof info;
    (void)getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size); /* a failure counts as idle */
    if (info.tcpi_notsent_bytes > 0) {
        return BLOCKED_WEIGHT;
    }
    return info.tcpi_bytes_received > 0 && info.tcpi_data_segs_out == 0 ? UNANSWERED_WEIGHT : 1;
}

static void list_clients(struct clients *clients, pid_t pid, int pidfd)
{
    TT_AUTO_FREE char *path = tt_xasprintf("/proc/%d/fd", pid);
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return;
    }
    for (const struct dirent *entry;
         clients->count < CLIENTS_MAX && (entry = readdir(dir)) != NULL;) {
        struct client client = {.pidfd = pidfd, .fd = (int)strtol(entry->d_name, NULL, 10)};
        int fd = open_client(&client, &client.address);
        if (fd >= 0) {
            client.weight = weight_of(fd);
            client.rank = client.weight;
            clients->weight += client.weight;
            clients->items[clients->count++] = client;
            (void)close(fd);
        }
    }
    (void)closedir(dir);
}

static void reset_client(const struct client *client)
{
    const struct sockaddr none = {.sa_family = AF_UNSPEC};
    uint32_t address = 0;
    int fd = open_client(client, &address);
    if (fd >= 0) {
        if (address == client->address) {          /* HAProxy may have reused the descriptor */
            (void)connect(fd, &none, sizeof none); /* the next check retries */
        }
        (void)close(fd);
    }
}

static int compare_clients(const void *left, const void *right)
{
    const struct client *a = left, *b = right;
    return a->group != b->group ? (a->group > b->group) - (a->group < b->group)
                                : (a->rank > b->rank) - (a->rank < b->rank);
}

/* Sorts the clients of each address prefix by rank, and ranks them by their cumulative weight. */
static void rank_clients(struct clients *clients, unsigned host_bits)
{
    struct client *items = clients->items;
    for (size_t i = 0; i < clients->count; i++) {
        items[i].group = (uint32_t)((uint64_t)items[i].address >> host_bits);
    }
    qsort(items, clients->count, sizeof *items, compare_clients);
    for (size_t i = 0; i < clients->count; i++) {
        bool is_first = i == 0 || items[i - 1].group != items[i].group;
        items[i].rank = items[i].weight + (is_first ? 0 : items[i - 1].rank);
    }
}

/* Limits the addresses of the clients from index `kept` to the connections that their subnet has
 * left, so that they cannot replace the others. */
static void limit_sources(const struct clients *clients, size_t kept, const char *dir)
{
    uint32_t limited[LIMITED_MAX];
    size_t count = 0;
    for (size_t i = clients->count; i-- > kept && count < LIMITED_MAX;) {
        uint32_t address = limited[count] = clients->items[i].address;
        size_t at = 0, left = 0;
        while (limited[at] != address) {
            at++;
        }
        if (at < count) {
            continue;
        }
        count++;
        for (size_t k = 0; k < kept; k++) {
            left += (clients->items[k].address ^ address) >> HOST_BITS == 0 ? 1 : 0;
        }
        if (!runtime_limit_source(dir, address, left > CONNECTIONS_MIN ? left : CONNECTIONS_MIN)) {
            return;
        }
    }
}

/* Resets connections in max-min fair order: of the largest subnet, of its largest address, and
 * blocked ones first. */
static void shed(struct clients *clients, const char *dir, uint64_t used, uint64_t budget)
{
    uint64_t target = clients->weight * (budget / 8 * 7) / used;
    /* So few connections cannot be the cause, unlike a large configuration. */
    uint64_t exempt = budget / INGRESS_STREAM_SIZE / 2;
    size_t kept = clients->count;
    rank_clients(clients, 0);
    rank_clients(clients, HOST_BITS);
    rank_clients(clients, 32);
    while (kept > 0 && clients->items[kept - 1].rank > (target > exempt ? target : exempt)) {
        reset_client(&clients->items[--kept]);
    }
    if (kept < clients->count) {
        char text[TT_IPV4_TEXT_SIZE];
        tt_ipv4_format(clients->items[clients->count - 1].address, text);
        TT_LOG(TT_LOG_WARN, "ingress", "HAProxy exceeds --ingress-memory: closed connections",
               TT_F_U64("count", clients->count - kept), TT_F_STR("address", tt_str_c(text)));
        limit_sources(clients, kept, dir);
    }
}

struct usage {
    uint64_t total, draining, largest_size;
    pid_t largest; /* draining process */
};

static struct usage measure(const struct haproxy_processes *processes)
{
    struct usage usage = {0};
    for (size_t i = 0; i < processes->count; i++) {
        uint64_t size = haproxy_memory(processes->pids[i]);
        usage.total += size;
        if (processes->pids[i] != processes->current) {
            usage.draining += size;
            if (size > usage.largest_size) {
                usage.largest_size = size;
                usage.largest = processes->pids[i];
            }
        }
    }
    return usage;
}

bool overload_check(const struct haproxy_processes *processes, const char *dir, uint64_t budget)
{
    if (measure(processes).total <= budget) {
        return false;
    }
    for (size_t i = 0; i < processes->count; i++) {
        (void)kill(processes->pids[i], SIGQUIT); /* makes HAProxy release its unused memory */
    }
    (void)poll(NULL, 0, TRIM_MS);
    struct usage usage = measure(processes);
    if (usage.total <= budget) {
        return false;
    }
    if (usage.draining > budget / 2) {
        TT_LOG(TT_LOG_WARN, "ingress",
               "HAProxy exceeds --ingress-memory: terminated a draining process");
        (void)kill(usage.largest, SIGTERM); /* it may have exited */
        return true;
    }
    TT_AUTO_FREE struct clients *clients = tt_xcalloc(1, sizeof *clients);
    int pidfds[HAPROXY_PROCESSES_MAX];
    size_t count = 0;
    for (size_t i = 0; i < processes->count; i++) {
        pidfds[count] = (int)syscall(SYS_pidfd_open, processes->pids[i], 0);
        if (pidfds[count] >= 0) {
            list_clients(clients, processes->pids[i], pidfds[count++]);
        }
    }
    shed(clients, dir, usage.total, budget);
    while (count > 0) {
        (void)close(pidfds[--count]);
    }
    return true;
}
