"""The wording of the Redis adapter's messages, and of the screens that display them.

After changing a message, rewrite `wording.txt` with

    python -m tests.masterless.adapters.redis.test_wording
"""

from __future__ import annotations

import asyncio
from pathlib import Path
from ssl import SSLCertVerificationError

import pytest

from cluster.observe.health.verdict import brief_verdict
from cluster.values.members import Address
from masterless.adapters.redis.connection import ErrorReply
from masterless.adapters.redis.failures import classify_error
from tests.masterless.adapters.redis.scenarios import access, losses, outages, writes
from tests.masterless.adapters.wording import GoldenMessages
from tui.tabs.recovery import screen as recovery
from tui.tabs.ring import screen as ring

GOLDEN = GoldenMessages(Path(__file__).with_name("wording.txt"), outages, losses, writes, access)
NOBODY = "no Redis server responds at h:1"
ERRORS = [
    (ConnectionRefusedError(111, ""), f"{NOBODY} (Connection refused)"),
    (TimeoutError(), f"{NOBODY} (timed out); it might be paused, hung or overloaded, or not be a Redis server"),
    (UnicodeError(), f"{NOBODY} (invalid host name)"),
    (ValueError(), "h:1 responded, but not with the Redis protocol"),
    (ConnectionResetError(104, ""), "h:1 closed the connection; it might be down behind a proxy or forwarded port, have reached its client limit (maxclients), or require TLS (rediss://)"),
    (SSLCertVerificationError(), "the TLS certificate of h:1 is not trusted (verification failed); specify the CA that signed it with ?cacert=FILE"),
    (ErrorReply("cluster support disabled"), "h:1 is a standalone Redis server; only Redis Cluster is supported"),
    (ErrorReply("NOPERM"), "the user lacks permission on h:1; allow it to run CLUSTER NODES, CLUSTER INFO and INFO"),
    (ErrorReply("max number of clients"), "h:1 has reached its client limit (maxclients): existing connections work, but new ones are rejected. Close some, or raise the limit with CONFIG SET on an open connection. To see the cluster, also specify another node"),
    (ErrorReply("protected mode"), "h:1 is in protected mode and accepts only local connections; connect from its host, or set a password on the server"),
    (ErrorReply("no password is set"), "h:1 has no password, but one was given; omit the password (check $REDISCLI_AUTH too)"),
    (ErrorReply("BUSY Redis"), "h:1 is busy with a script and is not serving clients; stop the script with SCRIPT KILL"),
    (ErrorReply("WRONGPASS"), "h:1 rejected the user name or password; use redis://USER@HOST:PORT with --password-file FILE"),
    (ErrorReply("NOAUTH"), "h:1 requires a password; set $REDISCLI_AUTH, or use --password-file FILE"),
]  # fmt: skip
HOME_SCREENS = [
    ("recording/valkey_moving", 0, (120,), "Valkey is polled", ""),
    ("dead_shard_with_hung_process/replica", 0, (120, 80), "No recovery until r7004 resumes", "once r7002 is back"),
    ("dead_shard_with_hung_process/master", 0, (120, 80), "No recovery until r7002 resumes", "once r7002 is back"),
    ("unknown_address", 0, (80,), "No Redis server responds at 127.0.0.1:7899", ""),
    ("master_stopped_before_first_poll", 0, (120,), "r7803 refuses connections", ""),
    ("stopped_master_without_replica", 0, (120,), "nce r7002 is back", ""),
    ("promoted_replica_dead", 0, (120, 80), "nce r7304 is back", ""),
    ("two_dead_masters", 0, (120, 80), "66% lack a master", ""),
    ("hung_master_recovers", 0, (120,), "5 of 6 alive", ""),
    ("hung_master_recovers", 0, (120,), "lack a master", ""),
    ("hung_master_recovers", 1, (120,), "6 of 6 alive", ""),
    ("new_node_at_master_address/unknown", 0, (120, 80), "No recovery until you promote a replica", ""),
    ("first_poll/restarted_just_now", 0, (120,), "hold no keys", ""),
    ("first_poll/restarted_empty", 0, (120,), "✕ Slots ", ""),
    ("first_poll/all_emptied", 0, (80,), "Slots 0-5460 hold no keys", ""),
    ("all_masters_restart_empty", 1, (80,), "The replicas will drop these keys within seconds.", ""),
    ("new_writes_after_loss", 2, (120,), "5,000 keys are lost", ""),
    ("wrong_announced_port/discovered", 0, (100,), "announces a wrong address", "not noticed"),
    ("wrong_announced_port/listed", 0, (100,), "announces a wrong address", "not noticed"),
    ("busy_master/script", 1, (100,), "is busy with a script", "not noticed"),
    ("busy_master_marked_dead", 0, (100,), "Clients resume when the script ends", "start r7803"),
    ("different_passwords/none", 0, (100,), "r7803 requires a password", ""),
    ("replica_removed/listed", 1, (100,), "r27505 has left", "split"),
]  # fmt: skip
"""Each case has a scenario, the index of an observation, screen widths, a phrase that must be
shown, and one that must not be.
"""


@pytest.mark.slow
@pytest.mark.parametrize("section", GOLDEN.sections)
async def test_messages_match_the_golden_file(section: str) -> None:
    assert await GOLDEN.render(section) == GOLDEN.expected(section)
    assert not await GOLDEN.lines_that_repeat_nodes(section)


@pytest.mark.parametrize(("error", "message"), ERRORS)
def test_poll_errors(error: Exception, message: str) -> None:
    assert classify_error(Address("h:1"), error, tls=False, has_responded=False).detail == message


@pytest.mark.slow
@pytest.mark.parametrize(("section", "index", "widths", "shown", "hidden"), HOME_SCREENS)
async def test_home_screen(
    section: str, index: int, widths: tuple[int, ...], shown: str, hidden: str
) -> None:
    scenario, variant = GOLDEN.sections[section]
    seen = (await scenario.run(variant))[index]
    for width in widths:
        screen = "".join(seen.home(width))
        assert shown in screen
        assert not hidden or hidden not in screen


@pytest.mark.slow
async def test_no_screen_sounds_healthy_during_an_alarm() -> None:
    for recording in outages.RECORDINGS:
        seen = await outages.recording.last(recording)
        if seen.status.reasons:
            screens = "".join((*seen.home(120), *ring.paint(seen.scene, 120, 36).lines()))
            assert "every copy is where it belongs" not in screens, recording
            assert "Nothing is due" not in screens, recording


@pytest.mark.slow
async def test_dashboard_verdict_states_each_death_once() -> None:
    for recording in outages.RECORDINGS:
        seen = await outages.recording.last(recording)
        line = brief_verdict(seen.view, seen.poll.at, 200).text
        assert all(line.count(f"{name} is down") <= 1 for name in seen.view.nodes), line


async def test_overview_forecasts_the_failover_of_a_silent_master() -> None:
    stopped = await outages.master_stopped_before_first_poll.last()
    assert "r7803's successor is elected" in "".join(stopped.home(120))


@pytest.mark.slow
async def test_recovery_screen_waits_for_the_right_event() -> None:
    seen = await outages.promoted_replica_dead.last()
    stages = [stage for incident in seen.status.incidents for stage in incident.stages]
    assert "r7304 to be restarted" in [stage.waiting_on for stage in stages]
    for size in ((120, 36), (80, 24)):
        assert "the election" not in "".join(recovery.paint(seen.scene, *size).lines())
        for variant in outages.dead_shard_with_hung_process.variants:
            scene = (await outages.dead_shard_with_hung_process.last(variant)).scene
            assert "r7002 to be restarted" not in "".join(recovery.paint(scene, *size).lines())


@pytest.mark.slow
async def test_event_for_the_end_of_a_finding() -> None:
    seen = await outages.replica_rejected_by_master.last("idle")
    assert 'Resolved: "Slots 5461-10922 have one copy left" is no longer true' in [
        event.text for event in seen.view.events
    ]


if __name__ == "__main__":
    asyncio.run(GOLDEN.rewrite())
