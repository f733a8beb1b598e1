/*
 * pim_principals.c: sshd's AuthorizedPrincipalsCommand, run as `pim-principals %u %t
 * %k %K` under its own system account. It prints the one principal the agent allows
 * and exits 0, or prints nothing and exits 1; sshd then refuses the certificate.
 *
 * sshd would accept options before a principal. So the agent's answer is checked
 * again here, and nothing but pim-g-<stem> is ever printed.
 */
#include "client.h"

#include <poll.h>
#include <string.h>
#include <unistd.h>

#ifndef PIM_SOCKET /* tests set another one */
#define PIM_SOCKET "/run/pim-ssh/principals.sock"
#endif

/* Asks again while the agent says that the grant is about to open. It says so for 10 s at most. */
static bool ask(const struct pim_question *q, struct pim_answer *a)
{
	for (int tries = 1; pim_ask(PIM_SOCKET, q, a, NULL); tries++) {
		if (a->allow || a->seconds == 0 || tries == 50)
			return a->allow;
		(void)poll(NULL, 0, 250);
	}
	return false;
}

int main(int argc, char **argv)
{
	struct pim_answer a;
	size_t n;

	if (argc != 5)
		return 1;
	struct pim_question q = { 'P', { argv[1], argv[2], argv[3], argv[4] } };
	if (!ask(&q, &a))
		return 1;
	n = strlen(a.principal);
	if (!pim_is_grant(a.principal, n))
		return 1;
	a.principal[n] = '\n';
	return write(STDOUT_FILENO, a.principal, n + 1) == (ssize_t)(n + 1) ? 0 : 1;
}
