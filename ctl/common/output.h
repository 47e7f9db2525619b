/* Output formats, JSON and YAML printing, and error checking for standard output. JSON output is
 * stable: fields are only ever added.
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: TT_EBADREQUEST for an unknown format. */
#ifndef CTL_COMMON_OUTPUT_H
#define CTL_COMMON_OUTPUT_H

#include <stdio.h>
#include <yyjson.h>

#include "base/buf.h"

enum ctl_format {
    CTL_FORMAT_TABLE,
    CTL_FORMAT_WIDE,
    CTL_FORMAT_JSON,
    CTL_FORMAT_YAML,
    CTL_FORMAT_NAME,
};
/* Parses the value of the -o option: "wide", "json", "yaml" or "name". NULL selects the table
 * format. Returns TT_EBADREQUEST for any other text, including "table". */
int ctl_format_parse(const char *text, enum ctl_format *ret, struct tt_err *err) TT_MUST_USE;
/* Parses the value of the -o option for a command that supports only "json" and "yaml". NULL
 * selects the table format. Returns TT_EBADREQUEST for any other text. */
int ctl_format_parse_data(const char *text, enum ctl_format *ret, struct tt_err *err) TT_MUST_USE;
/* Appends `val` as JSON, indented by two spaces and followed by a newline. Escapes all control
 * characters in strings. */
void ctl_write_json(struct tt_buf *buf, const yyjson_val *val);
/* Appends `val` as ctl_write_json does, but without whitespace or a newline. */
void ctl_write_compact_json(struct tt_buf *buf, yyjson_val *val);
/* Appends `text` with control characters and invalid UTF-8 replaced by '?'. Returns the number of
 * code points written. */
size_t ctl_write_printable(struct tt_buf *buf, struct tt_str text);
/* Prints `val` to standard output, as YAML for CTL_FORMAT_YAML and as JSON otherwise. */
void ctl_print_value(enum ctl_format format, yyjson_val *val);
/* Returns the value of a JSON number, parsed or raw, as a double, or 0 for anything else. */
double ctl_number(yyjson_val *val);
/* Writes `text` to `out`. On a terminal, replaces control characters other than newline and tab
 * with '?', because the text may quote what another user has stored. Scripts get the exact text. */
void ctl_print_text(FILE *out, struct tt_str text);
/* Writes formatted text as ctl_print_text does. */
void ctl_print_to(FILE *out, const char *fmt, ...) TT_PRINTF(2, 3);
/* Writes `buf` to standard output as ctl_print_text does, and warns if it has overflowed. */
void ctl_print_buf(const struct tt_buf *buf);
/* Flushes standard output and returns TT_EIO if any write failed. Call it once before exiting. */
int ctl_output_end(struct tt_err *err) TT_MUST_USE;
/* Reports whether standard error is a terminal, on which progress may be shown. */
bool ctl_is_interactive(void);
/* Writes "PREFIX: " unless `prefix` is NULL, the error's whole message and a newline to standard
 * error. */
void ctl_print_error(const char *prefix, const struct tt_err *err);
/* Returns the text of `err` with '?' for each control character except newline and tab, because an
 * error may quote text that another user has stored. The caller frees it. */
char *ctl_error_text(const struct tt_err *err);

#endif
