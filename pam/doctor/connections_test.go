package doctor

import (
	"io"
	"log"
	"net"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/uplink/uplinktest"
)

func TestDoctorReportsLoadBalancerThatTerminatesTLS(t *testing.T) {
	balancer := httptest.NewUnstartedServer(nil)
	balancer.Config.ErrorLog = log.New(io.Discard, "", 0)
	balancer.StartTLS()
	defer balancer.Close()
	var host HostState
	host.Chain = brokertest.New(t, nil).Chain
	host.Uplink = uplinktest.Start(t)
	host.Broker = balancer.Listener.Addr().String()
	found := checkBrokers(t.Context(), host)
	if len(found) != 1 || found[0].ID != finding.BrokerUnreachable || !strings.Contains(found[0].Next, "plain TCP") {
		t.Errorf("found %+v", found)
	}
}

func TestDoctorAdvisesRestartingHungAgent(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(t.TempDir(), "pam")
	listener, err := net.Listen("unix", socket) // it never accepts
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	found := checkAgent(t.Context(), HostState{PAMSocket: socket})
	if last := found[len(found)-1]; last.ID != finding.AgentSilent || !strings.HasPrefix(last.Next, "systemctl restart pim-hostd") {
		t.Errorf("got %+v", last)
	}
}
