/*
 * recorder.c: starts `pim-record sudo` with sudo's standard descriptors and a socket, and lets it
 * replace descriptors of sudo with its pipes. The recorder decides which (pam/recording/recorder/sudostreams.go).
 * The messages on the socket:
 *
 *   recorder  a count and that many numbers of descriptors, with a replacement for each;
 *             or a text that says why it cannot record, which is then the last message
 *   module    one byte: they are in place
 *   module    one byte: the command has exited, and sudo has its standard descriptors back
 *   recorder  "." when the output is passed on, or a text that says what failed
 */
#define _GNU_SOURCE
#include "recorder.h"

#include "client.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#ifndef PIM_RECORD
#define PIM_RECORD "/usr/lib/pim-ssh/pim-record"
#endif

enum {
	STANDARD = 3,     /* descriptors 0 to 2 */
	CONTROL = 3,      /* the recorder's descriptor of the socket */
	MAX_SWAPS = 9,    /* the three standard descriptors, and the six files of sudo's I/O log */
	WHY_SIZE = 512,   /* the buffer size for the reason why recording failed */
	START_MS = 10000, /* the start timeout; the recorder itself waits up to 5 s for the agent */
};

static const char recorder_data[] = "pim_recorder";

struct recorder {
	pid_t sudo;
	int control;         /* the socket to the recorder; -1 once the recording has finished */
	int saved[STANDARD]; /* copies of the original standard descriptors; -1 if not replaced */
	bool failed;
};

/* The files of the I/O log that sudo has open. */
struct sudo_log {
	int fds[MAX_SWAPS];
	size_t count;
	char dir[128];
};

static void close_from(int first)
{
#ifdef SYS_close_range
	if (syscall(SYS_close_range, first, ~0U, 0) == 0)
		return;
#endif
	for (int fd = first; fd < 4096; fd++)
		close(fd);
}

/*
 * Raises the resource limits that sudo's caller chose. In a container, root may be unable to raise a hard limit,
 * so it falls back to raising the soft limit.
 */
static void lift_limits(void)
{
	static const int limits[] = { RLIMIT_AS, RLIMIT_CPU, RLIMIT_DATA, RLIMIT_NOFILE, RLIMIT_NPROC };

	for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
		struct rlimit limit = { RLIM_INFINITY, RLIM_INFINITY };

		if (limits[i] == RLIMIT_NOFILE)
			limit = (struct rlimit){ 1024, 1024 };
		if (setrlimit(limits[i], &limit) != 0 && getrlimit(limits[i], &limit) == 0) {
			limit.rlim_cur = limit.rlim_max;
			(void)setrlimit(limits[i], &limit);
		}
	}
}

/*
 * Starts the recorder out of reach of sudo's caller, who chose the limits, the environment and the terminal, and
 * who can signal any process that has their uid.
 */
static _Noreturn void exec_recorder(int control, bool required)
{
	char name[] = "pim-record", mode[] = "sudo", flag[] = "--required";
	char *argv[] = { name, mode, required ? flag : NULL, NULL }, *envp[] = { NULL };

	lift_limits();
	if (setsid() < 0 || setresgid(0, 0, 0) != 0 || setresuid(0, 0, 0) != 0 || chdir("/") != 0 ||
	    dup2(control, CONTROL) < 0 || fcntl(CONTROL, F_SETFD, 0) != 0)
		_exit(1);
	close_from(CONTROL + 1);
	/* Fork again: the recorder can outlive sudo, so it must not be a child that sudo waits for. */
	if (fork() == 0)
		execve(PIM_RECORD, argv, envp);
	_exit(1);
}

/* Returns the socket to a new recorder, or -1. */
static int spawn(bool required)
{
	int ends[2];
	pid_t pid;

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
		return -1;
	pid = fork();
	if (pid == 0)
		exec_recorder(ends[1], required);
	close(ends[1]); /* without a recorder, the first read finds the socket closed */
	while (pid > 0 && waitpid(pid, NULL, 0) < 0 && errno == EINTR)
		;
	return ends[0];
}

/* Receives the recorder's descriptors and installs them. If the recorder sends an error text, copies it to why[]. */
static bool swap(struct recorder *r, char why[WHY_SIZE])
{
	int numbers[WHY_SIZE / sizeof(int)], fds[MAX_SWAPS], ready;
	union { struct cmsghdr align; char bytes[CMSG_SPACE(sizeof fds)]; } rights;
	struct iovec data = { numbers, sizeof numbers - 1 };
	struct msghdr message = { .msg_iov = &data, .msg_iovlen = 1, .msg_control = &rights, .msg_controllen = sizeof rights };
	struct pollfd control = { .fd = r->control, .events = POLLIN };
	const struct cmsghdr *header;
	size_t count = 0;
	ssize_t size;
	bool ok;

	while ((ready = poll(&control, 1, START_MS)) < 0 && errno == EINTR)
		;
	if (ready != 1 || (size = recvmsg(r->control, &message, MSG_CMSG_CLOEXEC)) <= 0)
		return false;

	header = CMSG_FIRSTHDR(&message);
	if (header && header->cmsg_level == SOL_SOCKET && header->cmsg_type == SCM_RIGHTS) {
		count = (header->cmsg_len - CMSG_LEN(0)) / sizeof(int);
		count = count < MAX_SWAPS ? count : MAX_SWAPS;
		memcpy(fds, rights.bytes + CMSG_LEN(0), count * sizeof(int));
	}
	if (count == 0 && (size_t)size > sizeof(int) && !(message.msg_flags & MSG_CTRUNC)) {
		memcpy(why, numbers, (size_t)size);
		why[size] = 0;
	}

	ok = (size_t)size == (1 + count) * sizeof(int) && numbers[0] == (int)count;
	for (size_t i = 0; i < count; i++) {
		int fd = ok ? numbers[1 + i] : -1;

		if (fd >= 0 && fd < STANDARD)
			ok = (r->saved[fd] = fcntl(fd, F_DUPFD_CLOEXEC, STANDARD)) >= 0;
		ok = ok && dup3(fds[i], fd, fd < STANDARD ? 0 : O_CLOEXEC) >= 0;
		close(fds[i]);
	}
	return ok && send(r->control, "S", 1, MSG_NOSIGNAL) == 1;
}

static void restore(struct recorder *r)
{
	for (int fd = 0; fd < STANDARD; fd++) {
		if (r->saved[fd] < 0)
			continue;
		(void)dup2(r->saved[fd], fd);
		close(r->saved[fd]);
		r->saved[fd] = -1;
	}
}

/*
 * Restores sudo's descriptors and waits for the recorder to flush the output. There is no timeout, just as the
 * command itself would wait for a slow reader.
 */
static void finish(struct recorder *r)
{
	char text[PIM_MAX_ANSWER] = "";
	ssize_t size;

	if (r->control < 0 || r->sudo != getpid())
		return;

	restore(r);
	(void)send(r->control, "F", 1, MSG_NOSIGNAL);
	while ((size = recv(r->control, text, sizeof text - 1, 0)) < 0 && errno == EINTR)
		;
	close(r->control);
	r->control = -1;

	r->failed = size != 1 || text[0] != '.';
	pim_make_printable(text);
	if (r->failed)
		(void)dprintf(STDERR_FILENO, "pim-ssh: %s\n", size > 0 ? text : "pim-record was killed; output may be missing");
}

/*
 * Runs in pam_end. If the recorder failed, it exits with 1, because sudo would otherwise return the status of a
 * command that knows nothing of the failure.
 */
static void free_recorder(pam_handle_t *pamh, void *data, int status)
{
	struct recorder *r = data;

	(void)pamh, (void)status;
	finish(r);
	if (r->failed && r->sudo == getpid())
		_exit(1);
	free(r);
}

static void remove_directory(const char *path)
{
	DIR *dir = opendir(path);

	for (const struct dirent *entry; dir && (entry = readdir(dir));)
		(void)unlinkat(dirfd(dir), entry->d_name, 0);
	if (dir)
		closedir(dir);
	(void)rmdir(path);
}

/*
 * Finds the open descriptors of sudo's I/O log. It compares inodes as well as names, because sudo's caller can
 * pass in files with such names from another mount namespace.
 */
static void find_log(struct sudo_log *log)
{
	static const char logs[] = "/run/pim-ssh/iolog/";
	char link[32], path[sizeof log->dir];
	struct stat opened, named;

	memset(log, 0, sizeof *log);
	for (int fd = STANDARD; fd < 1024 && log->count < MAX_SWAPS; fd++) {
		if (fcntl(fd, F_GETFD) < 0)
			continue;
		(void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
		memset(path, 0, sizeof path);
		if (readlink(link, path, sizeof path - 1) < 0 || strncmp(path, logs, sizeof logs - 1) != 0 ||
		    !strchr(path + sizeof logs - 1, '/') || lstat(path, &named) != 0 || fstat(fd, &opened) != 0 ||
		    opened.st_dev != named.st_dev || opened.st_ino != named.st_ino)
			continue;
		log->fds[log->count++] = fd;
		*strrchr(path, '/') = 0;
		memcpy(log->dir, path, sizeof log->dir);
	}
}

/*
 * Without a recorder, sudo's log of the terminal would fill /run with text that nobody collects. So its files are
 * removed, and sudo gets /dev/null instead.
 */
static void discard_log(const struct sudo_log *log)
{
	int null = open("/dev/null", O_WRONLY | O_CLOEXEC);

	for (size_t i = 0; null >= 0 && i < log->count; i++)
		(void)dup3(null, log->fds[i], O_CLOEXEC);
	if (null >= 0)
		close(null);
	if (log->count > 0)
		remove_directory(log->dir);
}

bool pim_start_recorder(pam_handle_t *pamh, bool required)
{
	char why[WHY_SIZE] = "pim-record did not start; the host may be out of processes, memory or file descriptors";
	struct recorder *r = malloc(sizeof *r);
	struct sudo_log log;

	/* Find the log before starting the recorder, which unlinks the log's files and may then fail. */
	find_log(&log);
	if (r) {
		*r = (struct recorder){ .sudo = getpid(), .control = spawn(required), .saved = { -1, -1, -1 } };
		if (r->control >= 0 && swap(r, why) && pam_set_data(pamh, recorder_data, r, free_recorder) == PAM_SUCCESS)
			return true;
		restore(r);
		if (r->control >= 0)
			close(r->control);
		free(r);
	}

	discard_log(&log);
	pim_make_printable(why);
	if (required)
		(void)dprintf(STDERR_FILENO, "pim-ssh: refused: the role requires session recording, and recording cannot start: %s\n", why);
	else if (isatty(STDERR_FILENO)) /* terminals only: a program would mistake the warning for output */
		(void)dprintf(STDERR_FILENO, "pim-ssh: this sudo run is marked as unrecorded: %s\n", why);
	return false;
}

void pim_finish_recorder(pam_handle_t *pamh)
{
	union { const void *in; struct recorder *out; } data = { NULL };

	if (pam_get_data(pamh, recorder_data, &data.in) == PAM_SUCCESS && data.in)
		finish(data.out);
}
