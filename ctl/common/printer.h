/* Prints the server's Table documents as aligned text.
 *
 * Ownership: a printer owns its table.
 * Thread: one at a time.
 * Errors: none. */
#ifndef CTL_COMMON_PRINTER_H
#define CTL_COMMON_PRINTER_H

#include <yyjson.h>

#include "ctl/common/resources.h"
#include "ctl/common/table.h"

#define CTL_ACCEPT_TABLE "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"

struct ctl_printer_config {
    bool wide;           /* include lower-priority columns */
    bool with_site;      /* SITE column; see ctl_printer_set_site */
    bool with_namespace; /* leading NAMESPACE column */
    bool with_labels;    /* trailing LABELS column */
    bool no_headers;
    const struct ctl_resource *prefix; /* print names as TYPE/NAME; NULL: plain */
};
struct ctl_printer;
struct ctl_printer *ctl_printer_new(const struct ctl_printer_config *config);
void ctl_printer_free(struct ctl_printer *printer);
TT_DEFINE_AUTO(ctl_printer)
/* Sets the value of the SITE column for the rows added next; it is shown only with
 * config.with_site. Borrows `site` until those rows are added. */
void ctl_printer_set_site(struct ctl_printer *printer, const char *site);
/* Copies the rows of a Kubernetes Table response to the printer's pending output. The first Table
 * with column definitions determines the columns; Tables before it are ignored. */
void ctl_printer_add(struct ctl_printer *printer, yyjson_val *table);
/* Returns the number of rows added to the printer, including those already flushed and excluding
 * the header. */
size_t ctl_printer_row_count(const struct ctl_printer *printer);
/* Writes the pending rows to standard output and clears them; the header is written only once.
 * Columns never shrink in later flushes, but a wider cell widens its column from then on. */
void ctl_printer_flush(struct ctl_printer *printer);

#endif
