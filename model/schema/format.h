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
const char *format_path_segment(struct tt_str text);   /* role names, such as "system:x" */
const char *format_qualified_name(struct tt_str text); /* label and annotation keys */
const char *format_label_value(struct tt_str text);
const char *format_config_key(struct tt_str text);
/* Validates text against the format with this schema name. An unknown format accepts every
 * string. */
const char *format_check(struct tt_str format, struct tt_str text);
/* Validate a key or a value of a map with the format labels, annotations, configKeys or
 * resourceNames. */
const char *format_check_key(struct tt_str format, struct tt_str key);
const char *format_check_value(struct tt_str format, struct tt_str value);

#endif
