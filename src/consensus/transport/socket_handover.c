/*
 * socket_handover.c
 *	  See socket_handover.h.
 *
 * A socket in transit stays open, so its peer believes that the stream is alive.  No socket may
 * therefore be left in the queue.
 *
 * Must never wait.  Locks: none.
 */
#include "postgres.h"

#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "consensus/transport/socket_handover.h"

typedef union DescriptorSpace
{
	struct cmsghdr header;		/* for its alignment */
	char		bytes[CMSG_SPACE(sizeof(int))];
} DescriptorSpace;

static pgsocket taking_end = PGINVALID_SOCKET;
static pgsocket giving_end = PGINVALID_SOCKET;

void
socket_handover_init(void)
{
	int			pair[2];

	if (socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair) != 0)
		return;
	taking_end = pair[0];
	giving_end = pair[1];
}

pgsocket
socket_handover_descriptor(void)
{
	return taking_end;
}

static struct msghdr
make_message(struct iovec *text, DescriptorSpace *space)
{
	struct msghdr message = {.msg_iov = text, .msg_iovlen = 1, .msg_control = space->bytes,
							 .msg_controllen = sizeof(space->bytes)};

	memset(space, 0, sizeof(*space));
	return message;
}

bool
socket_handover_give(const HandedSocket *given)
{
	HandedSocket copy = *given;
	struct iovec text = {&copy, sizeof(copy)};
	DescriptorSpace space;
	struct msghdr message = make_message(&text, &space);
	struct cmsghdr *header = CMSG_FIRSTHDR(&message);

	if (giving_end == PGINVALID_SOCKET)
		return false;
	header->cmsg_level = SOL_SOCKET;
	header->cmsg_type = SCM_RIGHTS;
	header->cmsg_len = CMSG_LEN(sizeof(int));
	memcpy(CMSG_DATA(header), &given->socket, sizeof(int));
	return sendmsg(giving_end, &message, MSG_NOSIGNAL) == (ssize_t) sizeof(copy);
}

bool
socket_handover_take(HandedSocket *taken)
{
	struct iovec text = {taken, sizeof(*taken)};
	DescriptorSpace space;
	struct msghdr message = make_message(&text, &space);
	struct cmsghdr *header;

	if (taking_end == PGINVALID_SOCKET || recvmsg(taking_end, &message, MSG_CMSG_CLOEXEC) != (ssize_t) sizeof(*taken))
		return false;
	header = CMSG_FIRSTHDR(&message);
	taken->socket = PGINVALID_SOCKET;
	if (header != NULL && header->cmsg_type == SCM_RIGHTS && header->cmsg_len == CMSG_LEN(sizeof(int)))
		memcpy(&taken->socket, CMSG_DATA(header), sizeof(int));
	return true;
}

void
socket_handover_drop(void)
{
	HandedSocket taken;

	while (socket_handover_take(&taken))
	{
		if (taken.socket != PGINVALID_SOCKET)
			(void) close(taken.socket);
	}
}
