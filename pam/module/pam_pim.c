/*
 * pam_pim.c: the module in PAM's account and session stacks. It decides which logins and
 * sudo runs need a grant, asks the agent about those, and refuses them unless the agent
 * allows. The agent decides who may do what.
 *
 * It returns only PAM_SUCCESS or PAM_PERM_DENIED, because sudo lets other codes pass.
 * With `inside` or `breakglass` it also returns PAM_IGNORE. In an auth stack it never
 * succeeds.
 *
 * The host enforces while /var/lib/pim-ssh/enforcing exists. The module then refuses if the agent
 * does not answer. Otherwise the host is in observe mode: the agent is asked about sudo and
 * sshd and logs what it would refuse, and everything passes.
 *
 * The letters 'A', 'O' and 'C' name PAM's account phase, open_session and close_session.
 *
 *   inside        succeed in a session stack if the process is already in a unit of ours
 *   breakglass    let custodians in, and ignore everybody else (breakglass.c)
 *   socket=PATH   the agent's socket (for tests)
 *   state=DIR     a file for each account that needs a grant (for tests)
 *   members=DIR   a file for each account that a grant has added to a Unix group (for tests)
 */
#define _GNU_SOURCE
#include "client.h"
#include "host.h"
#include "recorder.h"

#include <errno.h>
#include <security/pam_ext.h>
#include <security/pam_modules.h>
#include <security/pam_modutil.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <syslog.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))

struct settings {
	const char *socket;
	const char *state;
	const char *members;
	bool inside;
	bool breakglass;
	bool invalid; /* the module was given an unknown argument */
};

/* What a PAM service gives, and to whom. An unknown service is a login. */
enum service_kind {
	/* a login as PAM_USER, by a password or similar: refused if the account needs a grant */
	SERVICE_LOGIN,
	/* a login by our certificates */
	SERVICE_SSHD,
	/* commands as another account; PAM_USER is the caller in the account phase */
	SERVICE_SUDO,
	/* like sudo, but through another program: refused while the host enforces, unless root calls it */
	SERVICE_CALLER,
	/* polkit's helper, whose real uid says nothing (account), and pkexec as PAM_USER (session only) */
	SERVICE_POLKIT,
	/* commands as PAM_USER, started by PID 1 after polkit allowed it */
	SERVICE_RUN0,
	/* becoming PAM_USER: refused if the account needs a grant, except for root */
	SERVICE_TARGET,
	/* changing PAM_USER's passwd line: like SERVICE_TARGET, but not treated as a login to an own account */
	SERVICE_PROFILE,
	/*
	 * jobs started by root or a scheduler, which deny files and masked units guard: refused only for
	 * breakglass, and for an account that has a group from a grant
	 */
	SERVICE_BACKGROUND,
};

static enum service_kind kind_of(const char *service)
{
	static const struct {
		const char *service;
		enum service_kind kind;
	} kinds[] = {
		{ "sshd", SERVICE_SSHD },
		{ "sudo", SERVICE_SUDO },
		{ "sudo-i", SERVICE_SUDO },
		{ "doas", SERVICE_CALLER },
		{ "polkit-1", SERVICE_POLKIT },
		{ "systemd-run0", SERVICE_RUN0 },
		{ "systemd-ptybroker-shell", SERVICE_RUN0 }, /* run0 without a command, from systemd 263 */
		{ "su", SERVICE_TARGET },
		{ "su-l", SERVICE_TARGET },
		{ "chfn", SERVICE_PROFILE }, /* PAM_USER is the caller: adduser calls chfn and chsh as root */
		{ "chsh", SERVICE_PROFILE },
		{ "runuser", SERVICE_BACKGROUND },
		{ "runuser-l", SERVICE_BACKGROUND },
		{ "cron", SERVICE_BACKGROUND },
		{ "crond", SERVICE_BACKGROUND }, /* cronie's name for the cron service */
		{ "atd", SERVICE_BACKGROUND },
		{ "systemd-user", SERVICE_BACKGROUND },
	};

	for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++)
		if (strcmp(service, kinds[i].service) == 0)
			return kinds[i].kind;
	return SERVICE_LOGIN;
}

static struct settings read_settings(int argc, const char **argv)
{
	struct settings s = {
		.socket = "/run/pim-ssh/pam.sock",
		.state = "/var/lib/pim-ssh/enforcing",
		.members = "/run/pim-ssh/members",
	};

	for (int i = 0; i < argc; i++) {
		if (strcmp(argv[i], "inside") == 0)
			s.inside = true;
		else if (strcmp(argv[i], "breakglass") == 0)
			s.breakglass = true;
		else if (strncmp(argv[i], "socket=", 7) == 0)
			s.socket = argv[i] + 7;
		else if (strncmp(argv[i], "state=", 6) == 0)
			s.state = argv[i] + 6;
		else if (strncmp(argv[i], "members=", 8) == 0)
			s.members = argv[i] + 8;
		else
			s.invalid = true;
	}
	return s;
}

/* ---- asking ---- */

static const char caller_is_root[] = "pim_caller_is_root";

/*
 * sudo may have root's real uid by the time of open_session, whoever called it. So the account phase
 * stores whether root did.
 */
static void remember_root_caller(pam_handle_t *pamh)
{
	union { const char *in; void *out; } any = { caller_is_root };

	(void)pam_set_data(pamh, caller_is_root, any.out, NULL);
}

static bool called_by_root(const pam_handle_t *pamh)
{
	const void *value = NULL;

	return pam_get_data(pamh, caller_is_root, &value) == PAM_SUCCESS && value == caller_is_root;
}

/* A refusal is shown even with PAM_SILENT, which sudo sets, because the user must know the reason. */
static void show_text(pam_handle_t *pamh, struct pim_answer *a, int flags)
{
	pim_make_printable(a->text);
	if (a->text[0] == 0 || (a->allow && ((unsigned)flags & PAM_SILENT)))
		return;
	if (kind_of(item(pamh, PAM_SERVICE)) == SERVICE_POLKIT) /* pkexec aborts on any PAM conversation */
		(void)dprintf(STDERR_FILENO, "%s\n", a->text);
	else
		(void)pam_prompt(pamh, a->allow ? PAM_TEXT_INFO : PAM_ERROR_MSG, NULL, "%s", a->text);
}

static struct pim_question question(pam_handle_t *pamh, char kind)
{
	return (struct pim_question){
		kind,
		{ item(pamh, PAM_SERVICE), item(pamh, PAM_USER), item(pamh, PAM_RUSER), item(pamh, PAM_RHOST),
		  item(pamh, PAM_TTY), kind == 'A' ? NULL : pam_getenv(pamh, "SSH_AUTH_INFO_0") },
	};
}

static bool is_enforcing(const void *state)
{
	return !pim_observing(state);
}

/*
 * Only sshd and sudo on a host that enforces wait for a slow agent. Any other service is refused whatever the
 * agent says, and a host that observes refuses nothing.
 */
static struct pim_wait wait_of(pam_handle_t *pamh, const struct settings *s)
{
	enum service_kind kind = kind_of(item(pamh, PAM_SERVICE));
	bool needs_agent = kind == SERVICE_SSHD || kind == SERVICE_SUDO;

	return (struct pim_wait){ PIM_BRIEF_MS, needs_agent ? is_enforcing : NULL, s->state };
}

/* Returns true only for a well-formed "allow". Otherwise *a has the agent's text or ours. */
static bool ask(pam_handle_t *pamh, const struct settings *s, char kind, struct pim_answer *a,
		struct pim_connection *connection)
{
	static const char no_answer[] =
		"pim-ssh: refused: pim-hostd did not answer; ask an operator to run `pim-hostd doctor` on this host";
	struct pim_question q = question(pamh, kind);

	if (!pim_ask(s->socket, &q, wait_of(pamh, s), a, connection))
		memcpy(a->text, no_answer, sizeof no_answer);
	return a->allow;
}

/* ---- stored from the account phase for open_session ---- */

static const char account_result[] = "pim_account_said";

struct result {
	struct pim_answer answer;
	struct pim_connection connection;
};

static void free_result(pam_handle_t *pamh, void *data, int status)
{
	struct result *result = data;

	(void)pamh;
	(void)status;
	if (result)
		pim_close(&result->connection);
	free(result);
}

/* Stores an answer with its open connection, and replaces an earlier one. */
static void store_result(pam_handle_t *pamh, const struct pim_answer *a, struct pim_connection *connection)
{
	struct result *result = connection->fd < 0 ? NULL : malloc(sizeof *result);

	if (result)
		*result = (struct result){ *a, *connection };
	else
		pim_close(connection);
	if (pam_set_data(pamh, account_result, result, free_result) != PAM_SUCCESS)
		free_result(pamh, result, 0);
}

static const struct result *stored_result(const pam_handle_t *pamh)
{
	const void *value = NULL;

	return pam_get_data(pamh, account_result, &value) == PAM_SUCCESS ? value : NULL;
}

/*
 * Whether the answer from the account phase already allows this session, so that the agent need not be asked
 * again. The process must still be in the cgroup that the agent moved it to, the target account must be listed in
 * that answer, and the agent must still have the connection open.
 */
static bool is_allowed_already(pam_handle_t *pamh)
{
	struct pim_question q = { 'B', { item(pamh, PAM_USER) } };
	const struct result *result = stored_result(pamh);

	return result && kind_of(item(pamh, PAM_SERVICE)) == SERVICE_SUDO &&
	       pim_list_has(result->answer.run_as, q.fields[0]) &&
	       pim_inside(result->answer.session) && pim_send_on(&result->connection, &q);
}

/* ---- recorded sessions ---- */

/*
 * sshd starts pim-record through the account's shell, which would first run the account's own files, such as
 * ~/.bashrc. So HOME is set to a directory that not even root can create, and pim-record restores the real one.
 */
static bool hide_home(pam_handle_t *pamh)
{
	const struct passwd *pw = pam_modutil_getpwnam(pamh, item(pamh, PAM_USER));
	char *real;
	bool hidden;

	if (!pw || asprintf(&real, "PIM_SSH_HOME=%s", pw->pw_dir) < 0)
		return false;
	hidden = pam_putenv(pamh, real) == PAM_SUCCESS && pam_putenv(pamh, "HOME=/proc/pim-ssh-no-home") == PAM_SUCCESS;
	free(real);
	/* fish would print eight lines of warnings about the missing home. These variables suppress them. */
	(void)pam_putenv(pamh, "_FISH_WARNED_config=1");
	(void)pam_putenv(pamh, "_FISH_WARNED_data=1");
	(void)pam_putenv(pamh, "_FISH_WARNED_cache=1");
	return hidden;
}

/* Debian's pam_env reads ~/.pam_environment, which could make the shell run other code before an approved command. */
static bool may_set_environment(pam_handle_t *pamh)
{
	const struct passwd *pw = pam_modutil_getpwnam(pamh, item(pamh, PAM_USER));
	char path[PIM_PATH_SIZE];

	if (!pw || snprintf(path, sizeof path, "%s/.pam_environment", pw->pw_dir) >= (int)sizeof path)
		return true;
	if (access(path, F_OK) != 0 && (errno == ENOENT || errno == ENOTDIR))
		return false;
	(void)pam_prompt(pamh, PAM_ERROR_MSG, NULL, "pim-ssh: a single command is refused while %s may exist; remove that file", path);
	return true;
}

/* Prepares the recording of a session that is allowed. Returns false if it is required and cannot begin. */
static bool begin_recording(pam_handle_t *pamh, const struct pim_answer *a)
{
	bool sudo = kind_of(item(pamh, PAM_SERVICE)) == SERVICE_SUDO;

	if (!a->record || (sudo ? pim_start_recorder(pamh, a->required) : hide_home(pamh)))
		return true;
	pam_syslog(pamh, LOG_ERR, "cannot record this session%s", a->required ? ", so it is refused" : "");
	return !a->required;
}

/* ---- the verdict ---- */

static bool needs_grant(pam_handle_t *pamh, const struct settings *s)
{
	const char *name = item(pamh, PAM_USER);

	return !pim_observing(s->state) &&
	       (pim_is_grant_only(pamh, s->state, name) || pim_has_grant_group(pamh, s->members, name));
}

/*
 * Whether the agent expects logins to this account under a grant. The module then asks the agent before looking at
 * the state directory, whose disk may hang. This only changes the order, so a stale or missing file cannot change
 * the verdict.
 */
static bool is_expected_login(pam_handle_t *pamh)
{
	char path[PIM_PATH_SIZE];

	return kind_of(item(pamh, PAM_SERVICE)) == SERVICE_SSHD &&
	       pim_has_file("/run/pim-ssh/logins", item(pamh, PAM_USER), path);
}

/*
 * Asks the agent, shows its text and returns the result, which is always success while the host observes. If the
 * question is early, it is not known yet whether the account needs a grant.
 */
static int decide(pam_handle_t *pamh, const struct settings *s, char kind, bool early, int flags)
{
	struct pim_connection connection;
	struct pim_answer a;
	bool yes = ask(pamh, s, kind, &a, &connection);

	store_result(pamh, &a, &connection);
	if (!yes && (early ? !needs_grant(pamh, s) : pim_observing(s->state)))
		return PAM_SUCCESS;
	show_text(pamh, &a, flags);
	if (!yes || (a.command && may_set_environment(pamh)))
		return PAM_PERM_DENIED;
	if (kind != 'O' || begin_recording(pamh, &a) || pim_observing(s->state))
		return PAM_SUCCESS;
	return PAM_PERM_DENIED;
}

/*
 * Whether root called run0. The caller can forge SUDO_UID, but anybody who may use run0 may also use systemd-run,
 * which bypasses PAM.
 */
static bool is_run0_by_root(pam_handle_t *pamh)
{
	const char *uid = pam_getenv(pamh, "SUDO_UID");

	return uid && strcmp(uid, "0") == 0;
}

/* Whether this login used a grant's certificate, for any account, even through an sshd with another service name. */
static bool is_login_by_grant(pam_handle_t *pamh)
{
	enum service_kind kind = kind_of(item(pamh, PAM_SERVICE));

	return (kind == SERVICE_SSHD || kind == SERVICE_LOGIN) && pim_used_grant_certificate(pamh);
}

/* Whether to contact the agent in this PAM phase: account ('A'), open_session ('O') or close_session ('C'). */
static bool must_ask(pam_handle_t *pamh, const struct settings *s, char kind)
{
	bool root = called_by_root(pamh);

	if (kind != 'A' && is_login_by_grant(pamh))
		return true;
	switch (kind_of(item(pamh, PAM_SERVICE))) {
	case SERVICE_SSHD:
		return pim_observing(s->state) || needs_grant(pamh, s);
	case SERVICE_SUDO:
		return !root && !pim_is_custodian(pamh);
	case SERVICE_CALLER:
		return kind == 'A' && !root;
	case SERVICE_POLKIT: /* unless PAM_USER is root, pkexec has replaced its caller's real uid; AT_UID still has it */
		return kind == 'A' || (kind == 'O' && (getuid() != 0 || (getauxval(AT_UID) != 0 && needs_grant(pamh, s))));
	case SERVICE_RUN0:
		return kind == 'A' && !is_run0_by_root(pamh) && (pim_observing(s->state) || needs_grant(pamh, s));
	case SERVICE_TARGET:
	case SERVICE_PROFILE:
		return kind == 'A' && !root && needs_grant(pamh, s);
	case SERVICE_LOGIN:
		return kind == 'A' && needs_grant(pamh, s) && !pim_is_console_login(pamh, s->state);
	case SERVICE_BACKGROUND:
		if (strcmp(item(pamh, PAM_USER), "breakglass") == 0) /* a job would outlive the custodians' session */
			return kind == 'A' && needs_grant(pamh, s);
		return kind == 'A' && !pim_observing(s->state) && pim_has_grant_group(pamh, s->members, item(pamh, PAM_USER));
	}
	return false;
}

/*
 * Whether a user's own account must refuse this service or key. The agent is not involved. sshd is checked in
 * open_session ('O'), where the login's keys are known, and other services in the account phase ('A').
 */
static bool refuses_own_account(pam_handle_t *pamh, const struct settings *s, char phase)
{
	enum service_kind kind = kind_of(item(pamh, PAM_SERVICE));
	bool enters = kind == SERVICE_SSHD || kind == SERVICE_LOGIN || (kind == SERVICE_TARGET && !called_by_root(pamh));
	bool is_other_phase = (phase == 'O') != (kind == SERVICE_SSHD);
	char keys[PIM_PATH_SIZE];
	enum pim_opened_by by;
	const char *why;

	if (is_other_phase || !(enters || kind == SERVICE_BACKGROUND) ||
	    (kind == SERVICE_SSHD && is_login_by_grant(pamh)) || pim_observing(s->state))
		return false;

	by = pim_own_account(pamh, keys);
	if (by == PIM_BY_ANYTHING || (enters && pim_is_grant_only(pamh, s->state, item(pamh, PAM_USER))))
		return false;
	if (by == PIM_BY_LISTED_KEYS && (!enters || (kind == SERVICE_SSHD && pim_used_listed_key(pamh, keys))))
		return false;

	why = by == PIM_BY_LISTED_KEYS ? "this account accepts only ssh logins with a grant or a key in the policy" :
					 "this account was created by pim-ssh, and accepts only ssh logins with a grant";
	pam_syslog(pamh, LOG_WARNING, "refused %s: %s", item(pamh, PAM_USER), why);
	if (enters)
		(void)pam_error(pamh, "pim-ssh: %s; try: pim-ssh roles", why);
	return true;
}

/* Whether sshd accepted our CA for a login that names no grant. The agent decides about logins that name one. */
static bool refuses_our_ca(pam_handle_t *pamh, const struct settings *s)
{
	if (!pim_used_ca_without_grant(pamh) || pim_observing(s->state))
		return false;
	pam_syslog(pamh, LOG_ALERT, "refused: the login as %s from %s used a pim-ssh CA key without a grant",
		   item(pamh, PAM_USER), item(pamh, PAM_RHOST));
	return true;
}

/* ---- functions that libpam calls ---- */

/*
 * sudo authenticates only a caller whom no grant's rule matches, and no password helps that caller. Refusing
 * before any prompt keeps pam_faillock, or a directory, from counting a wrong password. A service account
 * that keeps its own sudo rules may have one that needs its password.
 */
EXPORT int pam_sm_authenticate(pam_handle_t *pamh, int flags, int argc, const char **argv)
{
	const char *state = read_settings(argc, argv).state;

	(void)flags;
	if (kind_of(item(pamh, PAM_SERVICE)) != SERVICE_SUDO || pim_observing(state) ||
	    pim_keeps_sudoers(state, item(pamh, PAM_RUSER)))
		return PAM_IGNORE;
	(void)pam_error(pamh, "pim-ssh: no grant lets you do this");
	return PAM_MAXTRIES;
}

EXPORT int pam_sm_setcred(pam_handle_t *pamh, int flags, int argc, const char **argv)
{
	(void)pamh, (void)flags, (void)argc, (void)argv;
	return PAM_IGNORE;
}

EXPORT int pam_sm_acct_mgmt(pam_handle_t *pamh, int flags, int argc, const char **argv)
{
	struct settings s = read_settings(argc, argv);

	if (s.invalid)
		return PAM_PERM_DENIED;
	if (s.inside || s.breakglass)
		return s.breakglass && pim_is_custodian(pamh) ? PAM_SUCCESS : PAM_IGNORE;

	if (getuid() == 0)
		remember_root_caller(pamh);
	if (refuses_own_account(pamh, &s, 'A'))
		return PAM_PERM_DENIED;

	if (kind_of(item(pamh, PAM_SERVICE)) == SERVICE_SSHD)
		pim_await_groups(item(pamh, PAM_USER));
	if (is_expected_login(pamh))
		return decide(pamh, &s, 'A', true, flags);
	return must_ask(pamh, &s, 'A') ? decide(pamh, &s, 'A', false, flags) : PAM_SUCCESS;
}

/*
 * Whether this is an ordinary ssh login to a user's own account. Such a login keeps its usual tmux socket, even
 * while a grant's Unix group puts it into the grant's unit.
 */
static bool is_own_login(pam_handle_t *pamh, const struct settings *s)
{
	return kind_of(item(pamh, PAM_SERVICE)) == SERVICE_SSHD && !is_login_by_grant(pamh) &&
	       !pim_is_grant_only(pamh, s->state, item(pamh, PAM_USER));
}

EXPORT int pam_sm_open_session(pam_handle_t *pamh, int flags, int argc, const char **argv)
{
	struct settings s = read_settings(argc, argv);
	int verdict;

	if (s.invalid)
		return PAM_PERM_DENIED;
	if (s.inside)
		return pim_inside(NULL) ? PAM_SUCCESS : PAM_IGNORE;
	if (s.breakglass)
		return pim_enter_custodian(pamh) ? PAM_SUCCESS : PAM_IGNORE;

	if (kind_of(item(pamh, PAM_SERVICE)) == SERVICE_SSHD && pim_refuses_key(pamh, s.state))
		_exit(1); /* sshd ignores a failed open_session */
	if (refuses_our_ca(pamh, &s) || refuses_own_account(pamh, &s, 'O'))
		_exit(1);

	if (is_allowed_already(pamh)) {
		pim_set_socket_dir(pamh);
		return begin_recording(pamh, &stored_result(pamh)->answer) ? PAM_SUCCESS : PAM_PERM_DENIED;
	}

	if (pim_is_console_login(pamh, s.state))
		pim_record_console_login(pamh);
	verdict = must_ask(pamh, &s, 'O') ? decide(pamh, &s, 'O', false, flags) : PAM_SUCCESS;
	/* sshd ignores a failed open_session, so exit instead. */
	if (verdict != PAM_SUCCESS && (kind_of(item(pamh, PAM_SERVICE)) == SERVICE_SSHD || is_login_by_grant(pamh)))
		_exit(1);
	if (verdict != PAM_SUCCESS)
		return verdict;

	if (!is_own_login(pamh, &s))
		pim_set_socket_dir(pamh);
	/*
	 * systemctl --user needs XDG_RUNTIME_DIR. Set it for a role's account whose user manager root has kept,
	 * and for a login with the user's own key. Do not set it for own_account grants, because newer versions of
	 * tmux would move their shells into the user manager, out of the grant's unit.
	 */
	if ((is_expected_login(pamh) || is_own_login(pamh, &s)) && pim_inside(NULL))
		pim_set_runtime_dir(pamh);
	return PAM_SUCCESS;
}

/* Tells the agent that sudo's command has exited, and prints what it says about processes that are still running. */
static void close_sudo(const struct settings *s, const struct pim_question *q)
{
	struct pim_answer a;

	(void)pim_ask(s->socket, q, (struct pim_wait){ PIM_BRIEF_MS, NULL, NULL }, &a, NULL);
	pim_make_printable(a.text);
	if (a.text[0] != 0)
		(void)dprintf(STDERR_FILENO, "%s\n", a.text);
}

EXPORT int pam_sm_close_session(pam_handle_t *pamh, int flags, int argc, const char **argv)
{
	struct settings s = read_settings(argc, argv);
	struct pim_question q = question(pamh, 'C');
	const struct result *result = stored_result(pamh);

	(void)flags;
	if ((s.inside || s.breakglass) && !s.invalid)
		return (s.inside ? pim_inside(NULL) : pim_is_custodian(pamh)) ? PAM_SUCCESS : PAM_IGNORE;

	pim_finish_recorder(pamh);
	if (s.invalid)
		return PAM_SUCCESS;
	if (result) { /* the agent learns of the end when the stored connection closes */
		if (pim_has_other_processes(result->answer.session))
			close_sudo(&s, &q);
	} else if (must_ask(pamh, &s, 'C')) {
		if (kind_of(item(pamh, PAM_SERVICE)) == SERVICE_SUDO && pim_inside(NULL))
			close_sudo(&s, &q);
		else
			pim_send(s.socket, &q);
	}
	return PAM_SUCCESS;
}
