"""A shop on Django.  An order reserves stock, sends an event, and waits for its payment."""
