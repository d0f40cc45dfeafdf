# The images of 0.6.0. Its chart takes all other values of the guide.
image: { tag: "0" }
mcpGateway:
  image: &tools registry.example.com/quorate-tools:0
workers:
  refunds:
    image: *tools
