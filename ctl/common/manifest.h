/* Reads manifests from files, directories and standard input, in multi-document YAML or JSON, and
 * records the source location of each object.
 *
 * All input is read and checked before any is used, so an error in the last document changes
 * nothing. Lists (kind List) are expanded. Input is untrusted: sizes, depth, values and objects are
 * bounded, and aliases count at their expanded size. Constructs on which YAML parsers disagree
 * (yes/no/on/off, merge keys, custom tags) are rejected with a line number and a remedy. Numbers
 * follow YAML 1.2.2, section 10.3, plus the octal form of YAML 1.1 (0644).
 *
 * Ownership: a manifest owns its objects.
 * Thread: one at a time.
 * Errors: messages have the form "FILE:LINE: message". */
#ifndef CTL_COMMON_MANIFEST_H
#define CTL_COMMON_MANIFEST_H

#include "base/options.h"
#include "lib/yaml/yaml.h"

enum {
    CTL_MANIFEST_FILE_SIZE_MAX = 64 << 20,
    CTL_MANIFEST_OBJECTS_MAX = 20000,
};

/* The source lines of values that were moved into an object from another file. */
struct ctl_origin {
    const struct ctl_origin *next;
    const char *source;
    size_t mark_count;
    struct tt_yaml_mark marks[];
};
struct ctl_location {
    const char *source;
    unsigned line;
};
struct ctl_object {
    const char *source;         /* file name, or "standard input" */
    unsigned line;              /* first line of the document, 1-based */
    yyjson_mut_doc *doc;        /* in the manifest's arena */
    yyjson_mut_val *root;       /* an object with apiVersion and kind */
    struct tt_yaml_mark *marks; /* source lines of the whole document, in order */
    size_t mark_count;
    const struct ctl_origin *origins; /* in the manifest's arena; may be NULL */
};
struct ctl_manifest {
    struct tt_arena *arena;   /* owned; documents, marks and file names */
    struct ctl_object *items; /* in input order; Namespaces first, Stacks last */
    size_t count;
    size_t capacity;
    const struct tt_option_values *skipped; /* files to skip in directories; may be NULL */
};
void ctl_manifest_init(struct ctl_manifest *manifest);
void ctl_manifest_fini(struct ctl_manifest *manifest);
/* Adds the objects in `sources`, which are paths or "-" for standard input, to an initialized
 * manifest. For a directory, reads its *.yaml, *.yml and *.json files in name order, and with
 * `recursive` also its subdirectories; names that start with "." are skipped. Then moves Namespaces
 * to the front, and Providers, their resources and Stacks to the end. Returns TT_EBADREQUEST if
 * there are no objects. */
int ctl_manifest_read(struct ctl_manifest *manifest, const struct tt_option_values *sources,
                      bool recursive, struct tt_err *err) TT_MUST_USE;
/* Parses `text` and appends its objects to the manifest in input order; on failure, those before
 * the error remain. Text is parsed as JSON if it starts with brackets followed by a double quote or
 * by nothing, and has no "---" line; other text is YAML. `source` is the file name for messages and
 * must outlive the manifest. */
int ctl_manifest_parse(struct ctl_manifest *manifest, struct tt_str text, const char *source,
                       struct tt_err *err) TT_MUST_USE;
/* Returns the line in object->source of `field` ("spec.containers[0].image"), or of its nearest
 * ancestor with a recorded line, or else object->line. Unlike ctl_field_location, ignores the lines
 * of values that came from other files. */
unsigned ctl_object_line(const struct ctl_object *object, struct tt_str field);
/* Returns the file and line of `field` ("spec.containers[0].image"), or of its nearest ancestor
 * with a recorded location, or else of the object. The file may be one that ctl_object_add_origin
 * recorded, such as a module or a values file. */
struct ctl_location ctl_field_location(const struct ctl_object *object, struct tt_str field);
/* Returns the file and line of `val`, a value inside `object` that is matched by address. If none
 * is recorded, returns the object's own file and first line. */
struct ctl_location ctl_value_location(const struct ctl_object *object, const yyjson_mut_val *val);
bool ctl_value_is_marked(const struct ctl_object *object, const yyjson_mut_val *val);
/* Records that the values in `marks`, which pair values of `object` with line numbers, come from
 * the file `source`, which must outlive the manifest. Takes precedence over earlier locations of
 * those values. Copies the marks. Returns false if the manifest's arena is full. */
bool ctl_object_add_origin(struct ctl_manifest *manifest, struct ctl_object *object,
                           const char *source, const struct tt_yaml_mark *marks,
                           size_t count) TT_MUST_USE;

bool ctl_is_stack(yyjson_mut_val *root);
bool ctl_object_is_provider(const struct ctl_object *object);
struct tt_str ctl_object_str(const struct ctl_object *object, const char *dotted);

#endif
