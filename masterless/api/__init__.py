"""The parts of the public API that need the cluster view: inspection, recordings and simulation."""
