"""For manage.py shell: a new user signs up with allauth, and an old one finds that user in the admin."""
import os

from django.contrib.auth.models import User
from django.test import Client

name, password = "visitor" + os.environ["PGPORT"], "long enough"
answer = Client().post("/accounts/signup/", {
    "username": name, "email": name + "@example.org", "password1": password, "password2": password})
assert answer.status_code == 302, answer.content

staff = Client()
staff.force_login(User.objects.earliest("id"))
assert name in staff.get("/admin/auth/user/").content.decode()
