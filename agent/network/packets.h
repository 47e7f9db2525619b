/* Receives the TCP SYN packets that nftables rules log, and later replays or refuses them.
 *
 * A replayed packet passes through the node's rules as if it had just arrived, so it keeps its
 * source address and is subject to NetworkPolicies. Addresses and ports are in host byte order.
 *
 * Ownership: packets_close frees the object on a later turn of the loop.
 * Thread: the network loop.
 * Errors: a packet that cannot be received or sent is lost, and the client retransmits it. */
#ifndef AGENT_NETWORK_PACKETS_H
#define AGENT_NETWORK_PACKETS_H

#include "base/loop.h"
#include "base/str.h"

enum { PACKETS_LOG_GROUP = 29813 }; /* the nflog group; the log prefix is the Service's key */
enum { SYN_TCP_SIZE_MAX = 60 };

struct syn_flow {
    uint32_t source, destination;
    uint16_t source_port, destination_port;
};
struct syn {
    struct syn_flow flow;
    uint8_t tcp[SYN_TCP_SIZE_MAX]; /* the TCP header with its options */
    uint8_t tcp_size;
    bool is_local; /* sent by a process of the node */
};
/* Parses an IPv4 packet into *ret_syn, without its data. Returns false unless it is a TCP SYN with
 * a complete header and neither ACK nor RST. */
bool syn_parse(struct tt_str packet, struct syn *ret_syn);

struct packets;
typedef void packets_callback(void *ctx, struct tt_str key, const struct syn *syn);
int packets_new(struct tt_loop *loop, packets_callback *received, void *ctx,
                struct packets **ret_packets, struct tt_err *err) TT_MUST_USE;
void packets_close(struct packets *packets); /* accepts NULL */
/* Sends the SYN through the node's rules again. */
void packets_replay(struct packets *packets, const struct syn *syn);
/* Answers the SYN with a reset, which the client reports as "connection refused". */
void packets_refuse(struct packets *packets, const struct syn *syn);
/* Restores the device that replays packets. Increments *changes if it had been changed. */
int packets_repair(struct packets *packets, unsigned *changes, struct tt_err *err) TT_MUST_USE;

#endif
