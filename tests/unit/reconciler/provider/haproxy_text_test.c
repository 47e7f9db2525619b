/* Tests parsing responses and formatting commands of the HAProxy 2.6 runtime API. */
#include "reconciler/provider/haproxy_text.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define TITLES                                                                                     \
    "# pxname,svname,qcur,scur,status,weight,check_status,last_chk,check_desc,addr,srv_icur,"      \
    "uweight,\n"

static struct tt_str read_table(const char *text, struct tt_buf *json)
{
    tt_buf_init(json, 1 << 20);
    assert_int_equal(haproxy_read(tt_str_c(text), json, NULL), TT_OK);
    return tt_buf_view(json);
}

static void server_states_are_parsed_from_the_table(void **state)
{
    TT_AUTO_BUF struct tt_buf json;
    (void)state;
    struct tt_str got = read_table(
        TITLES "web,a,0,3,UP,100,L7OK,,Layer7 check passed,10.0.0.1:80,1,100,\n"
               "web,b,0,0,UP 2/3,100,L4CON,\"no, it \"\"is\"\" not\",refused,10.0.0.2:80,0,50,\n"
               "web,c,0,0,DOWN,1,L4CON,,Layer4 connection problem,[::1]:80,0,1,\n"
               "web,d,0,0,DOWN,1,INI,,Initializing,10.0.0.4:80,0,1,\n"
               "web,e,0,0,DOWN 1/2,1,L7OK,,Layer7 check passed,10.0.0.5:80,0,1,\n"
               "web,f,0,2,MAINT,1,,,,10.0.0.6:80,0,1,\n"
               "web,g,0,0,MAINT,1,,,,10.0.0.7:80,0,1,\n"
               "web,h,0,0,no check,1,,,,10.0.0.8:80,4,1,\n"
               "web,i,0,0,DOWN,1,* INI,,Initializing,10.0.0.9:80,0,1,\n\n",
        &json);
    const char *expected =
        "{\"servers\":["
        "{\"name\":\"a\",\"address\":\"10.0.0.1:80\",\"weight\":100,\"state\":\"Up\"},"
        "{\"name\":\"b\",\"address\":\"10.0.0.2:80\",\"weight\":50,\"state\":\"Up\"},"
        "{\"name\":\"c\",\"address\":\"[::1]:80\",\"weight\":1,\"state\":\"Down\","
        "\"check\":\"Layer4 connection problem\"},"
        "{\"name\":\"d\",\"address\":\"10.0.0.4:80\",\"weight\":1,\"state\":\"Starting\"},"
        "{\"name\":\"e\",\"address\":\"10.0.0.5:80\",\"weight\":1,\"state\":\"Starting\"},"
        "{\"name\":\"f\",\"address\":\"10.0.0.6:80\",\"weight\":1,\"state\":\"Out\",\"busy\":true},"
        "{\"name\":\"g\",\"address\":\"10.0.0.7:80\",\"weight\":1,\"state\":\"Out\","
        "\"busy\":false},"
        "{\"name\":\"h\",\"address\":\"10.0.0.8:80\",\"weight\":1,\"state\":\"Out\","
        "\"busy\":true},"
        "{\"name\":\"i\",\"address\":\"10.0.0.9:80\",\"weight\":1,\"state\":\"Starting\"}]}";
    assert_string_equal(got.ptr, expected);
}

static void a_reason_phrase_cannot_change_other_cells_or_rows(void **state)
{
    static const char *const phrases[] = {"\"\",x,y,", "\"\"", ",\"\"\"\",", "\n\nweb,c,0,0,UP"};
    (void)state;
    for (size_t i = 0; i < sizeof phrases / sizeof phrases[0]; i++) {
        TT_AUTO_BUF struct tt_buf json;
        TT_AUTO_FREE char *text =
            tt_xasprintf(TITLES "web,a,0,0,UP,1,L7OK,\"%s\",ok,10.0.0.1:80,0,1,\n"
                                "web,b,0,0,UP,1,L7OK,,ok,10.0.0.2:80,0,1,\n\n",
                         phrases[i]);
        assert_string_equal(
            read_table(text, &json).ptr,
            "{\"servers\":["
            "{\"name\":\"a\",\"address\":\"10.0.0.1:80\",\"weight\":1,\"state\":\"Up\"},"
            "{\"name\":\"b\",\"address\":\"10.0.0.2:80\",\"weight\":1,\"state\":\"Up\"}]}");
    }
}

static void a_section_may_be_empty(void **state)
{
    TT_AUTO_BUF struct tt_buf json;
    (void)state;
    assert_string_equal(read_table(TITLES "\n", &json).ptr, "{\"servers\":[]}");
}

static void start_time_is_parsed(void **state)
{
    TT_AUTO_BUF struct tt_buf json;
    (void)state;
    assert_string_equal(
        read_table(TITLES
                   "\nName: HAProxy\nUptime_sec: 1\nStart_time_sec: 17\nMaxconn: 9\nTasks: 1\n\n",
                   &json)
            .ptr,
        "{\"servers\":[],\"started\":17,\"maxconn\":9}");
}

static void unexpected_responses_are_rejected(void **state)
{
    static const struct {
        const char *text;
        int code;
    } cases[] = {{"No such proxy.\n", TT_ENOTFOUND},
                 {"", TT_EPROTO},
                 {TITLES, TT_EPROTO},
                 {TITLES "web,a,0,0,UP,1,L7OK,,ok,10.0.0.1:80,0,1,\n", TT_EPROTO},
                 {"-ERR unknown command 'show'\r\n", TT_EPROTO},
                 {"# pxname,svname\nweb,a\n", TT_EPROTO},
                 {"Permission denied\n", TT_EPROTO}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        TT_AUTO_BUF struct tt_buf json;
        tt_buf_init(&json, 1 << 20);
        assert_int_equal(haproxy_read(tt_str_c(cases[i].text), &json, NULL), cases[i].code);
    }
}

/* Returns the command line for `commands`, or "" if they are rejected. The result is valid until
 * the next call. */
static const char *line_of(const char *commands)
{
    static char line[4096];
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    TT_AUTO_BUF struct tt_buf buf;
    yyjson_doc *doc = NULL;
    tt_buf_init(&buf, sizeof line - 1);
    assert_int_equal(tt_json_read(arena, tt_str_c(commands), &doc, NULL), TT_OK);
    bool ok = haproxy_write_commands(&buf, TT_STR("web"), yyjson_doc_get_root(doc));
    if (!ok) {
        return "";
    }
    memcpy(line, buf.ptr, buf.len + 1);
    return line;
}

static void commands_are_joined_into_one_line(void **state)
{
    (void)state;
    assert_string_equal(
        line_of("[{\"do\":\"add\",\"name\":\"n.a\",\"ip\":\"::1\",\"port\":80,\"weight\":7,"
                "\"check\":{\"periodSeconds\":2,\"failureThreshold\":3,\"successThreshold\":4}}]"),
        "add server web/n.a [::1]:80 weight 7 check inter 2s fall 3 rise 4 fastinter 500ms "
        "downinter 500ms observe layer4 error-limit 1 on-error fastinter;enable health web/n.a ;"
        "set server web/n.a state ready;set server web/n.a health down\n");
    assert_string_equal(line_of("[{\"do\":\"set\",\"name\":\"a\",\"ip\":\"10.0.0.1\",\"port\":80,"
                                "\"weight\":7},{\"do\":\"leave\",\"name\":\"b\"}]"),
                        "set server web/a addr 10.0.0.1 port 80;set server web/a weight 7;"
                        "show cli level;set server web/b state maint;del server web/b \n");
    assert_string_equal(line_of("[{\"do\":\"cut\",\"name\":\"b\"}]"),
                        "shutdown sessions server web/b ;set server web/b state maint;"
                        "del server web/b \n");
}

static void command_injection_is_rejected(void **state)
{
    (void)state;
    assert_string_equal(line_of("[{\"do\":\"leave\",\"name\":\"a;shutdown frontend all\"}]"), "");
    assert_string_equal(line_of("[{\"do\":\"leave\",\"name\":\"\"}]"), "");
    assert_string_equal(line_of("[{\"do\":\"explode\",\"name\":\"a\"}]"), "");
    assert_string_equal(line_of("[{\"do\":\"add\",\"name\":\"a\",\"ip\":\"1.2.3.4\\nquit\"}]"), "");
    TT_AUTO_BUF struct tt_buf query;
    tt_buf_init(&query, 256);
    assert_false(haproxy_write_query(&query, TT_STR("web\0other")));
}

static void each_server_has_its_own_first_error(void **state)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    TT_AUTO_BUF struct tt_buf json;
    yyjson_doc *doc = NULL;
    const struct tt_str commands = TT_STR("[{\"name\":\"a\"},{\"name\":\"b\"},{\"name\":\"c\"}]");
    (void)state;
    tt_buf_init(&json, 4096);
    assert_int_equal(tt_json_read(arena, commands, &doc, NULL), TT_OK);
    haproxy_read_errors(TT_STR("New server registered.\n\n\nadmin\n\n"
                               "No such server.\nother\n\nadmin\n\n\nServer deleted.\n\n"),
                        yyjson_doc_get_root(doc), &json);
    assert_string_equal(json.ptr, "{\"errors\":{\"b\":\"No such server.\"}}");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(server_states_are_parsed_from_the_table),
        cmocka_unit_test(a_reason_phrase_cannot_change_other_cells_or_rows),
        cmocka_unit_test(a_section_may_be_empty),
        cmocka_unit_test(start_time_is_parsed),
        cmocka_unit_test(unexpected_responses_are_rejected),
        cmocka_unit_test(commands_are_joined_into_one_line),
        cmocka_unit_test(command_injection_is_rejected),
        cmocka_unit_test(each_server_has_its_own_first_error)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
