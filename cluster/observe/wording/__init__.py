"""Describes events, incidents and findings in sentences.

Logic never reads a message's wording, with these exceptions:

- `cluster.observe.fold.older_faults` reads the fixed descriptions of faults that nodes before 0.17 report.
- `fit_sentence` shortens a text that has no short form, and it reads only the punctuation.
- `without_outcome` only omits a repetition.
"""
