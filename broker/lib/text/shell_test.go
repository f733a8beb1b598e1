package text

import (
	"os/exec"
	"testing"
)

func TestQuotedUserAtHostArgumentPassesThroughShellUnchanged(t *testing.T) {
	for _, login := range []string{"alice@db1", `CORP\alice@db1`, "o'neil@corp.example@db1"} {
		if out, err := exec.Command("sh", "-c", "printf %s "+ShellWord(login)).Output(); err != nil || string(out) != login {
			t.Errorf("%s became %s: %v", login, out, err)
		}
	}
}
