import sqlalchemy as sa
from alembic import op

revision = "invoices"
down_revision = "tables"


def upgrade():
    op.add_column("invoice", sa.Column("cents", sa.BigInteger))
    op.execute("UPDATE invoice SET cents = plan.cents FROM account JOIN plan ON plan.id = plan_id"
               " WHERE account.id = account_id")
    op.create_index("account_by_coupon", "account", ["coupon_id"])
