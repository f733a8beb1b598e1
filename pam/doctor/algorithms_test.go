//go:build root

package doctor

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest/ostest"
	"pim-ssh/pam/system/sshd"
)

const (
	edKey    statement.Key = "ssh-ed25519 AAAA"
	ecdsaKey statement.Key = "ecdsa-sha2-nistp256 AAAA"
	rsaKey   statement.Key = "ssh-rsa AAAA"

	withoutEd25519 = "PubkeyAcceptedAlgorithms -*ed25519*\nCASignatureAlgorithms -*ed25519*\nHostKeyAlgorithms -*ed25519*\n"
)

func TestDoctorReportsSSHDThatDisallowsCertificateAlgorithm(t *testing.T) {
	dir := t.TempDir()
	for name, args := range map[string]string{"ed25519": "-t ed25519", "p256": "-t ecdsa"} {
		keygen := exec.Command("ssh-keygen", append(strings.Fields(args), "-q", "-N", "", "-f", filepath.Join(dir, name))...)
		if out, err := keygen.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	for name, c := range map[string]struct {
		cas     []statement.Key
		config  string
		want    string
		partial bool
	}{
		"the defaults under FIPS": {[]statement.Key{edKey}, withoutEd25519, "not include ssh-ed25519-cert", false},
		"ECDSA under FIPS":        {[]statement.Key{ecdsaKey, rsaKey}, withoutEd25519, "", false},
		"one CA was forgotten":    {[]statement.Key{ecdsaKey, edKey}, withoutEd25519, "CASignatureAlgorithms does not include ssh-ed25519", true},
		"ECDSA without NIST's curves": {[]statement.Key{ecdsaKey}, "PubkeyAcceptedAlgorithms -ecdsa*",
			"not include ecdsa-sha2-nistp256-cert", false},
		"an RSA CA without RSA": {[]statement.Key{rsaKey}, "CASignatureAlgorithms ssh-ed25519", "not include ssh-rsa", false},
	} {
		doc := &policy.Document{Brokers: map[statement.BrokerName]policy.Broker{}}
		for _, ca := range c.cas {
			doc.Brokers[statement.BrokerName(ca)] = policy.Broker{CA: ca}
		}
		config := filepath.Join(dir, "config")
		text := "HostKey " + filepath.Join(dir, "ed25519") + "\nHostKey " + filepath.Join(dir, "p256") + "\n" + c.config
		if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		got := checkerOf(configfiles.For(configfiles.Debian(), doc, "db1", nil)).refusalByAll(t.Context(),
			[]sshd.Server{{SSH: configfiles.Debian().SSH, Args: []string{"-f", config}}}, "root",
			groupsOf(t.Context(), "root"))
		if !strings.Contains(got.why, c.want) || (got.why == "") != (c.want == "") || got.partial != c.partial {
			t.Errorf("%s: %+v, want %q", name, got, c.want)
		}
	}
}

func TestDoctorRequiresSSHDToOfferHostKeyThatClientsKnow(t *testing.T) {
	cases := ostest.Cases{}
	for sentence, c := range map[string]struct {
		config string
		works  bool
	}{
		"Ed25519 and P-384":       {"HostKey /etc/ssh/key\nHostKey /etc/ssh/p384\n", true},
		"only P-384":              {"HostKey /etc/ssh/p384\n", false},
		"Ed25519 is not allowed":  {"HostKey /etc/ssh/key\nHostKey /etc/ssh/p384\n" + withoutEd25519, false},
		"P-256 is not allowed":    {"HostKey /etc/ssh/p256\nHostKey /etc/ssh/p384\nHostKeyAlgorithms -*nistp256*\n", false},
		"P-256 and FIPS settings": {"HostKey /etc/ssh/key\nHostKey /etc/ssh/p256\n" + withoutEd25519, true},
	} {
		cases[sentence] = func(o *ostest.OS) {
			withTools(o, "ssh-keygen")
			for _, bits := range []string{"256", "384"} {
				o.Must(exec.Command("ssh-keygen", "-q", "-t", "ecdsa", "-b", bits, "-N", "", "-f", "/etc/ssh/p"+bits).Run())
			}
			o.Write(configfiles.SSHDConfig, c.config)
			found := CheckLogins(o.Context(), withoutRoles(o))
			if c.works == slices.ContainsFunc(found, func(f Finding) bool {
				return f.ID == finding.SSHDHostKeys && f.Fails.Has(finding.Logins) && f.Account == ""
			}) {
				o.Errorf("got %+v, want logins to work: %t", found, c.works)
			}
		}
	}
	ostest.Run(t, cases)
}

func TestDoctorReportsCustodianKeysWhoseAlgorithmSSHDRefuses(t *testing.T) {
	const all, approved = "ssh-ed25519,ecdsa-sha2-nistp256,rsa-sha2-512", "ecdsa-sha2-nistp256,rsa-sha2-512"
	p := checkerOf(configfiles.Plan{Breakglass: &policy.Breakglass{
		Custodians: map[policy.CustodianName]statement.Key{"c1": ecdsaKey, "c2": edKey, "c3": rsaKey}}})
	for name, c := range map[string]struct {
		keys, cas     string
		fips, refused bool
	}{
		"our block overrules the administrator": {all, approved, false, false},
		"FIPS mode overrules our block":         {all, approved, true, true},
		"a FIPS mode that has Ed25519":          {all, all, true, false},
		"sshd drops what it lacks":              {approved, approved, false, true},
	} {
		have := sshd.ParseSettings("pubkeyacceptedalgorithms " + c.keys + "\ncasignaturealgorithms " + c.cas + "\n")
		err := p.checkCustodianAlgorithms(have, c.fips)
		if (err != nil) != c.refused || (err != nil && !strings.Contains(err.Error(), "keys of c2 (ssh-ed25519);")) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
