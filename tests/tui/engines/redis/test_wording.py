"""The wording of the Redis adapter's messages, and of the screens that display them.

After changing a message, rewrite `wording.txt` with

    python -m tests.tui.engines.redis.test_wording
"""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from cluster.membership.members import Address
from tests.tui.engines.redis.scenarios import access, losses, outages, writes
from tests.tui.engines.wording import GoldenMessages
from tui.engines.redis.client import classify_error
from tui.screens import recovery, ring

pytestmark = pytest.mark.wording
GOLDEN = GoldenMessages(Path(__file__).with_name("wording.txt"), outages, losses, writes, access)
NOBODY = "no redis server answers at h:1"
ERRORS = [
    (ConnectionRefusedError(111, ""), f"{NOBODY} (Connection refused)"),
    (TimeoutError(), f"{NOBODY} (no answer)"),
    (UnicodeError(), f"{NOBODY} (that can be no host's name)"),
    (ValueError(), "h:1 speaks, but not as a redis server does"),
    (ConnectionResetError(104, ""), "h:1 hung up; if it speaks TLS, write rediss://"),
    (OSError("certificate verify failed: expired"), "h:1's certificate is not taken (expired); give its CA as ?ssl_ca_certs=FILE"),
    (OSError("cluster support disabled"), "h:1 is a redis server that is in no cluster: there is only itself to look at"),
    (OSError("NOPERM"), "the user at h:1 may not ask; let it run CLUSTER NODES, CLUSTER INFO and INFO"),
    (OSError("max number of clients"), "h:1 takes no more clients (maxclients): who is connected is served, new ones are refused; end some, or raise it with CONFIG SET where a connection is open. Name another node too, to see the cluster"),
    (OSError("protected mode"), "h:1 is in protected mode and answers only on its own machine: look from there, or give it a password"),
    (OSError("no password is set"), "h:1 has no password, and one was given: leave it out (also $REDISCLI_AUTH)"),
    (OSError("BUSY Redis"), "h:1 is busy with a script and answers nobody; SCRIPT KILL ends it"),
    (OSError("WRONGPASS"), "h:1 refused the user or the password; write redis://USER:PASSWORD@HOST:PORT, or give --password-file"),
    (OSError("NOAUTH"), "h:1 wants a password: set $REDISCLI_AUTH, give --password-file FILE, or write redis://USER:PASSWORD@HOST:PORT"),
]  # fmt: skip
HOME_SCREENS = [
    ("recording/valkey_moving", 0, (120,), "Valkey is polled", ""),
    ("dead_shard_with_hung_process/replica", 0, (120, 80), "Nothing until r7004 goes on", "once r7002 is back"),
    ("dead_shard_with_hung_process/master", 0, (120, 80), "Nothing until r7002 goes on", "once r7002 is back"),
    ("unknown_address", 0, (80,), "No redis server answers at 127.0.0.1:7899", ""),
    ("master_stopped_before_first_poll", 0, (120,), "r7803 refuses connections", ""),
    ("stopped_master_without_replica", 0, (120,), "nce r7002 is back", ""),
    ("promoted_replica_dead", 0, (120, 80), "nce r7304 is back", ""),
    ("two_dead_masters", 0, (120, 80), "66% of the slots", ""),
    ("hung_master_recovers", 0, (120,), "5 of 6 alive", ""),
    ("hung_master_recovers", 0, (120,), "unavailable", ""),
    ("hung_master_recovers", 1, (120,), "6 of 6 alive", ""),
    ("new_node_at_master_address/unknown", 0, (120, 80), "Nothing until a replica is told to take over", ""),
    ("first_poll/restarted_just_now", 0, (120,), "hold no keys", ""),
    ("first_poll/restarted_empty", 0, (120,), "✕ Slots ", ""),
    ("first_poll/all_emptied", 0, (80,), "Slots 0-16383 hold no keys", ""),
    ("all_masters_restart_empty", 1, (80,), "In seconds the replicas drop these keys.", ""),
    ("new_writes_after_loss", 2, (120,), "5,000 keys are lost", ""),
    ("wrong_announced_port/discovered", 0, (100,), "announces a wrong address", "not noticed"),
    ("wrong_announced_port/listed", 0, (100,), "announces a wrong address", "not noticed"),
    ("busy_master/script", 1, (100,), "is busy with a script", "not noticed"),
    ("busy_master_marked_dead", 0, (100,), "Clients go on when the script ends", "start r7803"),
    ("different_passwords/none", 0, (100,), "r7803 wants a password", ""),
    ("replica_removed/listed", 1, (100,), "r27505 has left", "split"),
]  # fmt: skip
"""A scenario, the index of an observation, widths, a phrase that is shown, and one that isn't."""


@pytest.mark.parametrize("section", GOLDEN.sections)
async def test_messages_match_the_golden_file(section: str) -> None:
    assert await GOLDEN.render(section) == GOLDEN.expected(section)


@pytest.mark.parametrize(("error", "message"), ERRORS)
def test_poll_errors(error: Exception, message: str) -> None:
    assert classify_error(Address("h:1"), error, tls=False, met=False).detail == message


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


async def test_no_screen_sounds_healthy_during_an_alarm() -> None:
    for case in outages.RECORDINGS:
        seen = await outages.recording.last(case)
        if not seen.status.fine:
            screens = "".join((*seen.home(120), *ring.paint(seen.scene, 120, 36).lines()))
            assert "every copy is where it belongs" not in screens, case
            assert "Nothing is due" not in screens, case


async def test_overview_forecasts_the_failover_of_a_silent_master() -> None:
    stopped = await outages.master_stopped_before_first_poll.last()
    assert "a replica of r7803 is elected" in "".join(stopped.home(120))


async def test_recovery_screen_waits_for_the_right_event() -> None:
    seen = await outages.promoted_replica_dead.last()
    stages = [stage for incident in seen.status.incidents for stage in incident.stages]
    assert "r7304 to be started again" in [stage.waiting_on for stage in stages]
    for size in ((120, 36), (80, 24)):
        assert "the election" not in "".join(recovery.paint(seen.scene, *size).lines())
        for variant in outages.dead_shard_with_hung_process.variants:
            scene = (await outages.dead_shard_with_hung_process.last(variant)).scene
            assert "r7002 to be restarted" not in "".join(recovery.paint(scene, *size).lines())


async def test_event_for_the_end_of_a_finding() -> None:
    seen = await outages.replica_rejected_by_master.last("idle")
    assert "Resolved: slots 5461-10922 have one copy left" in [
        event.text for event in seen.view.events
    ]


if __name__ == "__main__":
    asyncio.run(GOLDEN.rewrite())
