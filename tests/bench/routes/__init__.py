"""Tests of the routes against a real sshd and a real Kubernetes API server, on the rig of the drills."""
