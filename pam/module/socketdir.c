/*
 * socketdir.c: gives tmux and screen a directory of the grant for their sockets, so that two people
 * in one account never share a server. The agent makes and removes the grant's directory, which only
 * root can write (pam/agent/socketdir). See host.h.
 */
#define _GNU_SOURCE
#include "host.h"

#include <errno.h>
#include <security/pam_modutil.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

void pim_set_socket_dir(pam_handle_t *pamh)
{
	static const char *const names[] = { "TMUX_TMPDIR", "SCREENDIR" };
	char stem[PIM_STEM_SIZE], dir[96], setting[128];
	const struct passwd *pw;

	if (!pim_own_grant(stem) || !(pw = pam_modutil_getpwnam(pamh, item(pamh, PAM_USER))))
		return;
	(void)snprintf(dir, sizeof dir, "/run/pim-ssh/sockets/%s/%lu", stem, (unsigned long)pw->pw_uid);
	/* The caller of sudo chooses the umask. */
	if ((mkdir(dir, 0700) != 0 && errno != EEXIST) || chmod(dir, 0700) != 0 ||
	    chown(dir, pw->pw_uid, pw->pw_gid) != 0)
		return;
	for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
		(void)snprintf(setting, sizeof setting, "%s=%s", names[i], dir);
		(void)pam_putenv(pamh, setting);
	}
}
