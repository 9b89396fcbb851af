"""Tests of the compatibility with earlier releases.

Each directory has the files that one release produced, which must not be edited. Only the directory
of the latest release has client programs, and the JSON keys of its outputs.

- 0.1: 04459d9 and 72649a08
- 0.2 to 0.15, in order: 0dc9d3c8, 90ce9053, 10ed8c7e, 3a8bb7d1, 05f5b099, 7aca0034, b78dddbf,
  3531f545, 982cd0bb, c4ec328b, 9d1e5068, d247aaac, fa3ea6bc and 02329776
- 0.16, the latest release: 04d3d2dd
"""
