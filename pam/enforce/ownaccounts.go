package enforce

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system/sshd"
)

func (h Host) ownKeys() keyDir {
	return keyDir{configfiles.OwnKeysDir, h.OwnKeyFiles(), "the keys that the policy lists"}
}

// RemoveKeysOfMade empties an account's file in OwnKeysDir after pim-ssh has created that account, because such an
// account can be used only with a grant. The next Apply would do the same, but until then doctor would report the file
// as wrong.
func RemoveKeysOfMade(account statement.Account) error {
	made, err := accounts.Machine.Made()
	path := filepath.Join(configfiles.OwnKeysDir, string(account))
	_, missing := os.Lstat(path)
	if _, isMade := made.Find(string(account)); !isMade || missing != nil {
		return err
	}
	return WriteFile(path, configfiles.NoKeys, 0o644)
}

// ownCertificates returns where the administrator has set one of the plan's CertificateSettings, or "". It ignores the
// value "none" outside a Match block, which is the default and which our settings override.
func (h Host) ownCertificates(own sshd.Config) string {
	for _, d := range own {
		isOfCertificates := slices.ContainsFunc(h.CertificateSettings(), func(s configfiles.Setting) bool {
			return strings.EqualFold(s.Keyword, d.Keyword)
		})
		if isOfCertificates && (d.Match != "" || !strings.EqualFold(d.Value, "none")) {
			return d.Where()
		}
	}
	return ""
}

// demandsMethods reports whether the administrator has set AuthenticationMethods for any login. We must not override
// that setting, because even a single method may implement MFA.
func demandsMethods(own sshd.Config) bool {
	return slices.ContainsFunc(own, func(d sshd.Directive) bool {
		return d.Keyword == "authenticationmethods" && d.Value != "any"
	})
}

// methodsWithoutKey returns the location of a global AuthenticationMethods setting that excludes public keys, or "".
func methodsWithoutKey(own sshd.Config) string {
	at := slices.IndexFunc(own, func(d sshd.Directive) bool { return d.Keyword == "authenticationmethods" && d.Match == "" })
	if at < 0 || own[at].Value == "any" || strings.Contains(own[at].Value, "publickey") {
		return ""
	}
	return own[at].Where()
}
