"""The blind drill: unannounced faults, observers that see only a part, and a judge that sends requests.

`cluster` injects the faults and opens the observers. `judge` compares the fields of each verdict with
the simulator, and `operator` follows the advice. `run` plays one seed.
An observer reads all nodes, all but one, or one side. The judge sends its requests once the faults are
detected, and also tests each "Safe" of `status --without`.
`promises` adds cut links, joins and undone drains, and judges only what `status` says about clients.
`watch` keeps a dashboard open during a lasting fault, and `steadiness` measures its verdicts.
"""
