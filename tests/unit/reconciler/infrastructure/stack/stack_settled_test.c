/* What a Stack's reconciler says of when all was settled never changes a plan: after any edits,
 * drift and passes, the plan of any wish is the one that is made without that row. */
#include "tests/support/random.h"

#include "model/stack/plan.h"
#include "model/stack/settled.h"
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

#define ROW "t/" TT_SETTLED_TABLE "/default.shop"
enum { RUNS = 8, ROUNDS = 25, PARTS = 40, TEXT_MAX = 1 << 20, NAME_SIZE = 16 };
enum { OWN = -1, PARAMETER = -2, BESIDE = -3 }; /* sources that are no resource */

struct wished {
    int source;         /* of its text: an earlier resource, or one of the above */
    unsigned text;      /* OWN */
    bool is_gone;       /* it is not listed */
    bool is_renamed;    /* its object */
    bool is_made_first; /* and immutable */
};
struct wish {
    struct wished parts[PARTS]; /* "m0" and so on */
    unsigned parameter, policy; /* a text; of drift */
};
struct play {
    struct world *world;    /* owned */
    struct tt_rng rng;      /* of all runs */
    struct tt_arena *arena; /* owned; of one round */
    struct wish applied;    /* last */
    size_t read_count;      /* objects that plans have read */
};

static unsigned draw(struct play *play, unsigned below)
{
    return (unsigned)tt_rng_below(&play->rng, below);
}

static void write_part(struct tt_buf *to, const struct wish *wish, int i)
{
    const struct wished *part = &wish->parts[i];
    bool has_source = part->source >= 0 && !wish->parts[part->source].is_gone;
    tt_buf_printf(to,
                  "{\"name\":\"m%d\",%s\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\","
                  "\"immutable\":%s,\"metadata\":{\"name\":\"%c%d\"},\"data\":{\"t\":",
                  i, part->is_made_first ? "\"replacementPolicy\":\"CreateFirst\"," : "",
                  part->is_made_first ? "true" : "false", part->is_renamed ? 'n' : 'm', i);
    if (has_source) {
        tt_buf_printf(to, "\"${m%d.%s}\"", part->source, i % 4 == 0 ? "metadata.name" : "data.t");
    } else if (part->source == PARAMETER) {
        tt_buf_c(to, "\"${parameters.p}\"");
    } else if (part->source == BESIDE) {
        tt_buf_c(to, "\"${configmap/beside:data.t}\"");
    } else {
        tt_buf_printf(to, "\"%u\"", part->text);
    }
    tt_buf_c(to, "}}}");
}

static yyjson_val *read_json(const struct play *play, struct tt_str text)
{
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(play->arena, text, &doc, NULL), TT_OK);
    return yyjson_doc_get_root(doc);
}

/* A list of the Stack alone. */
static yyjson_val *objects_of(const struct play *play, const struct wish *wish)
{
    static const char *const policies[] = {"Repair", "Repair", "Report", "Ignore"};
    TT_AUTO_BUF struct tt_buf text;
    const char *comma = "";
    tt_buf_init(&text, TEXT_MAX);
    tt_buf_printf(&text,
                  "[{\"apiVersion\":\"" STACK "\",\"kind\":\"Stack\",\"metadata\":{\"name\":"
                  "\"shop\"},\"spec\":{\"parameters\":{\"p\":\"%u\"},\"driftPolicy\":\"%s\","
                  "\"resources\":[",
                  wish->parameter, policies[wish->policy]);
    for (int i = 0; i < PARTS; i++) {
        if (!wish->parts[i].is_gone) {
            tt_buf_c(&text, comma);
            write_part(&text, wish, i);
            comma = ",";
        }
    }
    tt_buf_c(&text, "]}}]");
    return read_json(play, tt_buf_view(&text));
}

static int any_source(struct play *play, unsigned at)
{
    return at > 0 && draw(play, 2) == 0 ? (int)draw(play, at)
           : draw(play, 4) > 0          ? OWN
                                        : PARAMETER - (int)draw(play, 2);
}

static void edit(struct play *play, struct wish *wish)
{
    unsigned at = draw(play, PARTS), how = draw(play, 7);
    struct wished *part = &wish->parts[at];
    part->source = how == 0 ? any_source(play, at) : part->source;
    part->text += how == 1;
    part->is_gone ^= how == 2;
    part->is_renamed ^= how == 3;
    part->is_made_first ^= how == 4;
    wish->parameter += how == 5;
    wish->policy = how == 6 ? draw(play, 4) : wish->policy;
}

static bool text_of(void *ctx, const struct tt_item *item, struct tt_arena *arena,
                    struct tt_str *ret_text)
{
    struct play *play = ctx;
    (void)arena;
    play->read_count++;
    *ret_text = item->value.bytes;
    return true;
}

/* As tuttictl does it. */
static void apply(struct play *play)
{
    static const struct tt_graph nothing;
    struct tt_pass *pass = world_pass(play->world);
    const struct tt_stack_world world = {.version = pass->version,
                                         .arena = pass->arena,
                                         .graph = &nothing,
                                         .text = text_of,
                                         .ctx = play};
    const struct tt_stack_resource part = {.object = yyjson_arr_get_first(objects_of(play, &play->applied)),
                                 .kind = tt_kinds_kind(pass->kinds, TT_STR(STACK), TT_STR("Stack")),
                                 .ref = stack_ref()};
    struct tt_stack_change step;
    struct tt_view view;
    assert_int_equal(tt_stack_change_find(&world, &part, &step, NULL), TT_OK);
    if (step.kind == TT_STACK_CREATE) {
        assert_int_equal(tt_pass_create(pass, part.kind, part.ref.ns, step.desired.doc, NULL), 0);
    } else if (step.kind == TT_STACK_UPDATE) {
        assert_int_equal(tt_pass_view(pass, step.item, &view, NULL), TT_OK);
        assert_int_equal(tt_pass_update_admitted(pass, &view, &step.desired, NULL), TT_OK);
    }
    world_commit(play->world, pass);
}

/* wish: NULL for the stack as it is stored. With what stays as it is; in the arena. */
static const char *plan(struct play *play, const struct wish *wish)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_pass *pass = world_pass(play->world);
    const struct tt_plan_source source = {
        .version = pass->version,
        .kinds = pass->kinds,
        .ns = TT_STR("default"),
        .objects = wish != NULL ? objects_of(play, wish) : NULL,
        .stacks = wish == NULL ? read_json(play, TT_STR("[\"shop\"]")) : NULL,
        .is_full = true,
        .text = text_of,
        .ctx = play};
    yyjson_mut_val *root = NULL;
    tt_buf_init(&text, TEXT_MAX);
    play->read_count = 0;
    assert_int_equal(tt_plan_create(&source, tt_json_new(play->arena), &root, NULL), TT_OK);
    tt_json_mut_write(&text, root);
    tt_pass_free(pass);
    return tt_arena_strndup(play->arena, text.ptr, text.len);
}

/* What it said, in the arena; NULL: there was none. text: what it says from now on; NULL: it goes.
 */
static const char *swap_row(struct play *play, const char *text)
{
    TT_AUTO_BUF struct tt_buf json;
    struct tt_pass *pass = world_pass(play->world);
    const struct tt_item *row = tt_version_get(pass->version, TT_STR(ROW));
    const char *was =
        row != NULL ? tt_arena_strndup(play->arena, row->value.bytes.ptr, row->value.bytes.len)
                    : NULL;
    const struct tt_str table = TT_STR(TT_SETTLED_TABLE), id = TT_STR("default.shop");
    tt_buf_init(&json, TEXT_MAX);
    tt_buf_c(&json, text != NULL ? text : "");
    assert_int_equal(text != NULL ? tt_pass_put_row(pass, table, id, &json, NULL)
                                  : tt_pass_remove_row(pass, table, id, NULL),
                     TT_OK);
    world_commit(play->world, pass);
    return was;
}

/* True: the row has spared reading. */
static bool plan_twice(struct play *play, const struct wish *wish)
{
    const char *with = plan(play, wish);
    size_t read_count = play->read_count;
    const char *row = swap_row(play, NULL);
    assert_string_equal(with, plan(play, wish));
    (void)swap_row(play, row); /* there is none */
    return read_count < play->read_count;
}

static void scribble(struct tt_object *map)
{
    const char *text =
        tt_arena_printf(map->arena, "%.*s!", TT_STR_ARG(tt_json_mut_get_str(map->root, "data.t")));
    bool is_fixed = yyjson_mut_is_true(yyjson_mut_obj_get(map->root, "immutable"));
    assert_true(tt_json_set_str(map->doc, map->root, is_fixed ? "metadata.annotations.t" : "data.t",
                                tt_str_c(text)));
}

static void disturb(struct play *play)
{
    char name[NAME_SIZE];
    unsigned what = draw(play, 6);
    (void)snprintf(name, sizeof name, "m%u", draw(play, PARTS));
    if (what == 0) {
        edit(play, &play->applied);
        apply(play);
    } else if (what == 1) {
        world_edit(play->world, map_ref("beside"), scribble);
    } else if (what == 2 && exists(play->world, map_ref(name))) {
        world_delete(play->world, map_ref(name));
    } else if (exists(play->world, map_ref(name))) {
        world_edit(play->world, map_ref(name), scribble);
    }
}

static void begin(struct play *play)
{
    void *world = NULL;
    assert_int_equal(setup(&world), 0);
    play->world = world;
    play->arena = tt_arena_new(1 << 16, 1 << 26);
    world_create(world, "v1", "ConfigMap", "default",
                 "{\"metadata\":{\"name\":\"beside\"},\"data\":{\"t\":\"b\"}}");
    apply(play);
    world_settle(world);
}

static void end(struct play *play)
{
    tt_arena_free(play->arena);
    world_free(play->world);
}

static void the_row_changes_no_plan(void **state)
{
    struct play play = {0};
    unsigned spared_count = 0;
    (void)state;
    tt_rng_seed(&play.rng, test_seed("stack_settled"));
    for (unsigned run = 0; run < RUNS; run++) {
        play.applied = (struct wish){.policy = run > 0 ? draw(&play, 4) : 0};
        for (unsigned i = 0; i < PARTS; i++) {
            play.applied.parts[i] = (struct wished){.source = any_source(&play, i),
                                                    .is_made_first = draw(&play, 5) == 0};
        }
        begin(&play);
        for (unsigned round = 0; round < ROUNDS; round++) {
            struct wish wish = play.applied;
            for (unsigned left = draw(&play, 3); left > 0; left--) {
                edit(&play, &wish);
            }
            spared_count += plan_twice(&play, &wish);
            spared_count += plan_twice(&play, NULL);
            disturb(&play);
            play.world->passes = 0;
            for (unsigned left = draw(&play, 5); left > 0 && world_step(play.world, 0); left--) {
            }
            tt_arena_reset(play.arena);
        }
        end(&play);
    }
    assert_true(spared_count > 0);
}

/* All need the first. */
static void a_plan_reads_what_has_changed_and_the_row_goes_with_the_stack(void **state)
{
    struct play play = {.applied = {.parts = {{.source = OWN}}}};
    struct wish wish = play.applied;
    (void)state;
    begin(&play);
    assert_non_null(strstr(plan(&play, &wish), "\"unchanged\":41"));
    assert_int_equal(play.read_count, 1); /* the stack */
    wish.parts[7].source = OWN;
    wish.parts[7].text = 1;
    assert_non_null(strstr(plan(&play, &wish), "\"unchanged\":39"));
    assert_int_equal(play.read_count, 2);
    world_edit(play.world, map_ref("m0"), scribble);
    assert_non_null(strstr(plan(&play, NULL), "\"unchanged\":39"));
    world_delete(play.world, stack_ref());
    world_settle(play.world);
    assert_null(swap_row(&play, NULL));
    end(&play);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_row_changes_no_plan),
        cmocka_unit_test(a_plan_reads_what_has_changed_and_the_row_goes_with_the_stack),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
