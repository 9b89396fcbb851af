"""Tests of the detection of stopped applications, with recorded responses of OTP 25."""

from __future__ import annotations

from masterless.adapters.erlang.dist.terms import Atom, Pid, Term
from masterless.adapters.erlang.readers.stopped_applications import (
    ApplicationStatusReader,
    NodeApplications,
)
from masterless.adapters.erlang.rpc.calls import NO_ANSWER, CallResult, RemoteCall, is_call_allowed
from tests.masterless.adapters.erlang.fake import chars

NAME = "b@h"
PROCESS = Pid(Atom(NAME), 80, 0, 7)
QUIZ = frozenset(("quiz",))


class Node:
    """A node that responds to `application:info()` and related calls."""

    def __init__(self) -> None:
        self.loaded: list[str] = ["kernel", "quiz"]
        self.started: dict[str, str] = {"kernel": "permanent", "quiz": "temporary"}
        self.running: dict[str, Term] = {"kernel": PROCESS, "quiz": PROCESS}
        self.mode = "embedded"
        self.settings: dict[str, Term] = {}
        self.starting: list[str] = []
        self.modules: set[str] = set()
        self.files: list[str] = []
        self.asked: list[str] = []

    async def ask(self, questions: list[RemoteCall]) -> list[CallResult]:
        assert all(map(is_call_allowed, questions))
        return [self._answer(each) for each in questions]

    def _answer(self, question: RemoteCall) -> CallResult:
        given = question.arguments
        match question.function:
            case "info":
                return [
                    (Atom("loaded"), [(Atom(name), [], chars("1.0")) for name in self.loaded]),
                    (Atom("loading"), []),
                    (Atom("started"), [(Atom(n), Atom(how)) for n, how in self.started.items()]),
                    (Atom("start_p_false"), []),
                    (Atom("running"), [(Atom(n), where) for n, where in self.running.items()]),
                    (
                        Atom("starting"),
                        [
                            (Atom(n), Atom("temporary"), Atom("normal"), PROCESS)
                            for n in self.starting
                        ],
                    ),
                ]
            case "get_mode":
                return Atom(self.mode)
            case "get_env":
                value = self.settings.get(str(given[1]))
                return Atom("undefined") if value is None else (Atom("ok"), value)
            case "get_key":
                return (Atom("ok"), (Atom(f"{given[0]}_app"), []))
            case "module_loaded":
                return Atom("true" if given[0] in self.modules else "false")
            case "is_regular":
                signs = given[0] if isinstance(given[0], list) else []
                self.asked.append("".join(chr(sign) for sign in signs if isinstance(sign, int)))
                return Atom("true" if self.asked[-1] in self.files else "false")
            case _:
                return NO_ANSWER


async def read_applications(node: Node) -> NodeApplications:
    found = await ApplicationStatusReader(NAME, node.ask).read()
    assert found is not None
    return found


async def test_started_application_that_is_not_running_has_given_up() -> None:
    node = Node()
    assert (await read_applications(node)).crashed == frozenset()
    del node.running["quiz"]
    assert (await read_applications(node)).crashed == QUIZ
    # This application exited normally. An abnormal exit would have stopped the node.
    node.started["quiz"] = "transient"
    assert (await read_applications(node)).crashed == frozenset()


async def test_applications_are_not_reported_stopped_while_another_starts() -> None:
    node = Node()
    reader = ApplicationStatusReader(NAME, node.ask)
    await reader.read()
    node.started, node.running, node.starting = {}, {}, ["mailer"]
    found = await reader.read()
    assert found is not None
    assert (found.starting, found.stopped) == ({"mailer"}, ())
    node.starting.clear()
    found = await reader.read()
    assert found is not None
    assert "quiz" in found.stopped


async def test_distributed_or_unpermitted_application_has_not_given_up() -> None:
    node = Node()
    node.running["quiz"] = (Atom("distributed"), Atom("a@h"))
    found = await read_applications(node)
    assert (found.elsewhere, found.crashed) == (QUIZ, frozenset())
    del node.running["quiz"]
    node.settings["permissions"] = [(Atom("quiz"), Atom("false"))]
    assert (await read_applications(node)).crashed == frozenset()


async def test_loaded_module_distinguishes_stopped_application_from_library() -> None:
    node = Node()
    del node.running["quiz"], node.started["quiz"]
    node.modules = {"quiz_app"}
    assert (await read_applications(node)).left_code == frozenset(), (
        "a release loads all code at once"
    )
    node.mode = "interactive"
    assert (await read_applications(node)).left_code == QUIZ
    node.modules = set()
    assert (await read_applications(node)).left_code == frozenset()


async def test_application_seen_running_stays_stopped_after_a_node_restart() -> None:
    node = Node()
    reader = ApplicationStatusReader(NAME, node.ask)
    assert await reader.read() == NodeApplications(runs=frozenset(("kernel", "quiz")))
    node.loaded.remove("quiz")
    del node.running["quiz"], node.started["quiz"]
    for _ in range(2):
        found = await reader.read()
        assert found is not None
        assert found.stopped == ("quiz",)


async def test_mnesia_schema_is_looked_up_in_the_configured_directory() -> None:
    node = Node()
    node.files = ["Mnesia.b@h/schema.DAT"]
    assert (await read_applications(node)).schema_kept
    node.settings["dir"] = chars("/data/db")
    assert not (await read_applications(node)).schema_kept
    assert node.asked[-1] == "/data/db/schema.DAT"
    node.running["mnesia"] = PROCESS
    node.files = ["/data/db/schema.DAT"]
    assert not (await read_applications(node)).schema_kept, "it runs: others tell more"
