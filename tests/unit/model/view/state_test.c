/* Tests the state of objects of several kinds. */
#include "model/view/state.h"

#include "tests/unit/model/fixture.h"

#define READY(status, reason)                                                                      \
    "{'status':{'conditions':[{'type':'Ready','status':'" status "','reason':'" reason             \
    "','message':'text'}]}}"

/* Returns the name of the state of `json`, in which ' stands for ". */
static const char *state_of(const char *group, const char *kind, const char *json, char *message)
{
    char text[1024];
    size_t size = strlen(json);
    assert_true(size < sizeof text);
    for (size_t i = 0; i < size; i++) {
        text[i] = json[i] == '\'' ? '"' : json[i];
    }
    yyjson_doc *doc = yyjson_read(text, size, YYJSON_READ_NUMBER_AS_RAW);
    assert_non_null(doc);
    enum tt_view_state state =
        tt_view_state_of(tt_str_c(group), tt_str_c(kind), yyjson_doc_get_root(doc), message);
    yyjson_doc_free(doc);
    return tt_view_state_name(state);
}

static void each_kind_maps_to_the_five_states(void **state)
{
    (void)state;
    static const struct {
        const char *group, *kind, *json, *state, *message;
    } cases[] = {
        {"", "ConfigMap", "{}", "ready", ""},
        {"", "ConfigMap", "{'metadata':{'deletionTimestamp':'x'}}", "progressing", "being deleted"},
        {"", "Pod", "{'status':{'phase':'Pending'}}", "progressing", "starting"},
        {"", "Pod", "{'status':{'phase':'Succeeded'}}", "ready", ""},
        {"", "Pod", "{'status':{'phase':'Failed'}}", "failed", "has failed"},
        {"", "Pod",
         "{'status':{'containerStatuses':[{'state':{'waiting':{'reason':'CrashLoopBackOff'}}}]}}",
         "warning", "CrashLoopBackOff"},
        {"", "Node", READY("Unknown", "NodeStatusUnknown"), "failed", "text"},
        {"apps", "Deployment", "{'spec':{'replicas':0}}", "waiting", "scaled to zero"},
        {"batch", "Job", "{}", "progressing", "has not completed"},
        {"batch", "Job",
         "{'status':{'conditions':[{'type':'Failed','status':'True','reason':'Limit'}]}}", "failed",
         "has failed: Limit"},
        {"infra.tutti.dev", "Stack", "{}", "progressing", "not reconciled yet"},
        {"infra.tutti.dev", "Stack", READY("False", "RolledBack"), "failed", "text"},
        {"infra.tutti.dev", "Stack", READY("False", "AwaitingApproval"), "waiting", "text"},
        {"workflow.tutti.dev", "Approval", "{}", "waiting", "waits for a decision"},
        {"example.com", "Pod", READY("False", "Installing"), "progressing", "text"},
        {"example.com", "Widget", READY("False", "SecretMissing"), "warning", "text"},
        {"example.com", "Widget", READY("True", "Failed"), "ready", ""},
    };
    char message[TT_MISSING_SIZE];
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_string_equal(state_of(cases[i].group, cases[i].kind, cases[i].json, message),
                            cases[i].state);
        assert_string_equal(message, cases[i].message);
    }
}

static void a_long_message_ends_between_characters(void **state)
{
    (void)state;
    char json[1024], message[TT_MISSING_SIZE];
    for (size_t shift = 0; shift < 3; shift++) {
        char *end = stpcpy(json, "{'status':{'conditions':[{'type':'Ready','message':'");
        end = stpcpy(end, &"xx"[shift]);
        for (size_t i = 0; i < 100; i++) {
            end = stpcpy(end, "€");
        }
        (void)stpcpy(end, "'}]}}");
        for (size_t i = 0; i < 2; i++) {
            (void)state_of("", i == 0 ? "Node" : "Other", json, message);
            assert_true(strlen(message) > 240 && tt_utf8_valid(tt_str_c(message)));
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_kind_maps_to_the_five_states),
        cmocka_unit_test(a_long_message_ends_between_characters),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
