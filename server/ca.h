/* Publishes the current contents of the --ca file to the controller that copies the CA bundle into
 * every namespace.
 *
 * Ownership: the caller owns the cell.
 * Thread: any; reads a file.
 * Errors: logged; the cell keeps its previous value. */
#ifndef SERVER_CA_H
#define SERVER_CA_H

#include "base/cell.h"

struct tt_cell *server_ca_new(void); /* an empty struct tt_ca_bundle */
void server_ca_read(struct tt_cell *cell, const char *path);

#endif
