package fsm

import (
	"iter"
	"slices"
	"testing"

	"pim-ssh/broker/statement"
)

func namesOf(hosts iter.Seq[*EnrolledHost]) (names []statement.HostName) {
	for h := range hosts {
		names = append(names, h.Name)
	}
	return names
}

func TestHostListIsUnaffectedByLaterStateChanges(t *testing.T) {
	dep := newDeployment(t)
	added := dep.enrolUnsigned(t, 200)
	list := dep.state.HostList()
	before := namesOf(list.All())
	for _, name := range added {
		dep.state.deleteHost(dep.state.hosts.at(name))
	}
	if after := namesOf(list.All()); !slices.Equal(after, before) || !slices.IsSorted(after) || list.Len() != len(before) {
		t.Errorf("the list has %d hosts, %v; want %v", list.Len(), after, before)
	}
	if _, has := list.Get(added[7]); !has {
		t.Errorf("the list has lost %s", added[7])
	}
	if from := namesOf(list.From(added[7])); !slices.Equal(from, before[slices.Index(before, added[7]):]) {
		t.Errorf("from %s: %v", added[7], from)
	}
	if none := namesOf(HostList{}.All()); none != nil {
		t.Errorf("the zero list has %v", none)
	}
}
