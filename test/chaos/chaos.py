"""Runs everything at once on a cluster, and judges by what must hold.  README has the design.

test/run/check-chaos builds what this needs, and passes the variables of `make chaos` on as options.
A seed repeats all choices, but not the schedule of the operating system.
"""
import argparse
import collections
import contextlib
import itertools
import random
import re
import shutil
import signal
import sys
import traceback
from dataclasses import replace
from pathlib import Path

from cluster import Layout
from disks import leave_mount_namespace
from episodes import Episode, Plan
from fixed_plans import CHECK_SEEDS, FIXED_PLANS, FIXED_SETUPS
from journal import Journal
from marked_oracles import MarkedOracles
from oracles import Oracles
from pairs import Pairs, select_pairs
from server_logs import ServerLogs
from setups import CLUSTERS
from streams import Consumer, Publisher
from workload import Ledger

SETUP_OF_SEED = ['server', 'marked', 'server', 'marked', 'other']       # by the seed modulo 5


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('directory', type=Path, help='for the servers; the logs of a failure stay there')
    parser.add_argument('--seed', type=int, nargs='+', help='these seeds, instead of fresh ones')
    parser.add_argument('--fixed', type=bool, default=False, help='use fixed_plans.py, unless options change plans')
    parser.add_argument('--minutes', type=float, default=10, help='of load on fresh seeds')
    parser.add_argument('--episodes', type=int, default=4, help='for each seed')
    parser.add_argument('--seconds', type=int, default=25, help='of load in an episode')
    parser.add_argument('--always', default='', help='pattern for kinds and faults that every episode has')
    parser.add_argument('--without', default='', help='pattern for those that none has')
    parser.add_argument('--setup', choices=list(CLUSTERS), help='of every seed')
    parser.add_argument('--writes', choices=['leader', 'any'], help='the write mode to begin with')
    parser.add_argument('--plain', type=bool, default=False, help='one server without pg_quorum, as a control')
    parser.add_argument('--healthy', type=bool, default=False, help='no faults, and no node may report a problem')
    parser.add_argument('--instance', type=bool, default=False, help='every seed replicates all databases')
    parser.add_argument('--pairs', help='instead of episodes, the pairs that match this pattern')
    parser.add_argument('--share', default='1/1', help='i/n: every n-th pair, from the i-th on')
    parser.add_argument('--until', help='stop after a seed with a finding that matches this pattern')
    options = parser.parse_args()
    if options.setup and not fits_options(options.setup, options):
        parser.error(f'the set-up "{options.setup}" contradicts another option')
    if options.fixed:
        options.seed = options.seed or CHECK_SEEDS
        options.fixed = not (options.always or options.without or options.plain or options.healthy or options.instance
                             or options.setup or options.writes)
    return options


def fits_options(setup, options):
    return {'server': not (options.plain or options.pairs or options.writes == 'any'),
            'marked': not (options.plain or options.pairs or options.writes == 'leader' or options.instance),
            'other': True}[setup]


def run_episodes(oracles, rng, options, cleanup):
    cluster, journal = oracles.cluster, oracles.journal
    consumer = cluster.layout.slots and cleanup.enter_context(contextlib.closing(Consumer(cluster)))
    publisher = cluster.layout.subscription and cleanup.enter_context(contextlib.closing(Publisher(cluster)))
    if cluster.layout.setup == 'marked':
        cleanup.enter_context(contextlib.closing(cluster.key_operator.start()))
    oracles.receipts.create()
    for number in range(1, options.episodes + 1):
        journal.place = f'episode {number}'
        cluster.may_copy.clear()
        cluster.damaged.clear()
        cluster.blocked.clear()
        plan = options.fixed and FIXED_PLANS.get(journal.seed) or Plan.draw(rng.random(), cluster.layout, options)
        Episode(oracles, plan).run(random.Random(rng.random()), options.seconds)
        with publisher.writing if publisher else contextlib.nullcontext():
            if publisher and not journal.is_fatal:
                if cluster.writes == 'any':     # there, a subscription does not leave a node that was replaced
                    cluster.writes = 'leader'
                    oracles.check_recovery()
                    cluster.wait_for_leader().sql("SELECT quorum.set_writes('leader')")
                publisher.wait_until_received(cluster.nodes[0])
            if not oracles.judge():
                return
        if consumer:
            consumer.judge(cluster.nodes[0])
        if journal.is_fatal:
            return


def choose_layout(seed, rng, options, can_mount):
    """What depends on the seed's number leaves the choices of the fixed seeds alone."""
    # For pairs, a second replica would only repeat the work of the first.
    layout = Layout(plain=True) if options.plain else Layout(witness=True) if options.pairs else Layout.draw(rng)
    layout.writes = options.writes or layout.writes
    layout.subscription &= layout.writes == 'leader'
    layout.own_disks = can_mount and seed % 2 == 1 and not layout.plain
    layout.function_index = seed % 3 == 0 and not options.pairs
    layout.open_cursors = layout.related_kinds = layout.repeats = seed % 2 == 1
    setup = options.setup or options.fixed and FIXED_SETUPS.get(seed) or SETUP_OF_SEED[seed % 5]
    if setup != 'other' and fits_options(setup, options):
        layout = replace(layout, setup=setup, witness=False, slots=False, subscription=False, odd_names=seed % 7 < 3)
        if setup == 'marked':
            return replace(layout, writes='any', equal_copies=seed % 4 < 2)
        return replace(layout, writes='leader', instance=True, encoding='LATIN1' if seed % 4 < 2 else 'UTF8')
    if not (options.plain or options.pairs or options.writes == 'any') and (options.instance or seed % 8 in (0, 7)):
        # Cluster slots and subscriptions exist only in quorum.database.
        layout = replace(layout, instance=True, writes='leader', slots=False, subscription=False,
                         few_workers=seed % 3 == 0 and not options.healthy)
    return layout


def run_seed(seed, options, can_mount, pairs):
    rng = random.Random(seed)
    layout = choose_layout(seed, rng, options, can_mount)
    directory = options.directory.resolve() / str(seed)
    directory.mkdir()
    journal = Journal(directory, seed)
    journal.trace(str(layout))

    with contextlib.ExitStack() as cleanup:
        cluster = cleanup.enter_context(contextlib.closing(CLUSTERS[layout.setup](layout, directory, journal)))
        oracles_class = MarkedOracles if layout.setup == 'marked' else Oracles
        oracles = oracles_class(cluster, Ledger(), ServerLogs(cluster))
        try:
            cluster.create()
            oracles.check_recovery()
            if options.pairs:
                Pairs(oracles).run(pairs)
            else:
                run_episodes(oracles, rng, options, cleanup)
        except Exception as error:
            journal.report('driver', repr(error), traceback.format_exc(), fatal=True)
        oracles.logs.scan()

    # A run in which the clients could do nothing proves nothing.
    if not journal.findings and not journal.counts['commits']:
        journal.report('driver', 'no transaction has committed')
    for path in list(directory.iterdir()):
        if path.is_dir():
            shutil.rmtree(path)
        elif not journal.findings or path.suffix not in ('.log', '.txt'):
            path.unlink()
    if not journal.findings:
        directory.rmdir()
    return journal


def main():
    options = parse_options()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))       # so that the servers are ended
    seeds = options.seed or itertools.count(0 if options.pairs else random.randrange(10 ** 7) * 100)
    pairs = options.pairs and select_pairs(options.pairs, [int(part) for part in options.share.split('/')])
    counts, failed = collections.Counter(), []
    can_mount = leave_mount_namespace()
    for seed in seeds:
        journal = run_seed(seed, options, can_mount, pairs)
        counts += journal.counts
        failed += [seed] * bool(journal.findings)
        print(f"{'not ok' if journal.findings else 'ok'} - seed {seed}: {journal.counts['commits']} commits, "
              f"{journal.counts['migrations']} migrations, {journal.counts['reads']} reads", flush=True)
        if options.until and any(re.search(options.until, line) for line in journal.findings.values()):
            break
        if not options.seed and counts['seconds of load'] >= 60 * options.minutes:
            break
        if options.pairs and (not pairs or journal.place == 'set-up'):
            break
    print('chaos:', ', '.join(f'{name} {count}' for name, count in sorted(counts.items())))
    repeat = 'the PAIRS of each finding' if options.pairs else f"SEED='{' '.join(map(str, failed))}'"
    repeat += ' in `make check-chaos`' * options.fixed
    print(f'chaos: repeat with {repeat}' if failed else 'chaos: nothing found')
    return 1 if failed else 0


if __name__ == '__main__':
    sys.exit(main())
