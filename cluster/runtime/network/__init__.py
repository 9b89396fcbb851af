"""The UDP and TCP transport of a node. `datagrams` and `links` are its entry points."""
