/*
 * host.h: what pam_pim.so finds out without the agent: which accounts need a grant, which a grant
 * has added to a Unix group, which unit a process is in, and who may log in without a grant.
 */
#ifndef PIM_HOST_H
#define PIM_HOST_H

#include <security/pam_modules.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

/* A PAM item; "" if it is not set. */
static inline const char *item(const pam_handle_t *pamh, int which)
{
	const void *value = NULL;

	return pam_get_item(pamh, which, &value) == PAM_SUCCESS && value ? value : "";
}

/* Whether this host is in observe mode, which means that the state directory does not exist. (accounts.c) */
bool pim_observing(const char *state);

/*
 * Whether the account needs a grant. It looks for the given name, the name of the same uid,
 * and for uid 0 also root. (accounts.c)
 */
bool pim_is_grant_only(pam_handle_t *pamh, const char *state, const char *name);

/*
 * Whether a grant has added an account to a Unix group, so that its new sessions belong to that grant.
 * It looks for the given name and the names of the same uid. The agent creates the file before the
 * membership and removes it afterwards. (accounts.c)
 */
bool pim_has_grant_group(pam_handle_t *pamh, const char *members, const char *name);

/* Waits briefly while the agent is about to add the account to the Unix groups of a new grant. (accounts.c) */
void pim_await_groups(const char *name);

/* Whether host.yaml lets the account keep its own sudo rules. (accounts.c) */
bool pim_keeps_sudoers(const char *state, const char *name);

/*
 * Whether this process is in a grant's unit or a break-glass unit, in any cgroup hierarchy. With a
 * session ("pim-g-<stem>.service/s-<N>"): whether it is in exactly that session, in every hierarchy
 * where it is in a grant's unit. (cgroup.c)
 */
bool pim_inside(const char *session);

/* Whether the session's cgroup has more than one process. (cgroup.c) */
bool pim_has_other_processes(const char *session);

/* Copies the stem of the grant in whose unit this process is, as a string; false if there is none. (cgroup.c) */
#define PIM_STEM_SIZE 27
bool pim_own_grant(char stem[PIM_STEM_SIZE]);

/* In a grant's unit, points tmux and screen to that grant's directory for PAM_USER. (socketdir.c) */
void pim_set_socket_dir(pam_handle_t *pamh);

/* Sets XDG_RUNTIME_DIR as pam_systemd would, if PAM_USER has that directory. (socketdir.c) */
void pim_set_runtime_dir(pam_handle_t *pamh);

/*
 * Whether this login of sshd must be refused for a blocked key: the key itself, a certificate of it, or
 * a certificate that it signed. It logs that, even in observe mode, where it returns false.
 * sshd names the keys in open_session only. (blockedkeys.c)
 */
bool pim_refuses_key(pam_handle_t *pamh, const char *state);

/* Decodes the base64 that text begins with, in place, and returns the number of bytes. (blockedkeys.c) */
size_t pim_decode_base64(char *text);

/* Opens only a regular file, because anything else could make the login wait for ever. (blockedkeys.c) */
FILE *pim_open_list(const char *path);

/* What can log in to an account that no role names, apart from a grant for the user's own account. */
enum pim_opened_by {
	PIM_BY_ANYTHING,     /* whatever sshd and PAM accept */
	PIM_BY_LISTED_KEYS,  /* only the keys in the account's key file, which may be empty */
	PIM_MADE_FOR_GRANTS, /* only a grant; nothing else may even run as the account */
};

/* Classifies PAM_USER. With PIM_BY_LISTED_KEYS, keys is the path of the file, or empty. (ownaccounts.c) */
#define PIM_PATH_SIZE 256
enum pim_opened_by pim_own_account(pam_handle_t *pamh, char keys[PIM_PATH_SIZE]);

/* Whether dir has an entry for the account name; path is then set to it. (ownaccounts.c) */
bool pim_has_file(const char *dir, const char *name, char path[PIM_PATH_SIZE]);

/* Whether this sshd login used a key from the given file. It works only in open_session. (ownaccounts.c) */
bool pim_used_listed_key(pam_handle_t *pamh, const char *keys);

/* Whether this login used a certificate that may name a grant. It works only in open_session. (ownaccounts.c) */
bool pim_used_grant_certificate(pam_handle_t *pamh);

/*
 * Whether this login used a current or former CA key of the brokers, without a certificate that names a grant.
 * (ownaccounts.c)
 */
bool pim_used_ca_without_grant(pam_handle_t *pamh);

/* Whether this process is in a break-glass unit of the system manager. (cgroup.c) */
bool pim_in_breakglass(void);

/*
 * Whether this is a break-glass session: by sshd as breakglass, or by sudo of that account inside a
 * break-glass unit. (breakglass.c)
 */
bool pim_is_custodian(const pam_handle_t *pamh);

/*
 * Records a break-glass login and moves it into a unit that has a fixed end. Returns false for any
 * other login. Without such a unit the process exits. (breakglass.c)
 */
bool pim_enter_custodian(pam_handle_t *pamh);

/* Whether root logs in at the machine's own console, and the policy allows it. (breakglass.c) */
bool pim_is_console_login(const pam_handle_t *pamh, const char *state);

/* Logs root's console login. (breakglass.c) */
void pim_record_console_login(pam_handle_t *pamh);

#endif
