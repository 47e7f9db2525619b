/* Writes JSON values as YAML.
 *
 * Ownership: borrows the value and appends to the caller's buffer.
 * Thread: any.
 * Errors: the buffer records that it is full. */
#ifndef LIB_YAML_WRITE_H
#define LIB_YAML_WRITE_H

#include "lib/json/json.h"

/* Appends `val` as block-style YAML, as kubectl prints it, followed by a newline. The output parses
 * back to the same values. */
void tt_yaml_write(struct tt_buf *buf, yyjson_val *val);

#endif
