/*
 * pg_quorum--1.5--1.6.sql
 *	  What extension 1.6 changes in 1.5.  Each change is also in install/, so that a new installation
 *	  equals an updated one; see README.
 *
 * There is one section per subject, in alphabetical order, with its objects, comments and privileges.
 */
\echo Use "ALTER EXTENSION pg_quorum UPDATE TO '1.6'" to load this file. \quit

/* The server resets this at the end of the script. */
SET LOCAL search_path = pg_catalog, pg_temp;

/* ---- overwrite ---- */

/* No command renames a parameter, and a new function would lack the administrator's grants. */
UPDATE pg_proc
	SET proargnames = array_replace(array_replace(proargnames, 'keep_rows', 'overwrite'),
									'discard', 'overwrite')
	WHERE pronamespace = 'quorum'::regnamespace AND proargnames && '{keep_rows, discard}';

COMMENT ON FUNCTION quorum.join(text, text, text, text, bool, bool) IS
	'joins this server to the cluster at via, whose nodes log in with this password; overwrite '
	'replaces its rows in replicated tables with the cluster''s';
COMMENT ON FUNCTION quorum.join_cluster(text, text, text, bool, bool) IS
	'joins this server to the cluster at via, and waits until it has caught up; overwrite '
	'replaces its rows in replicated tables with the cluster''s';
