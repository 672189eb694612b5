"""For manage.py shell: one transaction that writes a shared and a local table."""
from django.db import transaction
from django.db.models import F

from billing.models import Sale
from catalog.models import Brand, Product

with transaction.atomic():
    Product.objects.filter(name="book").update(stock=F("stock") - 1)
    Sale.objects.create(server="sold", product=Product.objects.get(name="book"), brand=Brand.objects.get())
