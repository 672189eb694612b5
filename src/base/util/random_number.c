/*
 * random_number.c
 *	  See random_number.h.
 */
#include "postgres.h"

#include "miscadmin.h"

#include "base/util/random_number.h"

/* Each commit needs one, and a call of the system's generator costs much more than its bytes. */
#define NUMBERS_AT_ONCE 256

uint64
random_number(void)
{
	static uint64 drawn[NUMBERS_AT_ONCE];
	static int	left = 0;
	uint64		number = 0;

	Assert(IsUnderPostmaster || !IsPostmasterEnvironment);
	while (number == 0)
	{
		if (left == 0 && !pg_strong_random(drawn, sizeof(drawn)))
			ereport(ERROR, (errcode(ERRCODE_INTERNAL_ERROR), errmsg("could not generate a random number")));
		left = left == 0 ? NUMBERS_AT_ONCE : left;
		number = drawn[--left];
	}
	return number;
}
