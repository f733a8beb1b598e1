/* recorder.h: puts pim-record between sudo and its streams. (recorder.c) */
#ifndef PIM_RECORDER_H
#define PIM_RECORDER_H

#include <security/pam_modules.h>
#include <stdbool.h>

/*
 * Starts the recorder of this sudo run. Call it in open_session, when the process is in the session's
 * cgroup. If it returns false, nothing is recorded, the user has been told why, and sudo's standard
 * descriptors are as before.
 */
bool pim_start_recorder(pam_handle_t *pamh, bool required);

/*
 * Waits until the recorder, if there is one, has passed on all that the command wrote. If it could not,
 * or has ended the command, this shows why, and the process exits with 1 in pam_end.
 */
void pim_finish_recorder(pam_handle_t *pamh);

#endif
