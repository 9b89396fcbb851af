defmodule Quiz.Stray do
  @moduledoc """
  The last clause of a server's callbacks, for unexpected messages.

  A server without such a clause crashes on a stray message, such as
  a late reply or a request from a newer release. A replica would
  lose its answers, and four crashes would stop the application.
  """
  require Logger

  @doc "Logs and drops a cast or a plain message."
  def ignore(message, state) do
    log(message)
    {:noreply, state}
  end

  @doc "Logs a call, and replies with an error."
  def reject(request, state) do
    log(request)
    {:reply, {:error, :unknown_request}, state}
  end

  defp log(message) do
    Logger.warning("#{inspect(self())} ignored #{inspect(message)}")
  end
end
