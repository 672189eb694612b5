/*
 * run_sql.c
 *	  See run_sql.h.  Locks: those of the statements.
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/spi.h"

#include "base/util/run_sql.h"

void
run_sql(const char *sql)
{
	if (SPI_connect() != SPI_OK_CONNECT)
		elog(ERROR, "SPI_connect failed");
	if (SPI_execute(sql, false, 0) < 0)
		elog(ERROR, "SPI_execute failed: %s", sql);
	SPI_finish();
	CommandCounterIncrement();
}
