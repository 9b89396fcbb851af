"""The version of masterless. The package metadata is read from here."""

VERSION = "0.2.0"
