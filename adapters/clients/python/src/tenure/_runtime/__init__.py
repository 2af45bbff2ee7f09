"""Performs the steps of the core, in threads or in an event loop."""
