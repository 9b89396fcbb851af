"""The panels that lie over a screen: the help, the explanations and the start-up progress."""
