package certs_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/certs"
)

// TestCertificateWithWrongCATypeOrPrincipalIsRefused tries what an attacker with a real CA key could sign, and what one
// without it could.
func TestCertificateWithWrongCATypeOrPrincipalIsRefused(t *testing.T) {
	type cert = ssh.Certificate
	made := func(edit func(*cert)) *cert { return signCertificate(t, ca, edit) }
	altered := func(edit func(*cert)) *cert {
		c := made(func(*cert) {})
		edit(c)
		return c
	}
	extension := func(name, value string) func(*cert) {
		return func(c *cert) { c.Extensions = map[string]string{name: value} }
	}
	for name, c := range map[string]struct {
		cert *cert
		want string
	}{
		"none":                 {nil, "is missing"},
		"the zero certificate": {&cert{}, "is missing"},
		"without a key":        {altered(func(c *cert) { c.Key = nil }), "certificate is missing"},
		"without a ca":         {altered(func(c *cert) { c.SignatureKey = nil }), "certificate is missing"},
		"a foreign ca's": {signCertificate(t, signtest.Ed25519("foreign"), func(*cert) {}),
			"not the CA of a broker"},
		"the holder's own": {signCertificate(t, laptop, func(*cert) {}), "not the CA of a broker"},
		"a weak ca's":      {signCertificate(t, signtest.RSA(2048), func(*cert) {}), "2048 bits"},
		"a foreign ca's under our ca's name": {altered(func(c *cert) {
			c.Signature = signCertificate(t, laptop, func(*cert) {}).Signature
		}), "does not verify"},
		"of host type":            {made(func(c *cert) { c.CertType = ssh.HostCert }), "user certificate"},
		"of no type":              {made(func(c *cert) { c.CertType = 0 }), "user certificate"},
		"of both types":           {made(func(c *cert) { c.CertType = 3 }), "user certificate"},
		"without principals":      {made(func(c *cert) { c.ValidPrincipals = nil }), "principals"},
		"with an empty principal": {made(func(c *cert) { c.ValidPrincipals = []string{""} }), "principals"},
		"for root": {made(func(c *cert) { c.ValidPrincipals = []string{"root"} }),
			"principals"},
		"for alice": {made(func(c *cert) { c.ValidPrincipals = []string{"alice"} }),
			"principals"},
		"for breakglass": {made(func(c *cert) { c.ValidPrincipals = []string{"breakglass"} }),
			"principals"},
		"for another grant": {made(func(c *cert) { c.ValidPrincipals = []string{another} }),
			"expected exactly"},
		"for the grant and root": {made(func(c *cert) { c.ValidPrincipals = []string{principal, "root"} }),
			"principals"},
		"for the grant twice": {made(func(c *cert) {
			c.ValidPrincipals = []string{principal, principal}
		}), "principals"},
		"for the grant with a NUL": {made(func(c *cert) { c.ValidPrincipals = []string{principal + "\x00"} }),
			"principals"},
		"for both in one, by a comma": {made(func(c *cert) {
			c.ValidPrincipals = []string{principal + ",root"}
		}), "principals"},
		"for another person's key": {made(func(c *cert) { c.Key = signtest.Ed25519("mallory").PublicKey() }),
			"did not name"},
		"for a weak key":             {made(func(c *cert) { c.Key = signtest.RSA(2048).PublicKey() }), "key of type"},
		"with X11":                   {made(extension("permit-X11-forwarding", "")), "extensions"},
		"with port forwarding":       {made(extension("permit-port-forwarding", "")), "extensions"},
		"with user rc":               {made(extension("permit-user-rc", "")), "extensions"},
		"with a value on permit-pty": {made(extension("permit-pty", "x")), "extensions"},
		"with permit-PTY":            {made(extension("permit-PTY", "")), "extensions"},
		"with an empty extension":    {made(extension("", "")), "extensions"},
		"with a forced command": {made(func(c *cert) {
			c.CriticalOptions = map[string]string{"force-command": "id"}
		}), "critical"},
		"with verify-required": {made(func(c *cert) {
			c.CriticalOptions = map[string]string{"verify-required": ""}
		}), "critical"},
		"with data in reserve": {made(func(c *cert) { c.Reserved = []byte("x") }), "reserved"},
		"valid longer":         {made(func(c *cert) { c.ValidBefore++ }), "window"},
		"valid earlier":        {made(func(c *cert) { c.ValidAfter-- }), "window"},
		"valid from 1970":      {made(func(c *cert) { c.ValidAfter = 0 }), "window"},
		"valid for ever":       {made(func(c *cert) { c.ValidBefore = ssh.CertTimeInfinity }), "window"},
		"valid nearly for ever": {made(func(c *cert) { c.ValidBefore = ssh.CertTimeInfinity - 1 }),
			"window"},
		"valid for negative time": {made(func(c *cert) { c.ValidBefore = 1 << 63 }), "window"},
		"valid backwards": {made(func(c *cert) {
			c.ValidAfter, c.ValidBefore = c.ValidBefore, c.ValidAfter
		}), "window"},
		"valid for no time": {made(func(c *cert) { c.ValidBefore = c.ValidAfter }), "window"},
		"over":              {made(func(c *cert) { c.ValidBefore = uint64(from + 1800) }), "expired at"},
		"not begun": {made(func(c *cert) { c.ValidAfter = uint64(from + 1801) }),
			"not valid before"},
		"edited after signing":            {altered(func(c *cert) { c.Serial++ }), "does not verify"},
		"given a later end after signing": {altered(func(c *cert) { c.ValidBefore-- }), "does not verify"},
		"without signature":               {altered(func(c *cert) { c.Signature = nil }), "is missing"},
		"with data after the signature": {altered(func(c *cert) { c.Signature.Rest = []byte("x") }),
			"after the signature"},
		"of another algorithm": {altered(func(c *cert) { c.Signature.Format = "ssh-rsa" }),
			"does not match"},
	} {
		t.Run(name, func(t *testing.T) {
			err := certs.Check(c.cert, want(), from+1800)
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q in it", err, c.want)
			}
		})
	}
}

func TestSHA1SignatureByAnRSACAIsRefused(t *testing.T) {
	rsa := signtest.RSA(3072)
	old, err := ssh.NewSignerWithAlgorithms(rsa, []string{ssh.KeyAlgoRSA})
	if err != nil {
		t.Fatal(err)
	}
	w := want()
	w.CAs = []statement.Key{signtest.Public(rsa)}
	good := signCertificate(t, rsa, func(*ssh.Certificate) {})
	if err := certs.Check(good, w, from); err != nil {
		t.Fatal(err)
	}
	if err := certs.Check(signCertificate(t, old, func(*ssh.Certificate) {}), w, from); err == nil ||
		!strings.Contains(err.Error(), "does not match") {
		t.Errorf("got %v", err)
	}
}

func TestCertificateMustMatchExpectedCAPrincipalAndExtensions(t *testing.T) {
	securityKey := signtest.SecurityEd25519("ca")
	for name, c := range map[string]struct {
		by   ssh.Signer
		edit func(*certs.Want, *ssh.Certificate)
		want string
	}{
		"an extension that the role permits": {ca, func(w *certs.Want, c *ssh.Certificate) {
			w.Extensions = []string{"permit-port-forwarding"}
			c.Extensions["permit-port-forwarding"] = ""
		}, "<nil>"},
		"a CA in a security key": {securityKey, func(w *certs.Want, _ *ssh.Certificate) {
			w.CAs = []statement.Key{signtest.Public(securityKey)}
		}, "<nil>"},
		"a principal that names no grant": {ca, func(w *certs.Want, c *ssh.Certificate) {
			w.Principal = "root"
			c.ValidPrincipals = []string{"root"}
		}, "principal: id"},
		"an empty window": {ca, func(w *certs.Want, _ *ssh.Certificate) { w.Until = w.From }, "is empty"},
	} {
		w := want()
		cert := signCertificate(t, c.by, func(cert *ssh.Certificate) { c.edit(&w, cert) })
		if err := certs.Check(cert, w, from); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

// TestCertificateCheckRefusesEverythingIfItsExpectedValuesAreEmpty checks that an empty list never means everybody.
func TestCertificateCheckRefusesEverythingIfItsExpectedValuesAreEmpty(t *testing.T) {
	good := signCertificate(t, ca, func(*ssh.Certificate) {})
	if err := certs.Check(good, want(), from); err != nil {
		t.Fatal(err)
	}
	anyone := signCertificate(t, ca, func(c *ssh.Certificate) { c.ValidPrincipals = nil })
	for name, edit := range map[string]func(*certs.Want){
		"at all":         func(w *certs.Want) { *w = certs.Want{} },
		"no principal":   func(w *certs.Want) { w.Principal = "" },
		"no keys":        func(w *certs.Want) { w.Keys = nil },
		"no cas":         func(w *certs.Want) { w.CAs = nil },
		"no beginning":   func(w *certs.Want) { w.From = 0 },
		"no end":         func(w *certs.Want) { w.Until = 0 },
		"a negative end": func(w *certs.Want) { w.Until = -1 },
	} {
		w := want()
		edit(&w)
		for _, c := range []*ssh.Certificate{good, anyone} {
			if certs.Check(c, w, from) == nil {
				t.Errorf("%s: accepted", name)
			}
		}
	}
}

// TestCertificateIsValidInItsWindowOnly tries the edges of the window. Its first second is valid, its end is not.
func TestCertificateIsValidInItsWindowOnly(t *testing.T) {
	good := signCertificate(t, ca, func(*ssh.Certificate) {})
	for now, ok := range map[statement.Time]bool{0: false, -1: false, from - 1: false, from: true, until - 1: true,
		until: false, until + 1: false, 1 << 62: false} {
		if err := certs.Check(good, want(), now); (err == nil) != ok {
			t.Errorf("at %d: %v", now, err)
		}
	}
}

// TestMalformedCertificateLineIsRefused tries certificates in place of public keys, nested ones, and lines that are too
// long.
func TestMalformedCertificateLineIsRefused(t *testing.T) {
	good := bytes.TrimSuffix(ssh.MarshalAuthorizedKey(signCertificate(t, ca, func(*ssh.Certificate) {})), []byte("\n"))
	if _, err := certs.Parse(append(bytes.Clone(good), '\n')); err != nil {
		t.Fatal(err)
	}
	kind, text, _ := strings.Cut(string(good), " ")
	blob, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	nested := nest(blob, 1)
	line := func(blob []byte) string { return kind + " " + base64.StdEncoding.EncodeToString(blob) }
	for name, s := range map[string]string{
		"nothing":                     "",
		"a type only":                 kind,
		"a plain key":                 string(signtest.Public(laptop)),
		"another type's name":         "ssh-rsa-cert-v01@openssh.com " + text,
		"a plain type's name":         "ssh-ed25519 " + text,
		"a comment":                   string(good) + " alice",
		"options":                     "no-pty " + string(good),
		"a cert-authority marker":     "cert-authority " + string(good),
		"two lines":                   string(good) + "\n" + string(good),
		"two newlines":                string(good) + "\n\n",
		"a newline inside":            string(good[:80]) + "\n" + string(good[80:]),
		"a carriage return":           string(good) + "\r\n",
		"a NUL":                       string(good) + "\x00",
		"cut short":                   line(blob[:len(blob)-1]),
		"data after it":               line(append(bytes.Clone(blob), 0)),
		"too long":                    kind + " " + strings.Repeat("A", certs.MaxLine),
		"a certificate as its ca":     line(nested),
		"certificates a hundred deep": line(nest(blob, 100)),
		"a weak key": string(raw(signCertificate(t, ca, func(c *ssh.Certificate) {
			c.Key = signtest.RSA(2048).PublicKey()
		}))),
		"a weak ca": string(raw(signCertificate(t, signtest.RSA(2048), func(*ssh.Certificate) {}))),
	} {
		if cert, err := certs.Parse([]byte(s)); err == nil {
			t.Errorf("%s: parsed as %+v", name, cert)
		}
	}
}

func TestCertificateParseErrorsExplainTheProblem(t *testing.T) {
	cert := signCertificate(t, ca, func(*ssh.Certificate) {})
	respelled := wireOf(cert.Marshal())
	respelled.Extensions = string(ssh.Marshal(struct{ Name, Value string }{certs.PermitPTY, "\x00\x00\x00\x00"}))
	for line, want := range map[string]string{
		strings.Repeat("A", certs.MaxLine):                                            "expected a type and base64 data",
		strings.Repeat("A", certs.MaxLine+1):                                          "over the limit",
		cert.Type() + " " + base64.StdEncoding.EncodeToString(ssh.Marshal(respelled)): "not in canonical form",
	} {
		if _, err := certs.Parse([]byte(line)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// wire has the fields of an Ed25519 certificate as they are encoded.
type wire struct {
	Type, Nonce, Key                        string
	Serial                                  uint64
	CertType                                uint32
	KeyID, Principals                       string
	After, Before                           uint64
	Options, Extensions, Reserved, CA, Sign string
}

func wireOf(blob []byte) (w wire) {
	if err := ssh.Unmarshal(blob, &w); err != nil {
		panic(err)
	}
	return w
}

// nest returns a certificate that has another certificate instead of its CA key, nested depth times.
func nest(blob []byte, depth int) []byte {
	for range depth {
		w := wireOf(blob)
		w.CA = string(blob)
		blob = ssh.Marshal(w)
	}
	return blob
}

func FuzzParse(f *testing.F) {
	f.Add(ssh.MarshalAuthorizedKey(signCertificate(f, ca, func(*ssh.Certificate) {})))
	f.Add(ssh.MarshalAuthorizedKey(signCertificate(f, signtest.SecurityECDSA("ca"), func(c *ssh.Certificate) {
		c.Key = signtest.SecurityEd25519("laptop").PublicKey()
	})))
	f.Add(ssh.MarshalAuthorizedKey(signCertificate(f, signtest.RSA(3072), func(c *ssh.Certificate) {
		c.Key = signtest.RSA(3072).PublicKey()
	})))
	w := want()
	good := bytes.Clone(signCertificate(f, ca, func(*ssh.Certificate) {}).Key.Marshal())
	f.Fuzz(func(t *testing.T, line []byte) {
		cert, err := certs.Parse(line)
		if err != nil {
			return
		}
		if !bytes.Equal(append(bytes.TrimSuffix(line, []byte("\n")), '\n'), ssh.MarshalAuthorizedKey(cert)) {
			t.Errorf("a second spelling: %q", line)
		}
		if certs.Check(cert, w, from) == nil && !bytes.Equal(cert.Key.Marshal(), good) {
			t.Errorf("a certificate for another key: %q", line)
		}
	})
}

// TestSSHKeygenCertificatesPassOnlyWithExpectedOptions checks certificates that ssh-keygen -s made. Those with our
// options pass, those with its defaults do not.
func TestSSHKeygenCertificatesPassOnlyWithExpectedOptions(t *testing.T) {
	base := []string{"-I", "x", "-n", principal, "-V", "20261123080000Z:20261123090000Z", "-z", "7"}
	exact := append([]string{"-O", "clear", "-O", "permit-pty"}, base...)
	with := func(more ...string) []string { return append(append([]string{}, exact...), more...) }
	for name, c := range map[string]struct {
		args []string
		want string // "" accepts
	}{
		"our options":                  {exact, ""},
		"no pty":                       {append([]string{"-O", "clear"}, base...), ""},
		"a host certificate":           {with("-h"), "expected a user certificate"},
		"permits by default":           {base, "extensions"},
		"agent forwarding":             {with("-O", "permit-agent-forwarding"), "extensions"},
		"an extension of its own":      {with("-O", "extension:sudo@pim"), "extensions"},
		"no touch required":            {with("-O", "no-touch-required"), "extensions"},
		"a forced command":             {with("-O", "force-command=/bin/sh"), "critical options"},
		"a source address":             {with("-O", "source-address=0.0.0.0/0"), "critical options"},
		"an option of its own":         {with("-O", "critical:x=y"), "critical options"},
		"two principals":               {with("-n", principal+",root"), "principals"},
		"principal root":               {with("-n", "root"), "principals"},
		"principal alice":              {with("-n", "alice"), "principals"},
		"principal breakglass":         {with("-n", "breakglass"), "principals"},
		"another grant's principal":    {with("-n", another), "principals"},
		"a longer window":              {with("-V", "20261123080000Z:20261123090001Z"), "window"},
		"an earlier window":            {with("-V", "20261123075959Z:20261123090000Z"), "window"},
		"valid for ever":               {with("-V", "always:forever"), "window"},
		"a shorter window, still open": {with("-V", "20261123080000Z:20261123083001Z"), ""},
		"a shorter window, now over":   {with("-V", "20261123080000Z:20261123083000Z"), "expired"},
		"a later window, not yet open": {with("-V", "20261123083001Z:20261123090000Z"), "not valid before"},
	} {
		t.Run(name, func(t *testing.T) {
			cert, err := certs.Parse(keygenSigns(t, c.args))
			if err != nil {
				t.Fatal(err)
			}
			err = certs.Check(cert, want(), from+1800)
			if (c.want == "" && err != nil) || (c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want))) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
	cert, err := certs.Parse(keygenSigns(t, append([]string{"-O", "clear", "-I", "x"}, base[4:]...)))
	if err != nil {
		t.Fatal(err)
	}
	if err := certs.Check(cert, want(), from); err == nil || !strings.Contains(err.Error(), "principals") {
		t.Errorf("no principals at all: %v", err)
	}
}

func keygenSigns(t *testing.T, args []string) []byte {
	t.Helper()
	dir := t.TempDir()
	caPath := filepath.Join(dir, "ca")
	keyPath := filepath.Join(dir, "key.pub")
	if err := os.WriteFile(caPath, ca.PEM(), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(keyPath, ssh.MarshalAuthorizedKey(laptop.PublicKey()), 0o600); err != nil {
		t.Fatal(err)
	}
	sign := exec.Command("ssh-keygen", append(append([]string{"-q", "-s", caPath}, args...), keyPath)...)
	if out, err := sign.CombinedOutput(); err != nil {
		t.Fatalf("ssh-keygen -s: %v: %s", err, out)
	}
	line, err := os.ReadFile(filepath.Join(dir, "key-cert.pub"))
	if err != nil {
		t.Fatal(err)
	}
	// ssh-keygen adds the key's comment, which is no part of the certificate.
	fields := strings.Fields(string(line))
	return []byte(fields[0] + " " + fields[1])
}
