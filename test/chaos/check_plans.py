"""Checks that no entry of a table changes what a seed chooses among the other entries."""
import sys
from argparse import Namespace
from dataclasses import replace

from cluster import Layout
from disturbances import RATES
from episodes import Plan
from faults import FAULTS
from statements import DATABASES, DDL, MAINTENANCE, ROWS, STANDALONE

TABLES = {'rows': ROWS, 'ddl': DDL | STANDALONE, 'maintenance': MAINTENANCE, 'faults': FAULTS,
          'disturbances': RATES, 'databases': DATABASES}
LAYOUTS = [Layout(instance=True), Layout(), Layout(setup='server', instance=True), Layout(setup='marked')]


def draw(seed, without):
    return Plan.draw(seed, LAYOUTS[seed], Namespace(always='', without=without, healthy=False))


def omit(plan, name):
    lists = {field: [each for each in getattr(plan, field) if each != name] for field in [*TABLES, 'all_ddl']}
    return replace(plan, **lists, configures=plan.configures and name != 'configuration')


def main():
    for seed in range(len(LAYOUTS)):
        plan = draw(seed, '')
        for name in (name for table in TABLES.values() for name in table):
            expected, actual = omit(plan, name), draw(seed, name)
            if name in plan.rows:
                # A kind of rows brings its tables, and an episode never goes without rows.
                expected = replace(expected, tables=actual.tables, rows=actual.rows if len(plan.rows) <= 2
                                   else expected.rows)
            if actual != expected:
                sys.exit(f'not ok - "{name}" changes the choices of seed {seed}:\n{plan}\n{actual}')
    print('ok - no entry of a table changes the choices among the others', flush=True)


if __name__ == '__main__':
    main()
