/* Building blocks for the layouts in ctl/describe/. A layout is a table of fields, each with a
 * label, the path of its value and a formatter.
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: none. */
#ifndef CTL_DESCRIBE_DESCRIBE_PARTS_H
#define CTL_DESCRIBE_DESCRIBE_PARTS_H

#include "ctl/common/table.h"
#include "ctl/describe/describe.h"
#include "lib/json/json.h"

typedef void (*describe_show)(const struct ctl_description *d, const char *label, yyjson_val *val);
struct describe_field {
    const char *label;  /* without the colon */
    const char *path;   /* relative to the root; "": the root itself */
    describe_show show; /* receives NULL for a missing value */
};
#define DESCRIBE_COUNT(fields) (sizeof(fields) / sizeof((fields)[0]))
void describe_fields(const struct ctl_description *d, yyjson_val *root,
                     const struct describe_field *fields, size_t count);

/* Formatters for describe_field.show. Each adds `val` to the page under `label`. */
void describe_text(const struct ctl_description *d, const char *label, yyjson_val *val);
void describe_if_any(const struct ctl_description *d, const char *label, yyjson_val *val);
void describe_time(const struct ctl_description *d, const char *label, yyjson_val *val);
void describe_pairs(const struct ctl_description *d, const char *label, yyjson_val *val);
void describe_annotations(const struct ctl_description *d, const char *label, yyjson_val *val);
void describe_annotations_if_any(const struct ctl_description *d, const char *label,
                                 yyjson_val *val);
void describe_strings(const struct ctl_description *d, const char *label, yyjson_val *val);
void describe_selector(const struct ctl_description *d, const char *label, yyjson_val *val);
void describe_owner(const struct ctl_description *d, const char *label, yyjson_val *val);
void describe_quantities(const struct ctl_description *d, const char *label, yyjson_val *val);
void describe_conditions(const struct ctl_description *d, const char *label, yyjson_val *val);
void describe_containers(const struct ctl_description *d, const char *label, yyjson_val *val);
void describe_volumes(const struct ctl_description *d, const char *label, yyjson_val *val);
void describe_tolerations(const struct ctl_description *d, const char *label, yyjson_val *val);
/* Shows a Pod template: its labels, annotations and Pod spec. */
void describe_template(const struct ctl_description *d, const char *label, yyjson_val *val);

/* Shows how many of the related Pods the object `val` owns, by phase. */
void describe_phases(const struct ctl_description *d, const char *label, yyjson_val *val);

/* Appends a string without quotes, or any other value as JSON. Appends nothing for null. */
void describe_scalar(struct tt_buf *buf, yyjson_val *val);
/* Adds a field with formatted text, truncated to 64 KiB. */
void describe_printf(const struct ctl_description *d, const char *label, const char *fmt, ...)
    TT_PRINTF(3, 4);
/* Adds a section that contains the table's rows, header first, and frees the table. */
void describe_rows(const struct ctl_description *d, struct tt_str label, struct ctl_table *table);
/* Reports whether the controller reference of `owned` has the UID of `owner`. */
bool describe_is_owned(yyjson_val *owned, yyjson_val *owner);

/* Layouts of the kinds that have their own. */
void describe_deployment(const struct ctl_description *d);
void describe_replicaset(const struct ctl_description *d);
void describe_pod(const struct ctl_description *d);
void describe_node(const struct ctl_description *d);

#endif
