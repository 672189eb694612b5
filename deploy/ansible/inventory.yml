# An example for playbook.yml.  The first host's server is adopted, and the others become its clones.
pg_quorum:
  hosts:
    db1:
    db2:
    db3:
  vars:
    # What "make deb" has built.  Its name tells the version of PostgreSQL.
    pg_quorum_package: "{{ lookup('fileglob', playbook_dir + '/../../build/deb/postgresql-15-*.deb') }}"

    # The setting quorum.database.  It is created if necessary; all others are replicated too.
    pg_quorum_database: app

    # The peer role's password.  This creates a file for it; ansible-vault serves as well.
    pg_quorum_password: "{{ lookup('password', inventory_dir + '/peer.pw') }}"

    # Optional, also for single hosts:
    #   pg_quorum_host          where the other nodes reach it; by default, where Ansible does
    #   pg_quorum_name          the node's name; by default, from its name here
    #   pg_quorum_cluster       the name of Debian's cluster; by default, main
    #   pg_quorum_init_options  for quorumctl init, such as ['--tls', 'sslmode=verify-full ...']
    #   pg_quorum_join_options  for a host's first join, such as ['--waldir', '/wal/main'] or ['--witness']
    #   pg_quorum_heal_after    renews the backups after a node that archives has rebuilt itself
    #   pg_quorum_replace_data  true DELETES the databases of a server that joins
    #   pg_quorum_proxy         true REPLACES the configuration of HAProxy, which it installs: port 5000
    #                           of the host then reaches the writer, and 5001 a follower.  Set it for all hosts.
