"""The simulated runs and the observers whose statements are judged."""
