package statement_test

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// overwrite zeroes the memory that a value shares with its copies: its slices, maps and pointer targets.
func overwrite(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			overwrite(v.Field(i))
		}
	case reflect.Slice, reflect.Map:
		v.Clear()
	case reflect.Interface:
		overwrite(v.Elem())
	case reflect.Pointer:
		if !v.IsNil() {
			v.Elem().SetZero()
		}
	}
}

func TestSignedMessageIsVerifiedOnlyOnceAndThenReadFromTheCache(t *testing.T) {
	for _, body := range bodies(t) {
		kind := body.Header().Kind
		by := signers(kind, signtest.Ed25519("verified once"))
		p := sign(t, body, by...)
		for turn := range 3 {
			before := statement.Verifications()
			o, err := statement.Open(p)
			if turn > 0 && kind != statement.KindRead && statement.Verifications() != before {
				t.Errorf("%s is verified again", kind)
			}
			if again, _ := statement.Encode(o.Body); err != nil || !bytes.Equal(again, p.Payload) ||
				o.Signers[0].Key != signtest.Public(by[0]) {
				t.Fatalf("%s opens as %+v, %v", kind, o, err)
			}
			overwrite(reflect.ValueOf(o))
		}
		last := p.Signatures[len(p.Signatures)-1]
		last[len(last)-9] ^= 1
		if _, err := statement.Open(p); err == nil || statement.Remembered(p) != nil {
			t.Errorf("%s opens with an altered signature", kind)
		}
	}
}

func TestCachedSummaryReportIsReturnedAsDeepCopy(t *testing.T) {
	all := bodies(t)
	r := all[slices.IndexFunc(all, func(b statement.Body) bool { return b.Header().Kind == statement.KindReport })].(statement.Report)
	sum := statement.Report{Head: r.Head, Sequence: 1, What: statement.ReportsSummed, Service: "pim-hostd", At: r.At,
		Sum: &statement.Sum{Reports: 1, From: r.At, Accounts: []statement.Account{"root"}}}
	p := sign(t, sum, signtest.Ed25519("host"))
	for range 2 {
		o, err := statement.Open(p)
		if err != nil || !reflect.DeepEqual(o.Body, sum) {
			t.Fatalf("it opens as another sum: %v", err)
		}
		overwrite(reflect.ValueOf(o))
	}
}

func TestLargeReportBatchIsCachedAndReturnedAsDeepCopy(t *testing.T) {
	var batch statement.Report
	for _, body := range bodies(t) {
		if r, is := body.(statement.Report); is {
			batch = statement.Report{Head: r.Head, Sequence: 1, What: statement.ReportsBatched, Service: "pim-hostd", At: r.At,
				Grant: "g-" + strings.Repeat("a", 26)}
		}
	}
	batch.Batch = slices.Repeat([]statement.Routine{{What: statement.SessionRecorded, Session: "s-1", Service: "sudo",
		Account: "root", At: batch.At, Anchor: &statement.Anchor{ID: statement.RecordingID(batch.Grant[2:])}}}, 100)
	p := sign(t, batch, signtest.Ed25519("host"))
	for range 3 {
		o, err := statement.Open(p)
		if err != nil || !reflect.DeepEqual(o.Body, batch) || !reflect.DeepEqual(statement.Remembered(p), batch) {
			t.Fatalf("it opens as another batch, or is not remembered: %v", err)
		}
		opened := o.Body.(statement.Report)
		opened.Batch[0].Anchor.Gaps++
		clear(opened.Batch)
	}
	p.Signatures[0][len(p.Signatures[0])-9] ^= 1
	if statement.Remembered(p) != nil {
		t.Error("it is remembered with an altered signature")
	}
}
