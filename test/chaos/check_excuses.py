"""Checks the rules that excuse errors.  One that excused too much would fail no seed."""
from types import SimpleNamespace

from faults import has_only_own_rows
from outages import Outage, Outages
from server_logs import ServerLogs


def history(faults=(), timeouts=(), losses=()):
    """Node n1 leads from time 0, and n2 from time 100.  A fault is (name, node, began, ended)."""
    cluster = SimpleNamespace(nodes=['n1', 'n2', 'n3'], journal=None)
    logs = ServerLogs(cluster)
    logs.elections, logs.timeouts = [(100, 'n2'), (0, 'n1')], timeouts
    outages = Outages(SimpleNamespace(cluster=cluster, logs=logs))
    outages.all = [Outage(name, node, began, ended=ended) for name, node, began, ended in faults]
    outages.overload.losses = [(at, 'thread', seconds) for at, seconds in losses]
    return outages


def check_faults():
    follower = history([('kill', 'n3', 10, 20)])
    assert follower.explain('n3', 15, 16) == 'kill'
    assert follower.explain('n3', 9, 21) == 'kill'
    assert not follower.explain('n3', 8, 9) and not follower.explain('n3', 21, 22)
    assert not follower.explain('n1', 15, 16) and not follower.explain(None, 15, 16)
    assert history([('kill', 'n1', 10, 20)]).explain('n3', 15, 16) == 'kill'
    assert not history([('kill', 'n1', 110, 120)]).explain('n3', 115, 116)
    assert history([('kill', 'n2', 10, 20), ('resync', 'n3', 14, 30)]).explain('n1', 15, 16)

    no_quorum = history([('partition', 'n1', 10, 20), ('kill', 'n2', 10, 20)])
    assert no_quorum.explain_local('n2', 15, 16) == 'kill'
    assert not no_quorum.explain_local('n1', 15, 16) and not no_quorum.explain_local('n3', 15, 16)

    ordinary = history()
    with ordinary.fault('terminate', 'n1'):
        assert not ordinary.all


def check_overload():
    assert history(timeouts=[50], losses=[(49, 0.6), (50, 0.6)]).overload.explain(50, 51)
    assert history(timeouts=[50], losses=[(57, 9)]).overload.explain(50, 51)        # reported after the election
    assert not history(timeouts=[50], losses=[(50, 0.6), (40, 9), (60, 9)]).overload.explain(50, 51)
    assert not history(timeouts=[50], losses=[(50, 3)]).overload.explain(70, 71)
    assert not history(losses=[(51, 3)]).overload.explain(50, 51)       # nothing has timed out
    assert history(losses=[(58, 6)]).overload.explain(50, 60)
    assert not history(losses=[(58, 2)]).overload.explain(50, 60)


def check_absences():
    follower = history([('kill', 'n3', 10, 20)])
    assert follower.explain_absence('n3', 19) and not follower.explain_absence('n3', 21)
    assert follower.any_absence('n3') and not follower.any_absence('n2')
    assert history(timeouts=[50], losses=[(50, 3)]).any_absence('n2')
    assert not history(timeouts=[50]).any_absence('n2')


def check_own_rows():
    own, view = 'table public.own (keep_rows_local() was called) in database app', 'view public.v (declared local)'

    def is_excused(*found):
        return has_only_own_rows(f'quorumctl: error: only this node has {", ".join(found)}\nquorumctl: hint: Save it.')

    assert is_excused(own)
    assert not is_excused(view) and not is_excused(own, view) and not is_excused(view, own)
    assert not is_excused('table public.own (declared local) in database app')


if __name__ == '__main__':
    check_faults()
    check_overload()
    check_absences()
    check_own_rows()
    print('ok - faults and overload excuse only the errors that they explain', flush=True)
