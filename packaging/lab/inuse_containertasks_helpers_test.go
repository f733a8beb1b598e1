//go:build lab && platforms

package lab

// serves returns a shell command that waits until a web server answers at address.
func serves(address string) string {
	return "curl -sf --max-time 5 --retry 20 --retry-all-errors --retry-delay 1 http://" + address + "/"
}

const site = "-v /srv/shop/site:/site:ro localhost/busybox httpd -f -h /site"

// containerTasks come from the manuals of Docker, compose and podman. They create only images and containers, which the
// host should not report.
var containerTasks = []task{
	// Tasks with Docker.
	{in: "alice", line: `sudo docker import /srv/images/debian.tar localhost/debian >/dev/null && sudo docker image ls -q | wc -l`},
	{in: "alice", line: `sudo docker run --rm localhost/debian id`},
	{in: "alice", line: `echo input | sudo docker run --rm -i localhost/busybox cat`},
	{in: "alice", line: `sudo docker run --rm localhost/busybox sh -c 'exit 7' || echo $?`},
	{in: onDesk, line: `ssh -tt alice@$H "sudo docker run --rm -it localhost/busybox sh -c 'test -t 0 && id -u'" | grep -ao '^0'`},
	{in: "root", line: `docker run -d --init --name web --restart always -p 8080:80 ` + site + ` >/dev/null`},
	{in: onDesk, line: serves("$H:8080")},
	{in: "alice", line: `sudo docker exec web cat /site/index.html && sudo docker logs web && sudo docker top web | grep -c httpd`},
	{in: "alice", line: `sudo docker cp web:/site/index.html - | tar xO`},
	{in: "root", line: `docker pause web && docker unpause web && docker restart web && docker port web`},
	{in: "root", line: `docker volume create data && docker run --rm -v data:/data localhost/debian cp -a /usr/bin/su /data`},
	{in: "root", line: `docker network create back >/dev/null && docker network connect back web && docker run --rm --network back localhost/busybox wget -T 20 -qO- web`},
	{in: "root", line: `docker commit web localhost/saved >/dev/null && docker save localhost/saved | docker load && docker rmi localhost/saved >/dev/null`},
	{in: "root", line: `docker run --rm --privileged --pid host localhost/debian nsenter -t 1 -m id -un`},
	{in: "root", line: `systemctl restart docker && ` + serves("localhost:8080")},
	{in: "root", line: `ctr -n moby containers ls -q | grep -c $(docker inspect -f '{{.Id}}' web)`},
	{in: onDesk, line: `DOCKER_HOST=ssh://root@$H docker exec web id -u`},
	{in: "root", line: `docker run --rm $(printf -- '-v /etc/%s:/etc/%s:ro ' passwd passwd shadow shadow pam.d pam.d) localhost/debian sudo id -un`,
		differs: "mounts the host's /etc/pam.d"},

	// Tasks with Docker Compose.
	{in: "alice", line: `cd /srv/shop && sudo docker compose up -d --build --wait >/dev/null`},
	{in: onDesk, line: serves("$H:8090")},
	{in: "alice", line: `cd /srv/shop && sudo docker compose exec -T worker cat /release && sudo docker compose ps --services`},
	{in: "root", line: `cd /srv/shop && docker compose run --rm -T worker id -u && docker compose up -d --scale worker=2 && docker compose restart`},
	{in: "root", line: `cd /srv/shop && docker compose down -v && docker system prune -f >/dev/null`},

	// Tasks with podman, run as root.
	{in: "alice", line: `sudo podman import -q /srv/images/debian.tar debian >/dev/null && sudo podman run --rm debian id`},
	{in: "alice", line: `sudo podman run -d --init --name web --health-cmd true -p 8081:80 ` + site + ` >/dev/null`},
	{in: onDesk, line: serves("$H:8081")},
	{in: "root", line: `podman healthcheck run web && podman exec web id -u && podman restart web`},
	{in: "root", line: `podman build -q --ulimit nofile=1024 --ulimit nproc=1024 -t built /srv/shop >/dev/null && podman run --rm built cat /release`},
	{in: "root", line: `podman network create back && podman run -d --init --name named --network back ` + site + ` >/dev/null && ` +
		`podman run --rm --network back busybox wget -T 20 -qO- named`},
	{in: "root", line: `podman kube play /srv/shop/pod.yaml >/dev/null && podman pod rm -f -t 0 played >/dev/null`},
	{in: "root", line: `podman run -d --userns keep-id --init debian sleep 600 >/dev/null && ls $(podman mount web)/usr/bin/httpd >/dev/null`},
	{in: onDesk, line: `ssh root@$H systemctl start podman.socket && podman --url ssh://root@$H/run/podman/podman.sock exec web id -u`},

	// Tasks with rootless podman, in the user's own account and in a role's account.
	{in: "alice", line: `podman import -q /srv/images/debian.tar debian >/dev/null && podman run --rm debian id`},
	{in: "alice", line: `podman unshare cat /proc/self/uid_map`},
	{in: "deploy", line: `for image in busybox debian; do podman import -q /srv/images/$image.tar $image; done | wc -l`},
	{in: "deploy", line: `podman run -d --init --name web --health-cmd true -p 8082:80 ` + site + ` >/dev/null`},
	{in: onDesk, line: serves("$H:8082")},
	{in: "deploy", line: `podman run -d --init debian sleep 600 >/dev/null && podman exec web id -u`},
	{in: "alice", line: `sudo -iu deploy podman ps -q | wc -l`},

	// Tasks with machinectl(1), which podman's manual recommends for entering a rootless account.
	{in: onDesk, line: `ssh -tt alice@$H 'sudo machinectl -q shell erin@ /usr/bin/id -un' | grep -ao ^erin`},
	{in: onDesk, line: `ssh -tt alice@$H 'sudo machinectl -q shell deploy@ /usr/bin/id -un' | grep -ao ^deploy`, differs: "`machinectl shell`"},
}

// containerChecksAfterGrant checks that the containers from containerTasks still work after that grant has ended.
var containerChecksAfterGrant = []task{
	{in: asJob, line: serves("$H:8080")},
	{in: asJob, line: serves("$H:8081")},
	{in: asJob, line: serves("$H:8082")},
	{in: asService, line: `docker exec web true && podman exec web true`},
	// The container's network helper frees its port a moment after it stops.
	{in: asService, line: `runuser -u deploy -- env XDG_RUNTIME_DIR=/run/user/1100 sh -ec 'podman stop web; ` +
		`while ss -Hltn sport = 8082 | grep -q .; do sleep 0.1; done; podman start web'`},
}

// containerSettings change what starts at boot, or how a runtime starts containers. The host must report each.
var containerSettings = []task{
	{in: "alice", line: `sed '/^Exec/a PublishPort=8083:80' /srv/shop/site.container | sudo tee /etc/containers/systemd/site.container >/dev/null && ` +
		`sudo systemctl daemon-reload && sudo systemctl restart site`, leaves: "/etc/containers/systemd/site.container"},
	{in: onDesk, line: serves("$H:8083")},
	{in: "deploy", line: `mkdir -p .config/containers/systemd && ` +
		`sed '/^Exec/a PublishPort=8084:80' /srv/shop/site.container >.config/containers/systemd/site.container && ` +
		`printf '[Quadlet]\nDefaultDependencies=false\n' >>.config/containers/systemd/site.container && ` +
		`systemctl --user daemon-reload && systemctl --user restart site`,
		leaves: "/home/deploy/.config/containers/systemd: /home/deploy/.config/containers/systemd/site.container"},
	{in: onDesk, line: serves("$H:8084")},
	{in: "root", line: `echo '{"live-restore": true}' >/etc/docker/daemon.json && systemctl reload docker`, leaves: "/etc/docker/daemon.json"},
}
