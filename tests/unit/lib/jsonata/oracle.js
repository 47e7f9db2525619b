// Writes test cases for suite_test.c: random variations of the reference suite's expressions, with
// the results of the reference implementation (the npm package jsonata, found through NODE_PATH).
//
// Usage: node oracle.js SUITE_DIRECTORY COUNT SEED > FILE
const fs = require("fs");
const jsonata = require("jsonata");

const [directory, count, firstSeed] = process.argv.slice(2);
const datasets = JSON.parse(fs.readFileSync(`${directory}/jsonata_datasets.json`, "utf8"));
const suite = fs
  .readFileSync(`${directory}/jsonata.jsonl`, "utf8")
  .trim()
  .split("\n")
  .map((line) => JSON.parse(line))
  .filter((one) => !one.code && !one.timelimit && one.group !== "performance")
  .filter((one) => !/\$(eval|now|millis|random|shuffle|toMillis)/.test(one.expr));

let seed = Number(firstSeed);
function pick(list) {
  seed = (seed * 48271) % 2147483647;
  return list[seed % list.length];
}

const VARIATIONS = [
  (a) => a + pick(["[]", "[0]", "[-1]", "[[0,1]]", ".*", ".**", ".$", ".[$]", "[$]", "#$k[$k=1]"]),
  (a) => `$${pick(["string", "count", "keys", "spread", "distinct", "reverse", "type"])}(${a})`,
  (a) => `(${a}).{"v": $}`,
  (a) => `(${a}){$type($): [$]}`,
  (a) => `(${a})^(>$string($))`,
  (a, b) => `[${a}, ${b}]`,
  (a, b) => `(${a}) ${pick(["=", "&", "in", "<", "+", "/", "and", "??", "."])} (${b})`,
  (a, b) => `$${pick(["append", "zip"])}(${a}, ${b})`,
  (a) => a.replace(/\b\d+\b/, () => pick(["0", "1", "2", "7", "99", "1234567"])),
];

async function main() {
  for (let written = 0; written < Number(count); ) {
    const base = pick(suite);
    const other = pick(suite.filter((one) => one.dataset === base.dataset));
    const expr = pick(VARIATIONS)(base.expr, other.expr);
    const input = base.has_data ? base.data : datasets[base.dataset];
    try {
      const expression = jsonata(expr, { timeout: 500 });
      const result = await expression.evaluate(structuredClone(input), base.bindings);
      // Functions and infinite numbers are not results in a workflow.
      JSON.stringify(result, (key, value) => {
        const isInfinite = typeof value === "number" && !Number.isFinite(value);
        if (isInfinite || typeof value === "function") throw new Error();
        return value;
      });
      const kind = result === undefined ? "undefined" : "result";
      console.log(JSON.stringify({ ...base, expr, kind, result }));
      written++;
    } catch {
      // Errors are compared by the suite itself.
    }
  }
}
main();
