/*
 * test_block_end.c
 *	  Which statements end their transaction block, as they may be written.
 */
#include "transaction/sessions/block_end.h"
#include "tap.h"

int
main(void)
{
	static const char *const ends[] = {
		"COMMIT", "commit;", " \n\tCommit WORK", "COMMIT AND CHAIN", "END", "END TRANSACTION", "ROLLBACK", "ROLLBACK WORK AND NO CHAIN", "abort", "ABORT TRANSACTION;",
		"PREPARE TRANSACTION 'x'", "/* one /* two */ TO */ COMMIT", "-- why\nCOMMIT", "COMMIT/**/;", "ROLLBACK -- TO\n"
	};
	static const char *const goes_on[] = {
		"", " ", ";", "SELECT 1", "COMMITTED", "ENDS", "ROLLBACK TO s", "rollback to savepoint s", "ROLLBACK WORK TO s", "ROLLBACK TRANSACTION TO SAVEPOINT s",
		"ROLLBACK /* x */ TO s", "COMMIT PREPARED 'x'", "ROLLBACK PREPARED 'x'", "PREPARE commit AS SELECT 1", "PREPARE", "/* COMMIT", "/* COMMIT */", "-- COMMIT",
		"SAVEPOINT commit", "/", "/*/ COMMIT", "*/ COMMIT", "\"COMMIT\"", "COMMIT_ORDER()"
	};

	bool		all_end = true;
	bool		all_go_on = true;

	for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++)
		all_end &= ok_quietly(ends_block(ends[i]), ends[i]);
	for (size_t i = 0; i < sizeof(goes_on) / sizeof(goes_on[0]); i++)
		all_go_on &= ok_quietly(!ends_block(goes_on[i]), goes_on[i]);
	ok(all_end, "what ends a block is known");
	ok(all_go_on, "and what does not");
	return tap_done();
}
