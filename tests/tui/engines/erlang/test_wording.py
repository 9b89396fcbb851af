"""Pins the text of the Erlang adapter's findings and errors."""

import pytest

from tests.tui.engines.erlang.failures import FAULTS, poll_with_fault
from tests.tui.engines.erlang.fake import Fake, plain
from tests.tui.engines.erlang.polling import NAME, until, watched
from tests.tui.engines.erlang.scenarios import SCENARIOS, findings_of
from tui.engines.erlang.dist.handshake import epmd_timeout
from tui.sources.polled import ForeignError, open_adapter

pytestmark = pytest.mark.wording
TEXT_FIELDS = ("impact", "cause", "next_step", "short_cause", "short_step", "first_step")
FINDINGS = {
    "mnesia split": [
        {
            "impact": "Mnesia is split, a@h b@h | c@h d@h, and each side keeps its own data",
            "next_step": "stop Mnesia on all nodes but those of the side to keep, then start it",
            "short_step": "stop Mnesia on all nodes but those of the side to keep",
        }
    ],
    "mnesia split, disconnected": [
        {
            "impact": "Mnesia is split, a@h b@h | c@h d@h, and each side keeps its own data",
            "next_step": "when they are connected stop Mnesia on all nodes but those of the side to keep, then start it",
            "short_step": "when they are connected stop Mnesia on all nodes but those of the side to keep",
        }
    ],
    "mnesia split, one side has a RAM table": [
        {
            "impact": "Mnesia is split, a@h b@h | c@h, and each side keeps its own data",
            "next_step": "stop Mnesia on all sides that lack sess, then start it",
            "short_step": "stop Mnesia on all sides that lack sess",
        },
        {
            "impact": "Reads and writes of sess are refused at a@h and b@h",
            "cause": "only c@h has it",
        },
    ],
    "mnesia split, both sides have RAM tables": [
        {
            "impact": "Mnesia is split, a@h b@h | c@h, and each side keeps its own data",
            "next_step": "first dump cart and sess (mnesia:dump_tables/1), stop Mnesia on all sides but one, then start it",
            "short_step": "first dump cart and sess (mnesia:dump_tables/1)",
        },
        {
            "impact": "Reads and writes of sess are refused at a@h and b@h",
            "cause": "only c@h has it",
        },
    ],
    "mnesia split, one side has a disk table": [
        {
            "impact": "Mnesia is split, a@h b@h | c@h, and each side keeps its own data",
            "next_step": "stop Mnesia on all nodes but those of the side to keep, then start it",
            "short_step": "stop Mnesia on all nodes but those of the side to keep",
        },
        {
            "impact": "Reads and writes of sess are refused at a@h and b@h",
            "cause": "only c@h has it",
        },
    ],
    "copy holder never seen": [
        {"impact": "Mnesia does not run on d@h", "cause": "the schema counts on its copies"}
    ],
    "copy holder dead": [
        {
            "impact": "d@h is dead; a@h, b@h and c@h still answer",
            "next_step": "start it; Mnesia counts on its copies",
            "short_step": "start it",
        }
    ],
    "two copy holders dead": [
        {
            "impact": "c@h and d@h are dead; a@h still answers",
            "next_step": "start them; Mnesia counts on their copies",
            "short_step": "start them",
        }
    ],
    "copy holder stuck": [
        {
            "impact": "d@h is paused or stuck; a@h, b@h and c@h still answer",
            "next_step": "end it and start again; kill -CONT would split Mnesia",
            "short_step": "end it and start again",
        }
    ],
    "copy holder stuck and dropped": [
        {
            "impact": "d@h is paused or stuck; a@h, b@h and c@h still answer",
            "next_step": "end it and start again; kill -CONT would split Mnesia",
            "short_step": "end it and start again",
        }
    ],
    "newest copy dead": [
        {
            "impact": "Reads and writes of quiz are refused",
            "cause": "d@h has its newest copy",
            "next_step": "start it",
        }
    ],
    "newest copy stuck": [
        {
            "impact": "Reads and writes of quiz are refused",
            "next_step": "end c@h and start it again, as it hangs; kill -CONT would split Mnesia",
            "short_step": "end c@h and start it again",
            "first_step": "end c@h and start it again, as it hangs",
        }
    ],
    "newest copy stopped": [
        {
            "impact": "Reads and writes of quiz are refused",
            "next_step": "start Mnesia on c@h (mnesia:start()), which has its newest copy",
            "short_step": "start Mnesia on c@h (mnesia:start())",
        }
    ],
    "newest copies dead and stopped": [
        {
            "impact": "Reads and writes of quiz are refused",
            "next_step": "start d@h, start Mnesia on c@h",
            "short_step": "start d@h",
        }
    ],
    "table loading": [
        {"impact": "Reads and writes of quiz are refused at a@h", "cause": "Mnesia is loading it"}
    ],
    "only copy stuck": [
        {
            "impact": "Reads and writes of sess are refused",
            "cause": "d@h hangs with the only copy of sess",
            "next_step": "kill -CONT it, and do not end it",
        }
    ],
    "only copy lost": [
        {
            "impact": "Reads and writes of sess are refused",
            "cause": "sess was only in memory there",
            "next_step": "start d@h, and fill it again",
        }
    ],
    "no table majority": [
        {
            "impact": "Writes of maj are refused",
            "cause": "too few of its copies can be reached",
            "next_step": "start b@h and c@h",
        }
    ],
    "table majority left": [
        {"impact": "Mnesia does not run on c@h", "cause": "the schema counts on its copies"}
    ],
    "hung node has no copies": [
        {
            "impact": "Calls to d@h hang",
            "cause": "it is paused or stuck; the others notice within 75 s",
            "short_cause": "it is paused or stuck",
        }
    ],
    "hung node, copies unknown": [
        {
            "impact": "Mnesia's writes hang",
            "cause": "d@h is paused or stuck",
            "next_step": "kill -CONT, or end it",
        },
        {
            "impact": "Calls to d@h hang",
            "cause": "it is paused or stuck; the others notice within 75 s",
            "short_cause": "it is paused or stuck",
        },
    ],
    "hung node has all tables": [
        {
            "impact": "Mnesia's writes hang",
            "cause": "d@h is paused or stuck",
            "next_step": "kill -CONT, or end it",
        },
        {
            "impact": "Calls to d@h hang",
            "cause": "it is paused or stuck; the others notice within 75 s",
            "short_cause": "it is paused or stuck",
        },
    ],
    "hung node has some tables": [
        {
            "impact": "Mnesia's writes of quiz hang",
            "cause": "d@h is paused or stuck",
            "next_step": "kill -CONT, or end it",
        },
        {
            "impact": "Calls to d@h hang",
            "cause": "it is paused or stuck; the others notice within 75 s",
            "short_cause": "it is paused or stuck",
        },
    ],
    "hung node has an only copy": [
        {
            "impact": "Mnesia's reads and writes of sess hang",
            "cause": "d@h is paused or stuck, kill -CONT",
            "next_step": "to end it would lose sess",
            "short_cause": "d@h is paused or stuck",
        },
        {
            "impact": "Calls to d@h hang",
            "cause": "it is paused or stuck; the others notice within 75 s",
            "short_cause": "it is paused or stuck",
        },
    ],
    "hung node has an only copy and others": [
        {
            "impact": "Mnesia's writes hang, and reads of sess",
            "cause": "d@h is paused or stuck, kill -CONT",
            "next_step": "to end it would lose sess",
            "short_cause": "d@h is paused or stuck",
        },
        {
            "impact": "Calls to d@h hang",
            "cause": "it is paused or stuck; the others notice within 75 s",
            "short_cause": "it is paused or stuck",
        },
    ],
    "lock held": [
        {
            "impact": "Transactions on score hang",
            "cause": "2 wait for a lock that <0.620.0> on b@h holds",
            "next_step": "see what it does, or end it",
        }
    ],
    "mnesia stopped everywhere": [
        {
            "impact": "Mnesia's reads and writes are refused",
            "cause": "it runs on no node",
            "next_step": "mnesia:start() on a@h and b@h",
        }
    ],
    "mnesia stopped without a schema": [
        {
            "impact": "Mnesia's reads and writes are refused on a@h",
            "cause": "it has stopped, and kept nothing on disk",
            "next_step": "its tables have to be made again",
            "short_cause": "it has stopped",
        }
    ],
    "one link missing": [{"impact": "a@h and c@h are not connected; b@h and d@h see both"}],
    "other cookie": [
        {"impact": "d@h has another cookie than a@h, b@h and c@h", "cause": "they cannot connect"}
    ],
    "only in epmd": [{"impact": "d@h is up too, and nobody here is connected with it"}],
    "former peer": [{"impact": "d@h was connected with a@h lately"}],
    "node isolated": [
        {
            "impact": "d@h runs, but a@h, b@h and c@h are not connected to it",
            "next_step": "net_kernel:connect_node('d@h') at a@h",
        }
    ],
    "node stuck": [
        {
            "impact": "Calls to d@h hang",
            "cause": "it is paused or stuck; the others notice within 75 s",
            "short_cause": "it is paused or stuck",
        }
    ],
    "node full": [
        {
            "impact": "d@h accepts no new connections",
            "cause": "most likely it is at the limit of processes (+P) or ports (+Q)",
            "next_step": "the log tells",
        }
    ],
    "connection lost": [{"impact": "d@h cannot be reached any more", "cause": "no route to h"}],
    "never reached": [
        {"impact": "d@h cannot be reached from here", "cause": "the others are connected with it"}
    ],
    "specified node down": [
        {
            "impact": "d@h is not up",
            "next_step": "start it, or correct the address",
            "short_step": "start it",
        }
    ],
    "specified node unreachable": [
        {
            "impact": "d@h is away",
            "cause": "no port mapper (epmd) answers at h, so d@h is not found",
            "short_cause": "no port mapper (epmd) answers at h",
        }
    ],
    "mailbox stuck": [
        {
            "impact": "Calls hang at `Quiz.Router` on b@h",
            "cause": "200,000 messages wait and it took none in 3 s; it is in Quiz.Router.slow/1",
            "short_cause": "200,000 messages wait and it took none in 3 s",
        }
    ],
    "mailbox growing": [
        {
            "impact": "Calls wait longer and longer at `Quiz.Router` on b@h",
            "cause": "200,000 messages wait and more come than it takes; it is in Quiz.Router.slow/1",
            "short_cause": "200,000 messages wait and more come than it takes",
        }
    ],
    "mailbox not shrinking": [
        {
            "impact": "Calls wait at `Quiz.Router` on b@h",
            "cause": "200,000 messages wait and they get no fewer; it is in Quiz.Router.slow/1",
            "short_cause": "200,000 messages wait and they get no fewer",
        }
    ],
    "short mailbox stuck beside a long one": [
        {
            "impact": "Calls hang at `db` on b@h",
            "cause": "60 messages wait and it took none in 3 s; it is in Quiz.Router.slow/1",
            "short_cause": "60 messages wait and it took none in 3 s",
        }
    ],
    "mailbox slow": [
        {
            "impact": "Calls wait 50 min at `Quiz.Router` on b@h",
            "cause": "30,000 messages wait and it takes 10 a second; it is in Quiz.Router.slow/1",
            "short_cause": "30,000 messages wait and it takes 10 a second",
        }
    ],
    "mailbox very slow": [
        {
            "impact": "Calls wait 2 min at `Quiz.Router` on b@h",
            "cause": "60 messages wait and it takes 30 a minute; it is in Quiz.Router.slow/1",
            "short_cause": "60 messages wait and it takes 30 a minute",
        }
    ],
    "servers wait for another": [
        {
            "impact": "Calls hang at `quiz_score` on c@h",
            "cause": "60 messages wait and it took none in 3 s; it is in Quiz.Router.slow/1",
            "short_cause": "60 messages wait and it took none in 3 s",
        },
        {
            "impact": "Calls hang at `Quiz.Router` on a@h",
            "cause": "90 messages wait and it took none in 3 s; it waits for `quiz_score` on c@h",
            "short_cause": "90 messages wait and it took none in 3 s",
        },
        {
            "impact": "Calls hang at `Quiz.Router` on b@h",
            "cause": "90 messages wait and it took none in 3 s; it waits for `quiz_score` on c@h",
            "short_cause": "90 messages wait and it took none in 3 s",
        },
    ],
    "application gave up": [
        {
            "impact": "`quiz` has stopped on b@h; a@h, c@h and d@h still run it",
            "next_step": "application:start(quiz) at b@h",
        }
    ],
    "application stopped": [
        {
            "impact": "`quiz` has stopped on b@h; a@h, c@h and d@h still run it",
            "next_step": "application:start(quiz) at b@h",
        }
    ],
    "application runs nowhere": [
        {
            "impact": "No node runs `quiz` any more",
            "cause": "it has stopped on a@h and b@h",
            "next_step": "application:start(quiz) there",
        }
    ],
    "application starting": [
        {
            "impact": "`quiz` is still starting on b@h",
            "cause": "nobody who calls it there gets an answer until its start function returns",
        }
    ],
    "application missing": [
        {
            "impact": "`quiz` does not run on b@h",
            "cause": "a@h, c@h and d@h run it",
            "next_step": "application:ensure_all_started(quiz) there",
        }
    ],
}
"""The text fields of each scenario's findings, without the empty fields."""
ERRORS = {
    "no proof of the cookie": "n1@127.0.0.1 could not prove that it knows the cookie, so it is not believed",
    "protocol too old": "n1@127.0.0.1 speaks version 5 of Erlang's distribution, and only 6 is read here (OTP 23 and later)",
    "protocol too new": "n1@127.0.0.1 speaks version 7 of Erlang's distribution or later, and only 6 is read here",
    "handshake too old": "n1@127.0.0.1 is older than OTP 23, which is the oldest that is read here",
    "not allowed": "n1@127.0.0.1 lets only nodes in that it was told of (net_kernel:allow), and not this program",
    "busy": "n1@127.0.0.1 would not speak now; it is asked again",
    "unknown status": "what listens for n1@127.0.0.1 does not speak as an Erlang node does",
    "no response": "n1@127.0.0.1 takes connections and does not answer: it is paused or stuck; try another node's name",
    "process limit": "n1@127.0.0.1 ends new connections at once: most likely it is at its limit of processes (+P) or ports (+Q); its log tells",
    "oversized frame": "n1@127.0.0.1 sent more than was asked for",
    "invalid term": "n1@127.0.0.1 sent what cannot be read (a term of an unknown kind (255))",
    "distribution header": "n1@127.0.0.1 sent what cannot be read (a message in a form that we said we do not know)",
    "HTTP server": "what listens for n1@127.0.0.1 does not speak as an Erlang node does",
    "TLS": "n1@127.0.0.1 speaks TLS (-proto_dist inet_tls), and only plain distribution is read here: name a node that speaks it",
    "no node list": "n1@127.0.0.1 does not say whom it is connected with",
    "other cookie": "n1@127.0.0.1 has another cookie: name the file of its own with --cookie FILE",
    "other name": "the node at n1@localhost calls itself n1@127.0.0.1: write erlang://n1@127.0.0.1",
    "not registered": "n9@127.0.0.1 is not up: the port mapper (epmd) of 127.0.0.1 knows no n9",
    "no epmd": "no port mapper (epmd) answers at 127.0.0.1:PORT (Connection refused), so n1@127.0.0.1 is not found: start epmd; nodes that run register again",
}
ADDRESS_ERRORS = {
    "erlang://n1": "'erlang://n1' is no address; write erlang://NAME@HOST[,NAME@HOST...]",
    "erlang://käse@host": "names of Erlang nodes are looked for in ASCII only and 'ä' is none; give the name of another node of that cluster",
    "erlang://a@h?cookie=x": "a cookie in an address is shown to all; name its file with --cookie FILE",
    "erlang://a@h": "there is no ~/.erlang.cookie, so no Erlang node can be asked; name its file with --cookie FILE (- for standard input)",
    "erlang://a@h?cookie-file=none": "the cookie's file none: No such file or directory; name its file with --cookie FILE (- for standard input)",
    "erlang://a@h?cookie-file=.": "the cookie's file . is no regular file; name its file with --cookie FILE (- for standard input)",
    "erlang://a@h?cookie-file=empty": "empty holds no cookie (a line of 1 to 255 printable ASCII characters); name its file with --cookie FILE (- for standard input)",
    "erlang://a@h?cookie-file=cookie&epmd=0": "epmd= has to be the port of the port mapper (epmd), 1 to 65535",
}


def finding_texts(scenario):
    return [
        {name: getattr(finding, name) for name in TEXT_FIELDS if getattr(finding, name)}
        for finding in findings_of(scenario)
    ]


def error_text(fault):
    _, failure, epmd = poll_with_fault(fault)
    return failure.detail.replace(f":{epmd} ", ":PORT ")


def address_error(address):
    with pytest.raises(ForeignError) as raised:
        open_adapter(address, lambda _fact: None)
    return str(raised.value)


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_finding(scenario):
    assert finding_texts(scenario) == FINDINGS[scenario]


@pytest.mark.parametrize("fault", FAULTS)
def test_poll_error(fault):
    assert error_text(fault) == ERRORS[fault]


def test_error_for_a_port_mapper_that_does_not_respond():
    assert epmd_timeout("a@h", 4369).detail == (
        "h:4369 takes connections but does not answer as a port mapper (epmd), so a@h is not found"
    )


@pytest.mark.parametrize("address", ADDRESS_ERRORS)
def test_address_error(address, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("XDG_CONFIG_HOME", raising=False)
    (tmp_path / "empty").touch()
    (tmp_path / "cookie").write_text("secret")
    assert address_error(address) == ADDRESS_ERRORS[address]


async def test_version_of_a_node():
    async with Fake(NAME, plain(NAME)).up() as fake, watched(fake) as adapter:
        poll = await until(adapter, lambda poll: bool(poll.rows))
    assert poll.rows[NAME].engine == "Erlang/OTP 27 (erts 15.0)"
