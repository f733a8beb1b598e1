package configfiles

import (
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestExemptKeyIsWrittenOnlyIfNoUserOwnsItAndItsAccountNeedsAGrant(t *testing.T) {
	p := db1(Debian())
	p.ExemptKeys = []policy.ExemptKey{{Account: "deploy", Key: ca, Command: "dump"}}
	if p.SSHD() != db1(Debian()).SSHD() || len(p.ExemptKeyFiles()) > 0 {
		t.Errorf("the key of an account that no role gives here has an effect:\n%s", p.SSHD())
	}
	p.ExemptKeys[0].Account = "postgres"
	if !strings.Contains(p.SSHD(), "AuthorizedKeysFile "+ExemptKeysDir+"/%u\n") ||
		p.ExemptKeyFiles()["postgres"] != header+`restrict,command="dump" `+string(ca)+"\n" {
		t.Errorf("%s%v", p.SSHD(), p.ExemptKeyFiles())
	}
	p.ExemptKeys = append(p.ExemptKeys, policy.ExemptKey{Account: "postgres", Key: ca, Command: "restore"})
	if p, refused := p.WithoutRefusedExemptions(); refused != nil ||
		strings.Count(p.ExemptKeyFiles()["postgres"], ca) != 2 {
		t.Errorf("two keys of one account: %v, %v", refused, p.ExemptKeyFiles())
	}
	p.ExemptKeys = p.ExemptKeys[:1]
	p.PeoplesKeys = []statement.Key{ca}
	if p, refused := p.WithoutRefusedExemptions(); len(refused) != 1 || len(p.ExemptKeyFiles()) > 0 {
		t.Errorf("a person's key: %v, %v", refused, p.ExemptKeyFiles())
	}
}
