/*
 * launch.c: runs before Go's runtime. That runtime needs threads, memory and descriptors, and exits with a stack
 * trace if it gets none, so Go code cannot handle a host that is out of them.
 *
 * For a login, this process stays behind as the launcher, and its child becomes the recorder. If the recorder exits
 * before the command has run, the launcher runs the command unrecorded, or refuses if recording is required. For sudo,
 * the PAM module does the same (pam/module/recorder.c).
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "launch.h"

#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <malloc.h>
#include <pthread.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

#define COUNT(array) (sizeof(array) / sizeof(array)[0])

struct pim_arguments pim_arguments;

/* Variables to unset. SHLVL is included because, under sshd, bash reads .bashrc only as the outermost shell. */
const char *const pim_recorder_variables[] = { "PIM_SSH_HOME", "SSH_ORIGINAL_COMMAND", "SHLVL", "_",
					       "_FISH_WARNED_config", "_FISH_WARNED_data", "_FISH_WARNED_cache" };
const char *const pim_sftp_dirs[] = { "/usr/lib/openssh", "/usr/libexec/openssh", "/usr/lib/ssh",
				      "/usr/libexec/ssh", "/usr/libexec",         "/usr/lib" };

static const char cause[] = "the host may be out of processes, memory or file descriptors";

static struct pim_arguments parse(int argc, char **argv)
{
	static const struct option options[] = {
		{ "required", no_argument, NULL, 'r' }, { "socket", required_argument, NULL, 's' }, { 0 }
	};
	struct pim_arguments a = { .socket = PIM_RECORD_SOCKET };
	int option;

	if (argc < 2)
		return a;
	a.sudo = strcmp(argv[1], "sudo") == 0;
	a.command = strcmp(argv[1], "command") == 0;
	if (!a.sudo && !a.command && strcmp(argv[1], "login") != 0)
		return a;

	opterr = 0;
	while ((option = getopt_long_only(argc - 1, argv + 1, "+", options, NULL)) != -1) {
		if (option == 'r')
			a.required = true;
		else if (option == 's')
			a.socket = optarg;
		else
			return a;
	}
	a.valid = optind == argc - 1;
	return a;
}

bool pim_local_account(const char *name, unsigned *uid, unsigned *gid)
{
	FILE *file = fopen("/etc/passwd", "re");
	const struct passwd *entry;

	if (!file)
		return false;
	while ((entry = fgetpwent(file)) && strcmp(entry->pw_name, name) != 0)
		;
	if (entry)
		*uid = entry->pw_uid, *gid = entry->pw_gid;
	fclose(file);
	return entry != NULL;
}

/* Prepares this process for Go's runtime, or exits. */
static void become_recorder(void)
{
	pthread_attr_t threads;
	int null;

	if (dup3(STDERR_FILENO, PIM_ERRORS, O_CLOEXEC) < 0 || (null = open("/dev/null", O_RDWR)) < 0 ||
	    dup2(null, STDERR_FILENO) < 0)
		_exit(PIM_EXIT_FAILED);
	close(null);
	/* By default each thread would take 72 MiB of an account's limit on address space. */
	(void)mallopt(M_ARENA_MAX, 1);
	if (pthread_attr_init(&threads) == 0 && pthread_attr_setstacksize(&threads, 256 << 10) == 0)
		(void)pthread_setattr_default_np(&threads);
}

/* ---- a login without a recorder ---- */

/*
 * Tells the agent that this login has no recorder. The agent identifies the session by this process, so this waits up
 * to a second for the agent to close the connection.
 */
static void report_unrecorded(void)
{
	static const char message[9] = "U"; /* kindUnrecorded in pam/recording/protocol, with no time and no data */
	const struct timeval limit = { .tv_sec = 1 };
	struct sockaddr_un agent = { .sun_family = AF_UNIX };
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	char byte;

	snprintf(agent.sun_path, sizeof agent.sun_path, "%s", pim_arguments.socket);
	if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit) == 0 &&
	    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit) == 0 &&
	    connect(fd, (const struct sockaddr *)&agent, sizeof agent) == 0 && send(fd, message, sizeof message, MSG_NOSIGNAL) > 0)
		(void)recv(fd, &byte, 1, 0);
	close(fd);
}

/* internal-sftp is part of sshd, and cannot run under a forced command. sftp-server is the same code. */
static void exec_if_internal_sftp(const char *command)
{
	static const char name[] = "internal-sftp";
	const char *options;
	char path[64], *line;

	if (strncmp(command, name, strlen(name)) != 0 || !strchr(" \t", *(options = command + strlen(name))))
		return;
	for (size_t i = 0; i < COUNT(pim_sftp_dirs); i++) {
		snprintf(path, sizeof path, "%s/sftp-server", pim_sftp_dirs[i]);
		/* Allow no shell syntax: the account may have a restricted shell, which /bin/sh would bypass. */
		if (access(path, X_OK) == 0 && !strpbrk(options, "\n;&|<>()$`") && asprintf(&line, "exec %s%s", path, options) > 0)
			execl("/bin/sh", "sh", "-c", line, (char *)NULL);
	}
}

/* Executes what sshd would have executed without a forced command. */
static _Noreturn void exec_unrecorded(void)
{
	const char *shell = getenv("SHELL"), *command = getenv("SSH_ORIGINAL_COMMAND"), *home = getenv("PIM_SSH_HOME");
	char name[256];

	report_unrecorded();
	if (!shell || !*shell)
		shell = "/bin/sh";
	if (home)
		setenv("HOME", home, 1);
	for (size_t i = 0; i < COUNT(pim_recorder_variables); i++)
		unsetenv(pim_recorder_variables[i]);

	snprintf(name, sizeof name, "-%s", basename(shell));
	if (command) {
		exec_if_internal_sftp(command);
		execl(shell, name + 1, "-c", command, (char *)NULL);
	} else {
		if (isatty(STDERR_FILENO))
			dprintf(STDERR_FILENO, "pim-ssh: this session is marked as unrecorded, because pim-record cannot start; %s\n", cause);
		execl(shell, name, (char *)NULL);
	}
	dprintf(STDERR_FILENO, "pim-ssh: cannot run %s: %s\n", shell, strerror(errno));
	_exit(PIM_EXIT_FAILED);
}

static _Noreturn void continue_or_refuse(void)
{
	if (pim_arguments.command) {
		dprintf(STDERR_FILENO, "pim-ssh: the command did not run, because pim-record cannot start; %s\n", cause);
		_exit(PIM_EXIT_FAILED);
	}
	if (!pim_arguments.required)
		exec_unrecorded();
	dprintf(STDERR_FILENO, "pim-ssh: refused: the role requires session recording, and pim-record cannot start; %s\n", cause);
	_exit(PIM_EXIT_FAILED);
}

/* ---- the launcher ---- */

static const int forwarded[] = { SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM };
static pid_t recorder;
static volatile sig_atomic_t last_signal;

static void forward(int number)
{
	int saved = errno;

	last_signal = number;
	kill(recorder, number);
	errno = saved;
}

static void handle_forwarded(void (*handler)(int))
{
	for (size_t i = 0; i < COUNT(forwarded); i++)
		sigaction(forwarded[i], &(struct sigaction){ .sa_handler = handler, .sa_flags = SA_RESTART }, NULL);
}

/* Kills this process with the signal that killed the command, so that sshd reports the signal. */
static _Noreturn void die_by(int number)
{
	signal(number, SIG_DFL);
	raise(number);
	_exit(128 + number);
}

/* Follows the recorder until it has exited, and then ends the session, or continues it without a recorder. */
static _Noreturn void follow(int states, const struct termios *modes)
{
	unsigned char last[2] = { PIM_NOT_STARTED, 0 };
	bool has_streams = true;

	handle_forwarded(forward);
	while (read(states, last, sizeof last) > 0) {
		/* Close our copies of stdin and stdout, which would hide end of file from the client. */
		if (last[0] == PIM_STARTED && has_streams) {
			close(STDIN_FILENO);
			close(STDOUT_FILENO);
			has_streams = false;
		}
	}

	close(states);
	handle_forwarded(SIG_DFL);
	(void)waitpid(recorder, NULL, 0);
	if (last[0] == PIM_EXITED)
		_exit(last[1]);
	if (last[0] == PIM_SIGNALLED)
		die_by(last[1]);

	if (modes)
		(void)tcsetattr(STDERR_FILENO, TCSANOW, modes);
	if (last[0] != PIM_NOT_STARTED) {
		dprintf(STDERR_FILENO, "pim-ssh: session ended: pim-record was killed or has crashed; log in again\n");
		_exit(pim_arguments.command ? PIM_EXIT_UNKNOWN : PIM_EXIT_FAILED);
	}
	if (last_signal)
		die_by(last_signal);
	continue_or_refuse();
}

/* Forks the recorder. Only the child returns; the parent becomes the launcher. */
static void fork_recorder(void)
{
	struct termios modes;
	bool has_terminal = tcgetattr(STDERR_FILENO, &modes) == 0;
	int states[2];

	if (pipe2(states, O_CLOEXEC) != 0)
		continue_or_refuse();
	recorder = fork();
	if (recorder < 0) {
		close(states[0]);
		close(states[1]);
		continue_or_refuse();
	}

	if (recorder > 0) {
		close(states[1]);
		follow(states[0], has_terminal ? &modes : NULL);
	}
	close(states[0]); /* states[0] is the lower descriptor, so states[1] cannot be PIM_STARTER */
	if (dup3(states[1], PIM_STARTER, O_CLOEXEC) < 0)
		_exit(PIM_EXIT_FAILED);
	close(states[1]);
}

/* glibc passes the program's arguments to a constructor. */
__attribute__((constructor)) static void launch(int argc, char **argv)
{
	pim_arguments = parse(argc, argv);
	if (!pim_arguments.valid)
		return;
	/* A login's recorder runs as the same account as the command, which must not be able to trace it. */
	if (prctl(PR_SET_DUMPABLE, 0, 0, 0, 0) != 0) {
		dprintf(STDERR_FILENO, "pim-ssh: cannot disable ptrace: %s\n", strerror(errno));
		_exit(PIM_EXIT_FAILED);
	}
	if (!pim_arguments.sudo)
		fork_recorder();
	become_recorder();
}
