"""The interactive simulation behind `masterless sim`."""
