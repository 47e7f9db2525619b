/* Issues and field paths. A valid request never reaches this code: paths are chains of frames on
 * the walker's stack and are formatted only to report an issue. */
#include "lib/json/issues.h"

#include <stdarg.h>

#include "base/buf.h"
#include "base/elide.h"

enum { PATH_DEPTH_MAX = 160, PATH_SIZE_MAX = 4096 };
/* Only the first issues may be long, which bounds the size of a response. */
enum { LONG_ISSUES_MAX = 8, LATER_MESSAGE_SIZE = 2048 };

const char *tt_issue_reason(enum tt_issue_kind kind)
{
    switch (kind) {
    case TT_ISSUE_REQUIRED:
        return "FieldValueRequired";
    case TT_ISSUE_NOT_SUPPORTED:
        return "FieldValueNotSupported";
    case TT_ISSUE_DUPLICATE:
    case TT_ISSUE_DUPLICATE_FIELD:
        return "FieldValueDuplicate";
    case TT_ISSUE_FORBIDDEN:
        return "FieldValueForbidden";
    case TT_ISSUE_TOO_LONG:
        return "FieldValueTooLong";
    case TT_ISSUE_TOO_MANY:
        return "FieldValueTooMany";
    case TT_ISSUE_NOT_FOUND:
        return "FieldValueNotFound";
    case TT_ISSUE_TYPE:
        return "FieldValueTypeInvalid";
    case TT_ISSUE_DISRUPTION:
        return "DisruptionBudget";
    case TT_ISSUE_TERMINATING:
        return "NamespaceTerminating";
    case TT_ISSUE_TOO_NEW:
        return "ResourceVersionTooLarge";
    case TT_ISSUE_PAUSED:
        return "ClusterPaused";
    case TT_ISSUE_MANAGER:
        return "FieldManagerConflict";
    case TT_ISSUE_UNKNOWN_FIELD:
    case TT_ISSUE_INVALID:
        break;
    }
    return "FieldValueInvalid";
}

void tt_issues_init(struct tt_issues *issues, struct tt_arena *arena)
{
    TT_ASSERT(arena != NULL);
    *issues = (struct tt_issues){.arena = arena};
}

void tt_issues_add(struct tt_issues *issues, enum tt_issue_kind kind, struct tt_str field,
                   const char *fmt, ...)
{
    TT_ASSERT(issues->arena != NULL);
    if (issues->count == TT_ISSUES_MAX) {
        issues->dropped++;
        return;
    }
    if (issues->items == NULL) {
        issues->items = tt_arena_alloc(issues->arena, TT_ISSUES_MAX * sizeof *issues->items);
    }
    size_t size = issues->count < LONG_ISSUES_MAX ? TT_MESSAGE_SIZE : LATER_MESSAGE_SIZE;
    va_list args;
    va_start(args, fmt);
    struct tt_str message = tt_elide_vprintf(issues->arena, size, fmt, args);
    va_end(args);
    char *path = tt_arena_strndup(issues->arena, field.len > 0 ? field.ptr : "", field.len);
    if (issues->items == NULL || path == NULL) {
        issues->dropped++;
        return;
    }
    issues->items[issues->count++] = (struct tt_issue){
        .kind = kind,
        .field = tt_str(path, field.len),
        .message = message,
    };
}

void tt_issues_append(struct tt_issues *to, const struct tt_issues *from)
{
    for (size_t i = 0; i < from->count; i++) {
        const struct tt_issue *issue = &from->items[i];
        tt_issues_add(to, issue->kind, issue->field, "%.*s", TT_STR_ARG(issue->message));
    }
    to->dropped += from->dropped;
    if (from->rejection.len > 0) {
        const char *copy = tt_arena_strndup(to->arena, from->rejection.ptr, from->rejection.len);
        to->rejection = copy ? tt_str(copy, from->rejection.len) : TT_STR("");
    }
}

struct tt_str tt_field_path_format(const struct tt_field_path *path, struct tt_arena *arena)
{
    const struct tt_field_path *frames[PATH_DEPTH_MAX];
    size_t count = 0;
    for (; path != NULL && count < PATH_DEPTH_MAX; path = path->parent) {
        frames[count++] = path;
    }
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, PATH_SIZE_MAX);
    while (count > 0) {
        const struct tt_field_path *frame = frames[--count];
        bool is_member = !frame->is_key && frame->name.len > 0;
        if (frame->name.len + 2 > PATH_SIZE_MAX - buf.len) {
            break; /* do not copy a huge name for each of thousands of fields */
        }
        tt_buf_c(&buf, !is_member ? "[" : buf.len > 0 ? "." : "");
        if (is_member || frame->is_key) {
            tt_buf_str(&buf, frame->name);
        } else {
            tt_buf_u64(&buf, frame->index);
        }
        tt_buf_c(&buf, is_member ? "" : "]");
    }
    char *text = buf.len > 0 ? tt_arena_strndup(arena, buf.ptr, buf.len) : NULL;
    return text != NULL ? tt_str(text, buf.len) : TT_STR("");
}
