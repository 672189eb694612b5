"""The shared models, as of the last migration."""
from django.db import models


class Brand(models.Model):
    name = models.CharField(max_length=50, unique=True)


class Product(models.Model):
    name = models.CharField(max_length=200, unique=True)
    cents = models.BigIntegerField()
    stock = models.PositiveIntegerField(default=10)
    brand = models.ForeignKey(Brand, models.PROTECT, null=True)

    class Meta:
        indexes = [models.Index(fields=["cents"], name="product_by_price")]
        constraints = [models.CheckConstraint(condition=models.Q(cents__gt=0), name="product_is_not_free")]
