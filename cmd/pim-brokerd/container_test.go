//go:build platforms

package main

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// These settings keep podman's state in one directory. Debian 12's crun does not support hybrid cgroups, and podman's
// default limits are higher than some CI machines allow.
const (
	containersConf = `[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
log_driver = "k8s-file"
[network]
network_config_dir = "%[1]s/networks"
[engine]
runtime = "runc"
pull_policy = "never"
events_logger = "none"
lock_type = "file"
tmp_dir = "%[1]s/tmp"
`
	storageConf = `[storage]
driver = "vfs"
graphroot = "%[1]s/storage"
runroot = "%[1]s/run"
`
)

// TestBrokerRunsInAContainer types the commands of the guide. The broker listens only on loopback.
func TestBrokerRunsInAContainer(t *testing.T) {
	dir, err := os.MkdirTemp("", "pod") // podman limits the length of runroot
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	t.Setenv("CONTAINERS_CONF", write(t, dir, "containers.conf", fmt.Sprintf(containersConf, dir)))
	t.Setenv("CONTAINERS_STORAGE_CONF", write(t, dir, "storage.conf", fmt.Sprintf(storageConf, dir)))

	chat := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "ok") }))
	defer chat.Close()
	roots := filepath.Join(dir, "roots.pem")
	check(t, os.WriteFile(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: chat.Certificate().Raw}), 0o644))

	here := strings.NewReplacer("/srv/pim-ssh", dir, "b1.corp.example:7443", freeAddress(), "/etc/ssl/certs/ca-certificates.crt", roots,
		"make pim-brokerd", "make pim-brokerd OUT="+dir+"/build", "Containerfile build", "Containerfile "+dir+"/build")
	shell := func(script string) string {
		t.Helper()
		cmd := exec.Command("sh", "-ec", here.Replace(script))
		cmd.Dir = "../.."
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return string(out)
	}
	t.Cleanup(func() { shell("podman rm --force --ignore pim-brokerd") })
	guide, err := os.ReadFile("../../packaging/doc/deploy/container.md")
	check(t, err)
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(guide), -1)
	build := blocks[0][1]
	setup := blocks[1][1]
	start := blocks[2][1]
	stop, remove, _ := strings.Cut(blocks[3][1], "\n")

	shell(build)
	said := shell(setup)
	mustSay(t, said, "systemd is not running", "Start it with: pim-brokerd run")
	shell(start)
	dave := newUser(t)
	dave.eventually("init", allMatches(said, `(?m)^pim-ssh init (\S+)$`)[0], "--person", "dave", "--yes")
	dave.eventually("audit", "verify")
	mustSay(t, shell("cat /proc/$(podman inspect -f {{.State.Pid}} pim-brokerd)/status"), "Uid:\t65532", "CapBnd:\t0000000000000000")

	shell(stop)
	mustSay(t, shell("podman inspect -f 'exit {{.State.ExitCode}}' pim-brokerd; podman logs pim-brokerd"), "exit 0", "stopped")
	shell(remove)
	mustSay(t, shell(setup), "b1 is already set up")
	shell(`cd /srv/pim-ssh/etc
		mkdir credentials
		echo mattermost+` + chat.URL + `/hooks/secret >credentials/chat
		echo 'notify: [{name: chat, url_credential: chat}]' >>broker.yaml`)
	shell(start)
	dave.eventually("audit", "verify")
	mustSay(t, dave.mustRun(0, "alerts", "notify", "test"), "chat: delivered")
}
