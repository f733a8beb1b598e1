//go:build lab && platforms

package lab

import (
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
)

// migrate is the repair command that pim-ssh suggests when a grant ends. It may run twice, because podman 5.4 crashes
// once for each container that lost its monitor.
const migrate = "{ podman system migrate || podman system migrate; } && "

// This test follows the notes on a grant's end with the real Docker and podman.
func TestReportAtEndOfGrantNamesAffectedDockerAndPodmanContainers(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t, "--system", "db1=in-use-containers")}
	s.addEndRoles(t)
	t.Run("a job in docker exec", s.dockerJobContinues)
	t.Run("rootless podman in a role's account", s.rootlessInSharedAccount)
	t.Run("rootless podman with a grant's group", s.rootlessWithGroup)
}

func (s fullLab) dockerJobContinues(t *testing.T) {
	s.sh(t, "db1", `docker import /srv/images/busybox.tar localhost/busybox; podman import -q /srv/images/busybox.tar busybox
		docker run -d --name web localhost/busybox sleep 7930`)
	grant := s.rootGrant(t, "db1", "10m")
	shell := s.Begin(t, "alice", "ssh", "-t", "alice@db1", "sudo docker exec -it web sleep 7931")
	s.awaitRunning(t, "db1", "sleep 7931")
	s.ssh(t, "alice", "root@db1", "podman run -d busybox sleep 7932 && ctr version && machinectl list").Want(t, 0)

	const note = "a session ran ctr, docker, machinectl, podman: " + mayContinue
	said := s.end(t, grant)
	wantWords(t, said, note)
	if strings.Contains(said, "rootless") {
		t.Errorf("root's podman needs no repair:\n%s", said)
	}
	shell.Wait(t, timeout)
	s.sh(t, "db1", "pgrep -fx 'sleep 7931'; pgrep -fx 'sleep 7932'")
	s.awaitOutput(t, note, "frank", "audit", "play", grant, "--identity", "recordings.key", "--text")

	quiet := s.rootGrant(t, "db1", "10m")
	shell = s.Begin(t, "alice", "ssh", "root@db1", "sleep 7933")
	s.awaitRunning(t, "db1", "sleep 7933")
	s.sh(t, "db1", "docker run --rm localhost/busybox true; podman run --rm busybox true")
	wantNoNotes(t, s.end(t, quiet), "db1")
	shell.Wait(t, timeout)
}

func (s fullLab) rootlessInSharedAccount(t *testing.T) {
	grant := s.grant(t, "erin", "deployer@db1", "10m")
	s.ssh(t, "erin", "deploy@db1",
		"podman import -q /srv/images/busybox.tar busybox && podman run -d --stop-timeout 0 --name app busybox sleep 7934").Want(t, 0)
	wantWords(t, s.end(t, grant), "run as deploy: podman system migrate", "accept: [user_services deploy]")

	s.sh(t, "db1", `mkdir -p /etc/pim-ssh; echo 'accept: [user_services deploy]' >>/etc/pim-ssh/host.yaml
		pim-hostd enforce && loginctl enable-linger deploy`)
	s.awaitSuccess(t, "db1", "root", "systemctl is-active user@$(id -u deploy)")
	s.AwaitSSHD(t, "db1")
	grant = s.grant(t, "erin", "deployer@db1", "10m")
	s.ssh(t, "erin", "deploy@db1", migrate+"podman start app").Want(t, 0)
	said := s.end(t, grant)
	wantWords(t, said, mayContinue)
	if strings.Contains(said, "stopped") {
		t.Errorf("the advice did not keep podman whole:\n%s", said)
	}
	s.sh(t, "db1", "pgrep -fx 'sleep 7934'")

	grant = s.grant(t, "erin", "deployer@db1", "10m")
	s.ssh(t, "erin", "deploy@db1", "podman stop app").Want(t, 0)
	s.end(t, grant)
}

func (s fullLab) rootlessWithGroup(t *testing.T) {
	s.sh(t, "db1", "loginctl enable-linger erin")
	s.ssh(t, "erin", "erin@db1",
		"podman import -q /srv/images/busybox.tar busybox && podman run -d --stop-timeout 0 --name before busybox sleep 7935").Want(t, 0)
	grant := s.grant(t, "erin", "logs@db1", "10m")
	s.ssh(t, "erin", "erin@db1", "id -Gn | grep -w adm && podman unshare true && podman ps").Want(t, 0)
	s.awaitLateLoginsOver(t, "db1", "erin")
	login := s.Begin(t, "erin", "ssh", "-t", "erin@db1", "podman run -d --stop-timeout 0 --name app busybox sleep 7936; read line")
	login.Expect(t, "conmon will be stopped when "+grant, timeout)
	login.Type(t, "")
	login.Wait(t, timeout)

	wantWords(t, s.pim(t, "erin", "cancel", grant, "--wait", "1m").Want(t, 0).Err, mayContinue,
		"that had its groups: conmon", "run as erin: podman system migrate")
	s.ssh(t, "erin", "erin@db1", "podman stop before").Want(t, 0)
	s.ssh(t, "erin", "erin@db1", migrate+"podman start app && podman stop app").Want(t, 0)
}
