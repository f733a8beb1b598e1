/*
 * ownaccounts.c: what can log in to a user's own account, beyond sshd's and PAM's usual rules, and which keys a login
 * used. It reads files that only root writes (pam/enforce/configfiles, pam/accounts), without the agent. See host.h.
 */
#define _GNU_SOURCE
#include "host.h"

#include <security/pam_modutil.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define KEYS_DIR "/etc/ssh/pim-ssh-own-keys"
#define MADE_DIR "/etc/pim-ssh-accounts"
#define NOTED_DIR "/var/lib/pim-ssh/directory-accounts"
#define FIRST_MADE_UID 60001UL
#define CA_FILE "/etc/ssh/pim-ssh-ca.pub"
#define MIN_KEY_SIZE 51 /* the size of an Ed25519 key; a shorter one is damaged, and could match other keys */
#define KEY_TAIL_SIZE 32

static bool exists(const char *path)
{
	struct stat st;

	return lstat(path, &st) == 0;
}

/* Whether a line begins with "NAME:", as in passwd. */
static bool is_of_account(const char *line, const char *name)
{
	return strncmp(line, name, strlen(name)) == 0 && line[strlen(name)] == ':';
}

/* Whether a passwd line is for this name, and has the uid and comment of an account that pim-ssh created. */
static bool is_of_made_account(const char *line, const char *name)
{
	const char *colon = is_of_account(line, name) ? strchr(line + strlen(name) + 1, ':') : NULL;
	unsigned long uid = colon ? strtoul(colon + 1, NULL, 10) : 0;

	return uid >= FIRST_MADE_UID && strstr(line, ":made by pim-ssh:");
}

/* Whether a line of authorized_keys ends in "TYPE BASE64". */
static bool is_of_key(const char *line, const char *key)
{
	size_t have = strlen(line), want = strlen(key);

	return have >= want && strcmp(line + have - want, key) == 0;
}

static bool has_line(const char *path, bool (*is_of)(const char *, const char *), const char *what)
{
	FILE *file = pim_open_list(path);
	char *line = NULL;
	size_t size = 0;
	bool found = false;

	while (file && !found && getline(&line, &size, file) > 0) {
		line[strcspn(line, "\n")] = 0;
		found = is_of(line, what);
	}
	free(line);
	if (file)
		(void)fclose(file);
	return found;
}

bool pim_has_file(const char *dir, const char *name, char path[PIM_PATH_SIZE])
{
	return name[0] != 0 && name[0] != '.' && !strchr(name, '/') &&
	       snprintf(path, PIM_PATH_SIZE, "%s/%s", dir, name) < PIM_PATH_SIZE && exists(path);
}

/* Whether the account comes from a directory, or an SSO user had a grant for it, and it is not a service account. */
static bool is_directory_user(const char *name)
{
	char path[PIM_PATH_SIZE];

	return exists(KEYS_DIR "/.directory") && !has_line(KEYS_DIR "/.directory", is_of_account, name) &&
	       (pim_has_file(NOTED_DIR, name, path) || !has_line("/etc/passwd", is_of_account, name));
}

enum pim_opened_by pim_own_account(pam_handle_t *pamh, char keys[PIM_PATH_SIZE])
{
	const char *name = item(pamh, PAM_USER);
	const struct passwd *pw, *first;

	if (has_line("/etc/passwd", is_of_made_account, name))
		return PIM_MADE_FOR_GRANTS;
	if (!(exists(MADE_DIR) || exists(KEYS_DIR)))
		return PIM_BY_ANYTHING;

	pw = pam_modutil_getpwnam(pamh, name);
	if (!pw)
		return PIM_BY_ANYTHING;
	(void)snprintf(keys, PIM_PATH_SIZE, MADE_DIR "/%lu", (unsigned long)pw->pw_uid);
	if (exists(keys))
		return PIM_MADE_FOR_GRANTS;

	first = pam_modutil_getpwuid(pamh, pw->pw_uid);
	if (pim_has_file(KEYS_DIR, pw->pw_name, keys) || pim_has_file(KEYS_DIR, name, keys) ||
	    (first && pim_has_file(KEYS_DIR, first->pw_name, keys)))
		return PIM_BY_LISTED_KEYS;
	keys[0] = 0;
	return is_directory_user(pw->pw_name) ? PIM_BY_LISTED_KEYS : PIM_BY_ANYTHING;
}

/*
 * Whether test is true for the "TYPE BASE64" of any key that this login used. If out of memory, it returns the
 * argument unknown.
 */
static bool any_key(pam_handle_t *pamh, bool (*test)(char *key, const char *arg), const char *arg, bool unknown)
{
	static const char method[] = "publickey ";
	const char *info = pam_getenv(pamh, "SSH_AUTH_INFO_0");
	char *lines = info ? strdup(info) : NULL;
	char *rest = lines;
	bool found = info && !lines && unknown;

	while (rest && !found) {
		char *line = strsep(&rest, "\n");

		found = strncmp(line, method, strlen(method)) == 0 && test(line + strlen(method), arg);
	}
	free(lines);
	return found;
}

static bool is_listed(char *key, const char *path)
{
	return strchr(key, ' ') && has_line(path, is_of_key, key);
}

bool pim_used_listed_key(pam_handle_t *pamh, const char *keys)
{
	return any_key(pamh, is_listed, keys, false);
}

/*
 * Whether the decoded key contains text anywhere. The key is not parsed, because a parser could miss a principal
 * in a certificate that sshd reads differently.
 */
static bool contains(char *key, const char *text)
{
	char *space = strchr(key, ' ');

	return space && memmem(space + 1, pim_decode_base64(space + 1), text, strlen(text));
}

bool pim_used_grant_certificate(pam_handle_t *pamh)
{
	return any_key(pamh, contains, "pim-g-", true);
}

/*
 * Whether the key in a line "TYPE BASE64" appears anywhere in SSH_AUTH_INFO_0. It searches for the key's last bytes,
 * which are the same in every encoding and certificate type that sshd accepts.
 */
static bool is_of_used_key(const char *line, const char *info)
{
	const char *space = strchr(line, ' ');
	char *key = strdup(space ? space + 1 : "");
	char *words = strdup(info);
	char *rest = words;
	bool found = !key || !words; /* fail closed if out of memory */
	size_t size = found ? 0 : pim_decode_base64(key);

	while (size >= MIN_KEY_SIZE && rest && !found) {
		char *word = strsep(&rest, " \n");

		found = memmem(word, pim_decode_base64(word), key + size - KEY_TAIL_SIZE, KEY_TAIL_SIZE);
	}
	free(key);
	free(words);
	return found;
}

bool pim_used_ca_without_grant(pam_handle_t *pamh)
{
	const char *info = pam_getenv(pamh, "SSH_AUTH_INFO_0");

	return info && has_line(CA_FILE, is_of_used_key, info) && !any_key(pamh, contains, "pim-g-", false);
}
