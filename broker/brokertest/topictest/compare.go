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

// Compare runs a rule once normally, skipping revisions by topic, and once on every revision, and fails if the results
// differ. It tries every short history in which each revision makes one of the edits or undoes it. Give it one edit for
// each topic of the rule.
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

// revise adds a revision with the edits that occur in steps an odd number of times.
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

// allTopics returns the topics of a policy, and those that the edits of this package add.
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

// withTopics returns a chain in which every revision is marked as changing exactly these topics. It rewrites the output
// of policy.Save, so that production code needs no switch to stop skipping revisions.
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
		copyBytes(len(statement.Hash{}) + 1 + 3) // the hash, the authority and the size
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

// replaceTopics replaces the topic lines of a saved revision. It keeps lines that also carry data, such as a key's
// owner.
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
