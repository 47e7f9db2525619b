/* Converts the applications in tests/golden/stack_import. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "lib/stack_import/import.h"
#include "tests/support/golden.h"

/* Resolves the paths of a project in /p, where "link" points into /p2. */
static const char *resolve_path(struct tt_arena *arena, const char *path)
{
    static const char *const paths[][2] = {
        {".", "/p"},
        {"link", "/p2/outside"},
        {"../p2/outside", "/p2/outside"},
        {"linked/.", "/p/linked"},
        {"linked/.env", "/p2/outside"},
    };
    static char inside[256]; /* not in the arena, which a test exhausts */
    (void)arena;
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        if (strcmp(paths[i][0], path) == 0) {
            return paths[i][1];
        }
    }
    (void)snprintf(inside, sizeof inside, "/p/%s", path);
    return *path == '/' ? path : inside;
}

static struct tt_str read_file(struct tt_arena *arena, const char *path)
{
    static const char *const files[][2] = {
        {"/p/.env", "# comment\nexport TAG=1.2 # note\nDB_PASSWORD='hunter2$x'\nEMPTY=\n"},
        {"/p/web.env", "A=\"hunter2\\n${TAG}\"\nMODE=overridden\nnot an assignment\n"},
        {"/p/password.txt", "hunter2\n"},
        {"/p/site.conf", "root ${ROOT};\n"},
        {"/p/export.sh", "export DB_PASSWORD=hunter2\n"},
        {"/p/db.json", "{\"db\":{\"password\":\"hunter2\"}}"},
        {"/p/netrc", "machine h login u password hunter2\n"},
        {"/p/old.conf", "# password = hunter2\n"},
        {"/p/prose.conf", "# no password here\n"},
        {"/p/derived.env", "X=${AWS_SECRET_ACCESS_KEY}\nY=${A_TOKEN:-hunter2}\nZ=plain\n"},
        {"/p2/outside", "OUTSIDE=elsewhere\n"},
    };
    (void)arena;
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (strcmp(files[i][0], path) == 0) {
            return tt_str_c(files[i][1]);
        }
    }
    return strcmp(path, "/p/binary") == 0 ? TT_STR("A=1\0B=hunter2") : TT_STR_NONE;
}

static void write_lines(struct tt_buf *report, yyjson_mut_val *list)
{
    for (size_t i = 0; i < yyjson_mut_arr_size(list); i++) {
        tt_json_mut_write(report, yyjson_mut_arr_get(list, i));
        tt_buf_char(report, '\n');
    }
}

/* Converts one or two files, and appends the findings and the Stack's resources to `report`. */
static int convert(const char *const names[2], bool includes_secrets, size_t arena_size,
                   struct tt_buf *report)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, arena_size);
    struct tt_buf texts[2] = {0};
    struct tt_stack_import_file files[2];
    struct tt_stack_import result;
    struct tt_stack_import_request request = {.files = files,
                                              .default_name = "My Shop",
                                              .includes_secrets = includes_secrets,
                                              .resolve_path = resolve_path,
                                              .read_file = read_file};
    for (size_t i = 0; i < 2 && names[i] != NULL; i++) {
        golden_read("stack_import", names[i], "", &texts[i]);
        files[request.file_count++] =
            (struct tt_stack_import_file){names[i], tt_buf_view(&texts[i])};
    }
    int r = strstr(names[0], ".json") != NULL
                ? tt_stack_import_ecs(arena, &request, &result, NULL)
                : tt_stack_import_compose(arena, &request, &result, NULL);
    for (size_t i = 0; r == TT_OK && i < result.finding_count; i++) {
        const struct tt_stack_import_finding *f = &result.findings[i];
        tt_buf_printf(report, "%s:%u %s: %s\n", f->path, f->line, f->is_error ? "error" : "warning",
                      f->message);
    }
    if (r == TT_OK) {
        write_lines(report, tt_json_mut_get(result.stack, "spec.resources"));
        bool has_secret = tt_str_find_str(tt_buf_view(report), TT_STR("hunter2")) >= 0;
        assert_int_equal(has_secret, includes_secrets);
        write_lines(report, result.secrets);
    }
    tt_buf_fini(&texts[0]);
    tt_buf_fini(&texts[1]);
    return r;
}

static const struct {
    const char *golden, *files[2];
} cases[] = {
    {"compose", {"compose.yaml", "override.yaml"}},
    {"swarm", {"swarm.yaml", NULL}},
    {"ecs", {"task.json", "service.json"}},
};

static void applications_convert(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO_BUF struct tt_buf report;
        tt_buf_init(&report, GOLDEN_SIZE_MAX);
        assert_int_equal(convert(cases[i].files, false, 16 << 20, &report), TT_OK);
        golden_assert("stack_import", cases[i].golden, &report);
        tt_buf_reset(&report);
        assert_int_equal(convert(cases[i].files, true, 16 << 20, &report), TT_OK);
    }
}

static void a_full_arena_never_yields_a_partial_stack(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO_BUF struct tt_buf report;
        tt_buf_init(&report, GOLDEN_SIZE_MAX);
        for (size_t size = 8192; convert(cases[i].files, false, size, &report) != TT_OK;) {
            size += 4096;
            assert_true(size < 16 << 20);
        }
        golden_assert("stack_import", cases[i].golden, &report);
    }
}

/* Converts the texts, and checks the error or the findings and the Stack for `expected` and
 * `forbidden`. A first text that starts with "{" is an ECS file. */
static void check_request(struct tt_stack_import_request request, const char *const texts[3],
                          const char *expected, const char *forbidden)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 16 << 20);
    TT_AUTO_BUF struct tt_buf report;
    struct tt_stack_import_file files[3];
    struct tt_stack_import result;
    struct tt_err err;
    const char *path = request.file_count > 0 ? request.files[0].path : "f";
    tt_err_init(&err);
    tt_buf_init(&report, GOLDEN_SIZE_MAX);
    request.files = files;
    request.resolve_path = resolve_path;
    request.read_file = read_file;
    for (request.file_count = 0; request.file_count < 3 && texts[request.file_count] != NULL;
         request.file_count++) {
        files[request.file_count] =
            (struct tt_stack_import_file){path, tt_str_c(texts[request.file_count])};
    }
    int r = *texts[0] == '{' ? tt_stack_import_ecs(arena, &request, &result, &err)
                             : tt_stack_import_compose(arena, &request, &result, &err);
    for (size_t i = 0; r == TT_OK && i < result.finding_count; i++) {
        tt_buf_printf(&report, "%s: %s\n", result.findings[i].is_error ? "error" : "warning",
                      result.findings[i].message);
    }
    if (r == TT_OK) {
        tt_json_mut_write(&report, result.stack);
    } else {
        tt_buf_c(&report, tt_err_cause(&err));
    }
    struct tt_str text = tt_buf_view(&report);
    if (tt_str_find_str(text, tt_str_c(expected)) < 0 ||
        tt_str_find_str(text, tt_str_c(forbidden)) >= 0) {
        fail_msg("%s\nexpected %s and no %s in:\n%.*s", texts[0], expected, forbidden,
                 TT_STR_ARG(text));
    }
}

static void check(const char *text, const char *expected, const char *forbidden)
{
    check_request((struct tt_stack_import_request){0}, (const char *[3]){text}, expected,
                  forbidden);
}

#define SERVICE(settings) "services: {a: {image: x, " settings "}}\n"
#define TASK(settings)    "{family: f, " settings "}"

#define REVISION(n) TASK("revision: " #n ", containerDefinitions: [{name: a, image: v" #n "}]")

static void binary_files_are_sensitive(void **state)
{
    (void)state;
    check(SERVICE("configs: [e]") "configs: {e: {file: binary}}", "secretName", "ConfigMap");
    check(SERVICE("volumes: ['./binary:/b:ro']"), "secretName", "ConfigMap");
    check(SERVICE("env_file: binary"), "error: an env file must not contain a NUL", "secretKeyRef");
}

static void files_outside_the_project_need_a_flag(void **state)
{
    static const char *const texts[] = {
        SERVICE("volumes: ['../p2/outside:/n:ro']"),
        SERVICE("volumes: ['./link:/n:ro']"),
        SERVICE("configs: [e]") "configs: {e: {file: /p2/outside}}",
        SERVICE("secrets: [e]") "secrets: {e: {file: link}}",
        SERVICE("env_file: [{path: link, required: false}]"),
    };
    const struct tt_stack_import_file linked = {.path = "linked/f"};
    const char *const refusal = "/p2/outside is outside the project directory";
    const char *const uses_variable[3] = {SERVICE("working_dir: '/${OUTSIDE:-}'")};
    struct tt_stack_import_request request = {.includes_secrets = true};
    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        request.allows_outside_files = false;
        check_request(request, (const char *[3]){texts[i]}, refusal, "elsewhere");
        request.allows_outside_files = true;
        check_request(request, (const char *[3]){texts[i]}, "elsewhere", "error");
    }
    request = (struct tt_stack_import_request){.files = &linked, .file_count = 1};
    check_request(request, uses_variable, refusal, "elsewhere");
    request.env_file = "/p2/outside";
    check_request(request, uses_variable, "elsewhere", "error");
}

static void colliding_names_are_rejected(void **state)
{
    (void)state;
    check(SERVICE("secrets: [db_pw, db-pw]") "secrets: {db_pw: {content: a}, db-pw: {content: b}}",
          "error: secrets.db-pw: the Secret app-db-pw would", "/run/secrets/db-pw");
    check(SERVICE("configs: [c_1, c-1]") "configs: {c_1: {content: one}, c-1: {content: two}}",
          "error: configs.c-1: the ConfigMap app-c-1 would", "two");
    check(SERVICE("volumes: ['d_1:/one', 'd-1:/two']") "volumes: {d_1: {}, d-1: {}}",
          "error: volumes.d-1: the PersistentVolumeClaim", "/two");
    check(SERVICE("volumes: ['d:/one', 'd:/two']") "volumes: {d: {}}", "/two", "error");
    check(SERVICE("secrets: [s, t]") "secrets: {s: {external: true}, t: {external: {name: s}}}",
          "/run/secrets/t", "error");
    check(SERVICE("secrets: [a_env], environment: {TOKEN: t}") "secrets: {a_env: {content: a}}",
          "error: secrets.a_env: the Secret app-a-env would", "/run/secrets");
    check(SERVICE("configs: [a-file-1], volumes: ['./site.conf:/s']") "configs: {a-file-1: "
                                                                      "{content: two}}",
          "error: configs.a-file-1: the ConfigMap", "two");
    check(SERVICE("environment: {'a token': a, 'a+token': b}"), "the key app-a-env/a-token would",
          "\"a+token\"");
    check("services: {a_b: {image: one}, a-b: {image: two}}", "error: services.a-b: the name",
          "two");
    check(TASK("containerDefinitions: [{name: a_b, image: one}, {name: a-b, image: two}]"),
          "the container f/a-b would", "two");
    check(TASK("volumes: [{name: v_1}, {name: v-1}], containerDefinitions: [{name: a, image: x, "
               "mountPoints: [{sourceVolume: v_1, containerPath: /one}, "
               "{sourceVolume: v-1, containerPath: /two}]}]"),
          "the volume f/v-1 would", "/two");
}

static void secrets_stay_out_of_the_stack(void **state)
{
    const char *const variables[] = {"AWS_SECRET_ACCESS_KEY=hunter2", NULL};
    const struct tt_stack_import_request request = {.variables = variables,
                                                    .env_file = "derived.env"};
    (void)state;
    check_request(request, (const char *[3]){SERVICE("environment: [X, Y, Z]")}, "plain",
                  "hunter2");
    check(SERVICE("environment: {TOKEN: hunter2, COPY: hunter2}"), "COPY", "hunter2");
    check(SERVICE("labels: {db: 'postgres://u:hunter2@h/db'}"), "looks sensitive", "hunter2");
    check(SERVICE("volumes: ['./export.sh:/a', './db.json:/b', './netrc:/c', './old.conf:/d']"),
          "secretName", "hunter2");
    check(SERVICE("volumes: ['./prose.conf:/a']"), "ConfigMap", "secretName");
}

static void tags_are_rejected_wherever_they_are(void **state)
{
    (void)state;
    check("services:\n  a:\n    ports:  !reset []\n", "f:3: tags such as", "Stack");
    check("services:\n  a:\n    ports:\n      !override [80]\n", "f:4: tags such as", "Stack");
    check(SERVICE("ports: &p !<!reset> []"), "f:1: tags such as", "Stack");
    check("services:\n  a: # a: !reset\n    image: !!str x\n    command: echo\n      !reset\n"
          "    entrypoint: |\n      !reset\n    working_dir: '/a: !reset'\n",
          "/a: !reset", "error");
}

static void an_ecs_service_gets_its_revision(void **state)
{
    const struct tt_stack_import_request request = {0};
    const char *ninth = "{serviceName: s, taskDefinition: 'f:9'}";
    const char *latest = "{serviceName: f, taskDefinition: f}";
    const char *unstated = TASK("containerDefinitions: [{name: a, image: x}]");
    (void)state;
    check_request(request, (const char *[3]){REVISION(3), ninth}, "revision 9, not 3", "\"s\"");
    check_request(
        request,
        (const char *[3]){REVISION(10), REVISION(9), "{serviceName: f, taskDefinition: 'f:9'}"},
        "v9", "v10");
    check_request(request, (const char *[3]){REVISION(3), REVISION(9), latest}, "v9", "v3");
    check_request(request, (const char *[3]){unstated, ninth}, "states no revision", "error");
}

static void ecs_containers_do_not_share_secret_keys(void **state)
{
    const char *task = TASK("containerDefinitions: ["
                            "{name: a, image: x, secrets: [{name: PW, valueFrom: one}]}, "
                            "{name: b, image: x, secrets: [{name: PW, valueFrom: two}]}]");
    (void)state;
    check(task, "f-f-a-aws with the key PW from one", "error");
    check(task, "{\"name\":\"f-f-b-aws\",\"key\":\"PW\"}", "error");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(applications_convert),
        cmocka_unit_test(a_full_arena_never_yields_a_partial_stack),
        cmocka_unit_test(binary_files_are_sensitive),
        cmocka_unit_test(files_outside_the_project_need_a_flag),
        cmocka_unit_test(colliding_names_are_rejected),
        cmocka_unit_test(secrets_stay_out_of_the_stack),
        cmocka_unit_test(tags_are_rejected_wherever_they_are),
        cmocka_unit_test(an_ecs_service_gets_its_revision),
        cmocka_unit_test(ecs_containers_do_not_share_secret_keys),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
