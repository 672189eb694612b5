/* Gathers gcov's counters on pages of their own, for shared_counters.c.  No page is above 64 kB. */
SECTIONS
{
	.counters ALIGN(65536) (NOLOAD) :
	{
		counters_start = .;
		*(.bss.__gcov0.*)
		. = ALIGN(65536);
		counters_end = .;
	}
}
INSERT AFTER .bss;
