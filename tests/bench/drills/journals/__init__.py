"""Continuous writes for the drills.

A *journal* is a sequence of numbered values that one client appends to one range or queue during a
round. `writer` keeps the journals growing, and records when each value was acknowledged. The other
modules store a journal in one system, and read it back from the cluster or from a single replica.
"""
