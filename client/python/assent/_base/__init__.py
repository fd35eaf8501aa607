"""What all other packages use: scopes, calls and handlers."""
