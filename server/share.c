/* Each share has a minimum, so that every thread can serve requests. With very many threads or very
 * few descriptors, the totals are exceeded slightly instead of rejecting all clients. */
#include "server/share.h"

#include "api/routes/features.h"
#include "base/intmath.h"
#include "base/log.h"
#include "base/os.h"

enum {
    DESCRIPTORS_RESERVED = 512,  /* for files, peers, agent clients and closing sockets */
    TUNNELS_MAX = 1024,          /* connections to agents */
    TUNNELS_MIN = 8,             /* per thread */
    TUNNELS_DIVISOR = 16,        /* at most 1/N of the descriptors */
    TUNNEL_MEMORY = 4,           /* MiB of memory for each; its buffers can take almost 1 MiB */
    TUNNELS_SCALED_MIN = 64,     /* per thread, however small the memory */
    CONNECTIONS_MAX = 16384,     /* authenticated connections */
    CONNECTIONS_MIN = 16,        /* per thread */
    UNAUTHENTICATED_MAX = 2048,  /* unauthenticated connections */
    UNAUTHENTICATED_DIVISOR = 4, /* at most 1/N of the remaining descriptors */
    BODY_BYTES_MAX = 256,        /* MiB */
    RESPONSE_BYTES_MAX = 512,    /* MiB */
    RETAINED_MAX = 128,          /* MiB per tenant and thread */
    MEMORY_DIVISOR = 8,          /* each of these three gets at most 1/N of the memory */
    THREAD_MEMORY = 384,         /* MiB of memory for each default thread */
    BYTES_MIN = 24,              /* MiB per thread; a Terraform state must fit in three quarters */
};

uint64_t server_descriptors(void)
{
    uint64_t limit = tt_raise_descriptor_limit();
    if (limit < DESCRIPTORS_RESERVED + TUNNELS_MAX + UNAUTHENTICATED_MAX + CONNECTIONS_MAX) {
        TT_LOG(TT_LOG_WARN, "server",
               "the file descriptor limit is low, so fewer clients are accepted (raise LimitNOFILE "
               "or ulimit -n)",
               TT_F_U64("descriptors", limit));
    }
    return limit;
}

uint64_t server_default_threads(uint64_t cores, uint64_t memory)
{
    return tt_u64_max(tt_u64_min(cores, (memory >> 20) / THREAD_MEMORY), 1);
}

static size_t bytes_per_thread(uint64_t mebibytes_max, uint64_t memory, uint64_t threads)
{
    uint64_t mebibytes = tt_u64_min(mebibytes_max, (memory >> 20) / MEMORY_DIVISOR);
    return (size_t)tt_u64_max(mebibytes / threads, BYTES_MIN) << 20;
}

struct server_share server_share(uint64_t descriptors, uint64_t memory, uint64_t threads)
{
    TT_ASSERT(threads > 0);
    uint64_t tunnels = tt_u64_min(TUNNELS_MAX, descriptors / TUNNELS_DIVISOR);
    tunnels = tt_u64_min(tunnels,
                         tt_u64_max((memory >> 20) / TUNNEL_MEMORY, TUNNELS_SCALED_MIN * threads));
    uint64_t reserved = DESCRIPTORS_RESERVED + tunnels;
    uint64_t available = descriptors > reserved ? descriptors - reserved : 0;
    uint64_t unauthenticated = tt_u64_min(UNAUTHENTICATED_MAX, available / UNAUTHENTICATED_DIVISOR);
    /* A client can make a connection buffer about 256 KiB. A tenant's connections therefore get a
     * quarter of the memory, and the unauthenticated ones an eighth. */
    uint64_t per_tenant = tt_u64_min(CONNECTIONS_MAX, memory >> 20);
    unauthenticated = tt_u64_min(unauthenticated, per_tenant / 2);
    uint64_t authenticated = tt_u64_min(CONNECTIONS_MAX, available - unauthenticated);
    return (struct server_share){
        .http = {.connections_max = (uint32_t)tt_u64_max(authenticated / threads, CONNECTIONS_MIN),
                 .connections_per_tenant_max =
                     (uint32_t)tt_u64_max(per_tenant / threads, CONNECTIONS_MIN),
                 .unauth_max = (uint32_t)tt_u64_max(unauthenticated / threads, CONNECTIONS_MIN),
                 .body_bytes_max = bytes_per_thread(BODY_BYTES_MAX, memory, threads),
                 .headroom_divisor = (uint32_t)(2 * threads),
                 .large_path = TT_API_TERRAFORM_PATH,
                 .large_body_size_max = TT_API_TERRAFORM_SIZE_MAX,
                 .response_bytes_max = bytes_per_thread(RESPONSE_BYTES_MAX, memory, threads),
                 .retained_max = bytes_per_thread(RETAINED_MAX * threads, memory, threads)},
        .tunnels_max = (uint32_t)tt_u64_max(tunnels / threads, TUNNELS_MIN),
    };
}
