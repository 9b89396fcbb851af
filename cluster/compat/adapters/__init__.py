"""Old interfaces of `cluster`, built on the current ones. Only `restored_names.tsv` refers to them."""
