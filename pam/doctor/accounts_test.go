package doctor

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestDoctorFindsAccountsWhosePasswdOrShadowEntryPreventsLogin(t *testing.T) {
	const passwd, today = "pg:x:9:9::/:/bin/sh", 100
	for _, c := range []struct{ passwd, shadow, want string }{
		{passwd, "", ""},
		{passwd, "pg:*:40:0:60:7::101:", ""},
		{"pg:x:9:9::/:", "", ""},
		{"", "", "does not exist"},
		{"PG:x:9:9::/:/bin/sh", "", "is spelled PG"},
		{"pg:x:9:9::/:/usr/sbin/nologin", "", "its shell"},
		{"pg:x:9:9::/:/bin/no-such-shell", "", "is missing"},
		{"pg:x:9:9::/:/etc/passwd", "", "cannot be run"},
		{passwd, "pg:*:39:0:60:7:::", "password has expired"},
		{passwd, "pg:*:0::::::", "password has expired"},
		{passwd, "pg:*::::::100:", "account has expired"},
	} {
		why, _ := login{"pg", c.passwd, c.shadow}.refusal(today)
		if !strings.Contains(why, c.want) || (why == "") != (c.want == "") {
			t.Errorf("%+v: %q", c, why)
		}
	}
}

func TestConsoleLoginCheckRequiresUsableRootPassword(t *testing.T) {
	for shadow, want := range map[string]string{"root:$y$x:1::::::": "", "root:$y$x:0::::::": "", "": "cannot be read",
		"root:*:1::::::": "no password", "root:!$y$x:1::::::": "no password", "root::1::::::": "no password",
		"root:$y$x:1:::::100:": "expired"} {
		why, _ := login{shadow: shadow}.consoleRefusal(100)
		if !strings.Contains(why, want) || (want == "" && why != "") {
			t.Errorf("%q: %q", shadow, why)
		}
	}
}

func TestDoctorChecksThatSSHDListensOnEnrolledAddress(t *testing.T) {
	own := []netip.Addr{netip.MustParseAddr("10.0.0.5"), netip.MustParseAddr("10.9.0.5")}
	for sentence, c := range map[string]struct {
		address, listens string
		want             bool
	}{
		"a name means port 22":           {"db1", "0.0.0.0:22", true},
		"sshd moved":                     {"db1", "0.0.0.0:2222", false},
		"the token has the port":         {"[db1]:2222", "[::]:2222", true},
		"sshd moved back":                {"[db1]:2222", "[::]:22", false},
		"an IPv6 address":                {"2001:db8::1", "[::]:22", true},
		"sshd listens on loopback only":  {"db1", "127.0.0.1:22", false},
		"sshd listens at that address":   {"10.0.0.5", "10.0.0.5:22", true},
		"sshd listens at another one":    {"10.0.0.5", "10.9.0.5:22", false},
		"a gateway's address, as on EC2": {"198.51.100.1", "10.0.0.5:22", true},
	} {
		if got := reaches(c.address, []netip.AddrPort{netip.MustParseAddrPort(c.listens)}, own); got != c.want {
			t.Errorf("%s: %v", sentence, got)
		}
	}
}

func TestDryRunOfThePAMStackOmitsModulesWithSideEffects(t *testing.T) {
	got := trialStack([]string{"account [success=done default=ignore] pam_pim.so breakglass",
		"account required pam_exec.so /bin/notify", "account [success=1 default=ignore] pam_unix.so",
		"account required /lib/security/pam_access.so accessfile=/x"})
	want := []pamRule{{"[default=ignore]", "pam_permit.so", ""}, {"required", "pam_permit.so", ""},
		{"[success=1 default=ignore]", "pam_unix.so", ""}, {"required", "/lib/security/pam_access.so", "accessfile=/x"}}
	if !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

const accessConf = `# +:root:192.0.2.1
+ : root : cron crond :0 tty1 LOCAL 127.0.0.1
+:root:192.168.201. 10.0.0.0/8,.corp.example 2001:db8::/64 bastion
-:ALL:ALL EXCEPT 172.16.0.0/255.240.0.0
`

func TestAccessConfParserReturnsRemoteOriginsAndDetectsNetgroups(t *testing.T) {
	want := []string{"192.168.201.1", "10.0.0.0", "host.corp.example", "2001:db8::", "bastion", "172.16.0.0"}
	if got, netgroup := accessOrigins(accessConf); netgroup || !slices.Equal(got, want) {
		t.Errorf("%q, %v", got, netgroup)
	}
	if _, netgroup := accessOrigins("+:root:@admins\n"); !netgroup {
		t.Error("a netgroup is not noticed")
	}
}

func FuzzPAMFiles(f *testing.F) {
	f.Add(accessConf)
	f.Add("account [success=1 default=ignore] pam_exec.so x")
	f.Fuzz(func(t *testing.T, text string) {
		if origins, _ := accessOrigins(text); slices.Contains(origins, "") {
			t.Error("an empty remote host is a local login")
		}
		if rule := trialStack([]string{text})[0]; rule.module != "pam_permit.so" &&
			!slices.ContainsFunc(sideEffectFreeModules, func(m string) bool { return strings.Contains(rule.module, m) }) {
			t.Errorf("%q would run", rule)
		}
	})
}
