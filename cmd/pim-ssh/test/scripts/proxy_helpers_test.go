package scripts

import (
	"github.com/rogpeppe/go-internal/testscript"

	"pim-ssh/broker/brokertest/proxytest"
)

// proxy implements "proxy VARIABLE [SETTING...]". It starts tinyproxy and sets VARIABLE to its URL. The name broker.onion
// resolves only through this proxy.
func (s *script) proxy(ts *testscript.TestScript, _ bool, args []string) {
	proxy := proxytest.Start(s.t, args[1:]...)
	s.stops = append(s.stops, proxy.Stop)
	ts.Setenv(args[0], proxy.URL)
}
