/* Writes the desired state of a randomized scenario (stack_desired.h) as a Stack in JSON.
 *
 * Ownership: plain values.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RECONCILER_INFRASTRUCTURE_STACK_STACK_DESIRED_JSON_H
#define TESTS_UNIT_RECONCILER_INFRASTRUCTURE_STACK_STACK_DESIRED_JSON_H

#include "tests/unit/reconciler/infrastructure/stack/stack_desired.h"

static inline void write_lifecycle(struct tt_buf *to, const struct lifecycle *lifecycle)
{
    tt_buf_printf(to, "%s%s%s%s",
                  lifecycle->creates_first ? "\"replacementPolicy\":\"CreateFirst\"," : "",
                  lifecycle->is_protected ? "\"protect\":true," : "",
                  lifecycle->is_retained ? "\"deletionPolicy\":\"Retain\"," : "",
                  lifecycle->may_adopt ? "\"adopt\":true," : "");
}

static inline void write_map(struct tt_buf *to, const char *name, const char *text)
{
    tt_buf_printf(to,
                  "\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"immutable\":true,"
                  "\"metadata\":{\"name\":\"%s\",\"annotations\":{\"t\":\"%s\"}},"
                  "\"data\":{\"t\":\"%s\"}}}",
                  name, text, text);
}

#define POD "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]"

static inline void write_inner(struct tt_buf *to, const struct desired_stack *desired, int i,
                               const char *text)
{
    const struct desired_resource *resource = &desired->resources[i];
    bool is_first = true;
    tt_buf_printf(to,
                  "\"object\":{\"apiVersion\":\"" STACK "\",\"kind\":\"Stack\",\"metadata\":{"
                  "\"name\":\"m%d\",\"annotations\":{\"t\":\"%s\"}},\"spec\":{\"parameters\":{"
                  "\"t\":\"%s\"},\"failurePolicy\":\"%s\",\"progressDeadlineSeconds\":20,"
                  "\"resources\":[",
                  i, text, text, desired->rolls_back ? "Rollback" : "Keep");
    for (int j = 0; j < INNERS; j++) {
        char name[NAME_SIZE];
        (void)snprintf(name, sizeof name, "n%d%d", i, j);
        if (resource->inner[j].is_listed) {
            tt_buf_printf(to, "%s{\"name\":\"%s\",", is_first ? "" : ",", name);
            write_lifecycle(to, &resource->inner[j]);
            write_map(to, name, "${parameters.t}");
            is_first = false;
        }
    }
    tt_buf_c(to, "]}}}");
}

static inline void write_resource(struct tt_buf *to, const struct desired_stack *desired, int i)
{
    const struct desired_resource *resource = &desired->resources[i];
    char name[NAME_SIZE], text[64];
    (void)snprintf(name, sizeof name, "m%d", i);
    (void)snprintf(text, sizeof text, "%u", resource->text);
    if (resource->source >= 0) {
        (void)snprintf(text, sizeof text, "${%c%d.metadata.annotations.t}",
                       desired->resources[resource->source].alias, resource->source);
    }
    tt_buf_printf(to, "{\"name\":\"%c%d\",", resource->alias, i);
    if (resource->dependency >= 0) {
        tt_buf_printf(to, "\"dependsOn\":[\"%c%d\"],",
                      desired->resources[resource->dependency].alias, resource->dependency);
    }
    write_lifecycle(to, &resource->lifecycle);
    if (resource->kind == KIND_MAP) {
        write_map(to, name, text);
    } else if (resource->kind == KIND_STACK) {
        write_inner(to, desired, i, text);
    } else if (resource->kind == KIND_WEB) {
        tt_buf_printf(
            to,
            "\"object\":{\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\",\"metadata\":{"
            "\"name\":\"%s\",\"annotations\":{\"t\":\"%s\"}},\"spec\":{\"selector\":{"
            "\"matchLabels\":{\"t\":\"%s\"}},\"template\":{\"metadata\":{\"labels\":{"
            "\"t\":\"%s\"}}," POD "}}}}}",
            name, text, text, text);
    } else {
        tt_buf_printf(to,
                      "\"object\":{\"apiVersion\":\"batch/v1\",\"kind\":\"Job\",\"metadata\":{"
                      "\"name\":\"%s\",\"annotations\":{\"t\":\"%s\"}},\"spec\":{\"template\":{"
                      "\"metadata\":{\"annotations\":{\"t\":\"%s\"}}," POD
                      ",\"restartPolicy\":\"Never\"}}}}}",
                      name, text, text);
    }
}

static inline void write_desired(struct tt_buf *to, const struct desired_stack *desired)
{
    bool is_first = true;
    tt_buf_printf(to,
                  "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"failurePolicy\":\"%s\","
                  "\"progressDeadlineSeconds\":30,\"driftLimit\":2,\"resources\":[",
                  desired->rolls_back ? "Rollback" : "Keep");
    for (int i = 0; i < RESOURCES; i++) {
        if (desired->resources[i].lifecycle.is_listed) {
            tt_buf_c(to, is_first ? "" : ",");
            write_resource(to, desired, i);
            is_first = false;
        }
    }
    tt_buf_c(to, "]}}");
    assert_true(tt_buf_ok(to));
}

#endif
