package api

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"unicode/utf8"

	"pim-ssh/broker"
)

// ErrProvider means that a request was refused because an identity provider's keys are missing. Every broker would
// answer the same, so a client does not try another.
var ErrProvider = errors.New("the keys of an identity provider are missing")

// ProviderRefusal returns a refusal whose cause is ErrProvider.
func ProviderRefusal(hint, message string) *broker.Error {
	return &broker.Error{Kind: broker.Unavailable, Msg: message, Hint: hint, Err: ErrProvider}
}

// ProblemOf returns the HTTP status and JSON body for an error. Anything other than a *broker.Error becomes a generic
// internal error, because its details belong in the broker's own log.
func ProblemOf(err error) (status int, problem Problem) {
	var known *broker.Error
	if !errors.As(err, &known) {
		known = &broker.Error{Kind: broker.Unavailable, Msg: "the broker failed with an internal error",
			Hint: "try again in a moment; an operator can find the cause in the broker's journal"}
	}
	return known.Kind.HTTPStatus(), Problem{Kind: string(known.Kind), Message: known.Msg, Hint: known.Hint,
		Provider: errors.Is(err, ErrProvider)}
}

// problem reads the body of an answer that is not 2xx.
func problem(status int, data []byte) error {
	var answer Problem
	if err := json.Unmarshal(data, &answer); err != nil {
		return &broker.Error{Kind: broker.Unavailable, Msg: fmt.Sprintf("the broker answered with HTTP status %d", status), Err: err}
	}
	kind := broker.Kind(answer.Kind)
	if kind.HTTPStatus() != status {
		return broker.Refusef(broker.Unavailable, "", "the broker answered with HTTP status %d and error kind %.40q",
			status, answer.Kind)
	}
	if answer.Provider {
		return ProviderRefusal(truncate(answer.Hint), truncate(answer.Message))
	}
	return &broker.Error{Kind: kind, Msg: truncate(answer.Message), Hint: truncate(answer.Hint)}
}

// maxText is how many bytes of a broker's message or hint users are shown. A genuine message names a role and a few
// hosts.
const maxText = 2000

// truncate shortens a text to maxText bytes without splitting a character.
func truncate(text string) string {
	if len(text) <= maxText {
		return text
	}
	cut := maxText
	for !utf8.RuneStart(text[cut]) {
		cut--
	}
	return text[:cut] + "…"
}

func unavailable(err error) bool {
	var known *broker.Error
	return errors.As(err, &known) && known.Kind == broker.Unavailable && !errors.Is(err, ErrProvider)
}
