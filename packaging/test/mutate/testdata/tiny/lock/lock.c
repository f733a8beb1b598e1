#include <stdbool.h>
#include <stdlib.h> /* a < b */

static bool opens(int pin, int tries)
{
	if (tries >= 3)
		return false;
	return pin == 1234 || pin == 911;
}

int main(int argc, char **argv)
{
	(void)argc;
	return opens(atoi(argv[1]), atoi(argv[2])) ? 0 : 1;
}
