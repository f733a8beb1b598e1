//go:build lab && slow

package lab

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// poolImage is the host.yaml of an image for the pool web.
const poolImage = "pool: {name: web, chain: /etc/pim-ssh/chain, key: /etc/pim-ssh/pool.key}\n"

// A deployment of 0.7.0 has a user who was removed without a block, an export of policy.yaml from before that, and an image
// for a pool. The new defaults neither bring that user back nor lock anybody else out.
func TestOldPolicyExportsAndPoolImagesStaySafeToUseAfterUpgrade(t *testing.T) {
	parallel(t)
	s := upRelease(t, newestRelease.commit)
	s.As(t, "dave", "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "pool.key").Want(t, 0)
	pools := fmt.Sprintf(`pools={web: {keys: [%q], names: "web-*", labels: {tier: web}, networks: [10.77.0.0/24], most: 3}}`,
		strings.TrimSpace(string(s.Get(t, "desk", "/home/dave/pool.key.pub"))))
	s.pim(t, "dave", "policy", "edit", pools, "--yes").Want(t, 0)
	s.pim(t, "dave", "policy", "show", "--out", "export.yaml").Want(t, 0)
	s.pim(t, "dave", "policy", "chain", "--out", "image.chain").Want(t, 0)
	s.pim(t, "dave", "user", "remove", "erin", "--yes").Want(t, 0)
	s.pim(t, "alice", "login", "--setup").Want(t, 0)

	// The machine web1 stands for each machine that boots from the image.
	startFromImage := func(former, name string) {
		t.Helper()
		s.pim(t, "dave", "host", "remove", former, "--why", "it becomes an image", "--yes").Want(t, 0)
		s.Put(t, "web1", "/etc/pim-ssh/chain", 0o644, s.Get(t, "desk", "/home/dave/image.chain"))
		s.Put(t, "web1", "/etc/pim-ssh/pool.key", 0o600, s.Get(t, "desk", "/home/dave/pool.key"))
		s.Exec(t, "web1", "sh", "-ec", `systemctl disable --now pim-hostd-pool.timer pim-hostd.socket pim-hostd.service
			pim-hostd release; rm -r /var/lib/pim-ssh/host; hostname `+name).Want(t, 0)
		s.Put(t, "web1", "/etc/pim-ssh/host.yaml", 0o644, []byte(poolImage))
		s.Exec(t, "web1", "systemctl", "enable", "--now", "pim-hostd-pool.timer").Want(t, 0)
		wait.Within(t, name+" is enrolled", timeout, func() bool {
			return s.pim(t, "alice", "request", "web-deploy@"+name, "--for", "10m", "--why", "it is new").Code == 0
		})
		var got labtest.Result
		wait.Poll(timeout, func() bool {
			got = s.ssh(t, "alice", "deploy@"+name, "true")
			return got.Code == 0
		})
		got.Want(t, 0)
	}

	s.upgradePackages(t, "b1", newestRelease.version, "pim-ssh-broker")
	s.upgradePackages(t, "db1", newestRelease.version, "pim-ssh-host", "pim-ssh")
	s.upgradePackages(t, "desk", newestRelease.version, "pim-ssh")
	wait.Within(t, "the new rules", timeout, func() bool { return s.pim(t, "dave", "cluster", "rules", "11", "--yes").Code == 0 })
	startFromImage("web1", "web-1")

	wantSaid(t, s.pim(t, "dave", "policy", "propose", "export.yaml", "--yes").Want(t, 7), "erin")
	s.pim(t, "dave", "block", "erin", "--why", "she left last year").Want(t, 0)
	s.pim(t, "dave", "user", "remove", "mallory", "--yes").Want(t, 0)

	wantSaid(t, s.pim(t, "dave", "policy", "renew", "--upgrade", "--yes").Want(t, 3), "web-1")
	s.upgradePackages(t, "web1", newestRelease.version, "pim-ssh-host", "pim-ssh")
	wait.Within(t, "the newest policy version", timeout, func() bool {
		return s.pim(t, "dave", "policy", "renew", "--upgrade", "--yes").Code == 0
	})
	startFromImage("web-1", "web-2") // with the new package, and the old signed policy file

	s.grant(t, "alice", "db-admin@db1", "10m", "bob")
	wait.Within(t, "alice's login on db1", timeout, func() bool { return s.ssh(t, "alice", "postgres@db1", "true").Code == 0 })
	s.pim(t, "erin", "request", "db-admin@db1", "--why", "I am back", "--no-wait").Refused(t)
	s.pim(t, "frank", "audit", "verify").Want(t, 0)
}
