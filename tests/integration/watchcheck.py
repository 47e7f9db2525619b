"""Checks that watch streams are ordered, unique and gapless, and that the history contains every
acknowledged write.

The history is what a watch from the first revision returns at the end of a test, when all servers
agree. A stream that was followed during the test, resuming after each reconnection, must be a
prefix of the history after its start revision.
"""
import dataclasses

from lincheck import Violation


@dataclasses.dataclass(frozen=True)
class Event:
    revision: int
    kind: str  # ADDED, MODIFIED, DELETED or BOOKMARK
    key: str = ""
    value: str | None = None


def check_history(events):
    """Raises Violation unless the event sequence is consistent. Returns the remaining objects."""
    objects = {}
    last = 0
    for event in events:
        if event.revision <= last:
            raise Violation(f"{event} follows revision {last}")
        last = event.revision
        if (event.key in objects) == (event.kind == "ADDED"):
            raise Violation(f"{event} though the object was {objects.get(event.key)}")
        if event.kind == "DELETED":
            del objects[event.key]
        else:
            objects[event.key] = event.value
    return objects


def check_stream(stream, history, start):
    """Raises Violation unless the stream is a gapless prefix of the history after `start`.

    A BOOKMARK asserts that every event up to its revision was sent.
    """
    expected = [event for event in history if event.revision > start]
    position = 0
    for event in stream:
        if event.kind == "BOOKMARK":
            due = expected[position].revision if position < len(expected) else None
            if due is not None and due <= event.revision:
                raise Violation(f"bookmark {event.revision} came before {expected[position]}")
        elif position == len(expected) or event != expected[position]:
            next_event = expected[position] if position < len(expected) else "nothing more"
            raise Violation(f"event {position} of a watch from {start} is {event}, "
                            f"not {next_event}")
        else:
            position += 1
    return position


def check_acknowledged(ops, history):
    """Raises Violation unless the history contains every write as it was acknowledged."""
    at = {event.revision: event for event in history}
    checked = 0
    for op in ops:
        if op.kind == "read" or op.outcome != "ok" or op.revision == 0:
            continue
        event = at.get(op.revision)
        if event is None or event.key != op.key:
            raise Violation(f"{op} was acknowledged, history has {event}")
        if op.kind == "delete":
            if event.kind != "DELETED":
                raise Violation(f"{op} was acknowledged, history has {event}")
        elif event.value != op.value:
            raise Violation(f"{op} was acknowledged, history has {event}")
        checked += 1
    return checked
