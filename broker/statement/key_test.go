package statement_test

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/hex"
	"io"
	"math/big"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// sha1Signer signs with the obsolete ssh-rsa algorithm, which uses SHA-1.
type sha1Signer struct{ rsa signtest.Key }

func (s sha1Signer) PublicKey() ssh.PublicKey { return s.rsa.PublicKey() }
func (s sha1Signer) Sign(r io.Reader, data []byte) (*ssh.Signature, error) {
	return s.rsa.SignWithAlgorithm(r, data, ssh.KeyAlgoRSA)
}

// otherPublicKey is a signer that claims a public key which is not its own.
type otherPublicKey struct {
	ssh.Signer
	public ssh.PublicKey
}

func (c otherPublicKey) PublicKey() ssh.PublicKey { return c.public }

func weakSigners(t testing.TB) map[string]ssh.Signer {
	t.Helper()
	plain := signtest.Ed25519("alice")
	certificate := &ssh.Certificate{Key: plain.PublicKey(), CertType: ssh.UserCert, ValidPrincipals: []string{"alice"}}
	if err := certificate.SignCert(rand.Reader, signtest.Ed25519("ca")); err != nil {
		t.Fatal(err)
	}
	return map[string]ssh.Signer{
		"rsa of 2048 bits": signtest.RSA(2048),
		"a certificate":    otherPublicKey{plain, certificate},
	}
}

func TestMalformedOrWeakPublicKeyIsRefused(t *testing.T) {
	good := string(signtest.Public(signtest.Ed25519("alice")))
	kind, text, _ := strings.Cut(good, " ")
	padded := string(signtest.Public(signtest.ECDSA("alice")))
	if !strings.HasSuffix(padded, "=") {
		t.Fatal("want a key whose base64 is padded")
	}
	spelt := func(parts any) string {
		blob := ssh.Marshal(parts)
		algorithm, _, _ := strings.Cut(string(blob[4:]), "\x00")
		return algorithm + " " + base64.StdEncoding.EncodeToString(blob)
	}
	type rsaKey struct {
		Type string
		E, N *big.Int
	}
	odd := new(big.Int).SetBit(new(big.Int).Lsh(big.NewInt(1), 3071), 0, 1)
	type pair struct{ Type, Point string }
	type security struct{ Type, Point, Application string }
	point := string(signtest.Ed25519("alice").PublicKey().Marshal()[19:])
	cases := map[string]string{
		"nothing":                    "",
		"only a type":                kind,
		"a comment":                  good + " alice@laptop",
		"a newline":                  good + "\n",
		"two spaces":                 kind + "  " + text,
		"a tab":                      kind + "\t" + text,
		"another spelling of base64": padded[:len(padded)-2] + string(padded[len(padded)-2]+1) + "=",
		"options":                    `command="id" ` + good,
		"a certificate marker":       "cert-authority " + good,
		"another type's name":        "ssh-rsa " + text,
		"no padding":                 strings.TrimRight(padded, "="),
		"junk after the key": kind + " " +
			base64.StdEncoding.EncodeToString(append(signtest.Ed25519("alice").PublicKey().Marshal(), 0)),
		"a huge line":               kind + " " + strings.Repeat("A", 1<<20),
		"rsa with exponent 3":       spelt(rsaKey{"ssh-rsa", big.NewInt(3), odd}),
		"rsa with an even exponent": spelt(rsaKey{"ssh-rsa", big.NewInt(65538), odd}),
		"rsa with an even modulus": spelt(rsaKey{"ssh-rsa", big.NewInt(65537),
			new(big.Int).Lsh(big.NewInt(1), 3071)}),
		"rsa of 3071 bits": spelt(rsaKey{"ssh-rsa", big.NewInt(65537), new(big.Int).Rsh(odd, 1)}),
		"rsa of 8193 bits": spelt(rsaKey{"ssh-rsa", big.NewInt(65537),
			new(big.Int).SetBit(big.NewInt(1), 8192, 1)}),
		"a negative rsa modulus":          spelt(rsaKey{"ssh-rsa", big.NewInt(65537), new(big.Int).Neg(odd)}),
		"ed25519 of 31 bytes":             spelt(pair{"ssh-ed25519", point[:31]}),
		"a second spelling of zero":       spelt(pair{"ssh-ed25519", "\xed" + strings.Repeat("\xff", 30) + "\x7f"}),
		"a point that is not canonical":   spelt(pair{"ssh-ed25519", "\xf5" + strings.Repeat("\xff", 30) + "\x7f"}),
		"a security key for a web site":   spelt(security{ssh.KeyAlgoSKED25519, point, "https://example.org"}),
		"a security key with a long name": spelt(security{ssh.KeyAlgoSKED25519, point, "ssh:" + strings.Repeat("a", 61)}),
		"a security key for nothing":      spelt(security{ssh.KeyAlgoSKED25519, point, ""}),
		"a security key, escapes in it":   spelt(security{ssh.KeyAlgoSKED25519, point, "ssh:\x1b[2J"}),
		"a security key of small order": spelt(security{ssh.KeyAlgoSKED25519, "\x01" + strings.Repeat("\x00", 31),
			"ssh:"}),
		"a point off the curve": spelt(struct{ Type, Curve, Point string }{ssh.KeyAlgoECDSA256, "nistp256",
			"\x04" + strings.Repeat("\x01", 64)}),
		"a compressed point": spelt(struct{ Type, Curve, Point string }{ssh.KeyAlgoECDSA256, "nistp256",
			"\x02" + strings.Repeat("\x01", 32)}),
		"the point at infinity": spelt(struct{ Type, Curve, Point string }{ssh.KeyAlgoECDSA256, "nistp256",
			"\x00"}),
		"one curve under another's name": spelt(struct{ Type, Curve, Point string }{ssh.KeyAlgoECDSA256, "nistp384",
			"\x00"}),
	}
	for name, signer := range weakSigners(t) {
		cases[name] = strings.TrimSuffix(string(ssh.MarshalAuthorizedKey(signer.PublicKey())), "\n")
	}
	for name, s := range cases {
		if k, err := statement.ParseKey(s); err == nil {
			t.Errorf("%s: parsed as %q", name, k)
		}
	}
	ones := strings.Repeat("\xff", 29)
	for name, s := range map[string]string{
		"rsa of 8192 bits":    spelt(rsaKey{"ssh-rsa", big.NewInt(65537), new(big.Int).SetBit(big.NewInt(1), 8191, 1)}),
		"the longest name":    spelt(security{ssh.KeyAlgoSKED25519, point, "ssh:" + strings.Repeat("a", 60)}),
		"a lower first byte":  spelt(pair{"ssh-ed25519", "\xeb\xff" + ones + "\x7f"}),
		"a lower second byte": spelt(pair{"ssh-ed25519", "\xff\xfe" + ones + "\x7f"}),
		"a lower last byte":   spelt(pair{"ssh-ed25519", "\xff\xff" + ones + "\x7e"}),
	} {
		if _, err := statement.ParseKey(s); err != nil {
			t.Errorf("%s, which is just inside the limit: %v", name, err)
		}
	}
	if _, err := statement.ParseKey(cases["rsa of 2048 bits"]); err == nil || !strings.Contains(err.Error(), "2048 bits") {
		t.Errorf("a weak key is refused without its size: %v", err)
	}
	even, _ := ssh.NewPublicKey(&rsa.PublicKey{N: odd, E: 65538})
	if _, err := statement.KeyOf(even); err == nil {
		t.Error("an even exponent is accepted")
	}
	if statement.Key(good+"!").Public() != nil {
		t.Error("a key with invalid base64 has a public key")
	}
}

// An ssh-agent lists keys that nobody has parsed.
func TestMalformedKeyFromSSHAgentIsRefused(t *testing.T) {
	keys := []ssh.PublicKey{nil, &agent.Key{Format: ssh.KeyAlgoED25519,
		Blob: ssh.Marshal(struct{ Type, Point string }{ssh.KeyAlgoED25519, "short"})}}
	for _, signer := range []ssh.Signer{signtest.Ed25519("a"), signtest.SecurityEd25519("a"),
		signtest.SecurityECDSA("a"), signtest.RSA(3072)} {
		keys = append(keys, &agent.Key{Format: signer.PublicKey().Type(), Blob: append(signer.PublicKey().Marshal(), 0)})
	}
	for _, public := range keys {
		if k, err := statement.KeyOf(public); err == nil {
			t.Errorf("%s is accepted", k)
		}
	}
}

func TestKeyLabelShowsKeyType(t *testing.T) {
	for k, want := range map[statement.Key]struct {
		label   string
		ed25519 bool
	}{
		signtest.Public(signtest.Ed25519("a")):         {"(ed25519)", true},
		signtest.Public(signtest.SecurityEd25519("a")): {"(security key)", true},
		phone.Key(): {"(passkey)", false},
	} {
		if !strings.HasSuffix(k.Label(), want.label) || k.IsEd25519() != want.ed25519 {
			t.Errorf("%s, Ed25519: %v; want %v", k.Label(), k.IsEd25519(), want)
		}
	}
}

func TestPublicKeyOfEveryTypeIsUnchangedByFormattingAndParsing(t *testing.T) {
	for name, signer := range signtest.AllTypes("alice") {
		k := signtest.Public(signer)
		again, err := statement.ParseKey(string(k))
		if err != nil || again != k || !slices.Equal(k.Public().Marshal(), signer.PublicKey().Marshal()) {
			t.Errorf("%s: %q became %q: %v", name, k, again, err)
		}
		if k.SecurityKey() != strings.HasPrefix(name, "sk-") {
			t.Errorf("%s: security key: %v", name, k.SecurityKey())
		}
	}
	var none statement.Key
	if none.Public() != nil || none.SecurityKey() || none.Fingerprint() != "" {
		t.Error("the zero key is some key")
	}
}

func TestParsingAnEd25519KeyAllocatesLittle(t *testing.T) {
	key := string(signtest.Public(signtest.Ed25519("alice")))
	if got := testing.AllocsPerRun(10, func() { _, _ = statement.ParseKey(key) }); got > 5 {
		t.Errorf("got %.0f allocations, want at most 5", got)
	}
}

// Anybody can sign under a key of small order. The test computes all such points itself: eight times one of them is the
// neutral element.
func TestKeysOfSmallOrderAreRefused(t *testing.T) {
	p := new(big.Int).Sub(new(big.Int).Lsh(big.NewInt(1), 255), big.NewInt(19))
	found := 0
	for _, text := range []string{
		"0000000000000000000000000000000000000000000000000000000000000000",
		"0100000000000000000000000000000000000000000000000000000000000000",
		"ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f",
		"26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05",
		"c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a",
	} {
		y, err := hex.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		big8 := slices.Clone(y)
		slices.Reverse(big8)
		if !isSmallOrder(new(big.Int).SetBytes(big8), p) {
			t.Errorf("%s is not of small order", text)
		}
		for _, sign := range []byte{0, 0x80} {
			point := slices.Clone(y)
			point[31] |= sign
			found++
			blob := ssh.Marshal(struct {
				Type  string
				Point []byte
			}{"ssh-ed25519", point})
			if k, err := statement.ParseKey("ssh-ed25519 " + base64.StdEncoding.EncodeToString(blob)); err == nil {
				t.Errorf("%x parsed as %q", point, k)
			}
		}
	}
	if found != 10 {
		t.Errorf("%d spellings", found)
	}
}

// isSmallOrder reports whether the Ed25519 point with this y coordinate has an order that divides 8. It doubles the
// point three times on the curve -x² + y² = 1 + d x² y².
func isSmallOrder(y, p *big.Int) bool {
	mod := func(n *big.Int) *big.Int { return new(big.Int).Mod(n, p) }
	mul := func(a, b *big.Int) *big.Int { return mod(new(big.Int).Mul(a, b)) }
	one := big.NewInt(1)
	d := mul(big.NewInt(-121665), new(big.Int).ModInverse(big.NewInt(121666), p))
	for range 3 {
		yy := mul(y, y)
		// x² = (y² − 1) / (d y² + 1);  y(2P) = (y² + x²) / (1 − d x² y²)
		xx := mul(mod(new(big.Int).Sub(yy, one)), new(big.Int).ModInverse(mod(new(big.Int).Add(mul(d, yy), one)), p))
		below := mod(new(big.Int).Sub(one, mul(d, mul(xx, yy))))
		y = mul(mod(new(big.Int).Add(yy, xx)), new(big.Int).ModInverse(below, p))
	}
	return y.Cmp(one) == 0
}
