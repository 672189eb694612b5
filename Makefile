# pg_quorum: build (PGXS) and everything that is run on it.
#
# Two halves, chosen by the goals on the command line.  The first half needs no PostgreSQL to be installed: its goals
# (check, demo, bench, ...) install what is missing and then call the second half, which is plain PGXS
# (all, install, installcheck, uninstall, clean).  `make help` lists the goals.

PG_CONFIG ?= pg_config

DRIVER_GOALS = help check check-long check-fuzz check-sanitize check-soak check-layers check-docs check-released-sql check-lint check-unit check-checkers check-sim check-model check-mutations check-regress check-pgtap check-tap \
	check-upgrade check-clients check-application check-migrations check-random-migrations check-migration-tools check-hibernate check-debezium check-patroni check-sudo check-extensions check-upstream check-bulk check-compile check-symbols check-monitoring check-debian13 check-pg18 check-major-upgrade deb soak rejoins random-life fuzz sim model bench bench-nodes bench-crowd bench-growth bench-hour bench-lag bench-apply bench-move bench-services sanitize demo demo-stop dependencies installed

ifneq ($(filter $(DRIVER_GOALS),$(MAKECMDGOALS)),)

# ---------------------------------------------------------------------------------------------------------------
# Goals that work on a machine with nothing but git and make
# ---------------------------------------------------------------------------------------------------------------

JOBS := $(shell nproc 2>/dev/null || echo 2)

.PHONY: $(DRIVER_GOALS) all install installcheck uninstall clean

help:
	@echo 'make, make install   build and install the extension for PG_CONFIG=$(PG_CONFIG)'
	@echo 'make installcheck    SQL tests against a running server that preloads pg_quorum'
	@echo 'make deb             Debian packages, in build/deb/'
	@echo 'make demo            three local nodes: a migration, a lock and a failover; make demo-stop ends them'
	@echo 'make check           the test suite, about half an hour; ONLY="unit tap" runs some of its phases'
	@echo 'make check-long      upgrades, other PostgreSQL versions, drivers and applications, hours; also takes ONLY'
	@echo 'make soak            random faults under load; ROUNDS=200, SEED=n repeats a run'
	@echo 'make sim             the consensus simulator on fresh seeds; RUNS=n, SEED=n replays one schedule'
	@echo 'make fuzz            malformed frames, journals and write sets; FUZZ_SECONDS=600'
	@echo 'make bench           pg_quorum beside a plain server and synchronous replication'
	@echo 'docs/internals/HACKING.md lists the phases and the other goals.'

# What the goals below need from the distribution; asks for nothing when all of it is there.
dependencies:
	@tools/install-deps

# The extension, built and installed where the server looks for it (with sudo if the folder is not ours).
installed: dependencies
	@tools/install-extension $(JOBS)

# Each phase is run even if an earlier one failed; the summary at the end says which.
check: installed
	@test/run/check $(ONLY)

LONG_PHASES = upgrade symbols pg18 debian13 clients application migrations random-migrations migration-tools hibernate debezium patroni sudo extensions upstream bulk monitoring sanitize fuzz soak
check-long: installed
	@TMPDIR=$(or $(TMPDIR),/var/tmp) PROVE_FLAGS=-j1 test/run/check $(or $(ONLY),$(LONG_PHASES))

check-sanitize: sanitize

check-fuzz:
	@$(MAKE) --no-print-directory fuzz FUZZ_SECONDS=$(or $(FUZZ_SECONDS),60)

# Without the files that other phases run, which install what those need.
SOAK_TESTS = $(filter-out $(addprefix test/soak/,bulk_% extension% repack.pl upgrade% upstream_% definitions_% subscription_not_running.pl), \
	$(wildcard test/soak/*.pl))

# A few minutes of each.
check-soak: installed
	@ROUNDS=$(or $(ROUNDS),20) SOAK_SECONDS=$(or $(SOAK_SECONDS),120) BUSY_SECONDS=$(or $(BUSY_SECONDS),90) \
		TRANSACTIONS=$(or $(TRANSACTIONS),400000) test/run/check-tap $(SOAK_TESTS)

check-unit: dependencies
	@test/run/check-unit

check-checkers: dependencies
	@$(MAKE) --no-print-directory -j$(JOBS) -C test/consistency check

check-layers: installed
	@test/run/check-layers

check-docs:
	@test/run/check-docs

check-released-sql:
	@sha256sum --check test/upgrade/released_scripts.sha256 || \
		{ echo 'check-released-sql: a released script must not change; put the change into the newest update script' >&2; exit 1; }

check-lint: dependencies
	@test/run/check-lint

check-sim: dependencies
	@$(MAKE) --no-print-directory -C test/sim check RUNS=$(or $(RUNS),10000)

check-model: dependencies
	@test/model/run_model.sh holds caught

check-mutations: dependencies
	@test/run/check-mutations

check-regress: installed
	@test/run/check-regress

check-pgtap: installed
	@test/run/check-pgtap

check-tap: installed
	@test/run/check-tap $(PROVE_TESTS)

check-upgrade: installed
	@test/run/check-upgrade

check-clients: installed
	@test/run/check-clients

check-application: installed
	@APPLICATION_SECONDS=$(or $(APPLICATION_SECONDS),600) test/run/check-application

check-migrations: installed
	@test/run/check-migrations

check-random-migrations: installed
	@MIGRATION_ROUNDS=$(or $(MIGRATION_ROUNDS),12) MIGRATION_SECONDS=$(or $(MIGRATION_SECONDS),15) $(if $(SEED),SEED=$(SEED)) \
		test/run/check-tap test/tap/schema/random_migrations.pl

check-migration-tools: installed
	@test/run/check-migration-tools

check-hibernate: installed
	@test/run/check-hibernate

check-debezium: installed
	@test/run/check-debezium

check-patroni: installed
	@test/run/check-patroni

check-sudo: installed
	@test/run/check-sudo

check-extensions: installed
	@test/run/check-extensions

check-upstream: installed
	@test/run/check-upstream

check-bulk: installed
	@PG_TEST_TIMEOUT_DEFAULT=3600 test/run/check-tap test/soak/bulk_over_slow_links.pl test/soak/bulk_loads.pl

check-monitoring: installed
	@test/run/check-monitoring

check-compile:
	@test/run/check-compile $(PG_CONFIGS)

check-symbols: installed
	@test/run/check-symbols $(OLD_POSTGRES)

# Failover, certification and locks, what only newer servers have, what the README says, and the statements that change schemas; the rest hardly depends on the server's version.
check-debian13: export MODE := $(or $(MODE),certified)
check-debian13: export CASES := $(or $(CASES),same row|inserted twice|on an expression|parent deleted|locked elsewhere|ON CONFLICT|TRUNCATE and an insertion|LOCK TABLE and|write skew)
check-debian13: export PROVE_TESTS := $(or $(PROVE_TESTS),$(wildcard $(addprefix test/tap/*/,002_failover.pl 012_local_locks.pl 018_conflicts_between_nodes.pl \
	037_limits_and_logins_of_newer_servers.pl 045_readme.pl 062_a_commit_means_the_same.pl 090_the_schema_is_in_the_log.pl 092_the_database_is_in_the_log.pl \
	094_indexes_beside_the_log.pl 095_migrations_beside_writers.pl cluster_stream.pl follow_the_leader.pl)))
check-debian13:
	@tools/in-debian13 test/run/check regress pgtap tap major-upgrade

# Failover, DDL, the features that only newer servers have, and a cluster with this machine's server as the older member.
PG18_TESTS = $(wildcard $(patsubst %,test/tap/*/%*.pl,090 091 092 093 094 095 002 004 006 037 062 080 application_defaults good_neighbor confirmation ddl_between cluster_stream follow_the_leader))
check-pg18: export PROVE_TESTS := $(or $(PROVE_TESTS),$(PG18_TESTS))
check-pg18: installed
	@OLD_PG_CONFIG=$$(tools/pg-config --bindir)/pg_config test/run/with-conda-postgresql 18 test/run/check regress pgtap tap

check-major-upgrade:
	@test/run/check-major-upgrade

soak: installed
	@ROUNDS=$(or $(ROUNDS),200) test/run/check-tap $(SOAK_TESTS)

rejoins: installed
	@ROUNDS=$(or $(ROUNDS),100) $(if $(SEED),SEED=$(SEED)) test/run/check-tap test/tap/membership/074_machines_change_clusters.pl

random-life: installed
	@LIFE_SECONDS=$(or $(LIFE_SECONDS),600) $(if $(SEED),SEED=$(SEED)) test/run/check-tap test/tap/tables/067_random_life.pl

fuzz: installed
	@FUZZ_SECONDS=$(or $(FUZZ_SECONDS),600) test/run/check-unit --fuzz
	@FUZZ_SECONDS=$(or $(FUZZ_SECONDS),600) test/run/check-tap test/tap/transactions/065_wrong_write_sets.pl

sim: dependencies
	@$(MAKE) --no-print-directory -C test/sim run $(if $(RUNS),RUNS=$(RUNS)) $(if $(SEED),SEED=$(SEED))

model: dependencies
	@MODEL_MEMORY_MB=$(or $(MODEL_MEMORY_MB),12000) test/model/run_model.sh large

sanitize: dependencies
	@test/run/check-unit --sanitize
	@$(MAKE) --no-print-directory -C test/sim sanitize

bench: installed
	@test/bench/bench

bench-nodes: installed
	@BENCH=bench_nodes test/bench/bench

bench-crowd: installed
	@BENCH=bench_crowd test/bench/bench

bench-growth: installed
	@BENCH=bench_growth test/bench/bench

bench-hour: installed
	@BENCH=bench_hour test/bench/bench

bench-lag: installed
	@BENCH=bench_lag test/bench/bench

bench-apply: installed
	@BENCH=bench_apply test/bench/bench

bench-move: installed
	@TMPDIR=$(or $(BENCH_DIRECTORY),/var/tmp) PG_TEST_TIMEOUT_DEFAULT=1800 test/run/check-tap test/bench/bench_move.pl

bench-services: installed
	@programs=$$(test/bench/get-etcd) && env $$programs BENCH="bench_services bench_services_size" test/bench/bench

deb:
	@tools/build-deb

demo: installed
	@tools/demo start

demo-stop:
	@tools/demo stop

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
SCRIPTS = monitoring/quorum-top
PGFILEDESC = "pg_quorum - tables that commit after a quorum agreed"

# src/README says what each folder may use.  The server provides the CRC, so the core's own is only for tests.
SOURCES = $(filter-out %/crc32c.c,$(sort $(wildcard src/*.c src/*/*.c src/*/*/*.c)))

OBJS = $(SOURCES:.c=.o)

PG_CPPFLAGS = -I$(srcdir)/src -I$(libpq_srcdir)
PG_CFLAGS = -Wextra -Wno-unused-parameter -Wno-sign-compare -Wno-missing-field-initializers \
	-Wno-declaration-after-statement -Wno-cast-function-type
SHLIB_LINK_INTERNAL = $(libpq)
SHLIB_LINK += -pthread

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

# quorumctl is a Python package with a launcher, to which the directory of programs has a link.
.PHONY: install-quorumctl uninstall-quorumctl
install: install-quorumctl
install-quorumctl: installdirs
	$(MKDIR_P) '$(DESTDIR)$(pkglibdir)/quorumctl'
	$(INSTALL_DATA) $(wildcard $(srcdir)/quorumctl/*.py) '$(DESTDIR)$(pkglibdir)/quorumctl/'
	$(INSTALL_SCRIPT) $(srcdir)/quorumctl/quorumctl '$(DESTDIR)$(pkglibdir)/quorumctl/'
	ln -sfn '$(pkglibdir)/quorumctl/quorumctl' '$(DESTDIR)$(bindir)/quorumctl'

uninstall: uninstall-quorumctl
uninstall-quorumctl:
	rm -rf '$(DESTDIR)$(pkglibdir)/quorumctl' '$(DESTDIR)$(bindir)/quorumctl'

# Logical decoding reaches these output plugins through our library: see src/replica/decoding/plugin_wrapper.c.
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
