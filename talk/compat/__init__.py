"""Old interfaces of `talk`, built on the current ones. Only the tables of `cluster.compat` refer to them."""
