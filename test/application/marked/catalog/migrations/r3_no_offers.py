from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("catalog", "r3_brands")]
    operations = [
        migrations.DeleteModel("Offer"),
        migrations.RunSQL("INSERT INTO catalog_brand (name) VALUES ('Acme')"),
    ]
