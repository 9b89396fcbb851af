"""Tracking of incidents: each failure of a member, and the stages of the cluster's recovery."""
