"""Checks the exact wording of the Erlang adapter's diagnoses and error messages."""

import pytest

from cluster.observe.sources.polled import EngineError, open_adapter
from masterless.adapters.erlang.dist.handshake import epmd_timeout_error
from tests.masterless.adapters.erlang.failures import FAULTS, poll_with_fault
from tests.masterless.adapters.erlang.fake import Fake, plain
from tests.masterless.adapters.erlang.polling import NAME, until, watched
from tests.masterless.adapters.erlang.scenarios import SCENARIOS, findings_of

TEXT_FIELDS = ("impact", "cause", "next_step", "short_cause", "short_step", "first_step")
EXPORT = "export each side's data, because rejoining keeps only one side's writes"
FINDINGS = {
    "mnesia split": [
        {
            "impact": "Mnesia is split into a@h b@h | c@h d@h, and each side has its own data",
            "next_step": f"{EXPORT}; stop Mnesia on all nodes except those on the side to keep; start Mnesia again where you stopped it",
            "short_step": EXPORT,
        }
    ],
    "mnesia split, disconnected": [
        {
            "impact": "Mnesia is split into a@h b@h | c@h d@h, and each side has its own data",
            "next_step": f"{EXPORT}; once the sides are connected, stop Mnesia on all nodes except those on the side to keep; start Mnesia again where you stopped it",
            "short_step": EXPORT,
        }
    ],
    "mnesia split, one side has a RAM table": [
        {
            "impact": "Mnesia is split into a@h b@h | c@h, and each side has its own data",
            "next_step": f"{EXPORT}; stop Mnesia on all sides that lack sess; start Mnesia again where you stopped it",
            "short_step": EXPORT,
        },
        {"impact": "Reads and writes of sess fail on a@h and b@h", "cause": "only c@h has it"},
    ],
    "mnesia split, both sides have RAM tables": [
        {
            "impact": "Mnesia is split into a@h b@h | c@h, and each side has its own data",
            "next_step": f"{EXPORT}; run mnesia:dump_tables([cart]) on a@h; run mnesia:dump_tables([sess]) on c@h; stop Mnesia on all sides but one; start Mnesia again where you stopped it",
            "short_step": EXPORT,
        },
        {"impact": "Reads and writes of sess fail on a@h and b@h", "cause": "only c@h has it"},
    ],
    "mnesia split, one side has a disk table": [
        {
            "impact": "Mnesia is split into a@h b@h | c@h, and each side has its own data",
            "next_step": f"{EXPORT}; stop Mnesia on all nodes except those on the side to keep; start Mnesia again where you stopped it",
            "short_step": EXPORT,
        },
        {"impact": "Reads and writes of sess fail on a@h and b@h", "cause": "only c@h has it"},
    ],
    "mnesia never joined": [
        {
            "impact": "Mnesia does not replicate sess between a@h and b@h",
            "cause": "their schemas are separate, which is correct only for local data",
        }
    ],
    "copy holder never seen": [
        {"impact": "Mnesia is not running on d@h", "cause": "the schema expects its table copies"}
    ],
    "copy holder dead": [
        {
            "impact": "d@h is dead; a@h, b@h and c@h still respond",
            "next_step": "start it; Mnesia expects its table copies",
            "short_step": "start it",
        }
    ],
    "two copy holders dead": [
        {
            "impact": "c@h and d@h are dead; a@h still responds",
            "next_step": "start them; Mnesia expects their table copies",
            "short_step": "start them",
        }
    ],
    "copy holder stuck": [
        {
            "impact": "d@h is paused or hung; a@h, b@h and c@h still respond",
            "next_step": "kill it, because SIGCONT would split Mnesia; start it again",
            "short_step": "kill and restart it",
        }
    ],
    "copy holder stuck and dropped": [
        {
            "impact": "d@h is paused or hung; a@h, b@h and c@h still respond",
            "next_step": "kill it, because SIGCONT would split Mnesia; start it again",
            "short_step": "kill and restart it",
        }
    ],
    "newest copy dead": [
        {
            "impact": "Reads and writes of quiz fail",
            "cause": "d@h has its newest copy",
            "next_step": "start it",
        }
    ],
    "newest copy stuck": [
        {
            "impact": "Reads and writes of quiz fail",
            "next_step": "kill c@h, because it is hung; SIGCONT would split Mnesia; start c@h again",
            "short_step": "kill and restart c@h",
            "first_step": "kill and restart c@h, because it is hung",
        }
    ],
    "newest copy stopped": [
        {
            "impact": "Reads and writes of quiz fail",
            "next_step": "start Mnesia on c@h (mnesia:start()), which has its newest copy",
            "short_step": "start Mnesia on c@h (mnesia:start())",
        }
    ],
    "newest copies dead and stopped": [
        {
            "impact": "Reads and writes of quiz fail",
            "next_step": "start d@h; start Mnesia on c@h",
            "short_step": "start d@h",
        }
    ],
    "table loading": [
        {
            "impact": "Reads and writes of quiz fail on a@h",
            "cause": "Mnesia has not loaded a copy yet",
        }
    ],
    "only copy stuck": [
        {
            "impact": "Reads and writes of sess fail",
            "cause": "d@h is hung with the only copy of sess",
            "next_step": "resume it with SIGCONT, and do not terminate it",
        }
    ],
    "only copy lost": [
        {
            "impact": "Reads and writes of sess fail",
            "cause": "sess was only in memory there",
            "next_step": "start d@h; repopulate sess",
        }
    ],
    "no table majority": [
        {
            "impact": "Writes to maj fail",
            "cause": "too few of its copies are reachable",
            "next_step": "start b@h and c@h",
        }
    ],
    "table majority left": [
        {"impact": "Mnesia is not running on c@h", "cause": "the schema expects its table copies"}
    ],
    "hung node has no copies": [
        {
            "impact": "Calls to d@h hang",
            "cause": "it is paused or hung; peers will detect this within 75 s",
            "short_cause": "it is paused or hung",
        }
    ],
    "hung node, copies unknown": [
        {
            "impact": "Mnesia writes hang",
            "cause": "d@h is paused or hung",
            "next_step": "resume it with SIGCONT; alternatively, terminate it",
        },
        {
            "impact": "Calls to d@h hang",
            "cause": "it is paused or hung; peers will detect this within 75 s",
            "short_cause": "it is paused or hung",
        },
    ],
    "hung node has all tables": [
        {
            "impact": "Mnesia writes hang",
            "cause": "d@h is paused or hung",
            "next_step": "resume it with SIGCONT; alternatively, terminate it",
        },
        {
            "impact": "Calls to d@h hang",
            "cause": "it is paused or hung; peers will detect this within 75 s",
            "short_cause": "it is paused or hung",
        },
    ],
    "hung node has some tables": [
        {
            "impact": "Mnesia writes to quiz hang",
            "cause": "d@h is paused or hung",
            "next_step": "resume it with SIGCONT; alternatively, terminate it",
        },
        {
            "impact": "Calls to d@h hang",
            "cause": "it is paused or hung; peers will detect this within 75 s",
            "short_cause": "it is paused or hung",
        },
    ],
    "hung node has an only copy": [
        {
            "impact": "Mnesia reads and writes to sess hang",
            "cause": "d@h is paused or hung; resume it with SIGCONT",
            "next_step": "terminating it would lose sess",
            "short_cause": "d@h is paused or hung",
        },
        {
            "impact": "Calls to d@h hang",
            "cause": "it is paused or hung; peers will detect this within 75 s",
            "short_cause": "it is paused or hung",
        },
    ],
    "hung node has an only copy and others": [
        {
            "impact": "Mnesia writes and reads of sess hang",
            "cause": "d@h is paused or hung; resume it with SIGCONT",
            "next_step": "terminating it would lose sess",
            "short_cause": "d@h is paused or hung",
        },
        {
            "impact": "Calls to d@h hang",
            "cause": "it is paused or hung; peers will detect this within 75 s",
            "short_cause": "it is paused or hung",
        },
    ],
    "lock held": [
        {
            "impact": "Transactions on score hang",
            "cause": "2 are waiting for a lock held by <0.620.0> on b@h",
            "next_step": "inspect that process; alternatively, kill it to abort its transaction",
        }
    ],
    "mnesia stopped everywhere": [
        {
            "impact": "Mnesia reads and writes fail",
            "cause": "it is not running on any node",
            "next_step": "run mnesia:start() on a@h and b@h",
        }
    ],
    "mnesia stopped without a schema": [
        {
            "impact": "Mnesia reads and writes fail on a@h",
            "cause": "it has stopped and stored nothing on disk",
            "next_step": "recreate its tables",
            "short_cause": "it has stopped",
        }
    ],
    "one link missing": [{"impact": "a@h and c@h are not connected; b@h and d@h see both"}],
    "other cookie": [
        {
            "impact": "d@h has a different cookie from a@h, b@h and c@h",
            "cause": "they cannot connect",
        }
    ],
    "only in epmd": [{"impact": "d@h is also running, but no node here is connected to it"}],
    "former peer": [{"impact": "d@h was recently connected to a@h"}],
    "node isolated": [
        {
            "impact": "d@h is running, but a@h, b@h and c@h are not connected to it",
            "next_step": "net_kernel:connect_node('d@h') on a@h",
        }
    ],
    "node stuck": [
        {
            "impact": "Calls to d@h hang",
            "cause": "it is paused or hung; peers will detect this within 75 s",
            "short_cause": "it is paused or hung",
        }
    ],
    "node full": [
        {
            "impact": "d@h accepts no new connections",
            "cause": "it is probably at the process limit (+P) or port limit (+Q)",
            "next_step": "check the log",
        }
    ],
    "connection lost": [{"impact": "d@h is no longer reachable", "cause": "no route to h"}],
    "never reached": [
        {"impact": "d@h cannot be reached from here", "cause": "peers are connected to it"}
    ],
    "specified node down": [
        {
            "impact": "d@h is not running",
            "next_step": "start it; alternatively, correct the address",
            "short_step": "start it",
        }
    ],
    "specified node unreachable": [
        {
            "impact": "d@h is unreachable",
            "cause": "no port mapper (epmd) answers at h, so d@h is not found",
            "short_cause": "no port mapper (epmd) answers at h",
        }
    ],
    "mailbox stuck": [
        {
            "impact": "Calls hang at `Quiz.Router` on b@h",
            "cause": "200,000 messages are queued and none was processed in 3 s; it is in Quiz.Router.slow/1",
            "short_cause": "200,000 messages are queued and none was processed in 3 s",
        }
    ],
    "mailbox growing": [
        {
            "impact": "Call latency is rising at `Quiz.Router` on b@h",
            "cause": "200,000 messages are queued and the queue is growing; it is in Quiz.Router.slow/1",
            "short_cause": "200,000 messages are queued and the queue is growing",
        }
    ],
    "mailbox not shrinking": [
        {
            "impact": "Calls are delayed at `Quiz.Router` on b@h",
            "cause": "200,000 messages are queued and the queue is not shrinking; it is in Quiz.Router.slow/1",
            "short_cause": "200,000 messages are queued and the queue is not shrinking",
        }
    ],
    "short mailbox stuck beside a long one": [
        {
            "impact": "Calls hang at `db` on b@h",
            "cause": "60 messages are queued and none was processed in 3 s; it is in Quiz.Router.slow/1",
            "short_cause": "60 messages are queued and none was processed in 3 s",
        }
    ],
    "mailbox slow": [
        {
            "impact": "Calls wait 50 min at `Quiz.Router` on b@h",
            "cause": "30,000 messages are queued and it processes 10 per second; it is in Quiz.Router.slow/1",
            "short_cause": "30,000 messages are queued and it processes 10 per second",
        }
    ],
    "mailbox very slow": [
        {
            "impact": "Calls wait 2 min at `Quiz.Router` on b@h",
            "cause": "60 messages are queued and it processes 30 per minute; it is in Quiz.Router.slow/1",
            "short_cause": "60 messages are queued and it processes 30 per minute",
        }
    ],
    "servers wait for another": [
        {
            "impact": "Calls hang at `quiz_score` on c@h",
            "cause": "60 messages are queued and none was processed in 3 s; it is in Quiz.Router.slow/1",
            "short_cause": "60 messages are queued and none was processed in 3 s",
        },
        {
            "impact": "Calls hang at `Quiz.Router` on a@h",
            "cause": "90 messages are queued and none was processed in 3 s; it is waiting for `quiz_score` on c@h",
            "short_cause": "90 messages are queued and none was processed in 3 s",
        },
        {
            "impact": "Calls hang at `Quiz.Router` on b@h",
            "cause": "90 messages are queued and none was processed in 3 s; it is waiting for `quiz_score` on c@h",
            "short_cause": "90 messages are queued and none was processed in 3 s",
        },
    ],
    "application gave up": [
        {
            "impact": "`quiz` has stopped on b@h; a@h, c@h and d@h still run it",
            "next_step": "run application:ensure_all_started(quiz) on b@h",
        }
    ],
    "application stopped": [
        {
            "impact": "`quiz` has stopped on b@h; a@h, c@h and d@h still run it",
            "next_step": "run application:ensure_all_started(quiz) on b@h",
        }
    ],
    "application runs nowhere": [
        {
            "impact": "No node runs `quiz` any more",
            "cause": "it has stopped on a@h and b@h",
            "next_step": "run application:ensure_all_started(quiz) there",
        }
    ],
    "application starting": [
        {
            "impact": "`quiz` is still starting on b@h",
            "cause": "calls to it there block until its start function returns",
        }
    ],
    "application missing": [
        {
            "impact": "`quiz` is not running on b@h",
            "cause": "a@h, c@h and d@h run it",
            "next_step": "run application:ensure_all_started(quiz) there",
        }
    ],
}
"""The expected messages of each scenario's diagnoses. Empty fields are omitted."""
ERRORS = {
    "no proof of the cookie": "n1@127.0.0.1 could not prove that it knows the cookie, so masterless closed the connection",
    "protocol too old": "n1@127.0.0.1 uses version 5 of the Erlang distribution protocol, but masterless supports only version 6 (OTP 23 and later)",
    "protocol too new": "n1@127.0.0.1 requires version 7 or later of the Erlang distribution protocol, but masterless supports only version 6",
    "handshake too old": "n1@127.0.0.1 is older than OTP 23, the oldest release that masterless supports",
    "not allowed": "n1@127.0.0.1 accepts only nodes on its allow list (net_kernel:allow), and masterless is not on that list",
    "busy": "n1@127.0.0.1 declined the connection for now; masterless will retry",
    "unknown status": "the server listening for n1@127.0.0.1 is not an Erlang node",
    "no response": "n1@127.0.0.1 accepts connections but does not respond: it is paused or hung; check its log and its limits (open files, memory), or try another node's name",
    "process limit": "n1@127.0.0.1 closes new connections immediately: it is probably at its process limit (+P) or port limit (+Q); check its log",
    "oversized frame": "n1@127.0.0.1 sent an oversized message",
    "invalid term": "n1@127.0.0.1 sent an unreadable message (the Erlang term has an unknown tag (255))",
    "distribution header": "n1@127.0.0.1 sent an unreadable message (the message uses a format that was not negotiated)",
    "HTTP server": "the server listening for n1@127.0.0.1 is not an Erlang node",
    "TLS": "n1@127.0.0.1 uses TLS distribution (-proto_dist inet_tls); use the scheme erlangs://, and specify its CA with ?cacert=FILE",
    "no node list": "n1@127.0.0.1 does not report its connected nodes",
    "other cookie": "n1@127.0.0.1 has a different cookie; specify its cookie file with --cookie-file FILE",
    "not registered": "n9@127.0.0.1 is not running: n9 is not registered with the port mapper (epmd) on 127.0.0.1; if the node runs without epmd (-erl_epmd_port), specify it as n9@127.0.0.1:PORT",
    "no epmd": "no port mapper (epmd) responds at 127.0.0.1:PORT (Connection refused), so n1@127.0.0.1 cannot be located; if the node runs without epmd (-erl_epmd_port), specify it as n1@127.0.0.1:PORT, and otherwise start epmd",
}
ADDRESS_ERRORS = {
    "erlang://n1": "invalid address 'erlang://n1'. Use erlang://NAME@HOST[,NAME@HOST...]",
    "erlang://käse@host": "the Erlang node name contains the non-ASCII character 'ä'; specify another node of that cluster",
    "erlang://a@h?cookie=x": "the address contains a credential, which other users could read. Remove it, and use --cookie-file FILE",
    "erlang://a@h": "cannot connect to Erlang nodes because ~/.erlang.cookie does not exist; specify the cookie file with --cookie-file FILE (- for standard input)",
    "erlang://a@h?cookie-file=none": "cannot read the cookie file none: No such file or directory; specify the cookie file with --cookie-file FILE (- for standard input)",
    "erlang://a@h?cookie-file=.": "the cookie file . is not a regular file; specify the cookie file with --cookie-file FILE (- for standard input)",
    "erlang://a@h?cookie-file=empty": "empty does not contain a cookie (a line of 1 to 255 printable ASCII characters); specify the cookie file with --cookie-file FILE (- for standard input)",
    "erlang://a@h?cookie-file=cookie&epmd=0": "epmd= must be the port of the port mapper (epmd), from 1 to 65535",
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
    with pytest.raises(EngineError) as raised:
        open_adapter(address, lambda _fact: None)
    return str(raised.value)


@pytest.mark.slow
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_finding(scenario):
    assert finding_texts(scenario) == FINDINGS[scenario]


@pytest.mark.parametrize("fault", FAULTS)
def test_poll_error(fault):
    assert error_text(fault) == ERRORS[fault]


def test_error_for_a_port_mapper_that_does_not_respond():
    assert epmd_timeout_error("a@h", 4369).detail == (
        "no port mapper (epmd) responds at h:4369 (timed out), so a@h cannot be located; "
        "if the node runs without epmd (-erl_epmd_port), specify it as a@h:PORT"
    )


@pytest.mark.parametrize("address", ADDRESS_ERRORS)
def test_address_error(address, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("XDG_CONFIG_HOME", raising=False)
    (tmp_path / "empty").touch()
    (tmp_path / "cookie").write_text("secret")
    assert address_error(address) == ADDRESS_ERRORS[address]


@pytest.mark.slow
async def test_version_of_a_node():
    async with Fake(NAME, plain(NAME)).up() as fake, watched(fake) as adapter:
        poll = await until(adapter, lambda poll: bool(poll.rows))
    assert poll.rows[NAME].engine == "Erlang/OTP 27 (erts 15.0)"
