"""The panels and drawing helpers that several tabs share."""
