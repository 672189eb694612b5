from django.db import migrations, models


def to_cents(apps, schema_editor):
    products = apps.get_model("catalog", "Product").objects.using(schema_editor.connection.alias)
    products.update(cents=models.F("cents") * 100)


class Migration(migrations.Migration):
    dependencies = [("catalog", "r1_products")]
    operations = [
        migrations.RenameField("Product", "price", "cents"),
        migrations.AlterField("Product", "cents", models.BigIntegerField()),
        migrations.RunPython(to_cents),
        migrations.AlterField("Product", "name", models.CharField(max_length=200, unique=True)),
        migrations.AddField("Product", "stock", models.PositiveIntegerField(default=10)),
        migrations.RemoveField("Product", "note"),
        migrations.AddConstraint(
            "Product", models.CheckConstraint(condition=models.Q(cents__gt=0), name="product_is_not_free")),
        migrations.AddIndex("Product", models.Index(fields=["cents"], name="product_by_price")),
    ]
