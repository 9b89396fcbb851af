"""Health checks for an etcd cluster. `checker` runs all of them."""
