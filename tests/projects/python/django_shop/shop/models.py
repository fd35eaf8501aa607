from django.db import models


class Stock(models.Model):
    count = models.IntegerField()


class Order(models.Model):
    status = models.TextField(default="open")
