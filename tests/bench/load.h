/* Load generator that runs a closed or open loop over HTTP/2 and TLS against tutti's API or etcd's
 * gRPC API. It uses one epoll loop and few system calls, so that its own cost does not distort the
 * measurement.
 *
 *   load.c                   options and report
 *   load_engine.c            phases and operations
 *   load_conn.c              TLS and HTTP/2
 *   load_k8s.c, load_etcd.c  requests
 *   load_hist.c              latencies
 *
 * Ownership: struct load owns everything.
 * Thread: single-threaded.
 * Errors: setup errors terminate the process. Failed operations are counted, and a lost connection
 * is reopened. */
#ifndef TESTS_BENCH_LOAD_H
#define TESTS_BENCH_LOAD_H

#include <nghttp2/nghttp2.h>
#include <openssl/ssl.h>

#include "base/buf.h"
#include "base/mem.h"
#include "base/rng.h"

enum {
    LOAD_ENDPOINTS_MAX = 16,
    LOAD_CONNECTIONS_MAX = 512,
    LOAD_HEADERS_MAX = 12,
    LOAD_READ_MAX = 128 << 10,
    LOAD_MARK_SIZE = 20, /* "@t=0123456789abcdef@": start time of a watched write */
    LOAD_MARK_AT = 3,    /* offset of the first digit */
    LOAD_MARK_DIGITS = 16,
    LOAD_NUMBER_DIGITS = 8,  /* object number in names, keys and paths */
    LOAD_SECONDS_MAX = 1024, /* per-second results reported for one window */
    LOAD_HIST_SUB_BITS = 6,
    LOAD_HIST_SIZE = 64 << LOAD_HIST_SUB_BITS
};

/* Log-linear histogram of nanoseconds. It has 64 buckets per power of two, so the error is at most
 * 1.6%. */
struct load_hist {
    uint64_t count[LOAD_HIST_SIZE];
    uint64_t total;
    uint64_t max_ns;
};
void load_hist_add(struct load_hist *hist, uint64_t ns);
uint64_t load_hist_quantile(const struct load_hist *hist, double quantile);

uint64_t load_now(void);
void load_mark(struct tt_buf *out, uint64_t ns); /* appends LOAD_MARK_SIZE characters */
/* Finds the next timestamp mark in `bytes`, stores its time in `ret_ns` and advances `bytes` past
 * it. Returns false if no complete mark remains. */
bool load_mark_next(struct tt_str *bytes, uint64_t *ret_ns);

struct load;
struct load_conn;

enum load_kind { LOAD_OP, LOAD_WATCH };
/* One request in flight, or one watch stream. */
struct load_op {
    struct load_op *next_free;
    struct load_conn *conn;
    enum load_kind kind;
    uint64_t start_ns;  /* send time (closed loop) or due time (open loop) */
    uint64_t sequence;  /* operation number */
    struct tt_buf body; /* fixed prefix; padding and `end` follow */
    size_t pad_size;    /* random characters, generated while sending */
    struct tt_str end;  /* body suffix; a literal */
    size_t body_sent;   /* bytes sent of body, padding and `end` */
    struct tt_buf path;
    int status;           /* HTTP */
    int grpc_status;      /* -1 if not received */
    size_t response_size; /* bytes received in DATA frames */
    int32_t stream_id;
    char tail[LOAD_MARK_SIZE]; /* watch only: end of the previous chunk */
    size_t tail_size;
    struct load_op *prev; /* link in the connection's list */
    struct load_op *next;
};

/* Defines the requests that one mode sends to a server. */
struct load_mode {
    const char *name;
    const char *method;
    const char *content_type; /* NULL: application/json */
    bool is_grpc;
    bool is_signed;     /* sends the signature headers from the options */
    bool has_token;     /* sends the authorization option, and no client certificate */
    bool needs_objects; /* the prepare phase writes `objects` keys first */
    bool is_watch;
    /* Fills in the path and body of an operation. */
    void (*build)(struct load *load, struct load_op *op);
    void (*build_prepare)(struct load *load, struct load_op *op);
    void (*build_watch)(struct load *load, struct load_op *op);
    bool (*is_ok)(const struct load_op *op);
};
extern const struct load_mode load_modes[];
extern const size_t load_mode_count;
/* Request builders and response checks for the modes (load_k8s.c, load_etcd.c). */
void load_k8s_create(struct load *load, struct load_op *op);
void load_k8s_prepare(struct load *load, struct load_op *op);
void load_k8s_update(struct load *load, struct load_op *op);
void load_k8s_get(struct load *load, struct load_op *op);
void load_k8s_list(struct load *load, struct load_op *op);
void load_k8s_pod(struct load *load, struct load_op *op);
void load_k8s_watch(struct load *load, struct load_op *op);
bool load_k8s_is_ok(const struct load_op *op);
void load_states_call(struct load *load, struct load_op *op);
void load_vault_get(struct load *load, struct load_op *op);
void load_events_publish(struct load *load, struct load_op *op);
void load_events_batch(struct load *load, struct load_op *op); /* of 100 events */
void load_etcd_put(struct load *load, struct load_op *op);
void load_etcd_prepare(struct load *load, struct load_op *op);
void load_etcd_update(struct load *load, struct load_op *op);
void load_etcd_range(struct load *load, struct load_op *op);
void load_etcd_watch(struct load *load, struct load_op *op);
bool load_etcd_is_ok(const struct load_op *op);
/* Writes `size` random base64 characters to `out`, so that the padding compresses like encoded
 * random data. */
void load_pad(struct load *load, char *out, size_t size);
size_t load_body_size(const struct load_op *op);
/* Writes the next `size` bytes of the request body to `out`. At least `size` bytes must remain. */
void load_body_take(struct load *load, struct load_op *op, char *out, size_t size);
void load_number(struct tt_buf *out, uint64_t number); /* zero-padded to LOAD_NUMBER_DIGITS */

struct load_options {
    const struct load_mode *mode;
    const char *endpoint[LOAD_ENDPOINTS_MAX]; /* "127.0.0.1:6443" */
    size_t endpoint_count;
    const char *ca_path;
    const char *cert_path;
    const char *key_path;
    const char *namespace;
    /* States mode: headers of one request, signed for the host "states" and sent repeatedly. */
    const char *target, *date, *authorization;
    const char *body;   /* body of the signed request */
    const char *prefix; /* name prefix; random per run by default */
    uint32_t outstanding;
    uint32_t connections;
    uint32_t size;     /* bytes in a value or in the stored JSON */
    uint32_t objects;  /* objects to prepare for update, get, list, range and watch */
    uint32_t prepared; /* objects that exist from an earlier run */
    uint32_t count;    /* closed loop: operation limit; 0 means only the time limit applies */
    uint32_t watchers;
    uint32_t watch_streams; /* per connection */
    double rate;            /* operations per second; 0: closed loop */
    double warmup_s;
    double seconds;
    bool windows; /* standard input delimits the measurement windows */
};

struct load_conn {
    struct load *load;
    size_t index;
    const char *endpoint;
    int fd; /* -1 if disconnected */
    SSL *ssl;
    nghttp2_session *session;
    char *out; /* OUT_MAX bytes */
    size_t out_size;
    size_t out_sent;
    bool is_dirty;
    bool wants_write;
    uint64_t retry_ns;  /* reconnect time, if disconnected */
    struct load_op ops; /* list head of the in-flight operations */
};

enum load_phase { LOAD_PREPARE, LOAD_WARMUP, LOAD_MEASURE, LOAD_DRAIN };
struct load {
    struct load_options options;
    SSL_CTX *tls;
    nghttp2_session_callbacks *callbacks;
    int epoll;
    uint8_t *in; /* read buffer of LOAD_READ_MAX bytes */
    struct load_conn *conns;
    size_t conn_count; /* writer connections, then watcher connections */
    struct load_op *free_ops;
    struct tt_buf scratch; /* temporary key or number for a request */
    struct tt_rng rng;
    enum load_phase phase;
    uint64_t measure_ns; /* start of the current measurement window */
    uint64_t sequence;   /* operations started in this phase */
    uint64_t prepared;   /* objects written */
    uint32_t in_flight;  /* excludes watches */
    uint32_t watches_open;
    uint32_t next_conn;
    uint32_t next_watch_conn;
    uint64_t due_ns; /* open loop: due time of the next operation */
    uint64_t done;   /* successful operations in this window */
    uint64_t errors;
    uint64_t events;       /* watch events measured */
    uint64_t watches_lost; /* watches that ended and were reopened */
    uint64_t skipped;      /* open loop: operations that could not start */
    uint64_t response_bytes;
    uint64_t last_ok_ns;
    uint64_t gap_ns_max; /* longest measured interval without a success */
    char first_error[160];
    struct load_hist hist;
    double measured_s;
    double cpu_s;
    double cpu_begin_s;                       /* CPU time at measure_ns */
    struct load_hist second;                  /* samples of `hist` from the current second */
    uint64_t second_ns;                       /* start of the current second */
    uint64_t second_p99_ns[LOAD_SECONDS_MAX]; /* p99 of each completed second */
    size_t second_count;                      /* entries in second_p99_ns */
    bool window_end_pending;                  /* end the window after the current second */
    bool input_ended;                         /* EOF on standard input, which ends the run */
};

/* Prints the measurements as one line of JSON (load.c). */
void load_report(const struct load *load);

/* load_conn.c */
int load_conn_open(struct load_conn *conn, struct tt_err *err) TT_MUST_USE;
void load_conn_drop(struct load_conn *conn, const char *why); /* fails in-flight operations */
void load_conn_submit(struct load_conn *conn, struct load_op *op);
void load_conn_flush(struct load_conn *conn);
void load_conn_read(struct load_conn *conn);
int load_tls_new(struct load *load, struct tt_err *err) TT_MUST_USE;
nghttp2_session_callbacks *load_callbacks(void);

/* load_engine.c */
int load_run(struct load *load, struct tt_err *err) TT_MUST_USE;
void load_op_done(struct load_op *op, bool was_aborted);
void load_watch_data(struct load_op *op, struct tt_str bytes);

#endif
