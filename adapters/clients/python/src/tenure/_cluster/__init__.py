"""Gets a request to a server that knows its outcome."""
