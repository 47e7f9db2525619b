/* "show stat" returns CSV with a header line, followed by an empty line. "show info" returns one
 * line per value. Other commands return one line each, which may be empty. Tested against HAProxy
 * 2.6; see "Unix Socket commands" in its management guide. */
#include "reconciler/provider/haproxy_text.h"

#include <stdarg.h>

#include "base/elide.h"
#include "base/json.h"

#define TYPE_SERVER "4"         /* "show stat" filter: servers only, no totals */
enum { FAST_CHECK_FACTOR = 4 }; /* check frequency multiplier for a suspect server */
/* Separates the commands of two servers. Its output delimits their responses, which can have any
 * number of lines. */
#define DELIMITER_COMMAND "show cli level"

/* ---- the table ---- */

enum column { NAME, SESSIONS, QUEUED, STATUS, CHECK, CHECK_TEXT, ADDRESS, IDLE, WEIGHT, COLUMNS };
static const char *const titles[COLUMNS] = {
    [NAME] = "svname",   [SESSIONS] = "scur",      [QUEUED] = "qcur",
    [STATUS] = "status", [CHECK] = "check_status", [CHECK_TEXT] = "check_desc",
    [ADDRESS] = "addr",  [IDLE] = "srv_icur",      [WEIGHT] = "uweight"};
enum { CELLS_MAX = 256 };

struct table {
    enum column columns[CELLS_MAX]; /* column of each cell; COLUMNS: ignored */
    size_t count;
};

/* Removes the text up to the next `separator` outside quotes, and the separator. Returns false at
 * the end. HAProxy quotes text that a server chooses, such as the reason phrase of a health check,
 * and doubles the quotes in it (RFC 4180). The result keeps its quotes. */
static bool cut_csv(struct tt_str *text, char separator, struct tt_str *ret)
{
    size_t end = 0;
    if (text->len == 0) {
        return false;
    }
    for (bool is_quoted = false; end < text->len && (is_quoted || text->ptr[end] != separator);
         end++) {
        is_quoted ^= text->ptr[end] == '"';
    }
    *ret = tt_str_head(*text, end);
    *text = tt_str_skip(*text, end + 1);
    return true;
}

/* Parses the header line. Returns false if a required column is missing. */
static bool read_titles(struct tt_str line, struct table *table)
{
    struct tt_str cell;
    unsigned found = 0;
    for (table->count = 0; table->count < CELLS_MAX && cut_csv(&line, ',', &cell); table->count++) {
        enum column column = NAME;
        while (column < COLUMNS && !tt_str_eq_c(cell, titles[column])) {
            column++;
        }
        table->columns[table->count] = column;
        found |= column < COLUMNS ? 1u << column : 0;
    }
    return found == (1u << COLUMNS) - 1;
}

static bool is_zero(struct tt_str cell)
{
    return cell.len == 0 || tt_str_eq_c(cell, "0");
}

/* Maps HAProxy's status ("UP", "UP 1/3", "DOWN", "DOWN 1/2", "MAINT (resolution)", "DRAIN", "no
 * check") to a state. */
static const char *state_of(const struct tt_str cells[COLUMNS])
{
    if (tt_str_starts(cells[STATUS], TT_STR("UP"))) {
        return "Up";
    }
    if (tt_str_starts(cells[STATUS], TT_STR("DOWN"))) {
        /* An asterisk marks a check in progress, here the first one. */
        bool is_rising = cells[STATUS].len > 4 || tt_str_eq_c(cells[CHECK], "INI") ||
                         tt_str_eq_c(cells[CHECK], "* INI");
        return is_rising ? "Starting" : "Down";
    }
    return "Out";
}

static void write_server(struct tt_json_writer *w, const struct tt_str cells[COLUMNS])
{
    uint64_t weight = 0;
    const char *state = state_of(cells);
    bool is_out = strcmp(state, "Out") == 0;
    (void)tt_str_to_u64(cells[WEIGHT], &weight); /* 0 if absent */
    tt_json_object(w, NULL);
    tt_json_str(w, "name", cells[NAME]);
    tt_json_str(w, "address", cells[ADDRESS]);
    tt_json_u64(w, "weight", weight);
    tt_json_c(w, "state", state);
    if (strcmp(state, "Down") == 0) {
        tt_json_str(w, "check", cells[CHECK_TEXT]);
    }
    if (is_out) {
        tt_json_bool(w, "busy",
                     !is_zero(cells[SESSIONS]) || !is_zero(cells[QUEUED]) || !is_zero(cells[IDLE]));
    }
    tt_json_object_end(w);
}

/* Writes the number that follows `title` in the response to "show info", if there is one. */
static void write_info(struct tt_json_writer *w, const char *name, struct tt_str info,
                       struct tt_str title)
{
    struct tt_str line;
    uint64_t number = 0;
    while (info.len > 0 && tt_str_cut(&info, '\n', &line)) {
        if (tt_str_starts(line, title) && tt_str_to_u64(tt_str_skip(line, title.len), &number)) {
            tt_json_u64(w, name, number);
            return;
        }
    }
}

int haproxy_read(struct tt_str response, struct tt_buf *json, struct tt_err *err)
{
    struct tt_str line, cell;
    struct table table;
    struct tt_json_writer w;
    if (tt_str_starts(response, TT_STR("No such proxy"))) {
        return TT_FAIL(err, TT_ENOTFOUND, "HAProxy has no backend of that name");
    }
    if (!tt_str_starts(response, TT_STR("# ")) || tt_str_find(response, '\0') >= 0 ||
        !tt_str_cut(&response, '\n', &line) || !read_titles(tt_str_skip(line, 2), &table)) {
        return TT_FAIL(
            err, TT_EPROTO,
            "the endpoint is not the runtime API of HAProxy 2.5 or later with \"level admin\"");
    }
    tt_json_begin(&w, json);
    tt_json_object(&w, NULL);
    tt_json_array(&w, "servers");
    while (!tt_str_starts(response, TT_STR("\n"))) {
        if (!cut_csv(&response, '\n', &line)) { /* the missing servers would be added again */
            return TT_FAIL(err, TT_EPROTO, "the response of the load balancer is truncated");
        }
        struct tt_str cells[COLUMNS + 1] = {TT_STR_NONE};
        for (size_t i = 0; i < table.count && cut_csv(&line, ',', &cell); i++) {
            cells[table.columns[i]] = cell;
        }
        write_server(&w, cells);
    }
    tt_json_array_end(&w);
    write_info(&w, "started", response, TT_STR("Start_time_sec: "));
    write_info(&w, "maxconn", response, TT_STR("Maxconn: "));
    tt_json_object_end(&w);
    return TT_OK;
}

/* ---- commands ---- */

/* Reports whether the argument is safe: it has no space or separator that could inject a
 * command. */
static bool is_word(struct tt_str word)
{
    for (size_t i = 0; i < word.len; i++) {
        char c = word.ptr[i];
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
        if (!is_letter && tt_str_find(TT_STR(".:-_"), c) < 0) {
            return false;
        }
    }
    return word.len > 0;
}

bool haproxy_write_query(struct tt_buf *buf, struct tt_str backend)
{
    tt_buf_printf(buf, "show stat %.*s " TYPE_SERVER " -1;show info\n", TT_STR_ARG(backend));
    return is_word(backend) && tt_buf_ok(buf);
}

struct target {
    struct tt_buf *buf;
    struct tt_str backend;
    struct tt_str name;
};

/* Appends a command for the server; `fmt` formats the arguments after its name. */
static void put_command(const struct target *to, const char *command, const char *fmt, ...)
    TT_PRINTF(3, 4);
static void put_command(const struct target *to, const char *command, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    tt_buf_printf(to->buf, "%s%s %.*s/%.*s ", to->buf->len > 0 ? ";" : "", command,
                  TT_STR_ARG(to->backend), TT_STR_ARG(to->name));
    tt_buf_vprintf(to->buf, fmt, args);
    va_end(args);
}

/* Enables the server. HAProxy treats a ready server as up until a check fails, so its health is set
 * to down until checks succeed. */
static void enter(const struct target *to)
{
    put_command(to, "enable health", "%s", "");
    put_command(to, "set server", "state ready");
    put_command(to, "set server", "health down");
}

static void leave(const struct target *to)
{
    put_command(to, "set server", "state maint");
    put_command(to, "del server", "%s", "");
}

/* Adds the server. It is checked more often while a transition is pending, while it is down, and
 * after a connection error. */
static void add(const struct target *to, yyjson_val *command, struct tt_str ip)
{
    bool is_v6 = tt_str_find(ip, ':') >= 0;
    long long period_s = (long long)tt_json_get_i64(command, "check.periodSeconds", 1);
    long long fast_ms = period_s * 1000 / FAST_CHECK_FACTOR;
    put_command(to, "add server",
                "%s%.*s%s:%lld weight %lld check inter %llds fall %lld rise %lld fastinter %lldms "
                "downinter %lldms observe layer4 error-limit 1 on-error fastinter",
                is_v6 ? "[" : "", TT_STR_ARG(ip), is_v6 ? "]" : "",
                (long long)tt_json_get_i64(command, "port", 0),
                (long long)tt_json_get_i64(command, "weight", 1), period_s,
                (long long)tt_json_get_i64(command, "check.failureThreshold", 1),
                (long long)tt_json_get_i64(command, "check.successThreshold", 1), fast_ms, fast_ms);
    enter(to);
}

static void set(const struct target *to, yyjson_val *command, struct tt_str ip)
{
    put_command(to, "set server", "addr %.*s port %lld", TT_STR_ARG(ip),
                (long long)tt_json_get_i64(command, "port", 0));
    put_command(to, "set server", "weight %lld", (long long)tt_json_get_i64(command, "weight", 1));
}

static bool write_command(const struct target *to, yyjson_val *command)
{
    struct tt_str verb = tt_json_get_str(command, "do"), ip = tt_json_get_str(command, "ip");
    bool is_add = tt_str_eq_c(verb, "add");
    if (is_add || tt_str_eq_c(verb, "set")) {
        (is_add ? add : set)(to, command, ip);
        return is_word(ip);
    }
    if (tt_str_eq_c(verb, "enter")) {
        enter(to);
        return true;
    }
    if (tt_str_eq_c(verb, "cut")) {
        put_command(to, "shutdown sessions server", "%s", "");
    }
    leave(to);
    return tt_str_eq_c(verb, "cut") || tt_str_eq_c(verb, "leave");
}

bool haproxy_write_commands(struct tt_buf *buf, struct tt_str backend, yyjson_val *commands)
{
    size_t i, count;
    yyjson_val *command;
    yyjson_arr_foreach(commands, i, count, command)
    {
        const struct target to = {buf, backend, tt_json_get_str(command, "name")};
        if (!is_word(backend) || !is_word(to.name) || !write_command(&to, command)) {
            return false;
        }
        if (i + 1 < count) {
            tt_buf_printf(buf, ";" DELIMITER_COMMAND);
        }
    }
    tt_buf_char(buf, '\n');
    return tt_buf_ok(buf);
}

/* Reports whether the line is a success message. */
static bool is_success(struct tt_str line)
{
    static const char *const messages[] = {"New server registered", "Server deleted", "IP changed",
                                           "no need to change", "port changed"};
    for (size_t i = 0; i < sizeof messages / sizeof messages[0]; i++) {
        if (tt_str_starts(line, tt_str_c(messages[i]))) {
            return true;
        }
    }
    return false;
}

/* Removes the responses for one server, and returns the first error in them, or an empty string. */
static struct tt_str cut_error(struct tt_str *response)
{
    struct tt_str line, error = TT_STR_NONE;
    while (response->len > 0 && tt_str_cut(response, '\n', &line)) {
        line = tt_str_trim(line);
        if (tt_str_eq_c(line, "admin") || tt_str_eq_c(line, "operator") ||
            tt_str_eq_c(line, "user")) {
            break;
        }
        if (error.len == 0 && !is_success(line)) {
            error = line;
        }
    }
    return error;
}

void haproxy_read_errors(struct tt_str response, yyjson_val *commands, struct tt_buf *json)
{
    struct tt_json_writer w;
    yyjson_arr_iter iter = yyjson_arr_iter_with(commands);
    tt_json_begin(&w, json);
    tt_json_object(&w, NULL);
    tt_json_object(&w, "errors");
    for (yyjson_val *command; (command = yyjson_arr_iter_next(&iter)) != NULL;) {
        char error[TT_ERR_MSG_SIZE];
        (void)tt_elide(cut_error(&response), error, sizeof error);
        if (error[0] != '\0') {
            tt_json_c(&w, yyjson_get_str(yyjson_obj_get(command, "name")), error);
        }
    }
    tt_json_object_end(&w);
    tt_json_object_end(&w);
}
