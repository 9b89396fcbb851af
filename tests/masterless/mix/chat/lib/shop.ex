defmodule Shop do
  use Application

  def start(_type, _args) do
    children = [{Phoenix.PubSub, name: Shop.PubSub}, ShopWeb.Endpoint]
    Supervisor.start_link(children, strategy: :one_for_one)
  end
end

defmodule Shop.Chat do
  def post(id) do
    File.touch!(row(id))
    Phoenix.PubSub.broadcast(Shop.PubSub, "chat", {:posted, id})
  end

  def posted?(id), do: File.exists?(row(id))

  defp row(id), do: Path.join(System.fetch_env!("DATABASE"), "#{id}")
end

defmodule ShopWeb.ChatLive do
  use Phoenix.LiveView

  def mount(_params, _session, socket) do
    if connected?(socket), do: Phoenix.PubSub.subscribe(Shop.PubSub, "chat")
    {:ok, assign(socket, latest: nil)}
  end

  def handle_info({:posted, id}, socket), do: {:noreply, assign(socket, latest: id)}

  def render(assigns), do: ~H"<p>{@latest}</p>"
end

defmodule ShopWeb.ChatChannel do
  use Phoenix.Channel

  def join("room:lobby", _payload, socket) do
    Phoenix.PubSub.subscribe(Shop.PubSub, "chat")
    {:ok, socket}
  end

  def handle_info({:posted, id}, socket), do: {:noreply, assign(socket, latest: id)}
end

defmodule ShopWeb.UserSocket do
  use Phoenix.Socket

  channel "room:*", ShopWeb.ChatChannel

  def connect(_params, socket, _info), do: {:ok, socket}
  def id(_socket), do: nil
end

defmodule ShopWeb.Router do
  use Phoenix.Router
  import Phoenix.LiveView.Router

  pipeline :browser do
    plug :accepts, ["html"]
    plug :fetch_session
    plug :fetch_live_flash
    plug :protect_from_forgery
  end

  scope "/" do
    pipe_through :browser
    live "/chat", ShopWeb.ChatLive
  end
end

defmodule ShopWeb.Endpoint do
  use Phoenix.Endpoint, otp_app: :shop

  socket "/live", Phoenix.LiveView.Socket
  socket "/socket", ShopWeb.UserSocket

  plug Phoenix.CodeReloader
  plug Plug.Parsers, parsers: [:urlencoded]
  plug Plug.Session, store: :cookie, key: "shop", signing_salt: "testtest"
  plug ShopWeb.Router
end
