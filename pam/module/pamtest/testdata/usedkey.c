/*
 * usedkey.c: searches a login's keys as ownaccounts.c does. Built with ASan and UBSan.
 *
 *   usedkey LINE INFO   prints "used" if the key in LINE appears in INFO, which is sshd's SSH_AUTH_INFO_0
 */
#include "ownaccounts.c"

int main(int argc, char **argv)
{
	if (is_of_used_key(argv[argc - 2], argv[argc - 1]))
		(void)puts("used");
	return 0;
}
