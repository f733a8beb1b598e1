package policyfile

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// The cost is counted in allocations, which do not depend on the machine's load.
func TestBatchOfPolicyEditsAllocatesLittleMoreThanOneEdit(t *testing.T) {
	const count = 200
	each := func(format string) (lines string) {
		for i := range count {
			lines += fmt.Sprintf(format, i)
		}
		return lines
	}
	file := []byte("groups:\n" + each("  g%d: [al, b]\n") + "roles:\n" + each("  r%d:\n    eligible: [al, b]\n") +
		"  wide: {eligible: [all], active: [all]}\nhost_labels:\n" + each("- {hosts: [h%d], labels: {a: b}}\n"))
	doc := &policy.Document{People: map[statement.Person]policy.PersonEntry{"al": {}}, Groups: map[policy.GroupName][]statement.Person{}}
	next := &policy.Document{}
	for i := range count {
		hosts := []statement.HostName{statement.HostName(fmt.Sprint("h", i))}
		doc.HostLabels = append(doc.HostLabels, policy.HostLabels{Hosts: hosts, Labels: map[string]string{"a": "b"}})
		next.HostLabels = append(next.HostLabels, policy.HostLabels{Hosts: hosts, Labels: map[string]string{"a": "c"}})
		user := statement.Person(fmt.Sprint("u", i))
		doc.People[user] = doc.People["al"]
		doc.Groups["all"] = append(doc.Groups["all"], user)
	}
	repeated := func(prefix string, edit func(e *Editor, name string)) func(*Editor) {
		return func(e *Editor) {
			for i := range count {
				edit(e, fmt.Sprint(prefix, i))
			}
		}
	}
	cost := func(edit func(*Editor)) float64 {
		return testing.AllocsPerRun(1, func() {
			e := NewEditor("policy.yaml", file)
			edit(e)
			if text, err := e.Text(); err != nil || slices.Equal(text, file) {
				t.Errorf("nothing was changed: %v", err)
			}
		})
	}
	one := cost(func(e *Editor) { e.Join("c", "g0") })
	for name, edit := range map[string]func(*Editor){
		"removing a user":   func(e *Editor) { e.RemovePerson("al") },
		"relabelling hosts": func(e *Editor) { e.SetHostLabels(doc, next) },
		"replacing a group": func(e *Editor) { e.RemoveEligibility(doc, "wide", []statement.Person{"u0"}) },
		"joining groups":    repeated("g", func(e *Editor, group string) { e.Join("c", policy.GroupName(group)) }),
		"changing roles":    repeated("r", func(e *Editor, role string) { e.Set("1h", "roles", role, "longest") }),
		"pruning roles": repeated("r", func(e *Editor, role string) {
			e.RemoveEligibility(doc, statement.RoleName(role), []statement.Person{"al"})
		}),
	} {
		start := time.Now()
		if many := cost(edit); many > 3*one {
			t.Errorf("%s costs %.0f times as much as one change, and took %v", name, many/one, time.Since(start))
		}
	}
}

func TestEditorReplacesAnySubsetOfListItemsInOneEdit(t *testing.T) {
	const items = "abcd"
	for _, file := range []string{"l: [a, b, c, d]", "l: [ a,b , c, d, ]\n", "l: [a, b,\n  c, d]\n", "l:\n- a\n- b\n- c\n- d",
		"l: [\n  a, b, # 1\n  # 2\n  c,\t# 3\n  d\n  ]\n", "l:\n  # 1\n  - a\n    # 2\n  - b\n\n  - c # 3\n  - d\nm: 1\n"} {
		for chosen := range 1 << len(items) {
			for _, added := range [][]string{nil, {"e", "f"}} {
				isChosen := func(item string) bool { return chosen>>strings.Index(items, item)&1 == 1 }
				want := append(slices.DeleteFunc(strings.Split(items, ""), isChosen), added...)
				e := NewEditor("policy.yaml", []byte(file))
				e.change(e.find("l"), func(n *node) bool { return isChosen(n.Text) }, added...)
				var got []string
				for _, item := range e.find("l").Items {
					got = append(got, item.Text)
				}
				if text, err := e.Text(); err != nil || !slices.Equal(got, want) {
					t.Errorf("%q became %q, %v; want %q", file, text, err, want)
				}
			}
		}
	}
}

// FuzzEditor checks that queued changes give the same text as changes that are applied one by one.
func FuzzEditor(f *testing.F) {
	const file = "groups:\n  g:\n  - al\n    # al\n  from:\n  - al\n  h: [al, b]\na:\n  b:\n  c: {d: 1}\n  l:\n  - x"
	edits := []func(*Editor){
		func(e *Editor) { e.RemovePerson("al") },
		func(e *Editor) { e.Join("al", "g") },
		func(e *Editor) { e.Leave("b", "h") },
		func(e *Editor) { e.Append("b", "groups", "new") },
		func(e *Editor) { e.Append("al", "auditors") },
		func(e *Editor) { e.Append("p", "a", "b") },
		func(e *Editor) { e.Append("q", "a", "l") },
		func(e *Editor) { e.Set("2", "a", "b", "c") },
		func(e *Editor) { e.Set("3", "a", "c", "d") },
		func(e *Editor) { e.Set("4", "a", "l") },
		func(e *Editor) { e.Remove("a", "c") },
		func(e *Editor) { e.Remove("a") },
	}
	for first := range edits {
		for second := range edits {
			f.Add([]byte{byte(first), byte(second), byte(first)})
		}
	}
	f.Fuzz(func(t *testing.T, steps []byte) {
		queued := NewEditor("policy.yaml", []byte(file))
		want := []byte(file)
		for _, step := range steps[:min(len(steps), 20)] {
			edit := edits[int(step)%len(edits)]
			edit(queued)
			single := NewEditor("policy.yaml", want)
			edit(single)
			want, _ = single.Text()
		}
		if got, err := queued.Text(); err != nil || !slices.Equal(got, want) {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	})
}
