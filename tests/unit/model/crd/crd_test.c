/* Tests CustomResourceDefinitions: their validation, and the defaulting, pruning, validation and
 * display of their objects. */
#include "tests/unit/model/fixture.h"

#include <stdio.h>

#include "model/crd/crd.h"
#include "model/object/object.h"
#include "model/object/storable.h"
#include "model/render/discovery.h"
#include "model/render/openapi.h"
#include "model/render/table.h"

/* `version` holds additional JSON members of the only version. */
#define DEFINITION(name, names, schema, version)                                                   \
    "{\"kind\":\"CustomResourceDefinition\",\"apiVersion\":\"apiextensions.k8s.io/v1\","           \
    "\"metadata\":{\"name\":\"" name "\"},\"spec\":{\"group\":\"example.com\",\"scope\":"          \
    "\"Namespaced\",\"names\":{" names "},\"versions\":[{\"name\":\"v1\",\"served\":true,"         \
    "\"storage\":true,\"schema\":{\"openAPIV3Schema\":{\"type\":\"object\",\"properties\":{"       \
    "\"spec\":" schema "}}}" version "}]}}"
#define CRONTABS "\"plural\":\"crontabs\",\"kind\":\"CronTab\",\"shortNames\":[\"ct\"]"

#define CRONTAB(schema, version) DEFINITION("crontabs.example.com", CRONTABS, schema, version)

static const char spec_schema[] = CRONTAB(
    "{\"type\":\"object\",\"required\":[\"cron\"],\"properties\":{"
    "\"cron\":{\"type\":\"string\",\"pattern\":\"^(\\\\d+|\\\\*)( (\\\\d+|\\\\*)){4}$\"},"
    "\"replicas\":{\"type\":\"integer\",\"minimum\":1,\"maximum\":10,\"default\":3},"
    "\"mode\":{\"type\":\"string\",\"enum\":[\"fast\",\"slow\"],\"default\":\"fast\"},"
    "\"port\":{\"x-kubernetes-int-or-string\":true},"
    "\"free\":{\"type\":\"object\",\"x-kubernetes-preserve-unknown-fields\":true},"
    "\"labels\":{\"type\":\"object\",\"additionalProperties\":{\"type\":\"string\"}},"
    "\"maybe\":{\"type\":\"string\",\"nullable\":true},"
    "\"hosts\":{\"type\":\"array\",\"x-kubernetes-list-type\":\"map\","
    "\"x-kubernetes-list-map-keys\":[\"name\"],\"maxItems\":3,\"items\":{"
    "\"type\":\"object\","
    "\"required\":[\"name\"],\"properties\":{\"name\":{\"type\":\"string\"},\"weight\":{"
    "\"type\":\"integer\",\"default\":1}}}}}}",
    ",\"subresources\":{\"status\":{},\"scale\":{\"specReplicasPath\":\".spec.replicas\","
    "\"statusReplicasPath\":\".status.replicas\"}},\"additionalPrinterColumns\":[{\"name\":"
    "\"Cron\",\"type\":\"string\",\"jsonPath\":\".spec.cron\"},{\"name\":\"Ready\",\"type\":"
    "\"string\",\"jsonPath\":\".status.conditions[?(@.type==\\\"Ready\\\")].status\"}]");

static void define(struct fixture *f, const char *json, uint64_t revision)
{
    const struct tt_definition definition = {TT_STR("crontabs.example.com"), tt_str_c(json),
                                             revision};
    tt_registry_define(f->registry, &definition, 1, revision);
    tt_kinds_unref(f->kinds);
    f->kinds = tt_registry_get(f->registry);
}

static const struct tt_kind *crontab(struct fixture *f)
{
    const char *problem = "?";
    assert_true(tt_kinds_defined(f->kinds, TT_STR("crontabs.example.com"), &problem));
    assert_string_equal(problem, "");
    const struct tt_kind *kind =
        tt_kinds_kind(f->kinds, TT_STR("example.com/v1"), TT_STR("CronTab"));
    assert_non_null(kind);
    return kind;
}

static int create(struct fixture *f, const struct tt_kind *kind, const char *json,
                  struct tt_object *ret)
{
    const struct tt_object_create params = {.ns = kind->namespaced ? TT_STR("default") : TT_STR(""),
                                            .now_ms = 1700000000000u,
                                            .uid = "2ed8f97a-77f8-4c2f-9a72-c4ee5bcf6b2c",
                                            .name_suffix = "bcdfg"};
    tt_err_init(&f->err);
    tt_issues_init(&f->issues, f->arena);
    int r = tt_object_decode(kind, tt_str_c(json), TT_FIELDS_WARN, &f->issues, ret, &f->err);
    if (r == TT_OK) {
        r = tt_object_prepare_create(ret, &params, &f->err);
    }
    tt_issues_init(&f->issues, f->arena);
    return r == TT_OK ? tt_object_validate(ret, &f->issues, &f->err) : r;
}

#define OBJECT(spec) "{\"metadata\":{\"name\":\"x\"},\"spec\":{" spec "}}"

static void objects_are_defaulted_and_pruned(void **state)
{
    struct fixture *f = *state;
    struct tt_object object;
    define(f, spec_schema, 7);
    int r = create(f, crontab(f),
                   OBJECT("\"cron\":\"* * * * *\",\"odd\":1,\"free\":{\"any\":[1]},\"maybe\":null,"
                          "\"mode\":null,\"hosts\":[{\"name\":\"a\",\"odd\":2}]"),
                   &object);
    if (r != TT_OK) {
        fail_msg("%s", tt_err_cause(&f->err));
    }
    tt_buf_reset(&f->buf);
    tt_json_mut_write(&f->buf, tt_json_mut_get(object.root, "spec"));
    tt_buf_char(&f->buf, '\0');
    assert_string_equal(f->buf.ptr,
                        "{\"cron\":\"* * * * *\",\"free\":{\"any\":[1]},\"maybe\":null,\"hosts\":[{"
                        "\"name\":\"a\",\"weight\":1}],\"replicas\":3,\"mode\":\"fast\"}");
}

static void invalid_values_are_rejected_with_their_path(void **state)
{
    static const struct {
        const char *spec, *field, *message;
    } cases[] = {
        {"\"replicas\":2", "spec.cron", "Required value"},
        {"\"cron\":\"* * * * *\",\"replicas\":\"2\"", "spec.replicas", "must be of type integer"},
        {"\"cron\":\"x\"", "spec.cron", "should match"},
        {"\"cron\":\"* * * * *\",\"replicas\":11", "spec.replicas",
         "should be less than or equal to 10"},
        {"\"cron\":\"* * * * *\",\"mode\":\"x\"", "spec.mode", "supported values: \"fast\""},
        {"\"cron\":\"* * * * *\",\"port\":true", "spec.port", "integer or string"},
        {"\"cron\":\"* * * * *\",\"labels\":{\"a\":1}", "spec.labels.a", "string"},
        {"\"cron\":\"* * * * *\",\"hosts\":[{\"name\":\"a\"},{\"name\":\"a\"}]", "spec.hosts[1]",
         "Duplicate value"},
        {"\"cron\":\"* * * * *\",\"hosts\":[{\"weight\":1}]", "spec.hosts[0].name",
         "Required value"},
    };
    struct fixture *f = *state;
    struct tt_object object;
    define(f, spec_schema, 7);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char *json = tt_arena_printf(f->arena, OBJECT("%s"), cases[i].spec);
        assert_int_equal(create(f, crontab(f), json, &object), TT_EINVALID);
        struct tt_str field = f->issues.items[0].field, message = f->issues.items[0].message;
        if (!tt_str_eq_c(field, cases[i].field) ||
            tt_str_find_str(message, tt_str_c(cases[i].message)) < 0) {
            fail_msg("%s: %.*s: %.*s", cases[i].spec, TT_STR_ARG(field), TT_STR_ARG(message));
        }
    }
}

static const char typed_schema[] =
    CRONTAB("{\"type\":\"object\",\"properties\":{"
            "\"count\":{\"type\":\"integer\"},"
            "\"small\":{\"type\":\"integer\",\"format\":\"int32\"},"
            "\"ratio\":{\"type\":\"number\",\"format\":\"float\"},"
            "\"port\":{\"x-kubernetes-int-or-string\":true},"
            "\"at\":{\"type\":\"string\",\"format\":\"date-time\"},"
            "\"inner\":{\"type\":\"object\",\"x-kubernetes-embedded-resource\":true,"
            "\"x-kubernetes-preserve-unknown-fields\":true}}}},"
            /* The root preserves unknown fields; the macro closes one more object. */
            "\"x-kubernetes-preserve-unknown-fields\":true,\"example\":{",
            ",\"additionalPrinterColumns\":[{\"name\":\"Port\",\"type\":\"integer\","
            "\"jsonPath\":\".spec.port\"}]");

static void values_that_go_cannot_decode_are_rejected(void **state)
{
    static const char *const cases[][2] = {
        {OBJECT("\"count\":1e30"), "spec.count"},
        {OBJECT("\"count\":9223372036854775808"), "spec.count"},
        {OBJECT("\"port\":1e30"), "spec.port"},
        {OBJECT("\"small\":2147483648"), "spec.small"},
        {OBJECT("\"ratio\":1e39"), "spec.ratio"},
        {OBJECT("\"at\":\"2026-01-02t03:04:05Z\""), "spec.at"},
        {OBJECT("\"at\":\"2026-01-02T03:04:05z\""), "spec.at"},
        {OBJECT("\"at\":\"2016-12-31T23:59:60Z\""), "spec.at"},
        {OBJECT("\"inner\":{\"kind\":\"A\"}"), "spec.inner.apiVersion"},
        {OBJECT("\"inner\":{\"kind\":5,\"apiVersion\":\"v1\"}"), "spec.inner.kind"},
        {"{\"metadata\":{\"name\":\"x\"},\"Kind\":5}", "Kind"},
        {"{\"metadata\":{\"name\":\"x\"},\"items\":[]}", "items"},
        {"{\"metadata\":{\"name\":\"x\"},\"items\":null}", "items"},
        {"{\"metadata\":{\"name\":\"x\"},\"apiver\u017fion\":5}", "apiver\u017fion"},
    };
    struct fixture *f = *state;
    struct tt_object object;
    define(f, typed_schema, 7);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        if (create(f, crontab(f), cases[i][0], &object) != TT_EINVALID ||
            !tt_str_eq_c(f->issues.items[0].field, cases[i][1])) {
            fail_msg("%s", cases[i][0]);
        }
    }
    assert_int_equal(create(f, crontab(f),
                            OBJECT("\"count\":9223372036854775807,\"small\":-2147483648,"
                                   "\"at\":\"2026-01-02T03:04:05.6+01:00\","
                                   "\"inner\":{\"kind\":\"A\",\"apiVersion\":\"v1\"}"),
                            &object),
                     TT_OK);
}

static void integers_are_stored_without_fraction_or_exponent(void **state)
{
    struct fixture *f = *state;
    struct tt_object object;
    uint32_t splice;
    define(f, typed_schema, 7);
    assert_int_equal(create(f, crontab(f),
                            OBJECT("\"count\":3.0,\"small\":1e3,\"port\":8E1,\"ratio\":2.0"),
                            &object),
                     TT_OK);
    tt_buf_reset(&f->buf);
    assert_int_equal(tt_object_encode(&object, &f->buf, &splice, NULL), TT_OK);
    assert_true(tt_str_ends(tt_buf_view(&f->buf),
                            TT_STR("{\"count\":3,\"small\":1000,\"port\":80,\"ratio\":2.0}}")));
}

static void the_number_of_values_is_limited(void **state)
{
    struct fixture *f = *state;
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 20, 64 << 20);
    TT_AUTO_BUF struct tt_buf text;
    struct tt_object object;
    uint32_t splice;
    tt_buf_init(&text, TT_OBJECT_GROWN_MAX);
    tt_buf_c(&text, "{\"metadata\":{\"name\":\"x\"},\"values\":[0");
    for (size_t i = 0; i < TT_CUSTOM_VALUES_MAX; i++) {
        tt_buf_c(&text, ",0");
    }
    tt_buf_c(&text, "]}");
    define(f, typed_schema, 7);
    assert_int_equal(tt_object_stored(crontab(f), arena, tt_buf_view(&text), 0, &object, NULL),
                     TT_OK);
    tt_buf_reset(&text);
    assert_int_equal(tt_object_encode(&object, &text, &splice, NULL), TT_ETOOLARGE);
    /* The limit never blocks a deletion. */
    assert_true(tt_json_set_str(object.doc, object.root, "metadata.deletionTimestamp",
                                TT_STR("2026-01-02T03:04:05Z")));
    tt_buf_reset(&text);
    assert_int_equal(tt_object_encode(&object, &text, &splice, NULL), TT_OK);
}

static void integer_cells_are_valid_json(void **state)
{
    struct fixture *f = *state;
    define(f, typed_schema, 7);
    const struct tt_table_style style = {.kind = crontab(f), .include = TT_INCLUDE_NONE};
    const struct tt_table_row row = {.stored = TT_STR(OBJECT("\"port\":\"007\"")), .first = true};
    tt_buf_reset(&f->buf);
    assert_int_equal(tt_table_row(&f->buf, f->arena, &style, &row, NULL), TT_OK);
    assert_true(tt_str_starts(tt_buf_view(&f->buf), TT_STR("{\"cells\":[\"x\",7]")));
}

static void invalid_definitions_are_rejected(void **state)
{
    static const struct {
        const char *json, *field;
    } cases[] = {
        {DEFINITION("other.example.com", CRONTABS, "{\"type\":\"string\"}", ""), "metadata.name"},
        {CRONTAB("{}", ""), "spec.versions[0].schema.openAPIV3Schema.properties[spec].type"},
        {CRONTAB("{\"type\":\"string\",\"pattern\":\"(\"}", ""),
         "spec.versions[0].schema.openAPIV3Schema.properties[spec].pattern"},
        {CRONTAB("{\"type\":\"array\"}", ""),
         "spec.versions[0].schema.openAPIV3Schema.properties[spec].items"},
        {CRONTAB("{\"type\":\"integer\",\"default\":\"x\"}", ""),
         "spec.versions[0].schema.openAPIV3Schema.properties[spec].default"},
        {CRONTAB("{\"type\":\"object\",\"$ref\":\"#/x\"}", ""),
         "spec.versions[0].schema.openAPIV3Schema.properties[spec].$ref"},
        {CRONTAB("{\"type\":\"string\"}",
                 ",\"additionalPrinterColumns\":[{\"name\":\"a\",\"type\":\"string\",\"jsonPath\":"
                 "\"spec\"}]"),
         "spec.versions[0].additionalPrinterColumns[0].jsonPath"},
    };
    struct fixture *f = *state;
    struct tt_object object;
    const struct tt_kind *kind = tt_kinds_kind(f->kinds, TT_STR("apiextensions.k8s.io/v1"),
                                               TT_STR("CustomResourceDefinition"));
    assert_non_null(kind);
    struct tt_object good;
    int r = create(f, kind, spec_schema, &good);
    if (r != TT_OK) {
        fail_msg("%s", tt_err_cause(&f->err));
    }
    assert_true(tt_str_eq_c(tt_json_mut_get_str(good.root, "spec.names.listKind"), "CronTabList"));
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(create(f, kind, cases[i].json, &object), TT_EINVALID);
        struct tt_str field = f->issues.items[0].field;
        if (!tt_str_eq_c(field, cases[i].field)) {
            fail_msg("%s instead of %.*s", cases[i].field, TT_STR_ARG(field));
        }
    }
}

/* Each item is cheap to validate, but all together would take minutes. */
static void validation_work_is_bounded(void **state)
{
    struct fixture *f = *state;
    struct tt_object object;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 1 << 20);
    define(f,
           CRONTAB("{\"type\":\"array\",\"items\":{\"type\":\"string\",\"pattern\":"
                   "\"^(a?){500}(a+)+b$\"}}",
                   ""),
           8);
    tt_buf_c(&json, "{\"metadata\":{\"name\":\"x\"},\"spec\":[");
    for (int i = 0; i < 10000; i++) {
        tt_buf_c(&json,
                 i > 0 ? ",\"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa\"" : "\"aaaaaaaaaaaaaaaa\"");
    }
    tt_buf_c(&json, "]}");
    tt_buf_char(&json, '\0');
    assert_int_equal(create(f, crontab(f), json.ptr, &object), TT_EINVALID);
    struct tt_str message = f->issues.items[f->issues.count - 1].message;
    assert_true(f->issues.dropped > 0 ||
                tt_str_find_str(message, TT_STR("exceeds the cost budget of one object")) >= 0);
}

/* Validates a set of `count` lists of 51 numbers, which differ only in the last. Each of those is
 * an index followed by `suffix`. The list `extra` ends the set. */
static int create_set(struct fixture *f, int count, const char *suffix, const char *extra)
{
    struct tt_object object;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 1 << 20);
    tt_buf_c(&json, "{\"metadata\":{\"name\":\"x\"},\"spec\":[");
    for (int i = 0; i < count; i++) {
        tt_buf_char(&json, '[');
        for (int j = 0; j < 50; j++) {
            tt_buf_c(&json, "0,");
        }
        tt_buf_printf(&json, "%d%s],", i, suffix);
    }
    tt_buf_printf(&json, "%s]}", extra);
    tt_buf_char(&json, '\0');
    return create(f, crontab(f), json.ptr, &object);
}

static void comparing_the_items_of_a_set_is_charged(void **state)
{
    struct fixture *f = *state;
    define(f,
           CRONTAB("{\"type\":\"array\",\"x-kubernetes-list-type\":\"set\",\"items\":"
                   "{\"type\":\"array\",\"items\":{\"type\":\"number\"}}}",
                   ""),
           8);
    assert_int_equal(create_set(f, 2500, "", "[]"), TT_OK);
    assert_int_equal(create_set(f, 2, "", "[1,2],[1,2]"), TT_EINVALID);
    assert_int_equal(create_set(f, 1000, ".5", "[]"), TT_EINVALID); /* fractions share a hash */
    assert_true(tt_str_find_str(f->issues.items[0].message, TT_STR("cost budget")) >= 0);
}

static void a_name_belongs_to_the_older_definition(void **state)
{
    struct fixture *f = *state;
    const char *problem = "";
    const struct tt_definition all[] = {
        {TT_STR("crontabs.example.com"), tt_str_c(spec_schema), 1},
        {TT_STR("others.example.com"),
         TT_STR(DEFINITION("others.example.com", "\"plural\":\"others\",\"kind\":\"CronTab\"",
                           "{\"type\":\"string\"}", "")),
         2},
    };
    tt_registry_define(f->registry, all, 2, 2);
    struct tt_kinds *kinds = tt_registry_get(f->registry);
    assert_true(tt_kinds_defined(kinds, TT_STR("others.example.com"), &problem));
    assert_non_null(strstr(problem, "crontabs.example.com"));
    assert_null(tt_kinds_resource(kinds, TT_STR("example.com"), TT_STR("v1"), TT_STR("others")));
    tt_registry_define(f->registry, &all[1], 1, 3); /* the older definition is deleted */
    struct tt_kinds *next = tt_registry_get(f->registry);
    assert_non_null(tt_kinds_resource(next, TT_STR("example.com"), TT_STR("v1"), TT_STR("others")));
    assert_null(tt_kinds_resource(next, TT_STR("example.com"), TT_STR("v1"), TT_STR("crontabs")));
    assert_int_equal(tt_registry_revision(f->registry), 3);
    tt_kinds_unref(next);
    tt_kinds_unref(kinds);
}

/* Returns a definition of `kind` with one short name, in the fixture's arena. */
static struct tt_definition named(struct fixture *f, const char *plural, const char *kind,
                                  const char *short_name, bool is_served, bool is_established)
{
    struct tt_str json = tt_str_c(tt_arena_printf(
        f->arena,
        "{\"spec\":{\"group\":\"x.io\",\"names\":{\"plural\":\"%s\",\"kind\":\"%s\","
        "\"shortNames\":[\"%s\"]},\"versions\":[{\"name\":\"v1\",\"storage\":true,\"served\":%s,"
        "\"schema\":{\"openAPIV3Schema\":{\"type\":\"object\"}}}]},"
        "\"status\":{\"conditions\":[{\"type\":\"Established\",\"status\":\"%s\"}]}}",
        plural, kind, short_name, is_served ? "true" : "false", is_established ? "True" : "False"));
    return (struct tt_definition){tt_str_c(plural), json, tt_str_hash(json)};
}

/* Loads the definitions, and checks which are served: `expected` has a 'y' or an 'n' for each. */
static void assert_served(struct fixture *f, const struct tt_definition *all, const char *expected)
{
    tt_registry_define(f->registry, all, strlen(expected), 1);
    tt_kinds_unref(f->kinds);
    f->kinds = tt_registry_get(f->registry);
    for (size_t i = 0; expected[i] != '\0'; i++) {
        assert_int_equal(tt_kinds_resource(f->kinds, TT_STR("x.io"), TT_STR("v1"), all[i].name) !=
                             NULL,
                         expected[i] == 'y');
    }
}

static void established_definitions_stay_served(void **state)
{
    struct fixture *f = *state;
    struct tt_definition all[] = {named(f, "as", "A", "x", true, true),
                                  named(f, "bs", "B", "x", true, true)};
    assert_served(f, all, "yy");
    assert_string_equal(tt_kinds_name_conflict(f->kinds, all[0].name), "bs");
    assert_int_equal(tt_kinds_check_update(f->kinds, &all[1], NULL), TT_OK);
    all[0] = named(f, "as", "A", "x", true, false);
    assert_served(f, all, "ny");
    assert_int_equal(tt_kinds_check_update(f->kinds, &all[0], NULL), TT_OK);
    assert_int_equal(tt_kinds_check_update(f->kinds, &all[1], NULL), TT_OK);

    all[0] = named(f, "as", "B", "y", false, true); /* has the same kind, but serves no version */
    assert_served(f, all, "ny");
    const struct tt_definition served = named(f, "as", "B", "y", true, true);
    assert_int_equal(tt_kinds_check_update(f->kinds, &served, NULL), TT_EINVALID);
    all[1] = named(f, "bs", "B", "x", true, false);
    assert_served(f, all, "nn");
}

static void the_total_size_of_definitions_is_limited(void **state)
{
    struct fixture *f = *state;
    struct tt_err err;
    TT_AUTO_FREE char *filler = tt_xcalloc(1, TT_DEFINITIONS_SIZE_MAX);
    const struct tt_definition grown = named(f, "as", "A", "xx", true, true);
    struct tt_definition all[] = {{TT_STR("filler"), tt_str(filler, 0), 1},
                                  named(f, "as", "A", "x", true, true),
                                  named(f, "bs", "B", "y", true, false)};
    tt_err_init(&err);
    all[0].json.len = TT_DEFINITIONS_SIZE_MAX - grown.json.len;
    assert_served(f, all, "nyn");
    assert_int_equal(tt_kinds_check_update(f->kinds, &grown, NULL), TT_OK);
    for (int i = 0; i < 2; i++) { /* at the limit, and beyond it */
        all[0].json.len++;
        all[0].revision++;
        assert_served(f, all, "nyn");
        assert_int_equal(tt_kinds_check_update(f->kinds, &all[1], NULL), TT_OK);
        assert_int_equal(tt_kinds_check_update(f->kinds, &grown, &err), TT_EINVALID);
        assert_non_null(strstr(tt_err_cause(&err), "would exceed 32 MiB"));
    }
}

static void tables_and_openapi_reflect_the_definition(void **state)
{
    struct fixture *f = *state;
    struct tt_str cells[3];
    yyjson_doc *doc = NULL;
    define(f, spec_schema, 7);
    assert_int_equal(tt_json_read(f->arena,
                                  TT_STR("{\"metadata\":{\"name\":\"x\"},\"spec\":{\"cron\":\"c\"},"
                                         "\"status\":{\"conditions\":[{\"type\":\"A\",\"status\":"
                                         "\"no\"},{\"type\":\"Ready\",\"status\":\"True\"}]}}"),
                                  &doc, NULL),
                     TT_OK);
    assert_int_equal(tt_table_cells(f->arena, crontab(f), yyjson_doc_get_root(doc), 0, cells, NULL),
                     TT_OK);
    assert_true(tt_str_eq_c(cells[0], "x") && tt_str_eq_c(cells[1], "c"));
    assert_true(tt_str_eq_c(cells[2], "True"));
    tt_buf_reset(&f->buf);
    assert_true(tt_openapi_document(&f->buf, f->kinds, TT_STR("apis/example.com/v1")));
    struct tt_str text = tt_buf_view(&f->buf);
    assert_true(tt_str_find_str(text, TT_STR("\"com.example.v1.CronTab\":")) >= 0);
    assert_true(tt_str_find_str(text, TT_STR("\"maximum\":10")) >= 0);
    assert_int_equal(tt_json_read(f->arena, text, &doc, NULL), TT_OK);
    char before[TT_OPENAPI_HASH_SIZE], after[TT_OPENAPI_HASH_SIZE];
    assert_true(tt_openapi_hash(f->kinds, TT_STR("apis/example.com/v1"), before));
    define(f, CRONTAB("{\"type\":\"string\"}", ""), 8);
    assert_true(tt_openapi_hash(f->kinds, TT_STR("apis/example.com/v1"), after));
    assert_string_not_equal(before, after);
}

static void large_schemas_do_not_hide_other_kinds_from_openapi(void **state)
{
    enum { LARGE = 10, DOC_SIZE = 900000 };
    static const char large[] =
        DEFINITION("a%ds.example.com", "\"plural\":\"a%ds\",\"kind\":\"A%d\"",
                   "{\"type\":\"string\",\"description\":\"%*d\"}", "");
    struct fixture *f = *state;
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 20, 256 << 20);
    struct tt_definition all[LARGE + 1];
    for (int i = 0; i < LARGE; i++) {
        all[i] = (struct tt_definition){
            tt_str_c(tt_arena_printf(arena, "a%ds.example.com", i)),
            tt_str_c(tt_arena_printf(arena, large, i, i, i, (int)DOC_SIZE, i)), 7};
    }
    all[LARGE] = (struct tt_definition){TT_STR("crontabs.example.com"), tt_str_c(spec_schema), 7};
    tt_registry_define(f->registry, all, LARGE + 1, 7);
    tt_kinds_unref(f->kinds);
    f->kinds = tt_registry_get(f->registry);
    for (int version = 2; version <= 3; version++) {
        TT_AUTO_BUF struct tt_buf buf;
        tt_buf_init(&buf, TT_OPENAPI_SIZE_MAX);
        assert_true(version == 2
                        ? tt_openapi_definitions(&buf, f->kinds)
                        : tt_openapi_document(&buf, f->kinds, TT_STR("apis/example.com/v1")));
        yyjson_doc *doc = yyjson_read(buf.ptr, buf.len, 0); /* too large for tt_json_read */
        assert_non_null(doc);
        yyjson_val *schemas = tt_json_get(yyjson_doc_get_root(doc),
                                          version == 2 ? "definitions" : "components.schemas");
        assert_non_null(
            tt_json_get(yyjson_obj_get(schemas, "com.example.v1.CronTab"), "properties.spec"));
        assert_non_null(
            tt_json_get(yyjson_obj_get(schemas, "com.example.v1.A8"), "properties.spec"));
        yyjson_val *omitted = yyjson_obj_get(schemas, "com.example.v1.A9");
        assert_true(
            yyjson_is_true(yyjson_obj_get(omitted, "x-kubernetes-preserve-unknown-fields")));
        yyjson_doc_free(doc);
    }
}

static void object_is_served_in_requested_version(void **state)
{
    struct fixture *f = *state;
    define(f, spec_schema, 7);
    static const char stored[] =
        "{\"kind\":\"CronTab\",\"apiVersion\":\"example.com/v1beta1\",\"metadata\":{\"name\":"
        "\"x\"}}";
    uint32_t splice = (uint32_t)(strstr(stored, "\"name\"") - stored);
    struct tt_str text = tt_object_text(crontab(f), f->arena, tt_str_c(stored), 8, &splice);
    assert_true(tt_str_eq_c(text, "{\"kind\":\"CronTab\",\"apiVersion\":\"example.com/v1\","
                                  "\"metadata\":{\"name\":\"x\"}}"));
    assert_true(tt_str_starts(tt_str_skip(text, splice), TT_STR("\"name\"")));
}

static void older_objects_get_new_defaults_on_read(void **state)
{
    struct fixture *f = *state;
    define(f, spec_schema, 7);
    static const char stored[] =
        "{\"kind\":\"CronTab\",\"apiVersion\":\"example.com/v1\",\"metadata\":{\"name\":\"x\"},"
        "\"spec\":{\"cron\":\"* * * * *\",\"mode\":\"slow\"}}";
    uint32_t splice = (uint32_t)(strstr(stored, "\"name\"") - stored);
    struct tt_str text = tt_object_text(crontab(f), f->arena, tt_str_c(stored), 6, &splice);
    assert_true(tt_str_ends(text, TT_STR("\"mode\":\"slow\",\"replicas\":3}}")));
    assert_true(tt_str_starts(tt_str_skip(text, splice), TT_STR("\"name\"")));
    text = tt_object_text(crontab(f), f->arena, tt_str_c(stored), 8, &splice);
    assert_ptr_equal(text.ptr, stored); /* newer than the definition: nothing to default */
}

static void stored_conversions_are_not_exposed(void **state)
{
    struct fixture *f = *state;
    define(f, spec_schema, 7);
    static const char stored[] =
        "{\"kind\":\"CronTab\",\"apiVersion\":\"example.com/v1beta1\",\"metadata\":{\"name\":"
        "\"x\"},\"plan\":\"* * slow\",\"tutti.dev/versions\":{\"example.com/v1\":{\"metadata\":{},"
        "\"spec\":{\"cron\":\"* *\",\"mode\":\"slow\"}}}}";
    static const struct {
        uint64_t revision; /* the definition's is 7 */
        const char *text;
    } cases[] = {
        {6, "{\"kind\":\"CronTab\",\"apiVersion\":\"example.com/v1\",\"metadata\":{\"name\":\"x\"},"
            "\"spec\":{\"cron\":\"* *\",\"mode\":\"slow\",\"replicas\":3}}"},
        {8, "{\"kind\":\"CronTab\",\"apiVersion\":\"example.com/v1\",\"metadata\":{\"name\":\"x\"},"
            "\"spec\":{\"cron\":\"* *\",\"mode\":\"slow\"}}"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        uint32_t splice = (uint32_t)(strstr(stored, "\"name\"") - stored);
        struct tt_str text =
            tt_object_text(crontab(f), f->arena, tt_str_c(stored), cases[i].revision, &splice);
        assert_string_equal(text.ptr, cases[i].text);
        assert_true(tt_str_starts(tt_str_skip(text, splice), TT_STR("\"name\"")));
    }
}

/* A status update leaves the spec unchanged, so validation must apply the defaults that the stored
 * spec lacks. */
static void status_update_validates_with_new_defaults(void **state)
{
    static const char definition[] =
        CRONTAB("{\"type\":\"object\",\"minProperties\":2,\"properties\":{\"cron\":{\"type\":"
                "\"string\"},\"replicas\":{\"type\":\"integer\",\"default\":3}}},\"status\":{"
                "\"type\":\"object\",\"properties\":{\"ready\":{\"type\":\"integer\"}}}",
                ",\"subresources\":{\"status\":{}}");
    static const char stored[] =
        "{\"kind\":\"CronTab\",\"apiVersion\":\"example.com/v1\",\"metadata\":{\"name\":\"x\","
        "\"namespace\":\"default\"},\"spec\":{\"cron\":\"*\"}}";
    struct fixture *f = *state;
    struct tt_object old, object;
    define(f, definition, 7);
    assert_int_equal(tt_object_stored(crontab(f), f->arena, TT_STR(stored), 0, &old, NULL), TT_OK);
    assert_int_equal(tt_object_without_spec(&old, 6, &object, NULL), TT_OK);
    assert_null(tt_json_mut_get(object.root, "spec"));
    assert_int_equal(tt_object_patch(&object, TT_PATCH_MERGE_JSON,
                                     TT_STR("{\"spec\":{\"cron\":\"?\"},\"status\":{\"ready\":1}}"),
                                     TT_FIELDS_STRICT, &f->issues, NULL),
                     TT_OK);
    assert_int_equal(tt_object_prepare_update(&object, &old, TT_PART_STATUS, NULL), TT_OK);
    if (tt_object_validate_update(&object, &old, TT_PART_STATUS, &f->issues, &f->err) != TT_OK) {
        fail_msg("%s", tt_err_cause(&f->err));
    }
    assert_true(tt_str_eq_c(tt_json_mut_get_str(object.root, "spec.cron"), "*"));
    assert_int_equal(tt_json_mut_get_i64(object.root, "status.ready", 0), 1);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(objects_are_defaulted_and_pruned),
        T(invalid_values_are_rejected_with_their_path),
        T(values_that_go_cannot_decode_are_rejected),
        T(integers_are_stored_without_fraction_or_exponent),
        T(the_number_of_values_is_limited),
        T(integer_cells_are_valid_json),
        T(invalid_definitions_are_rejected),
        T(validation_work_is_bounded),
        T(comparing_the_items_of_a_set_is_charged),
        T(a_name_belongs_to_the_older_definition),
        T(established_definitions_stay_served),
        T(the_total_size_of_definitions_is_limited),
        T(tables_and_openapi_reflect_the_definition),
        T(large_schemas_do_not_hide_other_kinds_from_openapi),
        T(older_objects_get_new_defaults_on_read),
        T(object_is_served_in_requested_version),
        T(older_objects_get_new_defaults_on_read),
        T(stored_conversions_are_not_exposed),
        T(status_update_validates_with_new_defaults),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
