"""A file system of its own for a node's data, so that it can run out of space.

The mounts are in a mount namespace of this process, and end with it.
"""
import ctypes
import errno
import os
import shutil

_CLONE_NEWNS, _MS_REMOUNT, _MS_REC, _MS_PRIVATE, _MNT_DETACH = 0x20000, 0x20, 0x4000, 0x40000, 2
_libc = ctypes.CDLL(None, use_errno=True)


def _mount(directory, flags, options=''):
    if _libc.mount(b'tmpfs', os.fsencode(directory), b'tmpfs', ctypes.c_ulong(flags), options.encode()):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), str(directory))


def leave_mount_namespace():
    """Call it before any thread starts.  Returns whether disks can be made."""
    if _libc.unshare(_CLONE_NEWNS):
        return False
    try:
        _mount('/', _MS_REC | _MS_PRIVATE)
        return True
    except OSError:     # in a changed root that is no mount itself
        return False


class Disk:
    def __init__(self, directory):
        self.directory = directory
        directory.mkdir()
        _mount(directory, 0, 'mode=0700')
        self.size = shutil.disk_usage(directory).total

    def shrink(self, free_bytes):
        while True:
            try:
                size = shutil.disk_usage(self.directory).used + free_bytes
                return _mount(self.directory, _MS_REMOUNT, f'size={size}')
            except OSError as error:
                if error.errno != errno.EINVAL:     # which says that the files have grown meanwhile
                    raise

    def restore(self):
        _mount(self.directory, _MS_REMOUNT, f'size={self.size}')

    def close(self):
        _libc.umount2(os.fsencode(self.directory), _MNT_DETACH)
