/* Tests the cleanup after an image pull, and its limits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define cri_op_end  fake_end
#define cri_op_send fake_send
#include "agent/runtime/cri_prune.c" // NOLINT(bugprone-suspicious-include)
#include "base/mem.h"

enum { IMAGE_NAMES = 256, CROWDED_NAMES = 2, NODE_NAMES = 4096, NODE_IMAGES = 2048 };

/* Returns the limits on a node with `count` images, each with `tags` tags and one digest. */
static struct cri_pull_limits limits_of(size_t count, size_t tags)
{
    Tutti__Cri__Image image = {.n_repo_tags = tags, .n_repo_digests = 1};
    TT_AUTO_FREE Tutti__Cri__Image **images = tt_xcalloc(NODE_IMAGES, sizeof *images);
    for (size_t i = 0; i < count; i++) {
        images[i] = &image;
    }
    return cri_pull_limits_of(
        &(Tutti__Cri__ListImagesResponse){.n_images = count, .images = images});
}

static void many_names_on_the_node_lower_the_limit_per_image(void **state)
{
    (void)state;
    assert_int_equal(limits_of(0, 0).names_max, IMAGE_NAMES);
    assert_int_equal(limits_of(NODE_NAMES / 4, 3).names_max, IMAGE_NAMES);
    assert_int_equal(limits_of(NODE_NAMES / 4 + 1, 3).names_max, CROWDED_NAMES);
    assert_int_equal(limits_of(1, NODE_NAMES).names_max, CROWDED_NAMES);
    assert_int_equal(cri_pull_limits_of(NULL).names_max, CROWDED_NAMES);
}

static void only_many_images_cause_the_removal_of_an_image(void **state)
{
    (void)state;
    assert_false(limits_of(NODE_IMAGES - 1, NODE_NAMES).collects);
    assert_true(limits_of(NODE_IMAGES, 0).collects);
    assert_false(cri_pull_limits_of(NULL).collects);
}

static const char *sent; /* the method of the pending request; "" once the cleanup has ended */

void fake_send(struct cri_op *op, const char *path, const ProtobufCMessage *request,
               const ProtobufCMessageDescriptor *reply_type, uint64_t timeout_ms)
{
    (void)op, (void)request, (void)reply_type, (void)timeout_ms;
    sent = path;
}

void fake_end(struct cri_op *op, const struct tt_err *err)
{
    (void)op, (void)err;
    sent = "";
}

/* Checks the requests of a failed pull's cleanup if each of them fails with `code` and `text`. */
static void assert_requests(int code, const char *text, const char *const *methods)
{
    struct cri_pruner pruner = {0};
    struct cri_driver driver = {.pruner = &pruner};
    TT_AUTO_FREE struct cri_op *op = TT_NEW(struct cri_op);
    struct cri_pull *pull = pull_new(tt_xstrdup("/1-1"), 1);
    struct tt_err err;
    tt_err_init(&err);
    (void)TT_FAIL(&err, code, "%s", text);
    tt_list_init(&pruner.queue);
    tt_list_push_back(&pruner.queue, &pull->link);
    add_candidate(pull, "example.com/app:1");
    op->driver = &driver;
    op->cri.grpc.status = TT_GRPC_INTERNAL;
    (void)snprintf(op->cri.grpc.text, sizeof op->cri.grpc.text, "%s", text);
    for (continue_cleanup(op); *methods != NULL; methods++) {
        assert_string_equal(sent, *methods);
        op->next(op, &err);
    }
    assert_string_equal(sent, "");
    pull_free(pull);
}

static void record_with_an_invalid_media_type_is_deleted(void **state)
{
    (void)state;
    assert_requests(TT_EPROTO, "grpc: error while marshaling: string field contains invalid UTF-8",
                    (const char *[]){CONTAINERD_IMAGES "Get", CONTAINERD_IMAGES "Delete",
                                     CONTAINERD_IMAGES "List", CONTAINERD_LEASES "Delete", NULL});
}

static void other_permanent_errors_delete_only_the_lease(void **state)
{
    (void)state;
    assert_requests(TT_EPROTO, "other",
                    (const char *[]){CONTAINERD_IMAGES "Get", CONTAINERD_IMAGES "List",
                                     CONTAINERD_LEASES "Delete", NULL});
    assert_requests(TT_ETIMEOUT, "other", (const char *[]){CONTAINERD_IMAGES "Get", NULL});
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(record_with_an_invalid_media_type_is_deleted),
        cmocka_unit_test(other_permanent_errors_delete_only_the_lease),
        cmocka_unit_test(many_names_on_the_node_lower_the_limit_per_image),
        cmocka_unit_test(only_many_images_cause_the_removal_of_an_image)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
