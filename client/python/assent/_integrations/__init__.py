"""The hooks into frameworks."""
