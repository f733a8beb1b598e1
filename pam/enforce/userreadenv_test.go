//go:build root

package enforce

import "testing"

func TestPAMUserReadenvIsTurnedOffAndRestored(t *testing.T) {
	const before = "# user_readenv=1 is Debian's\nsession required pam_env.so user_readenv=0\n" +
		"session required pam_env.so \\\n\tuser_readenv=1 envfile=/etc/default/locale # [1]"
	const want = "# user_readenv=1 is Debian's\nsession required pam_env.so user_readenv=0\n" +
		"session required pam_env.so \\\n\tuser_readenv=0(pim-ssh) envfile=/etc/default/locale # [1]"
	off := withoutUserReadenv(before)
	if off != want || withoutUserReadenv(off) != off || withUserReadenv(off) != before {
		t.Errorf("off:\n%s\ntaken back:\n%s", off, withUserReadenv(off))
	}
}
