"""Drills: seeded fault injection tests on real external systems. They compare the health that
`masterless status` reports with the results of real client requests.
"""
