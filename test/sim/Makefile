# The simulator of the consensus core.  Needs a C compiler only.
#
#	make sim					builds build/sim/sim
#	make run RUNS=n SEED=s		n schedules from seed s on (fresh seeds without SEED); SEED alone replays one with its trace
#	make check					the schedules of `make check`: fixed seeds, fresh ones, regressions, determinism
#	make mutations				bugs planted in the core or its host: each must be found
#	make sanitize				a build with ASan and UBSan, fewer schedules
#	make soak RUNS=n			fresh seeds on both cores of the machine
#
# Everything that is built goes to build/sim of the tree.

ROOT := $(abspath ../..)
BUILD ?= $(ROOT)/build/sim
CORE ?= $(ROOT)/src/consensus/core
INCLUDES ?= $(ROOT)/src
CC ?= cc
SIM_CFLAGS := -std=gnu11 -O2 -g -Wall -Wextra -Wno-unused-parameter -DCHUNK_GROUPS_CAPACITY=6 -DCHUNK_GROUPS_DISTANCE=30000
SANITIZE_FLAGS := -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer

SIM_SOURCES := $(sort $(wildcard *.c))
CORE_SOURCES := $(sort $(wildcard $(CORE)/*.c))
LOG ?= $(CORE)/../../log/entries
LOG_SOURCES := $(LOG)/chunk_groups.c
HEADERS := $(wildcard *.h) $(wildcard $(CORE)/*.h) $(LOG)/chunk_groups.h
objects = $(patsubst %.c,$(1)/sim_%.o,$(SIM_SOURCES)) $(patsubst $(CORE)/%.c,$(1)/core_%.o,$(CORE_SOURCES)) \
	$(patsubst $(LOG)/%.c,$(1)/log_%.o,$(LOG_SOURCES))

CHECK_SEED := 1
CHECK_RUNS := 10000
FRESH_RUNS := 500
SANITIZE_RUNS := 1000
MUTATION_RUNS := 20000

# make exports variables of its command line, and the simulator would take SEED for the wish to replay.
unexport SEED
unexport RUNS

.PHONY: all sim run check mutations sanitize soak clean
all: sim
sim: $(BUILD)/sim

$(BUILD)/sim: $(call objects,$(BUILD)/objects)
	$(CC) $(SIM_CFLAGS) -o $@ $^
$(BUILD)/objects/sim_%.o: %.c $(HEADERS)
	@mkdir -p $(@D)
	$(CC) $(SIM_CFLAGS) -I$(INCLUDES) -c -o $@ $<
$(BUILD)/objects/core_%.o: $(CORE)/%.c $(HEADERS)
	@mkdir -p $(@D)
	$(CC) $(SIM_CFLAGS) -I$(INCLUDES) -c -o $@ $<

$(BUILD)/objects/log_%.o: $(LOG)/%.c $(HEADERS)
	@mkdir -p $(@D)
	$(CC) $(SIM_CFLAGS) -I$(INCLUDES) -c -o $@ $<

$(BUILD)/sim_sanitized: $(call objects,$(BUILD)/sanitized)
	$(CC) $(SIM_CFLAGS) $(SANITIZE_FLAGS) -o $@ $^
$(BUILD)/sanitized/sim_%.o: %.c $(HEADERS)
	@mkdir -p $(@D)
	$(CC) $(SIM_CFLAGS) $(SANITIZE_FLAGS) -I$(INCLUDES) -c -o $@ $<
$(BUILD)/sanitized/core_%.o: $(CORE)/%.c $(HEADERS)
	@mkdir -p $(@D)
	$(CC) $(SIM_CFLAGS) $(SANITIZE_FLAGS) -I$(INCLUDES) -c -o $@ $<
$(BUILD)/sanitized/log_%.o: $(LOG)/%.c $(HEADERS)
	@mkdir -p $(@D)
	$(CC) $(SIM_CFLAGS) $(SANITIZE_FLAGS) -I$(INCLUDES) -c -o $@ $<

fresh_seed = $(shell od -An -N6 -tu8 /dev/urandom | tr -d ' ')

run: sim
ifneq ($(and $(SEED),$(if $(RUNS),,alone)),)
	SEED=$(SEED) $(BUILD)/sim
else
	$(BUILD)/sim --seed $(or $(SEED),$(fresh_seed)) --runs $(or $(RUNS),1000)
endif

check: sim
	BUILD=$(BUILD) sh ./run_check.sh $(or $(SEED),$(CHECK_SEED)) $(or $(RUNS),$(CHECK_RUNS)) $(fresh_seed) $(FRESH_RUNS)

mutations: sim
	BUILD=$(BUILD) CC="$(CC)" bash ./run_mutations.sh $(or $(SEED),1) $(or $(RUNS),$(MUTATION_RUNS))

sanitize: $(BUILD)/sim_sanitized
	$(BUILD)/sim_sanitized --seed $(or $(SEED),$(fresh_seed)) --runs $(or $(RUNS),$(SANITIZE_RUNS))

soak: sim
	$(BUILD)/sim --seed $(or $(SEED),$(fresh_seed)) --runs $(or $(RUNS),100000) --jobs 2

clean:
	rm -rf $(BUILD)
