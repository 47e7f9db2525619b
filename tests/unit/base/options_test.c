/* Tests command line parsing: every accepted form, and invalid input. */
#include "base/options.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>
#include <stdlib.h>
#include <unistd.h>

struct line {
    const char *name;
    uint64_t count;
    bool flag;
    struct tt_option_values files;
    const char *words[8];
    size_t word_count;
};

static int parse(struct line *line, int argc, const char **argv)
{
    const struct tt_option options[] = {
        {"name", 'n', TT_OPTION_STRING, &line->name, "NAME", "a name"},
        {"count", 'c', TT_OPTION_U64, &line->count, "N", "a number"},
        {"flag", 'x', TT_OPTION_FLAG, &line->flag, NULL, "a flag"},
        {"file", 'f', TT_OPTION_LIST, &line->files, "FILE", "files"},
    };
    char *copy[8];
    memcpy(copy, argv, (size_t)argc * sizeof copy[0]);
    const struct tt_option_set set = {options, 4};
    return tt_options_parse(&set, argc, copy, line->words, &line->word_count, NULL);
}

static void every_option_form_is_parsed(void **state)
{
    (void)state;
    struct line line = {.name = NULL};
    const char *argv[] = {"--name=a", "word", "-c=5", "-x", "-f", "-", "-fb", "--"};
    assert_int_equal(parse(&line, 8, argv), TT_OK);
    assert_string_equal(line.name, "a");
    assert_int_equal(line.count, 5);
    assert_true(line.flag);
    assert_int_equal(line.files.count, 2);
    assert_string_equal(line.files.items[0], "-");
    assert_string_equal(line.files.items[1], "b");
    assert_int_equal(line.word_count, 1);
    assert_string_equal(line.words[0], "word");
    const char *attached[] = {"-c7", "-n=", "-nb=c"};
    assert_int_equal(parse(&line, 1, attached), TT_OK);
    assert_int_equal(line.count, 7);
    assert_int_equal(parse(&line, 1, attached + 1), TT_OK);
    assert_string_equal(line.name, "");
    assert_int_equal(parse(&line, 1, attached + 2), TT_OK);
    assert_string_equal(line.name, "b=c");
}

static void a_flag_can_be_switched_off(void **state)
{
    (void)state;
    struct line line = {.flag = true};
    const char *off[] = {"--flag=false"};
    assert_int_equal(parse(&line, 1, off), TT_OK);
    assert_false(line.flag);
    const char *odd[] = {"--flag=maybe"};
    assert_int_equal(parse(&line, 1, odd), TT_EBADREQUEST);
}

static void invalid_options_are_rejected(void **state)
{
    (void)state;
    const char *lines[][1] = {{"--nam"}, {"-z"}, {"-xy"}, {"--name"}, {"-cfive"}, {"--count=-1"}};
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        struct line line = {.name = NULL};
        assert_int_equal(parse(&line, 1, lines[i]), TT_EBADREQUEST);
    }
}

static void a_list_is_bounded(void **state)
{
    (void)state;
    struct line line = {.files = {.count = TT_OPTION_VALUES_MAX}};
    const char *argv[] = {"-fone"};
    assert_int_equal(parse(&line, 1, argv), TT_EBADREQUEST);
}

struct daemon_line {
    const char *name;
    uint64_t count;
    bool flag;
    struct tt_option_file config;
};

static int parse_daemon(struct daemon_line *line, const char *text, int argc, const char **argv)
{
    const struct tt_option options[] = {
        {"name", 'n', TT_OPTION_STRING, &line->name, "NAME", "a name"},
        {"count", 'c', TT_OPTION_U64, &line->count, "N", "a number"},
        {"flag", 'x', TT_OPTION_FLAG, &line->flag, NULL, "a flag"},
        TT_OPTION_ALIAS_OF("title", "name"),
        {"config", 0, TT_OPTION_STRING, &line->config.path, "FILE", "more"},
    };
    char path[] = "/tmp/tutti-config-XXXXXX";
    int fd = mkstemp(path);
    assert_true(fd >= 0);
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    assert_int_equal(close(fd), 0);
    char *copy[8] = {(char[]){"--config"}, path};
    if (argc > 0) {
        memcpy(copy + 2, argv, (size_t)argc * sizeof copy[0]);
    }
    const struct tt_option_set set = {options, 5};
    int r = tt_options_parse_daemon(&set, 1, argc + 2, copy, &line->config, NULL);
    assert_int_equal(unlink(path), 0);
    return r;
}

static void a_file_gives_options_and_the_command_line_wins(void **state)
{
    (void)state;
    struct daemon_line line = {.name = NULL};
    const char *argv[] = {"--count=7"};
    const char text[] = "# of this machine\n\n name =  a b = c \ncount=5\n\t#x\nflag = true";
    assert_int_equal(parse_daemon(&line, text, 1, argv), TT_OK);
    assert_string_equal(line.name, "a b = c");
    assert_int_equal(line.count, 7);
    assert_true(line.flag);
    tt_buf_fini(&line.config.text);
    line = (struct daemon_line){.name = NULL};
    assert_int_equal(parse_daemon(&line, "", 1, argv), TT_OK);
    assert_int_equal(line.count, 7);
    tt_buf_fini(&line.config.text);
    assert_int_equal(parse_daemon(&line, "name =", 0, argv), TT_OK);
    assert_string_equal(line.name, "");
    tt_buf_fini(&line.config.text);
}

static void invalid_config_file_is_rejected(void **state)
{
    (void)state;
    static const char *const texts[] = {
        "name",      "nam = a",  "--name = a",    "name = a\nname = b",
        "count = x", "flag = 1", "config = /etc", "name a",
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        struct daemon_line line = {.name = NULL};
        assert_int_equal(parse_daemon(&line, texts[i], 0, NULL), TT_EBADREQUEST);
        tt_buf_fini(&line.config.text);
    }
    struct daemon_line line = {.name = NULL};
    const char *word[] = {"word"};
    assert_int_equal(parse_daemon(&line, "name = a", 1, word), TT_EBADREQUEST);
    tt_buf_fini(&line.config.text);
}

static void an_alias_sets_its_option_and_is_absent_from_help(void **state)
{
    (void)state;
    struct daemon_line line = {.name = NULL};
    assert_int_equal(parse_daemon(&line, "title = a", 0, NULL), TT_OK);
    assert_string_equal(line.name, "a");
    tt_buf_fini(&line.config.text);
    const char *argv[] = {"--title=b"};
    assert_int_equal(parse_daemon(&line, "name = a", 1, argv), TT_OK);
    assert_string_equal(line.name, "b");
    tt_buf_fini(&line.config.text);
    assert_int_equal(parse_daemon(&line, "name = a\ntitle = b", 0, NULL), TT_EBADREQUEST);
    tt_buf_fini(&line.config.text);

    const struct tt_option alias = TT_OPTION_ALIAS_OF("title", "name");
    TT_AUTO_BUF struct tt_buf help;
    tt_buf_init(&help, 256);
    tt_options_help(&(const struct tt_option_set){&alias, 1}, &help);
    assert_int_equal(help.len, 0);
}

static void seconds_option_accepts_a_duration(void **state)
{
    (void)state;
    uint64_t ttl_s = 0;
    const struct tt_option option = {"ttl", 0, TT_OPTION_U64, &ttl_s, "SECONDS", "a duration"};
    const struct tt_option_set set = {&option, 1};
    char hours[] = "--ttl=1.5h", fraction[] = "--ttl=500ms";
    char *argv[] = {hours, fraction};
    const char *words[1];
    size_t count;
    assert_int_equal(tt_options_parse(&set, 1, argv, words, &count, NULL), TT_OK);
    assert_int_equal(tt_options_parse(&set, 1, argv + 1, words, &count, NULL), TT_EBADREQUEST);
    assert_int_equal(ttl_s, 5400);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_option_form_is_parsed),
        cmocka_unit_test(a_flag_can_be_switched_off),
        cmocka_unit_test(invalid_options_are_rejected),
        cmocka_unit_test(a_list_is_bounded),
        cmocka_unit_test(an_alias_sets_its_option_and_is_absent_from_help),
        cmocka_unit_test(a_file_gives_options_and_the_command_line_wins),
        cmocka_unit_test(invalid_config_file_is_rejected),
        cmocka_unit_test(seconds_option_accepts_a_duration),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
