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

/* ---- formatters for describe_field.show: each adds `val` to the page under `label` ---- */

/* Adds the line "label: value" to the page, with a string `val` unquoted and any other as JSON.
 * Shows "<none>" if it is missing, null or blank. */
void describe_text(const struct ctl_description *d, const char *label, yyjson_val *val);
/* Adds the line "label: value" to the page unless `val` is missing, null or "". */
void describe_if_any(const struct ctl_description *d, const char *label, yyjson_val *val);
/* Adds the timestamp `val` and its age to the page under `label`, unless it is missing. */
void describe_time(const struct ctl_description *d, const char *label, yyjson_val *val);
/* Adds the map `val` to the page under `label`, one key=value per line, or "<none>" if it is
 * empty. */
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
/* Adds the Pod template `val` to the page as the section `label`: its labels, annotations, service
 * account, containers, volumes, priority class, node selector and tolerations. */
void describe_template(const struct ctl_description *d, const char *label, yyjson_val *val);

/* Adds a field to the page that counts the Pods in d->related whose controller is the object `val`:
 * Running, Waiting (phase Pending), Succeeded and Failed. Other phases are not counted. Shows
 * "<unknown>" if d->related is NULL. */
void describe_phases(const struct ctl_description *d, const char *label, yyjson_val *val);

/* Appends `val` to `buf`: a string without quotes, any other value as JSON, and nothing for
 * null. */
void describe_scalar(struct tt_buf *buf, yyjson_val *val);
/* Adds the line "label: text" to the page, with printf-style text. Text that is empty, only
 * whitespace or longer than 64 KiB is shown as "<none>". */
void describe_printf(const struct ctl_description *d, const char *label, const char *fmt, ...)
    TT_PRINTF(3, 4);
/* Adds a section named `label` to the page with the table's rows, header first, and frees the
 * table. */
void describe_rows(const struct ctl_description *d, struct tt_str label, struct ctl_table *table);
/* Reports whether the controller reference of `owned` has the UID of `owner`. */
bool describe_is_owned(yyjson_val *owned, yyjson_val *owner);

/* Adds the `tuttictl describe` output for the Deployment d->object to d->page. */
void describe_deployment(const struct ctl_description *d);
/* Adds the `tuttictl describe` output for the ReplicaSet d->object to d->page. */
void describe_replicaset(const struct ctl_description *d);
/* Adds the `tuttictl describe` output for the Pod d->object to d->page. */
void describe_pod(const struct ctl_description *d);
/* Adds the `tuttictl describe` output for the Node d->object to d->page. */
void describe_node(const struct ctl_description *d);

#endif
