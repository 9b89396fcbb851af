"""Tests of the `--via` tunnels against a real sshd and a real Kubernetes API server, in isolated
network namespaces.

masterless runs in a namespace that can't reach the nodes of a drill directly. `.ci/install` fetches
both servers. The slow tests in `tests/system/real/test_routes.py` run the short cases, and
`compare.py` compares a direct connection with SSH under each fault.

The tests cover these routes:

- SSH: OpenSSH 9.2, with a healthy, killed, paused and split cluster of Redis, etcd, Cassandra,
  CouchDB, RabbitMQ, Serf, Erlang and masterless.
- SOCKS and `--map`: Redis, through the listeners of `ssh -D` and `ssh -L`.
- Kubernetes: Redis, Erlang and masterless pods, with `kubectl` and API server 1.34.3, the
  documented role, and a stand-in for the kubelet.
"""
