"""A DBOS workflow that pays ten installments, each in a transaction.

Its rows are in the database "billing", and its progress in a second one, which DBOS creates.  The
fifth installment needs advisory lock 5 before it commits.  The servers are named in libpq's environment.
"""
from dbos import DBOS, SetWorkflowID, SQLAlchemyDatasource
from sqlalchemy import text

DBOS(config={"name": "billing", "system_database_url": "postgresql://billing@/billing_dbos_sys"})
billing = SQLAlchemyDatasource.create("postgresql://billing@/billing")


@billing.transaction
def pay(number):
    session = billing.sql_session()
    session.execute(text("INSERT INTO installment (number) VALUES (:number)"), {"number": number})
    session.execute(text("SELECT pg_advisory_xact_lock(:number)"), {"number": number})
    return number


@DBOS.workflow()
def pay_all():
    return sum(pay(number) for number in range(1, 11))


DBOS.launch()
with SetWorkflowID("order-1"):
    print("paid", pay_all())
DBOS.destroy()
