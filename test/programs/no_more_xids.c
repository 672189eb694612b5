/*
 * no_more_xids.c
 *	  LOAD: puts the server at its wraparound limit, until the next VACUUM or restart.
 */
#include "postgres.h"

#include "access/transam.h"
#include "fmgr.h"
#include "storage/lwlock.h"

#if PG_VERSION_NUM < 170000
#define TransamVariables ShmemVariableCache
#endif

PG_MODULE_MAGIC;

void		_PG_init(void);

void
_PG_init(void)
{
	LWLockAcquire(XidGenLock, LW_EXCLUSIVE);
	TransamVariables->xidStopLimit = XidFromFullTransactionId(TransamVariables->nextXid);
	TransamVariables->xidVacLimit = TransamVariables->xidStopLimit;
	LWLockRelease(XidGenLock);
}
