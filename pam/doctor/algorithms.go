package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system/sshd"
	"pim-ssh/pam/system/sshd/hostkeys"
)

// A refusal is why a login fails, and what to do. The zero value refuses nothing.
type refusal struct {
	why, next string
	partial   bool // some grants can still log in
}

// otherCAType is the suggested fix for an sshd that refuses the type of a CA, and with it that of grants' keys.
func otherCAType(refused statement.KeyType) string {
	other := statement.Ed25519
	if refused == other {
		other = statement.P384
	}
	return "allow that algorithm in sshd's configuration; or give each broker a new CA key with --ca-type " + other.Flag() +
		`: see "New CA key" in the runbooks`
}

// accepts reports whether an sshd setting that lists algorithms, such as CASignatureAlgorithms, allows the key. RSA is
// a special case: the key type is "ssh-rsa", but the algorithms are named rsa-sha2-256 and rsa-sha2-512.
func accepts(have sshd.Settings, keyword string, key statement.Key) bool {
	if key.Type() == ssh.KeyAlgoRSA && (allows(have, keyword, ssh.KeyAlgoRSASHA256) || allows(have, keyword, ssh.KeyAlgoRSASHA512)) {
		return true
	}
	return allows(have, keyword, key.Type())
}

func allows(have sshd.Settings, keyword, algorithm string) bool {
	return slices.Contains(strings.Split(have.Get(keyword), ","), algorithm)
}

// refusalOfAlgorithms returns a refusal if sshd does not accept the algorithm of grants' certificates or of a CA.
func (p checker) refusalOfAlgorithms(have sshd.Settings) refusal {
	certificate := p.GrantKeys.CertificateAlgorithm()
	if !allows(have, "PubkeyAcceptedAlgorithms", certificate) {
		return refusal{why: "sshd's PubkeyAcceptedAlgorithms does not include " + certificate + ", which grants' " +
			"certificates use",
			next: otherCAType(p.GrantKeys)}
	}
	refused := lists.Drop(p.CAs,
		func(ca statement.Key) bool { return accepts(have, "CASignatureAlgorithms", ca) })
	if len(refused) == 0 {
		return refusal{}
	}
	return refusal{fmt.Sprintf("sshd's CASignatureAlgorithms does not include %s, which the CA %s uses", refused[0].Type(),
		refused[0].Fingerprint()), otherCAType(statement.KeyType(refused[0].Type())), len(refused) < len(p.CAs)}
}

// checkHostKeys checks that sshd offers one of the host keys that the agent reports. Users' clients and break-glass kits
// accept no others.
func checkHostKeys(ctx context.Context, p HostState) []Finding {
	s := sshd.Server{SSH: p.Platform.SSH}
	have, err := s.Settings(ctx, "root", sshd.Local())
	if err != nil {
		return nil // the Findings function reports this error
	}
	keys, err := (&hostkeys.Reader{Server: s}).Read(ctx)
	switch {
	case err != nil && !errors.Is(err, hostkeys.ErrNoKey):
		found := finding.CannotRead("/etc/ssh", err)
		found[0].Withholds = finding.Parts(finding.Commands) // the checks of logins and sudo do not need the keys
		return found
	case slices.ContainsFunc(keys, func(key statement.Key) bool {
		return p.Chain.Current().AcceptsTypeOf(key) && accepts(have, "HostKeyAlgorithms", key)
	}):
		return nil
	}
	return []Finding{finding.New(finding.SSHDHostKeys, "sshd",
		"users and custodians cannot verify this host, because sshd offers no host key of a type that the policy's version accepts",
		"ssh-keygen -t rsa -b 3072 -N '' -f /etc/ssh/ssh_host_rsa3072_key; add it to HostKey, and rsa-sha2-512 to HostKeyAlgorithms; then reload sshd")}
}

// checkP384 warns if grants would stop working here once the policy lists a P-384 CA. Stewards then cannot sign one.
func checkP384(ctx context.Context, p HostState) []Finding {
	if p.Unread != nil || p.Chain.Current().GrantKeyType() == statement.P384 {
		return nil
	}
	have, err := sshd.Server{SSH: p.Platform.SSH}.Settings(ctx, "root", sshd.Local())
	if err != nil || (allows(have, "CASignatureAlgorithms", string(statement.P384)) &&
		allows(have, "PubkeyAcceptedAlgorithms", statement.P384.CertificateAlgorithm())) {
		return nil // the Findings function reports the error
	}
	return []Finding{finding.New(finding.SSHDRefusesP384, "sshd", "sshd refuses P-384, so the brokers' CAs must stay on a 256-bit curve",
		"add "+string(statement.P384)+" to CASignatureAlgorithms, and "+statement.P384.CertificateAlgorithm()+" to PubkeyAcceptedAlgorithms")}
}

// inFIPSMode reports whether the kernel was started with fips=1.
func inFIPSMode() bool {
	mode, _ := os.ReadFile("/proc/sys/crypto/fips_enabled") // most kernels do not have this file
	return strings.TrimSpace(string(mode)) == "1"
}

// checkCustodianAlgorithms checks that sshd accepts the type of every custodian's break-glass key.
//
// In FIPS mode, sshd may reject Ed25519 even though our own configuration lists it in PubkeyAcceptedAlgorithms. So the
// check also looks at CASignatureAlgorithms. We do not override that setting, so it shows whether the system allows
// Ed25519.
func (p checker) checkCustodianAlgorithms(have sshd.Settings, fips bool) error {
	var refused []string
	for _, name := range lists.SortedKeys(p.Breakglass.Custodians) {
		key := p.Breakglass.Custodians[name]
		if !accepts(have, "PubkeyAcceptedAlgorithms", key) ||
			(fips && key.IsEd25519() && !accepts(have, "CASignatureAlgorithms", key)) {
			refused = append(refused, string(name)+" ("+key.Type()+")")
		}
	}
	if len(refused) == 0 {
		return nil
	}
	return fmt.Errorf("PubkeyAcceptedAlgorithms or FIPS mode refuses the keys of %s; under FIPS, replace them: pim-ssh breakglass keygen NAME",
		strings.Join(refused, ", "))
}
