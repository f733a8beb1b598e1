package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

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

// seeFIPS is the suggested fix for an sshd that does not accept Ed25519.
const seeFIPS = "allow that algorithm in sshd's configuration; if FIPS mode forbids it, see FIPS in the manual"

// accepts reports whether an sshd setting that lists algorithms, such as CASignatureAlgorithms, allows the key. RSA is
// a special case: the key type is "ssh-rsa", but the algorithms are named rsa-sha2-256 and rsa-sha2-512.
func accepts(have sshd.Settings, keyword string, key statement.Key) bool {
	return slices.ContainsFunc(strings.Split(have.Get(keyword), ","), func(algorithm string) bool {
		return algorithm == key.Type() || (key.Type() == "ssh-rsa" && (algorithm == "rsa-sha2-256" || algorithm == "rsa-sha2-512"))
	})
}

// refusalOfAlgorithms returns a refusal if sshd does not accept the algorithm of grants' certificates or of a CA.
func (p checker) refusalOfAlgorithms(have sshd.Settings) refusal {
	certificate := p.GrantKeys.CertificateAlgorithm()
	if !slices.Contains(strings.Split(have.Get("PubkeyAcceptedAlgorithms"), ","), certificate) {
		return refusal{why: "sshd's PubkeyAcceptedAlgorithms does not include " + certificate + ", which grants' " +
			"certificates use",
			next: seeFIPS}
	}
	refused := lists.Drop(p.CAs,
		func(ca statement.Key) bool { return accepts(have, "CASignatureAlgorithms", ca) })
	if len(refused) == 0 {
		return refusal{}
	}
	return refusal{fmt.Sprintf("sshd's CASignatureAlgorithms does not include %s, which the CA %s uses", refused[0].Type(),
		refused[0].Fingerprint()), seeFIPS, len(refused) < len(p.CAs)}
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
	case slices.ContainsFunc(keys, func(key statement.Key) bool { return accepts(have, "HostKeyAlgorithms", key) }):
		return nil
	}
	return []Finding{finding.New(finding.SSHDHostKeys, "sshd",
		"users and custodians cannot verify this host, because sshd offers no Ed25519, ECDSA P-256 or RSA host key",
		"ssh-keygen -t ecdsa -b 256 -N '' -f /etc/ssh/ssh_host_p256_key; add it to HostKey and HostKeyAlgorithms; then reload sshd")}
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
	return fmt.Errorf("PubkeyAcceptedAlgorithms or FIPS mode refuses the keys of %s; under FIPS, replace them: pim-ssh breakglass keygen NAME --key-type ecdsa",
		strings.Join(refused, ", "))
}
