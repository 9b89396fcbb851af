"""Pure analysis of facts and client histories: incidents, lost writes and linearizability."""
