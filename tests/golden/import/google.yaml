main:
  params: [input]
  steps:
    - init:
        assign:
          - sum: 0
          - count: {pairs: [[1, 2]]}
          - count.pairs[0][1]: ${len(input.names) * 10}
          - count["it's"]: ${[count.pairs[0], "x" + string(7 // 2)]}
          - literal: "{% kept %}"
    - total:
        for:
          value: n
          range: [1, 9]
          steps:
            - check:
                switch:
                  - condition: ${n % 2 == 0}
                    next: continue
                  - condition: ${n > 6 and not (n in [1, 3])}
                    next: break
            - add:
                assign:
                  - sum: ${sum + n}
    - fetch:
        try:
          call: http.post
          args:
            url: ${"https://example.com/" + input.names[0]}
            body: {sum: "${sum}"}
          result: response
        retry:
          predicate: ${is_busy}
          max_retries: 2
          backoff: {initial_delay: 0.5, max_delay: 10, multiplier: 4}
        except:
          as: e
          steps:
            - unexpected:
                raise: ${e}
    - greetings:
        assign:
          - lines: []
    - each:
        parallel:
          shared: [lines]
          for:
            value: name
            in: ${input.names}
            steps:
              - one:
                  call: greet
                  args: {name: "${name}"}
                  result: line
              - collect:
                  assign:
                    - lines: ${list.concat(lines, line)}
    - both:
        try:
          parallel:
            branches:
              - pause:
                  steps:
                    - sleep: {call: sys.sleep, args: {seconds: 5}}
              - many:
                  steps:
                    - inner:
                        parallel:
                          for:
                            value: v
                            in: [1, 2]
                            steps:
                              - odd:
                                  switch:
                                    - condition: ${v == 2}
                                      raise: two
        except:
          as: problem
          steps:
            - done:
                return: ["${sum}", "${count}", "${literal}", "${response.body}", "${lines}",
                         "${problem.message}"]
greet:
  params: [name, greeting: Hello]
  steps:
    - answer:
        return: ${greeting + " " + name}
is_busy:
  params: [e]
  steps:
    - answer:
        return: ${"HttpError" in e.tags and e.code == 503}
