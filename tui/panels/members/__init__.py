"""The membership views: the matrix of who sees whom, and the table with one row per node."""
