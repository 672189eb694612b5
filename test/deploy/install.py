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
check("without a majority, the demo's marked table refuses a write and its local table takes one", output,
      r"n1=# UPDATE stock .*\n +ERROR:  .*\n(?:.*\n)*? +n1=# INSERT INTO sale .*\n +INSERT 0 1$")
check("only the local write has taken effect", output, r"(?s) 10 \| +1\n.* 10 \| +0\n.* 10 \| +0\n")
writer = check("the demo names the command for the writer", output, r"^ *(psql .*) +# the whole server's writer$")[1]
check("which reaches it", shell(f"{writer} -XAtc 'SELECT quorum.is_writer()'", prefix=loopback), "^t$")


def psql_on(node, text):
    command = check(f"the demo names the command for {node}", output, rf"^ *(psql .*) +# {node}, with marked")[1]
    return shell(f"{command} -XAt -v ON_ERROR_STOP=1", prefix=loopback, text=text)


on_n1, on_n2 = block("README.md", "marked_tables_manual", "replicate").split("\n\n")
index = psql_on("n1", on_n1 + "\nSELECT quorum.last_commit_index();").split()[-1]
check("with which the README's SQL works", psql_on("n2", f"SELECT quorum.wait_for({index});\n{on_n2}"),
      r"^new_checkout\|t\n1\nn1\|.*\nn2\|.*\nn3\|")
check("the demo stops", shell("make demo-stop", prefix=loopback), "demo stopped")
print("All tests passed.")
