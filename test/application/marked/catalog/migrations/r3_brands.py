from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("catalog", "r3_cents")]
    operations = [
        migrations.CreateModel("Brand", [
            ("id", models.BigAutoField(primary_key=True)),
            ("name", models.CharField(max_length=50, unique=True))]),
        migrations.CreateModel("Offer", [
            ("id", models.BigAutoField(primary_key=True)),
            ("product", models.ForeignKey("catalog.Product", models.CASCADE))]),
        migrations.RunSQL("SELECT quorum.replicate('catalog_brand'), quorum.replicate('catalog_offer')"),
        migrations.AddField("Product", "brand", models.ForeignKey("catalog.Brand", models.PROTECT, null=True)),
    ]
