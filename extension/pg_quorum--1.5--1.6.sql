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
