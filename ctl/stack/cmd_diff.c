/* tuttictl diff: compares two specs, each of which is that of a Stack, of one of its revisions, or
 * of a manifest. Both are defaulted first, so that only effective differences remain. */
#include "ctl/common/output.h"
#include "ctl/common/sources.h"
#include "ctl/stack/plan.h"
#include "ctl/stack/spec_diff.h"
#include "ctl/stack/stored.h"
#include "lib/json/build.h"
#include "model/object/object.h"

enum { ARENA_CHUNK = 256 << 10, ARENA_MAX = 1 << 30, TEXT_SIZE_MAX = 256 << 20 };

struct diffing {
    struct tt_option_values files; /* -f */
    bool recursive;                /* -R */
    struct ctl_values values;      /* --values and --set */
    const char *to_context;        /* --to-context; NULL: the same cluster */
    const char *output_text;       /* -o; NULL: text */
    enum ctl_format format;        /* parsed from output_text */
    struct tt_arena *arena;        /* borrowed; holds both sides */
};
/* One side of the comparison. */
struct side {
    struct tt_str ns, name;
    uint64_t generation;  /* 0: the current spec, until that is read */
    const char *source;   /* the manifest file; NULL for a stored spec */
    yyjson_mut_doc *doc;  /* owns spec */
    yyjson_mut_val *spec; /* NULL until it is read */
};

/* Parses [NAMESPACE/]STACK[@GENERATION]. */
static int parse_side(const struct ctl_session *session, const char *word, struct side *ret,
                      struct tt_err *err)
{
    const char *slash = strchr(word, '/'), *name = slash != NULL ? slash + 1 : word;
    const char *at = strchr(name, '@');
    *ret = (struct side){.ns = slash != NULL ? tt_str(word, (size_t)(slash - word))
                                             : ctl_session_namespace(session),
                         .name = tt_str(name, strcspn(name, "@"))};
    bool is_valid =
        ret->ns.len > 0 && ret->name.len > 0 &&
        (at == NULL || (tt_str_to_u64(tt_str_c(at + 1), &ret->generation) && ret->generation > 0));
    return is_valid
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "%s: expected [NAMESPACE/]STACK[@GENERATION]", word);
}

/* Reads the revision side->generation or, with `is_earlier`, the newest one before it. */
static int read_revision(const struct diffing *diffing, struct ctl_session *session,
                         struct side *side, bool is_earlier, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    int64_t requested = (int64_t)side->generation, newest = 0;
    yyjson_mut_val *item;
    size_t i, n;
    ctl_infra_path(&path, side->ns, "stackrevisions", TT_STR(""));
    int r = ctl_get_mutable(session, &path, diffing->arena, &side->doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(yyjson_mut_doc_get_root(side->doc), "items"), i, n,
                           item)
    {
        int64_t generation = tt_json_mut_get_i64(item, "generation", 0);
        if (tt_str_eq(tt_json_mut_get_str(item, "stack"), side->name) && generation > newest &&
            (is_earlier ? generation < requested : generation == requested)) {
            newest = generation;
            side->spec = yyjson_mut_obj_get(item, "spec");
        }
    }
    side->generation = (uint64_t)newest;
    return newest > 0 ? TT_OK
                      : TT_FAIL(err, TT_ENOTFOUND,
                                "%.*s has no revision %s generation %lld; run \"tuttictl get "
                                "stackrevisions\"",
                                TT_STR_ARG(side->name), is_earlier ? "before" : "of",
                                (long long)requested);
}

static int read_side(const struct diffing *diffing, struct ctl_session *session, struct side *side,
                     struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    ctl_infra_path(&path, side->ns, "stacks", side->name);
    int r = ctl_get_mutable(session, &path, diffing->arena, &side->doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *stack = yyjson_mut_doc_get_root(side->doc);
    uint64_t current = (uint64_t)tt_json_mut_get_i64(stack, "metadata.generation", 0);
    if (side->generation > 0 && side->generation != current) {
        return read_revision(diffing, session, side, false, err);
    }
    side->generation = current;
    side->spec = yyjson_mut_obj_get(stack, "spec");
    return TT_OK;
}

/* Reads the only Stack in the manifests, with the defaults that the API server would add. */
static int read_manifest(const struct ctl_args *args, struct ctl_manifest *manifest,
                         struct side *ret, struct tt_err *err)
{
    const struct diffing *diffing = args->state;
    TT_AUTO(tt_registry) registry = NULL;
    int r = ctl_sources_read(args, &diffing->files, diffing->recursive, &diffing->values, manifest,
                             err);
    if (r != TT_OK || (r = tt_registry_new(&registry, err)) != TT_OK) {
        return r;
    }
    size_t count = manifest->count; /* Stacks are last */
    if (count == 0 || !ctl_is_stack(manifest->items[count - 1].root) ||
        (count > 1 && ctl_is_stack(manifest->items[count - 2].root))) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the manifests must contain exactly one Stack; otherwise use \"tuttictl "
                       "plan\"");
    }
    const struct ctl_object *stack = &manifest->items[count - 1];
    struct tt_kinds *kinds = tt_registry_get(registry);
    struct tt_object object = {
        .kind = tt_kinds_kind(kinds, TT_STR("infra.tutti.dev/v1"), TT_STR("Stack")),
        .arena = manifest->arena,
        .doc = stack->doc,
        .root = stack->root};
    r = tt_object_default(&object, err);
    tt_kinds_unref(kinds);
    struct tt_str ns = ctl_object_str(stack, "metadata.namespace");
    *ret = (struct side){.ns = ns.len > 0 ? ns : ctl_session_namespace(args->session),
                         .name = ctl_object_str(stack, "metadata.name"),
                         .source = stack->source,
                         .doc = stack->doc,
                         .spec = yyjson_mut_obj_get(stack->root, "spec")};
    return r;
}

/* Reads the second side: the manifest or the last argument. */
static int read_after(const struct ctl_args *args, struct ctl_manifest *manifest, struct side *ret,
                      struct tt_err *err)
{
    const struct diffing *diffing = args->state;
    TT_AUTO(ctl_session) other = NULL;
    struct ctl_common common = {
        .kubeconfig = {.path = args->common.kubeconfig.path, .context = diffing->to_context},
        .namespace = args->common.namespace,
        .timeout_s = args->common.timeout_s};
    if (diffing->files.count > 0) {
        return read_manifest(args, manifest, ret, err);
    }
    int r = diffing->to_context != NULL ? ctl_session_open(&common, &other, err) : TT_OK;
    struct ctl_session *session = other != NULL ? other : args->session;
    if (r != TT_OK ||
        (r = parse_side(session, args->words[args->word_count - 1], ret, err)) != TT_OK) {
        return r;
    }
    /* The namespace may borrow from the other session. */
    ret->ns = tt_str_c(tt_arena_strndup(diffing->arena, ret->ns.ptr, ret->ns.len));
    return read_side(diffing, session, ret, err);
}

static int read_before(const struct ctl_args *args, const struct side *after, struct side *ret,
                       struct tt_err *err)
{
    const struct diffing *diffing = args->state;
    *ret = (struct side){.ns = after->ns, .name = after->name, .generation = after->generation};
    if (args->word_count == 1 && after->source == NULL && diffing->to_context == NULL) {
        return read_revision(diffing, args->session, ret, true, err);
    }
    int r = args->word_count > 0 ? parse_side(args->session, args->words[0], ret, err) : TT_OK;
    return r == TT_OK ? read_side(diffing, args->session, ret, err) : r;
}

/* Adds the defaults of parameters, and removes spec.attempt, which changes no resource. */
static bool normalize(const struct side *side)
{
    yyjson_mut_val *key, *definition;
    size_t i, n;
    (void)tt_json_remove(side->spec, TT_STR("attempt")); /* may be absent */
    bool ok = yyjson_mut_obj_get(side->spec, "parameters") != NULL ||
              tt_json_put(side->doc, side->spec, TT_STR("parameters"), yyjson_mut_obj(side->doc));
    yyjson_mut_val *parameters = yyjson_mut_obj_get(side->spec, "parameters");
    yyjson_mut_obj_foreach(yyjson_mut_obj_get(side->spec, "parameterDefinitions"), i, n, key,
                           definition)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        yyjson_mut_val *fallback = yyjson_mut_obj_get(definition, "default");
        if (fallback != NULL && tt_json_member(parameters, name) == NULL) {
            ok = ok && tt_json_put(side->doc, parameters, name, tt_json_copy(side->doc, fallback));
        }
    }
    return ok;
}

static struct tt_str label_of(struct tt_arena *arena, const struct side *side)
{
    return tt_str_c(side->source != NULL
                        ? side->source
                        : tt_arena_printf(arena, "%.*s/%.*s@%llu", TT_STR_ARG(side->ns),
                                          TT_STR_ARG(side->name),
                                          (unsigned long long)side->generation));
}

static int show(const struct diffing *diffing, const struct side *before, const struct side *after,
                struct tt_err *err)
{
    if (!normalize(before) || !normalize(after)) {
        return TT_FAIL(err, TT_EBADREQUEST, "a Stack has no readable spec");
    }
    yyjson_mut_doc *doc = tt_json_new(diffing->arena);
    struct tt_str from = label_of(diffing->arena, before), to = label_of(diffing->arena, after);
    yyjson_doc *result = yyjson_mut_val_imut_copy(
        TT_JSON_BUILD(doc, "{from: %, to: %, fields: %}", TT_IN(from), TT_IN(to),
                      TT_IN(ctl_spec_diff(doc, before->spec, after->spec))),
        NULL);
    if (result == NULL) {
        return TT_TOO_LARGE(err, "the difference");
    }
    yyjson_val *fields = yyjson_obj_get(yyjson_doc_get_root(result), "fields"), *field;
    size_t count = yyjson_arr_size(fields), i, n;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_buf_printf(&text, "%.*s → %.*s: %s\n", TT_STR_ARG(from), TT_STR_ARG(to),
                  count > 0 ? "the specs differ." : "no differences.");
    yyjson_arr_foreach(fields, i, n, field)
    {
        ctl_plan_show_field(field, &text);
    }
    if (diffing->format == CTL_FORMAT_TABLE) {
        ctl_print_buf(&text);
    } else {
        ctl_print_value(diffing->format, yyjson_doc_get_root(result));
    }
    yyjson_doc_free(result);
    return count > 0 ? CTL_CHANGES : TT_OK;
}

static int run_diff(const struct ctl_args *args, struct tt_err *err)
{
    struct diffing *diffing = args->state;
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    struct ctl_manifest manifest;
    struct side before = {0}, after = {0};
    diffing->arena = arena;
    ctl_manifest_init(&manifest);
    int r = read_after(args, &manifest, &after, err);
    if (r == TT_OK && (r = read_before(args, &after, &before, err)) == TT_OK) {
        r = show(diffing, &before, &after, err);
    }
    ctl_manifest_fini(&manifest);
    diffing->arena = NULL;
    return r;
}

static int prepare_diff(const struct ctl_args *args, struct tt_err *err)
{
    struct diffing *diffing = args->state;
    bool has_files = diffing->files.count > 0;
    if (has_files ? args->word_count > 1 : args->word_count == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "specify one or two Stacks, or at most one and -f");
    }
    if (has_files && diffing->to_context != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "--to-context cannot be used with -f");
    }
    int r = ctl_values_check_used(&diffing->values, has_files, err);
    return r == TT_OK ? ctl_format_parse_data(diffing->output_text, &diffing->format, err) : r;
}

static const struct ctl_option diff_options[] = {
    CTL_OPTION(struct diffing, files, "filename", 'f', "PATH",
               "Compare with the Stack in this manifest file or directory (repeatable)"),
    CTL_OPTION(struct diffing, recursive, "recursive", 'R', NULL,
               "Process the directories given by -f recursively"),
    CTL_VALUES_OPTIONS(struct diffing, values),
    CTL_OPTION(struct diffing, to_context, "to-context", 0, "NAME",
               "Read the second Stack from the cluster of this kubeconfig context"),
    CTL_OPTION(struct diffing, output_text, "output", 'o', "FORMAT", "Output format: json or yaml"),
    {.name = NULL},
};

const struct ctl_command ctl_diff_commands[] = {
    {
        .name = "diff",
        .usage = "STACK [STACK] | [STACK] -f PATH… [OPTIONS]",
        .summary = "Compare two revisions or two environments of a Stack.",
        .help = "Compares two specs. STACK has the form [NAMESPACE/]NAME[@GENERATION]. A single\n"
                "Stack is compared with its previous revision. Secret values are hidden. To see\n"
                "the effect of a manifest on the objects, use \"tuttictl plan\".\n"
                "Exit codes: 0 no differences; 2 the specs differ; 1 an error.\n\n"
                "Examples:\n"
                "  tuttictl diff shop\n"
                "  tuttictl diff shop@3 shop@5\n"
                "  tuttictl diff staging/shop production/shop\n"
                "  tuttictl diff shop --context staging --to-context production\n"
                "  tuttictl diff staging/shop -f shop.yaml --values production.yaml",
        .options = diff_options,
        .state = CTL_ZERO_STATE(struct diffing),
        .args_max = 2,
        .needs_session = true,
        .has_detailed_exit_code = true,
        .prepare = prepare_diff,
        .run = run_diff,
    },
    {.name = NULL},
};
