from alembic import op

revision = "unique_mail"
down_revision = "coupons"


def upgrade():
    with op.get_context().autocommit_block():
        op.create_index("account_by_mail", "account", ["mail"], unique=True, postgresql_concurrently=True)
    op.execute("DROP TABLE trial CASCADE")
