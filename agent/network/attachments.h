/* Which sandbox has which address of this node's range, and which ports of the node lead to it.
 *
 * One file per sandbox below a directory, so that an agent that starts again knows them; one whose
 * link is gone (the machine started anew) counts no longer. Addresses are given out in turn: one
 * that was given back rests as long as there are others. Ownership: the book owns its entries.
 * Thread: one that may wait for small files. Errors: TT_EBUSY when every address is taken,
 * TT_EEXISTS when a port of the node is. */
#ifndef AGENT_NETWORK_ATTACHMENTS_H
#define AGENT_NETWORK_ATTACHMENTS_H

#include "base/cidr.h"
#include "lib/json/json.h"

enum { ATTACHMENT_ID_SIZE = 129, ATTACHMENT_UID_SIZE = 64, ATTACHMENT_PORTS_MAX = 256 };

struct attachment_port {
    uint32_t node_address; /* which one of the node's; 0: all */
    uint16_t node_port;    /* what others connect to */
    uint16_t port;         /* the pod's */
    char protocol[5];      /* "tcp", "udp", "sctp" */
};
struct attachment {
    char sandbox[ATTACHMENT_ID_SIZE]; /* its id at the runtime */
    char name[384];                   /* of the pod: namespace/name */
    char uid[ATTACHMENT_UID_SIZE];    /* of the pod; "": the runtime does not tell it */
    uint32_t address;                 /* in the node's range, or in one that it had before */
    struct attachment_port *ports;    /* owned */
    size_t port_count;                /* at most ATTACHMENT_PORTS_MAX */
};
struct attachment_pod {
    struct tt_str name; /* namespace/name */
    struct tt_str uid;  /* may be empty */
};
struct attachments;
/* Reads what lies in directory, which is made. */
int attachments_new(const char *directory, struct attachments **ret_book,
                    struct tt_err *err) TT_MUST_USE;
void attachments_free(struct attachments *book); /* the files stay; NULL is fine */
/* New ones get their addresses from here; the first is the node's own. */
void attachments_set_range(struct attachments *book, struct tt_cidr range);
uint32_t
attachments_gateway(const struct attachments *book); /* the node's own address; 0: no range */
/* Gives the sandbox an address. ports: as CNI's portMappings; NULL: none. The same again gives the
 * same address. ret_entry is borrowed until it is removed. */
int attachments_add(struct attachments *book, struct tt_str sandbox,
                    const struct attachment_pod *pod, yyjson_val *ports,
                    const struct attachment **ret_entry, struct tt_err *err) TT_MUST_USE;
const struct attachment *attachments_get(const struct attachments *book, struct tt_str sandbox);
void attachments_remove(struct attachments *book, struct tt_str sandbox); /* fine when absent */
/* For all: *cursor begins at 0; NULL at the end. */
const struct attachment *attachments_next(const struct attachments *book, size_t *cursor);

#endif
