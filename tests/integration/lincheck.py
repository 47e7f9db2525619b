"""Checks that each object's history is linearizable and that revisions follow real time.

The model is a register that may be absent, with create, compare-and-set, read and delete. Each
value is written by only one operation, so a value also identifies a state.

The checker sweeps invocations and responses in time order and keeps every possible configuration:
(state, operations invoked but not yet linearized). At a response, each configuration linearizes its
open operations in every order that ends with the completed one. If no configuration remains, the
history is not linearizable. Operations with an unknown outcome stay open forever and need not take
effect.

Three rules keep the number of configurations small:
- If configurations differ only in their open unknown operations, those with a subset of another's
  are dropped.
- An unknown compare-and-set whose expected value was overwritten can never take effect, because
  values do not recur.
- Unknown deletes are interchangeable, and so are unknown creates of values never observed.
"""
import collections
import dataclasses
import math

CONFIGURATIONS_MAX = 20000


@dataclasses.dataclass
class Op:
    """One operation. Times are CLOCK_MONOTONIC, before the request and after the response."""

    kind: str  # read, create, cas or delete
    key: str
    start: float
    end: float = math.inf  # inf if the outcome is unknown
    value: str | None = None  # the value read or written
    expected: str | None = None  # cas only
    outcome: str = "unknown"  # ok, exists, conflict, missing or unknown
    revision: int = 0  # of the write, or of the value read
    client: int = 0
    server: str = ""

    def apply(self, state):
        """Returns (whether the operation is possible in `state`, the resulting state)."""
        if self.kind == "read":
            return state == self.value, state
        if self.outcome == "exists":
            return state is not None, state
        if self.outcome == "conflict":
            return state is not None and state != self.expected, state
        if self.outcome == "missing":
            return state is None, state
        if self.kind == "create":
            return state is None, self.value
        if self.kind == "cas":
            return state == self.expected, self.value
        return state is not None, None


class Violation(AssertionError):
    """The history is inconsistent."""


class Undecided(AssertionError):
    """The search exceeded its size limit."""


def _is_dead(op, state):
    return op.kind == "cas" and op.end == math.inf and state != op.expected


def _split(ops, still_open):
    """Splits open operations into required (known outcome) and optional ones."""
    known = frozenset(i for i in still_open if ops[i].end != math.inf)
    return known, still_open - known


def _equivalence_key(op):
    """Returns a key that interchangeable unknown operations share, or None."""
    if op.end != math.inf or op.kind == "cas":
        return None
    return (op.kind, op.value)


def _steps(ops, configuration):
    """Yields (operation index, resulting configuration) for each possible next operation."""
    state, still_open = configuration
    tried = set()
    for index in sorted(still_open):
        op = ops[index]
        equivalent = _equivalence_key(op)
        if equivalent is not None:
            if equivalent in tried:
                continue  # the oldest one represents the rest
            tried.add(equivalent)
        possible, after = op.apply(state)
        if possible:
            left = frozenset(i for i in still_open if i != index and not _is_dead(ops[i], after))
            yield index, (after, left)


def _linearize(ops, configuration, target):
    """Returns all configurations reached by linearizing the open operation `target`.

    The search is breadth first, so that of two configurations that differ in unknown operations,
    the larger comes first.
    """
    found = set()
    known, optional = _split(ops, configuration[1])
    seen = {(configuration[0], known): [optional]}
    queue = collections.deque([configuration])
    while queue:
        for index, following in _steps(ops, queue.popleft()):
            if index == target:
                found.add(following)
                continue
            known, optional = _split(ops, following[1])
            others = seen.setdefault((following[0], known), [])
            if not any(optional <= other for other in others):
                others.append(optional)
                queue.append(following)
    return found


def _without_subsets(ops, configurations):
    groups = {}
    for state, still_open in configurations:
        known, optional = _split(ops, still_open)
        groups.setdefault((state, known), set()).add(optional)
    kept = set()
    for (state, known), optional in groups.items():
        for one in optional:
            if not any(one < other for other in optional):
                kept.add((state, known | one))
    return kept


def _simplified(ops):
    """Drops unknown reads and gives one common value to unknown writes that were never observed."""
    seen = {op.value for op in ops if op.kind == "read"} | {op.expected for op in ops}
    kept = []
    for op in ops:
        if op.kind == "read" and op.outcome == "unknown":
            continue
        if op.kind in ("create", "cas") and op.end == math.inf and op.value not in seen:
            op = dataclasses.replace(op, value="(never seen)")
        kept.append(op)
    return kept


def check_key(ops, initial=None):
    """Raises Violation unless the operations on one object are linearizable."""
    ops = _simplified(ops)
    events = [(op.start, 0, i) for i, op in enumerate(ops)]
    events += [(op.end, 1, i) for i, op in enumerate(ops) if op.end != math.inf]
    configurations = {(initial, frozenset())}
    for _, is_response, index in sorted(events):
        following = set()
        for state, still_open in configurations:
            if not is_response:
                dead = _is_dead(ops[index], state)
                following.add((state, still_open if dead else still_open | {index}))
            elif index in still_open:
                following |= _linearize(ops, (state, still_open), index)
            else:
                following.add((state, still_open))
        if not following:
            raise Violation(_explain(ops, index, configurations))
        configurations = _without_subsets(ops, following) if is_response else following
        if len(configurations) > CONFIGURATIONS_MAX:
            raise Undecided(f"{ops[index].key}: too many possible orders")


def _explain(ops, index, configurations):
    bad = ops[index]
    near = [op for op in ops if op.start <= bad.end and op.end >= bad.start - 1]
    lines = [f"no order explains {bad}", f"possible states before: {configurations}"]
    lines += [f"  near it: {op}" for op in sorted(near, key=lambda op: op.start)[-40:]]
    return "\n".join(lines)


def check(ops):
    """Raises Violation unless every object's history is linearizable. Returns the object count."""
    keys = {}
    for op in ops:
        keys.setdefault(op.key, []).append(op)
    for key_ops in keys.values():
        check_key(key_ops)
    return len(keys)


def check_revisions(ops):
    """Checks revisions across objects: a write that starts after another was acknowledged must get
    a greater revision, and each value has exactly one revision.
    """
    revision_of = {}
    points = []
    for op in ops:
        if op.outcome != "ok" or op.revision == 0:
            continue
        if op.kind != "delete":
            known = revision_of.setdefault((op.key, op.value), op.revision)
            if known != op.revision:
                raise Violation(f"{op} had revision {known} elsewhere")
        if op.kind != "read":
            points.append((op.start, 0, op))
            points.append((op.end, 1, op))
    newest = None
    for _, is_response, op in sorted(points, key=lambda point: point[:2]):
        if is_response:
            newest = op if newest is None or op.revision > newest.revision else newest
        elif newest is not None and op.revision <= newest.revision:
            raise Violation(f"{op} began after {newest} was acknowledged")
