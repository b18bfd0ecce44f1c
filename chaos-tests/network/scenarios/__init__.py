"""The scenarios. Each gets a lab without members, and leaves cleaning up to its caller."""
