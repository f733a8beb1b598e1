package accounts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestOnlyAccountsCreatedByAgentAreExpired(t *testing.T) {
	m := newMaker(t)
	m.Shadow = m.dir + "/shadow"
	var calls []string
	var failure error
	run := func(_ context.Context, _ string, args ...string) ([]byte, error) {
		calls = append(calls, strings.Join(args[1:], " "))
		return nil, failure
	}
	want := func(err error, wantError bool, wantCalls ...string) {
		t.Helper()
		if (err != nil) != wantError || !slices.Equal(calls, wantCalls) {
			t.Errorf("%v, after %q; want %q", err, calls, wantCalls)
		}
		calls = nil
	}
	want(m.Expire(t.Context(), run), true)
	m.write("passwd", "root:x:0:0::/:/bin/sh\n")
	want(m.Expire(t.Context(), run), false) // shadow is not needed

	var passwd, shadow string
	for _, a := range []struct {
		name, expires string
		uid           uint32
	}{{"open", "", MinUID}, {"expired", "2", MinUID + 1}, {"locked", "1", MinUID + 2}, {"bound", "", 1500},
		{"low", "", MinUID - 1}} {
		passwd += fmt.Sprintf("%s:x:%d:1:%s:/:/bin/sh\n", a.name, a.uid, madeComment)
		shadow += a.name + ":*:1:::::" + a.expires + ":\n"
	}
	m.write("passwd", passwd)
	m.write("shadow", shadow+"open:*:1::::\n")
	m.must(m.saveBinding(1500, Binding{"bound", zoe}))
	want(m.Expire(t.Context(), run), false, "2 -- open", "2 -- bound")
	want(m.Unexpire(t.Context(), run), false, "-1 -- expired")
	failure = errors.New("chage failed")
	want(m.Unexpire(t.Context(), run), true, "-1 -- expired")

	failure = nil
	m.must(os.RemoveAll(m.Bindings))
	m.write("bindings", "")
	want(m.Expire(t.Context(), run), true)
}
