import sqlalchemy as sa
from alembic import op

revision = "cents"
down_revision = "mark"


def upgrade():
    op.execute("UPDATE plan SET price = price + 1")
    op.alter_column("plan", "price", new_column_name="cents", type_=sa.BigInteger, postgresql_using="price * 100")
    op.create_check_constraint("plan_is_not_free", "plan", "cents > 0")
    op.create_unique_constraint("plan_name_key", "plan", ["name"])
    op.drop_column("plan", "note")
    op.add_column("account", sa.Column("active", sa.Boolean, nullable=False, server_default=sa.true()))
    op.alter_column("account", "mail", type_=sa.String(200), nullable=False)
