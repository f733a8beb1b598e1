/*
 * blockedkeys.c: whether a login of sshd used a blocked key. See host.h.
 *
 * The agent writes the keys into two lists, one key a line as in authorized_keys. The one in /run
 * works while the disk is full, the other after a reboot. A list or a line that cannot be read
 * blocks nothing. That is why this is not sshd's RevokedKeys, which then refuses every key.
 */
#define _GNU_SOURCE
#include "host.h"

#include <fcntl.h>
#include <security/pam_ext.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <syslog.h>
#include <unistd.h>

#define RUN_LIST "/run/pim-ssh/blocked-keys"
#define DISK_LIST "/var/lib/pim-ssh/blocked-keys"
/* If this marker exists, DISK_LIST is not read, because the disk may hang. */
#define RUN_LIST_IS_CURRENT "/run/pim-ssh/blocked-keys-current"

/*
 * How many strings the key in a certificate has. Other types, such as Ed25519 and ML-DSA, have one. Only a part of the
 * name is compared, because sshd also accepts the names of signature algorithms, such as webauthn-sk-ecdsa-….
 */
static const struct {
	const char *part;
	size_t count;
} types[] = {
	{ "sk-ecdsa-sha2-", 3 },
	{ "sk-ssh-ed25519", 2 },
	{ "ecdsa-sha2-", 2 },
	{ "ssh-rsa", 2 },
	{ "rsa-sha2-", 2 },
	{ "ssh-dss", 4 },
};

struct bytes {
	const uint8_t *at;
	size_t size;
};

/* A public key, whose fields point into a decoded buffer. If its first field is empty, it matches no other key. */
struct key {
	size_t count;
	struct bytes fields[4];
};

size_t pim_decode_base64(char *text)
{
	static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
	uint8_t *out = (uint8_t *)text;
	size_t size = 0;
	unsigned held = 0, bits = 0;

	for (const char *in = text, *digit; *in && (digit = strchr(digits, *in)); in++) {
		held = held << 6 | (unsigned)(digit - digits);
		bits += 6;
		if (bits >= 8) {
			bits -= 8;
			out[size++] = (uint8_t)(held >> bits);
		}
	}
	return size;
}

/* Removes size bytes from the front and returns them. If too few are left, it empties *from and returns no bytes. */
static struct bytes take(struct bytes *from, size_t size)
{
	struct bytes taken = { from->at, size <= from->size ? size : 0 };

	from->at += taken.size;
	from->size = size <= from->size ? from->size - size : 0;
	return taken;
}

/* Takes a string of SSH's wire format: its length in four bytes, then its content. */
static struct bytes take_string(struct bytes *from)
{
	struct bytes length = take(from, 4);
	size_t size = 0;

	for (size_t i = 0; i < length.size; i++)
		size = size << 8 | length.at[i];
	return take(from, size);
}

static bool contains(struct bytes b, const char *part)
{
	return memmem(b.at, b.size, part, strlen(part)) != NULL;
}

static size_t count_fields(struct bytes name)
{
	for (size_t i = 0; i < sizeof types / sizeof types[0]; i++)
		if (contains(name, types[i].part))
			return types[i].count;
	return 1;
}

/* Reads a public key or a certificate (PROTOCOL.certkeys). For a certificate, *signer is set to its CA's key. */
static struct key read_key(struct bytes blob, struct bytes *signer)
{
	struct bytes name = take_string(&blob);
	bool certificate = contains(name, "-cert");
	struct key key = { 0 };
	/* A plain key's fields fill its blob. So its type's name does not matter, and sshd accepts many, such as "RSA". */
	size_t most = certificate ? count_fields(name) : sizeof key.fields / sizeof key.fields[0];

	if (certificate)
		(void)take_string(&blob); /* nonce */
	while (key.count < most && blob.size > 0) {
		struct bytes *field = &key.fields[key.count++];

		*field = take_string(&blob);
		while (field->size > 0 && field->at[0] == 0) /* sshd takes numbers with leading zeros */
			(void)take(field, 1);
	}

	if (certificate && signer) {
		(void)take(&blob, 8 + 4); /* serial, type */
		(void)take_string(&blob); /* key id */
		(void)take_string(&blob); /* principals */
		(void)take(&blob, 8 + 8); /* valid after, valid before */
		(void)take_string(&blob); /* critical options */
		(void)take_string(&blob); /* extensions */
		(void)take_string(&blob); /* reserved */
		*signer = take_string(&blob);
	}
	return key;
}

/* Reads "TYPE BASE64 …". It overwrites the text, and the key points into it. */
static struct key parse_key(char *text, struct bytes *signer)
{
	char *space = strchr(text, ' ');

	if (!space)
		return (struct key){ 0 };
	return read_key((struct bytes){ (const uint8_t *)space + 1, pim_decode_base64(space + 1) }, signer);
}

static bool same_key(const struct key *a, const struct key *b)
{
	if (a->fields[0].size == 0 || a->count != b->count)
		return false;
	for (size_t i = 0; i < a->count; i++)
		if (a->fields[i].size != b->fields[i].size || memcmp(a->fields[i].at, b->fields[i].at, a->fields[i].size) != 0)
			return false;
	return true;
}

FILE *pim_open_list(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
	struct stat st;
	FILE *list = fd >= 0 && fstat(fd, &st) == 0 && S_ISREG(st.st_mode) ? fdopen(fd, "r") : NULL;

	if (!list && fd >= 0)
		(void)close(fd);
	return list;
}

static bool lists_either(const char *path, const struct key *a, const struct key *b)
{
	FILE *list = pim_open_list(path);
	char line[4096]; /* the longest key has 1848 bytes */
	bool found = false;

	while (list && !found && fgets(line, sizeof line, list)) {
		struct key blocked = parse_key(line, NULL);

		found = same_key(&blocked, a) || same_key(&blocked, b);
	}
	if (list)
		(void)fclose(list);
	return found;
}

/* Checks one line of SSH_AUTH_INFO_0: "publickey TYPE BASE64". It overwrites the line. */
static bool is_blocked(char *line)
{
	char *space = strchr(line, ' ');
	struct bytes signer = { (const uint8_t *)line, 0 };
	struct key key, ca;
	bool is_current;

	if (!space)
		return false;
	key = parse_key(space + 1, &signer);
	ca = read_key(signer, NULL);
	is_current = access(RUN_LIST_IS_CURRENT, F_OK) == 0;
	return lists_either(RUN_LIST, &key, &ca) || (!is_current && lists_either(DISK_LIST, &key, &ca));
}

bool pim_refuses_key(pam_handle_t *pamh, const char *state)
{
	const char *info = pam_getenv(pamh, "SSH_AUTH_INFO_0");
	char *lines = info ? strdup(info) : NULL;
	char *rest = lines;
	bool blocked = info && !lines; /* fail closed if out of memory */
	bool enforcing;

	while (rest && !blocked)
		blocked = is_blocked(strsep(&rest, "\n"));
	free(lines);
	if (!blocked)
		return false;

	enforcing = !pim_observing(state);
	pam_syslog(pamh, LOG_WARNING, "%s: the login as %s from %s used a blocked key; try: pim-ssh block --list",
		   enforcing ? "refused" : "would refuse, but this host is in observe mode", item(pamh, PAM_USER),
		   item(pamh, PAM_RHOST));
	return enforcing;
}
