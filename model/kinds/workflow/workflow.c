/* Clients use Step Functions names, but object names must be DNS labels. Any other name is mapped
 * to one with a hash suffix, and the original is kept in spec.title. */
#include "model/kinds/workflow/workflow.h"

#include "lib/json/find.h"

#include <ctype.h>

#include <openssl/evp.h>

enum { ALIAS_SIZE_MAX = 80, NAME_SIZE_MAX = 63, PREFIX_SIZE = 40, DIGEST_BYTES = 6 };

struct tt_str tt_workflow_title(yyjson_val *object)
{
    struct tt_str title = tt_json_get_str(object, "spec.title");
    return title.len > 0 ? title : tt_json_get_str(object, "metadata.name");
}

const char *tt_workflow_status(yyjson_val *execution)
{
    static const char *const names[][2] = {{"Succeeded", "SUCCEEDED"},
                                           {"Failed", "FAILED"},
                                           {"TimedOut", "TIMED_OUT"},
                                           {"Aborted", "ABORTED"}};
    struct tt_str phase = tt_json_get_str(execution, "status.phase");
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (tt_str_eq_c(phase, names[i][0])) {
            return names[i][1];
        }
    }
    return "RUNNING";
}

bool tt_workflow_function(struct tt_str name, char ret_object[TT_FUNCTION_NAME_SIZE])
{
    bool fits = name.len > 0 && name.len < TT_FUNCTION_NAME_SIZE;
    for (size_t i = 0; fits && i < name.len; i++) {
        char c = name.ptr[i];
        bool is_upper = c >= 'A' && c <= 'Z';
        fits = is_upper || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '-' || c == '_';
        ret_object[i] = is_upper ? (char)(c - 'A' + 'a') : c == '_' ? '-' : c;
        ret_object[i + 1] = '\0';
    }
    return fits;
}

static struct tt_str text_of(const char *text)
{
    return tt_str_c(text != NULL ? text : "");
}

struct tt_str tt_workflow_arn(struct tt_arena *arena, const char *kind, struct tt_str title)
{
    return text_of(tt_arena_printf(arena, TT_ARN_PREFIX "%s:%.*s", kind, TT_STR_ARG(title)));
}

struct tt_str tt_execution_arn(struct tt_arena *arena, struct tt_str machine, struct tt_str title)
{
    const char *kind = tt_str_find(title, ':') < 0 ? "execution" : "express";
    return text_of(tt_arena_printf(arena, TT_ARN_PREFIX "%s:%.*s:%.*s", kind, TT_STR_ARG(machine),
                                   TT_STR_ARG(title)));
}

struct tt_str tt_workflow_execution_name(struct tt_str title)
{
    struct tt_str name = title;
    (void)tt_str_cut(&title, ':', &name); /* the whole title if there is no colon */
    return name;
}

static bool is_label_char(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9');
}

static bool is_label(struct tt_str text)
{
    bool is_valid = text.len > 0 && text.len <= NAME_SIZE_MAX && is_label_char(text.ptr[0]) &&
                    is_label_char(text.ptr[text.len - 1]);
    for (size_t i = 0; is_valid && i < text.len; i++) {
        is_valid = is_label_char(text.ptr[i]) || text.ptr[i] == '-';
    }
    return is_valid;
}

struct tt_str tt_workflow_object_name(struct tt_arena *arena, struct tt_str title,
                                      struct tt_str salt)
{
    uint8_t digest[EVP_MAX_MD_SIZE];
    char hex[DIGEST_BYTES * 2 + 1], head[PREFIX_SIZE + 1];
    unsigned size = 0;
    if (salt.len == 0 && is_label(title)) {
        return title;
    }
    char *text = tt_arena_printf(arena, "%.*s:%.*s", TT_STR_ARG(salt), TT_STR_ARG(title));
    int ok = text != NULL ? EVP_Digest(text, strlen(text), digest, &size, EVP_sha256(), NULL) : 0;
    if (ok != 1) {
        return TT_STR("");
    }
    (void)tt_hex_encode(digest, DIGEST_BYTES, hex);
    size_t used = 0;
    for (size_t i = 0; i < title.len && used < PREFIX_SIZE; i++) {
        char c = title.ptr[i];
        c = c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c;
        if (is_label_char(c) || used > 0) { /* must start with a letter or digit */
            head[used++] = is_label_char(c) ? c : '-';
        }
    }
    head[used] = '\0';
    text = tt_arena_printf(arena, "%s%s%s", head, used > 0 ? "-" : "", hex);
    return tt_str_c(text != NULL ? text : "");
}

struct tt_workflow_target tt_workflow_target(struct tt_str text)
{
    struct tt_workflow_target target = {.title = text, .alias = TT_STR("")};
    ptrdiff_t colon = tt_str_find(text, ':');
    uint64_t number = 0;
    if (colon < 0 || (size_t)colon + 1 == text.len) {
        return target; /* StateMachine names contain no colon */
    }
    struct tt_str rest = tt_str_skip(text, (size_t)colon + 1);
    target.title = tt_str_head(text, (size_t)colon);
    if (tt_str_to_u64(rest, &number) && number > 0 && number <= INT64_MAX) {
        target.version = (int64_t)number;
    } else {
        target.alias = rest;
    }
    return target;
}

bool tt_workflow_is_alias(struct tt_str text)
{
    bool is_valid = text.len > 0 && text.len <= ALIAS_SIZE_MAX, has_non_digit = false;
    for (size_t i = 0; is_valid && i < text.len; i++) {
        unsigned char c = (unsigned char)text.ptr[i];
        has_non_digit = has_non_digit || c < '0' || c > '9'; /* an all-digit name is a version */
        is_valid = (c < 0x80 && isalnum(c)) || c == '-' || c == '_' || c == '.';
    }
    return is_valid && has_non_digit;
}

struct tt_str tt_workflow_version_name(struct tt_arena *arena, struct tt_str machine,
                                       int64_t version)
{
    return text_of(tt_arena_printf(arena, "%.*s.%lld", TT_STR_ARG(machine), (long long)version));
}

struct tt_str tt_workflow_alias_name(struct tt_arena *arena, struct tt_str machine,
                                     struct tt_str alias)
{
    struct tt_str name = tt_workflow_object_name(arena, alias, TT_STR(""));
    return text_of(tt_arena_printf(arena, "%.*s.%.*s", TT_STR_ARG(machine), TT_STR_ARG(name)));
}

struct tt_str tt_workflow_alias_arn(struct tt_arena *arena, struct tt_str title,
                                    struct tt_str alias)
{
    return alias.len == 0 ? alias
                          : text_of(tt_arena_printf(arena, TT_ARN_PREFIX "stateMachine:%.*s:%.*s",
                                                    TT_STR_ARG(title), TT_STR_ARG(alias)));
}

struct tt_str tt_workflow_version_arn(struct tt_arena *arena, struct tt_str title, int64_t version)
{
    char digits[TT_U64_DIGITS_MAX];
    size_t size = version > 0 ? tt_u64_digits((uint64_t)version, digits) : 0;
    return tt_workflow_alias_arn(arena, title, tt_str(digits, size));
}

struct tt_object_ref tt_workflow_machine(struct tt_arena *arena, struct tt_str ns,
                                         struct tt_str machine, int64_t version)
{
    return (struct tt_object_ref){
        .group = TT_STR("workflow.tutti.dev"),
        .resource = version > 0 ? TT_STR("statemachineversions") : TT_STR("statemachines"),
        .ns = ns,
        .name = version > 0 ? tt_workflow_version_name(arena, machine, version) : machine};
}

/* Searches only the owner references, because a label or the definition can have the key "uid". */
bool tt_workflow_is_owned_by(struct tt_str stored, struct tt_str machine)
{
    char needle[100];
    struct tt_str uid = tt_json_find_str(machine, TT_STR("metadata"), TT_STR("uid"));
    (void)snprintf(needle, sizeof needle, "\"uid\":\"%.*s\"", TT_STR_ARG(tt_str_head(uid, 80)));
    struct tt_str metadata = tt_json_find_value(stored, TT_STR("metadata"));
    struct tt_str owners = tt_json_find_value(metadata, TT_STR("ownerReferences"));
    return uid.len > 0 && tt_str_find_str(owners, tt_str_c(needle)) >= 0;
}

uint64_t tt_workflow_spec_revision(yyjson_val *machine, uint64_t revision)
{
    int64_t since = tt_json_get_i64(machine, "status.specRevision", 0);
    bool is_same = since > 0 && tt_json_get_i64(machine, "status.specGeneration", 0) ==
                                    tt_json_get_i64(machine, "metadata.generation", 1);
    return is_same ? (uint64_t)since : revision;
}
