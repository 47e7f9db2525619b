/* Stores the names of Services in a file, so that an agent that starts while the API is unavailable
 * can resolve them (ADR 0799). Ports and endpoints are not stored.
 *
 * Ownership: arguments are borrowed.
 * Thread: the network thread.
 * Errors: logged; a checkpoint that cannot be updated is deleted. */
#ifndef AGENT_NETWORK_DNS_CHECKPOINT_H
#define AGENT_NETWORK_DNS_CHECKPOINT_H

#include "agent/network/services.h"

/* The name of a placeholder Service in each namespace whose Services do not all fit. */
#define DNS_CHECKPOINT_OMITTED "*"

/* Writes the checkpoint unless its content still has the hash *hash, which it updates. Returns
 * false if the caller should retry. */
bool dns_checkpoint_save(const struct services *services, const char *path, uint64_t *hash);
/* Returns a new table for dns_reply, which responds with SERVFAIL where the table lacks the data.
 * The file may be missing or invalid. */
struct services *dns_checkpoint_load(const char *path);

#endif
