package scripts

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base32"
	"encoding/binary"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// totpCode implements "totpcode VARIABLE USER OFFSET". It sets VARIABLE to the user's TOTP code for the 30-second period
// that is OFFSET periods from now. The user must have run enroltotp.
func (s *script) totpCode(ts *testscript.TestScript, _ bool, args []string) {
	offset, err := strconv.ParseInt(args[2], 10, 64)
	ts.Check(err)
	ts.Setenv(args[0], totpAt(s.totpSecrets[args[1]], time.Now().Unix()/30+offset))
}

// totpAt computes the TOTP code for a 30-second period. It follows RFC 6238 and uses none of the code under test.
func totpAt(seed []byte, step int64) string {
	mac := hmac.New(sha1.New, seed)
	binary.Write(mac, binary.BigEndian, step)
	sum := mac.Sum(nil)
	at := sum[len(sum)-1] & 15
	return fmt.Sprintf("%06d", binary.BigEndian.Uint32(sum[at:])&0x7fffffff%1000000)
}

// enrolTOTP implements "[!] enroltotp USER OFFSET COMMAND...". It runs a command that enrols a TOTP secret, saves the
// secret that the command shows, and types the code for OFFSET periods from now. See onTerminal for where the output
// goes.
func (s *script) enrolTOTP(ts *testscript.TestScript, neg bool, args []string) {
	offset, err := strconv.ParseInt(args[1], 10, 64)
	ts.Check(err)
	s.onTerminal(ts, neg, args[2:], "shows now: ", func(shown string) string {
		secret := shownSecret.FindStringSubmatch(shown)
		if secret == nil {
			ts.Fatalf("the command showed no TOTP secret")
		}
		seed, err := base32.StdEncoding.WithPadding(base32.NoPadding).DecodeString(secret[1])
		ts.Check(err)
		if s.totpSecrets == nil {
			s.totpSecrets = map[string][]byte{}
		}
		s.totpSecrets[args[0]] = seed
		if left := 30 - time.Now().Unix()%30; offset < 0 && left < 10 { // the code could expire before the broker checks it
			time.Sleep(time.Duration(left) * time.Second)
		}
		return totpAt(seed, time.Now().Unix()/30+offset)
	})
}

var shownSecret = regexp.MustCompile(`secret=([A-Z2-7]+)`)
