"""Sets the rates at which disturb.c delays and interrupts the processes of one server."""
import mmap
import struct

# The chance of each action at a place that is passed for the first time, in the order of disturb.c.
RATES = {
    'sleep': 0.01,
    'reset-caches': 0.004,
    'cancel-client': 0.001,
    'end-client': 0.0005,
    'cancel-worker': 0.001,
    'end-worker': 0.0001,
    'crash': 0.002,
}

_SETTINGS = struct.Struct(f'{len(RATES) + 2}I')
_DONE = struct.Struct(f'{len(RATES)}I')
_PLACES_AT, _PLACES_SIZE = _SETTINGS.size + _DONE.size, 4 << 16


class Disturbances:
    def __init__(self, server):
        path = server.directory / f'{server.name}.control'
        with open(path, 'w+b') as file:
            file.truncate(_PLACES_AT + _PLACES_SIZE)
            self.control = mmap.mmap(file.fileno(), 0)
        server.environment['CHAOS_CONTROL'] = str(path)

    def set(self, actions, strength=1, sleep_doublings=0):
        """Also makes every place count as new."""
        rates = [int(rate * strength * 2 ** 32) * (name in actions) for name, rate in RATES.items()]
        _SETTINGS.pack_into(self.control, 0, *rates, sum(rates), sleep_doublings)
        self.control[_PLACES_AT:] = bytes(_PLACES_SIZE)

    def counts(self):
        return dict(zip(RATES, _DONE.unpack_from(self.control, _SETTINGS.size)))
