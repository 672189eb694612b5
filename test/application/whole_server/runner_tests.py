"""Tests for Django's runner, which gives each class to a process with a clone of the test database."""
import os

from django.contrib.auth.models import Permission
from django.db import IntegrityError, connection, transaction
from django.test import TestCase, TransactionTestCase

from polls.models import Choice, Question


class RolledBack(TestCase):
    def test_clone_has_the_rows_of_the_migrations(self):
        self.assertRegex(connection.settings_dict["NAME"], r"^test_site_\d$")
        self.assertTrue(Permission.objects.filter(codename="add_question").exists())

    def test_cascade(self):
        question = Question.objects.create(text="why?")
        question.choice_set.create(text="because")
        question.delete()
        self.assertEqual(Choice.objects.count(), 0)


class Committed(TransactionTestCase):
    """After each test the runner truncates all tables."""

    reset_sequences = True

    def test_first_id(self):
        self.assertEqual(Question.objects.create(text="who?").id, 1)

    def test_first_id_again(self):
        self.assertEqual(Question.objects.create(text="what?").id, 1)
        if "WAIT_FOR_FAILOVER" in os.environ:
            connection.cursor().execute("SELECT pg_sleep(3600)")

    def test_foreign_key_is_checked_at_commit(self):
        with self.assertRaises(IntegrityError), transaction.atomic():
            Choice.objects.create(question_id=4711, text="nobody's")
