from alembic import context
from sqlalchemy import create_engine

with create_engine("postgresql+psycopg2://").connect() as connection:
    context.configure(connection=connection, version_table="shared_version")
    with context.begin_transaction():
        context.run_migrations()
