package hostaddr

import "testing"

// typedAddresses maps addresses as a user might type them to their canonical form, or to "" if they are refused.
var typedAddresses = map[string]string{
	"db1": "db1", "db1.example.org.": "db1.example.org.", "1and1": "1and1", "10.0.0.5": "10.0.0.5",
	"fd00::5": "fd00::5", "[fd00::5]": "fd00::5", "[db1]:22": "db1", "db1:22": "db1",
	"10.0.0.5:2222": "[10.0.0.5]:2222", "[10.0.0.5]:2222": "[10.0.0.5]:2222", "db1:65535": "[db1]:65535",
	"[fd00::5]:2222": "[fd00::5]:2222",

	"": "", "db1:": "", ":22": "", "db1:0": "", "db1:022": "", "db1:65536": "", "db1:ssh": "", "db1:22:22": "",
	"[db1": "", "[db1]2222": "", "[db1]:": "", "db1]": "", "[]:22": "", "10.0.0.256": "", "10.0.5": "", "a..b": "",
	"DB1": "", "FD00::5": "", "fe80::1%eth0": "", "-oproxycommand": "", "10.0.0.4/24": "",
}

func TestParseAcceptsOnlyHostAddressesThatSSHCanDial(t *testing.T) {
	for typed, want := range typedAddresses {
		if got, err := Parse(typed); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v; want %q", typed, got, err, want)
		}
	}
}

func FuzzParseNewAddress(f *testing.F) {
	for typed := range typedAddresses {
		f.Add(typed)
	}
	f.Fuzz(func(t *testing.T, typed string) {
		address, err := Parse(typed)
		if again, _ := Parse(address); err == nil && again != address {
			t.Errorf("%q becomes %q, and then %q", typed, address, again)
		}
	})
}
