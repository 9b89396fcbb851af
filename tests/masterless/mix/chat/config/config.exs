import Config

config :logger, level: :warning

config :shop, ShopWeb.Endpoint,
  server: false,
  code_reloader: true,
  secret_key_base: String.duplicate("test", 16),
  live_view: [signing_salt: "testtest"],
  pubsub_server: Shop.PubSub
