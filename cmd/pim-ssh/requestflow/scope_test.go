package requestflow

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

func TestRequestScopeExpandsOnlyToHostsThatRoleCovers(t *testing.T) {
	host := func(labels map[string]string) client.Host {
		return client.Host{Token: statement.HostToken{Labels: labels}}
	}
	hosts := map[statement.HostName]client.Host{
		"db1":  host(map[string]string{"tier": "db", "zone": "a"}),
		"db2":  host(map[string]string{"tier": "db", "zone": "b"}),
		"web1": host(map[string]string{"tier": "web", "zone": "a"}),
	}
	db := policy.Selector{Labels: map[string]string{"tier": "db"}}
	web := policy.Selector{Names: []statement.HostName{"web1"}}
	for name, c := range map[string]struct {
		asked string
		reach policy.Selector
		want  []statement.HostName // nil: an error
		code  int
	}{
		"one host":                           {"r@db1", db, []statement.HostName{"db1"}, 0},
		"several, sorted, each once":         {"r@db2,db1,db2", db, []statement.HostName{"db1", "db2"}, 0},
		"a label":                            {"r@zone=a", db, []statement.HostName{"db1"}, 0},
		"two labels that must both fit":      {"r@tier=db,zone=b", db, []statement.HostName{"db2"}, 0},
		"a label never widens the role":      {"r@zone=a", web, []statement.HostName{"web1"}, 0},
		"no scope, one host":                 {"r", web, []statement.HostName{"web1"}, 0},
		"no scope never means all":           {"r", db, nil, 2},
		"no scope under any never means all": {"r", policy.Selector{Any: true}, nil, 2},
		"a role that reaches nothing":        {"r", policy.Selector{}, nil, 4},
		"a host nobody enrolled":             {"r@db9", db, nil, 4},
		"a host the role does not reach":     {"r@web1", db, nil, 4},
		"one of two out of reach":            {"r@db1,web1", db, nil, 4},
		"a label no host carries":            {"r@tier=gold", db, nil, 4},
		"one label with two values":          {"r@tier=db,tier=web", db, nil, 2},
		"labels and names mixed":             {"r@db1,tier=db", db, nil, 2},
		"all hosts of the role":              {"r@*", db, []statement.HostName{"db1", "db2"}, 0},
		"all hosts of a role with none":      {"r@*", policy.Selector{}, nil, 4},
		"a star in a list":                   {"r@db1,*", db, nil, 2},
		"a star as a pattern":                {"r@db*", db, nil, 2},
		"the word all is a name":             {"r@all", db, nil, 4},
		"an empty scope":                     {"r@", db, nil, 2},
		"an empty part":                      {"r@db1,", db, nil, 2},
		"an empty label value":               {"r@tier=", db, nil, 2},
		"two ats":                            {"r@db1@db2", db, nil, 2},
		"capital letters":                    {"r@DB1", db, nil, 2},
		"an address":                         {"r@10.0.0.1", db, nil, 2},
		"no role":                            {"@db1", db, nil, 2},
	} {
		t.Run(name, func(t *testing.T) {
			role, where, err := ParseScope(c.asked)
			var got []statement.HostName
			if err == nil {
				got, err = where.Expand(role, policy.Role{Hosts: c.reach}, client.FoundHosts{Hosts: hosts})
			}
			if diff := cmp.Diff(c.want, got); diff != "" || cli.ExitCode(err) != c.code {
				t.Errorf("%s: exit %d (%v), want %d\n%s", c.asked, cli.ExitCode(err), err, c.code, diff)
			}
		})
	}
}

func TestRequestForAllHostsFailsIfRoleExceedsHostLimit(t *testing.T) {
	hosts := map[statement.HostName]client.Host{}
	for n := range statement.MaxHosts + 1 {
		hosts[statement.HostName(fmt.Sprint("h", n))] = client.Host{}
	}
	_, err := RoleScope{All: true}.Expand("r", policy.Role{Hosts: policy.Selector{Any: true}}, client.FoundHosts{Hosts: hosts})
	if cli.ExitCode(err) != 2 || !strings.Contains(err.Error(), "at most 1000") {
		t.Errorf("got %v", err)
	}
}
