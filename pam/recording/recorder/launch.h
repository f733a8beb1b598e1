/* launch.h: what launch.c and the Go code of this package share. */
#ifndef PIM_LAUNCH_H
#define PIM_LAUNCH_H

#include <stdbool.h>

/* The recorder's descriptors. Its descriptor 2, to which Go's runtime prints stack traces, is /dev/null. */
enum {
	PIM_STARTER = 3, /* leads to the launcher of a login, or to the PAM module in sudo */
	PIM_ERRORS = 4,  /* the session's standard error */
};

/* A login's recorder tells its launcher each change of state, in two bytes: the state and a number. */
enum pim_state {
	PIM_NOT_STARTED, /* the command has not run */
	PIM_STARTING,    /* the command may have started */
	PIM_STARTED,     /* the command has started, so the launcher can close standard input and output */
	PIM_EXITED,      /* the command exited; the second byte is its exit code */
	PIM_SIGNALLED,   /* the command was killed; the second byte is the signal */
};

/* The exit code for the recorder's own failures. env(1) and timeout(1) use the same one. */
enum { PIM_EXIT_FAILED = 125 };

/* For an approved command, 125 promises that it did not run. This is statement.ExitUnknown. */
enum { PIM_EXIT_UNKNOWN = 255 };

#define PIM_RECORD_SOCKET "/run/pim-ssh/record.sock"

struct pim_arguments {
	bool valid, sudo, command, required;
	const char *socket;
};

extern struct pim_arguments pim_arguments;

/* The variables that a login has only because of the recorder, and the directories that may have sftp-server. */
extern const char *const pim_recorder_variables[7];
extern const char *const pim_sftp_dirs[6];

/* Looks an account up in /etc/passwd. The name service is not asked, because it may hang. */
bool pim_local_account(const char *name, unsigned *uid, unsigned *gid);

#endif
