/*
 * default_privileges.sql
 *	  Undoes the effect of default privileges on PUBLIC.  This is the end of the install script.
 *
 * The released scripts do not say what PUBLIC may do with these objects, so ALTER DEFAULT PRIVILEGES
 * decided it.  Without such defaults nothing is changed, and an update keeps what users have granted
 * or revoked.
 */

DO $$
DECLARE
	owners oid[] := ARRAY(SELECT relowner FROM pg_class WHERE relnamespace = 'quorum'::regnamespace);
BEGIN
	IF EXISTS (SELECT FROM pg_default_acl, aclexplode(defaclacl)
			   WHERE defaclrole = ANY (owners) AND defaclobjtype = 'r' AND grantee = 0
				   AND defaclnamespace IN (0, 'quorum'::regnamespace::oid)) THEN
		REVOKE ALL ON quorum.config_item, quorum.configuration, quorum.position_ring, quorum.progress,
			quorum.databases, quorum.log_holds, quorum.peers, quorum.problems, quorum.slots FROM PUBLIC;
		GRANT SELECT ON quorum.databases, quorum.log_holds, quorum.peers, quorum.problems, quorum.slots TO PUBLIC;
	END IF;
	IF EXISTS (SELECT FROM pg_default_acl
			   WHERE defaclrole = ANY (owners) AND defaclobjtype = 'f' AND defaclnamespace = 0
				   AND 0 NOT IN (SELECT grantee FROM aclexplode(defaclacl))) THEN
		GRANT EXECUTE ON FUNCTION quorum.connection_string(text), quorum.current_position(), quorum.is_ready(),
			quorum.is_writer(), quorum.keep_rows_local(regclass), quorum.replicate_rows(regclass),
			quorum.node_capture(), quorum.node_counters_1_1(), quorum.node_counters_1_2(), quorum.node_databases(),
			quorum.node_log_holds(), quorum.node_members_1_1(), quorum.node_members_1_2(), quorum.node_peers(),
			quorum.node_problems(), quorum.node_slots(), quorum.node_status_1_1(), quorum.node_status_1_2()
			TO PUBLIC;
	END IF;
END
$$;
