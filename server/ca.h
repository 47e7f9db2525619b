/* Publishes the current contents of the --ca file to the controller that copies the CA bundle into
 * every namespace.
 *
 * Ownership: the caller owns the cell.
 * Thread: any; reads a file.
 * Errors: logged; the cell keeps its previous value. */
#ifndef SERVER_CA_H
#define SERVER_CA_H

#include "base/cell.h"

/* Creates a cell (a value shared between threads) that holds an empty CA bundle, for server_ca_read
 * to fill. */
struct tt_cell *server_ca_new(void);
/* Reads the CA certificates in the PEM file at `path` and publishes them to other threads through
 * `cell`, which must come from server_ca_new. If the file is unreadable, too large or has no
 * certificate, the cell keeps its previous value. */
void server_ca_read(struct tt_cell *cell, const char *path);

#endif
