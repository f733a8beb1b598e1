package doctor

import (
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/proxytest"
	"pim-ssh/pam/uplink/uplinktest"
)

func TestDoctorReportsProxyThatRefusesBrokerPort(t *testing.T) {
	proxy := proxytest.Start(t, "ConnectPort 443")
	var host HostState
	host.Chain = brokertest.New(t, nil).Chain
	host.Broker = proxytest.Behind(proxy.Address)
	host.Uplink = uplinktest.Start(t)
	host.Uplink.Proxy = proxy.URL
	found := checkBrokers(t.Context(), host)
	if len(found) != 1 || !strings.Contains(found[0].What, "403 Forbidden") || !strings.Contains(found[0].Next, "allow CONNECT") {
		t.Errorf("found %+v", found)
	}
}
