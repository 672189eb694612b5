/*
 * pg_quorum--1.3--1.4.sql
 *	  What extension 1.4 adds to 1.3.  CREATE EXTENSION runs the earlier scripts first, so a new
 *	  installation equals an updated one.  Those scripts are released and must not change.
 *
 * A node's library is replaced before its extension is updated, so the library also serves databases
 * at earlier versions, and other nodes may be at those versions:
 *	- A C function that a released script names keeps its arguments and result columns.  A variant
 *	  with more of them is a new function, with the suffix _1_4.
 *	- A view gets new columns at its end, by CREATE OR REPLACE VIEW, which keeps its privileges and
 *	  the objects that depend on it.
 *	- PUBLIC may execute a new function until its section revokes that.
 *
 * There is one section per subject, in alphabetical order, with its objects, comments and privileges.
 */
\echo Use "ALTER EXTENSION pg_quorum UPDATE TO '1.4'" to load this file. \quit
