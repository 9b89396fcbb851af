"""Problems of the stored data: lost writes, missing replicas, disk space and the ring's options."""
