/* Tests expansion and expressions: each case lists a Stack's resources with their dependencies and
 * interpolated data, or the error. Specs use ` for the double quote. */
#include "model/stack/expand.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "model/stack/interpolate.h"

struct world {
    struct tt_arena *arena;
    const struct tt_kinds *kinds;
    struct tt_buf *text;
};

static yyjson_val *parse(struct tt_arena *arena, const char *text)
{
    yyjson_doc *doc = NULL;
    char *copy = tt_arena_printf(arena, "%s", text);
    for (char *c = copy; (c = strchr(c, '`')) != NULL;) {
        *c = '"';
    }
    assert_int_equal(tt_json_read(arena, tt_str_c(copy), &doc, NULL), 0);
    return yyjson_doc_get_root(doc);
}

/* Finds an object whose data.id is its name. One named "new..." is only planned. */
static int find(void *ctx, const struct tt_object_ref *ref, yyjson_val **ret_root,
                struct tt_err *err)
{
    struct tt_arena *arena = ctx;
    bool is_new = tt_str_starts(ref->name, TT_STR("new"));
    (void)err;
    *ret_root = parse(
        arena, tt_arena_printf(arena,
                               "{`metadata`:{`name`:`%.*s`,`annotations`:{`a.b/c`:`d`}%s},"
                               "`status`:{`outputs`:{}},`data`:{`id`:`%s%.*s`}}",
                               TT_STR_ARG(ref->name), is_new ? "" : ",`uid`:`u`",
                               is_new ? "\\u0001tutti:unknown\\u0001" : "", TT_STR_ARG(ref->name)));
    return TT_OK;
}

/* Appends "NAME=OBJECT<NEED<NEED DATA;" for each resource, with "?" for unknown data. */
static int describe(const struct world *world, const struct tt_graph *graph, struct tt_err *err)
{
    for (uint32_t i = 0; i < graph->resource_count; i++) {
        const struct tt_stack_resource *resource = &graph->resources[i];
        struct tt_interpolate interp = {
            .graph = graph, .doc = tt_json_new(world->arena), .find = find, .ctx = world->arena};
        yyjson_mut_val *object = NULL;
        int r = tt_interpolate_resource(&interp, resource, NULL, &object, err);
        if (r != TT_OK) {
            return r;
        }
        tt_buf_printf(world->text, "%.*s=%.*s", TT_STR_ARG(resource->name),
                      TT_STR_ARG(resource->ref.name));
        for (uint32_t n = 0; n < resource->need_count; n++) {
            tt_buf_printf(world->text, "<%.*s",
                          TT_STR_ARG(graph->resources[resource->needs[n]].name));
        }
        struct tt_str x = tt_json_mut_get_text(object, "data.x");
        tt_buf_printf(world->text, "%s%.*s;", x.len > 0 ? " " : "",
                      TT_STR_ARG(interp.unknown_count > 0 ? TT_STR("?") : x));
    }
    return TT_OK;
}

static const char *expand(const struct world *world, const char *spec)
{
    struct tt_issues issues;
    struct tt_graph graph;
    struct tt_err err;
    const struct tt_graph_source source = {.arena = world->arena,
                                           .kinds = world->kinds,
                                           .ns = TT_STR("default"),
                                           .spec = parse(world->arena, spec)};
    tt_err_init(&err);
    tt_issues_init(&issues, world->arena);
    int r = tt_graph_read(&source, &issues, &graph, &err);
    if (r == TT_OK) {
        r = tt_graph_check(&graph, yyjson_obj_get(source.spec, "outputs"), NULL, &issues, NULL,
                           &err);
    }
    if (r == TT_OK) {
        r = describe(world, &graph, &err);
    }
    assert_true(r == TT_OK || r == TT_EINVALID);
    return r == TT_OK ? tt_arena_printf(world->arena, "%.*s", TT_STR_ARG(tt_buf_view(world->text)))
                      : tt_arena_printf(world->arena, "!%s", tt_err_cause(&err));
}

#define OF(kind, name, options, fields)                                                            \
    "{`name`:`" name "`," options "`object`:{`apiVersion`:`v1`,`kind`:`" kind "`" fields "}}"
#define MAP(name, options, x) OF("ConfigMap", name, options, ",`data`:{`x`:`" x "`}")
#define PLAIN(name)           OF("ConfigMap", name, "", "")
#define SECRETS               OF("Secret", "s", ZONES, "")
#define ZONES                 "`forEach`:`${parameters.zones}`,"
#define OFF                   "`when`:`${parameters.n > 2}`,"
#define PARAMETERS            "`parameters`:{`n`:2,`my-name`:`x`,`zones`:[`b`,`a`],`m`:{`k`:`a`}}"
#define ALL(resources)        "{" PARAMETERS ",`resources`:[" resources "]}"
#define LOCALS(locals, resources)                                                                  \
    "{" PARAMETERS ",`locals`:{" locals "},`resources`:[" resources "]}"
#define VALUE(x)       ALL(MAP("c", "", x))
#define WITH(other, x) ALL(other "," MAP("c", "", x))
#define LOOP           OF("ConfigMap", "z", ZONES, "")
#define NESTED(value, resource)                                                                    \
    "{`name`:`m`,`object`:{`apiVersion`:`infra.tutti.dev/"                                         \
    "v1`,`kind`:`Stack`,`spec`:{`parameters`:{`p`:" value                                          \
    "},`locals`:{`l`:`${parameters.p}`},`resources`:[" resource "]}}}"
#define SENSITIVE(resource)                                                                        \
    "{`parameterDefinitions`:{`m`:{`type`:`object`,`default`:{}},`t`:{`type`:`string`,`sensitive`" \
    ":true,`default`:`x`}},`locals`:{`l`:`${parameters.t}`},`resources`:[" resource "]}"
#define PASSING(parameters)                                                                        \
    "{`name`:`m`,`object`:{`apiVersion`:`infra.tutti.dev/v1`,`kind`:`Stack`,`spec`:{"              \
    "`parameterDefinitions`:{`p`:{`type`:`string`,`default`:`own`}},`parameters`:`" parameters     \
    "`,`resources`:[" OF("ConfigMap", "c", "",                                                     \
                         ",`metadata`:{`namespace`:`${parameters.p}`}") "]}}}"
#define TEN "[0,1,2,3,4,5,6,7,8,9]"

/* An expected text that starts with "!" is a part of the error. */
static const struct {
    const char *spec, *expected;
} cases[] = {
    {VALUE("${parameters.n * 2 - 1}"), "c=c 3;"},
    {VALUE("${parameters.n/2}-${parameters.my-name + '}'}-$${x}"), "c=c 1-x}-${x};"},
    {VALUE("${{'a': 'y'}[parameters.m.k]}"), "c=c y;"},
    {VALUE("${parameters.zones.map(z, z + parameters.zones[0]).join(',')}"), "c=c bb,ab;"},
    {VALUE("${has(parameters.none) ? 'y' : parameters.m.?none.orValue('n')}"), "c=c n;"},
    {VALUE("${parameters.n > 2 ? 'y' : null}"), "c=c;"},
    {VALUE("${'$' + '{c.data.x}'}"), "c=c ${c.data.x};"},
    {VALUE("${configmap/a.b:data.id + configmap/o:metadata.annotations[a.b/c]}"), "c=c a.bd;"},
    {VALUE("${1 +}"), "!spec.resources[0].object.data.x: ${1 +}: ERROR: <input>:1:4: Syntax"},
    {VALUE("${parameters.n / 0}"), "!division by zero"},
    {VALUE("${parameters.none + 1}"), "!no such parameter"},
    {VALUE("${each.key}"), "!only a resource with forEach"},
    {VALUE("${_0 + parameters.n}"), "!invalid reference"},
    {WITH(PLAIN("my-db"), "${my-db.data.id + '!'}"), "my-db=my-db;c=c<my-db my-db!;"},
    {WITH(PLAIN("1st"), "${1st.data['id']}"), "1st=1st;c=c<1st 1st;"},
    {WITH(PLAIN("d"), "${d.spec.x + 'a'}"), "!no such field in a ConfigMap"},
    /* Unknown values. */
    {WITH(PLAIN("new"), "${new.data.id + '!'}"), "new=new;c=c<new ?;"},
    {WITH(PLAIN("new"), "${has(new.data.other)}"), "new=new;c=c<new ?;"},
    {WITH(PLAIN("new"), "${new != null ? new.metadata.name : 'n'}"), "new=new;c=c<new new;"},
    {WITH(PLAIN("d"), "${has(d.data.other)}"), "d=d;c=c<d false;"},
    {WITH(PLAIN("d"), "${d.data.other + '!'}"), "d=d;c=c<d ?;"},
    {WITH(OF("ConfigMap", "new", ZONES, ""), "${new.map(k, new[k].data.id).join()}"),
     "new[a]=new-a;new[b]=new-b;c=c<new[a]<new[b] ?;"},
    {VALUE("${lookup(stack/new:status.outputs, 'id', 'none')}"), "c=c ?;"},
    {VALUE("${lookup(stack/old:status.outputs, 'id', 'none')}"), "c=c none;"},
    /* Loops and conditions. */
    {ALL(MAP("z", "`forEach`:{`k`:{`v`:1}},", "${each.key}${each.value.v}")), "z[k]=z-k k1;"},
    {ALL(LOOP "," MAP("c", ZONES, "${z[each.key].data.id}")),
     "z[a]=z-a;z[b]=z-b;c[a]=c-a<z[a] z-a;c[b]=c-b<z[b] z-b;"},
    {WITH(LOOP, "${z[parameters.zones[0]].data.id}${z['b'].data.id}${z[b].data.id}"),
     "z[a]=z-a;z[b]=z-b;c=c<z[b] z-bz-bz-b;"},
    {WITH(LOOP, "${parameters.zones.map(k, z[k].data.id).join()}"),
     "z[a]=z-a;z[b]=z-b;c=c<z[a]<z[b] z-bz-a;"},
    {WITH(LOOP, "${parameters.m.map(j, z[parameters.m[j]].data.id)[0]}"),
     "z[a]=z-a;z[b]=z-b;c=c<z[a]<z[b] z-a;"},
    {WITH(LOOP, "${values(z).map(o, o.data.id).join()}"),
     "z[a]=z-a;z[b]=z-b;c=c<z[a]<z[b] z-az-b;"},
    {WITH(MAP("d", OFF, ""), "${try(d.data.id, parameters.m.none, 'off')}"), "c=c off;"},
    {WITH(LOOP, "${try(z[string(range(1000).all(i, range(1000).all(j, j >= 0)))].data.id, '')}"),
     "!the key exceeds"},
    {WITH(PLAIN("new"), "${try(new.status.id, 'none')}"), "!no such field"},
    {WITH(PLAIN("new"), "${try(new.data.other, 'none')}"), "new=new;c=c<new ?;"},
    {WITH(PLAIN("d"), "${try(d.data.other, 'none')}"), "d=d;c=c<d none;"},
    {WITH(SECRETS, "${jsonencode(s)}"), "!Secret data can only"},
    {WITH(SECRETS, "${try(lookup(s['a'], 'data', {}).id, '')}"), "!Secret data can only"},
    {ALL(MAP("z",
             "`forEach`:`${flatten(range(101).map(i, range(100).map(j, string(i * 100 + j))))}`,",
             "")),
     "!has too many items"},
    {SENSITIVE(MAP("z", "`forEach`:[`${locals.l}`],", "")), "!cannot use a sensitive value"},
    {SENSITIVE(OF("Secret", "z", "", ",`stringData`:{`x`:`${parameters.m[locals.l]}`}")),
     "!the cause is hidden"},
    {SENSITIVE(OF("Secret", "z", "",
                  ",`stringData`:{`x`:`${string(locals.l.matches('(a{1000}){1000}') || "
                  "parameters.m[locals.l])}`}")),
     "!${...}: the expression exceeds a size"},
    {ALL(OF("Secret", "z", "", ",`stringData`:{`x`:`a${['password']}`}")),
     "!${...} is not a string"},
    {"{`parameterDefinitions`:{`p`:{`type`:`object`,`sensitive`:true,`properties`:{`a`:{`type`:"
     "`string`}}}},`parameters`:{`p`:{`password`:1}},`resources`:[]}",
     "!spec.parameters.p: the sensitive value has a property"},
    {WITH(LOOP, "${z['c'].data.id}"), "!forEach has no such key"},
    {ALL(LOOP "," MAP("c", "`dependsOn`:[`z[b]`],", "")), "z[a]=z-a;z[b]=z-b;c=c<z[b];"},
    {ALL(MAP("z", ZONES "`when`:`${each.key != 'a'}`,", "")), "z[b]=z-b;"},
    {ALL(MAP("z", OFF "`forEach`:`${1 / 0}`,", "") "," MAP("c", "`dependsOn`:[`z`],",
                                                           "${size(z)}")),
     "c=c 0;"},
    {WITH(MAP("d", OFF, ""), "${d == null ? 'off' : d.data.id}"), "c=c off;"},
    {WITH(MAP("d", OFF, ""), "${d.data.id}"), "!the resource is null"},
    {ALL(MAP("z", "`forEach`:[1],", "")), "!spec.resources[0].forEach: a list must contain only"},
    {ALL(MAP("z", "`forEach`:[`a`,`a`],", "")), "!a: duplicate key"},
    {ALL(MAP("z", "`forEach`:`${null}`,", "")), "!must be a map or a list"},
    {ALL(MAP("z", "`when`:`${parameters.m.none}`,", "")), "!must be known before apply"},
    {ALL(MAP("z", "`when`:`no`,", "")), "!must be true or false"},
    {ALL(PLAIN("d") "," MAP("z", "`forEach`:`${d.data}`,", "")), "!can use only parameters"},
    {ALL(PLAIN("z") "," LOOP), "!another resource has this name"},
    {ALL(LOOP "," MAP("c", "`forEach`:[`A`],", "")), "!spec.resources[1].object.metadata.name"},
    {ALL(OF("ConfigMap", "z", ZONES, ",`metadata`:{`name`:`n${each.key}`}")), "z[a]=na;z[b]=nb;"},
    {ALL(OF("ConfigMap", "z", ZONES, ",`metadata`:{`name`:`n`}")), "!is the same object"},
    /* Locals. */
    {LOCALS("`a`:`${locals.b.c + 1}`,`b`:{`c`:`${parameters.n}`}", MAP("c", "", "${locals.a}")),
     "c=c 3;"},
    {LOCALS("`a`:`${locals.b}`,`b`:`${locals.a}`", ""), "!the local depends on itself"},
    {LOCALS("`a`:`${secret/s:data.k}`", ""), "!spec.locals.a: secret/s:data.k: locals"},
    {ALL(PLAIN("locals") "," MAP("c", "", "${locals.data.id}")),
     "locals=locals;c=c<locals locals;"},
    /* Restrictions. */
    {VALUE("${true ? 'x' : secret/s:data.k}"), "!Secret data can only be used in another Secret"},
    {VALUE("${has(secret/s:data.k)}"), "!Secret data can only"},
    {WITH(SECRETS, "${s[parameters.m.k].data.id}"), "!Secret data can only"},
    {WITH(SECRETS, "${s.map(k, s[k]['da' + 'ta'].id)[0]}"), "!Secret data can only"},
    {WITH(SECRETS,
          "${s.map(k, s[k].metadata.?annotations.hasValue() ? '!' : s[k].metadata.name)[0]}"),
     "s[a]=s-a;s[b]=s-b;c=c<s[a]<s[b] s-a;"},
    {ALL("{`name`:`r`,`object`:{`apiVersion`:`rbac.authorization.k8s.io/v1`,`kind`:`Role`,"
         "`rules`:[{`verbs`:[`${'*'}`]}]}}"),
     "!RBAC objects cannot contain references"},
    {ALL(MAP("c", "`ignoreChanges`:[`metadata.name`],", "")),
     "!only labels and single annotations"},
    {ALL(MAP("c", "`ignoreChanges`:[`spec.x`],", "")), "!ignoreChanges[0]: spec.x: no such field"},
    /* Nested Stacks. */
    {ALL(NESTED("`${parameters.zones}`", MAP("z", "`forEach`:`${locals.l}`,", ""))), "m=m;"},
    {ALL(PLAIN("d") "," NESTED("`${d.data.id}`", MAP("z", "", "${locals.l + '!'}"))), "d=d;m=m<d;"},
    {ALL(PLAIN("d") "," NESTED("[`${d.data.id}`]", MAP("z", "`forEach`:`${locals.l}`,", ""))),
     "!spec.resources[1].object.spec.resources[0].forEach: locals.l: must be known before apply"},
    {ALL(PLAIN("d") "," NESTED("`${d.data.id}`", MAP("z", "`when`:`${has(parameters.p)}`,", ""))),
     "!must be known before apply"},
    {ALL(MAP("d", OFF, "") "," PASSING("${d == null ? {'p': 'other'} : {}}")),
     "!an expression for all parameters can use only"},
    {ALL(PASSING("${{'p': parameters.m.k}}")), "m=m;"},
    {ALL(OF("ConfigMap", "c", "", ",`metadata`:`${{'name': 'other'}}`")),
     "!spec.resources[0].object.metadata: an expression for the whole metadata"},
    {ALL(OF("ConfigMap", "c", "", ",`metadata`:`${{'labels': parameters.m}}`")), "c=c;"},
    /* Limits. */
    {VALUE("${" TEN ".all(a," TEN ".all(b," TEN ".all(c," TEN ".all(d," TEN ".all(e," TEN
           ".all(f, true))))))}"),
     "!limit"},
};

static void test_cases(void **state)
{
    struct tt_registry *registry = NULL;
    size_t failed_count = 0;
    (void)state;
    assert_int_equal(tt_registry_new(&registry, NULL), 0);
    struct tt_kinds *kinds = tt_registry_get(registry);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 64 << 20);
        TT_AUTO_BUF struct tt_buf text;
        tt_buf_init(&text, 1 << 20);
        const char *expected = cases[i].expected;
        const char *actual = expand(&(struct world){arena, kinds, &text}, cases[i].spec);
        if (expected[0] == '!' ? actual[0] != '!' || strstr(actual, expected + 1) == NULL
                               : strcmp(actual, expected) != 0) {
            print_error("case %zu: expected %s\n  but got %s\n", i, expected, actual);
            failed_count++;
        }
    }
    tt_kinds_unref(kinds);
    tt_registry_free(registry);
    assert_int_equal(failed_count, 0);
}

/* Returns the work of interpolating `text`. The parameters are a map `m` and a list `u` with
 * `count` items each; the last item of `u` is unknown. */
static size_t work_of(const char *text, unsigned count)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 64 << 20);
    TT_AUTO_BUF struct tt_buf json;
    size_t work = 0;
    yyjson_mut_val *value = NULL;
    tt_buf_init(&json, 1 << 20);
    tt_buf_c(&json, "{`m`:{");
    for (unsigned i = 0; i < count; i++) {
        tt_buf_printf(&json, "`k%u`:0,", i);
    }
    tt_buf_c(&json, "`last`:0},`u`:[");
    for (unsigned i = 0; i < count; i++) {
        tt_buf_c(&json, "0,");
    }
    tt_buf_c(&json, "`\\u0001tutti:unknown\\u0001`]}");
    const struct tt_graph graph = {.parameters = parse(arena, json.ptr)};
    struct tt_interpolate interp = {.graph = &graph, .doc = tt_json_new(arena), .work = &work};
    assert_int_equal(tt_interpolate(&interp, NULL, parse(arena, text), NULL, &value, NULL), 0);
    return work;
}

static void test_searches_count_as_work(void **state)
{
    static const char *const texts[] = {"`${parameters.m.last}`", "`${has(parameters.m.none)}`",
                                        "`${size(parameters.u)}`"};
    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        assert_true(work_of(texts[i], 5000) >= work_of(texts[i], 0) + 5000);
    }
}

static void test_nothing_is_read_beyond_the_cost_limit(void **state)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 64 << 20);
    size_t work = TT_STACK_READ_SIZE_MAX + 1;
    const struct tt_graph_source source = {
        .arena = arena,
        .spec = parse(arena, "{`parameterDefinitions`:{`p`:{`type`:`integer`,`default`:1}}}"),
        .work = &work};
    struct tt_issues issues;
    struct tt_graph graph;
    (void)state;
    tt_issues_init(&issues, arena);
    assert_int_equal(tt_graph_read(&source, &issues, &graph, NULL), TT_EINVALID);
    assert_int_equal(work, TT_STACK_READ_SIZE_MAX + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_nothing_is_read_beyond_the_cost_limit),
                                       cmocka_unit_test(test_cases),
                                       cmocka_unit_test(test_searches_count_as_work)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
