"""The arguments, input and output of the Python clients; routine/doc.go says what they mean."""
import sys
import threading
from collections.abc import Callable

MODE, ADDRS, NAME, *REST = sys.argv[1:]
IDEMPOTENT = REST == ["idempotent"]


def records(line: str) -> list[tuple[str, int, bytes, bytes]]:
    words = line.split()
    return [(words[i], int(words[i + 1]), words[i + 2].encode(), words[i + 3].encode()) for i in range(0, len(words), 4)]


def say(line: str) -> None:
    sys.stdout.write(line + "\n")  # One write, since callbacks run on other threads.
    sys.stdout.flush()


def outcome(value: bytes, error: object) -> None:
    say(f"ok {value.decode()}" if error is None else f"failed {value.decode()} {error!r}")


def received(topic: str, partition: int, offset: int, value: bytes) -> None:
    say(f"record {topic} {partition} {offset} {value.decode()}")


def in_background(work: Callable[[], object]) -> Callable[[], bool]:
    """Returns a function that reports whether the work still goes on."""
    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    return thread.is_alive
