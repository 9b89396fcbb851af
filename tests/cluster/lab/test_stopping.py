"""Tests of stopping a local cluster of node processes (`Lab`)."""

from __future__ import annotations

import signal

from cluster.lab.cluster import Lab, LabOptions
from cluster.lab.demo import listen_for_stop_signals
from cluster.lab.lab_facts import LabError, LabFactEmitter
from tests.cluster.runtime.failures import raises_kind


async def test_sighup_stays_ignored_under_nohup() -> None:
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        with listen_for_stop_signals():
            assert signal.getsignal(signal.SIGHUP) is signal.SIG_IGN
            assert signal.getsignal(signal.SIGTERM) is not signal.SIG_DFL
        assert signal.getsignal(signal.SIGHUP) is signal.SIG_IGN
    finally:
        signal.signal(signal.SIGHUP, before)


async def test_stopped_lab_cannot_be_started() -> None:
    lab = Lab(LabOptions(nodes=1), LabFactEmitter(lambda _fact: None))
    await lab.stop()
    with raises_kind(LabError, "lab-stopped"):
        await lab.start()
    assert not lab.http_addresses_by_node()
    assert not lab.root.exists()
