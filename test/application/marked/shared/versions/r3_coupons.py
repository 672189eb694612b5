"""Runs in one transaction with the revision before it, which has written marked tables."""
import sqlalchemy as sa
from alembic import op

revision = "coupons"
down_revision = "cents"


def upgrade():
    op.create_table("coupon", sa.Column("id", sa.Integer, primary_key=True), sa.Column("code", sa.Text, unique=True),
                    sa.Column("plan_id", sa.Integer, sa.ForeignKey("plan.id")))
    op.create_table("trial", sa.Column("id", sa.Integer, primary_key=True))
    op.execute("SELECT quorum.replicate('coupon'), quorum.replicate('trial')")
    op.execute("INSERT INTO coupon (code, plan_id) VALUES ('WELCOME', 2)")
    op.add_column("account", sa.Column("coupon_id", sa.Integer, sa.ForeignKey("coupon.id")))
