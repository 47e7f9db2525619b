/* Reads each resource's name, kind and object reference, turns its references and dependsOn into
 * edges, and sorts the graph with Kahn's algorithm. Resources that remain unsorted are on a cycle
 * or depend on one; the cycle is reported. */
#include "model/stack/graph.h"

#include "base/elided.h"
#include "base/siphash.h"
#include "model/kinds/area.h"
#include "model/schema/kind_lookup.h"
#include "model/stack/evaluate.h"
#include "model/stack/expand.h"
#include "model/stack/ignore.h"
#include "model/stack/parameters.h"
#include "model/stack/provider/plan.h"

enum { WORD_MAX = 128, CYCLE_SHOWN_MAX = 16, CYCLE_NAME_MAX = 200, CYCLE_TEXT_MAX = 8192 };

enum { EXPRESSION_CHUNK = 4 << 10, EXPRESSION_ARENA_MAX = 32 << 20, EDGES_MAX = 1000000 };

struct reader {
    const struct tt_expansion *expansion; /* borrowed */
    size_t *work;                         /* borrowed; the cost so far */
    struct tt_graph *graph;               /* under construction */
    struct tt_issues *issues;             /* borrowed */
    const struct tt_kind *kind;           /* of the last valid resource; often repeats */
    uint32_t *edges;                      /* dependencies of the current resource */
    uint32_t *seen;                       /* resource index → 1 + its latest dependent */
    uint32_t edge_count;
    uint32_t index; /* of the current resource */
    bool is_full;   /* the arena is full */
};

enum { ISSUES_SHOWN_SIZE = 1000 }; /* fits in a tt_err */

int tt_issues_fail(const struct tt_issues *issues, struct tt_err *err)
{
    if (tt_issues_total(issues) == 0) {
        return TT_OK;
    }
    TT_AUTO_BUF struct tt_buf text;
    size_t shown = 0;
    tt_buf_init(&text, 64 << 10);
    for (; shown < issues->count; shown++) {
        const struct tt_issue *issue = &issues->items[shown];
        if (shown > 0 && text.len + issue->field.len + issue->message.len > ISSUES_SHOWN_SIZE) {
            break;
        }
        tt_buf_printf(&text, "%s%.*s: %.*s", shown > 0 ? "; " : "", TT_STR_ARG(issue->field),
                      TT_STR_ARG(issue->message));
    }
    if (shown < tt_issues_total(issues)) {
        tt_buf_printf(&text, " (and %zu more)", tt_issues_total(issues) - shown);
    }
    return TT_FAIL(err, TT_EINVALID, "%.*s", TT_STR_ARG(tt_buf_view(&text)));
}

bool tt_kind_is_stack(const struct tt_kind *kind)
{
    return tt_str_eq_c(kind->group, TT_STACK_GROUP) && tt_str_eq_c(kind->plural, TT_STACK_PLURAL);
}

bool tt_kind_holds_secrets(const struct tt_kind *kind)
{
    return kind->group.len == 0 && tt_str_eq_c(kind->plural, "secrets");
}

/* ---- names ---- */

static uint32_t *slot_of(const struct tt_graph *graph, struct tt_str name)
{
    uint32_t at = (uint32_t)tt_keyed_hash(name) & graph->slot_mask;
    while (graph->slots[at] != 0 && !tt_str_eq(graph->resources[graph->slots[at] - 1].name, name)) {
        at = (at + 1) & graph->slot_mask;
    }
    return &graph->slots[at];
}

const struct tt_stack_resource *tt_graph_find(const struct tt_graph *graph, struct tt_str name)
{
    uint32_t index = graph->resource_count > 0 ? *slot_of(graph, name) : 0;
    return index > 0 ? &graph->resources[index - 1] : NULL;
}

bool tt_is_same_object(const struct tt_object_ref *a, const struct tt_object_ref *b)
{
    return tt_str_eq(a->name, b->name) && tt_str_eq(a->ns, b->ns) &&
           tt_str_eq(a->resource, b->resource) && tt_str_eq(a->group, b->group);
}

static uint32_t *object_slot_of(const struct tt_graph *graph, const struct tt_object_ref *ref)
{
    uint64_t hash = tt_keyed_hash(ref->name) ^ (3 * tt_keyed_hash(ref->resource)) ^
                    (5 * tt_keyed_hash(ref->ns));
    uint32_t at = (uint32_t)hash & graph->slot_mask;
    while (graph->object_slots[at] != 0 &&
           !tt_is_same_object(&graph->resources[graph->object_slots[at] - 1].ref, ref)) {
        at = (at + 1) & graph->slot_mask;
    }
    return &graph->object_slots[at];
}

const struct tt_stack_resource *tt_graph_find_object(const struct tt_graph *graph,
                                                     const struct tt_object_ref *ref)
{
    uint32_t index = graph->resource_count > 0 ? *object_slot_of(graph, ref) : 0;
    return index > 0 ? &graph->resources[index - 1] : NULL;
}

int tt_graph_index(struct tt_graph *graph, struct tt_err *err)
{
    memset(graph->object_slots, 0, (graph->slot_mask + (size_t)1) * sizeof *graph->object_slots);
    for (uint32_t i = 0; i < graph->resource_count; i++) {
        const struct tt_stack_resource *resource = &graph->resources[i];
        uint32_t *slot = object_slot_of(graph, &resource->ref);
        if (*slot != 0) {
            return TT_FAIL(
                err, TT_EINVALID,
                "the resources %.*s and %.*s are the same object, %.*s: rename one of them",
                TT_STR_ARG(graph->resources[*slot - 1].name), TT_STR_ARG(resource->name),
                TT_STR_ARG(resource->ref.name));
        }
        *slot = i + 1;
    }
    return TT_OK;
}

/* ---- successors ---- */

struct tt_str tt_stack_resource_base_name(const struct tt_stack_resource *resource)
{
    if (resource->base_name.len > 0) {
        return resource->base_name;
    }
    struct tt_str name = tt_json_get_str(resource->object, "metadata.name");
    return name.len > 0 ? name : resource->name;
}

/* Returns the successor number of `name`: 1 for the base name, 0 if it is not one of the resource's
 * names. */
static uint64_t number_of(const struct tt_stack_resource *resource, struct tt_str name)
{
    struct tt_str first = tt_stack_resource_base_name(resource);
    uint64_t number = 0;
    if (tt_str_eq(name, first)) {
        return 1;
    }
    bool is_later = tt_str_starts(name, first) && name.len > first.len + 1 &&
                    name.ptr[first.len] == '-' &&
                    tt_str_to_u64(tt_str_skip(name, first.len + 1), &number);
    return is_later && number > 1 ? number : 0;
}

struct tt_str tt_graph_successor(const struct tt_graph *graph,
                                 const struct tt_stack_resource *resource, struct tt_arena *arena)
{
    struct tt_str first = tt_stack_resource_base_name(resource);
    struct tt_object_ref ref = resource->ref;
    uint64_t number = number_of(resource, ref.name);
    const struct tt_stack_resource *taken = resource;
    /* At least one name is free. */
    for (uint32_t i = 0; taken != NULL && i <= graph->resource_count; i++) {
        const char *name =
            tt_arena_printf(arena, "%.*s-%llu", TT_STR_ARG(first), (unsigned long long)++number);
        ref.name = name != NULL ? tt_str_c(name) : TT_STR("");
        taken = name != NULL ? tt_graph_find_object(graph, &ref) : NULL;
    }
    return ref.name;
}

void tt_graph_bind(struct tt_stack_resource *resource, const struct tt_object_ref *ref,
                   struct tt_str first)
{
    struct tt_str own = tt_stack_resource_base_name(resource);
    resource->ref.name = tt_str_eq(first, own) ? ref->name : own;
    if (!tt_is_same_object(&resource->ref, ref)) {
        resource->ref.name = own; /* the kind or namespace has changed */
    }
}

const struct tt_kind *tt_graph_kind(const struct tt_graph *graph, struct tt_str word)
{
    return tt_kinds_lookup(graph->kinds, word);
}

/* ---- resources ---- */

static const char *rejection_of(const struct tt_kind *kind)
{
    if (kind == NULL) {
        return "unknown kind";
    }
    const char *rejection = tt_kind_hooks(kind)->stack_rejection;
    if (rejection != NULL) {
        return rejection;
    }
    return tt_kind_has_verb(kind, TT_STR("create")) && tt_kind_has_verb(kind, TT_STR("delete"))
               ? NULL
               : "objects of this kind are not stored";
}

static void resource_issue(struct reader *reader, enum tt_issue_kind kind, const char *field,
                           const char *message, struct tt_str value)
{
    struct tt_field_path spec = {.name = TT_STR("spec")};
    struct tt_field_path list = {.parent = &spec, .name = TT_STR("resources")};
    struct tt_field_path item = {.parent = &list,
                                 .index = reader->graph->resources[reader->index].position};
    struct tt_field_path here = {.parent = &item, .name = tt_str_c(field)};
    tt_issues_add(reader->issues, kind, tt_field_path_format(&here, reader->issues->arena),
                  "\"%.*s\": %s", TT_STR_ARG(TT_ELIDED(value, WORD_MAX)), message);
}

/* Rejects a name or namespace that the controller could not look up. The kind's own rules apply
 * only once all values of the object are known. */
static void check_key(struct reader *reader, const struct tt_object_ref *ref)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    if (ref->name.len > 0 && tt_key_object(&key, ref, NULL) != TT_OK) {
        resource_issue(reader, TT_ISSUE_INVALID, "object.metadata",
                       "the name or namespace is too long, or contains '/' or NUL", ref->name);
    }
}

/* Sets the resource's object reference. It must be known before apply, because permissions on the
 * object are checked when the Stack is written. */
static void set_object_ref(struct reader *reader, struct tt_stack_resource *resource)
{
    struct tt_str ns;
    if (!tt_expand_identity(reader->expansion, resource, &ns)) {
        return;
    }
    struct tt_str name = resource->base_name;
    if (!resource->kind->namespaced && ns.len > 0) {
        resource_issue(reader, TT_ISSUE_FORBIDDEN, "object.metadata.namespace",
                       "this kind is cluster-scoped", ns);
    }
    resource->ref =
        (struct tt_object_ref){resource->kind->group, resource->kind->plural, TT_STR(""), name};
    if (resource->kind->namespaced) {
        resource->ref.ns = ns.len > 0 ? ns : reader->graph->ns;
    }
    check_key(reader, &resource->ref);
    uint32_t *slot = object_slot_of(reader->graph, &resource->ref);
    if (*slot != 0) {
        resource_issue(reader, TT_ISSUE_DUPLICATE, "object", "another resource is the same object",
                       resource->ref.name);
    } else {
        *slot = reader->index + 1;
    }
}

/* Reads the next resource from `val`, the item of spec.resources at `position`. */
static void read_resource(struct reader *reader, yyjson_val *val, size_t position,
                          const struct tt_stack_item *each)
{
    struct tt_stack_resource *resource = &reader->graph->resources[reader->index];
    yyjson_val *object = yyjson_obj_get(val, "object");
    struct tt_str version = tt_json_get_str(object, "apiVersion");
    struct tt_str kind = tt_json_get_str(object, "kind");
    bool is_same_kind = reader->kind != NULL && tt_str_eq(reader->kind->kind, kind) &&
                        tt_str_eq(reader->kind->api_version, version);
    *resource = (struct tt_stack_resource){
        .name = tt_json_get_str(val, "name"),
        .object = object,
        .position = (uint32_t)position,
        .entry = val,
        .each = each,
        .kind = is_same_kind ? reader->kind : tt_kinds_kind(reader->graph->kinds, version, kind),
        .is_protected = yyjson_is_true(yyjson_obj_get(val, "protect")),
        .is_retained = tt_str_eq_c(tt_json_get_str(val, "deletionPolicy"), "Retain"),
        .may_adopt = yyjson_is_true(yyjson_obj_get(val, "adopt")),
        .creates_first = tt_str_eq_c(tt_json_get_str(val, "replacementPolicy"), "CreateFirst")};
    const struct tt_stack_template *template = tt_template_find(reader->graph, resource->name);
    resource->is_computed = template != NULL;
    if (each != NULL) {
        const char *name = tt_instance_name(reader->graph->arena, resource->name, each);
        reader->is_full |= name == NULL;
        resource->name = name != NULL ? tt_str_c(name) : resource->name;
    }
    uint32_t *slot = slot_of(reader->graph, resource->name);
    if (resource->name.len == 0 || tt_str_eq_c(resource->name, "parameters")) {
        resource_issue(reader, TT_ISSUE_INVALID, "name", "must be a name other than \"parameters\"",
                       resource->name);
    } else if (*slot != 0 || (template != NULL && template->entry != val)) {
        resource_issue(reader, TT_ISSUE_DUPLICATE, "name", "another resource has this name",
                       resource->name);
    } else {
        *slot = reader->index + 1;
    }
    const char *rejection = is_same_kind ? NULL : rejection_of(resource->kind);
    if (yyjson_obj_get(val, "module") != NULL) {
        resource_issue(reader, TT_ISSUE_FORBIDDEN, "module",
                       "the API server cannot read modules: use \"tuttictl apply\", or apply the "
                       "output of \"tuttictl render\"",
                       tt_json_get_str(val, "module.source"));
    } else if (object == NULL) {
        resource_issue(reader, TT_ISSUE_REQUIRED, "object", "the resource needs an object",
                       resource->name);
    } else if (rejection != NULL) {
        resource_issue(reader, TT_ISSUE_NOT_SUPPORTED, "object.kind", rejection, kind);
    } else {
        reader->kind = resource->kind;
        set_object_ref(reader, resource);
    }
    reader->index++;
}

/* Reads each item of `list` as one resource, as its instances, or not at all. */
static void read_resources(struct reader *reader, yyjson_val *list)
{
    yyjson_val *val;
    size_t i, n;
    yyjson_arr_foreach(list, i, n, val)
    {
        struct tt_stack_template *template =
            reader->graph->template_count > 0 && tt_is_template(val)
                ? tt_template_find(reader->graph, tt_json_get_str(val, "name"))
                : NULL;
        if (template == NULL) {
            read_resource(reader, val, i, NULL);
            continue;
        }
        template->first = reader->index;
        if (!template->is_loop && !template->is_disabled) {
            read_resource(reader, val, i, NULL);
        }
        for (uint32_t k = 0; k < template->item_count; k++) {
            template->items[k].resource = reader->index;
            if (template->items[k].is_enabled) {
                read_resource(reader, val, i, &template->items[k]);
            }
        }
    }
}

/* ---- edges ---- */

/* A visit of the references in one expression. */
struct located {
    const struct tt_reference_visit *visit;
    const struct tt_field_path *path;
};

static int visit_reference(void *ctx, struct tt_str reference)
{
    const struct located *located = ctx;
    return located->visit->each(located->visit->ctx, reference, located->path);
}

static int visit_expression(void *ctx, struct tt_str text, const struct tt_field_path *path)
{
    struct located located = {ctx, path};
    return tt_expression_each(text, visit_reference, &located);
}

static int visit_text(struct tt_str text, const struct tt_field_path *path,
                      const struct tt_reference_visit *visit)
{
    struct tt_str segment;
    enum tt_segment type;
    int r = 0;
    while (r == 0 && (type = tt_segment_next(&text, &segment)) != TT_SEGMENT_END) {
        if (type != TT_SEGMENT_TEXT) {
            r = visit->each(visit->ctx, segment, path);
        }
    }
    return r;
}

/* The document's depth bounds the recursion. */
static int visit_value(yyjson_val *val, const struct tt_field_path *path,
                       const struct tt_reference_visit *visit)
{
    struct tt_field_path here = {.parent = path};
    yyjson_val *key, *item;
    size_t i, n;
    int r = 0;
    if (yyjson_is_str(val)) {
        return visit_text(tt_json_str_of(val), path, visit);
    }
    yyjson_obj_foreach(val, i, n, key, item)
    {
        here.name = tt_json_str_of(key);
        r = r == 0 ? visit_value(item, &here, visit) : r;
    }
    here.name = TT_STR_NONE;
    yyjson_arr_foreach(val, here.index, n, item)
    {
        r = r == 0 ? visit_value(item, &here, visit) : r;
    }
    return r;
}

/* Calls visit->each with the text of each ${...}. */
static int each_expression(const struct tt_kind *kind, yyjson_val *object,
                           const struct tt_field_path *path, const struct tt_reference_visit *visit)
{
    struct tt_field_path metadata = {.parent = path, .name = TT_STR("metadata")};
    struct tt_field_path spec = {.parent = path, .name = TT_STR("spec")};
    struct tt_field_path parameters = {.parent = &spec, .name = TT_STR("parameters")};
    if (kind == NULL || !tt_kind_is_stack(kind)) {
        return visit_value(object, path, visit);
    }
    int r = visit_value(yyjson_obj_get(object, "metadata"), &metadata, visit);
    return r ? r : visit_value(tt_json_get(object, "spec.parameters"), &parameters, visit);
}

int tt_references_each(const struct tt_kind *kind, yyjson_val *object,
                       const struct tt_field_path *path, const struct tt_reference_visit *visit)
{
    const struct tt_reference_visit expressions = {visit_expression, (void *)(uintptr_t)visit};
    return each_expression(kind, object, path, &expressions);
}

static void add_edge(struct reader *reader, uint32_t needed)
{
    if (reader->seen[needed] != reader->index + 1) {
        reader->seen[needed] = reader->index + 1;
        reader->edges[reader->edge_count++] = needed;
    }
}

static void issue_at(struct reader *reader, const struct tt_field_path *path, struct tt_str value,
                     const char *message)
{
    tt_issues_add(reader->issues, TT_ISSUE_INVALID,
                  tt_field_path_format(path, reader->issues->arena), "%.*s: %s",
                  TT_STR_ARG(TT_ELIDED(value, WORD_MAX)), message);
}

static void add_template_edges(struct reader *reader, const struct tt_stack_template *template)
{
    for (uint32_t i = 0; i < template->count; i++) {
        add_edge(reader, template->first + i);
    }
    TT_IGNORE(tt_work_charge(reader->work, template->count, NULL)); /* read_all_edges checks it */
}

static void found_operand(struct reader *reader, const struct tt_interpolate *interp,
                          const struct tt_operand *operand, const struct tt_field_path *path)
{
    struct tt_stack_resource *resource = &reader->graph->resources[reader->index];
    struct tt_source source;
    tt_source_find(interp, operand, &source);
    bool may_be_unset = source.is_parameter && (operand->is_test || operand->is_optional);
    if (source.type == TT_SOURCE_INVALID && !source.is_external && !may_be_unset) {
        issue_at(reader, path, operand->written, source.why);
    } else if (source.type == TT_SOURCE_LOOP) {
        add_template_edges(reader, source.template);
    } else if (source.resource != NULL) {
        add_edge(reader, (uint32_t)(source.resource - reader->graph->resources));
    }
    resource->has_external_refs |= source.is_external;
    resource->has_parameters |= source.is_parameter;
    resource->is_computed |=
        source.template != NULL || (source.type == TT_SOURCE_VALUE && !source.is_parameter);
}

static int found_expression(void *ctx, struct tt_str text, const struct tt_field_path *path)
{
    struct reader *reader = ctx;
    struct tt_stack_resource *resource = &reader->graph->resources[reader->index];
    struct tt_interpolate interp = {
        .graph = reader->graph, .is_static = true, .each = resource->each, .work = reader->work};
    struct tt_expression expression = {0};
    if (tt_expression_is_plain(text)) {
        found_operand(reader, &interp, &(struct tt_operand){.text = text, .written = text}, path);
        return tt_work_charge(reader->work, 0, NULL);
    }
    if (tt_work_charge(reader->work, text.len * TT_EXPRESSION_STEP_SIZE, NULL) != TT_OK) {
        return TT_EINVALID;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(EXPRESSION_CHUNK, EXPRESSION_ARENA_MAX);
    struct tt_err cause;
    tt_err_init(&cause);
    tt_arena_hold_secret(arena);
    interp.doc = tt_json_new(arena);
    resource->is_computed = true;
    if (tt_expression_parse(arena, text, &expression, &cause) != TT_OK) {
        issue_at(reader, path, TT_STR("${...}"), tt_err_cause(&cause));
        return 0;
    }
    for (size_t i = 0; i < expression.operand_count; i++) {
        found_operand(reader, &interp, &expression.operands[i], path);
    }
    return tt_work_charge(reader->work, tt_arena_used(arena), NULL);
}

/* Adds the edges for an item of dependsOn: a resource, all its instances, or NAME[KEY]. */
static void add_named_edges(struct reader *reader, struct tt_str name,
                            const struct tt_field_path *path)
{
    const struct tt_stack_resource *needed = tt_graph_find(reader->graph, name);
    const struct tt_stack_template *template = tt_template_find(reader->graph, name);
    if (needed != NULL) {
        add_edge(reader, (uint32_t)(needed - reader->graph->resources));
    } else if (template != NULL) {
        add_template_edges(reader, template);
    } else if (tt_str_find(name, '[') > 0 && tt_str_ends(name, TT_STR("]"))) {
        TT_IGNORE(found_expression(reader, name, path)); /* read_all_edges checks the cost */
    } else {
        issue_at(reader, path, name, "no such resource");
    }
}

static void read_edges(struct reader *reader, struct tt_stack_resource *resource)
{
    struct tt_field_path spec = {.name = TT_STR("spec")};
    struct tt_field_path list = {.parent = &spec, .name = TT_STR("resources")};
    struct tt_field_path item = {.parent = &list, .index = resource->position};
    struct tt_field_path object = {.parent = &item, .name = TT_STR("object")};
    struct tt_field_path named = {.parent = &item, .name = TT_STR("dependsOn")};
    struct tt_field_path here = {.parent = &named};
    const struct tt_reference_visit visit = {found_expression, reader};
    yyjson_val *name;
    size_t n;
    reader->edge_count = 0;
    /* read_all_edges checks the cost. */
    TT_IGNORE(each_expression(resource->kind, resource->object, &object, &visit));
    tt_ignore_check(resource, &item, reader->issues);
    yyjson_arr_foreach(yyjson_obj_get(resource->entry, "dependsOn"), here.index, n, name)
    {
        if (tt_work_charge(reader->work, 0, NULL) == TT_OK) { /* an item can name a whole loop */
            add_named_edges(reader, tt_json_str_of(name), &here);
        }
    }
    size_t size = reader->edge_count * sizeof *reader->edges;
    uint32_t *copy = size > 0 ? tt_arena_alloc(reader->graph->arena, size) : NULL;
    if (copy != NULL) {
        memcpy(copy, reader->edges, size);
    }
    reader->is_full |= size > 0 && copy == NULL;
    resource->needs = copy;
    resource->need_count = copy != NULL ? reader->edge_count : 0;
}

static void check_needs_size(struct reader *reader, const struct tt_stack_resource *resource)
{
    size_t size = 0;
    for (uint32_t i = 0; i < resource->need_count; i++) {
        size += reader->graph->resources[resource->needs[i]].name.len + sizeof "\"\"";
    }
    if (size > TT_STACK_NEEDS_SIZE_MAX) {
        resource_issue(reader, TT_ISSUE_TOO_MANY, "object",
                       "depends on too many instances: use shorter keys or split the loop",
                       resource->name);
    }
}

static int read_all_edges(struct reader *reader, struct tt_err *err)
{
    size_t edge_count = 0;
    int r = TT_OK;
    for (uint32_t i = 0; r == TT_OK && i < reader->graph->resource_count; i++) {
        reader->index = i;
        size_t before = reader->issues->count;
        read_edges(reader, &reader->graph->resources[i]);
        check_needs_size(reader, &reader->graph->resources[i]);
        tt_issues_name_instance(reader->issues, before, reader->graph->resources[i].each);
        edge_count += reader->edge_count;
        r = edge_count <= EDGES_MAX
                ? tt_work_charge(reader->work, 0, err)
                : TT_FAIL(err, TT_EINVALID,
                          "spec.resources: has more than %d dependencies: refer to single "
                          "instances, as in NAME[each.key]",
                          EDGES_MAX);
    }
    return r;
}

/* ---- order ---- */

/* Returns an unsorted dependency of an unsorted resource. One always exists. */
static uint32_t unsorted_need(const struct tt_graph *graph, const uint32_t *left, uint32_t at)
{
    const struct tt_stack_resource *resource = &graph->resources[at];
    uint32_t i = 0;
    while (left[resource->needs[i]] == 0) {
        i++;
        TT_ASSERT(i < resource->need_count);
    }
    return resource->needs[i];
}

/* Reports a cycle, found by following unsorted dependencies until a resource repeats. */
static void report_cycle(struct reader *reader, const uint32_t *left)
{
    const struct tt_graph *graph = reader->graph;
    TT_AUTO_BUF struct tt_buf text;
    uint32_t at = 0, shown = 0;
    while (left[at] == 0) {
        at++;
    }
    memset(reader->seen, 0, graph->resource_count * sizeof *reader->seen);
    while (reader->seen[at] == 0) {
        reader->seen[at] = 1;
        at = unsorted_need(graph, left, at);
    }
    uint32_t first = at;
    tt_buf_init(&text, CYCLE_TEXT_MAX);
    do {
        uint32_t next = unsorted_need(graph, left, at);
        tt_buf_printf(&text, "%s%.*s depends on %.*s", at != first ? ", " : "",
                      TT_STR_ARG(TT_ELIDED(graph->resources[at].name, CYCLE_NAME_MAX)),
                      TT_STR_ARG(TT_ELIDED(graph->resources[next].name, CYCLE_NAME_MAX)));
        at = next;
    } while (at != first && ++shown < CYCLE_SHOWN_MAX);
    reader->index = first;
    resource_issue(reader, TT_ISSUE_INVALID, "object", text.ptr, graph->resources[first].name);
}

/* The reversed graph. The dependents of resource i are back[first[i]] up to, but excluding,
 * back[first[i + 1]]. */
struct reversed {
    uint32_t *first; /* resource_count + 1 offsets */
    uint32_t *back;  /* dependents */
    uint32_t *left;  /* unsorted dependencies per resource */
    uint32_t *order; /* the sorted resources */
};

static bool reverse_edges(const struct tt_graph *graph, struct reversed *ret)
{
    uint32_t count = graph->resource_count, edges = 0;
    for (uint32_t i = 0; i < count; i++) {
        edges += graph->resources[i].need_count;
    }
    uint32_t *all = tt_arena_alloc(graph->arena, (3 * (size_t)count + 2 + edges) * sizeof *all);
    if (all == NULL) {
        return false;
    }
    memset(all, 0, (3 * (size_t)count + 2 + edges) * sizeof *all);
    *ret = (struct reversed){all, all + count + 2, all + count + 2 + edges,
                             all + 2 * (size_t)count + 2 + edges};
    for (uint32_t i = 0; i < count; i++) {
        ret->left[i] = graph->resources[i].need_count;
        for (uint32_t n = 0; n < graph->resources[i].need_count; n++) {
            ret->first[graph->resources[i].needs[n] + 2]++;
        }
    }
    for (uint32_t i = 2; i < count + 2; i++) {
        ret->first[i] += ret->first[i - 1];
    }
    for (uint32_t i = 0; i < count; i++) { /* advances first[i + 1] to the start of i + 1 */
        for (uint32_t n = 0; n < graph->resources[i].need_count; n++) {
            ret->back[ret->first[graph->resources[i].needs[n] + 1]++] = i;
        }
    }
    return true;
}

static void find_order(struct reader *reader)
{
    struct tt_graph *graph = reader->graph;
    struct reversed reversed;
    uint32_t done = 0, taken = 0;
    if (!reverse_edges(graph, &reversed)) {
        reader->is_full = true;
        return;
    }
    for (uint32_t i = 0; i < graph->resource_count; i++) {
        if (reversed.left[i] == 0) {
            reversed.order[done++] = i;
        }
    }
    for (; taken < done; taken++) {
        uint32_t at = reversed.order[taken];
        for (uint32_t n = reversed.first[at]; n < reversed.first[at + 1]; n++) {
            if (--reversed.left[reversed.back[n]] == 0) {
                reversed.order[done++] = reversed.back[n];
            }
        }
    }
    graph->order = reversed.order;
    if (done < graph->resource_count) {
        report_cycle(reader, reversed.left);
    }
}

/* ---- the whole graph ---- */

static bool alloc_graph(struct reader *reader, uint32_t count)
{
    struct tt_graph *graph = reader->graph;
    uint32_t slots = 2;
    while (slots < 2 * count) {
        slots *= 2;
    }
    graph->resource_count = count;
    graph->slot_mask = slots - 1;
    graph->slots = tt_arena_alloc(graph->arena, 2 * slots * sizeof *graph->slots);
    graph->resources = tt_arena_alloc(graph->arena, (count + 1) * sizeof *graph->resources);
    reader->edges = tt_arena_alloc(graph->arena, (count + 1) * sizeof *reader->edges);
    reader->seen = tt_arena_alloc(graph->arena, (count + 1) * sizeof *reader->seen);
    if (!graph->slots || !graph->resources || !reader->edges || !reader->seen) {
        return false;
    }
    graph->object_slots = graph->slots + slots;
    memset(graph->slots, 0, 2 * slots * sizeof *graph->slots);
    memset(graph->resources, 0, (count + 1) * sizeof *graph->resources);
    memset(reader->seen, 0, (count + 1) * sizeof *reader->seen);
    return true;
}

static int read_expanded(struct reader *reader, yyjson_val *list, bool is_refs_only,
                         struct tt_err *err)
{
    read_resources(reader, list);
    int r = is_refs_only ? TT_OK : read_all_edges(reader, err);
    if (r != TT_OK) {
        return r;
    }
    if (!is_refs_only && tt_issues_total(reader->issues) == 0) {
        find_order(reader);
    }
    return reader->is_full ? TT_TOO_LARGE(err, "the stack") : tt_issues_fail(reader->issues, err);
}

enum { NAMED_VALUES_MAX = 1000 }; /* parameters and outputs are searched linearly */
enum { SPEC_FIELDS_MAX = 64 }; /* so is the spec, which keeps its unknown fields if it is nested */

static int check_sizes(const struct tt_graph_source *source, yyjson_val *list, struct tt_err *err)
{
    if (yyjson_arr_size(list) > TT_STACK_RESOURCES_MAX) {
        return TT_FAIL(err, TT_EINVALID, "spec.resources: has %zu items, at most %d are allowed",
                       yyjson_arr_size(list), TT_STACK_RESOURCES_MAX);
    }
    if (!source->is_refs_only &&
        (yyjson_obj_size(yyjson_obj_get(source->spec, "parameters")) > NAMED_VALUES_MAX ||
         yyjson_obj_size(yyjson_obj_get(source->spec, "outputs")) > NAMED_VALUES_MAX)) {
        return TT_FAIL(err, TT_EINVALID,
                       "spec.parameters and spec.outputs may have at most %d members each",
                       NAMED_VALUES_MAX);
    }
    if (yyjson_obj_size(source->spec) > SPEC_FIELDS_MAX) {
        return TT_FAIL(err, TT_EINVALID, "spec: has more than %d fields: remove the unknown ones",
                       SPEC_FIELDS_MAX);
    }
    return tt_work_charge(source->work, 0, err); /* other graphs may have used up the limit */
}

int tt_graph_read(const struct tt_graph_source *source, struct tt_issues *issues,
                  struct tt_graph *ret_graph, struct tt_err *err)
{
    yyjson_val *list =
        source->resources != NULL ? source->resources : yyjson_obj_get(source->spec, "resources");
    struct tt_graph graph = {.parameters = yyjson_obj_get(source->spec, "parameters"),
                             .static_size = source->static_size,
                             .arena = source->arena,
                             .kinds = source->kinds,
                             .ns = source->ns};
    size_t work = 0;
    const struct tt_expansion expansion = {&graph, issues,
                                           source->work != NULL ? source->work : &work};
    struct reader reader = {
        .expansion = &expansion, .work = expansion.work, .graph = &graph, .issues = issues};
    uint32_t count = 0;
    int r = check_sizes(source, list, err);
    if (r != TT_OK) {
        return r;
    }
    graph.spec = source->spec;
    r = tt_parameters_read(source->arena, source->spec, source->is_refs_only ? NULL : issues,
                           expansion.work, &graph.parameters, err);
    if (r != TT_OK || (r = tt_issues_fail(issues, err)) != TT_OK) {
        return r;
    }
    r = tt_expand(&expansion, source->spec, list, &count, err);
    if (r != TT_OK) {
        return r;
    }
    if (!alloc_graph(&reader, count)) {
        return TT_TOO_LARGE(err, "the stack");
    }
    r = read_expanded(&reader, list, source->is_refs_only, err);
    if (r == TT_OK && !source->is_refs_only && !tt_graph_propagate_create_first(&graph)) {
        return TT_TOO_LARGE(err, "the stack");
    }
    if (r == TT_OK && !source->is_refs_only) {
        tt_ignore_mark_autoscaled(&graph);
    }
    if (r != TT_ETOOLARGE) { /* an incomplete graph would hide retention settings */
        *ret_graph = graph;
    }
    return r;
}
