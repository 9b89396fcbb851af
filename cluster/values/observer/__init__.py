"""The types in the facts of an observer. The protocol uses none of them."""
