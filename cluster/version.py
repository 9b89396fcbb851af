"""The version of masterless, which the package metadata also uses."""

VERSION = "0.16.0"
