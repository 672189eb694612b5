from django.db import migrations, models


class Migration(migrations.Migration):
    operations = [
        migrations.CreateModel("Product", [
            ("id", models.BigAutoField(primary_key=True)),
            ("name", models.CharField(max_length=50)),
            ("price", models.IntegerField()),
            ("note", models.TextField(null=True))]),
        migrations.RunSQL("INSERT INTO catalog_product (name, price) VALUES ('pen', 2), ('book', 15)"),
    ]
