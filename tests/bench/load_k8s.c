/* Builds requests to tutti. For the Kubernetes API, these are Pods and ConfigMaps whose stored JSON
 * has the configured size. For the Step Functions API, it is one presigned request. */
#include <stdio.h>

#include "tests/bench/load.h"

enum {
    /* Bytes that the server adds to an object: uid and creationTimestamp, including the field
     * names. */
    SERVER_ADDS = 91,
    LIST_LIMIT = 100,
    SHARD_PODS = 50, /* pods with the same value of the label "shard" */
};

static void resource_path(const struct load *load, struct load_op *op, const char *resource)
{
    tt_buf_str(&op->path, TT_STR("/api/v1/namespaces/"));
    tt_buf_c(&op->path, load->options.namespace);
    tt_buf_char(&op->path, '/');
    tt_buf_c(&op->path, resource);
}

static void collection_path(const struct load *load, struct load_op *op, const char *query)
{
    resource_path(load, op, "configmaps");
    tt_buf_c(&op->path, query);
}

static void object_path(const struct load *load, struct load_op *op, uint64_t number)
{
    collection_path(load, op, "/");
    tt_buf_c(&op->path, load->options.prefix);
    tt_buf_char(&op->path, '-');
    load_number(&op->path, number);
}

/* Builds a ConfigMap. `infix` goes between the prefix and the number in its name and distinguishes
 * created objects from prepared ones. */
static void object_body(struct load *load, struct load_op *op, const char *infix, uint64_t number)
{
    struct tt_buf *body = &op->body;
    tt_buf_str(body, TT_STR("{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\","
                            "\"metadata\":{\"name\":\""));
    tt_buf_c(body, load->options.prefix);
    tt_buf_c(body, infix);
    load_number(body, number);
    tt_buf_str(body, TT_STR("\",\"namespace\":\""));
    tt_buf_c(body, load->options.namespace);
    tt_buf_str(body, TT_STR("\"},\"data\":{\"v\":\""));
    load_mark(body, op->start_ns);
    op->end = TT_STR("\"}}");
    size_t fixed = body->len + op->end.len + SERVER_ADDS;
    op->pad_size = load->options.size > fixed ? load->options.size - fixed : 0;
}

static uint64_t random_object(struct load *load)
{
    return tt_rng_below(&load->rng, load->options.objects);
}

void load_k8s_create(struct load *load, struct load_op *op)
{
    collection_path(load, op, "");
    object_body(load, op, load->phase == LOAD_WARMUP ? "-c0-" : "-c1-", op->sequence);
}

/* Builds a Pod typical of a small service. Its resource requests are so small that a node reaches
 * its pod limit first. */
void load_k8s_pod(struct load *load, struct load_op *op)
{
    struct tt_buf *body = &op->body;
    resource_path(load, op, "pods");
    tt_buf_str(body, TT_STR("{\"apiVersion\":\"v1\",\"kind\":\"Pod\",\"metadata\":{\"name\":\""));
    tt_buf_c(body, load->options.prefix);
    tt_buf_char(body, '-');
    load_number(body, op->sequence);
    tt_buf_str(body, TT_STR("\",\"labels\":{\"app\":\"web\",\"tier\":\"front\",\"shard\":\""));
    tt_buf_u64(body, op->sequence / SHARD_PODS);
    tt_buf_str(body, TT_STR("\"},\"annotations\":{\"due\":\""));
    load_mark(body, op->start_ns);
    op->end = TT_STR("\"}},\"spec\":{\"containers\":[{\"name\":\"web\","
                     "\"image\":\"registry.example/web:1.4.2\",\"args\":[\"--port\",\"8080\"],"
                     "\"env\":[{\"name\":\"LOG\",\"value\":\"info\"}],"
                     "\"ports\":[{\"containerPort\":8080}],\"resources\":{"
                     "\"requests\":{\"cpu\":\"10m\",\"memory\":\"16Mi\"},"
                     "\"limits\":{\"memory\":\"64Mi\"}}}]}}");
}

void load_k8s_prepare(struct load *load, struct load_op *op)
{
    collection_path(load, op, "");
    object_body(load, op, "-", op->sequence);
}

void load_k8s_update(struct load *load, struct load_op *op)
{
    uint64_t number = random_object(load);
    object_path(load, op, number);
    object_body(load, op, "-", number);
}

void load_k8s_get(struct load *load, struct load_op *op)
{
    object_path(load, op, random_object(load));
}

void load_k8s_list(struct load *load, struct load_op *op)
{
    char query[32];
    (void)snprintf(query, sizeof query, "?limit=%d", LIST_LIMIT);
    collection_path(load, op, query);
}

void load_k8s_watch(struct load *load, struct load_op *op)
{
    collection_path(load, op, "?watch=true&resourceVersion=0");
}

void load_states_call(struct load *load, struct load_op *op)
{
    tt_buf_char(&op->path, '/');
    tt_buf_c(&op->body, load->options.body);
}

void load_vault_get(struct load *load, struct load_op *op)
{
    tt_buf_c(&op->path, "/v1/secret/data/bench/");
    load_number(&op->path, random_object(load));
}

bool load_k8s_is_ok(const struct load_op *op)
{
    return op->status >= 200 && op->status < 300;
}
