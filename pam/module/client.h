/*
 * client.h: sends one question to the agent and reads one answer, for pam_pim.so and
 * pim-principals. The protocol is that of pam/module/wire, with the same test vectors.
 *
 * It denies unless a well-formed "allow" from uid 0 arrives in time. It reads no
 * environment, has no state between calls or forks, and never causes a signal.
 */
#ifndef PIM_CLIENT_H
#define PIM_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

enum {
	PIM_MAX_QUESTION = 16384, /* limit for the length prefix of a question */
	PIM_MAX_ANSWER = 1024,    /* limit for the length prefix of an answer */
	PIM_PREFIX = 4,           /* size of the length prefix */
	PIM_BRIEF_MS = 800,       /* the timeout when access does not depend on the answer */
	PIM_MAX_NAME = 128        /* length of an account's name */
};

/*
 * The longest wait for a slow agent, to connect, ask and read the answer. sshd asks up to three times
 * within its LoginGraceTime, which is 120 s by default and 60 s on hardened hosts.
 */
#ifndef PIM_WAIT_MS /* tests set a shorter timeout */
#define PIM_WAIT_MS 15000
#endif

/*
 * How long to wait for an answer: first_ms, and then until PIM_WAIT_MS have passed if needs_answer(arg)
 * says that access depends on it. That function is not called while the agent is quick, and may be NULL.
 */
struct pim_wait {
	int first_ms;
	bool (*needs_answer)(const void *arg);
	const void *arg;
};

/* A question. Fields are NUL-terminated; a NULL field is empty. */
struct pim_question {
	char kind; /* 'A' account, 'O' open, 'B' begun, 'C' close or 'P' principals */
	const char *fields[6];
};

/* An answer. The strings are NUL-terminated, and a zeroed struct is a denial. */
struct pim_answer {
	bool allow;
	uint32_t seconds;
	char principal[PIM_MAX_ANSWER];
	char session[PIM_MAX_ANSWER]; /* the cgroup that the agent moved the calling process into */
	char run_as[PIM_MAX_ANSWER];  /* the accounts that commands in this session may run as */
	char text[PIM_MAX_ANSWER];
	bool record;   /* pim-record is to run in the session */
	bool required; /* recording is mandatory: nothing may run without pim-record */
	bool command;  /* the login may run only its grant's command; this implies record and required */
};

/* Writes a question with its length prefix; returns its size, or 0 if it does not fit. */
size_t pim_encode(const struct pim_question *q, uint8_t *buf, size_t size);

/* Reads one whole answer with its length prefix. For anything else it returns false, and *a denies. */
bool pim_decode(const uint8_t *buf, size_t size, struct pim_answer *a);

/* A connection that stays open after its answer; fd is -1 if there is none. */
struct pim_connection {
	int fd;
	dev_t dev; /* dev and ino identify the socket, in case fd is reused */
	ino_t ino;
};

/*
 * Sends a question and reads the answer. Returns false, and *a denies, without a well-formed answer.
 * It returns at once if nothing listens on the socket.
 * If connection is not NULL and the answer allows a session, the connection stays open there.
 */
bool pim_ask(const char *path, const struct pim_question *q, struct pim_wait wait, struct pim_answer *a,
	     struct pim_connection *connection);

/* Sends a question and does not wait for the answer. */
void pim_send(const char *path, const struct pim_question *q);

/* Sends a question on an open connection. Returns false if the agent has closed it. */
bool pim_send_on(const struct pim_connection *connection, const struct pim_question *q);

/* Closes a connection, if there is one. */
void pim_close(struct pim_connection *connection);

/* Removes everything from s that is not printable UTF-8. */
void pim_make_printable(char *s);

/* Whether name is not empty and one of the words of list, which are separated by spaces. */
bool pim_list_has(const char *list, const char *name);

/* Whether s[0..n) is the name of a grant's principal and unit: pim-g- and 26 of a-z2-7. */
bool pim_is_grant(const char *s, size_t n);

#endif
