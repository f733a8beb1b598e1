/*
 * socketdir.c: gives tmux and screen a directory of the grant for their sockets, so that two people
 * in one account never share a server. The agent makes and removes the grant's directory, which only
 * root can write (pam/agent/socketdir). See host.h.
 */
#define _GNU_SOURCE
#include "host.h"

#include <dirent.h>
#include <errno.h>
#include <glob.h>
#include <limits.h>
#include <security/pam_modutil.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

/* Links the screen sessions in another directory of the same account into dir. */
static void link_screens(const char *other, const char *dir, uid_t uid)
{
	enum { MOST = 64 };
	char target[PATH_MAX], link[PATH_MAX];
	const struct dirent *entry;
	struct stat st;
	DIR *list;

	if (lstat(other, &st) != 0 || !S_ISDIR(st.st_mode) || st.st_uid != uid || !(list = opendir(other)))
		return;
	for (int i = 0; i < MOST && (entry = readdir(list)); i++) {
		if (entry->d_type != DT_SOCK)
			continue;
		(void)snprintf(target, sizeof target, "%s/%s", other, entry->d_name);
		(void)snprintf(link, sizeof link, "%s/%s", dir, entry->d_name);
		if (symlink(target, link) != 0 && errno != EEXIST)
			break;
	}
	closedir(list);
}

/*
 * Lets screen find the sessions of the account's services, and of the same user's other grants. Each new session
 * still gets a server of its own. tmux would start new sessions in a server that it finds, so it gets no links.
 */
static void show_other_screens(const char *stem, const char *dir, const struct passwd *pw)
{
	char path[PIM_PATH_SIZE];
	glob_t grants;

	(void)snprintf(path, sizeof path, "/run/screen/S-%s", pw->pw_name);
	link_screens(path, dir, pw->pw_uid);

	(void)snprintf(path, sizeof path, "/run/pim-ssh/sockets/%s/../g-*/%lu", stem, (unsigned long)pw->pw_uid);
	if (glob(path, GLOB_NOSORT, NULL, &grants) != 0)
		return;
	for (size_t i = 0; grants.gl_pathc > 1 && i < grants.gl_pathc; i++) /* one match is always dir itself */
		link_screens(grants.gl_pathv[i], dir, pw->pw_uid);
	globfree(&grants);
}

void pim_set_socket_dir(pam_handle_t *pamh)
{
	static const char *const names[] = { "TMUX_TMPDIR", "SCREENDIR" };
	char stem[PIM_STEM_SIZE], dir[96], setting[128];
	const struct passwd *pw;

	if (!pim_own_grant(stem) || !(pw = pam_modutil_getpwnam(pamh, item(pamh, PAM_USER))))
		return;

	(void)snprintf(dir, sizeof dir, "/run/pim-ssh/sockets/%s/%lu", stem, (unsigned long)pw->pw_uid);
	/* The chmod is needed because sudo's caller chooses the umask. */
	if ((mkdir(dir, 0700) != 0 && errno != EEXIST) || chmod(dir, 0700) != 0 ||
	    chown(dir, pw->pw_uid, pw->pw_gid) != 0)
		return;

	for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
		(void)snprintf(setting, sizeof setting, "%s=%s", names[i], dir);
		(void)pam_putenv(pamh, setting);
	}
	show_other_screens(stem, dir, pw);
}

void pim_set_runtime_dir(pam_handle_t *pamh)
{
	static const char name[] = "XDG_RUNTIME_DIR=";
	const struct passwd *pw = pam_modutil_getpwnam(pamh, item(pamh, PAM_USER));
	char setting[64];

	if (!pw)
		return;
	(void)snprintf(setting, sizeof setting, "%s/run/user/%lu", name, (unsigned long)pw->pw_uid);
	if (access(setting + sizeof name - 1, F_OK) == 0)
		(void)pam_putenv(pamh, setting);
}
