"""Changes rows that are there, and the schema again in the same transaction."""
from django.contrib.postgres.operations import BtreeGistExtension, CITextExtension, HStoreExtension, TrigramExtension
from django.db import migrations, models


def give_levels(apps, schema_editor):
    Customer = apps.get_model("shop", "Customer")
    Voucher = apps.get_model("shop", "Voucher")
    Customer.objects.filter(points__gt=50).update(level="old")
    for customer in Customer.objects.filter(level="old").order_by("id")[:20]:
        customer.tags = ["loyal", customer.name]
        customer.save()
        Voucher.objects.create(code=f"v{customer.id}").customers.add(customer)


class Migration(migrations.Migration):
    dependencies = [("shop", "0002_next")]
    operations = [
        CITextExtension(),
        HStoreExtension(),
        TrigramExtension(),
        BtreeGistExtension(),
        migrations.RunPython(give_levels, migrations.RunPython.noop),
        migrations.RunSQL("SET CONSTRAINTS ALL IMMEDIATE", migrations.RunSQL.noop),
        migrations.AlterField("customer", "level",
                              models.CharField(max_length=10, default="new", unique=False, null=True)),
    ]
