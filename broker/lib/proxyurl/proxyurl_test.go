package proxyurl

import (
	"strings"
	"testing"
)

// hosts maps a setting to the proxy's host, or to "" if it is invalid.
var hosts = map[string]string{
	"http://proxy:3128":               "proxy:3128",
	"https://proxy/":                  "proxy",
	"http://[fd00::1]:3128":           "[fd00::1]:3128",
	"http://pim:s3cret%2F@proxy:3128": "proxy:3128",
	"http://pim:s3cret@x@proxy:3128":  "proxy:3128",
	"":                                "",
	"proxy:3128":                      "",
	"http://:3128":                    "",
	"socks5://proxy:1080":             "",
	"http://proxy/proxy.pac":          "",
	"pim:s3cret@proxy:3128":           "",
	"http://pim:s3cret":               "",
	"http://pim:s3cret%@proxy":        "",
	"http://pim:12/s3cret@proxy":      "",
	"http://pim:12?s3cret@proxy":      "",
	"http://pim:x@s3cret#@proxy":      "",
}

func TestParseAcceptsValidProxyURLsAndHidesPasswordInErrors(t *testing.T) {
	for text, want := range hosts {
		proxy, err := Parse(text)
		switch {
		case err != nil && (want != "" || strings.Contains(err.Error(), "s3cret")):
			t.Errorf("%q: %v", text, err)
		case err == nil && (want == "" || proxy.Host != want):
			t.Errorf("%q has the host %q, want %q", text, proxy.Host, want)
		}
	}
}

// Messages show the host, so no part of a password may end up in it.
func FuzzPasswordIsNeverTheHost(f *testing.F) {
	for _, password := range []string{"s3cret", "1/2", "1?2", "1#2", "a@b/", "%"} {
		f.Add(password)
	}
	f.Fuzz(func(t *testing.T, password string) {
		proxy, err := Parse("http://pim:" + password + "@proxy:3128")
		if err == nil && proxy.Host != "proxy:3128" {
			t.Errorf("the host is %q", proxy.Host)
		}
	})
}
