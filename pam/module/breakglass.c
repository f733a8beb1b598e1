/*
 * breakglass.c: break-glass and console logins, which need neither a grant nor the agent; see host.h.
 *
 * sshd checks the custodians' keys, and login checks root's password. This file only starts a
 * program (enter.sh) before the shell. That program saves a note of the login, and has systemd
 * create the unit that ends a break-glass session.
 */
#define _GNU_SOURCE
#include "host.h"

#include <errno.h>
#include <fcntl.h>
#include <security/pam_ext.h>
#include <security/pam_modutil.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <syslog.h>
#include <unistd.h>

#ifndef PIM_ENTER /* tests override the path */
#define PIM_ENTER "/usr/lib/pim-ssh/enter"
#endif

enum { PIM_ENTER_SECONDS = 20 }; /* the time limit for PIM_ENTER, whose own steps have shorter limits */

static const char account[] = "breakglass";

/* Clears the SELinux exec context. pam_selinux may have set it for the user's shell, but enter has its own domain. */
static void forget_selinux_domain(void)
{
	int fd = access("/sys/fs/selinux/enforce", F_OK) == 0 ? open("/proc/self/attr/exec", O_WRONLY | O_CLOEXEC) : -1;

	if (fd >= 0)
		(void)dprintf(fd, "\n");
}

/* Runs in the child. The alarm stays set after execve, so that the program cannot delay a login for long. */
static void exec_enter(pam_handle_t *pamh, const char *way, const char *about)
{
	static const char path[] = "PATH=/usr/sbin:/usr/bin:/sbin:/bin";
	char pid[32], own[sizeof path], *env[] = { own, NULL };
	const char *words[] = { PIM_ENTER, way, pid, about, NULL };
	union { const char **in; char *const *out; } argv = { words };
	sigset_t none;

	memcpy(own, path, sizeof path);
	(void)snprintf(pid, sizeof pid, "%d", (int)getppid());
	(void)sigemptyset(&none);
	(void)sigprocmask(SIG_SETMASK, &none, NULL);
	(void)signal(SIGALRM, SIG_DFL);
	(void)signal(SIGCHLD, SIG_DFL);
	forget_selinux_domain();
	if (pam_modutil_sanitize_helper_fds(pamh, PAM_MODUTIL_NULL_FD, PAM_MODUTIL_NULL_FD, PAM_MODUTIL_NULL_FD) == 0) {
		(void)alarm(PIM_ENTER_SECONDS);
		(void)execve(PIM_ENTER, argv.out, env);
	}
	_exit(127);
}

/* Runs PIM_ENTER and waits for it. The exit code is ignored, because the caller checks the effect instead. */
static void run_enter(pam_handle_t *pamh, const char *way, const char *about)
{
	pid_t child = fork();

	if (child == 0)
		exec_enter(pamh, way, about);
	while (child > 0 && waitpid(child, NULL, 0) < 0 && errno == EINTR)
		;
}

bool pim_is_custodian(const pam_handle_t *pamh)
{
	if (strcmp(item(pamh, PAM_SERVICE), "sshd") == 0)
		return strcmp(item(pamh, PAM_USER), account) == 0;
	return strcmp(item(pamh, PAM_RUSER), account) == 0 && pim_in_breakglass();
}

/*
 * Does the work of pam_loginuid, whose line comes after ours and does not run. Linux auditing needs
 * the login uid to name the account behind each later action.
 */
static void set_loginuid(pam_handle_t *pamh)
{
	const struct passwd *pw = pam_modutil_getpwnam(pamh, account);
	int fd = open("/proc/self/loginuid", O_WRONLY | O_CLOEXEC);

	if (pw && fd >= 0)
		(void)dprintf(fd, "%u", pw->pw_uid);
	if (fd >= 0)
		(void)close(fd);
}

bool pim_enter_custodian(pam_handle_t *pamh)
{
	const char *keys = pam_getenv(pamh, "SSH_AUTH_INFO_0");

	if (!pim_is_custodian(pamh))
		return false;

	set_loginuid(pamh);
	run_enter(pamh, account, keys ? keys : "");
	if (!pim_in_breakglass()) {
		pam_syslog(pamh, LOG_ALERT,
			   "refused the login as %s: cannot start its time limit; try: journalctl -t pim-ssh; journalctl -u 'pim-breakglass@*'",
			   account);
		_exit(1); /* sshd ignores a failed open_session, so exit instead */
	}
	return true;
}

/*
 * Whether a terminal is one of the machine's own consoles. Network logins and programs use pts/N. A terminal
 * without a real name could also be one of those, so it is not local: login calls it UNKNOWN or tty??, and
 * /dev/tty can be any terminal.
 */
static bool is_local(const char *tty)
{
	if (strncmp(tty, "/dev/", 5) == 0)
		tty += 5;
	return tty[0] >= 'a' && tty[0] <= 'z' && !strstr(tty, "pts/") && !strchr(tty, '?') && strcmp(tty, "tty") != 0 &&
	       strcmp(tty, "ptmx") != 0;
}

/* Refuses root only if .console-refused is known to exist, so that a broken disk cannot lock the console. */
bool pim_is_console_login(const pam_handle_t *pamh, const char *state)
{
	char refused[4096];
	struct stat st;
	int wrote = snprintf(refused, sizeof refused, "%s/.console-refused", state);

	return strcmp(item(pamh, PAM_SERVICE), "login") == 0 && strcmp(item(pamh, PAM_USER), "root") == 0 &&
	       item(pamh, PAM_RHOST)[0] == 0 && is_local(item(pamh, PAM_TTY)) && !pim_observing(state) &&
	       wrote > 0 && (size_t)wrote < sizeof refused && lstat(refused, &st) != 0;
}

void pim_record_console_login(pam_handle_t *pamh)
{
	run_enter(pamh, "console", item(pamh, PAM_TTY));
}
