/* cgroup.c: which unit this process is in, by the kernel's own data; see host.h. */
#define _GNU_SOURCE
#include "host.h"

#include "client.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

/* Reads /proc/self/cgroup into text and returns its length, or 0 if the buffer is too small. */
static size_t read_own(char *text, size_t size)
{
	size_t have = 0;
	ssize_t did = 1;
	int fd = open("/proc/self/cgroup", O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return 0;
	while (did != 0 && have < size) {
		did = read(fd, text + have, size - have);
		if (did < 0 && errno != EINTR)
			break;
		if (did > 0)
			have += (size_t)did;
	}
	close(fd);
	return did == 0 ? have : 0;
}

static bool is_service(const char *s, size_t n)
{
	return n > 8 && memcmp(s + n - 8, ".service", 8) == 0;
}

static bool is_unit(const char *s, size_t n)
{
	return is_service(s, n) && pim_is_grant(s, n - 8);
}

/*
 * Finds the first path component of a line for which is() is true. Returns the rest of the line from there, with
 * its size in *n, or NULL.
 */
static const char *find_unit(const char *line, const char *end, size_t *n, bool (*is)(const char *, size_t))
{
	for (const char *at = line; at < end;) {
		const char *slash = memchr(at, '/', (size_t)(end - at));

		*n = (size_t)(end - at);
		if (is(at, slash ? (size_t)(slash - at) : *n))
			return at;
		at = slash ? slash + 1 : end;
	}
	return NULL;
}

bool pim_inside(const char *session)
{
	char text[16384];
	const char *end = text + read_own(text, sizeof text);
	bool inside = false;

	for (const char *line = text, *newline; line < end; line = newline + 1) {
		const char *unit;
		size_t n;

		newline = memchr(line, '\n', (size_t)(end - line));
		if (!newline)
			return false;
		unit = find_unit(line, newline, &n, is_unit);
		if (unit && session && (n != strlen(session) || memcmp(unit, session, n) != 0))
			return false;
		inside = inside || unit;
	}
	return inside || (!session && pim_in_breakglass());
}

bool pim_has_other_processes(const char *session)
{
	static const char *const hierarchies[] = { "/sys/fs/cgroup", "/sys/fs/cgroup/systemd" };
	char path[PIM_PATH_SIZE], pids[32];
	ssize_t n;
	int fd = -1;

	for (size_t i = 0; i < 2 && fd < 0; i++) {
		(void)snprintf(path, sizeof path, "%s/system.slice/%.100s/cgroup.procs", hierarchies[i], session);
		fd = open(path, O_RDONLY | O_CLOEXEC);
	}
	if (fd < 0)
		return false;

	n = read(fd, pids, sizeof pids);
	close(fd);
	return n > 0 && memchr(pids, '\n', (size_t)n - 1);
}

/*
 * Finds this process's service whose name begins with lead, and copies the next size - 1 bytes as a
 * string. Only the first service of a line is trusted: a user manager is a service too, and its
 * user can give the units in it any name.
 */
static bool own_service(const char *lead, char *behind, size_t size)
{
	char text[16384];
	const char *end = text + read_own(text, sizeof text);
	size_t skip = strlen(lead);

	for (const char *line = text, *newline; line < end; line = newline + 1) {
		const char *unit;
		size_t n;

		newline = memchr(line, '\n', (size_t)(end - line));
		if (!newline)
			return false;
		unit = find_unit(line, newline, &n, is_service);
		if (unit && n >= skip + size && memcmp(unit, lead, skip) == 0) {
			memcpy(behind, unit + skip, size - 1);
			behind[size - 1] = 0;
			return true;
		}
	}
	return false;
}

bool pim_own_grant(char stem[PIM_STEM_SIZE])
{
	return own_service("pim-g-", stem, PIM_STEM_SIZE) && !strchr(stem, '/');
}

bool pim_in_breakglass(void)
{
	char nothing[1];

	return own_service("pim-breakglass@", nothing, sizeof nothing);
}
