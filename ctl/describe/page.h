/* Lays out labelled values, nested sections and rows as indented text. The values of a section are
 * aligned in one column. Control characters are shown as '?', so that stored text cannot inject
 * terminal escape sequences.
 *
 * Ownership: a page copies its input.
 * Thread: one at a time.
 * Errors: recorded in the output buffer; a page over CTL_PAGE_SIZE_MAX sets its `failed`. */
#ifndef CTL_DESCRIBE_PAGE_H
#define CTL_DESCRIBE_PAGE_H

#include "base/buf.h"
#include "base/mem.h"

enum { CTL_PAGE_SIZE_MAX = 64 << 20, CTL_PAGE_DEPTH_MAX = 12 };

struct ctl_page;
struct ctl_page *ctl_page_new(void);
void ctl_page_free(struct ctl_page *page); /* accepts NULL */
TT_DEFINE_AUTO(ctl_page)
/* Adds the line "Label: value" to the page. Continuation lines are aligned with the first line, and
 * an empty value is shown as "<none>". */
void ctl_page_field(struct ctl_page *page, const char *label, struct tt_str value);
/* Adds the line "Label: value" to the page, like ctl_page_field but with a tt_str label. */
void ctl_page_entry(struct ctl_page *page, struct tt_str label, struct tt_str value);
/* Opens a section with the line "Label:", followed by `value` unless it is empty. Later lines are
 * indented until ctl_page_close. Asserts that sections nest at most CTL_PAGE_DEPTH_MAX deep. */
void ctl_page_open(struct ctl_page *page, struct tt_str label, struct tt_str value);
void ctl_page_close(struct ctl_page *page);
/* Adds each line of `text` without a label. */
void ctl_page_lines(struct ctl_page *page, struct tt_str text);
/* Appends the formatted page to `buf`. If the page exceeded its size limit, appends nothing and
 * sets buf->failed. The page is not modified. */
void ctl_page_write(const struct ctl_page *page, struct tt_buf *buf);

#endif
