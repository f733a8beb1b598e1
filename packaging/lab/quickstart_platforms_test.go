//go:build lab && platforms

package lab

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/test/wait"
)

func TestQuickstartWorksOnDebianTesting(t *testing.T) {
	t.Parallel()
	followQuickstart(t, "forky", renumberVM)
}

// renumberVM gives the VM another public address, and follows the runbook.
func renumberVM(t *testing.T, r *guideReader) {
	const address = "192.0.2.7"
	request := r.pim(t, "dave", "request", "root@db1", "--why", "a new address", "--no-wait").Want(t, 0)
	id := regexp.MustCompile(examples["r-7k2mq"]).FindString(request.Out + request.Err)
	r.typeCommand(t, guideCommand{prompt: "bob$", line: "pim-ssh approve " + id})

	r.Inside(t, func() error { return exec.Command("ip", "address", "del", publicAddress+"/32", "dev", "lab").Run() })
	r.assignAddress(t, address, "2222")
	// Remove the `broker:` line, which a VM that could reach its old address would not have. The host then loses its
	// broker.
	r.Exec(t, "db1", "sh", "-ec", "sed -i /^broker:/d /etc/pim-ssh/host.yaml; systemctl restart pim-hostd").Want(t, 0)

	r.As(t, "dave", "sed", "-i", "s/"+publicAddress+"/"+address+"/", ".ssh/config").Want(t, 0)
	status := r.pim(t, "dave", "cluster", "status").Want(t, 69)
	_, row, _ := strings.Cut(status.Out, "\n")
	r.instead = strings.NewReplacer("brokers.b1", "brokers."+strings.Fields(row)[0])
	runbook := readGuide(t, "operate/broker-changes.md").section(t, "The quickstart's VM has a new address")
	r.after[runbook.commands[1].line] = func(t *testing.T) {
		r.shell.Type(t, "echo 'broker: 127.0.0.1:7443' | sudo tee -a /etc/pim-ssh/host.yaml && sudo systemctl restart pim-hostd; echo status=$?")
		r.shell.Expect(t, "status=0", time.Minute)
		wait.Within(t, "db1 to reconnect", time.Minute, func() bool {
			return strings.Contains(r.pim(t, "dave", "host", "list", "-o", "json").Out, "policy_version")
		})
	}
	r.follow(t, runbook)
}
