/*
 * index_notes.c
 *	  Stores notes about indexes; see the header.
 *
 * A note is an empty file whose name says everything.  So it appears atomically, and only once
 * however often it is added.  Each database has its own directory.
 *
 * Process: any.  Locks: none.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "storage/fd.h"

#include "base/catalog/own_database.h"
#include "base/node/database_visit.h"
#include "base/node/shmem.h"
#include "tables/indexes/index_notes.h"

static const char *
notes_directory(void)
{
	static char path[MAXPGPATH];

	return own_database_directory(path, "indexes");
}

static char *
make_path(char *path, const IndexNote *note)
{
	snprintf(path, MAXPGPATH, "%s/%c.%u.%u", notes_directory(), (char) note->kind, note->object,
			 note->number);
	return path;
}

void
index_note_add(IndexNoteKind kind, Oid object, uint32 number)
{
	IndexNote	note = {kind, object, number};
	char		path[MAXPGPATH];
	int			file;

	if (MakePGDirectory(notes_directory()) == 0)	/* if that fails, so does the next step */
		fsync_fname(QUORUM_DIRECTORY, true);
	file = BasicOpenFile(make_path(path, &note), O_WRONLY | O_CREAT);
	if (file < 0)
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not create file \"%s\": %m", path)));
	close(file);
	if (kind == NOTE_INVALIDATED || kind == NOTE_DAMAGED)
		visit_request(own_tagged_database());
}

void
index_notes_sync(void)
{
	if (access(notes_directory(), F_OK) == 0)
		fsync_fname(notes_directory(), true);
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
	return strcmp(last_dir_separator(make_path(path, note)) + 1, name) == 0;
}

List *
index_notes(IndexNoteKind kind)
{
	DIR		   *directory = AllocateDir(notes_directory());
	struct dirent *file;
	IndexNote	note = {kind};
	List	   *notes = NIL;

	if (directory == NULL && errno == ENOENT)
		return NIL;
	while ((file = ReadDir(directory, notes_directory())) != NULL)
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
