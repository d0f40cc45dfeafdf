# Scenarios that revision 2025-11-25 requires, but that do not apply to this server.
server:
  # They need a session, or requests of the server to the client. This server has neither, so that any node can answer any
  # request. Clients of this revision cannot wait for changes.
  - server-sse-multiple-streams
  - tools-call-sampling
  - tools-call-elicitation
  - elicitation-sep1034-defaults
  - elicitation-sep1330-enums
  - resources-subscribe
  - resources-unsubscribe
  # The server sends no log messages to clients. That part of MCP is deprecated.
  - logging-set-level
  - tools-call-with-logging
