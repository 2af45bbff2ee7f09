"""Where the servers are, and how the client and the servers prove themselves."""
