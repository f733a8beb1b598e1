//go:build root && slow

package compat

import (
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base32"
	"encoding/binary"
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

var shownSecret = regexp.MustCompile(`secret=([A-Z2-7]+)`)

// phone simulates a user's authenticator app, which generates TOTP codes.
type phone struct {
	seed     []byte
	used     int64    // the 30-second time step of the last code that was used
	recovery []string // recovery codes
}

// enrolTOTP runs `pim-ssh account totp enrol` on a pseudo-terminal, and returns an authenticator with the new secret.
func (d *user) enrolTOTP(b build) *phone {
	d.t.Helper()
	near, far := d.terminal()
	defer near.Close()
	ctx, cancel := context.WithTimeout(d.t.Context(), timeout)
	defer cancel()
	cmd := d.command(ctx, b, "account", "totp", "enrol")
	var printed, text strings.Builder
	cmd.Stdin = far
	cmd.Stdout = &printed
	cmd.Stderr = &text
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	must(d.t, cmd.Start())
	far.Close()
	var p *phone
	var shown strings.Builder
	for buffer := make([]byte, 4096); ; {
		n, err := near.Read(buffer)
		shown.Write(buffer[:n])
		if err != nil {
			break
		}
		if secret := shownSecret.FindStringSubmatch(shown.String()); p == nil && secret != nil &&
			strings.HasSuffix(shown.String(), "shows now: ") {
			seed, err := base32.StdEncoding.WithPadding(base32.NoPadding).DecodeString(secret[1])
			must(d.t, err)
			p = &phone{seed: seed}
			fmt.Fprintln(near, p.code())
		}
	}
	if err := cmd.Wait(); err != nil || p == nil {
		d.t.Fatalf("totp enrol: %v\n%s%s", err, &shown, &text)
	}
	p.recovery = strings.Fields(printed.String())
	return p
}

// terminal opens a pseudo-terminal. The test uses the near (master) end, and gives the far end to a command.
func (d *user) terminal() (near, far *os.File) {
	d.t.Helper()
	near, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	must(d.t, err)
	must(d.t, unix.IoctlSetPointerInt(int(near.Fd()), unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetInt(int(near.Fd()), unix.TIOCGPTN)
	must(d.t, err)
	far, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|syscall.O_NOCTTY, 0)
	must(d.t, err)
	return near, far
}

// code returns a TOTP code (RFC 6238) for the current time step, or for the next unused step if that one was used.
func (p *phone) code() string {
	p.used = max(p.used+1, time.Now().Unix()/30)
	mac := hmac.New(sha1.New, p.seed)
	_ = binary.Write(mac, binary.BigEndian, p.used)
	sum := mac.Sum(nil)
	at := sum[len(sum)-1] & 15
	return fmt.Sprintf("%06d", binary.BigEndian.Uint32(sum[at:])&0x7fffffff%1000000)
}
