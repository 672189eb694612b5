# pg_quorum: build (PGXS) and everything that is run on it.
#
# Two halves, chosen by the goals on the command line.  The first half needs no PostgreSQL to be installed: its goals
# (check, demo, bench, ...) install what is missing and then call the second half, which is plain PGXS
# (all, install, installcheck, uninstall, clean).  `make help` lists the goals.

PG_CONFIG ?= pg_config

DRIVER_GOALS = help dependencies installed check check-release check-long coverage soak chaos sim fuzz bench deb demo demo-stop
SHORTHANDS = check-% bench-% model rejoins random-life sanitize

ifneq ($(filter $(DRIVER_GOALS) $(SHORTHANDS),$(MAKECMDGOALS)),)

# ---------------------------------------------------------------------------------------------------------------
# Goals that work on a machine with nothing but git and make
# ---------------------------------------------------------------------------------------------------------------

JOBS := $(shell nproc 2>/dev/null || echo 2)
BENCHES = $(patsubst test/bench/bench_%.pl,%,$(wildcard test/bench/bench_*.pl))
LIST = fold -sw 78 | sed 's/^/                     /'

.PHONY: $(DRIVER_GOALS) all install installcheck uninstall clean Makefile

help:
	@echo 'make, make install   build and install the extension for PG_CONFIG=$(PG_CONFIG); also uninstall, clean'
	@echo 'make installcheck    SQL tests against a running server that preloads pg_quorum'
	@echo 'make deb             Debian packages, in build/deb/'
	@echo 'make demo            both set-ups on local servers, with a lost majority and a failover; make demo-stop ends them'
	@echo 'make check           the test suite, about 15 minutes; ONLY="unit tap" selects from its phases:'
	@test/run/phase --list quick | $(LIST)
	@echo 'make check-release   what a release needs, on one commit; about eight hours, and continues an interrupted run:'
	@test/run/phase --list release | $(LIST)
	@echo 'make check-long      third-party programs and fresh seeds, for HOURS=8; the least recently run phases first:'
	@test/run/phase --list long | $(LIST)
	@echo 'make check-PHASE     one phase, without the summary; there are also:'
	@test/run/phase --list other | $(LIST)
	@echo 'make check-tap:W:W   the TAP files; each word W is a server (assertions, pg16 to pg19), a set-up (server,'
	@echo '                     tables) or a choice of files (the tiers check, extra and long; all; sample)'
	@echo 'make coverage        the lines and errors that the tests reach; TESTS="regress pgtap --tier=check FILE" selects tests'
	@echo 'make chaos           statements and faults at random, with assertions; MINUTES=10, SEED=n, PAIRS=".*"'
	@echo 'make soak            random faults under load; ROUNDS=200, SEED=n repeats a run'
	@echo 'make sim             the consensus simulator on fresh seeds; RUNS=n, SEED=n replays one schedule'
	@echo 'make fuzz            malformed frames, journals and write sets; FUZZ_SECONDS=600'
	@echo 'make bench           pg_quorum beside a plain server and synchronous replication; or BENCH= one of:'
	@echo '$(BENCHES)' | $(LIST)
	@echo 'docs/internals/HACKING.md describes the phases.'

# What the goals below need from the distribution; asks for nothing when all of it is there.
dependencies:
	@tools/install-deps

# The extension, built and installed where the server looks for it (with sudo if the folder is not ours).
installed: dependencies
	@tools/install-extension $(JOBS)

# Each phase is run even if an earlier one failed; the summary at the end says which.
check: installed
	@test/run/check $(ONLY)

check-release: installed
	@test/run/recorded release $(ONLY)

check-long: installed
	@test/run/recorded long $(ONLY)

# Tests that need a modified library begin with the ordinary objects.
coverage: dependencies
	@$(MAKE) --no-print-directory -s -j$(JOBS) all
	@test/run/coverage $(TESTS)

soak:
	@FULL_SOAK=yes ROUNDS=$(or $(ROUNDS),200) test/run/phase soak

chaos:
	@test/run/with-assertions test/run/check-chaos

sim: dependencies
	@$(MAKE) --no-print-directory -C test/sim run $(if $(RUNS),RUNS=$(RUNS)) $(if $(SEED),SEED=$(SEED))

fuzz:
	@FUZZ_SECONDS=$(or $(FUZZ_SECONDS),600) test/run/phase fuzz

bench: installed
	@test/bench/bench

deb:
	@tools/build-deb

demo: installed
	@tools/demo start

demo-stop:
	@tools/demo stop

# The shorthands: check-unit runs the phase "unit", and bench-lag is bench BENCH=lag.
%:
	@$(if $(filter bench-%,$@),make --no-print-directory bench BENCH=$(@:bench-%=%), \
		test/run/phase $(patsubst check-%,%,$(patsubst model,large-model,$@)))

# So that `make clean check` works: the PGXS goals in a process of their own.
all install installcheck uninstall clean:
	@$(MAKE) --no-print-directory $@

else

# ---------------------------------------------------------------------------------------------------------------
# PGXS
# ---------------------------------------------------------------------------------------------------------------

MODULE_big = pg_quorum
EXTENSION = pg_quorum
DATA = $(wildcard extension/pg_quorum--*.sql)
EXTENSION_VERSION := $(shell sed -n "s/^default_version = '\(.*\)'/\1/p" pg_quorum.control)
DATA_built = build/pg_quorum--$(EXTENSION_VERSION).sql
PGFILEDESC = "pg_quorum - tables that commit after a quorum agreed"

# src/README says what each folder may use.  The server provides the CRC, so the core's own is only for tests.
SOURCES = $(filter-out %/crc32c.c,$(sort $(wildcard src/*.c src/*/*.c src/*/*/*.c src/*/*/*/*.c)))

OBJS = $(SOURCES:.c=.o)

PG_CPPFLAGS = -I$(srcdir)/src -I$(libpq_srcdir)
PG_CFLAGS = -Wextra -Wno-unused-parameter -Wno-sign-compare -Wno-missing-field-initializers \
	-Wno-declaration-after-statement -Wno-cast-function-type
SHLIB_LINK_INTERNAL = $(libpq)
SHLIB_LINK += -pthread $(filter -lcrypto,$(LIBS))

# Calls from one file to another are direct ones, and those of the server's functions make no detour: each statement makes many.
SHLIB_LINK += -Wl,-Bsymbolic
PG_CFLAGS += -fno-plt

# getaddrinfo_a stood in a library of its own before glibc 2.34; other C libraries have neither.
ifneq ($(notdir $(shell $(CC) -print-file-name=libanl.a)),$(shell $(CC) -print-file-name=libanl.a))
SHLIB_LINK += -lanl
endif

REGRESS = $(sort $(basename $(notdir $(wildcard sql/*.sql))))
REGRESS_OPTS = --encoding=UTF8 --no-locale
REGRESS_PREP = prepare-installcheck

EXTRA_CLEAN = $(OBJS:.o=.d) build results regression.diffs regression.out

# Bitcode for the JIT would be of no use here: nothing of this is called per row from an expression.
override with_llvm = no

PGXS := $(shell $(PG_CONFIG) --pgxs)
include $(PGXS)

# The install script of the current version; see extension/README.  A subject may use those before it.
SQL_SUBJECTS = schema log status statistics tables table_definition databases verify membership links write_mode \
	resync backups services locks queues key_value dump transactions slots subscriptions configuration local_objects \
	replacements
$(DATA_built): $(SQL_SUBJECTS:%=extension/install/%.sql) Makefile
	$(MKDIR_P) $(@D)
	cat $(filter %.sql,$^) >$@.tmp
	mv -f $@.tmp $@

# quorumctl is a Python package with a launcher, to which the directory of programs has a link.
# Without Python it cannot run, and gets no manual page.  The old files are removed first, because
# an earlier release may have modules that this one lacks.
QUORUMCTL_PACKAGES = quorumctl/ $(patsubst $(srcdir)/%__init__.py,%,$(wildcard $(srcdir)/quorumctl/*/__init__.py))
.PHONY: install-quorumctl uninstall-quorumctl
install: install-quorumctl
install-quorumctl: installdirs
	rm -rf '$(DESTDIR)$(pkglibdir)/quorumctl'
	for package in $(QUORUMCTL_PACKAGES); do \
		$(MKDIR_P) '$(DESTDIR)$(pkglibdir)'/$$package && \
		$(INSTALL_DATA) $(srcdir)/$$package*.py '$(DESTDIR)$(pkglibdir)'/$$package || exit; \
	done
	$(INSTALL_DATA) $(srcdir)/quorumctl/*.def '$(DESTDIR)$(pkglibdir)/quorumctl/'
	$(INSTALL_SCRIPT) $(srcdir)/quorumctl/quorumctl '$(DESTDIR)$(pkglibdir)/quorumctl/'
	$(MKDIR_P) '$(DESTDIR)$(bindir)' '$(DESTDIR)$(mandir)/man1'
	ln -sfn '$(pkglibdir)/quorumctl/quorumctl' '$(DESTDIR)$(bindir)/quorumctl'
	! command -v python3 >/dev/null || python3 -I -B $(srcdir)/quorumctl/manual_page.py '$(DESTDIR)$(mandir)/man1/quorumctl.1'

uninstall: uninstall-quorumctl
uninstall-quorumctl:
	rm -rf '$(DESTDIR)$(pkglibdir)/quorumctl' '$(DESTDIR)$(bindir)/quorumctl' '$(DESTDIR)$(mandir)/man1/quorumctl.1'

# The systemd units of quorumctl serve Debian's clusters.  A package activates them when it is installed.
# The timer starts quorumctl often, so that is compiled too.
UNITS = pg_quorum-heal@.service pg_quorum-heal@.timer pg_quorum-health@.service
UNIT_DIRECTORY = /usr/local/lib/systemd/system
HAS_SYSTEMD = $(if $(DESTDIR),,$(and $(filter /usr/lib/postgresql/%,$(bindir)),$(wildcard /run/systemd/system), \
	$(filter 0,$(shell id -u))))
.PHONY: install-units uninstall-units
install: install-units
install-units: install-quorumctl
	$(INSTALL_DATA) $(addprefix $(srcdir)/quorumctl/systemd/,$(UNITS)) '$(DESTDIR)$(pkglibdir)/quorumctl/'
	$(if $(HAS_SYSTEMD),$(MKDIR_P) $(UNIT_DIRECTORY) && \
		$(INSTALL_DATA) $(addprefix $(srcdir)/quorumctl/systemd/,$(UNITS)) $(UNIT_DIRECTORY)/ && systemctl daemon-reload)
	$(if $(HAS_SYSTEMD),python3 -m compileall -q '$(pkglibdir)/quorumctl' || true)

# The installation for another major version may still need them.
uninstall: uninstall-units
uninstall-units: uninstall-quorumctl
	$(if $(HAS_SYSTEMD),ls /usr/lib/postgresql/*/lib/quorumctl/*.timer >/dev/null 2>&1 || \
		{ rm -f $(addprefix $(UNIT_DIRECTORY)/,$(UNITS)) && systemctl daemon-reload; })

# Logical decoding reaches these output plugins through our library: see src/cdc/decoding/plugin_wrapper.c.
WRAPPED_PLUGINS = pgoutput test_decoding wal2json decoderbufs
.PHONY: install-plugin-links uninstall-plugin-links
install: install-plugin-links
install-plugin-links: installdirs
	$(MKDIR_P) '$(DESTDIR)$(pkglibdir)/pg_quorum_plugins'
	for plugin in $(WRAPPED_PLUGINS); do \
		ln -sfn ../pg_quorum$(DLSUFFIX) '$(DESTDIR)$(pkglibdir)/pg_quorum_plugins/'$$plugin$(DLSUFFIX) || exit; \
	done

uninstall: uninstall-plugin-links
uninstall-plugin-links:
	rm -rf '$(DESTDIR)$(pkglibdir)/pg_quorum_plugins'

.PHONY: prepare-installcheck
prepare-installcheck:
	@$(srcdir)/test/run/prepare-installcheck '$(bindir)'

# For tools that read the sources as the compiler does.
.PHONY: preprocessor-flags warning-flags
preprocessor-flags:
	@echo '$(CPPFLAGS)'
warning-flags:
	@echo '$(PG_CFLAGS)'

# The compiler lists the headers that each object depends on.  An object without a list is compiled again.
$(OBJS): %.o: %.d
$(OBJS): CFLAGS += -MMD -MP
$(OBJS:.o=.d): ;
-include $(wildcard $(OBJS:.o=.d))

endif
