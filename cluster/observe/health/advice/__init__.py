"""The steps that an operator can take for each finding."""
