//go:build unix

package laptop

import (
	"bufio"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

func TestTrialDeploymentGrantsAccessAndPassesAuditVerify(t *testing.T) {
	enterNewHome(t)
	trial := exec.Command("pim-brokerd", "dev", "--tour", "--dir", "dave's trial")
	trial.Stderr = t.Output()
	output, err := trial.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := trial.Start(); err != nil {
		t.Fatal(err)
	}
	defer trial.Wait()
	defer trial.Process.Signal(os.Interrupt)

	tour := ""
	for lines := bufio.NewScanner(output); !strings.Contains(tour, "to stop the trial") && lines.Scan(); {
		tour += lines.Text() + "\n"
	}
	id := regexp.MustCompile(`\br-[a-z2-7]{7}\b`).FindString(tour)
	if id == "" {
		t.Fatalf("the tour has no request:\n%s", tour)
	}

	t.Chdir("dave's trial")
	run(t, "./as bob pim-ssh approve --yes "+id)
	if out := run(t, "./as alice pim-ssh cancel "+id); !strings.Contains(out, "confirmed by every host") {
		t.Errorf("cancel says:\n%s", out)
	}
	run(t, "./as frank pim-ssh audit verify --require-complete")
}
