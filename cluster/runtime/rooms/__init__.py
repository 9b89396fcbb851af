"""The worker process that runs user-defined rooms."""
