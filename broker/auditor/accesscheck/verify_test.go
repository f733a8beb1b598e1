package accesscheck

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

type storyCase struct {
	change          func(*story)
	played, remarks string
}

func runStories(t *testing.T, cases map[string]storyCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			s := newStory(t)
			c.change(s)
			s.expect(t, c.played, c.remarks)
		})
	}
}

func dropChunks(from, until int) func(*story) {
	return func(s *story) { s.chunks = slices.Delete(s.chunks, from-1, until) }
}

func dropReports(from, until int) func(*story) {
	return func(s *story) { s.reports = slices.Delete(s.reports, from-1, until) }
}

// replaceThird returns a change that replaces the third chunk with one that has an edited header and a valid signature.
func replaceThird(edit func(*recording.Header)) func(*story) {
	return func(s *story) { s.chunks[2] = s.seal(3, s.key, edit) }
}

func alterThird(s *story) {
	p := must(recording.ParsePiece(s.chunks[2]))
	p.Sealed[len(p.Sealed)-1] ^= 1
	s.chunks[2] = must(p.Encode())
}

func output(text string) recording.Event {
	return recording.Event{Kind: recording.KindOutput, Data: []byte(text)}
}

func TestRecordingCheckReportsChunksThatBrokersDropOrAlter(t *testing.T) {
	runStories(t, map[string]storyCase{
		"nothing is changed":    {func(*story) {}, "12345", ""},
		"the first is dropped":  {dropChunks(1, 1), "2345", "missing 1-1"},
		"two in the middle are": {dropChunks(2, 3), "145", "missing 2-3"},
		"the last is":           {dropChunks(5, 5), "1234", "missing 5-5"},
		"all are":               {dropChunks(1, 5), "", "missing 1-5"},
		"two change places": {func(s *story) { s.chunks[1], s.chunks[3] = s.chunks[3], s.chunks[1] },
			"12345", "reordered 2-2, reordered 3-3"},
		"one comes twice":      {func(s *story) { s.chunks = slices.Insert(s.chunks, 1, s.chunks[1]) }, "12345", ""},
		"sealed bytes changed": {alterThird, "1245", "altered 3-3, missing 3-3"},
		"two swap their sealed bytes": {func(s *story) {
			a := must(recording.ParsePiece(s.chunks[1]))
			b := must(recording.ParsePiece(s.chunks[2]))
			a.Sealed, b.Sealed = b.Sealed, a.Sealed
			s.chunks[1] = must(a.Encode())
			s.chunks[2] = must(b.Encode())
		}, "145", "altered 2-2, altered 3-3, missing 2-3"},
		"a header is changed": {func(s *story) {
			p := must(recording.ParsePiece(s.chunks[2]))
			p.Proof.Payload = bytes.Replace(p.Proof.Payload, []byte("postgres"), []byte("nobody"), 1)
			s.chunks[2] = must(p.Encode())
		}, "1245", "altered 3-3, missing 3-3"},
		"one is no piece":       {func(s *story) { s.chunks[2] = []byte("{") }, "1245", "altered 3-3, missing 3-3"},
		"a broker's key signed": {func(s *story) { s.chunks[2] = s.seal(3, s.BrokerSigner(), nil) }, "1245", "forged 3-3, missing 3-3"},
		"of another grant": {replaceThird(func(h *recording.Header) { h.Grant = broker.GrantID("g-" + firstID) }),
			"1245", "foreign 3-3, missing 3-3"},
		"of another host": {replaceThird(func(h *recording.Header) { h.Host = "db2" }), "1245", "foreign 3-3, missing 3-3"},
		"of another recording": {replaceThird(func(h *recording.Header) { h.Recording = "b" + firstID[1:] }),
			"1245", "foreign 3-3, missing 3-3"},
		"of another deployment": {replaceThird(func(h *recording.Header) { h.Deployment = statement.HashOf(nil) }),
			"1245", "foreign 3-3, missing 3-3"},
		"one broker of three is honest": {func(s *story) {
			s.others = [][][]byte{nil, slices.Clone(s.chunks)}
			alterThird(s)
		}, "12345", "altered 3-3"},
		"each broker has a half": {func(s *story) {
			s.others = [][][]byte{s.chunks[2:]}
			s.chunks = s.chunks[:2]
		}, "12345", ""},
	})
}

func TestReplacedRecordingChunksAreDetectedEvenIfSignedWithHostsKey(t *testing.T) {
	runStories(t, map[string]storyCase{
		"a second piece of one number": {func(s *story) {
			s.others = [][][]byte{{s.seal(3, s.key, nil, output("x"))}}
		}, "123x45", "twice 3-3"},
		"one piece in the chain": {func(s *story) { s.chunks[2] = s.seal(3, s.key, nil, output("x")) }, "12x45", "replaced 4-4"},
		"all after an anchor": {func(s *story) {
			for n := uint64(3); n <= 5; n++ {
				s.chunks[n-1] = s.seal(n, s.key, nil, output("x"))
			}
		}, "12xxx", "replaced 3-5"},
		"a piece after the last": {func(s *story) { s.chunks = append(s.chunks, s.seal(6, s.key, nil)) },
			"123456", "replaced 6-6, unanchored 6-6"},
	})
}

func TestRecordingCheckReportsWhatIsMissingFromAuditLog(t *testing.T) {
	listed := func(s *story) { s.in.Listed = []Listed{{firstID, "db1", "s-1", s.at(10)}} }
	ran := func(s *story, session string, at statement.Seconds) {
		s.report(statement.CommandRan, at, nil)
		s.reports[5].Session = session
		s.reports[5].Service = "sudo"
		s.reports[5].Command = "/bin/id"
	}
	noAnchors := func(s *story) {
		s.reports = slices.Delete(s.reports, 1, 3)
		s.reports[1].Sequence = 2
		s.reports[2].Sequence = 3
	}
	runStories(t, map[string]storyCase{
		"the last anchor": {dropReports(3, 3), "12345", "unanchored 3-5, reports-missing 3-3"},
		"the last anchor and its pieces": {func(s *story) { dropReports(3, 3)(s); dropChunks(3, 5)(s) },
			"12", "cut, reports-missing 3-3"},
		"the session was only summed up": {func(s *story) {
			for _, i := range []int{0, 3} {
				r := &s.reports[i]
				r.What = statement.ReportsSummed
				r.Session = ""
				r.Account = ""
				r.Sum = &statement.Sum{Reports: 1, From: r.At}
			}
		}, "12345", "summed, summed"},
		"a whole session": {dropReports(1, 4), "", "reports-missing 1-4"},
		"every report":    {dropReports(1, 5), "", "reports-missing"},
		"the anchors, while a broker lists the recording": {func(s *story) { dropReports(2, 3)(s); listed(s) },
			"12345", "unanchored 1-5, reports-missing 2-3"},
		"a listed recording has nothing": {func(s *story) { noAnchors(s); listed(s); s.chunks = nil }, "", "missing"},
		"a login has no recording":       {noAnchors, "", "unrecorded"},
		"the host lost power for good": {func(s *story) { dropReports(3, 5)(s); dropChunks(4, 5)(s) },
			"123", "cut, unanchored 3-3, reports-missing"},
		"the session is running": {func(s *story) { dropReports(3, 5)(s); dropChunks(4, 5)(s); s.in.Now = s.at(45) },
			"123", "running, running 3-3, running"},
		"reports from before the grant": {func(s *story) {
			for i := range s.reports {
				s.reports[i].Sequence += 70
			}
			before := s.reports[0]
			before.Sequence = 70
			before.Grant = ""
			before.Created = s.at(-1)
			before.At = s.at(-1)
			s.reports = append(s.reports, before)
		}, "12345", ""},
		"the host could not record": {func(s *story) {
			s.reports[1].Anchor = &statement.Anchor{ID: firstID}
			s.reports[2].Anchor = &statement.Anchor{ID: firstID, Last: true, Gaps: 1}
			s.chunks = nil
		}, "", "unrecorded"},
		"a sudo run has no session":   {func(s *story) { ran(s, "", 1000) }, "12345", "unrecorded"},
		"but the time of a recording": {func(s *story) { ran(s, "", 12); s.reports[1].Service = "sudo" }, "12345", ""},
		"a sudo run is another grant's": {func(s *story) {
			ran(s, "s-1", 12)
			s.reports[0].Grant = "g-" + string(firstID)
			s.reports[1].Session = "s-2"
			s.reports[2].Session = "s-2"
			s.reports[1].Grant = s.reports[0].Grant
			s.reports[2].Grant = s.reports[0].Grant
		}, "", "elsewhere"},
		"the host declares a gap": {func(s *story) {
			s.chunks[4] = s.seal(5, s.key, nil, output("a"), recording.NewEvent(time.Second, recording.Gap{Bytes: 7, Why: "full"}), output("b"))
			s.reports[2].Anchor.Newest = s.hash(5)
			s.reports[2].Anchor.Gaps = 1
		}, "1234ab", "gap 5-5"},
		"a gap shows without a key": {func(s *story) {
			s.reports[2].Anchor.Gaps = 1
			s.identities = nil
		}, "", "gap"},
		"pieces expired": {func(s *story) {
			s.in.Now = s.at(31 * statement.Day)
			s.chunks = nil
		}, "", "expired 1-5"},
		"the last has not yet expired": {func(s *story) {
			s.in.Now = s.at(30*statement.Day + 20)
			s.chunks = nil
		}, "", "missing 1-5"},
	})
}

func TestARecordingIsMatchedWithItsSessionInAnyOrderOfReports(t *testing.T) {
	reorder := func(s *story, positions ...int) {
		var reports []statement.Report
		for i, position := range positions {
			reports = append(reports, s.reports[position])
			reports[i].Sequence = uint64(i + 1)
		}
		s.reports = reports
	}
	runStories(t, map[string]storyCase{
		"the anchor overtook the session": {func(s *story) { reorder(s, 2, 0, 3, 4) }, "12345", ""},
		"after a reboot, another grant's session got the name first": {func(s *story) {
			s.report(statement.SessionOpened, 100, nil)
			s.reports[5].Grant = "g-" + string(firstID)
			reorder(s, 0, 3, 5, 2, 4)
		}, "12345", ""},
		"a later session of that name does not count as recorded": {func(s *story) {
			s.report(statement.SessionOpened, 100, nil)
			reorder(s, 0, 3, 5, 2, 4)
		}, "12345", "unrecorded"},
	})
}

func TestHostReportsAreNotAssumedCompleteIfEndOfGrantArrivesOutOfOrder(t *testing.T) {
	// The host sends the end, the end of another grant, the session, and the end again. The record has the first so many.
	arrived := func(count int, now statement.Seconds) func(*story) {
		return func(s *story) {
			ahead := s.reports[4]
			other := s.reports[4]
			again := s.reports[4]
			ahead.Why = "lapsed" + statement.WhyAhead
			again.Why = statement.WhyCaughtUp
			other.Grant = "g-" + string(firstID)
			other.At = s.at(4000)
			other.Created = s.at(4000)
			other.NotAfter = s.at(4060)
			s.reports = slices.Concat([]statement.Report{ahead, other}, s.reports[:4], []statement.Report{again})[:count]
			for i := range s.reports {
				s.reports[i].Sequence = uint64(i + 1)
			}
			s.in.Now = s.at(now)
		}
	}
	runStories(t, map[string]storyCase{
		"it has just come":         {arrived(1, 3601), "", "running"},
		"nothing follows":          {arrived(1, 7200), "", "reports-missing"},
		"a later report overtakes": {arrived(2, 7200), "", "reports-missing"},
		"the second end is due":    {arrived(6, 7200), "12345", "reports-missing"},
		"all have come":            {arrived(7, 7200), "12345", ""},
		"the last pieces still wait": {func(s *story) {
			s.reports[2], s.reports[3], s.reports[4].At = s.reports[3], s.reports[2], s.at(100)
			arrived(5, 200)(s)
			dropChunks(3, 5)(s)
		}, "12", "running, running"},
		"the session is withheld": {func(s *story) { arrived(7, 7200)(s); dropReports(3, 6)(s) }, "", "reports-missing 3-6"},
	})
}

func TestALoginThatMayOnlyForwardPortsNeedsNoRecording(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) {
		withRecordings(doc)
		role := doc.Roles["db-admin"]
		role.Permit = []policy.Permission{policy.PortForwarding}
		doc.Roles["db-admin"] = role
	})
	key := brokertest.Key(t)
	s := storyOf(d, "db1", key, d.Enrolment("db1", "db", key), d.Dossier("alice", "db-admin", "db1", 3600, key, "bob"))
	s.reports = []statement.Report{s.reports[0], s.reports[4]}
	s.reports[1].Sequence = 2
	s.expect(t, "", "no-command")
}

// enrolBy enrols db1 with a token that the given user signs.
func (s *story) enrolBy(person statement.Person) {
	token := s.HostTokenBy(person, s.Keys[person], "db1", map[string]string{"tier": "db"}, func(t *statement.HostToken) {
		t.Created = s.at(-60)
	})
	body, signers := s.DraftEnrolment(token, "db1", s.key)
	body.Created = s.at(-50)
	s.enrolment = must(statement.Sign(body, signers...))
}

func (s *story) replaceOperator(pins []policy.Pin) {
	s.AdoptPolicy(s.SignPolicy(s.NextPolicy(func(doc *policy.Document) {
		doc.Operators = []statement.Person{"gwen"}
		if pins != nil {
			doc.Pins = map[statement.Key][]policy.Pin{doc.People["dave"].Keys[0]: pins}
		}
	}), "dave"))
}

func (s *story) remove(by statement.Person, at statement.Seconds) {
	head := s.Head(statement.KindRemoval, by)
	head.Created = s.at(at)
	head.NotAfter = s.at(at + 60)
	s.in.Removals = append(s.in.Removals, s.Sign(statement.Removal{Head: head, Name: "db1",
		Identity: must(statement.KeyOf(s.key.PublicKey())), Why: "scrapped"}, by))
}

func TestRecordingMustBeSignedByEnrolledHostOfGrant(t *testing.T) {
	allForged := "forged, " + strings.Repeat("forged, ", 5) + "reports-missing"
	runStories(t, map[string]storyCase{
		"no operator signed the enrolment": {func(s *story) { s.enrolBy("mallory") }, "", allForged},
		"a broker's key signed the last anchor": {func(s *story) { s.signers[3] = s.BrokerSigner() },
			"12345", "unanchored 3-5, forged, reports-missing 3-3"},
		"the operator has left": {func(s *story) { s.replaceOperator(nil) }, "12345", "unconfirmed"},
		"and the reader knows the host": {func(s *story) {
			s.replaceOperator(nil)
			s.in.Known = []statement.Enrolment{must(statement.Open(s.enrolment)).Body.(statement.Enrolment)}
		}, "12345", ""},
		"and stewards pinned it":     {func(s *story) { s.replaceOperator([]policy.Pin{policy.PinOf(s.enrolment)}) }, "12345", ""},
		"and stewards left it out":   {func(s *story) { s.replaceOperator([]policy.Pin{}) }, "", allForged},
		"and another has removed it": {func(s *story) { s.replaceOperator([]policy.Pin{}); s.remove("gwen", 5000) }, "12345", ""},
		"it was removed before":      {func(s *story) { s.remove("dave", -1000) }, "", "outside-grant"},
		"it was enrolled anew since": {func(s *story) {
			s.in.Known = []statement.Enrolment{{Head: statement.Head{Host: "db1", Created: s.at(5000)}, Identity: "new"}}
		}, "12345", ""},
		"the grant does not name it": {func(s *story) {
			s.enrolment = s.Enrolment("db2", "db", s.key)
			s.host = "db2"
			s.in.Host = "db2"
			s.record(nil)
		}, "", "outside-grant"},
	})
}

func TestRecordingIsNotVerifiedAgainstAnotherHostWithTheSameName(t *testing.T) {
	silent := func(change func(*story)) func(*story) {
		return func(s *story) { s.reports = nil; change(s) }
	}
	enrolledAt := func(at statement.Seconds) func(*story) {
		return func(s *story) {
			token := s.HostTokenBy("dave", s.Keys["dave"], "db1", map[string]string{"tier": "db"}, func(t *statement.HostToken) {
				t.Created = s.at(at)
				t.NotAfter = s.at(at + 60)
				t.Expires = s.at(at + 3600)
			})
			body, signers := s.DraftEnrolment(token, "db1", s.key)
			body.Created = s.at(at)
			body.NotAfter = s.at(at + 60)
			s.enrolment = must(statement.Sign(body, signers...))
		}
	}
	forLater := func(change func(*story)) func(*story) {
		return silent(func(s *story) {
			request := s.SignRequest("alice", "db-admin", "db1", 3600, s.key, func(r *statement.Request) { r.At = s.at(2000) })
			dossier := broker.Dossier{Request: request, Decisions: []statement.Proof{s.Approve("bob", request, nil)}}
			*s = *storyOf(s.Deployment, "db1", s.key, s.enrolment, dossier)
			silent(change)(s)
		})
	}
	removed := func(s *story) { s.remove("dave", -1000) }
	runStories(t, map[string]storyCase{
		"the record has only an earlier one":    {silent(removed), "", "reports-missing"},
		"the record has only a later one":       {silent(enrolledAt(5000)), "", "reports-missing"},
		"it was removed while the grant waited": {forLater(removed), "", ""},
		"or enrolled anew":                      {forLater(enrolledAt(-1000)), "", ""},
	})
}

func TestWarningAboutExpiredRecordingNamesCurrentAndEarlierRetention(t *testing.T) {
	s := newStory(t)
	s.AdoptPolicy(s.SignPolicy(s.NextPolicy(func(doc *policy.Document) {
		doc.Recordings = &policy.Recordings{Recipients: []policy.Recipient{recipient}, Keep: 400 * statement.Day}
	}), "dave"))
	s.in.Now = s.at(31 * statement.Day)
	s.chunks = nil
	if _, _, texts := s.read(); len(texts) != 1 || !strings.Contains(texts[0], "keeps recordings for 400 days, and an earlier revision kept them for 30") {
		t.Error(texts)
	}
}

func TestRecordingMustMatchAccountAndWindowOfAnApprovedGrant(t *testing.T) {
	late := func(s *story) {
		s.chunks[4] = s.seal(5, s.key, nil, recording.Event{Kind: recording.KindOutput, At: 90 * time.Minute, Data: []byte("5")})
		s.reports[2].Anchor.Newest = s.hash(5)
	}
	extend := func(approvers ...statement.Person) func(*story) {
		return func(s *story) {
			late(s)
			s.more = filed(s.Extension(s.dossier, 3600, s.key, nil, approvers...))
			s.in.Now = s.at(9000)
		}
	}
	runStories(t, map[string]storyCase{
		"nobody approved it": {func(s *story) { s.dossier.Decisions = nil }, "", "unapproved"},
		"somebody approved who may not": {func(s *story) {
			s.dossier.Decisions[0] = s.Approve("mallory", s.dossier.Request, nil)
		}, "", "unapproved"},
		"the record has another request": {func(s *story) { s.dossier = s.Dossier("erin", "db-admin", "db1", 3600, s.key, "bob") },
			"", "unapproved"},
		"the role is gone since": {func(s *story) {
			s.AdoptPolicy(s.SignPolicy(s.NextPolicy(func(doc *policy.Document) { delete(doc.Roles, "db-admin") }), "dave"))
		}, "12345", ""},
		"it began before the window":  {func(s *story) { s.record(func(h *recording.Header) { h.Began -= 1000 }) }, "12345", "outside-grant"},
		"it is of another account":    {func(s *story) { s.record(func(h *recording.Header) { h.Account = "root" }) }, "12345", "outside-grant"},
		"it went on after the window": {late, "12345", "outside-grant"},
		"under an extension":          {extend("bob"), "12345", ""},
		"that nobody approved":        {extend(), "12345", "outside-grant"},
	})
}

func TestPoolHostsRecordingIsUnconfirmedIfOnlyBrokersVouchForProviderKey(t *testing.T) {
	var listed policy.KeySet
	p := brokertest.NewWithPools(t, func(doc *policy.Document) {
		withRecordings(doc)
		cloud := doc.Issuers["cloud"]
		cloud.KeysURL = cloud.URL + "/keys"
		listed.Keys = cloud.Keys
		cloud.Keys = nil
		doc.Issuers["cloud"] = cloud
		listed.From = cloud.KeySource()
	})
	storyBy := func(cloud *brokertest.Provider) *story {
		key := brokertest.Key(t)
		enrolment := p.Enrol(p.ByInstance(cloud, "i1"), "web-i1", key, 0)
		return storyOf(p.Deployment, "web-i1", key, enrolment, p.Dossier("alice", "web-deploy", "web-i1", 3600, key))
	}
	p.Chain = p.Chain.WithKeys([]policy.KeySet{listed})
	storyBy(p.Cloud).expect(t, "12345", "")

	forger := brokertest.NewProvider(t, "cloud")
	s := storyBy(forger)
	s.expect(t, "", strings.Repeat("forged, ", 6)+"reports-missing")
	s.more = []event.Event{&event.ProviderKeysChanged{Set: policy.KeySet{From: listed.From, Keys: []idtoken.Key{forger.Key}}}}
	s.expect(t, "12345", "unconfirmed")
}

func TestSSOUserGrantVerifiesWithOldProviderKeyFromAuditLog(t *testing.T) {
	var listed policy.KeySet
	corp := brokertest.NewProvider(t, "corp")
	key := brokertest.Key(t)
	d := brokertest.New(t, func(doc *policy.Document) {
		withRecordings(doc)
		corp.AddTo(doc)
		issuer := doc.Issuers["corp"]
		role := doc.Roles["db-admin"]
		issuer.KeysURL = issuer.URL + "/keys"
		listed.Keys = issuer.Keys
		issuer.Keys = nil
		role.Eligible = []policy.Name{policy.Name(policy.DirectoryGroup("corp", "dba"))}
		doc.Issuers["corp"] = issuer
		listed.From = issuer.KeySource()
		doc.Roles["db-admin"] = role
	})
	d.Chain = d.Chain.WithKeys([]policy.KeySet{listed})
	s := storyOf(d, "db1", key, d.Enrolment("db1", "db", key), d.Dossier(d.Join(corp, "zoe", "dba"), "db-admin", "db1", 3600, key, "bob"))
	d.Chain = d.Chain.WithKeys(nil)
	s.expect(t, "", "unapproved")
	s.more = []event.Event{&event.ProviderKeysChanged{Set: listed}}
	s.expect(t, "12345", "")
}

func TestBreakGlassRecordingIsVerifiedAgainstHostReports(t *testing.T) {
	entry := func(logs int) func(*story) {
		return func(s *story) {
			s.record(func(h *recording.Header) {
				h.Grant = ""
				h.Session = "e-7"
				h.Service = "sudo"
				h.Account = "breakglass"
			})
			s.in.ID = "e-7@db1"
			s.reports = s.reports[:4]
			for i := range s.reports {
				r := &s.reports[i]
				r.Grant = ""
				r.Session = "e-7"
				r.Account = "breakglass"
				r.Sequence = r.Sequence + 40
			}
			s.reports[0].What = statement.HostEntered
			s.reports[3].What = statement.HostLeft
			s.reports[0].Items = []string{"custodian: carol: " + must(statement.KeyOf(s.key.PublicKey())).Fingerprint()}
			for i := range logs {
				s.reports[3].Items = append(s.reports[3].Items, fmt.Sprintf("recording: /log/%d: %s", i, statement.HashOf(nil)))
			}
		}
	}
	runStories(t, map[string]storyCase{
		"it is whole":               {entry(1), "12345", ""},
		"the host has one more":     {entry(2), "12345", "unrecorded"},
		"an anchor is withheld":     {func(s *story) { entry(1)(s); dropReports(2, 2)(s) }, "12345", "reports-missing 42-42"},
		"a broker signed its entry": {func(s *story) { entry(1)(s); s.signers[41] = s.BrokerSigner() }, "", "forged, unapproved"},
		"the host lost its file, so no end will come": {func(s *story) {
			entry(0)(s)
			s.reports = s.reports[:1]
			s.reports[0].Service = "pim-hostd"
			s.reports[0].Account = ""
			s.reports[0].Items = []string{"missing: its file is empty"}
			dropChunks(1, 5)(s)
		}, "", "gap"},
		"an earlier entry has one": {func(s *story) {
			entry(2)(s)
			other := s.reports[2]
			other.Sequence = 45
			other.Session = "e-6"
			other.Anchor = &statement.Anchor{ID: "b" + firstID[1:]}
			s.reports = append(s.reports, other)
		}, "12345", "elsewhere"},
	})
}

func TestRecordingWarningsGiveChunkNumbersTimesAndRecipients(t *testing.T) {
	s := newStory(t)
	dropChunks(2, 3)(s)
	s.identities = []age.Identity{must(signtest.NewAgeIdentity())}
	want := []string{
		fmt.Sprintf("chunks 2 to 3 (between %s and %s) are missing", s.at(20), s.at(50)),
		fmt.Sprintf("chunks 1 to 5 (between %s and %s) are encrypted for other keys: the recipients at that time were %s", s.at(10), s.at(60), recipient),
	}
	if _, _, texts := s.read(); !slices.Equal(texts, want) {
		t.Errorf("got %q\nwant %q", texts, want)
	}
}

func TestRecordingReadGivesUpOnBrokerThatSendsEndlessChunks(t *testing.T) {
	s := newStory(t)
	a := &Access{ID: s.in.ID, chain: s.Chain}
	endless := Store{"b1", func(Listed) iter.Seq2[[]byte, error] {
		return func(yield func([]byte, error) bool) {
			for yield(nil, nil) {
			}
		}
	}}
	var kinds []Kind
	_, err := a.Read(&Recording{}, []Store{endless}, nil, func(step Step) error {
		kinds = append(kinds, step.Remark.Kind)
		return nil
	})
	if !slices.Equal(kinds, []Kind{Unavailable, Altered, Missing}) || err != nil {
		t.Errorf("%v: %v", kinds, err)
	}
	stop := errors.New("stop")
	if _, err := a.Read(&Recording{}, []Store{endless}, nil, func(Step) error { return stop }); err != stop {
		t.Errorf("the reader's error became %v", err)
	}
}
