/*
 * index_notes.c
 *	  Stores notes about indexes; see the header.
 *
 * A note is an empty file whose name says everything.  So it appears atomically, and only once
 * however often it is added.
 *
 * Process: any.  Locks: none.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "storage/fd.h"

#include "base/node/shmem.h"
#include "tables/index_notes.h"

#define NOTES_DIRECTORY QUORUM_DIRECTORY "/indexes"

static char *
make_path(char *path, const IndexNote *note)
{
	snprintf(path, MAXPGPATH, NOTES_DIRECTORY "/%c.%u.%u", (char) note->kind, note->object,
			 note->number);
	return path;
}

void
index_note_add(IndexNoteKind kind, Oid object, uint32 number)
{
	IndexNote	note = {kind, object, number};
	char		path[MAXPGPATH];
	int			file;

	if (MakePGDirectory(NOTES_DIRECTORY) == 0)	/* if that fails, so does the next step */
		fsync_fname(QUORUM_DIRECTORY, true);
	file = BasicOpenFile(make_path(path, &note), O_WRONLY | O_CREAT);
	if (file < 0)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not create file \"%s\": %m", path)));
	close(file);
}

void
index_notes_sync(void)
{
	if (access(NOTES_DIRECTORY, F_OK) == 0)
		fsync_fname(NOTES_DIRECTORY, true);
}

/* Returns false for another kind, and for a name that make_path() does not produce. */
static bool
parse_name(const char *name, IndexNote *note)
{
	char		path[MAXPGPATH];
	char	   *rest;

	if (name[0] != (char) note->kind || name[1] != '.')
		return false;
	note->object = (Oid) strtoul(name + 2, &rest, 10);
	note->number = *rest == '.' ? (uint32) strtoul(rest + 1, NULL, 10) : 0;
	return strcmp(make_path(path, note) + strlen(NOTES_DIRECTORY "/"), name) == 0;
}

List *
index_notes(IndexNoteKind kind)
{
	DIR		   *directory = AllocateDir(NOTES_DIRECTORY);
	struct dirent *file;
	IndexNote	note = {kind};
	List	   *notes = NIL;

	if (directory == NULL && errno == ENOENT)
		return NIL;
	while ((file = ReadDir(directory, NOTES_DIRECTORY)) != NULL)
		if (parse_name(file->d_name, &note))
			notes = lappend(notes, memcpy(palloc(sizeof(note)), &note, sizeof(note)));
	FreeDir(directory);
	return notes;
}

void
index_note_remove(const IndexNote *note)
{
	char		path[MAXPGPATH];

	if (unlink(make_path(path, note)) != 0 && errno != ENOENT)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not remove file \"%s\": %m", path)));
}
