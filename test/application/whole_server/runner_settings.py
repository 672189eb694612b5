"""Settings for Django's test runner.  The servers are named in libpq's environment."""
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "site", "USER": "site"}}
INSTALLED_APPS = ["polls", "django.contrib.auth", "django.contrib.contenttypes", "django.contrib.sessions"]
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
SECRET_KEY = "of a test"
