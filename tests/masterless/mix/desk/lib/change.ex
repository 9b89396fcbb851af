defmodule Desk.Change do
  def made?(change), do: Atom.to_string(change) in ~w(CHANGES)
end
