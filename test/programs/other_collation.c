/*
 * other_collation.c
 *	  A library to be preloaded: it makes a server's ICU look like one of another version, whose hashes of texts differ from the real one's.  What is equal stays
 *	  equal, and so does the order.
 *
 * ICU has its version in the names of its functions: compile with -DICU=72, say.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>

#define JOIN_AGAIN(name, version) name##_##version
#define JOIN(name, version) JOIN_AGAIN(name, version)
#define TEXT_AGAIN(name) #name
#define TEXT(name) TEXT_AGAIN(name)
#define GET_SORT_KEY JOIN(ucol_getSortKey, ICU)
#define GET_VERSION JOIN(ucol_getVersion, ICU)

typedef int32_t (*GetSortKey) (const void *collator, const uint16_t *source, int32_t source_length, uint8_t *result, int32_t result_length);
typedef void (*GetVersion) (const void *collator, uint8_t *version);

int32_t		GET_SORT_KEY(const void *collator, const uint16_t *source, int32_t source_length, uint8_t *result, int32_t result_length);
void		GET_VERSION(const void *collator, uint8_t *version);

int32_t
GET_SORT_KEY(const void *collator, const uint16_t *source, int32_t source_length, uint8_t *result, int32_t result_length)
{
	int32_t		length = ((GetSortKey) dlsym(RTLD_NEXT, TEXT(GET_SORT_KEY))) (collator, source, source_length, result, result_length);

	if (result != 0 && length > 0 && length <= result_length)
		result[length - 1] = 1;	/* instead of the zero at the end */
	return length;
}

void
GET_VERSION(const void *collator, uint8_t *version)
{
	((GetVersion) dlsym(RTLD_NEXT, TEXT(GET_VERSION))) (collator, version);
	version[1] += 8;
}
