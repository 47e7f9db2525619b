/* Tests the lists of changed fields: their paths, their limits, and that they hold no secret. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "model/audit/changes.h"

/* Appends `text` with its single quotes replaced by double quotes. */
static struct tt_str json(struct tt_buf *buf, const char *text)
{
    tt_buf_init(buf, 1 << 20);
    for (; *text != '\0'; text++) {
        tt_buf_char(buf, *text == '\'' ? '"' : *text);
    }
    return tt_buf_view(buf);
}

static void check(bool hides_values, const char *before, const char *after, const char *expected)
{
    TT_AUTO_BUF struct tt_buf a, b, wanted, out;
    const struct tt_changes_input input = {json(&a, before), json(&b, after), hides_values, false};
    (void)json(&wanted, expected);
    tt_buf_init(&out, TT_CHANGES_BUFFER_SIZE);
    tt_changes_write(&out, &input);
    assert_string_equal(out.len > 0 ? out.ptr : "", wanted.len > 0 ? wanted.ptr : "");
}

static void fields_are_named_by_path(void **state)
{
    (void)state;
    check(false, "{'a':1,'b':[1,2],'status':1}", "{'b':[1],'a':1,'c':true,'status':2}",
          "[{'path':'b[1]','op':'remove','before':2},{'path':'c','op':'add','after':true}]");
    check(false, "{'c':[{'name':'x'},{'name':'y','image':'1'}]}",
          "{'c':[{'name':'y','image':'2'}]}",
          "[{'path':'c[y].image','op':'replace','before':'1','after':'2'},"
          "{'path':'c[x].name','op':'remove','before':'x'}]");
    check(false, "{'c':[{'name':'x'},{'name':'y'}]}", "{'c':[{'name':'y'},{'name':'x'}]}",
          "[{'path':'c','op':'replace'}]");
    check(false, "{'metadata':{'generation':1}}", "{'metadata':{'labels':{'a.b':'}\\''}}}",
          "[{'path':'metadata.labels[a.b]','op':'add','after':'}\\''}]");
}

static void possible_secrets_are_not_shown(void **state)
{
    (void)state;
    check(true, "{'n':1}", "{'n':2}", "[{'path':'n','op':'replace'}]");
    check(false, "{}", "{'data':{'name':'s'},'dbPassword':7,'image':'x://s','args':['s']}",
          "[{'path':'data.name','op':'add'},{'path':'dbPassword','op':'add'},"
          "{'path':'image','op':'add'},{'path':'args[0]','op':'add'}]");
}

static void padding_does_not_hide_a_change(void **state)
{
    (void)state;
    TT_AUTO_BUF struct tt_buf padded;
    tt_buf_init(&padded, 1 << 20);
    tt_buf_c(&padded, "{'pad':{'first':0");
    for (unsigned i = 0; i < 10000; i++) {
        tt_buf_printf(&padded, ",'f%u':0", i);
    }
    tt_buf_c(&padded, "},'replicas':2}");
    check(
        false, "{'pad':{'first':0},'replicas':1}", padded.ptr,
        "[{'path':'pad','op':'replace'},{'path':'replicas','op':'replace','before':1,'after':2}]");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(fields_are_named_by_path),
        cmocka_unit_test(possible_secrets_are_not_shown),
        cmocka_unit_test(padding_does_not_hide_a_change),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
