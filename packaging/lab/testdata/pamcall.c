/*
 * pamcall CONFDIR SERVICE USER UID TARGET COMMAND…: calls libpam as sudo and sshd do. With the real uid UID it runs the
 * account phase for USER, then opens a session for TARGET and runs COMMAND in it. It exits with 1 if PAM refuses.
 */
#define _GNU_SOURCE
#include <security/pam_appl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

static int show(int count, const struct pam_message **messages, struct pam_response **responses, void *data)
{
	(void)data;
	for (int i = 0; i < count; i++)
		fprintf(stderr, "%s\n", messages[i]->msg);
	*responses = calloc((size_t)count, sizeof **responses);
	return PAM_SUCCESS;
}

static void require(int result, const char *step)
{
	if (result == PAM_SUCCESS)
		return;
	fprintf(stderr, "%s: %s\n", step, pam_strerror(NULL, result));
	exit(result == PAM_PERM_DENIED ? 1 : 2);
}

int main(int argc, char **argv)
{
	const struct pam_conv conversation = { show, NULL };
	char *authenticated = getenv("SSH_AUTH_INFO_0"), *variable;
	pam_handle_t *pamh;
	int status;

	if (argc < 7 || setresuid((uid_t)atoi(argv[4]), 0, 0) != 0)
		return 2;
	require(pam_start_confdir(argv[2], argv[3], &conversation, argv[1], &pamh), "start");
	require(pam_set_item(pamh, PAM_RUSER, argv[3]), "item");
	if (authenticated && asprintf(&variable, "SSH_AUTH_INFO_0=%s\n", authenticated) > 0)
		require(pam_putenv(pamh, variable), "variable");
	require(pam_acct_mgmt(pamh, 0), "account");
	require(pam_set_item(pamh, PAM_USER, argv[5]), "item");
	require(pam_open_session(pamh, 0), "session");
	if (fork() == 0) {
		execvp(argv[6], argv + 6);
		_exit(127);
	}
	if (wait(&status) < 0)
		return 2;
	require(pam_close_session(pamh, 0), "close");
	pam_end(pamh, PAM_SUCCESS);
	return status == 0 ? 0 : 2;
}
