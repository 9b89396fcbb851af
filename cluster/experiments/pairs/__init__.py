"""The talk's do/don't pairs. Each runs one scenario with a flawed design and with a correct one."""
