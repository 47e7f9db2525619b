/* Describes kinds: their types and fields, and the metadata for routes, tables, patches and
 * discovery. Kinds are built from the schema files (format: model/README.md) or from
 * CustomResourceDefinitions (model/crd/crd.h), and are immutable once their registry snapshot is
 * published.
 *
 * Ownership: all pointers belong to the registry snapshot (registry.h).
 * Thread: any, read-only.
 * Errors: none; schemas are validated when they are built. */
#ifndef MODEL_SCHEMA_SCHEMA_H
#define MODEL_SCHEMA_SCHEMA_H

#include <yyjson.h>

#include "base/mem.h"
#include "base/str.h"

enum tt_type_kind {
    TT_TYPE_OBJECT = 1, /* fixed fields */
    TT_TYPE_LIST,       /* elements of type `item` */
    TT_TYPE_MAP,        /* string → item */
    TT_TYPE_STRING,
    TT_TYPE_INT32,
    TT_TYPE_INT64,
    TT_TYPE_BOOL,
    TT_TYPE_NUMBER,   /* float or double */
    TT_TYPE_QUANTITY, /* "500m"; numbers are accepted and become strings */
    TT_TYPE_INT_OR_STRING,
    TT_TYPE_TIME, /* RFC 3339, whole seconds; null is accepted */
    TT_TYPE_MICRO_TIME,
    TT_TYPE_DURATION, /* Go notation: "1h30m" */
    TT_TYPE_BYTES,    /* base64 */
    TT_TYPE_ANY,      /* any JSON, preserved unchanged */
};

enum tt_patch_strategy { /* flags */
                         TT_PATCH_MERGE = 1,
                         TT_PATCH_RETAIN_KEYS = 2,
};
enum tt_list_type { TT_LIST_ATOMIC = 0, TT_LIST_SET, TT_LIST_MAP };

struct tt_kind_hooks;
struct tt_rule;
struct tt_type;
struct tt_field {
    struct tt_str name;             /* JSON member name */
    const struct tt_type *type;     /* never NULL; in this unit, its base, or static */
    struct tt_str doc;              /* description; may be empty */
    yyjson_val *default_value;      /* NULL: none */
    const struct tt_str *enums;     /* allowed values; NULL: any */
    const struct tt_str *list_keys; /* server-side apply keys of a LIST_MAP */
    struct tt_str merge_key;        /* strategic merge key; empty: none */
    struct tt_str format;           /* string format, such as dns1123Label; may be empty */
    int64_t min, max;               /* integer bounds, if has_min and has_max */
    uint32_t proto;                 /* protobuf field number; 0: not in the wire format */
    uint32_t proto_inline;          /* number of its embedding message; 0: none */
    uint16_t enum_count, list_key_count;
    uint8_t patch_strategy; /* enum tt_patch_strategy flags */
    uint8_t list_type;      /* enum tt_list_type */
    /* nullable: null is preserved instead of treated as absent. atomic_map: server-side apply
     * treats the map as one value. */
    uint8_t required : 1, has_min : 1, has_max : 1, nullable : 1, atomic_map : 1;
    uint8_t pointer : 1; /* zero ("", 0, false) is distinct from unset */
};
struct tt_type {
    enum tt_type_kind kind; /* selects the valid members */
    uint32_t field_count;
    struct tt_str name;            /* objects: "io.k8s.api.core.v1.PodSpec"; empty otherwise */
    struct tt_str doc;             /* description; may be empty */
    const struct tt_type *item;    /* lists and maps */
    const struct tt_field *fields; /* objects: in schema order */
    const uint16_t *slots;         /* objects: hash → field index + 1; slot_mask + 1 entries */
    uint32_t slot_mask;            /* table size minus 1; at most half full */
    uint32_t rule_count;
    const struct tt_rule *const *rules; /* defaulting and validation (validation.h) */
    bool has_defaults;                  /* this type or a nested one has a default or a rule */
    bool keeps_unknown;                 /* unknown fields are preserved and not reported */
    bool is_atomic;                     /* server-side apply treats it as one value */
    /* For custom resources: a type mismatch is reported with the other schema violations instead of
     * aborting decoding. */
    bool by_schema;
};

/* Maximum size of a JSONPath in a CustomResourceDefinition. It bounds the cost of a filter. */
enum { TT_CRD_PATH_SIZE_MAX = 1024 };

/* A printer column. */
struct tt_column {
    struct tt_str name, type, format, doc; /* type: string, integer, date, boolean, number */
    struct tt_str value; /* ".status.phase", or "#name" for a computed cell (table_cells.h) */
    int32_t priority;    /* > 0: only with -o wide */
};
struct tt_subresource {
    struct tt_str name;           /* "status", "scale", "log", … */
    struct tt_str kind;           /* kind of its body, if different: "Scale" */
    struct tt_str group, version; /* of that kind; empty version: the parent's */
    struct tt_str verbs;          /* "get,patch,update" */
};

/* JSONPaths of the scale subresource; "" means the same as in a Deployment. */
struct tt_scale_paths {
    struct tt_str spec, status, selector; /* desired replicas, actual replicas, selector string */
};

struct tt_kind {
    /* group: "" for core; list_kind: "PodList"; plural: as in URL paths; singular: may be "". */
    struct tt_str group, version, kind, list_kind, plural, singular;
    struct tt_str api_version; /* "v1", "apps/v1" */
    struct tt_str doc;         /* description; may be empty */
    struct tt_str verbs;       /* comma-separated, alphabetical */
    /* Arrays, NULL if empty. field_selectors and immutable_paths hold dotted paths. */
    const struct tt_str *short_names, *categories, *field_selectors, *immutable_paths;
    const struct tt_column *columns; /* NAME first; empty: NAME and AGE */
    const struct tt_subresource *subresources;
    const struct tt_type *type;  /* of the whole object */
    yyjson_mut_val *schema;      /* validation schema of a custom resource, or NULL */
    struct tt_str head;          /* prefix of a stored custom resource, or "" */
    struct tt_scale_paths scale; /* for the scale subresource */
    uint64_t defined_at;         /* revision of the CRD; 0: built in or being deleted */
    uint64_t fingerprint;        /* hash of its source; equal for equal documents */
    uint16_t short_name_count, category_count, field_selector_count, immutable_count, column_count,
        subresource_count;
    bool namespaced;     /* otherwise cluster-scoped */
    bool has_status;     /* status is written only through its subresource */
    bool has_generation; /* metadata.generation tracks spec changes */
    bool has_strategic;  /* strategic merge patch allowed (false for custom resources) */
    /* The same objects are also served as another version. Iterations over all objects skip this
     * kind. */
    bool is_other_version;
    /* For custom resources: spec.conversion.webhook (conversion.h), or NULL if versions differ only
     * in apiVersion. siblings lists all served versions. */
    yyjson_mut_val *conversion;
    const struct tt_kind *const *siblings; /* includes this kind */
    size_t sibling_count;
    /* Read with tt_kind_hooks (model/kinds/area.h). NULL for a custom resource. */
    const struct tt_kind_hooks *hooks;
    /* The storage alias, if the objects are stored as another kind (storage_alias.h); otherwise
     * NULL. */
    const struct tt_storage_alias *alias;
    const struct tt_kind *stored; /* the storage kind; NULL without an alias */
    uint16_t name_rule;           /* enum tt_name_rule */
};
/* Returns the kind as which this kind's objects are stored: the target of its storage alias, such
 * as v1 Event for events.k8s.io/v1 Event, or `kind` itself if it has no alias. */
static inline const struct tt_kind *tt_kind_stored(const struct tt_kind *kind)
{
    return kind->alias != NULL ? kind->stored : kind;
}
enum tt_name_rule {
    TT_NAME_SUBDOMAIN = 0,
    TT_NAME_LABEL,
    TT_NAME_LABEL_1035,
    TT_NAME_PATH_SEGMENT
};

/* Returns the field of an object type with this JSON name, or NULL if there is none. */
const struct tt_field *tt_type_field(const struct tt_type *type, struct tt_str name);
/* Returns the kind's subresource with this name, such as "status", or NULL if there is none. */
const struct tt_subresource *tt_kind_subresource(const struct tt_kind *kind, struct tt_str name);
bool tt_kind_has_field_selector(const struct tt_kind *kind, struct tt_str path);
bool tt_kind_has_verb(const struct tt_kind *kind, struct tt_str verb);

#endif
