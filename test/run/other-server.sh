# shellcheck shell=bash
#
# Shared by with-conda-postgresql and with-assertions.  Their servers are kept outside the checkout,
# because the user who runs the servers must be able to read them.

unset MAKEFLAGS MFLAGS MAKELEVEL

# Sets $prefix.  Runs the caller's install_server first, unless an earlier run has completed it.
provide_server()
{
	local cache=/var/cache
	[ "$(id -u)" -eq 0 ] || cache=${XDG_CACHE_HOME:-$HOME/.cache}
	prefix=${QUORUM_CONDA_SERVERS:-$cache/pg_quorum}/$1
	[ ! -e "$prefix/complete" ] || return 0

	mkdir -p "$(dirname "$prefix")"
	exec 9>"$prefix.lock"
	flock 9
	if [ ! -e "$prefix/complete" ]
	then
		rm -rf "$prefix"
		install_server >&2 9>&-
		touch "$prefix/complete"
	fi
	exec 9>&-
}

unavailable()
{
	echo "$(basename "$0"): $1" >&2
	exit 3
}

# Runs a command in a copy of the checkout, with PG_CONFIG set to the server in $prefix.
run_in_copy()
{
	local name copy status=0
	name=$(basename "$prefix")
	copy=build/$name

	exec 9>"$prefix.lock"
	flock 9					# each run installs its own build into the server
	rm -rf "$copy" "results/$name"
	mkdir -p "$copy"
	tar --exclude=./.git --exclude=./.demo --exclude=./build --exclude=./results \
		--exclude='*.o' --exclude='*.so' -cf - . | tar -C "$copy" -xf -

	(cd "$copy" && PG_CONFIG=$prefix/bin/pg_config "$@" 9>&-) || status=1

	if [ -d "$copy/results" ]
	then
		mkdir -p results
		mv "$copy/results" "results/$name"
		echo "$(basename "$0"): the logs of failed tests are in results/$name/"
	fi
	return $status
}
