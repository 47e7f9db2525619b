/* Exports a gauge instead of a counter, because `tuttictl doctor` reads only one sample. */
#include "server/peers/reconnects.h"

#include <inttypes.h>

enum { INTERVAL_TICKS = 10 };

void server_reconnects_tick(struct server_reconnects *reconnects, struct tt_replica *replica)
{
    if (++reconnects->ticks % INTERVAL_TICKS == 0) {
        struct tt_replica_stats stats;
        tt_replica_stats(replica, &stats);
        reconnects->recent = stats.transport.connect_count - reconnects->total;
        reconnects->total = stats.transport.connect_count;
    }
}

void server_reconnects_write_metrics(const struct server_reconnects *reconnects, struct tt_buf *buf)
{
    uint64_t recent = reconnects->recent;
    tt_buf_printf(buf,
                  "# HELP tutti_peer_recent_reconnects Connections opened to peers in 10 seconds.\n"
                  "# TYPE tutti_peer_recent_reconnects gauge\n"
                  "tutti_peer_recent_reconnects %" PRIu64 "\n",
                  recent);
}
