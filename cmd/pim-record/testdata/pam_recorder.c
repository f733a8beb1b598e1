/* Calls pam/module/recorder.c as pam_pim.so does, without asking an agent who may use sudo. */
#include "recorder.h"

int pam_sm_open_session(pam_handle_t *pamh, int flags, int argc, const char **argv)
{
	bool required = argc > 0;

	return pim_start_recorder(pamh, required) || !required ? PAM_SUCCESS : PAM_PERM_DENIED;
}

int pam_sm_close_session(pam_handle_t *pamh, int flags, int argc, const char **argv)
{
	pim_finish_recorder(pamh);
	return PAM_SUCCESS;
}
