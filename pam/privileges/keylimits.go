package privileges

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rsa"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
)

// annotatedKeys returns the keys in an account's authorized_keys, each annotated with why sshd refuses or restricts it.
func (c *collector) annotatedKeys(ctx context.Context, a system.Account, groups []string) []hostprivileges.Key {
	views := c.sshdSettings(ctx, a)
	var keys []hostprivileges.Key
	for _, k := range c.keysIn(views, "AuthorizedKeysFile", a) {
		var refusals []string
		for _, s := range views {
			// Refusal also returns any setting that refuses the account only from some source addresses. We need not
			// note that on the key, because sshd still applies the setting once the host enforces grants.
			ofAccount, _ := s.Refusal(a.Name, groups)
			if why := cmp.Or(ofAccount, c.refusalOfKey(ctx, s, a, k)); why != "" {
				refusals = append(refusals, why)
			}
			k.Limits = append(k.Limits, c.limitsOfKey(s, a, k)...)
		}

		switch {
		case len(refusals) == len(views):
			k.Refused = refusals[0]
		case len(refusals) > 0:
			k.Limits = append(k.Limits, "for some connections, "+refusals[0])
		}
		if slices.ContainsFunc(keys, func(e hostprivileges.Key) bool { return e.Key == k.Key.Key && !slices.Equal(e.Options, k.Options) }) {
			k.Refused = "an earlier line has the key with other options"
		}
		k.Limits = lists.SortedSet(k.Limits)
		keys = append(keys, k.Key)
	}
	return keys
}

// refusalOfKey returns why sshd refuses a key, or "".
func (c *collector) refusalOfKey(ctx context.Context, s sshd.Settings, a system.Account, k keyLine) string {
	forced := slices.ContainsFunc(k.Options, func(o string) bool { return strings.HasPrefix(strings.ToLower(o), "command=") })
	switch root := s.Get("PermitRootLogin"); {
	case a.UID == 0 && (root == "no" || (root == "forced-commands-only" && !forced)):
		return "sshd's PermitRootLogin is " + root
	case s.Get("PubkeyAuthentication") == "no":
		return "sshd's PubkeyAuthentication is no"
	case !slices.Contains(filesOf(s, "AuthorizedKeysFile", a), k.File):
		return "sshd's AuthorizedKeysFile is another"
	case !acceptsAlgorithm(s, k.public):
		return "sshd does not accept its algorithm or size"
	case s.Get("StrictModes") == "yes" && c.isWritable(k.File, a, 0o002):
		return "others can write its file, which sshd's StrictModes refuses"
	case slices.ContainsFunc(filesOf(s, "RevokedKeys", a), func(file string) bool { return c.revokes(ctx, file, k) }):
		return "sshd's RevokedKeys has it, or cannot be read"
	}
	return ""
}

// limitsOfKey returns the settings that narrow a login with a key.
func (c *collector) limitsOfKey(s sshd.Settings, a system.Account, k keyLine) []string {
	var limits []string
	for _, keyword := range []string{"ForceCommand", "ChrootDirectory"} {
		if v := value(s, keyword); v != "" {
			limits = append(limits, keyword+" "+v)
		}
	}

	methods := s.Get("AuthenticationMethods")
	if methods != "any" && methods != "" && !slices.Contains(strings.Fields(methods), "publickey") {
		limits = append(limits, "AuthenticationMethods "+methods)
	}
	if options := value(s, "PubkeyAuthOptions"); strings.Contains(options, "verify") && strings.HasPrefix(k.public.Type(), "sk-") {
		limits = append(limits, "PubkeyAuthOptions "+options)
	}
	// A group-writable key file is listed only as a limit, not as a refusal, because Debian's sshd accepts such a file
	// if the group has only one member.
	if s.Get("StrictModes") == "yes" && c.isWritable(k.File, a, 0o020) {
		limits = append(limits, "StrictModes, as a group can write its file")
	}
	return limits
}

func acceptsAlgorithm(s sshd.Settings, key ssh.PublicKey) bool {
	accepted := strings.Split(s.Get("PubkeyAcceptedAlgorithms"), ",")
	names := []string{key.Type()}
	if plain, is := key.(ssh.CryptoPublicKey); is {
		if public, is := plain.CryptoPublicKey().(*rsa.PublicKey); is {
			// Before OpenSSH 9.1 there is no RequiredRSASize, so the minimum is 0.
			if least, _ := strconv.Atoi(s.Get("RequiredRSASize")); public.N.BitLen() < least {
				return false
			}
			names = append(names, ssh.KeyAlgoRSASHA256, ssh.KeyAlgoRSASHA512)
		}
	}
	return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(accepted, name) })
}

// isWritable reports whether a file, or any parent directory up to the account's home, has the given permission bit or
// is owned by somebody other than root and the account.
func (c *collector) isWritable(file string, a system.Account, bit os.FileMode) bool {
	for path := file; path != "/"; path = filepath.Dir(path) {
		info, err := c.stalls.stat(c.path(path))
		if err != nil {
			return true
		}
		if uid := accessOf(info).UID; info.Mode()&bit != 0 || (uid != 0 && uid != a.UID) {
			return true
		}
		if path == filepath.Clean(a.Home) {
			break
		}
	}
	return false
}

// revokes reports whether the file in sshd's RevokedKeys setting makes sshd refuse a key. The file is either a plain
// list of keys or a binary key revocation list (KRL).
func (c *collector) revokes(ctx context.Context, file string, k keyLine) bool {
	list, err := system.ReadRegular(c.path(file))
	if bytes.HasPrefix(list, []byte("SSHKRL")) {
		_, err = system.Run(ctx, []byte(k.Key.Key+"\n"), "ssh-keygen", "-Q", "-f", c.path(file), "/dev/stdin")
	}
	return err != nil || bytes.Contains(list, []byte(strings.Fields(k.Key.Key)[1]))
}
