"""Seeds whose plans are written out, so that no new entry of a table is added to them."""
from episodes import Plan


def _plan(rows, ddl, maintenance, faults, disturbances, tables, all_ddl='', databases='', **rest):
    return Plan(rows.split(), ddl.split(), maintenance.split(), faults.split(), disturbances.split(), tables.split(),
                databases=databases.split(), configures=False, all_ddl=all_ddl.split(), **rest)


# `make check` runs these, and the phase long-chaos all of them.
CHECK_SEEDS = [100, 8, 2]

FIXED_SETUPS = {100: 'server', 8: 'marked', 2: 'other', 4: 'other', 10: 'other'}

FIXED_PLANS = {
    # Odd names, and an application in LATIN1.
    100: _plan(rows='bank upsert swap cascade move toast large-object sequence accents',
               ddl='column index table owner accented-column',
               maintenance='node-vacuum monitor',
               faults='terminate kill restart switchover',
               disturbances='sleep',
               databases='create-database alter-database drop-database',
               tables='kv part', savepoints=True, strength=1, sleep_doublings=7),
    # An odd name, and equal copies.
    8: _plan(rows='bank upsert cascade toast keyless sequence site-rows newly-marked-rows delete-referenced',
             ddl='column constraint marked-default marked-type marked-rename marked-cascade marked-rules mark-new '
                 'site-objects marked-long',
             all_ddl='column marked-default marked-type marked-rename marked-cascade',
             maintenance='monitor',
             faults='terminate miss-release switchover',
             disturbances='sleep',
             marks=True, sells=True, tables='kv acct', savepoints=True, strength=1, sleep_doublings=7),
    # A witness, a cluster slot and a subscription.
    2: _plan(rows='bank merge swap cascade toast large wide sequence message prepared names coordination',
             ddl='owner rename alter-sequence concurrently',
             maintenance='slots monitor',
             faults='terminate end-worker kill switchover write-mode resync',
             disturbances='sleep',
             tables='kv wide', savepoints=True, strength=1, sleep_doublings=9),
    # Power cuts.
    4: _plan(rows='bank swap move',
             ddl='unique partition rename',
             maintenance='',
             faults='cancel kill power-cut switchover',
             disturbances='sleep cancel-worker',
             tables='uq ud acct part1 part', savepoints=False, strength=2, sleep_doublings=7),
    # Multi-primary mode.
    10: _plan(rows='bank upsert swap cascade keyless large wide copy large-object sequence truncate local-rows '
                   'message cursor prepared',
              ddl='type view owner alter-sequence concurrently reindex-concurrently vacuum',
              maintenance='node-vacuum catalog-vacuum local-objects',
              faults='',
              disturbances='sleep',
              tables='part1 own ud t1 wide', savepoints=True, strength=1, sleep_doublings=7),
}
