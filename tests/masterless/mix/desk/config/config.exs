import Config

# The console gets no log. `Desk` adds a handler that writes to a file.
if Version.match?(System.version(), ">= 1.15.0"),
  do: config(:logger, :default_handler, false),
  else: config(:logger, backends: [])
