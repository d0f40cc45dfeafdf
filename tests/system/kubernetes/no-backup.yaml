# The one value without a default.
settings: { backup: none }
