/* Tests which Approvals a full inbox keeps. */
#include "model/view/workflow/inbox.h"

#include "tests/unit/model/fixture.h"

/* Adds `count` Approvals whose deadlines count down to `last`. */
static void add(struct tt_inbox *inbox, const char *ns, int count, int last, bool is_mine)
{
    for (int i = count - 1; i >= 0; i--) {
        const char *text = tt_arena_printf(
            inbox->arena, "{\"metadata\":{\"namespace\":\"%s\"},\"spec\":{\"deadline\":\"%04d\"}}",
            ns, last + i);
        yyjson_doc *doc;
        assert_int_equal(tt_json_read(inbox->arena, tt_str_c(text), &doc, NULL), TT_OK);
        assert_int_equal(tt_inbox_add(inbox, yyjson_doc_get_root(doc), is_mine, NULL), TT_OK);
    }
}

static size_t count_in(const struct tt_inbox *inbox, const char *ns)
{
    size_t count = 0;
    for (size_t i = 0; i < inbox->count; i++) {
        count += tt_str_eq_c(inbox->items[i].fields[2], ns);
    }
    return count;
}

static void a_namespace_cannot_displace_the_others(void **state)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 16 << 20);
    TT_AUTO_FREE struct tt_inbox *inbox = TT_NEW(struct tt_inbox);
    (void)state;
    inbox->arena = arena;
    add(inbox, "a", 10, 5000, true);
    add(inbox, "b", 500, 0, true);
    add(inbox, "c", 300, 6000, true);
    add(inbox, "d", 10, 0, false);
    assert_int_equal(count_in(inbox, "a"), 10);
    assert_int_equal(count_in(inbox, "b"), 95);
    assert_int_equal(count_in(inbox, "c"), 95);
    assert_int_equal(inbox->pending_count, 820);
    assert_true(tt_str_eq_c(inbox->items[0].fields[1], "0000"));
    assert_true(tt_str_eq_c(inbox->items[TT_INBOX_ITEMS_MAX - 1].fields[1], "6094"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_namespace_cannot_displace_the_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
