/*
 * index_notes.h
 *	  What this node must remember about its indexes across restarts, and no catalog records.
 *
 * Notes are not transactional.  Whoever reads one checks that it still applies.
 */
#ifndef QUORUM_INDEX_NOTES_H
#define QUORUM_INDEX_NOTES_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Each comment gives the object and the number.  The letters are stored. */
typedef enum IndexNoteKind
{
	NOTE_REBUILD = 'r',			/* an index to rebuild concurrently; maintenance_work_mem */
	NOTE_REBUILD_LOCKED = 'l',	/* the same, where CONCURRENTLY is not possible */
	NOTE_REFRESH = 'v',			/* a collation whose version is to be refreshed after those; 0 */
	NOTE_MEMORY = 'm',			/* an unbuilt index; maintenance_work_mem */
	NOTE_REBUILT = 'b',			/* an index with an outdated collation; a hash of the library's version */
	NOTE_INVALIDATED = 'g',		/* an index that this node alone has marked invalid; 0 */
	NOTE_DAMAGED = 'd'			/* a corrupt index; its file number, which REINDEX changes */
} IndexNoteKind;

typedef struct IndexNote
{
	IndexNoteKind kind;
	Oid			object;
	uint32		number;
} IndexNote;

/* A power cut can lose a note until index_notes_sync(). */
extern void index_note_add(IndexNoteKind kind, Oid object, uint32 number);
extern void index_notes_sync(void);

extern List *index_notes(IndexNoteKind kind);
extern void index_note_remove(const IndexNote *note);

#endif							/* QUORUM_INDEX_NOTES_H */
