package scripts

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// failOnPanic makes a script fail if pim-ssh or pim-brokerd panics, even if the script ignores the output and exit code.
func failOnPanic(env *testscript.Env) error {
	file, err := os.CreateTemp("", "pim-crashes")
	if err != nil {
		return err
	}
	env.Setenv(crashLogVariable, file.Name())
	env.Defer(func() {
		defer os.Remove(file.Name())
		logged, err := os.ReadFile(file.Name())
		if err != nil || bytes.Contains(logged, []byte("goroutine ")) {
			env.T().(testing.TB).Errorf("a program panicked (%v):\n%s", err, logged)
		}
	})
	return errors.Join(file.Chmod(0o622), file.Close()) // some scripts switch to another user
}

func TestPanicFailsTestScriptEvenIfExitCodeIsIgnored(t *testing.T) {
	const variable = "PIM_TEST_SCRIPT"
	if path := os.Getenv(variable); path != "" {
		runScripts(t, []string{path})
		return
	}
	path := filepath.Join(t.TempDir(), "ignored.txt")
	if err := os.WriteFile(path, []byte("exec sh -c 'panics 2>/dev/null || true'\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0], "-test.run", t.Name())
	cmd.Env = append(os.Environ(), variable+"="+path)
	out, err := cmd.CombinedOutput()
	if err == nil || !bytes.Contains(out, []byte("panic: on purpose")) {
		t.Errorf("%v\n%s", err, out)
	}
}
