/*
 * hba_block.h
 *	  The text of pg_hba.conf, with the marked block that holds the cluster's login rules.
 *
 * Process: any that is attached to shared memory.  Touches no file.
 */
#ifndef QUORUM_HBA_BLOCK_H
#define QUORUM_HBA_BLOCK_H

#include "postgres.h"

#include "nodes/pg_list.h"

typedef struct HbaText
{
	char	   *text;
	bool		is_changed;		/* in more than the white space around its lines */
	int			first_line;		/* the number of the block's first rule, from 1 */
	List	   *rules;			/* the ConfigItems on that line and the following ones */
	List	   *own_lines;		/* the lines outside the block, without surrounding white space */
} HbaText;

/* The file as it should be with these ConfigItems.  Raises an error if a rule or a mark is malformed. */
extern HbaText hba_block_compose(const char *old_text, List *rules);

/* Does the text have a block with rules that was written by another cluster? */
extern bool hba_block_is_foreign(const char *text);

#endif							/* QUORUM_HBA_BLOCK_H */
