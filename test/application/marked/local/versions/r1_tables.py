"""Before the cluster existed, every server created and seeded its own copies."""
import sqlalchemy as sa
from alembic import op

revision = "tables"
down_revision = None


def upgrade():
    op.create_table("plan", sa.Column("id", sa.Integer, primary_key=True), sa.Column("name", sa.Text, nullable=False),
                    sa.Column("price", sa.Integer, nullable=False), sa.Column("note", sa.Text))
    op.create_table("account", sa.Column("id", sa.Integer, primary_key=True), sa.Column("mail", sa.String(50)),
                    sa.Column("plan_id", sa.Integer, sa.ForeignKey("plan.id"), index=True))
    op.create_table("invoice", sa.Column("id", sa.Integer, primary_key=True), sa.Column("server", sa.Text),
                    sa.Column("account_id", sa.Integer, sa.ForeignKey("account.id")))
    op.execute("INSERT INTO plan (name, price) VALUES ('basic', 5), ('pro', 20)")
    op.execute("INSERT INTO account (mail, plan_id) VALUES ('ada@example.org', 1)")
    op.execute("INSERT INTO invoice (server, account_id) VALUES (current_setting('cluster_name'), 1)")
    op.execute("CREATE VIEW billed AS SELECT server, plan_id FROM invoice JOIN account ON account.id = account_id")
