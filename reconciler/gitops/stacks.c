/* Reads, compares, writes and deletes the Stacks of a GitRepository.
 *
 * A Stack belongs to the GitRepository that its label names. It has no owner reference, because the
 * garbage collector would ignore the GitRepository's deletionPolicy. Each write records the
 * ServiceAccount as the Stack's author, so the Stack acts with its permissions (ADR 0316). */
#include <stdio.h>

#include "base/siphash.h"
#include "lib/json/build.h"
#include "model/kinds/infra/takeover.h"
#include "model/lookup/item.h"
#include "model/object/condition.h"
#include "model/object/ready.h"
#include "model/object/renames.h"
#include "model/patch/three_way.h"
#include "model/stack/inventory.h"
#include "reconciler/engine/audit/record.h"
#include "reconciler/gitops/repository.h"

/* Identifies the rollout that last wrote a Stack. */
#define ROLLOUT_ANNOTATION "delivery.tutti.dev/rollout"

enum {
    OBJECT_CHUNK = 16 << 10,
    SCRATCH_CHUNK = 256 << 10,
    SCRATCH_MAX = 64 << 20,
    MS_PER_S = 1000
};

struct tt_object_ref gitops_stack_ref(const struct sync *sync, size_t part,
                                      char name[GITOPS_NAME_SIZE])
{
    struct tt_str own = tt_str_head(sync->view->ref.name, TT_GITOPS_NAME_SIZE_MAX);
    int size = snprintf(name, GITOPS_NAME_SIZE, TT_GITOPS_STACK_PREFIX "%.*s", TT_STR_ARG(own));
    if (part > 0) {
        (void)snprintf(name + size, GITOPS_NAME_SIZE - (size_t)size, TT_GITOPS_PART_INFIX "%zu",
                       part + 1);
    }
    return (struct tt_object_ref){TT_STR(TT_STACK_GROUP), TT_STR(TT_STACK_PLURAL),
                                  sync->view->ref.ns, tt_str_c(name)};
}

static struct tt_str metadata_of(yyjson_val *root, const char *map, const char *key)
{
    return tt_json_str_of(
        yyjson_obj_get(yyjson_obj_get(yyjson_obj_get(root, "metadata"), map), key));
}

/* Returns the static reason why the Stack is not ready. Its transient steps count as one. */
static const char *reason_of(const struct tt_view *stack)
{
    static const char *const reasons[] = {
        "RolledBack",   "RollingBack",   "RollbackFailed", "Failed",     "Drifted",
        "Paused",       "Suspended",     "Invalid",        "PlanDenied", "AwaitingApproval",
        "OutputFailed", "AwaitingStart", "AwaitingResume"};
    struct tt_str reason = tt_json_get_str(tt_condition_find(stack->root, "Ready"), "reason");
    bool is_observed = tt_view_i64(stack, "status.observedGeneration", 0) ==
                       tt_view_i64(stack, "metadata.generation", 0);
    for (size_t i = 0; is_observed && i < sizeof reasons / sizeof reasons[0]; i++) {
        if (tt_str_eq_c(reason, reasons[i])) {
            return reasons[i];
        }
    }
    return GITOPS_PROGRESSING;
}

static int summarize(struct sync *sync, const struct tt_item *item, struct gitops_stack *stack,
                     struct tt_err *err)
{
    struct tt_view view;
    char missing[TT_MISSING_SIZE];
    tt_free(stack->message);
    *stack = (struct gitops_stack){0};
    int r = item != NULL ? tt_pass_peek(sync->pass, item, &view, err) : TT_OK;
    if (r != TT_OK || item == NULL) {
        return r;
    }
    if (view.root == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "cannot decrypt %.*s: its encryption key is missing",
                       TT_STR_ARG(item->key));
    }
    *stack = (struct gitops_stack){
        .mod_revision = item->mod_revision,
        .create_revision = item->create_revision,
        .generation = tt_view_i64(&view, "metadata.generation", 0),
        .author = tt_keyed_hash(tt_view_str(&view, "status.author.username")),
        /* A Stack that manages this one would revert each write, without end. */
        .is_owned =
            tt_str_eq(metadata_of(view.root, "labels", TT_GITOPS_LABEL), sync->view->ref.name) &&
            metadata_of(view.root, "annotations", TT_STACK_ANNOTATION).len == 0,
        .is_deleting = tt_view_is_deleting(&view)};
    (void)tt_str_to_u64(metadata_of(view.root, "annotations", ROLLOUT_ANNOTATION),
                        &stack->token); /* users may set any text */
    if (!tt_object_is_ready(TT_STR(TT_STACK_GROUP), TT_STR("Stack"), view.root, missing)) {
        stack->reason = reason_of(&view);
        struct tt_str message =
            tt_json_get_str(tt_condition_with_status(view.root, "Ready", "False"), "message");
        /* The progress of a rollout would cause a write for each of the Stack's. */
        message = strcmp(stack->reason, GITOPS_PROGRESSING) != 0
                      ? tt_utf8_head(message, GITOPS_MESSAGE_SIZE)
                      : TT_STR("waiting for its objects to become ready");
        stack->message =
            tt_xasprintf("Stack %.*s: %.*s", TT_STR_ARG(view.ref.name), TT_STR_ARG(message));
    }
    return TT_OK;
}

int gitops_read_stacks(struct sync *sync, struct tt_err *err)
{
    struct repository *repository = sync->repository;
    int r = TT_OK;
    for (size_t part = 0; r == TT_OK && part < GITOPS_PARTS_MAX; part++) {
        char name[GITOPS_NAME_SIZE];
        const struct tt_object_ref ref = gitops_stack_ref(sync, part, name);
        const struct tt_item *item = tt_object_item(sync->pass->version, &ref);
        if ((item != NULL ? item->mod_revision : 0) ==
            gitops_stack_at(repository, part).mod_revision) {
            continue;
        }
        while (repository->stack_count <= part) {
            size_t size = (repository->stack_count + 1) * sizeof *repository->stacks;
            repository->stacks = tt_xrealloc(repository->stacks, size);
            repository->stacks[repository->stack_count++] = (struct gitops_stack){0};
        }
        r = summarize(sync, item, &repository->stacks[part], err);
    }
    return r;
}

struct gitops_stack gitops_stack_at(const struct repository *repository, size_t part)
{
    return part < repository->stack_count ? repository->stacks[part] : (struct gitops_stack){0};
}

bool gitops_has_author(const struct sync *sync, const struct gitops_stack *stack)
{
    const struct tt_subject *account = tt_deputy_account(
        sync->pass->arena, sync->view->ref.ns, tt_view_str(sync->view, "spec.serviceAccountName"));
    return account != NULL && tt_keyed_hash(account->user) == stack->author;
}

int gitops_identity(struct sync *sync, struct tt_identity *ret, struct tt_err *err)
{
    int r =
        tt_pass_identity(sync->pass, sync->rbac, sync->view->ref.ns, sync->view->root, ret, err);
    return r == TT_EFORBIDDEN
               ? TT_FAIL(err, r, "the ServiceAccount %.*s does not exist",
                         TT_STR_ARG(tt_view_str(sync->view, "spec.serviceAccountName")))
               : r;
}

/* ---- comparing ---- */

/* What rendering needs from the stored Stacks. Only one Stack is parsed at a time, because a parsed
 * document can be 20 times as large as its text. */
struct stored {
    struct tt_arena *arena;           /* holds the strings of `previous` */
    struct gitops_previous *previous; /* owned */
    size_t previous_count, part_count;
    bool has_released;
};

/* Reports whether a rollback has released the object of `entry` instead of deleting it. */
static bool is_released(const struct sync *sync, size_t part, const struct tt_stack_id *id,
                        yyjson_val *entry, struct tt_arena *arena)
{
    const char *reason = gitops_stack_at(sync->repository, part).reason;
    struct tt_inventory_entry row;
    return reason != NULL && strcmp(reason, "RolledBack") == 0 &&
           tt_str_eq_c(tt_json_get_str(entry, "deletionPolicy"), "Retain") &&
           tt_inventory_get(sync->pass->version, arena, id, tt_json_get_str(entry, "name"), &row,
                            NULL) == TT_OK &&
           row.item == NULL;
}

/* Parses the spec of the existing Stack of `part` into `arena`. */
static int read_stored_spec(const struct sync *sync, size_t part, struct tt_arena *arena,
                            yyjson_val **ret_spec, struct tt_err *err)
{
    char name[GITOPS_NAME_SIZE];
    const struct tt_object_ref ref = gitops_stack_ref(sync, part, name);
    struct tt_str text;
    yyjson_doc *doc = NULL;
    tt_arena_hold_secret(arena);
    if (!tt_item_json(sync->pass->seal, tt_object_item(sync->pass->version, &ref), arena, &text) ||
        tt_renames_read(arena, text, &doc, NULL) != TT_OK) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "cannot read the Stack %s", name);
    }
    *ret_spec = yyjson_obj_get(yyjson_doc_get_root(doc), "spec");
    return TT_OK;
}

/* Parses the rendered spec of `part` into `arena`. */
static int read_desired_spec(const struct gitops_rollout *rollout, size_t part,
                             struct tt_arena *arena, yyjson_doc **ret_doc, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    gitops_write_spec(&rollout->rendering, part, &text);
    tt_arena_hold_secret(arena);
    return tt_buf_ok(&text) ? tt_json_read(arena, tt_buf_view(&text), ret_doc, err)
                            : TT_TOO_LARGE(err, "the Stack");
}

/* Appends `previous` with copies of its name and of `unpruned`, which may be NULL. Returns false if
 * the arena is full. */
static bool add_previous(struct stored *stored, struct gitops_previous previous,
                         yyjson_val *unpruned)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_JSON_SIZE_MAX);
    tt_buf_str(&text, previous.name);
    if (unpruned != NULL) {
        tt_json_write(&text, unpruned);
    }
    const char *copy = tt_arena_strndup(stored->arena, text.ptr, text.len);
    if (copy == NULL || !tt_buf_ok(&text)) {
        return false;
    }
    previous.name.ptr = copy;
    previous.unpruned = tt_str_skip(tt_str(copy, text.len), previous.name.len);
    stored->previous[stored->previous_count++] = previous;
    stored->has_released |= previous.is_released;
    return true;
}

/* Adds the objects that the Stack of `part` lists or still has to prune. */
static int read_part(struct sync *sync, size_t part, struct stored *stored, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    char name[GITOPS_NAME_SIZE];
    const struct tt_object_ref ref = gitops_stack_ref(sync, part, name);
    const struct tt_stack_id id = {ref.ns, ref.name};
    struct tt_inventory inventory = {0};
    yyjson_val *spec = NULL;
    int r = read_stored_spec(sync, part, scratch, &spec, err);
    if (r != TT_OK ||
        (r = tt_inventory_read(sync->pass->version, scratch, &id, &inventory, err)) != TT_OK) {
        return r;
    }
    stored->part_count = part + 1;
    bool is_foreign = !gitops_has_author(sync, &sync->repository->stacks[part]);
    bool prunes = yyjson_is_true(tt_json_get(sync->view->root, "spec.prune")), ok = true;
    yyjson_val *entries = yyjson_obj_get(spec, "resources"), *entry;
    size_t i, n, count = stored->previous_count + yyjson_arr_size(entries) + inventory.count + 1;
    stored->previous = tt_xrealloc(stored->previous, count * sizeof *stored->previous);
    yyjson_arr_foreach(entries, i, n, entry)
    {
        const struct gitops_previous previous = {
            .name = tt_json_get_str(entry, "name"),
            .part = part,
            .is_adopted = yyjson_is_true(yyjson_obj_get(entry, "adopt")),
            .is_released = is_released(sync, part, &id, entry, scratch),
            .is_foreign = is_foreign};
        bool is_unpruned =
            !prunes && !tt_str_eq_c(tt_json_get_str(entry, "deletionPolicy"), "Retain");
        ok = ok &&
             add_previous(stored, previous, is_unpruned ? yyjson_obj_get(entry, "object") : NULL);
    }
    for (i = 0; ok && i < inventory.count; i++) {
        const struct gitops_previous previous = {
            .name = inventory.items[i].name,
            .part = part,
            .is_adopted = (inventory.items[i].flags & TT_INVENTORY_ADOPTED) != 0};
        ok = add_previous(stored, previous, NULL);
    }
    return ok ? TT_OK : TT_TOO_LARGE(err, "the Stack");
}

/* The fields of a Stack's spec that users and other controllers may set. */
static const char *const preserved_fields[] = {"suspend", "attempt"};
enum { PRESERVED_COUNT = sizeof preserved_fields / sizeof preserved_fields[0] };

static bool is_same_spec(yyjson_val *desired, yyjson_val *stored)
{
    yyjson_val *key, *val;
    size_t i, n, count = yyjson_obj_size(desired);
    for (i = 0; i < PRESERVED_COUNT; i++) {
        count += yyjson_obj_get(stored, preserved_fields[i]) != NULL;
    }
    bool is_same = count == yyjson_obj_size(stored);
    yyjson_obj_foreach(desired, i, n, key, val)
    {
        is_same = is_same && tt_json_iequal(val, yyjson_obj_get(stored, yyjson_get_str(key)));
    }
    return is_same;
}

static int compare_part(struct sync *sync, size_t part, struct tt_err *err)
{
    struct gitops_rollout *rollout = sync->repository->rollout;
    const struct gitops_stack stack = gitops_stack_at(sync->repository, part);
    char name[GITOPS_NAME_SIZE];
    yyjson_doc *doc = NULL;
    if (stack.mod_revision != 0 && (!stack.is_owned || stack.is_deleting)) {
        (void)gitops_stack_ref(sync, part, name);
        return TT_FAIL(err, TT_ECONFLICT, "the Stack %s %s", name,
                       stack.is_owned
                           ? "is being deleted"
                           : "belongs to another Stack or lacks the label " TT_GITOPS_LABEL
                             ": use another name for the GitRepository");
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    yyjson_val *stored = NULL;
    int r = read_desired_spec(rollout, part, scratch, &doc, err);
    if (r == TT_OK && stack.is_owned) {
        r = read_stored_spec(sync, part, scratch, &stored, err);
    }
    if (r != TT_OK) {
        return r;
    }
    bool is_same = is_same_spec(yyjson_doc_get_root(doc), stored);
    rollout->has_changes |= !is_same;
    rollout->needs_write[part] = !is_same || !gitops_has_author(sync, &stack);
    rollout->planned_generations[part] = stack.generation;
    return TT_OK;
}

/* Reads objects for the renderer with the permissions of the ServiceAccount. */
struct lookup {
    struct sync *sync;
    struct tt_identity identity;
    bool has_identity;
};

/* Returns NULL for an object that the ServiceAccount may not get, so that the rendering does not
 * reveal whether it exists. */
static const struct tt_item *readable_item(struct lookup *lookup, const struct tt_object_ref *ref)
{
    return lookup->has_identity && admission_allows_verb(&lookup->identity.admission, "get", ref)
               ? tt_object_item(lookup->sync->pass->version, ref)
               : NULL;
}

static bool object_exists(void *ctx, const struct tt_object_ref *ref)
{
    return readable_item(ctx, ref) != NULL;
}

/* Returns false for an unreadable object, because an adoption is permanent. */
static bool is_unmanaged(void *ctx, const struct tt_object_ref *ref, size_t part)
{
    const struct sync *sync = ((struct lookup *)ctx)->sync;
    const struct tt_item *item = readable_item(ctx, ref);
    if (item == NULL) {
        return false;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(OBJECT_CHUNK, SCRATCH_MAX);
    char name[GITOPS_NAME_SIZE];
    const struct tt_object_ref stack = gitops_stack_ref(sync, part, name);
    struct tt_str text;
    yyjson_doc *doc = NULL;
    tt_arena_hold_secret(arena);
    return tt_item_json(sync->pass->seal, item, arena, &text) &&
           tt_json_read(arena, text, &doc, NULL) == TT_OK &&
           !tt_is_marked_by(yyjson_doc_get_root(doc), &(struct tt_stack_id){stack.ns, stack.name});
}

static int render_and_compare(struct sync *sync, const struct gitops_render_input *input,
                              struct tt_err *err)
{
    struct gitops_rendering *rendering = &sync->repository->rollout->rendering;
    tt_arena_reset(input->arena);
    tt_arena_hold_secret(input->arena);
    int r = gitops_render(input, rendering, err);
    for (size_t part = 0; r == TT_OK && part < rendering->part_count; part++) {
        r = compare_part(sync, part, err);
    }
    return r;
}

int gitops_compare(struct sync *sync, struct tt_err *err)
{
    const struct repository *repository = sync->repository;
    struct gitops_rollout *rollout = repository->rollout;
    TT_AUTO(tt_arena) arena = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct stored stored = {.arena = arena};
    int r = TT_OK;
    tt_arena_hold_secret(arena);
    for (size_t part = 0; r == TT_OK && part < repository->stack_count; part++) {
        r = repository->stacks[part].is_owned ? read_part(sync, part, &stored, err) : TT_OK;
    }
    struct lookup lookup = {.sync = sync};
    /* The plan reports a missing ServiceAccount. */
    lookup.has_identity = gitops_identity(sync, &lookup.identity, NULL) == TT_OK;
    struct gitops_render_input input = {.arena = rollout->rendering_arena,
                                        .manifests = repository->owner.fetch->manifests,
                                        .kinds = sync->pass->kinds,
                                        .ns = sync->view->ref.ns,
                                        .spec = yyjson_obj_get(sync->view->root, "spec"),
                                        .previous = stored.previous,
                                        .previous_count = stored.previous_count,
                                        .part_count = stored.part_count,
                                        .exists = object_exists,
                                        .is_unmanaged = is_unmanaged,
                                        .ctx = &lookup};
    if (r == TT_OK) {
        r = render_and_compare(sync, &input, err);
    }
    /* Adopting changes the spec, so it must not retry the commit that was rolled back. */
    if (r == TT_OK && rollout->has_changes && stored.has_released) {
        input.adopts_released = true;
        r = render_and_compare(sync, &input, err);
    }
    tt_free(stored.previous);
    return r;
}

/* ---- writing ---- */

static bool put_metadata(const struct tt_object *stack, const char *path, const char *key,
                         struct tt_str value)
{
    if (tt_json_mut_get(stack->root, path) == NULL &&
        !tt_json_set(stack->doc, stack->root, path, yyjson_mut_obj(stack->doc))) {
        return false;
    }
    return tt_json_put_str(stack->doc, tt_json_mut_get(stack->root, path), tt_str_c(key), value);
}

/* Records the approved replacements. A write that changes only the author has no Approval, and
 * keeps the record. */
static bool put_replacements(const struct sync *sync, const struct tt_object *stack)
{
    const struct gitops_rollout *rollout = sync->repository->rollout;
    const char *record = tt_arena_printf(
        sync->pass->arena, "%llu%s", (unsigned long long)tt_version_revision(sync->pass->version),
        rollout->replacements.text);
    return !rollout->has_changes ||
           (record != NULL && put_metadata(stack, "metadata.annotations", TT_APPROVED_REPLACEMENTS,
                                           tt_str_c(record)));
}

/* Gives `stack` the spec of `part` and the metadata of the commit. Returns false if the arena is
 * full. */
static bool fill_stack(const struct sync *sync, size_t part, const struct tt_object *stack)
{
    static const char annotations[] = "metadata.annotations";
    const struct gitops_rollout *rollout = sync->repository->rollout;
    const struct tt_git_commit *commit = &sync->repository->owner.fetch->commit;
    char time[TT_TIME_TEXT_SIZE], token[TT_U64_DIGITS_MAX];
    yyjson_doc *doc = NULL;
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    if (read_desired_spec(rollout, part, scratch, &doc, NULL) != TT_OK) {
        return false;
    }
    yyjson_mut_val *spec = yyjson_val_mut_copy(stack->doc, yyjson_doc_get_root(doc));
    bool ok = spec != NULL;
    for (size_t i = 0; ok && i < PRESERVED_COUNT; i++) {
        yyjson_mut_val *val =
            yyjson_mut_obj_get(yyjson_mut_obj_get(stack->root, "spec"), preserved_fields[i]);
        ok = val == NULL || tt_json_put(stack->doc, spec, tt_str_c(preserved_fields[i]),
                                        tt_json_copy(stack->doc, val));
    }
    uint64_t time_ms = commit->time_s > 0 ? (uint64_t)commit->time_s * MS_PER_S : 0;
    return ok && tt_json_put(stack->doc, stack->root, TT_STR("spec"), spec) &&
           put_replacements(sync, stack) &&
           put_metadata(stack, "metadata.labels", TT_GITOPS_LABEL, sync->view->ref.name) &&
           put_metadata(stack, annotations, "tutti.dev/commit", tt_str_c(commit->hash)) &&
           put_metadata(stack, annotations, "tutti.dev/commit-time",
                        tt_str(time, tt_time_format(time_ms, time))) &&
           put_metadata(stack, annotations, ROLLOUT_ANNOTATION,
                        tt_str(token, tt_u64_digits(rollout->token, token)));
}

static int write_stack(struct sync *sync, size_t part, const struct tt_view *view,
                       struct tt_err *err)
{
    struct tt_pass *pass = sync->pass;
    struct tt_object stack = {.doc = tt_json_new(pass->arena)};
    if (view->item != NULL) {
        int r = tt_pass_edit(pass, view, &stack, err);
        if (r != TT_OK) {
            return r;
        }
        const char *token = tt_takeover_token(pass->arena, stack.root);
        bool ok = token != NULL && fill_stack(sync, part, &stack) &&
                  put_metadata(&stack, "metadata.annotations", TT_REAUTHORIZE_ANNOTATION,
                               tt_str_c(token));
        return ok ? tt_pass_update_admitted(pass, view, &stack, err)
                  : TT_TOO_LARGE(err, "the Stack");
    }
    stack.root = TT_JSON_BUILD(stack.doc, "{metadata: {name: %}}", TT_IN(view->ref.name));
    if (stack.root == NULL || !fill_stack(sync, part, &stack)) {
        return TT_TOO_LARGE(err, "the Stack");
    }
    yyjson_mut_doc_set_root(stack.doc, stack.root);
    return tt_pass_create(pass, tt_pass_kind(pass, &view->ref), view->ref.ns, stack.doc, err);
}

int gitops_write_stack(struct sync *sync, size_t part, struct tt_err *err)
{
    struct tt_pass *pass = sync->pass;
    const struct tt_git_commit *commit = &sync->repository->owner.fetch->commit;
    char name[GITOPS_NAME_SIZE];
    const struct tt_object_ref ref = gitops_stack_ref(sync, part, name);
    struct tt_identity identity;
    struct tt_view view;
    int r = gitops_identity(sync, &identity, err);
    if (r != TT_OK || (r = tt_pass_get(pass, &ref, &view, err)) != TT_OK) {
        return r;
    }
    tt_arena_hold_secret(pass->arena);
    if (identity.deputy == NULL) {
        return TT_FAIL(err, TT_EINVALID, "spec.serviceAccountName is required");
    }
    struct tt_deputy deputy = *identity.deputy;
    deputy.may_take_over = true;
    pass->deputy = &deputy;
    r = write_stack(sync, part, &view, err);
    if (r == TT_OK) {
        struct tt_str approver = tt_json_mut_get_text(sync->status.root, "status.plan.approvedBy");
        tt_pass_audit_action(pass, "apply", sync->view->item->key,
                             tt_arena_printf(pass->arena, "commit %s by %s to Stack %s%s%.*s",
                                             commit->hash, commit->author, name,
                                             approver.len > 0 ? ", approved by " : "",
                                             TT_STR_ARG(approver)));
    }
    pass->deputy = NULL;
    return r;
}

/* Tells a Stack that its deletion is part of the rollback that deletes the GitRepository. */
static bool propagate_rollback(const struct sync *sync, struct tt_object *stack)
{
    const char *path = "metadata.annotations";
    if (!tt_view_is_deleting(sync->view) || !tt_stack_is_rolling_back(sync->view->root)) {
        return true;
    }
    return (tt_json_mut_get(stack->root, path) != NULL ||
            tt_json_set(stack->doc, stack->root, path, yyjson_mut_obj(stack->doc))) &&
           tt_json_put_str(stack->doc, tt_json_mut_get(stack->root, path),
                           TT_STR(TT_STACK_ROLLBACK), TT_STR("true"));
}

int gitops_delete_stack(struct sync *sync, size_t part, struct tt_err *err)
{
    const struct tt_delete_options options = {0};
    char name[GITOPS_NAME_SIZE];
    const struct tt_object_ref ref = gitops_stack_ref(sync, part, name);
    struct tt_identity identity;
    struct tt_view view;
    struct tt_object stack;
    enum tt_deletion deletion;
    int r = gitops_identity(sync, &identity, err);
    if (r != TT_OK || (r = tt_pass_get(sync->pass, &ref, &view, err)) != TT_OK ||
        (r = tt_pass_edit(sync->pass, &view, &stack, err)) != TT_OK) {
        return r;
    }
    r = tt_admit_delete(&identity.admission, &stack, view.item->mod_revision, &options, &deletion,
                        err);
    if (r == TT_OK) {
        r = tt_pass_review_delete(sync->pass, &view, identity.deputy, err);
    }
    if (r != TT_OK) {
        return r;
    }
    sync->pass->deputy = identity.deputy;
    if (!propagate_rollback(sync, &stack)) {
        return TT_TOO_LARGE(err, "the Stack");
    }
    r = deletion == TT_DELETION_REMOVE ? tt_pass_remove(sync->pass, &view, err)
                                       : tt_pass_replace(sync->pass, &view, &stack, err);
    sync->pass->deputy = NULL;
    return r;
}
