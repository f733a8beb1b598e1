package statement_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestVerifyingAMessageFailsUnlessItIsOfTheExpectedKind(t *testing.T) {
	for _, body := range bodies(t) {
		kind := body.Header().Kind
		p := sign(t, body, signers(kind, signtest.Ed25519("opened as one kind"))...)
		for range 2 { // Open remembers the proof for the second turn
			request, got, err := statement.OpenAs[statement.Request](p)
			want, _ := statement.Open(p)
			if kind != statement.KindRequest {
				if err != (statement.OtherKindError{Got: kind, Want: statement.KindRequest}) || got.Body != nil {
					t.Errorf("%s opens as a request: %+v, %v", kind, got, err)
				}
			} else if err != nil || !reflect.DeepEqual(got, want) || !reflect.DeepEqual(request, want.Body) {
				t.Errorf("a request opens as %+v, %v", got, err)
			}
		}
	}
}

func TestMessageOfAnUnexpectedKindIsRefusedWithoutBeingDecoded(t *testing.T) {
	p := statement.Proof{Payload: []byte(`{"v":1,"kind":"report",not JSON`), Signatures: [][]byte{{1}}}
	_, _, err := statement.OpenAs[statement.Request](p)
	if other, is := errors.AsType[statement.OtherKindError](err); !is || other.Got != statement.KindReport {
		t.Errorf("got %v, want a refusal of the kind", err)
	}
}

func TestErrorDoesNotRepeatAMessageKindWithUnprintableCharacters(t *testing.T) {
	for _, payload := range []string{"{\"v\":1,\"kind\":\"a\x1b[2J\"}", "report"} {
		_, _, err := statement.OpenAs[statement.Request](statement.Proof{Payload: []byte(payload), Signatures: [][]byte{{1}}})
		if _, is := errors.AsType[statement.OtherKindError](err); is || err == nil {
			t.Errorf("got %q, want a syntax error", err)
		}
	}
}

func TestOversizedPayloadIsRefusedWithoutBeingDecoded(t *testing.T) {
	p := statement.Proof{Payload: make([]byte, statement.MaxPayload+1), Signatures: [][]byte{{1}}}
	if _, _, err := statement.OpenAs[statement.Request](p); err == nil || !strings.Contains(err.Error(), "the limit") {
		t.Errorf("got %v", err)
	}
}
