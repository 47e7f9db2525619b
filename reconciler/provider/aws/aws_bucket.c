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
enum { XML_SIZE_MAX = 64 << 10 };

struct aspect {
    const char *name;         /* for messages */
    const char *query;        /* URL query parameter */
    const char *read, *write; /* IAM actions */
    const char *absent;       /* errors that mean "not configured" */
    /* Reports whether the setting is as desired. `observed` is NULL if it is not configured. */
    bool (*is_wanted)(struct aws_work *work, const struct xml_node *there);
    /* Appends the desired configuration. */
    void (*put)(struct aws_work *work, const struct xml_node *there, struct tt_buf *xml);
};
struct bucket {
    size_t at;       /* index of the current setting */
    unsigned mended; /* one bit per setting that differed */
    bool is_made;    /* created by this call */
    bool is_there;   /* known to exist, even if not visible yet */
    bool is_look;    /* differences are only reported */
};

static struct bucket *bucket_of(struct aws_work *work)
{
    return *aws_state(work);
}

static yyjson_val *wish_of(struct aws_work *work, const char *field)
{
    return yyjson_obj_get(yyjson_obj_get(aws_input(work), "spec"), field);
}

/* ---- tags ---- */

static struct tt_str tag_of(const struct xml_node *there, struct tt_str name)
{
    const struct xml_node *tag = xml_first(there, "TagSet");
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

static bool are_tags_wanted(struct aws_work *work, const struct xml_node *there)
{
    yyjson_val *tags = wish_of(work, "tags"), *key, *value;
    size_t i, count, others = 0;
    bool is_wanted =
        tt_str_eq(tag_of(there, TT_STR(AWS_TAG)), tt_json_get_str(aws_input(work), "uid"));
    yyjson_obj_foreach(tags, i, count, key, value)
    {
        struct tt_str is = tag_of(there, tt_json_str_of(key));
        is_wanted = is_wanted && is.ptr != NULL && tt_str_eq(is, tt_json_str_of(value));
    }
    for (const struct xml_node *tag = xml_first(there, "TagSet"); tag != NULL; tag = tag->next) {
        others += !is_reserved(xml_text(tag, "Key"));
    }
    return is_wanted && others == 1 + yyjson_obj_size(tags);
}

static void put_tag(struct tt_buf *xml, struct tt_str name, struct tt_str value)
{
    tt_buf_c(xml, "<Tag><Key>");
    xml_escape(xml, name);
    tt_buf_c(xml, "</Key><Value>");
    xml_escape(xml, value);
    tt_buf_c(xml, "</Value></Tag>");
}

static void put_tags(struct aws_work *work, const struct xml_node *there, struct tt_buf *xml)
{
    yyjson_val *key, *value;
    size_t i, count;
    tt_buf_c(xml, "<Tagging" XMLNS "<TagSet>");
    put_tag(xml, TT_STR(AWS_TAG), tt_json_get_str(aws_input(work), "uid"));
    yyjson_obj_foreach(wish_of(work, "tags"), i, count, key, value)
    {
        put_tag(xml, tt_json_str_of(key), tt_json_str_of(value));
    }
    for (const struct xml_node *tag = xml_first(there, "TagSet"); tag != NULL; tag = tag->next) {
        if (is_reserved(xml_text(tag, "Key"))) {
            put_tag(xml, xml_text(tag, "Key"), xml_text(tag, "Value"));
        }
    }
    tt_buf_c(xml, "</TagSet></Tagging>");
}

/* ---- other settings ---- */

static bool is_encryption_wanted(struct aws_work *work, const struct xml_node *there)
{
    struct tt_str key = tt_json_str_of(wish_of(work, "kmsKeyId"));
    const struct xml_node *rule = xml_get(there, "Rule.ApplyServerSideEncryptionByDefault");
    return tt_str_eq_c(xml_text(rule, "SSEAlgorithm"), key.len > 0 ? "aws:kms" : "AES256") &&
           tt_str_eq(xml_text(rule, "KMSMasterKeyID"), key);
}

static void put_encryption(struct aws_work *work, const struct xml_node *there, struct tt_buf *xml)
{
    struct tt_str key = tt_json_str_of(wish_of(work, "kmsKeyId"));
    (void)there;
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

static bool is_access_wanted(struct aws_work *work, const struct xml_node *there)
{
    bool may_be_public = yyjson_is_true(wish_of(work, "allowPublic"));
    size_t blocked = 0;
    for (size_t i = 0; i < BLOCKS; i++) {
        blocked += tt_str_eq_c(xml_text(there, blocks[i]), "true");
    }
    return blocked == (may_be_public ? 0 : BLOCKS);
}

static void put_access(struct aws_work *work, const struct xml_node *there, struct tt_buf *xml)
{
    const char *is = yyjson_is_true(wish_of(work, "allowPublic")) ? "false" : "true";
    (void)there;
    tt_buf_c(xml, "<PublicAccessBlockConfiguration" XMLNS);
    for (size_t i = 0; i < BLOCKS; i++) {
        tt_buf_printf(xml, "<%s>%s</%s>", blocks[i], is, blocks[i]);
    }
    tt_buf_c(xml, "</PublicAccessBlockConfiguration>");
}

static bool is_versioning_wanted(struct aws_work *work, const struct xml_node *there)
{
    yyjson_val *wish = wish_of(work, "versioning");
    return !yyjson_is_bool(wish) ||
           yyjson_is_true(wish) == tt_str_eq_c(xml_text(there, "Status"), "Enabled");
}

static void put_versioning(struct aws_work *work, const struct xml_node *there, struct tt_buf *xml)
{
    (void)there;
    tt_buf_printf(xml, "<VersioningConfiguration" XMLNS "<Status>%s</Status>",
                  yyjson_is_true(wish_of(work, "versioning")) ? "Enabled" : "Suspended");
    tt_buf_c(xml, "</VersioningConfiguration>");
}

static const struct aspect aspects[] = {
    {"tags", "tagging", "GetBucketTagging", "PutBucketTagging", "NoSuchTagSet NoSuchBucket",
     are_tags_wanted, put_tags},
    {"encryption", "encryption", "GetEncryptionConfiguration", "PutEncryptionConfiguration",
     "ServerSideEncryptionConfigurationNotFoundError NoSuchBucket", is_encryption_wanted,
     put_encryption},
    {"public access", "publicAccessBlock", "GetBucketPublicAccessBlock",
     "PutBucketPublicAccessBlock", "NoSuchPublicAccessBlockConfiguration NoSuchBucket",
     is_access_wanted, put_access},
    {"versioning", "versioning", "GetBucketVersioning", "PutBucketVersioning", "NoSuchBucket",
     is_versioning_wanted, put_versioning},
};
enum { ASPECTS = sizeof aspects / sizeof aspects[0] };

/* ---- apply ---- */

static void ask(struct aws_work *work, struct aws_rest *rest, const char *query,
                const char *expected, aws_then then)
{
    struct tt_str name = tt_json_str_of(wish_of(work, "bucket"));
    const char *path =
        tt_arena_printf(aws_call(work)->arena, "/%.*s%s%s%s", TT_STR_ARG(name),
                        query[0] != '\0' ? "?" : "", query, query[0] != '\0' ? "=" : "");
    rest->service = "s3";
    rest->path = tt_str_c(path != NULL ? path : "/");
    aws_send_rest(work, rest, expected, then);
}

static void tell(struct aws_work *work, const char *state)
{
    const struct bucket *bucket = bucket_of(work);
    TT_AUTO_BUF struct tt_buf text;
    struct tt_json_writer w;
    tt_buf_init(&text, 1 << 10);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "state", state);
    tt_json_bool(&w, "created", bucket->is_made);
    tt_json_array(&w, bucket->is_look ? "differs" : "mended");
    for (size_t i = 0; i < ASPECTS && !bucket->is_made; i++) {
        if ((bucket->mended & 1U << i) != 0) {
            tt_json_c(&w, NULL, aspects[i].name);
        }
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
    aws_done(work, tt_buf_view(&text));
}

static void look(struct aws_work *work);

static void wait_for_it(struct aws_work *work)
{
    aws_wait(work, look, "the bucket is not visible in S3 yet");
}

static void has_made(struct aws_work *work, const struct aws_answer *answer)
{
    bucket_of(work)->is_made = answer->error.len == 0;
    bucket_of(work)->is_there = true;
    bucket_of(work)->at = 0;
    look(work);
}

static void make(struct aws_work *work)
{
    struct tt_str region = tt_json_str_of(wish_of(work, "region"));
    const char *where = tt_arena_printf(aws_call(work)->arena,
                                        "<CreateBucketConfiguration" XMLNS
                                        "<LocationConstraint>%.*s</LocationConstraint>"
                                        "</CreateBucketConfiguration>",
                                        TT_STR_ARG(region));
    bool is_first = tt_str_eq_c(region, "us-east-1"); /* takes no location constraint */
    struct aws_rest rest = {
        .method = "PUT", .action = "CreateBucket", .body = tt_str_c(is_first ? "" : where)};
    ask(work, &rest, "", "BucketAlreadyOwnedByYou", has_made);
}

static void go_on(struct aws_work *work)
{
    if (++bucket_of(work)->at < ASPECTS) {
        look(work);
    } else {
        tell(work, "kept");
    }
}

static void has_mended(struct aws_work *work, const struct aws_answer *answer)
{
    if (answer->error.len > 0) {
        wait_for_it(work);
    } else {
        go_on(work);
    }
}

static void mend(struct aws_work *work, const struct xml_node *there)
{
    struct bucket *bucket = bucket_of(work);
    const struct aspect *aspect = &aspects[bucket->at];
    TT_AUTO_BUF struct tt_buf xml;
    struct aws_rest rest = {.method = "PUT", .action = aspect->write};
    bucket->mended |= 1U << bucket->at;
    if (bucket->is_look) {
        go_on(work);
        return;
    }
    tt_buf_init(&xml, XML_SIZE_MAX);
    aspect->put(work, there, &xml);
    if (!tt_buf_ok(&xml)) {
        aws_fail(work, TT_ETOOLARGE, "the bucket's %s configuration exceeds the size limit", aspect->name);
        return;
    }
    rest.body = tt_buf_view(&xml);
    ask(work, &rest, aspect->query, "NoSuchBucket", has_mended);
}

/* Reports whether the tag names another object. Two objects may both claim a missing bucket; the
 * tag decides. */
static bool is_of_another(struct aws_work *work, const struct xml_node *tags)
{
    struct tt_str tag = tag_of(tags, TT_STR(AWS_TAG));
    return tag.len > 0 && !tt_str_eq(tag, tt_json_get_str(aws_input(work), "uid"));
}

static bool is_ours(struct aws_work *work, const struct xml_node *tags)
{
    bool is_owned = yyjson_is_true(yyjson_obj_get(aws_input(work), "owned"));
    return yyjson_is_true(wish_of(work, "adopt")) ||
           (!is_of_another(work, tags) && (is_owned || tag_of(tags, TT_STR(AWS_TAG)).len > 0));
}

static void seen(struct aws_work *work, const struct aws_answer *answer)
{
    const struct aspect *aspect = &aspects[bucket_of(work)->at];
    const struct xml_node *there = answer->error.len == 0 ? answer->root : NULL;
    if (tt_str_eq_c(answer->error, "NoSuchBucket")) {
        if (bucket_of(work)->is_there) {
            wait_for_it(work);
        } else if (bucket_of(work)->is_look) {
            tell(work, "gone");
        } else if (yyjson_is_true(yyjson_obj_get(aws_input(work), "owned"))) {
            make(work);
        } else {
            tell(work, "absent");
        }
    } else if (bucket_of(work)->at == 0 && !is_ours(work, there)) {
        tell(work, "foreign");
    } else if (aspect->is_wanted(work, there)) {
        go_on(work);
    } else {
        mend(work, there);
    }
}

static void look(struct aws_work *work)
{
    const struct aspect *aspect = &aspects[bucket_of(work)->at];
    struct aws_rest rest = {.method = "GET", .action = aspect->read};
    ask(work, &rest, aspect->query, aspect->absent, seen);
}

static void begin(struct aws_work *work, bool is_look)
{
    struct bucket *bucket = tt_arena_alloc(aws_call(work)->arena, sizeof *bucket);
    if (bucket == NULL) {
        aws_fail(work, TT_ETOOLARGE, "the bucket's state exceeds the size limit");
        return;
    }
    *bucket = (struct bucket){.is_look = is_look};
    *aws_state(work) = bucket;
    look(work);
}

void aws_bucket_apply(struct aws_work *work)
{
    begin(work, false);
}

void aws_bucket_look(struct aws_work *work)
{
    begin(work, true);
}

/* ---- delete ---- */

static void has_deleted(struct aws_work *work, const struct aws_answer *answer)
{
    if (tt_str_eq_c(answer->error, "BucketNotEmpty")) {
        aws_fail(work, TT_EINVALID,
                 "the bucket is not empty: empty it, or set deletionPolicy to Retain");
    } else {
        aws_done(work, TT_STR("{}"));
    }
}

static void seen_for_delete(struct aws_work *work, const struct aws_answer *answer)
{
    struct aws_rest rest = {.method = "DELETE", .action = "DeleteBucket"};
    if (answer->error.len == 0 && is_of_another(work, answer->root)) {
        aws_done(work, TT_STR("{}"));
    } else {
        ask(work, &rest, "", "NoSuchBucket BucketNotEmpty", has_deleted);
    }
}

void aws_bucket_delete(struct aws_work *work)
{
    struct aws_rest rest = {.method = "GET", .action = aspects[0].read};
    ask(work, &rest, aspects[0].query, aspects[0].absent, seen_for_delete);
}
