/* Formats text in columns that are as wide as their widest cell, up to a limit. Control characters
 * are shown as '?', so that stored text cannot inject terminal escape sequences.
 *
 * Ownership: a table copies its cells.
 * Thread: one at a time.
 * Errors: none; rows beyond CTL_TABLE_ROWS_MAX are omitted, with a notice on standard error. */
#ifndef CTL_COMMON_TABLE_H
#define CTL_COMMON_TABLE_H

#include "base/buf.h"
#include "base/mem.h"

enum { CTL_TABLE_COLUMNS_MAX = 32, CTL_TABLE_ROWS_MAX = 2000000 };

struct ctl_table;
struct ctl_table *ctl_table_new(size_t column_count);
void ctl_table_free(struct ctl_table *table);
TT_DEFINE_AUTO(ctl_table)
/* Appends a cell with a copy of `text`, with unprintable characters replaced by '?'. Cells are
 * added row by row, header first; a row ends after the column count given to ctl_table_new. Rows
 * beyond CTL_TABLE_ROWS_MAX are omitted. */
void ctl_table_cell(struct ctl_table *table, struct tt_str text);
/* Appends a cell with a copy of the NUL-terminated `text` to the table's current row. */
void ctl_table_c(struct ctl_table *table, const char *text);
/* Appends a cell with `value` in decimal to the table's current row. */
void ctl_table_u64(struct ctl_table *table, uint64_t value);
/* Returns the number of complete rows added since the last ctl_table_write, including any header
 * and excluding omitted rows. */
size_t ctl_table_row_count(const struct ctl_table *table);
/* Appends all rows to `buf`, reports any omitted rows on standard error, and clears the table.
 * Columns never shrink in later writes, but a wider cell widens its column from then on. */
void ctl_table_write(struct ctl_table *table, struct tt_buf *buf);

#endif
