"""The local models, as of the last migration."""
from django.db import models


class Sale(models.Model):
    server = models.TextField()
    product = models.ForeignKey("catalog.Product", models.PROTECT)
    brand = models.ForeignKey("catalog.Brand", models.PROTECT, null=True)
