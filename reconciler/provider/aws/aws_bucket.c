/* Creates S3 buckets and reconciles their settings.
 *
 *   tags ──no such bucket──▶ report, or create and read the tags again
 *     └─▶ encryption → public access → versioning → done
 *
 * Each setting is read, and written if it differs. A bucket is left untouched unless the object
 * owns it, according to the controller or the bucket's tag, or adopts it. S3 is eventually
 * consistent, so a new bucket may not be visible immediately. */
#include "base/json.h"
#include "lib/json/json.h"
#include "reconciler/provider/aws/aws.h"

#define XMLNS " xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">"
enum { XML_SIZE_MAX = 64 << 10, TAGS_MAX = 49 /* S3 allows 50, including AWS_TAG */ };

struct setting {
    const char *name;         /* for messages */
    const char *query;        /* URL query parameter */
    const char *read, *write; /* IAM actions */
    const char *absent;       /* errors that mean "not configured" */
    /* Reports whether the setting is as desired. `observed` is NULL if it is not configured. */
    bool (*matches)(struct aws_work *work, const struct xml_node *observed);
    /* Appends the desired configuration. */
    void (*put)(struct aws_work *work, const struct xml_node *observed, struct tt_buf *xml);
};
struct bucket {
    size_t at;          /* index of the current setting */
    unsigned differing; /* one bit per setting that differed */
    bool is_created;    /* created by this call */
    bool exists;        /* known to exist, even if not visible yet */
    bool is_refresh;    /* differences are only reported */
};

static struct bucket *bucket_of(struct aws_work *work)
{
    return *aws_state(work);
}

static yyjson_val *desired(struct aws_work *work, const char *field)
{
    return yyjson_obj_get(yyjson_obj_get(aws_input(work), "spec"), field);
}

/* ---- tags ---- */

static struct tt_str tag_of(const struct xml_node *observed, struct tt_str name)
{
    const struct xml_node *tag = xml_first(observed, "TagSet");
    while (tag != NULL && !tt_str_eq(xml_text(tag, "Key"), name)) {
        tag = tag->next;
    }
    return tag != NULL ? xml_text(tag, "Value") : TT_STR_NONE;
}

/* Reports whether the tag belongs to AWS and must be preserved. */
static bool is_reserved(struct tt_str name)
{
    return tt_str_starts(name, TT_STR("aws:"));
}

static bool tags_match(struct aws_work *work, const struct xml_node *observed)
{
    yyjson_val *tags = desired(work, "tags"), *key, *value;
    size_t i, count, others = 0;
    bool matches =
        tt_str_eq(tag_of(observed, TT_STR(AWS_TAG)), tt_json_get_str(aws_input(work), "uid"));
    yyjson_obj_foreach(tags, i, count, key, value)
    {
        struct tt_str actual = tag_of(observed, tt_json_str_of(key));
        matches = matches && actual.ptr != NULL && tt_str_eq(actual, tt_json_str_of(value));
    }
    for (const struct xml_node *tag = xml_first(observed, "TagSet"); tag != NULL; tag = tag->next) {
        others += !is_reserved(xml_text(tag, "Key"));
    }
    return matches && others == 1 + yyjson_obj_size(tags);
}

static void put_tag(struct tt_buf *xml, struct tt_str name, struct tt_str value)
{
    tt_buf_c(xml, "<Tag><Key>");
    xml_escape(xml, name);
    tt_buf_c(xml, "</Key><Value>");
    xml_escape(xml, value);
    tt_buf_c(xml, "</Value></Tag>");
}

static void put_tags(struct aws_work *work, const struct xml_node *observed, struct tt_buf *xml)
{
    yyjson_val *key, *value;
    size_t i, count;
    tt_buf_c(xml, "<Tagging" XMLNS "<TagSet>");
    put_tag(xml, TT_STR(AWS_TAG), tt_json_get_str(aws_input(work), "uid"));
    yyjson_obj_foreach(desired(work, "tags"), i, count, key, value)
    {
        put_tag(xml, tt_json_str_of(key), tt_json_str_of(value));
    }
    for (const struct xml_node *tag = xml_first(observed, "TagSet"); tag != NULL; tag = tag->next) {
        if (is_reserved(xml_text(tag, "Key"))) {
            put_tag(xml, xml_text(tag, "Key"), xml_text(tag, "Value"));
        }
    }
    tt_buf_c(xml, "</TagSet></Tagging>");
}

/* ---- other settings ---- */

static bool encryption_matches(struct aws_work *work, const struct xml_node *observed)
{
    struct tt_str key = tt_json_str_of(desired(work, "kmsKeyId"));
    const struct xml_node *rule = xml_get(observed, "Rule.ApplyServerSideEncryptionByDefault");
    return tt_str_eq_c(xml_text(rule, "SSEAlgorithm"), key.len > 0 ? "aws:kms" : "AES256") &&
           tt_str_eq(xml_text(rule, "KMSMasterKeyID"), key);
}

static void put_encryption(struct aws_work *work, const struct xml_node *observed,
                           struct tt_buf *xml)
{
    struct tt_str key = tt_json_str_of(desired(work, "kmsKeyId"));
    (void)observed;
    tt_buf_c(xml, "<ServerSideEncryptionConfiguration" XMLNS
                  "<Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>");
    tt_buf_c(xml, key.len > 0 ? "aws:kms</SSEAlgorithm><KMSMasterKeyID>" : "AES256</SSEAlgorithm>");
    xml_escape(xml, key);
    tt_buf_c(xml, key.len > 0 ? "</KMSMasterKeyID>" : "");
    tt_buf_c(xml, "</ApplyServerSideEncryptionByDefault><BucketKeyEnabled>true</BucketKeyEnabled>"
                  "</Rule></ServerSideEncryptionConfiguration>");
}

static const char *const blocks[] = {"BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy",
                                     "RestrictPublicBuckets"};
enum { BLOCKS = sizeof blocks / sizeof blocks[0] };

static bool access_matches(struct aws_work *work, const struct xml_node *observed)
{
    bool may_be_public = yyjson_is_true(desired(work, "allowPublic"));
    size_t blocked = 0;
    for (size_t i = 0; i < BLOCKS; i++) {
        blocked += tt_str_eq_c(xml_text(observed, blocks[i]), "true");
    }
    return blocked == (may_be_public ? 0 : BLOCKS);
}

static void put_access(struct aws_work *work, const struct xml_node *observed, struct tt_buf *xml)
{
    const char *value = yyjson_is_true(desired(work, "allowPublic")) ? "false" : "true";
    (void)observed;
    tt_buf_c(xml, "<PublicAccessBlockConfiguration" XMLNS);
    for (size_t i = 0; i < BLOCKS; i++) {
        tt_buf_printf(xml, "<%s>%s</%s>", blocks[i], value, blocks[i]);
    }
    tt_buf_c(xml, "</PublicAccessBlockConfiguration>");
}

static bool versioning_matches(struct aws_work *work, const struct xml_node *observed)
{
    yyjson_val *value = desired(work, "versioning");
    return !yyjson_is_bool(value) ||
           yyjson_is_true(value) == tt_str_eq_c(xml_text(observed, "Status"), "Enabled");
}

static void put_versioning(struct aws_work *work, const struct xml_node *observed,
                           struct tt_buf *xml)
{
    (void)observed;
    tt_buf_printf(xml, "<VersioningConfiguration" XMLNS "<Status>%s</Status>",
                  yyjson_is_true(desired(work, "versioning")) ? "Enabled" : "Suspended");
    tt_buf_c(xml, "</VersioningConfiguration>");
}

static const struct setting settings[] = {
    {"tags", "tagging", "GetBucketTagging", "PutBucketTagging", "NoSuchTagSet NoSuchBucket",
     tags_match, put_tags},
    {"encryption", "encryption", "GetEncryptionConfiguration", "PutEncryptionConfiguration",
     "ServerSideEncryptionConfigurationNotFoundError NoSuchBucket", encryption_matches,
     put_encryption},
    {"public access", "publicAccessBlock", "GetBucketPublicAccessBlock",
     "PutBucketPublicAccessBlock", "NoSuchPublicAccessBlockConfiguration NoSuchBucket",
     access_matches, put_access},
    {"versioning", "versioning", "GetBucketVersioning", "PutBucketVersioning", "NoSuchBucket",
     versioning_matches, put_versioning},
};
enum { ASPECTS = sizeof settings / sizeof settings[0] };

/* ---- apply ---- */

static void send_s3(struct aws_work *work, struct aws_rest *rest, const char *query,
                    const char *expected, aws_then then)
{
    struct tt_str name = tt_json_str_of(desired(work, "bucket"));
    const char *path =
        tt_arena_printf(aws_call(work)->arena, "/%.*s%s%s%s", TT_STR_ARG(name),
                        query[0] != '\0' ? "?" : "", query, query[0] != '\0' ? "=" : "");
    rest->service = "s3";
    rest->path = tt_str_c(path != NULL ? path : "/");
    aws_send_rest(work, rest, expected, then);
}

static void report(struct aws_work *work, const char *state)
{
    const struct bucket *bucket = bucket_of(work);
    TT_AUTO_BUF struct tt_buf text;
    struct tt_json_writer w;
    tt_buf_init(&text, 1 << 10);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "state", state);
    tt_json_str(&w, "endpoint", aws_endpoint_host(work));
    tt_json_bool(&w, "created", bucket->is_created);
    tt_json_array(&w, bucket->is_refresh ? "differs" : "mended");
    for (size_t i = 0; i < ASPECTS && !bucket->is_created; i++) {
        if ((bucket->differing & 1U << i) != 0) {
            tt_json_c(&w, NULL, settings[i].name);
        }
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
    aws_done(work, tt_buf_view(&text));
}

static void read_setting(struct aws_work *work);

static void wait_until_visible(struct aws_work *work)
{
    aws_wait(work, read_setting, "the bucket is not visible in S3 yet");
}

static void on_created(struct aws_work *work, const struct aws_response *response)
{
    bucket_of(work)->is_created = response->error.len == 0;
    bucket_of(work)->exists = true;
    bucket_of(work)->at = 0;
    read_setting(work);
}

static void create_bucket(struct aws_work *work)
{
    struct tt_str region = tt_json_str_of(desired(work, "region"));
    const char *where = tt_arena_printf(aws_call(work)->arena,
                                        "<CreateBucketConfiguration" XMLNS
                                        "<LocationConstraint>%.*s</LocationConstraint>"
                                        "</CreateBucketConfiguration>",
                                        TT_STR_ARG(region));
    bool is_default_region = tt_str_eq_c(region, "us-east-1"); /* takes no location constraint */
    struct aws_rest rest = {.method = "PUT",
                            .action = "CreateBucket",
                            .body = tt_str_c(is_default_region ? "" : where)};
    send_s3(work, &rest, "", "BucketAlreadyOwnedByYou", on_created);
}

static void next_setting(struct aws_work *work)
{
    if (++bucket_of(work)->at < ASPECTS) {
        read_setting(work);
    } else {
        report(work, "kept");
    }
}

static void on_written(struct aws_work *work, const struct aws_response *response)
{
    if (response->error.len > 0) {
        wait_until_visible(work);
    } else {
        next_setting(work);
    }
}

static void write_setting(struct aws_work *work, const struct xml_node *observed)
{
    struct bucket *bucket = bucket_of(work);
    const struct setting *setting = &settings[bucket->at];
    TT_AUTO_BUF struct tt_buf xml = {0};
    struct aws_rest rest = {.method = "PUT", .action = setting->write};
    bucket->differing |= 1U << bucket->at;
    if (bucket->is_refresh) {
        next_setting(work);
        return;
    }
    tt_buf_init(&xml, XML_SIZE_MAX);
    setting->put(work, observed, &xml);
    if (!tt_buf_ok(&xml)) {
        aws_fail(work, TT_ETOOLARGE, "the bucket's %s configuration exceeds the size limit",
                 setting->name);
        return;
    }
    rest.body = tt_buf_view(&xml);
    send_s3(work, &rest, setting->query, "NoSuchBucket", on_written);
}

/* Reports whether the tag names another object. Two objects may both claim a missing bucket; the
 * tag decides. */
static bool has_other_owner(struct aws_work *work, const struct xml_node *tags)
{
    struct tt_str tag = tag_of(tags, TT_STR(AWS_TAG));
    return tag.len > 0 && !tt_str_eq(tag, tt_json_get_str(aws_input(work), "uid"));
}

static bool may_manage(struct aws_work *work, const struct xml_node *tags)
{
    bool is_owned = yyjson_is_true(yyjson_obj_get(aws_input(work), "owned"));
    bool may_adopt = yyjson_is_true(desired(work, "adopt"));
    if (has_other_owner(work, tags)) {
        return may_adopt && !is_owned; /* two objects would otherwise adopt it in turns */
    }
    return may_adopt || is_owned || tag_of(tags, TT_STR(AWS_TAG)).len > 0;
}

/* Fails the effect and returns false if the Secret names another endpoint than before, unless the
 * bucket's tag shows that it is another address of the same service (ADR 0764). */
static bool require_endpoint(struct aws_work *work, const struct xml_node *tags)
{
    struct tt_str previous = tt_json_get_str(aws_input(work), "endpoint");
    struct tt_str current = aws_endpoint_host(work);
    if (previous.len == 0 || tt_str_eq(previous, current) ||
        tt_str_eq(tag_of(tags, TT_STR(AWS_TAG)), tt_json_get_str(aws_input(work), "uid"))) {
        return true;
    }
    aws_fail(work, TT_EINVALID,
             "the Secret's endpoint is %.*s, but the bucket is at %.*s: correct the Secret, or "
             "remove status.endpoint and status.owned to abandon the bucket",
             TT_STR_ARG(current), TT_STR_ARG(previous));
    return false;
}

static void on_setting(struct aws_work *work, const struct aws_response *response)
{
    const struct setting *setting = &settings[bucket_of(work)->at];
    const struct xml_node *observed = response->error.len == 0 ? response->root : NULL;
    if (bucket_of(work)->at == 0 && !require_endpoint(work, observed)) {
        return;
    }
    if (tt_str_eq_c(response->error, "NoSuchBucket")) {
        if (bucket_of(work)->exists) {
            wait_until_visible(work);
        } else if (bucket_of(work)->is_refresh) {
            report(work, "gone");
        } else if (yyjson_is_true(yyjson_obj_get(aws_input(work), "owned"))) {
            create_bucket(work);
        } else {
            report(work, "absent");
        }
    } else if (bucket_of(work)->at == 0 && !may_manage(work, observed)) {
        report(work, "foreign");
    } else if (setting->matches(work, observed)) {
        next_setting(work);
    } else {
        write_setting(work, observed);
    }
}

static void read_setting(struct aws_work *work)
{
    const struct setting *setting = &settings[bucket_of(work)->at];
    struct aws_rest rest = {.method = "GET", .action = setting->read};
    send_s3(work, &rest, setting->query, setting->absent, on_setting);
}

static void begin(struct aws_work *work, bool is_refresh)
{
    if (yyjson_obj_size(desired(work, "tags")) > TAGS_MAX) { /* comparing them is quadratic */
        aws_fail(work, TT_EINVALID, "spec.tags has more than %d tags, which exceeds S3's limit",
                 TAGS_MAX);
        return;
    }
    struct bucket *bucket = tt_arena_alloc(aws_call(work)->arena, sizeof *bucket);
    if (bucket == NULL) {
        aws_fail(work, TT_ETOOLARGE, "the bucket's state exceeds the size limit");
        return;
    }
    *bucket = (struct bucket){.is_refresh = is_refresh};
    *aws_state(work) = bucket;
    read_setting(work);
}

void aws_bucket_apply(struct aws_work *work)
{
    begin(work, false);
}

void aws_bucket_refresh(struct aws_work *work)
{
    begin(work, true);
}

/* ---- delete ---- */

static void on_deleted(struct aws_work *work, const struct aws_response *response)
{
    if (tt_str_eq_c(response->error, "BucketNotEmpty")) {
        aws_fail(work, TT_EINVALID,
                 "the bucket is not empty: empty it, or set deletionPolicy to Retain");
    } else {
        aws_done(work, TT_STR("{}"));
    }
}

static void on_tags_for_delete(struct aws_work *work, const struct aws_response *response)
{
    struct aws_rest rest = {.method = "DELETE", .action = "DeleteBucket"};
    const struct xml_node *tags = response->error.len == 0 ? response->root : NULL;
    /* A proxy that responds with 200 to every request would also confirm the deletion. */
    if (response->error.len == 0 && (tags == NULL || !tt_str_eq_c(tags->name, "Tagging"))) {
        aws_fail(work, TT_EPROTO,
                 "the response to GetBucketTagging is not from S3: check the endpoint and proxy");
        return;
    }
    if (!require_endpoint(work, tags)) {
        return;
    }
    if (has_other_owner(work, tags)) {
        aws_done(work, TT_STR("{}"));
    } else {
        send_s3(work, &rest, "", "NoSuchBucket BucketNotEmpty", on_deleted);
    }
}

void aws_bucket_delete(struct aws_work *work)
{
    struct aws_rest rest = {.method = "GET", .action = settings[0].read};
    send_s3(work, &rest, settings[0].query, settings[0].absent, on_tags_for_delete);
}
