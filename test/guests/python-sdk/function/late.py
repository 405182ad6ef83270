"""Nothing imports this module by a statement."""

VALUE = "imported in a run"
