/*
 * pim_principals.c: sshd's AuthorizedPrincipalsCommand, run as `pim-principals %u %t
 * %k %K` under its own system account. It prints the one principal the agent allows
 * and exits 0, or prints nothing and exits 1; sshd then refuses the certificate.
 *
 * sshd accepts options before a principal. So the agent's answer is checked again
 * here, and nothing of it but pim-g-<stem> is ever printed. The options, which
 * make pim-record the command of a login, are constants.
 */
#define _GNU_SOURCE
#include "client.h"

#include <poll.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#ifndef PIM_SOCKET /* tests override the path */
#define PIM_SOCKET "/run/pim-ssh/principals.sock"
#endif

/*
 * The timeout for an account that needs no grant. It is short because ssh tries the user's own keys only after
 * this certificate.
 */
#define OTHER_ACCOUNT_MS 3000

/* Whether the account needs a grant. This decides how long to wait, and nothing else. */
static bool needs_grant(const void *account)
{
	const struct passwd *pw;
	char path[4096];

	(void)snprintf(path, sizeof path, "/var/lib/pim-ssh/enforcing/%s", (const char *)account);
	if (access(path, F_OK) == 0)
		return true;
	pw = getpwnam(account);
	return pw && strcmp(pw->pw_gecos, "made by pim-ssh") == 0;
}

/* Asks again while the agent says that the grant is about to open. It says so for 10 s at most. */
static bool ask(const struct pim_question *q, struct pim_answer *a)
{
	struct pim_wait wait = { OTHER_ACCOUNT_MS, needs_grant, q->fields[0] };

	for (int tries = 1; pim_ask(PIM_SOCKET, q, wait, a, NULL); tries++) {
		if (a->allow || a->seconds == 0 || tries == 50)
			return a->allow;
		(void)poll(NULL, 0, 250);
	}
	return false;
}

#define RECORDER "command=\"/usr/lib/pim-ssh/pim-record"

static const char *options_of(const struct pim_answer *a)
{
	if (a->command)
		return "restrict," RECORDER " command\" ";
	if (a->required)
		return RECORDER " login --required\" ";
	return a->record ? RECORDER " login\" " : "";
}

int main(int argc, char **argv)
{
	struct pim_answer a;

	if (argc != 5)
		return 1;
	struct pim_question q = { 'P', { argv[1], argv[2], argv[3], argv[4] } };
	if (!ask(&q, &a))
		return 1;
	if (!pim_is_grant(a.principal, strlen(a.principal)))
		return 1;
	return printf("%s%s\n", options_of(&a), a.principal) > 0 && fflush(stdout) == 0 ? 0 : 1;
}
