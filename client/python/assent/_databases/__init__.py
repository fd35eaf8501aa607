"""Local transactions on drivers' connections."""
