/*
 * accounts.c: which accounts need a grant, and which a grant has added to a Unix group. The agent
 * creates a file for each name. See host.h.
 */
#define _GNU_SOURCE
#include "host.h"

#include "client.h"

#include <errno.h>
#include <security/pam_modutil.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

bool pim_observing(const char *state)
{
	struct stat st;

	return lstat(state, &st) != 0 && errno == ENOENT;
}

/* Fails closed: an invalid name is treated as listed, and so is any name if the directory cannot be read. */
static bool is_listed(const char *state, const char *name)
{
	char path[4096];
	struct stat st;
	size_t n = strnlen(name, PIM_MAX_NAME + 1);
	int wrote;

	if (n == 0 || n > PIM_MAX_NAME || name[0] == '.' || strchr(name, '/'))
		return true;
	wrote = snprintf(path, sizeof path, "%s/%s", state, name);
	if (wrote < 0 || (size_t)wrote >= sizeof path)
		return true;
	if (lstat(path, &st) == 0 || errno != ENOENT)
		return true;
	return lstat(state, &st) != 0 || !S_ISDIR(st.st_mode);
}

/* Whether the members directory has a file for the account. Any error other than ENOENT counts as yes. */
static bool has_group_file(const char *members, const char *name)
{
	char path[4096];
	struct stat st;
	size_t n = strnlen(name, PIM_MAX_NAME + 1);
	int wrote;

	if (n == 0 || n > PIM_MAX_NAME || name[0] == '.' || strchr(name, '/'))
		return false; /* not a valid account name in a policy */
	wrote = snprintf(path, sizeof path, "%s/%s", members, name);
	return wrote < 0 || (size_t)wrote >= sizeof path || lstat(path, &st) == 0 || errno != ENOENT;
}

bool pim_has_grant_group(pam_handle_t *pamh, const char *members, const char *name)
{
	const struct passwd *pw;

	if (has_group_file(members, name))
		return true;
	pw = pam_modutil_getpwnam(pamh, name);
	if (!pw || has_group_file(members, pw->pw_name))
		return pw;
	pw = pam_modutil_getpwuid(pamh, pw->pw_uid);
	return pw && has_group_file(members, pw->pw_name);
}

bool pim_is_grant_only(pam_handle_t *pamh, const char *state, const char *name)
{
	const struct passwd *pw;

	if (is_listed(state, name))
		return true;
	pw = pam_modutil_getpwnam(pamh, name);
	if (!pw || (pw->pw_uid == 0 && is_listed(state, "root")))
		return true;
	pw = pam_modutil_getpwuid(pamh, pw->pw_uid);
	return !pw || is_listed(state, pw->pw_name);
}

bool pim_keeps_sudoers(const char *state, const char *name)
{
	char path[PIM_PATH_SIZE];
	struct stat st;

	return snprintf(path, sizeof path, "%s/.keeps-sudoers-%s", state, name) < PIM_PATH_SIZE && lstat(path, &st) == 0;
}

void pim_await_groups(const char *name)
{
	enum { LONGEST_S = 10, PAUSE_MS = 20 };
	char path[PIM_PATH_SIZE];
	struct stat st;

	(void)snprintf(path, sizeof path, "/run/pim-ssh/joining/%s", name);
	for (int waited = 0; waited < LONGEST_S * 1000; waited += PAUSE_MS) {
		if (lstat(path, &st) != 0 || labs(time(NULL) - st.st_mtime) >= LONGEST_S)
			return;
		(void)usleep(PAUSE_MS * 1000);
	}
}
