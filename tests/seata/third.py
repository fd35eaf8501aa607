"""A service that knows neither Seata nor assent."""
from participant import Participant


class Third(Participant):
    """What it does when it is asked is up to the test."""

    def __init__(self):
        self.act = lambda: None
        self.agrees = True
        super().__init__(self.take_call)
        self.url += "/"

    def take_call(self, _):
        self.act()
        return 200 if self.agrees else 409
