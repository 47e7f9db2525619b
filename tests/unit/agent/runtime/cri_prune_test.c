/* Tests the limits that apply to the cleanup after an image pull. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/runtime/cri_prune.h"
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(many_names_on_the_node_lower_the_limit_per_image),
        cmocka_unit_test(only_many_images_cause_the_removal_of_an_image)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
