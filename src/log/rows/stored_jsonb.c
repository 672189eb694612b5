/*
 * stored_jsonb.c
 *	  See stored_jsonb.h.  Process: any.  Locks: none.
 *
 * The server follows the offsets in a stored value without checking them, so everything that it
 * relies on is checked here: bounds, kinds, the order of keys, the encoding, and digits.  The server's
 * utils/jsonb.h describes the layout.
 */
#include "postgres.h"

#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "utils/jsonb.h"

#include "base/util/compat.h"
#include "log/rows/stored_jsonb.h"

#define MOST_LEVELS 500			/* that any server can parse */
#define TEXT_PER_BYTE 6			/* a control character becomes \u0001 */

/* The first 16 bits of a numeric.  A long one has its weight in the next 16. */
#define NUMBER_IS_SHORT 0x8000
#define NUMBER_IS_SPECIAL 0xC000
#define SHORT_IS_NEGATIVE 0x2000
#define LONG_IS_NEGATIVE 0x4000
#define SHORT_SCALE(header) (((header) >> 7) & 0x3F)
#define SHORT_WEIGHT(header) (((header) & 0x3F) - ((header) & 0x40))
#define LONG_SCALE(header) ((header) & 0x3FFF)
#define DIGIT_BASE 10000
#define DECIMALS_PER_DIGIT 4

static bool container_is_valid(const char *bytes, uint32 length, int level, uint64 *zeros);

static bool
string_is_valid(const char *bytes, uint32 length)
{
	for (uint32 i = 0; i < length; i++)
		if (bytes[i] == '\0' || IS_HIGHBIT_SET(bytes[i]))
			return pg_verifymbstr(bytes + i, (int) (length - i), true);
	return true;
}

/* There is no leading or trailing zero digit, and no decimal beyond the scale. */
static bool
digits_are_valid(const uint16 *digits, int count, int weight, int scale)
{
	static const int powers_of_ten[DECIMALS_PER_DIGIT] = {1, 10, 100, 1000};
	int64		hidden = (int64) DECIMALS_PER_DIGIT * (count - 1 - weight) - scale;

	for (int i = 0; i < count; i++)
		if (digits[i] >= DIGIT_BASE)
			return false;
	return digits[0] != 0 && digits[count - 1] != 0 && hidden < DECIMALS_PER_DIGIT &&
		(hidden <= 0 || digits[count - 1] % powers_of_ten[hidden] == 0);
}

/* Adds to *zeros what the text can have beyond the stored digits: 1e100000 takes ten bytes. */
static bool
number_is_valid(const char *bytes, uint32 length, uint64 *zeros)
{
	const uint16 *word;
	const uint16 *end = (const uint16 *) (bytes + length);
	uint16		header;
	int			weight;
	int			scale;
	bool		is_negative;

	if (length < VARHDRSZ + sizeof(uint16) || length % sizeof(uint16) != 0 ||
		!VARATT_IS_4B_U(bytes) || VARSIZE(bytes) != length)
		return false;
	word = (const uint16 *) (bytes + VARHDRSZ);
	header = *word++;
	if ((header & NUMBER_IS_SPECIAL) == NUMBER_IS_SPECIAL)
		return false;			/* JSON has no NaN or infinity */
	if ((header & NUMBER_IS_SHORT) != 0)
	{
		weight = SHORT_WEIGHT(header);
		scale = SHORT_SCALE(header);
		is_negative = (header & SHORT_IS_NEGATIVE) != 0;
	}
	else
	{
		if (word == end)
			return false;
		weight = (int16) *word++;
		scale = LONG_SCALE(header);
		is_negative = (header & LONG_IS_NEGATIVE) != 0;
	}
	*zeros += (uint64) DECIMALS_PER_DIGIT * Max(weight, 0) + scale;
	if (word == end)
		return weight == 0 && !is_negative;
	return digits_are_valid(word, (int) (end - word), weight, scale);
}

/* The child is data[start] up to data[end], including the padding before an aligned one. */
static bool
child_is_valid(JEntry entry, const char *data, uint32 start, uint32 end, int level, uint64 *zeros)
{
	uint32		aligned = INTALIGN(start);

	if (JBE_ISSTRING(entry))
		return string_is_valid(data + start, end - start);
	if (JBE_ISNUMERIC(entry))
		return aligned <= end && number_is_valid(data + aligned, end - aligned, zeros);
	if (JBE_ISCONTAINER(entry))
		return aligned <= end && container_is_valid(data + aligned, end - aligned, level + 1, zeros);
	return (JBE_ISNULL(entry) || JBE_ISBOOL(entry)) && start == end;
}

/* Keys are unique, and sorted by length and then by their bytes.  These two are adjacent. */
static bool
keys_are_in_order(const char *data, uint32 previous, uint32 start, uint32 end)
{
	if (start - previous != end - start)
		return start - previous < end - start;
	return memcmp(data + previous, data + start, end - start) < 0;
}

static bool
container_is_valid(const char *bytes, uint32 length, int level, uint64 *zeros)
{
	const JsonbContainer *container = (const JsonbContainer *) bytes;
	const char *data;
	uint32		kind;
	uint32		keys;
	uint32		children;
	uint32		previous = 0;
	uint32		start = 0;

	check_stack_depth();
	if (length < sizeof(uint32) || level >= MOST_LEVELS)
		return false;
	kind = container->header & ~JB_CMASK;
	keys = kind == JB_FOBJECT ? JsonContainerSize(container) : 0;
	children = JsonContainerSize(container) + keys;
	if (children > (length - sizeof(uint32)) / sizeof(JEntry))
		return false;

	/* A scalar at the top is stored as an array of one. */
	if (kind != JB_FOBJECT && kind != JB_FARRAY &&
		(kind != (JB_FARRAY | JB_FSCALAR) || level > 0 || children != 1 ||
		 JBE_ISCONTAINER(container->children[0])))
		return false;
	data = (const char *) &container->children[children];
	length -= (uint32) (data - bytes);
	for (uint32 i = 0; i < children; i++)
	{
		JEntry		entry = container->children[i];
		uint32		end = start;

		JBE_ADVANCE_OFFSET(end, entry);
		if (end < start || end > length || !child_is_valid(entry, data, start, end, level, zeros))
			return false;
		if (i < keys && (!JBE_ISSTRING(entry) || (i > 0 && !keys_are_in_order(data, previous, start, end))))
			return false;
		previous = start;
		start = end;
	}
	return start == length;
}

bool
stored_jsonb_is_valid(const struct varlena *value, uint64 *text_length)
{
	uint32		length = VARSIZE(value) - VARHDRSZ;

	*text_length = (uint64) TEXT_PER_BYTE * length;
	return container_is_valid((const char *) value + VARHDRSZ, length, 0, text_length);
}
