/* What others check this cluster's certificates by, as the --ca file says now: for the reconciler
 * that puts it into every namespace.
 *
 * Ownership: the caller's cell. Thread: any; reads a file. Errors: logged; the cell keeps what it
 * has. */
#ifndef SERVER_CA_H
#define SERVER_CA_H

#include "base/cell.h"

struct tt_cell *server_authority_new(void); /* of struct tt_authority_text, empty */
void server_authority_read(struct tt_cell *cell, const char *path);

#endif
