from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("billing", "r1_sales"), ("catalog", "r3_brands")]
    operations = [
        migrations.AddField("Sale", "brand", models.ForeignKey("catalog.Brand", models.PROTECT, null=True)),
    ]
