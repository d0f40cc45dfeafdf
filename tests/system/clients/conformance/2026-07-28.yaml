# Scenarios that revision 2026-07-28 requires, but that do not apply to this server: none.
server: []
