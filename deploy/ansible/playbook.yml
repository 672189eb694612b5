# Makes the Debian hosts of the group pg_quorum one cluster; inventory.yml lists the variables.
#
# It creates the cluster only if no other host is a member, which restarts the first host's server.
# Later runs join new and reinstalled hosts.  They restart no member, even for a new package.

- name: Set up a pg_quorum cluster
  hosts: pg_quorum
  become: true
  gather_facts: false
  any_errors_fatal: true
  vars:
    version: "{{ pg_quorum_package | basename | regex_replace('^postgresql-([0-9]+)-.*', '\\1') }}"
    cluster_name: "{{ pg_quorum_cluster | default('main') }}"
    cluster: "{{ version }}/{{ cluster_name }}"
    quorumctl: /usr/lib/postgresql/{{ version }}/bin/quorumctl
    password_file: /etc/postgresql-common/pg_quorum-{{ version }}-{{ cluster_name }}.pw
    first: "{{ groups.pg_quorum[0] }}"
    nodes: "{{ groups.pg_quorum | map('extract', hostvars, 'pg_quorum_node') | list }}"
    is_new_cluster: "{{ nodes[1:] | selectattr('is_member') | list == [] }}"

    # A member has the password already, and it may have been rotated.
    as_node: >-
      {{ ['--json', '--cluster', cluster, '--name', pg_quorum_node.name, '--host', pg_quorum_node.host]
         + ([] if pg_quorum_node.is_member else ['--password-file', password_file]) }}

  tasks:
    - name: Check the inventory
      ansible.builtin.assert:
        that:
          - ansible_play_hosts | length == groups.pg_quorum | length
          - pg_quorum_package | basename is match('postgresql-[0-9]+-pg-quorum_.*[.]deb$')
          - pg_quorum_database | length > 0
          - pg_quorum_password | length > 0
        fail_msg: Do not use --limit, since any host may be a member. Set the variables of inventory.yml.
        quiet: true

    - name: Copy the package
      ansible.builtin.copy:
        src: "{{ pg_quorum_package }}"
        dest: /var/cache/postgresql-{{ version }}-pg-quorum.deb
        mode: "0644"
      register: package

    - name: Update the package lists
      ansible.builtin.apt:
        update_cache: true
      when: package is changed

    - name: Stop here with --check, because the rest needs the package
      ansible.builtin.meta: end_play
      when: ansible_check_mode

    - name: Install the package, and PostgreSQL with it
      ansible.builtin.apt:
        deb: /var/cache/postgresql-{{ version }}-pg-quorum.deb

    - name: Create a server if there is none
      ansible.builtin.command:
        argv: [pg_createcluster, "{{ version }}", "{{ cluster_name }}", --start]
        creates: /etc/postgresql/{{ cluster }}/postgresql.conf

    - name: Store the peer role's password
      ansible.builtin.copy:
        content: "{{ pg_quorum_password }}\n"
        dest: "{{ password_file }}"
        mode: "0600"
      no_log: true
      diff: false

    # init and join enable the timer of "quorumctl heal", whose service reads this file.
    - name: Store the command that renews the backups after a rebuild
      ansible.builtin.copy:
        content: "AFTER={{ pg_quorum_heal_after | quote }}\n"
        dest: /etc/default/pg_quorum-heal-{{ version }}-{{ cluster_name }}
        mode: "0600"
      when: pg_quorum_heal_after is defined

    # ---- what is there ----

    - name: Find the server
      ansible.builtin.command:
        argv: [pg_lsclusters, --json, "{{ version }}", "{{ cluster_name }}"]
      register: listed
      changed_when: false

    # A file tells this even while the server is down.
    - name: Find out whether it is a member
      ansible.builtin.stat:
        path: "{{ (listed.stdout | from_json)[0].pgdata }}/pg_quorum/pgsql_tmp_journal/identity"
      register: identity

    - name: Describe the node
      ansible.builtin.set_fact:
        pg_quorum_node:
          name: "{{ pg_quorum_name | default(inventory_hostname | lower | regex_replace('[^a-z0-9_-]', '-')) }}"
          host: "{{ pg_quorum_host | default(ansible_host | default(inventory_hostname)) }}"
          is_member: "{{ identity.stat.exists }}"

    - name: Start the members, or the server to adopt
      ansible.builtin.systemd:
        name: postgresql@{{ version }}-{{ cluster_name }}
        state: started
      when:
        - not (listed.stdout | from_json)[0].running
        - pg_quorum_node.is_member or is_new_cluster and inventory_hostname == first

    # ---- the first node ----

    - name: Create the database
      ansible.builtin.command:
        argv: [runuser, -u, postgres, --, psql, -XAt, --cluster, "{{ cluster }}", -d, postgres,
               -v, ON_ERROR_STOP=1, -v, "name={{ pg_quorum_database }}"]
        chdir: /
        stdin: >-
          SELECT format('CREATE DATABASE %I', :'name')
          WHERE :'name' NOT IN (SELECT datname FROM pg_database) \gexec
      register: created
      changed_when: created.stdout != ''
      when: is_new_cluster and inventory_hostname == first

    - name: Create the cluster, with all databases of the first host
      ansible.builtin.command:
        argv: >-
          {{ [quorumctl, 'init', '--dbname', pg_quorum_database, '--all-databases', '--restart',
              '--peers', nodes | map(attribute='host') | join(',')]
             + as_node + pg_quorum_init_options | default([]) }}
      register: init
      changed_when: init.rc == 0 and (init.stdout | from_json).steps != []
      when: is_new_cluster and inventory_hostname == first

    # ---- the other nodes ----

    - name: Wait for a quorum
      ansible.builtin.command:
        argv: ["{{ quorumctl }}", status, --json, --cluster, "{{ cluster }}"]
      register: status
      changed_when: false
      failed_when: status.rc not in [0, 6]
      until: status.rc in [0, 6]
      retries: 30
      delay: 2
      when: pg_quorum_node.is_member or is_new_cluster and inventory_hostname == first

    - name: Admit the new hosts
      ansible.builtin.command:
        argv: "{{ [quorumctl, 'allow', '--json', '--cluster', cluster] + newcomers }}"
      vars:
        newcomers: "{{ nodes | rejectattr('is_member') | map(attribute='host') | list }}"
      register: allow
      changed_when: allow.rc == 0 and (allow.stdout | from_json).steps != []
      throttle: 1
      when: pg_quorum_node.is_member and newcomers != []

    - name: Join
      vars:
        members: >-
          {{ (groups.pg_quorum | map('extract', hostvars, 'status') | selectattr('stdout', 'defined')
              | map(attribute='stdout') | first | from_json).nodes }}
        donors: >-
          {{ members | selectattr('is_voter') | selectattr('reachable') | rejectattr('role', 'eq', 'witness')
             | rejectattr('node_name', 'eq', pg_quorum_node.name) | list }}

        # The cluster still lists a host that was reinstalled.
        replace: >-
          {{ [] if pg_quorum_node.is_member else
             ['--rebuild'] + (['--delete-local-data'] if pg_quorum_replace_data | default(false) | bool else [])
             if pg_quorum_node.name in members | map(attribute='node_name') else
             ['--replace-data'] }}

        # A member gets only the options that say which role it is to end up with.
        is_voter: "{{ pg_quorum_node.name in members | selectattr('is_voter') | map(attribute='node_name') }}"
        role_options: >-
          {{ ['--witness', '--voter', '--allow-fewer-copies'] + ([] if is_voter | bool else ['--learner']) }}
        options: >-
          {{ pg_quorum_join_options | default([]) | select('in', role_options) | list
             if pg_quorum_node.is_member else pg_quorum_join_options | default([]) }}
        join: "{{ [quorumctl, 'join', '--via', donors[0].conninfo] + as_node + replace + options }}"
      when: donors != [] or pg_quorum_node.name not in members | selectattr('reachable') | map(attribute='node_name')
      block:
        - name: Check that no data would be lost (pg_quorum_replace_data allows that)
          ansible.builtin.command:
            argv: "{{ join + ['--dry-run'] }}"
          register: plan
          changed_when: false
          failed_when: plan.rc != 0 or (plan.stdout | from_json).only_on_this_server | default([]) != []
          when: not pg_quorum_node.is_member and not pg_quorum_replace_data | default(false) | bool

        # On a member, this finishes an interrupted join.  6 means that another node has trouble.
        - name: Join the cluster
          ansible.builtin.command:
            argv: "{{ join }}"
          register: joined
          changed_when: joined.rc in [0, 6] and (joined.stdout | from_json).steps != []
          failed_when: joined.rc not in [0, 6]
          throttle: 1

    - name: Show the warnings of quorumctl
      ansible.builtin.debug:
        var: warnings
      vars:
        warnings: >-
          {{ [init, joined] | selectattr('stdout', 'defined') | map(attribute='stdout') | map('from_json')
             | map(attribute='warnings') | flatten }}
      when: warnings != []

    - name: Wait until all nodes are healthy
      ansible.builtin.command:
        argv: ["{{ quorumctl }}", status, --cluster, "{{ cluster }}"]
      register: health
      changed_when: false
      until: health.rc == 0
      retries: 30
      delay: 2

    # ---- one address for clients ----

    - name: Set up HAProxy on each host
      when: pg_quorum_proxy | default(false) | bool
      block:
        - name: Start the health endpoint
          ansible.builtin.systemd:
            name: pg_quorum-health@{{ version }}-{{ cluster_name }}
            enabled: true
            state: started

        - name: Install HAProxy
          ansible.builtin.apt:
            name: haproxy
            update_cache: true
            cache_valid_time: 3600

        # A join may have changed the port.
        - name: Find the server again
          ansible.builtin.command:
            argv: [pg_lsclusters, --json, "{{ version }}", "{{ cluster_name }}"]
          register: listed
          changed_when: false

        # On Debian, a host's own name means loopback.  Clients of the proxy would then get in by the
        # rules of pg_hba.conf for local connections.  So each name is resolved on another host.
        - name: Find the address of the next host
          ansible.builtin.command:
            argv: [getent, ahosts, "{{ next_node.host | regex_replace(with_port, '\\1\\2') }}"]
          vars:
            next_node: "{{ nodes[(groups.pg_quorum.index(inventory_hostname) + 1) % nodes | length] }}"
            with_port: '^(?:\[(.*)\](?::[0-9]+)?|([^:]*):[0-9]+)$'
          register: next_address
          changed_when: false

        - name: Configure HAProxy
          ansible.builtin.copy:
            content: >-
              {{ lookup('file', playbook_dir + '/../haproxy/haproxy.cfg', rstrip=false)
                 | regex_replace('(?m)(^    server .*\n)+', servers) }}
            dest: /etc/haproxy/haproxy.cfg
            mode: "0644"
            backup: true
            validate: /usr/sbin/haproxy -c -f %s
          vars:
            servers: |
              {% for host in groups.pg_quorum %}
                  server {{ hostvars[host].pg_quorum_node.name }} {{
                    hostvars[groups.pg_quorum[loop.index0 - 1]].next_address.stdout.split()[0] }}:{{
                    (hostvars[host].listed.stdout | from_json)[0].port }}
              {% endfor %}
          register: proxy_configuration

        - name: Start HAProxy, or reload it
          ansible.builtin.systemd:
            name: haproxy
            enabled: true
            state: "{{ 'reloaded' if proxy_configuration is changed else 'started' }}"
