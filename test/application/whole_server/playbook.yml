# The modules have their defaults: they connect as postgres, to wherever libpq's environment points.
- hosts: localhost
  gather_facts: false
  tasks:
    - community.postgresql.postgresql_user: {name: wiki, password: secret}
    - community.postgresql.postgresql_user: {name: wiki_reader, password: other, role_attr_flags: NOINHERIT}
    - community.postgresql.postgresql_db: {name: wiki, owner: wiki}
    - community.postgresql.postgresql_ext: {db: wiki, name: pg_trgm}
    - community.postgresql.postgresql_schema: {db: wiki, name: pages, owner: wiki}
    - community.postgresql.postgresql_privs: {db: postgres, type: database, objs: wiki, privs: CREATE, roles: wiki_reader}
    - community.postgresql.postgresql_privs: {db: wiki, type: schema, objs: pages, privs: USAGE, roles: wiki_reader}
    - community.postgresql.postgresql_privs:
        {db: wiki, type: default_privs, schema: pages, objs: TABLES, privs: SELECT, roles: wiki_reader, target_roles: wiki}
