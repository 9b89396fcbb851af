"""Decodes the traffic that the proxies of `mix` have captured, and reports it as facts.

    chunk -> packets -> sampling -> signals -> fates -> names, libraries, counts -> facts

Each connection has an atom cache that any packet's header can change, so `packets` reads every
header. Decoding a body costs about a hundred times more, so `sampling` limits the number of bodies,
and `prefix` limits the work for each. `signals` recognizes calls, replies and exits, and `fates`
follows each message until it is delivered and answered. `decoder` connects these steps and does no
I/O. `tap` schedules the decoder, asks the nodes for the names of processes, and emits the facts.

The protocol is described at https://www.erlang.org/doc/apps/erts/erl_dist_protocol.html.
"""
