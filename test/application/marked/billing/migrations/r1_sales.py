from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("catalog", "r1_products")]
    operations = [
        migrations.CreateModel("Sale", [
            ("id", models.BigAutoField(primary_key=True)),
            ("server", models.TextField()),
            ("product", models.ForeignKey("catalog.Product", models.PROTECT))]),
        migrations.RunSQL("INSERT INTO billing_sale (server, product_id) VALUES (current_setting('cluster_name'), 1)"),
    ]
