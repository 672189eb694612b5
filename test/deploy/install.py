"""A user with sudo installs pg_quorum on a fresh Debian 12, and tries the demo.  See test/run/check-install."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

from manual import block
from systemd_hosts import run

BASE, WORK = map(Path, sys.argv[1:])
ROOT = WORK / "root"
CHECKOUT = "/home/user/pg_quorum"


def shell(script, user="user", prefix=(), text=""):
    """Without a time limit, because a build takes minutes."""
    result = subprocess.run(
        [*prefix, "chroot", ROOT, "env", "-i", "PATH=/usr/local/bin:/usr/sbin:/usr/bin", "LANG=C.UTF-8",
         "runuser", "-u", user, "--", "sh", "-ec", f"cd {CHECKOUT}\n{script}"],
        input=text, text=True, errors="replace", stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert result.returncode == 0, f"not ok - {script}\n{result.stdout[-5000:]}"
    return result.stdout


def check(what, output, pattern):
    found = re.search(pattern, output, re.M)
    assert found, f"not ok - {what}: {pattern} is not in:\n{output[-5000:]}"
    print(f"ok - {what}")
    return found


def create_machine():
    for name in ("root", "upper", "work"):
        (WORK / name).mkdir()
    run("mount", "-t", "overlay", "overlay", "-o", f"lowerdir={BASE},upperdir={WORK}/upper,workdir={WORK}/work", ROOT)
    run("mount", "-t", "proc", "proc", ROOT / "proc")
    run("mount", "--rbind", "/dev", ROOT / "dev")
    run("mount", "-t", "tmpfs", "tmpfs", ROOT / "dev/shm")
    for name in ("etc/hosts", "etc/resolv.conf"):  # to reach apt's mirror
        shutil.copy(f"/{name}", ROOT / name)
    shutil.copytree(".", f"{ROOT}{CHECKOUT}", symlinks=True,
                    ignore=shutil.ignore_patterns(".git", ".demo", "build", "results", "*.o", "*.so"))
    shell("""useradd user; chown -R user: /home/user; echo 'user ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/user
        printf '#!/bin/sh\\nexit 101\\n' | install /dev/stdin /usr/sbin/policy-rc.d
        apt-get -q update""", user="root")


def create_network():
    """Loopback alone, for the demo's servers.  Returns the command that enters it."""
    (WORK / "network").touch()
    run("unshare", f"--net={WORK}/network", "ip", "link", "set", "lo", "up")
    return "nsenter", f"--net={WORK}/network"


create_machine()
shell(block("docs/TUTORIAL.md", "install", "apt install"), text="y\n")
check("after the tutorial's commands, sudo finds quorumctl", shell("sudo quorumctl --help"), "switchover")
check("the README's command installs the extension again",
      shell("sudo make -s uninstall\n" + block("README.md", "install", "make install")
            + 'ls "$(pg_config --sharedir)/extension"'), r"^pg_quorum\.control$")

# The demo would install these packages by itself, but it runs without a way to the mirror.
shell("make dependencies")
loopback = create_network()
output = shell("export ONLY=docs\n" + block("README.md", "install", "make demo"), prefix=loopback)
check("make check runs a phase", output, "^check-docs: .* nothing found")
writer = check("the demo names the command for the writer", output, r"^ *(psql .*) +# the writer$")[1]
check("with which the README's SQL works",
      shell(f"{writer} -XAt -v ON_ERROR_STOP=1", prefix=loopback, text=block("README.md", "045_readme", "payment")),
      r"^n\d\|leader\|t$")
check("the demo stops", shell("make demo-stop", prefix=loopback), "demo stopped")
print("All tests passed.")
