/* A bounded list of issues found in one document, each with a field path, a reason and a message.
 * Used for unknown and duplicate fields (which become warnings or one strict decoding error) and
 * for validation causes (Status.details.causes of a 422).
 *
 * Ownership: entries live in the arena passed to tt_issues_init.
 * Thread: one.
 * Errors: none; entries beyond TT_ISSUES_MAX or the arena's limit are only counted. */
#ifndef LIB_JSON_ISSUES_H
#define LIB_JSON_ISSUES_H

#include "base/mem.h"
#include "base/str.h"

enum { TT_ISSUES_MAX = 64 };

/* Issue kinds map to the reasons of Kubernetes Status causes. The first two are never reported as
 * causes. */
enum tt_issue_kind {
    TT_ISSUE_UNKNOWN_FIELD = 1, /* field is the full path: spec.containers[0].foo */
    TT_ISSUE_DUPLICATE_FIELD,   /* a repeated object member; the last one wins */
    TT_ISSUE_REQUIRED,          /* FieldValueRequired */
    TT_ISSUE_INVALID,           /* FieldValueInvalid */
    TT_ISSUE_NOT_SUPPORTED,     /* FieldValueNotSupported */
    TT_ISSUE_DUPLICATE,         /* FieldValueDuplicate */
    TT_ISSUE_FORBIDDEN,         /* FieldValueForbidden */
    TT_ISSUE_TOO_LONG,          /* FieldValueTooLong */
    TT_ISSUE_TOO_MANY,          /* FieldValueTooMany */
    TT_ISSUE_NOT_FOUND,         /* FieldValueNotFound */
    TT_ISSUE_TYPE,              /* FieldValueTypeInvalid */
    TT_ISSUE_TERMINATING,       /* NamespaceTerminating, in a 403 */
    TT_ISSUE_DISRUPTION,        /* DisruptionBudget, in a 429 */
    TT_ISSUE_TOO_NEW,           /* ResourceVersionTooLarge, in a 504 */
    TT_ISSUE_MANAGER,           /* FieldManagerConflict, in a 409 */
    TT_ISSUE_PAUSED,            /* ClusterPaused, in a 503 */
};
/* Returns the Status cause reason for `kind`, such as "FieldValueRequired". */
const char *tt_issue_reason(enum tt_issue_kind kind);

struct tt_issue {
    enum tt_issue_kind kind; /* determines the cause's reason */
    struct tt_str field;     /* "spec.template.spec.containers[0].name" */
    /* In Kubernetes' wording: `Invalid value: "X": must be ...`, or `unknown field "spec.x"` for
     * the first two kinds. */
    struct tt_str message;
};
struct tt_issues {
    struct tt_arena *arena; /* borrowed */
    struct tt_issue *items; /* NULL until the first issue */
    size_t count;
    size_t dropped; /* issues that were not recorded */
    /* The full message of the resulting rejection, which may not fit in an error frame. Allocated
     * in the arena; "" if there is none. */
    struct tt_str rejection;
};
void tt_issues_init(struct tt_issues *issues, struct tt_arena *arena);
/* Adds an issue of `kind` for the field path `field`, which is copied. Formats the message into the
 * list's arena, elided to less than TT_MESSAGE_SIZE for the first 8 issues and 2 KiB for later
 * ones. If the list already has TT_ISSUES_MAX entries or the arena is exhausted, increments
 * issues->dropped instead. */
void tt_issues_add(struct tt_issues *issues, enum tt_issue_kind kind, struct tt_str field,
                   const char *fmt, ...) TT_PRINTF(4, 5);
/* Appends copies of the issues of `from` to `to`, within the limits of tt_issues_add, and adds its
 * `dropped` count. A non-empty rejection message of `from` replaces that of `to`. */
void tt_issues_append(struct tt_issues *to, const struct tt_issues *from);
static inline size_t tt_issues_total(const struct tt_issues *issues)
{
    return issues->count + issues->dropped;
}

/* A field path as a chain of stack frames, formatted only when an issue is reported. */
struct tt_field_path {
    const struct tt_field_path *parent; /* NULL at the root */
    struct tt_str name;                 /* member name; empty for an index */
    size_t index;                       /* array index, if name is empty */
    bool is_key;                        /* a map key, written as name[key] */
};
/* Formats a path as "a.b[0].c" in the arena. Keeps only the last 160 parts, and stops before the
 * first part that would exceed 4 KiB. Returns "" for NULL (the root) or if the arena is
 * exhausted. */
struct tt_str tt_field_path_format(const struct tt_field_path *path, struct tt_arena *arena);

#endif
