"""The test suite. docs/contributing/development.md describes how to run it.

**Layout.** `cluster`, `tui`, `talk` and `masterless` mirror the source tree. `system` has the suites that
cross folders, and `support` has the helpers that many tests share. `compat` tests the formats of earlier
releases, `docs` tests and generates the manual, `policy` tests the repository and CI, and `bench` has the
benchmarks.

**Marks.** `pyproject.toml` defines the marks, which assign each test to a stage of CI.
`tests/policy/test_stage_coverage.py` fails if a test belongs to no stage.

- Mark a test `real` if it starts processes, or needs a server, a browser or another optional program.
- Mark a test `slow` if it needs more than about 50 ms of CPU time per case, including its fixtures.
- Also mark it `long` if it needs more than a second per case, or has many cases.
- A test that is both `slow` and `real` runs only in `.ci/full`, unless you also mark it `smoke`.
- The fault tests of real Cassandra, CouchDB and RabbitMQ clusters have the mark `sweep`.

**Seeds.** If a test has a parameter named `seed`, all values after the first two are marked `sweep`
automatically. List a seed that reproduces a bug first, or give the parameter another name.

**Clocks.** An asynchronous test without the mark `real` runs on the event loop in `tests/support/idle_clock.py`,
on which load can't expire a timeout and a sleep takes no real time. In a synchronous test, call
`run_on_idle_clock` instead of `asyncio.run`. That clock skips ahead during any child process that
`asyncio.create_subprocess_exec` didn't start, so a test that waits for one needs the mark `real`.
Tests on real time must poll for a condition with a generous deadline. Assertions about CPU time belong
in `tests/bench/`.

**Ports.** Tests run in parallel. Use `free_port` and `TcpServer` from `tests/support/loopback.py`, so that a
test never connects to another test's server or leaves a connection open. Give a server that restarts a
`free_address` instead of port 0, because the kernel can reassign that port while the server is down.

**Order.** To find a test that depends on another file, add `--shuffle-files SEED`, which runs the files
in a random order.

**Other versions.** The test of RabbitMQ with Khepri requires `$RABBITMQ_4`, the path of a conda
environment with `rabbitmq-server` 4.2. The real etcd tests run again with the server program in
`$NEW_ETCD`. `.ci/full` builds etcd 3.7 for them, which requires Go. `tests/policy/test_lowest_tools.py`
installs and runs the lowest versions of the test tools that `pyproject.toml` allows.
`tests/masterless/adapters/cassandra/servers.py` describes how to install Cassandra.

**Tools.** The manual lists the main drills and sweeps. Run these further ones with `python -m`:

- `tests.system.truth.drill 0 19` counts false and unknown verdicts under unannounced faults.
- `tests.system.truth.drill.promises 0 199` compares what `status` says about clients with real requests.
  With a single seed, it prints every verdict and every failed request.
- `tests.system.truth.drill.steadiness 0 11` counts the changes of a verdict during a lasting fault.
- `tests.cluster.sim.repeat_sweep 1 500` checks that a repeated write takes effect once.
- `tests.cluster.sim.restart_sweep 1 500` judges the schedule `restarts` with `status`.
- `tests.cluster.client.key_ledger 1 20` compares lists of keys with a ledger.
- `tests.bench.fuzz --packets 1000000` sends corrupt packets to simulated nodes.
- `tests.bench.interrupted_talk` checks the bundled talk at speaking pace.
- `tests.bench.routes.compare` compares the reason codes of a direct connection and of SSH.
- `tests.bench.libring EBIN` checks that a real libring doesn't keep masterless as a member.
- `tests.masterless.mix.live_view` checks the manual's LiveView workload on real Phoenix.
- `tests.docs.code_tour_breaks` checks that a test fails for each line that "Read the code" explains.
- `tests.docs.site_preview DIR` regenerates the image for link previews from a built site.
"""
