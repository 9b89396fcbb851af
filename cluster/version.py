"""The version of masterless, which the package metadata also uses."""

VERSION = "0.14.0"
