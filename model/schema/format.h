/* Named string validators, such as DNS labels, label keys and paths.
 *
 * Ownership: none.
 * Thread: any.
 * Errors: a validator returns NULL for a valid string, else a static message in Kubernetes'
 * wording. */
#ifndef MODEL_SCHEMA_FORMAT_H
#define MODEL_SCHEMA_FORMAT_H

#include "base/str.h"

const char *format_dns1123_label(struct tt_str text);
const char *format_dns1123_subdomain(struct tt_str text);
const char *format_dns1035_label(struct tt_str text);
/* Returns NULL if `text` is valid as one URL path segment, as role names such as "system:x" must
 * be: it is not "." or ".." and contains no '/' or '%'. Otherwise returns a static error
 * message. */
const char *format_path_segment(struct tt_str text);
/* Returns NULL if `text` is a valid label key, [PREFIX/]NAME, with a DNS subdomain as the prefix
 * and a name of at most 63 characters; otherwise a static error message. */
const char *format_qualified_name(struct tt_str text);
const char *format_label_value(struct tt_str text);
/* Returns NULL if `text` is a valid key in the data of a ConfigMap or Secret: 1 to 253 letters,
 * digits, '-', '_' or '.', not "." and not starting with "..". Otherwise returns a static error
 * message. */
const char *format_config_key(struct tt_str text);
/* Returns NULL if `text` is valid for the named format or the format is unknown; otherwise a static
 * error message. */
const char *format_check(struct tt_str format, struct tt_str text);
/* Returns NULL if `key` is valid in a map with the named format (labels, annotations, configKeys or
 * resourceNames) or the format is unknown; otherwise a static error message. */
const char *format_check_key(struct tt_str format, struct tt_str key);
/* Returns a static error message if the map format is "labels" and `value` is not a valid label
 * value; otherwise NULL. */
const char *format_check_value(struct tt_str format, struct tt_str value);

#endif
