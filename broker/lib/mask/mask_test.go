package mask

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

// In these lines, «» surrounds what is masked.
var lines = []string{
	`/usr/bin/env PGPASSWORD=«a» psql`,
	`env MYSQL_PWD=«a» GITHUB_TOKEN=«ghp_1» AWS_SECRET_ACCESS_KEY=«k+1=» DB_PASS=«größe» SSHPASS=«b» x`,
	`podman run -e "PASSWORD=«s3cr3t!»" image`,
	`tool --password=«c» --client-secret=«d» --api-key=«e» -Ddb.password=«f»`,
	`kubeadm join --token «abc.def» --password "«a!b»"`,
	`mount -o username=u,password=«p» //server/share /mnt`,
	`psql postgres://u:«d»@h/db redis://:«p@ss»@h:6379`,
	`curl -H "Authorization: Bearer «ey.J»" "https://h/?token=«t»&page=2"`,
	`/usr/bin/mysql -p«f»`,
	`mariadb-dump -u root -e "show tables;" "-p«f!»" shop`,
	`sudo -u mysql mysql -p'«f»'`,
	`docker exec db mysql -p«f»`,
	`/bin/sh -c "PGPASSWORD=\"«a»\" psql; mysqldump -p«f» | gzip; mkdir -pv x"`,
	`/bin/bash -c "psql postgres\\:\\/\\/u\\:«d\\!»\\@h --password\\=«c\\.d» \\/usr\\/bin\\/mysql -p«f»"`,

	// A mask hides no path and no command.
	`tool --password=/etc/shadow --token /dev/stdin TOKEN=a/b PASSWORD=..\\/x`,
	`sh -c "TOKEN=«a»;reboot; TOKEN=«a» reboot; TOKEN=«a»\nreboot; TOKEN=«a»|sh; TOKEN=«a»>x"`,
	"sh -c 'TOKEN=$(reboot) TOKEN=`reboot` TOKEN=$FROM_FILE TOKEN= reboot'",
	`tool TOKEN=«cut»…`,

	// These are no secrets.
	`mkdir -pv /var/lib/mysql -pv`,
	`ssh -p2222 db1`,
	`mysql -p shop -P3306 --port=3306`,
	`sudo -u mysql cp -pr a b`,
	`find / -user mysql -print`,
	`pg_dump --no-password shop --password --verbose`,
	`adduser --disabled-password newbie`,
	`docker login --password-stdin registry`,
	`sort --key=2 bypass=1 PWD=x -o PasswordAuthentication=no`,
	`git clone ssh://git@h:22/a https://h:443/a@b`,
}

var secret = regexp.MustCompile(`«(.*?)»`)

func TestSecretsAreMaskedButPathsAndCommandsAreNot(t *testing.T) {
	for _, line := range lines {
		if got, want := Secrets(secret.ReplaceAllString(line, "$1")), secret.ReplaceAllString(line, Mark); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func FuzzSecrets(f *testing.F) {
	for _, line := range lines {
		f.Add(secret.ReplaceAllString(line, "$1"))
	}
	f.Fuzz(func(t *testing.T, line string) {
		got := Secrets(line)
		for _, c := range []string{" ", "\t", "\n", "/", ";", "&", "|", "<", ">", "(", ")", "$", "`", `"`, "'"} {
			if strings.Count(got, c) != strings.Count(line, c) {
				t.Errorf("%q hides a %q of %q", got, c, line)
			}
		}
		if got != line && strings.Count(got, Mark) <= strings.Count(line, Mark) {
			t.Errorf("%q does not show that it differs from %q", got, line)
		}
		if utf8.ValidString(line) && !utf8.ValidString(got) {
			t.Errorf("%q is not UTF-8", got)
		}
	})
}
