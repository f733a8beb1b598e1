package topictest

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"

	"golang.org/x/crypto/cryptobyte"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// revisions is the maximum length of the histories to try. It is enough to make two edits and undo them in any order.
const revisions = 4

// Compare tests a function (rule) that reads the policy history and skips the revisions that it considers irrelevant.
// Compare calls the function twice, once normally and once with skipping disabled, and fails the test if the results
// differ.
//
// The comparison is repeated for every short history that can be built by making and undoing the given edits. Pass one
// edit for each part of the policy (policy.Topic) that the function reads.
func Compare(d *brokertest.Deployment, rule func(policy.Chain) any, edits ...Edit) {
	d.T.Helper()
	all := allTopics(d.Chain.Current())
	needsHistory := false
	var walk func(c policy.Chain, steps []int)
	walk = func(c policy.Chain, steps []int) {
		got := rule(c)
		if want := rule(withTopics(d, c, all)); !reflect.DeepEqual(got, want) {
			d.T.Fatalf("after making or undoing the edits %v, the rule gives\n%+v\nbut reading every revision gives\n%+v", steps, got, want)
		}
		needsHistory = needsHistory || !reflect.DeepEqual(got, rule(withTopics(d, c, nil)))
		if len(steps) == revisions {
			return
		}
		for i := range edits {
			next := append(slices.Clone(steps), i)
			walk(revise(d, c, edits, next), next)
		}
	}

	walk(d.Chain, nil)
	if !needsHistory {
		d.T.Fatal("the newest revision alone always gives the same result: the rule lacks its topic, or the edits do not affect it")
	}
}

// revise appends a revision to the chain. Each element of steps is an index into edits, and switches that edit on or
// off. The new revision contains the edits that end up switched on.
func revise(d *brokertest.Deployment, c policy.Chain, edits []Edit, steps []int) policy.Chain {
	isMade := make([]bool, len(edits))
	for _, i := range steps {
		isMade[i] = !isMade[i]
	}

	doc := d.NextPolicy(nil)
	for i, edit := range edits {
		if isMade[i] {
			edit(&doc)
		}
	}

	signers := []ssh.Signer{d.Keys["dave"]}
	if !reflect.DeepEqual(doc.Breakglass, c.Current().Breakglass) {
		for name := range c.Current().Custodians() {
			signers = append(signers, signtest.Ed25519(string(name)))
		}
	}

	next, err := c.Adopt(d.SignPolicyWith(c.Next(doc, doc.Expires), signers...))
	if err != nil {
		d.T.Fatal(err)
	}
	return next
}

// allTopics returns every policy.Topic that a test may change: the fixed sections of the policy, each role and user in
// doc, and the labels of db1.
func allTopics(doc *policy.Document) []policy.Topic {
	all := []policy.Topic{
		policy.TopicArchive, policy.TopicBreakglass, policy.TopicBrokers, policy.TopicIssuers, policy.TopicAdmins,
		policy.TopicPins, policy.TopicPools, policy.TopicRecordings, policy.TopicLabels("db1"),
	}
	for name := range doc.Roles {
		all = append(all, policy.TopicRole(name))
	}
	for name := range doc.People {
		all = append(all, policy.TopicUser(name))
	}
	return all
}

// withTopics returns a copy of the chain in which every revision is marked as having changed exactly the given topics
// (parts of the policy). If all topics are passed, every revision looks relevant, so none is skipped.
//
// The copy is made by editing the output of policy.Save, so that production code needs no test-only switch.
func withTopics(d *brokertest.Deployment, c policy.Chain, topics []policy.Topic) policy.Chain {
	saved := policy.Save(c)
	header, body, _ := strings.Cut(string(saved[:len(saved)-crc32.Size]), "\n")
	in := cryptobyte.String(body)
	out := cryptobyte.NewBuilder([]byte(header + "\n"))

	copyBytes := func(n int) (data []byte) {
		if !in.ReadBytes(&data, n) {
			d.T.Fatal("the format of policy.Save has changed")
		}
		out.AddBytes(data)
		return data
	}
	copyField := func() {
		length := append([]byte{0}, copyBytes(3)...)
		copyBytes(int(binary.BigEndian.Uint32(length)))
	}

	for !in.Empty() {
		copyBytes(len(statement.Hash{}) + 1 + 3) // the revision's hash, who authorized it (1 byte) and its size (3 bytes)
		copyField()                              // the payload
		var lines cryptobyte.String
		in.ReadUint24LengthPrefixed(&lines)
		out.AddUint24LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes(replaceTopics(string(lines), topics)) })
		signatures := copyBytes(1)[0]
		for range signatures {
			copyField()
		}
	}

	data := out.BytesOrPanic()
	loaded, err := policy.Load(binary.BigEndian.AppendUint32(data, crc32.ChecksumIEEE(data)))
	if err != nil {
		d.T.Fatal(err)
	}
	return loaded
}

// replaceTopics replaces the list of topics that a saved revision has changed. The list has one topic per line. Some
// lines also carry a value, such as the owner of a key, and those lines are kept.
func replaceTopics(lines string, topics []policy.Topic) (replaced []byte) {
	for line := range strings.SplitSeq(lines, "\n") {
		if !strings.HasSuffix(line, " ") || strings.HasPrefix(line, "pins ssh-") {
			replaced = fmt.Appendf(replaced, "\n%s", line)
		}
	}
	for _, topic := range topics {
		replaced = fmt.Appendf(replaced, "\n%s ", topic)
	}
	return replaced
}
