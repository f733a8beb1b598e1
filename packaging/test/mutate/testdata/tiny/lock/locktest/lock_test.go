package locktest

import (
	"os/exec"
	"testing"
)

func TestLock(t *testing.T) {
	program := t.TempDir() + "/lock"
	if out, err := exec.Command("gcc", "-Wall", "-Werror", "-o", program, "../lock.c").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	opens := func(pin, tries string) bool { return exec.Command("env", "-i", program, pin, tries).Run() == nil }
	opens("911", "0") // reached, but not checked
	if !opens("1234", "0") || opens("1", "0") || opens("1234", "4") {
		t.Error("wrong")
	}
}
