"""These tests run with Django's runner.  They need no variable of assent, no web server and no broker."""

from datetime import timedelta

import assent.testing
from assent.django_testing import ClusterTestCase
from django.test import TestCase

from .models import Order, Stock


def read_state():
    return Order.objects.get().status, Stock.objects.get().count


class OrderTests(ClusterTestCase):
    def setUp(self):
        Stock.objects.create(count=5)
        self.client.post("/orders/1/2")

    def test_a_paid_order_is_shipped(self):
        self.client.post("/payments/1/card-4")
        self.assertEqual([message.payload for message in self.cluster.list_messages()], [{"order": 1}])
        self.assertEqual(read_state(), ("shipped", 3))

    def test_an_unpaid_order_is_closed_after_three_days(self):
        self.cluster.skip(timedelta(days=2, hours=23))
        self.assertEqual(read_state(), ("open", 3))
        self.cluster.skip(timedelta(hours=2))
        self.assertEqual(read_state(), ("closed", 5))

    def test_a_late_payment_is_refunded(self):
        self.cluster.skip(timedelta(days=4))
        self.client.post("/payments/1/card-4")
        self.assertEqual(self.cluster.list_messages()[-1].payload, {"payment": "card-4"})


class TestsWithoutNode(TestCase):
    def test_a_payment_signals_its_order(self):
        with assent.testing.record() as recording:
            self.client.post("/payments/1/card-4")
        self.assertEqual([(command.verb, command.xid) for command in recording.processes], [("signal", "order-1")])

    def test_a_step_names_the_fixture(self):
        Stock.objects.create(count=5)
        with self.assertRaisesRegex(assent.Error, "ClusterTestCase"), self.assertLogs("django.request"):
            self.client.post("/orders/1/2")
