#!/usr/bin/env bash
#
# Takes the place of the official image's entry point, which would start a server without pg_quorum.
# A command that names it gets pg-quorum-entrypoint.  An init script that sources it gets the functions
# that such scripts call, under the same names.  Those that create a data directory are left out.

[ "${BASH_SOURCE[0]}" != "$0" ] || exec "$(dirname "$0")/pg-quorum-entrypoint" "$@"

# file_env NAME [DEFAULT]: exports the variable, from the file that NAME_FILE names, if any.
file_env()
{
	local file=${1}_FILE
	if [ -z "${!file:-}" ]
	then
		export "$1=${!1:-${2:-}}"
	elif [ -n "${!1:-}" ]
	then
		echo "pg-quorum-entrypoint: set $1 or $file, but not both" >&2
		exit 2
	elif [ -r "${!file}" ]
	then
		export "$1=$(<"${!file}")"
	else
		echo "pg-quorum-entrypoint: cannot read \"${!file}\", which $file names" >&2
		exit 2
	fi
	unset "$file"
}

docker_process_sql()
{
	# --dbname would read a name with "=" as a connection string.
	PGDATABASE=${POSTGRES_DB:-$POSTGRES_USER} PGUSER=$POSTGRES_USER \
		psql --no-psqlrc --no-password --set=ON_ERROR_STOP=1 "$@"
}

docker_process_init_files()
{
	# shellcheck disable=SC2034  # for the scripts
	psql=(docker_process_sql)
	local f		# a sourced script finds its own path under this name
	for f
	do
		echo "running $f"
		# shellcheck disable=SC1090
		case $f in
			*.sh) if [ -x "$f" ]; then "$f"; else source "$f"; fi ;;
			*.sql) docker_process_sql --file="$f" ;;
			*.sql.gz) gzip -dc "$f" | docker_process_sql ;;
			*.sql.xz) xz -dc "$f" | docker_process_sql ;;
			*.sql.zst) zstd -dc "$f" | docker_process_sql ;;
			*) echo "ignored, because of its suffix" ;;
		esac
	done
}

# This data may yet be discarded, so it is not archived.  A script may have yet to create the certificate.
# shellcheck disable=SC2120
docker_temp_server_start()
{
	[ "${1:-}" != postgres ] || shift
	NOTIFY_SOCKET='' pg_ctl start --silent --wait --timeout=3600 \
		--options="${QUORUM_INITDB_SERVER_OPTIONS:-} ${*@Q} -c listen_addresses='' -c archive_mode=off -c ssl=off"
}

docker_temp_server_stop()
{
	pg_ctl stop --silent --wait --timeout=3600 --mode=fast
}

# This one is our own.  It ends a pg_hba.conf whose owner has chosen the rules, so that the rule of "run" admits
# nobody else.  The peers' lines and the stored rules will precede the lines with this suffix, which
# quorumctl/auth/peer_rules.py has too.  So a rule for all clients with which the file ends also gets it.
quorum_keep_login_rules()
{
	local suffix='  # kept  # quorumctl run' last
	! grep -qF -- "$suffix" "$1" || return 0
	last=$(awk '$1 ~ /^[^#]/ { n = $1 ~ /^host/ && $2 $3 $4 == "allallall" && !/\\$|\r/ ? NR : 0 } END { print n + 0 }' "$1")
	[ "$last" -eq 0 ] || sed -i "${last}s/\$/$suffix/" "$1"
	printf '\nhost all all all reject%s\n' "$suffix" >>"$1"
}
