"""Problems between nodes: splits, faulty links, certificates and differing views of the cluster."""
