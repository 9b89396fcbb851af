"""Tests of the `--via` tunnels against a real sshd and a real Kubernetes API server, in isolated
network namespaces.
"""
